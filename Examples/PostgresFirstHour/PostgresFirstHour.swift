// The first hour with a PostgreSQL cluster: create it, connect with psql, add a reader, fail over.
//
//     swift run -c release --traits Router PostgresFirstHour
//
// Example output (the times depend on the machine):
//
//     1. Start one writer with six copies in three zones: PostgreSQL 15.18 in /usr/lib/postgresql/15/bin
//     2. Connect to the cluster endpoint with psql
//        cluster=# CREATE TABLE orders (id int PRIMARY KEY, item text);   CREATE TABLE
//        cluster=# INSERT INTO orders SELECT i, 'item ' || i FROM generate_series(1, 1000) i;   INSERT 0 1000
//     3. Add a reader on the same storage
//        demo-2 accepts connections after 595 ms
//        cluster=# SHOW cluster_name;   demo-1
//        reader=# SHOW cluster_name;   demo-2
//        reader=# SELECT count(*), pg_is_in_recovery() FROM orders;   1000|t
//     4. Fail over
//        demo-1 -> demo-2, epoch 2: prepared after 15, fenced 179, promoted 413, endpoint moved 413 ms
//        cluster=# SELECT count(*) FROM orders;   1000
//        cluster=# SHOW cluster_name;   demo-2
//        reader=# SHOW cluster_name;   demo-1
//        cluster=# INSERT INTO orders VALUES (1001, 'after the failover') RETURNING id;   1001, INSERT 0 1

#if Router
  import Borealis
  import BorealisMount
  import BorealisPostgreSQL
  import BorealisRouter
  import Foundation

  @main
  struct PostgresFirstHour {
    struct FalseClaim: Error { let claim: String }
    let cluster: Cluster, engine: PostgreSQLEngine, psql: String, addresses: [EngineAddress]

    static func main() async throws {
      let directory = FileManager.default.temporaryDirectory.appending(path: "borealis-\(UUID().uuidString)").path
      let server = try PostgreSQLInstallation.find()
      let engine = try PostgreSQLEngine(at: directory + "/servers", mounter: FUSEMounter())
      print("1. Start one writer with six copies in three zones: \(server)")
      let cluster = try await Cluster.start(
        ClusterConfiguration("demo") {
          Storage(.files(at: directory + "/volume"))
          Engine(engine)
          Writer()
        })
      let router = try await EndpointRouter.start(cluster, [Route(cluster.writer), Route(cluster.reader)])
      let hour = PostgresFirstHour(
        cluster: cluster, engine: engine, psql: server.directory + "/psql", addresses: router.routes.map(\.address))
      let outcome = await Task { try await hour.steps() }.result
      await router.stop()
      await cluster.stop()
      try FileManager.default.removeItem(atPath: directory)
      try outcome.get()
    }

    func steps() async throws {
      print("2. Connect to the cluster endpoint with psql")
      try ask(0, "CREATE TABLE orders (id int PRIMARY KEY, item text)")
      try ask(0, "INSERT INTO orders SELECT i, 'item ' || i FROM generate_series(1, 1000) i")
      print("3. Add a reader on the same storage")
      let (began, name) = (ContinuousClock.now, try await cluster.addReader())
      print("   \(name) accepts connections after \(Int((ContinuousClock.now - began) / .milliseconds(1))) ms")
      try showEndpoints()
      try ask(1, "SELECT count(*), pg_is_in_recovery() FROM orders", ["1000|t"])
      print("4. Fail over")
      print("   \(try await cluster.failover())")
      try ask(0, "SELECT count(*) FROM orders", ["1000"])
      try showEndpoints()
      try ask(0, "INSERT INTO orders VALUES (1001, 'after the failover') RETURNING id")
    }

    /// Shows which instance each endpoint routes to, as psql sees it.
    func showEndpoints() throws {
      try ask(0, "SHOW cluster_name", cluster.writer.members.map(\.instance.name))
      try ask(1, "SHOW cluster_name", cluster.reader.members.map(\.instance.name))
    }
    /// Shows a statement on the cluster (0) or the reader (1) endpoint, and checks its result if one is given.
    func ask(_ endpoint: Int, _ sql: String, _ expected: [String]? = nil) throws {
      var lines = try run(sql, endpoint)
      // The router learns of a change in the cluster after a short delay.
      for _ in 0..<100 where lines != expected ?? lines { lines = try run(sql, endpoint) }
      print("   \(["cluster", "reader"][endpoint])=# \(sql);   \(lines.joined(separator: ", "))")
      guard lines == expected ?? lines else { throw FalseClaim(claim: sql) }
    }
    /// Runs a statement with psql, and returns the lines that it prints.
    func run(_ sql: String, _ endpoint: Int) throws -> [String] {
      let (process, output, address) = (Process(), Pipe(), addresses[endpoint])
      process.executableURL = URL(fileURLWithPath: psql)
      let target = "host=\(address.host) port=\(address.port) user=postgres dbname=postgres sslmode=verify-full"
      process.arguments = ["-XAt", "-c", sql, "\(target) sslrootcert=\(engine.authorityFile(of: "demo"))"]
      let password = try String(contentsOfFile: engine.passwordFile(of: "demo"), encoding: .utf8)
      process.environment = ["PGPASSWORD": password.trimmingCharacters(in: .newlines)]
      process.standardOutput = output
      try process.run()
      let text = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
      process.waitUntilExit()
      guard process.terminationStatus == 0 else { throw FalseClaim(claim: sql) }
      return text.split(separator: "\n").map(String.init)
    }
  }
#else
  @main
  enum PostgresFirstHour {
    static func main() {
      print("This example needs the router: swift run -c release --traits Router PostgresFirstHour")
    }
  }
#endif
