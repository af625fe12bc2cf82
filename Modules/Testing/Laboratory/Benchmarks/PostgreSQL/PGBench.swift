import Borealis
import BorealisPostgreSQL
import BorealisService
import BorealisSystem
import Foundation
import Synchronization

/// Records Ctrl-C or a termination signal, so that a benchmark can stop its work and clean up its servers.
final class Interruption: Sendable {
  private let flag = Mutex(false)
  var isRaised: Bool { flag.withLock { $0 } }

  init() {
    let signal = StopSignal()
    Task {
      await signal.wait()
      flag.withLock { $0 = true }
    }
  }
  /// Throws if a stop signal has arrived.
  func check() throws { if isRaised { throw BenchError("interrupted") } }
  /// Polls `condition` until it holds, and throws after an interruption or a timeout.
  func until(
    _ what: String, seconds: Int = 120, everyMilliseconds pause: Int = 2, _ condition: () async throws -> Bool
  ) async throws {
    let deadline = ContinuousClock.now + .seconds(seconds)
    while try await !condition() {
      try check()
      guard ContinuousClock.now < deadline else {
        throw BenchError("timed out after \(seconds) seconds waiting until \(what)")
      }
      try await Task.sleep(for: .milliseconds(pause))
    }
  }
}

/// Runs the installed pgbench and psql against one server.
struct PGBench: Sendable {
  /// The summary that pgbench prints after a run.
  struct Result: Sendable {
    var tps = 0.0
    var transactions = 0
    var milliseconds = 0.0

    /// Combines the results of two consecutive runs.
    static func + (a: Result, b: Result) -> Result {
      let transactions = a.transactions + b.transactions
      let seconds = Double(a.transactions) / a.tps + Double(b.transactions) / b.tps
      let milliseconds = a.milliseconds * Double(a.transactions) + b.milliseconds * Double(b.transactions)
      return Result(
        tps: Double(transactions) / seconds, transactions: transactions,
        milliseconds: milliseconds / Double(transactions))
    }
  }
  /// A script of pgbench.
  enum Workload: Equatable, Sendable {
    case tpcb, select
    /// The script in the file at a path.
    case script(String)
  }
  enum Length: Sendable {
    case seconds(Int)
    /// The number of transactions per client.
    case transactions(Int)
  }
  let installation: PostgreSQLInstallation
  let address: EngineAddress
  let password: String
  let interruption: Interruption
  /// The storage nodes of the server's volume, or nil if they are not in this process or there is no volume.
  var nodes: StorageFleet?
  /// The amount of work; a trial does not wait for the nodes to become idle, because its timings are not meaningful.
  var effort = Effort.full

  private static let minutes: UInt64 = 60_000
  var target: String {
    "host=\(address.host) port=\(address.port) user=postgres dbname=postgres sslmode=allow"
  }
  /// Describes a run of an installed client against the server.
  func program(_ name: String, _ arguments: [String]) -> Program {
    Program(
      path: installation.directory + "/" + name, arguments: arguments + [target],
      environment: ["PGPASSWORD=\(password)"])
  }
  private func run(_ program: String, _ arguments: [String], _ milliseconds: UInt64) async throws -> [String] {
    try interruption.check()
    let result: Swift.Result<[String], any Error> = await onThread {
      Swift.Result {
        try installation.run(program, arguments, password: password, milliseconds: milliseconds) {
          !interruption.isRaised
        }
      }
    }
    return try result.get()
  }

  /// Runs a statement with psql, and returns its rows as text.
  @discardableResult
  func sql(_ text: String) async throws -> [String] {
    try await run("psql", ["-X", "-A", "-t", "-q", "-c", text, target], 10 * Self.minutes)
  }
  /// Fills the tables.
  func fill(scale: Int) async throws {
    printToStderr("pgbench -i -s \(scale) on \(address)")
    _ = try await run("pgbench", ["-i", "-s", "\(scale)", "-q", target], 60 * Self.minutes)
  }
  /// Fills the tables with accounts that have pseudorandom characters instead of blanks, so that LZ4 gains little.
  func fillRandomly(scale: Int) async throws {
    _ = try await run("pgbench", ["-i", "-I", "dt", target], Self.minutes)
    for branch in 1...scale {
      if branch % 5 == 1 { printToStderr("  loading branch \(branch) of \(scale)") }
      try await sql(
        """
        INSERT INTO pgbench_branches VALUES (\(branch), 0);
        INSERT INTO pgbench_tellers SELECT t, \(branch), 0 FROM generate_series(\(branch * 10 - 9), \(branch * 10)) t;
        INSERT INTO pgbench_accounts SELECT a, \(branch), 0, left(encode(sha512(int8send(a)), 'base64'), 84)
        FROM generate_series(\(branch * 100_000 - 99_999), \(branch * 100_000)) a
        """)
    }
    printToStderr("  vacuuming and indexing")
    _ = try await run("pgbench", ["-i", "-I", "vp", target], 60 * Self.minutes)
  }
  /// Fills the tables, and waits for the resulting background work.
  func prepare(scale: Int) async throws {
    let begin = SystemClock.now
    try await fill(scale: scale)
    // Storage nodes do not coalesce during `openingPause` after the volume is opened. Wait until that pause is over,
    // because `settle` would otherwise conclude that they have no work left.
    let pause = StorageNodeConfiguration().openingPause
    let passed = SystemClock.now.nanoseconds(since: begin)
    if nodes != nil, !effort.isTrial, passed < pause { try await Task.sleep(for: .nanoseconds(pause - passed)) }
    try await checkpoint()
  }

