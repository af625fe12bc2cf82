import Borealis
import BorealisControl
import BorealisPostgreSQL
import BorealisService
import BorealisSystem
import Foundation

/// Long-running benchmarks that compare a cluster on three node processes with a primary and two standbys.
struct SustainedPostgreSQL: Sendable {
  typealias Figure = SustainedComparison.Figure
  typealias Figures = [Figure]
  enum Side { case cluster, peer }
  private static let loadNames = ["copy", "index", "cpu", "disk-writes", "space"].map { "sustained-load-" + $0 }
  static let clientCount = 16

  let options: PGBenchOptions
  let scale: Int
  let comparison: SustainedComparison

  var all: [Benchmark] {
    [
      Benchmark(names: SustainedComparison.steadyNames + Roles.names.map { "sustained-" + $0 }) { work, _ in
        try wait { try await compare(in: work) { try await comparison.steady($0, roles: $0.roles) } }
      },
      Benchmark(names: Self.loadNames) { work, _ in
        let (path, bytes) = (work + "/rows.csv", scale * 3_000_000)
        try writeRows(to: path, bytes: bytes)
        return try wait { try await compare(in: work) { try await load($0, from: path, bytes: Double(bytes)) } }
      },
    ].map { $0.stating(scale: scale) }
  }

  struct Server: SustainedComparison.Deployment {
    let directory: String
    let clients: PGBench
    let scale: Int
    let roles: Roles
    var cluster: DeployedCluster?
    var standbys: [EngineAddress] = []
    let reader: @Sendable () async throws -> EngineAddress

    func fill() async throws { try await clients.fill(scale: scale) }
    func write(seconds: Int, interval: Int) async throws -> SustainedComparison.Run {
      try await run(.tpcb, count: clientCount, seconds: seconds, interval: interval)
    }
    /// Runs a workload with `count` clients, and evaluates the log of its transactions.
    func run(_ workload: PGBench.Workload, count: Int, seconds: Int, interval: Int) async throws
      -> SustainedComparison.Run
    {
      let folder = directory + "/transactions"
      try await onThread(throwing: { try Files.makeDirectory(folder, mode: 0o700) })
      let progress = Task {
        for passed in stride(from: 30, to: seconds, by: 30) {
          try await Task.sleep(for: .seconds(30))
          printToStderr("  \(passed) of \(seconds) seconds")
        }
      }
      defer { progress.cancel() }
      let result = try await clients.run(workload, clients: count, .seconds(seconds), logPrefix: folder + "/log")
      if cluster == nil, try await !LocalServers.allStream(clients, standbys.count) {
        throw BenchError("a standby disconnected during the benchmark")
      }
      return try await onThread(throwing: {
        defer { Files.removeAll(folder) }
        let logs = try FileManager.default.contentsOfDirectory(atPath: folder).map {
          try String(contentsOfFile: folder + "/" + $0, encoding: .utf8)
        }
        var run = try SustainedPostgreSQL.parse(logs.joined(), seconds: seconds, interval: interval)
        run.tps = result.tps
        return run
      })
    }
    func read(on reader: EngineAddress?, seconds: Int) async throws -> Double {
      let target = reader.map(clients.on) ?? clients
      try await clients.interruption.until("a reader answers", everyMilliseconds: 100) {
        reader == nil ? true : (try? await target.sql("SELECT pg_is_in_recovery()")) == ["t"]
      }
      return try await target.run(.select, clients: clientCount, .seconds(seconds)).tps
    }
    func checkpoint() async throws {
      try await clients.sql("CHECKPOINT")
      let position = try await clients.sql("SELECT pg_current_wal_lsn()").joined()
      for standby in standbys.map(clients.on) {
        try await clients.interruption.until("a standby has caught up", seconds: 600, everyMilliseconds: 250) {
          try await standby.sql("SELECT pg_last_wal_replay_lsn() >= '\(position)'") == ["t"]
        }
        try await standby.sql("CHECKPOINT")
      }
    }
    func databaseBytes() async throws -> Double {
      guard let bytes = try await clients.sql("SELECT pg_database_size('postgres')").first.flatMap(Double.init) else {
        throw BenchError("could not read the size of the database")
      }
      return bytes
    }
  }

  func compare(in work: String, _ body: @Sendable (Server) async throws -> Figures) async throws
    -> [Measurement]
  {
    try await compare { try await deploy($0, DeploymentSetup(), in: work, body) }
  }
  func compare(_ measure: (Side) async throws -> Figures) async throws -> [Measurement] {
    try await comparison.compare(cluster: { try await measure(.cluster) }, peer: { try await measure(.peer) })
  }
  /// Runs `body` with a new deployment, and then removes it.
  ///
  /// The peer's standbys are added after `fill`, as copies of the primary, which is faster than replaying a load.
  func deploy<T: Sendable>(
    _ side: Side, _ setup: DeploymentSetup, in work: String, filling fill: (PGBench) async throws -> Void = { _ in },
    _ body: (Server) async throws -> T
  ) async throws -> T {
    let (directory, interruption) = (work + "/sustained", options.interruption)
    switch side {
    case .cluster:
      return try await DeployedCluster.with(
        [.nodes], engine: "postgresql", size: .localSmall, setup: setup, in: directory, interruption
      ) { all in
        guard let cluster = all[.nodes] else { throw BenchError("the cluster did not start") }
        let clients = PGBench(
          installation: try PostgreSQLInstallation.find(), address: cluster.address, password: cluster.password,
          interruption: interruption)
        try await fill(clients)
        return try await body(
          Server(directory: directory, clients: clients, scale: scale, roles: cluster.roles, cluster: cluster) {
            try await cluster.addReader(.localSmall, interruption)
          })
      }
    case .peer:
      var setup = setup
      setup.parameters["max_wal_size"] = "2GB"
      return try await LocalServers.with(options, in: directory, size: .localSmall, setup: setup) { servers in
        try await fill(try await servers.startPrimary())
        let (clients, standbys) = (try await servers.addStandbys(2), servers.standbyAddresses)
        return try await body(
          Server(directory: directory, clients: clients, scale: scale, roles: servers.roles, standbys: standbys) {
            standbys[0]
          })
      }
    }
  }

