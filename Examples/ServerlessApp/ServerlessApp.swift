// A serverless application: bursts of short-lived clients connect through the proxy, and resume a paused writer.
//
//     swift run -c release --traits Router ServerlessApp
//
// It needs PostgreSQL. pgbench simulates cloud functions: each invocation connects, inserts one row and disconnects.
//
// Example output (the figures depend on the machine):
//
//     The writer is paused at 0 ACU. Burst 1: 200 functions start at once.
//       done after 4097 ms, with at most 14 server connections and 1.0 ACU
//     The writer is paused at 0 ACU. Burst 2: 200 functions start at once.
//       done after 4242 ms, with at most 3 server connections and 1.0 ACU
//     All 800 invocations have stored their row.

#if Router
  import Borealis
  import BorealisMount
  import BorealisPostgreSQL
  import BorealisRouter
  import Foundation

  @main
  struct ServerlessApp {
    struct FalseClaim: Error { let claim: String }
    static let (clients, invocationsEach) = (200, 2)
    let cluster: Cluster, directory: String

    static func main() async throws {
      let directory = FileManager.default.temporaryDirectory.appending(path: "borealis-\(UUID().uuidString)").path
      let engine = try PostgreSQLEngine(at: directory + "/servers", mounter: FUSEMounter())
      let cluster = try await Cluster.start(
        ClusterConfiguration("visits") {
          Storage(.files(at: directory + "/volume"))
          Engine(engine)
          Writer(.serverless(0...1, pauseAfter: .seconds(2)))
          Proxy()
        })
      let outcome = await Task { try await ServerlessApp(cluster: cluster, directory: directory).run() }.result
      await cluster.stop()
      try FileManager.default.removeItem(atPath: directory)
      try outcome.get()
    }

    func run() async throws {
      let password = UUID().uuidString
      try await cluster.writer.execute("CREATE USER app PASSWORD '\(password)'")
      try await cluster.writer.execute("CREATE TABLE visit (at timestamptz DEFAULT now())")
      try await cluster.writer.execute("GRANT INSERT ON visit TO app")
      try "INSERT INTO visit DEFAULT VALUES".write(
        toFile: directory + "/function.sql", atomically: true, encoding: .utf8)
      for burst in 1...2 {
        while await cluster.status().instances.first?.state != "paused" {
          try await Task.sleep(for: .milliseconds(100))
        }
        print("The writer is paused at 0 ACU. Burst \(burst): \(Self.clients) functions start at once.")
        try await invokeFunctions(password: password)
      }
      let visits: Int = try await cluster.writer.rows("SELECT count(*) FROM visit")[0].get(0)
      guard visits == 2 * Self.clients * Self.invocationsEach else { throw FalseClaim(claim: "each visit is stored") }
      print("All \(visits) invocations have stored their row.")
    }

    func invokeFunctions(password: String) async throws {
      guard let proxy = cluster.proxyAddress else { throw FalseClaim(claim: "the proxy listens") }
      let (process, begin) = (Process(), ContinuousClock.now)
      process.executableURL = URL(fileURLWithPath: try PostgreSQLInstallation.find().directory + "/pgbench")
      process.arguments = [
        "--no-vacuum", "--connect", "--client=\(Self.clients)", "--transactions=\(Self.invocationsEach)",
        "--file=\(directory)/function.sql", "postgresql://app@\(proxy)/postgres?sslmode=disable",
      ]
      (process.environment, process.standardOutput) = (["PGPASSWORD": password], FileHandle.nullDevice)
      try process.run()
      var (servers, acu) = (0, 0.0)
      while process.isRunning {
        let status = await cluster.status()
        servers = max(servers, status.proxy?.serverConnections ?? 0)
        acu = max(acu, status.instances.first?.load?.acu ?? 0)
        try await Task.sleep(for: .milliseconds(50))
      }
      guard process.terminationStatus == 0 else { throw FalseClaim(claim: "no function gets an error") }
      let milliseconds = Int((.now - begin) / .milliseconds(1))
      print("  done after \(milliseconds) ms, with at most \(servers) server connections and \(acu) ACU")
    }
  }
#else
  @main
  enum ServerlessApp {
    static func main() { print("This example needs the router: swift run -c release --traits Router ServerlessApp") }
  }
#endif