  /// Warms the cache with an index scan, which can use all of `shared_buffers`, unlike a sequential scan.
  func warmUp() async throws {
    try await sql(
      "SET enable_seqscan = off; SET enable_bitmapscan = off; SELECT sum(abalance) FROM pgbench_accounts WHERE aid > 0")
    _ = try await run(.select, clients: 8, .seconds(1))
  }
  /// Runs a checkpoint and waits for coalescing, so that no deferred work remains.
  func checkpoint() async throws {
    try await sql("CHECKPOINT")
    if !effort.isTrial { try await Self.settle(nodes, interruption) }
  }
  /// Flushes the local disks, and waits until the storage nodes have coalesced their logs.
  static func settle(_ nodes: StorageFleet?, _ interruption: Interruption) async throws {
    await onThread { sync() }
    guard let nodes else { return }
    // Nodes coalesce as soon as commits stop, except right after a recovery, so they are considered finished after two
    // seconds without progress. The loop gives up after ten minutes, which suffice to coalesce a full log.
    var before = await onThread { Self.coalescedCount(by: nodes) }
    for _ in 0..<300 {
      try interruption.check()
      try await Task.sleep(for: .seconds(2))
      let now = await onThread { Self.coalescedCount(by: nodes) }
      if now == before { return }
      before = now
    }
    printToStderr("note: the storage nodes are still processing the written data")
  }
  /// Returns the number of coalesced pages plus retired log chunks, as an indicator of progress.
  private static func coalescedCount(by nodes: StorageFleet) -> UInt64 {
    nodes.topology.compactMap { nodes.host($0.node)?.statistics }.reduce(0) {
      $0 + $1.pagesCoalesced + $1.chunksRetired
    }
  }
  /// Runs transactions, and logs each of them in files that begin with `logPrefix` if that is given.
  func run(_ workload: Workload, clients: Int, _ length: Length, logPrefix: String? = nil) async throws -> Result {
    let (option, script) =
      switch workload {
      case .tpcb: ("-b", "tpcb-like")
      case .select: ("-b", "select-only")
      case .script(let path): ("-f", path)
      }
    var arguments = ["-M", "prepared", "-n", "-j", "2", "-c", "\(clients)", option, script]
    if let logPrefix { arguments += ["--log", "--log-prefix=\(logPrefix)"] }
    var limit = 60 * Self.minutes
    switch length {
    case .seconds(let seconds):
      arguments += ["-T", "\(seconds)"]
      limit = UInt64(seconds) * 1000 + 2 * Self.minutes
    case .transactions(let count): arguments += ["-t", "\(count)"]
    }
    let lines = try await run("pgbench", arguments + [target], limit)
    // pgbench's duration includes connecting, which can take the whole second of a trial on a busy machine.
    if case .seconds(1) = length, logPrefix == nil, lines.contains("number of transactions actually processed: 0") {
      printToStderr("note: no transaction was completed within one second; repeating the run for ten seconds")
      return try await run(workload, clients: clients, .seconds(10))
    }
    let result = try Self.parse(lines)
    printToStderr("  \(script.split(separator: "/").last ?? ""), \(clients) clients: \(Int(result.tps)) tps")
    return result
  }
  static func parse(_ lines: [String]) throws -> Result {
    var result = Result()
    for line in lines {
      let words = line.split(separator: " ")
      if line.hasPrefix("tps = "), words.count > 2 { result.tps = Double(words[2]) ?? 0 }
      if line.hasPrefix("latency average = "), words.count > 3 { result.milliseconds = Double(words[3]) ?? 0 }
      if line.hasPrefix("number of transactions actually processed: "), let last = words.last {
        result.transactions = Int(last.prefix { $0.isNumber }) ?? 0
      }
      if line.hasPrefix("number of failed transactions: "), words.count > 4, words[4] != "0" {
        throw BenchError("pgbench: \(line)")
      }
    }
    guard result.tps > 0, result.transactions > 0 else {
      throw BenchError("pgbench reported no results: \(lines.suffix(4).joined(separator: "; "))")
    }
    return result
  }
  /// Returns a copy of this value that connects to another server of the cluster.
  func on(_ address: EngineAddress) -> PGBench {
    PGBench(
      installation: installation, address: address, password: password, interruption: interruption, nodes: nodes,
      effort: effort)
  }
  /// Runs `pg_amcheck` on all tables and indexes, and returns the problems found.
  func amcheck() async throws -> [String] {
    try await sql("CREATE EXTENSION IF NOT EXISTS amcheck")
    return try await run(
      "pg_amcheck", ["--heapallindexed", "--parent-check", target], 60 * Self.minutes
    ).filter { !$0.isEmpty }
  }
  /// Returns the WAL insert position in bytes.
  func logPosition() async throws -> Double {
    guard let text = try await sql("SELECT pg_current_wal_insert_lsn() - '0/0'::pg_lsn").first, let bytes = Double(text)
    else { throw BenchError("could not read the current WAL position") }
    return bytes
  }
}