  /// Reads pgbench's log, which has one line per transaction.
  ///
  /// The third field is the latency in microseconds. The last two fields are the seconds and microseconds of the time
  /// at which the transaction ended.
  static func parse(_ log: String, seconds: Int, interval: Int) throws -> SustainedComparison.Run {
    let transactions = log.utf8.split(separator: UInt8(ascii: "\n")).compactMap {
      line -> (end: Double, took: Double)? in
      let fields = line.split(separator: UInt8(ascii: " ")).compactMap { Double(Substring($0)) }
      return fields.count == 6 ? (fields[4] + fields[5] / 1e6, fields[2] / 1e6) : nil
    }
    guard let start = transactions.map({ $0.end - $0.took }).min() else {
      throw BenchError("pgbench logged no transactions")
    }
    var rates = [Double](repeating: 0, count: seconds / interval)
    for transaction in transactions {
      let i = Int(transaction.end - start) / interval
      if i < rates.count { rates[i] += 1 / Double(interval) }
    }
    let latencies = transactions.map(\.took).sorted()
    // pgbench logs 0 for a transaction that ends before pgbench has read the clock again on a busy machine.
    let fastest: Double = latencies.first { $0 > 0 } ?? 0
    return SustainedComparison.Run(
      rates: rates, count: Double(latencies.count), p99: latencies[(latencies.count - 1) * 99 / 100] * 1000,
      p50: latencies[latencies.count / 2] * 1000, fastest: fastest * 1000)
  }

  // MARK: Loads

  /// Copies rows into a new table, indexes a column of random values, and returns the seconds of both steps.
  func copyAndIndex(_ server: Server, from path: String) async throws -> (copy: Double, index: Double) {
    try await server.clients.sql(
      """
      CREATE TABLE events (id bigint, key uuid, at timestamptz, account int, amount numeric(12, 2), email text, \
      note text, token text)
      """)
    let quoted = path.replacingOccurrences(of: "'", with: "''")
    let copy = try await PostgreSQLBenchmarks.seconds {
      try await server.clients.sql("\\copy events FROM '\(quoted)' CSV")
    }
    let index = try await PostgreSQLBenchmarks.seconds { try await server.clients.sql("CREATE INDEX ON events (key)") }
    return (copy, index)
  }
  /// Copies and indexes rows, vacuums their table, and measures the costs until the machine is idle.
  private func load(_ server: Server, from path: String, bytes: Double) async throws -> Figures {
    await onThread { sync() }
    let before = MachineUsage.current(in: server.directory)
    let (copy, index): (Double, Double) = try await copyAndIndex(server, from: path)
    try await server.clients.sql("VACUUM ANALYZE events")
    try await comparison.settle(server)
    let usage = MachineUsage.current(in: server.directory).since(before, per: bytes)
    let values = [
      (bytes / 1e6 / copy, "MB/s"), (index, "s"), (usage.cpuMicroseconds * 1000, "ms/MB"),
      (usage.diskBytes ?? 0, "bytes per byte"), (try await comparison.spacePerByte(of: server), "bytes per byte"),
    ]
    return zip(Self.loadNames, values).map { SustainedComparison.Figure($0, $1.0, $1.1) }
  }
  /// Writes CSV rows of random identifiers, words and tokens.
  ///
  /// LZ4 shortens these rows by less than a tenth, so the benchmark measures data that compresses poorly.
  func writeRows(to path: String, bytes: Int) throws {
    var random = DeterministicGenerator(seed: 1)
    func text(_ count: Int, of alphabet: [UInt8]) -> String {
      String(decoding: (0..<count).map { _ in alphabet[Int(random.next() % UInt64(alphabet.count))] }, as: UTF8.self)
    }
    let (letters, hexadecimal) = (Array("etaoinshrdlucmfwypvbgk".utf8), Array("0123456789abcdef".utf8))
    let base64 = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    let words = (0..<50_000).map { text(2 + $0 % 9, of: letters) }
    try Data().write(to: URL(fileURLWithPath: path))
    let file = try FileHandle(forWritingTo: URL(fileURLWithPath: path))
    var (rows, written, id) = ("", 0, 0)
    while written < bytes {
      id += 1
      let chosen = (0..<(10 + random.next() % 21)).map { _ in words[Int(random.next() % 50_000)] }
      let row = """
        \(id),\(text(32, of: hexadecimal)),2026-01-\(1 + id / 86400 % 28) \(id / 3600 % 24):\(id / 60 % 60):\(id % 60)Z,\
        \(random.next() >> 40),\(random.next() % 10_000).\(random.next() % 100),\(chosen[0])@\(chosen[1]).com,\
        \(chosen[2...].joined(separator: " ")),\(text(64, of: base64))

        """
      rows += row
      written += row.utf8.count
      guard rows.utf8.count >= 1 << 20 || written >= bytes else { continue }
      try options.interruption.check()
      try file.write(contentsOf: Data(rows.utf8))
      rows = ""
    }
    try file.close()
  }
}
