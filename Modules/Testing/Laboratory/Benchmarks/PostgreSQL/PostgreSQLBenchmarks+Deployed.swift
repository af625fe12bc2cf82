import Borealis
import BorealisPostgreSQL
import BorealisSystem
import Foundation

// Compares clusters that `borealis up` runs with conventional deployments of streaming replication.
extension PostgreSQLBenchmarks {
  static let deployedNames = ["deployed-load", "deployed-rows"] + [1, 8, 32].map { "deployed-tpcb-\($0)" }

  /// Returns the SQL that creates a table of varied values, which do not compress as well as the blank padding of
  /// pgbench's rows.
  static func mixedRows(scale: Int) -> String {
    """
    CREATE TABLE mixed AS SELECT i::bigint AS id, md5(i::text)::uuid AS customer, \
    timestamptz '2020-01-01' + i * interval '7.3 s' AS placed, round((random() * 500)::numeric, 2) AS total, \
    (ARRAY['new', 'paid', 'shipped', 'returned'])[1 + i % 4] AS state, \
    'user' || (random() * 1e6)::int || '@example.com' AS email, \
    'Order of ' || i % 9 || ' items, reference ' || left(md5((-i)::text), 12) AS remark \
    FROM generate_series(1, \(scale * 90_000)) AS i
    """
  }

  private struct Server: Sendable {
    let name: String
    let clients: PGBench
    /// The number of standbys of a peer; nil for a cluster.
    var standbys: Int?
  }

  static func deployed(_ options: PGBenchOptions, rounds: Int, in directory: String) async throws -> [Measurement] {
    let storages = DeployedCluster.Storage.allCases
    return try await DeployedCluster.with(storages, engine: "postgresql", in: directory, options.interruption) { all in
      let installation = try PostgreSQLInstallation.find()
      let clusters = storages.compactMap { storage in
        all[storage].map {
          let clients = PGBench(
            installation: installation, address: $0.address, password: $0.password, interruption: options.interruption)
          return Server(name: storage.rawValue, clients: clients)
        }
      }
      let peers = [("plain", 0), ("two-standbys", 2), ("five-standbys", 5)]
      return try await withPeers(peers[...], after: clusters, options, in: directory) { servers in
        let comparison = DeployedComparison(
          directory: directory, rounds: rounds, effort: options.effort, interruption: options.interruption)
        return try await measure(servers, comparison, options)
      }
    }
  }
  /// Starts each peer, and calls `body` with the servers in `running` followed by those peers.
  private static func withPeers(
    _ peers: ArraySlice<(String, Int)>, after running: [Server], _ options: PGBenchOptions, in directory: String,
    _ body: ([Server]) async throws -> [Measurement]
  ) async throws -> [Measurement] {
    guard let (name, standbys) = peers.first else { return try await body(running) }
    return try await LocalServers.with(options, in: directory + "/" + name) { servers in
      var clients = try await servers.startPrimary()
      if standbys > 0 { clients = try await servers.addStandbys(standbys) }
      let server = Server(name: name, clients: clients, standbys: standbys)
      return try await withPeers(peers.dropFirst(), after: running + [server], options, in: directory, body)
    }
  }

  private static func measure(_ servers: [Server], _ comparison: DeployedComparison, _ options: PGBenchOptions)
    async throws -> [Measurement]
  {
    /// Returns the deployments to compare, each of which performs `run`.
    ///
    /// A peer runs a checkpoint only after a bulk load, because a checkpoint between runs of transactions would slow
    /// the next run down with additional full-page writes. A cluster has `full_page_writes` off, and runs a checkpoint
    /// in both cases.
    func sides(isLoad: Bool, _ run: @escaping @Sendable (PGBench) async throws -> (Double, Double))
      -> [DeployedComparison.Side]
    {
      servers.map { server in
        DeployedComparison.Side(name: server.name, isPeer: server.standbys != nil) {
          try await run(server.clients)
        } finish: {
          if isLoad || server.standbys == nil { try await server.clients.sql("CHECKPOINT") }
          if let count = server.standbys, try await !LocalServers.allStream(server.clients, count) {
            throw BenchError("a standby disconnected during the benchmark")
          }
        }
      }
    }
    /// Returns deployments that run a bulk load, whose rate is the megabytes in `table` divided by the seconds taken.
    func load(_ table: String, _ body: @escaping @Sendable (PGBench) async throws -> Void) -> [DeployedComparison.Side]
    {
      sides(isLoad: true) { clients in
        let took = try await seconds { try await body(clients) }
        let size = try await clients.sql("SELECT pg_total_relation_size('\(table)') / 1e6").first.flatMap(Double.init)
        guard let size else { throw BenchError("could not read the size of the table \(table)") }
        return (size / took, size)
      }
    }
    var lines: [Measurement] = []
    if options.wants("deployed-load") {
      let fill = load("pgbench_accounts") { try await $0.fill(scale: options.scale) }
      lines += try await comparison.run("deployed-load", unit: "MB/s", fill)
    } else {
      for server in servers { try await server.clients.fill(scale: options.scale) }
    }
    for count in [1, 8, 32] where options.wants("deployed-tpcb-\(count)") {
      let turns = sides(isLoad: false) { clients in
        let result = try await clients.run(.tpcb, clients: count, .seconds(options.seconds))
        return (result.tps, Double(result.transactions))
      }
      let targets: [String: String] = ["nodes-to-two-standbys": "ratio >= 1"]
      lines += try await comparison.run("deployed-tpcb-\(count)", unit: "tps", turns, targets: targets)
    }
    if options.wants("deployed-rows") {
      for server in servers {
        try await server.clients.sql(mixedRows(scale: options.scale))
        try await server.clients.sql("VACUUM mixed")
        try await server.clients.sql("CHECKPOINT")
      }
      let copy = load("copied") { try await $0.sql("DROP TABLE IF EXISTS copied; CREATE TABLE copied AS TABLE mixed") }
      lines += try await comparison.run("deployed-rows", unit: "MB/s", copy)
    }
    return lines
  }
}
