import ArgumentParser
import Borealis
import BorealisControl
import BorealisMachines
import BorealisService
import BorealisSystem
import Foundation

/// `borealis bench global`.
struct BenchGlobalCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "global",
    abstract: "Measure the replication lag, overhead, switchover and failover of a global database.")

  @OptionGroup var common: BenchOptions
  @Option(help: "The database size for the switchover and failover benchmarks, in megabytes.") var megabytes = 1000

  func validate() throws { guard megabytes > 0 else { throw ValidationError("--megabytes must be at least 1") } }
  func run() throws {
    let megabytes = megabytes
    let benchmarks = [
      Benchmark(names: ["lag"]) { directory, effort in
        try wait { try await GlobalBenchmarks.lag(in: directory + "/lag", effort) }
      },
      Benchmark(names: ["primary-commits"]) { directory, effort in
        try wait { try await GlobalBenchmarks.cost(in: directory + "/cost", effort) }
      },
      Benchmark(names: ["first-copy", "switchover", "failover", "rejoin", "rejoin-sent"]) { directory, effort in
        try wait { try await GlobalBenchmarks.roles(effort(megabytes), in: directory + "/roles", effort) }
      },
    ]
    try common.run(benchmarks)
  }
}

private enum GlobalBenchmarks {
  /// A round trip between the Regions, in milliseconds.
  private static let roundTrip = 80.0
  private static let table = "CREATE TABLE t (id INTEGER PRIMARY KEY, v)"

  /// Starts two Regions with six copies each on files, unless `far` specifies the secondary's storage.
  private static func start(in directory: String, far: Storage? = nil) async throws -> GlobalDatabase {
    let database = try await GlobalDatabase.start(
      ClusterConfiguration("bench") {
        Region("near") { Storage(.files(at: directory + "/near")) }
        Region("far") {
          far ?? Storage(.files(at: directory + "/far"))
          if far != nil { Backup.off }
        }
        Link(delay: .milliseconds(roundTrip / 2))
      })
    try await database.writer.execute(table)
    return database
  }

  /// Measures the time from the start of a commit until it is visible in the secondary, at 1,000 commits per second.
  static func lag(in directory: String, _ effort: Effort) async throws -> [Measurement] {
    let database = try await start(in: directory)
    let (writer, reader) = (try database.region("near").writer, try database.region("far").reader)
    _ = try await reader.with(consistency: .global).rows("SELECT 1 FROM t")
    let (begin, clients, count) = (ContinuousClock.now, 8, effort(20_000, least: 400))
    let load = (0..<clients).map { client in
      Task {
        for i in stride(from: client, to: count, by: clients) {
          try await Task.sleep(until: begin + .milliseconds(i))
          try await writer.execute("INSERT INTO t (v) VALUES (?)", Int(SystemClock.wallClock))
        }
      }
    }
    var lags: [UInt64] = []
    while lags.count < count, ContinuousClock.now < begin + .seconds(300) {
      let rows = try await reader.rows("SELECT v FROM t WHERE id > ?", lags.count)
      let now = Int(SystemClock.wallClock)
      lags += try rows.map { UInt64(max(0, now - (try $0.get(0) as Int))) }
      try await Task.sleep(for: .milliseconds(2))
    }
    let rate = Double(count) / (ContinuousClock.now - begin).seconds
    await database.stop()
    for task in load { try await task.value }
    let sorted = Latencies(lags)
    return [
      Measurement(
        name: "lag", value: sorted.microseconds(0.95) / 1000, unit: "ms", target: "p95 under \(Int(roundTrip) + 50)",
        note: "p50 \(Int(sorted.microseconds(0.5) / 1000)) ms; \(Int(rate)) commits/s; round trip \(Int(roundTrip)) ms")
    ]
  }

  /// Measures one client's single-row commits, alternately with and without a secondary Region.
  ///
  /// The secondary stores a single copy in memory, because a real secondary would not compete for the primary's disk.
  static func cost(in directory: String, _ effort: Effort) async throws -> [Measurement] {
    let database = try await start(in: directory, far: Storage(.inMemory, replication: .single))
    let alone = try await Cluster.start(ClusterConfiguration("alone") { Storage(.files(at: directory + "/alone")) })
    try await alone.writer.execute(table)
    let writers = [try database.region("near").writer, alone.writer]
    var commits = [0.0, 0.0]
    let (turns, turn) = (effort(10), Duration.milliseconds(effort(2000)))
    for side in (0..<turns).flatMap({ $0 % 2 == 0 ? [0, 1] : [1, 0] }) {
      let end = ContinuousClock.now + turn
      repeat {
        try await writers[side].execute("INSERT INTO t (v) VALUES (randomblob(100))")
        commits[side] += 1 / (turn * turns).seconds
      } while ContinuousClock.now < end
    }
    await database.stop()
    await alone.stop()
    return [
      Measurement(
        name: "primary-commits", value: commits[0], unit: "1/s", peer: commits[1], ratio: commits[0] / commits[1],
        target: "0.95 of the rate without a secondary")
    ]
  }

  /// Times a Region's initial copy, a switchover, a failover, and the old primary's return as a secondary.
  ///
  /// Before that return, the old and the new primary have both committed changes, so their data differs.
  static func roles(_ megabytes: Int, in directory: String, _ effort: Effort) async throws -> [Measurement] {
    let database = try await start(in: directory)
    func timed(_ name: String, _ target: String?, _ body: () async throws -> Void) async throws -> Measurement {
      let begin = ContinuousClock.now
      try await body()
      return Measurement(
        name: name, value: (ContinuousClock.now - begin).seconds, unit: "s", target: target, note: "\(megabytes) MB")
    }
    try await database.lose("far")
    await onThread { Files.removeAll(directory + "/far") }
    try await fill(database.writer, megabytes)
    var found = [
      try await timed("first-copy", nil) {
        try await database.restore("far")
        try await follows("far", in: database)
      }
    ]
    if megabytes >= 100 { await onThread { Settling.wait() } }
    let change = "UPDATE t SET v = randomblob(990) WHERE id = 1 + abs(random()) % \(megabytes * 1000)"
    found.append(
      try await timed("switchover", "under 5") {
        try await database.switchover(to: "far")
        try await database.writer.execute(change)
      })
    try await follows("near", in: database)
    try database.setIsolated("far", true)
    found.append(
      try await timed("failover", "under 10") {
        try await database.failover(to: "near", allowingLoss: true)
        try await database.writer.execute(change)
      })
    // Both the new primary and the isolated old one change a random row ten times a second, for a minute.
    for _ in 0..<effort(600) {
      for name in database.regions { try await database.region(name).writer.execute(change) }
      try await Task.sleep(for: .milliseconds(100))
    }
    try database.setIsolated("far", false)
    found.append(try await timed("rejoin", "under 10") { try await follows("far", in: database) })
    let sent = Double(try database.status().regions[1].bytesSent)
    await database.stop()
    return found + [
      Measurement(name: "rejoin-sent", value: sent / 1e4 / Double(megabytes), unit: "%", target: "under 1 of the data")
    ]
  }
  private static func fill(_ writer: ClusterEndpoint, _ megabytes: Int) async throws {
    let rows = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10000)"
    for done in stride(from: 0, to: megabytes, by: 10) {
      try await writer.execute("\(rows) INSERT INTO t (v) SELECT randomblob(990) FROM n")
      if done % 200 == 190 { printToStderr("\(done + 10) of \(megabytes) MB") }
    }
  }
  /// Waits until a Region follows the primary, and all its instances are available readers.
  private static func follows(_ region: String, in database: GlobalDatabase) async throws {
    let deadline = ContinuousClock.now + .seconds(900)
    while try database.status().regions.first(where: { $0.name == region })?.state != .following
      || !database.region(region).offered.allSatisfy({ $0.member.role == .reader && $0.member.isAvailable })
    {
      guard ContinuousClock.now < deadline else {
        throw BenchError("Region \(region) is not replicating from the primary: \(try database.status())")
      }
      try await Task.sleep(for: .milliseconds(10))
    }
  }
}
