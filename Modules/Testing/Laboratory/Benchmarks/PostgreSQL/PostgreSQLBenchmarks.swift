import Borealis
import BorealisControl
import Foundation

/// The benchmarks of `borealis-lab bench postgresql`.
enum PostgreSQLBenchmarks {
  private static let clientCounts = [1, 8, 32]
  static let comparisonNames =
    clientCounts.flatMap { ["tpcb-\($0)-local", "tpcb-\($0)-same-durability", "select-\($0)-local"] } + ["wal-bytes"]

  /// The results of one deployment, by number of clients.
  private struct Figures: Sendable {
    var tpcb: [Int: PGBench.Result] = [:]
    var select: [Int: PGBench.Result] = [:]
    /// The WAL bytes per transaction.
    var logBytes: Double?
  }
  /// One deployment, and the measurements that are requested for it.
  private struct Side: Sendable {
    let clients: PGBench
    var tpcb: [Int]
    var select: [Int] = []
    var log = false
    var figures = Figures()
  }

  /// Runs the same workloads on the cluster, a local server, and a server with five synchronous standbys.
  ///
  /// All three stay up and are measured alternately, because the speed of a shared machine drifts within minutes.
  static func compare(_ options: PGBenchOptions, in directory: String) throws -> [Measurement] {
    try wait { try await compared(options, in: directory) }
  }
  private static func compared(_ options: PGBenchOptions, in directory: String) async throws -> [Measurement] {
    let wants = options.wants
    let log = wants("wal-bytes")
    let select = clientCounts.filter { wants("select-\($0)-local") }
    let local = clientCounts.filter { wants("tpcb-\($0)-local") }
    let durable = clientCounts.filter { wants("tpcb-\($0)-same-durability") }
    let sides = try await BenchCluster.with(
      options.interruption, in: directory + "/cluster", effort: options.effort
    ) { cluster in
      try await LocalServers.with(options, in: directory + "/local") { single in
        try await LocalServers.with(options, in: directory + "/copied") { copied in
          var sides = [
            Side(
              clients: cluster.clients, tpcb: clientCounts.filter { (local + durable).contains($0) }, select: select,
              log: log)
          ]
          sides.append(Side(clients: try await single.startPrimary(), tpcb: local, select: select, log: log))
          if !durable.isEmpty {
            _ = try await copied.startPrimary()
            sides.append(Side(clients: try await copied.addStandbys(), tpcb: durable))
          }
          try await measure(options, &sides)
          if !durable.isEmpty, try await !LocalServers.allStream(sides[2].clients) {
            throw BenchError("a standby disconnected during the benchmark")
          }
          return sides
        }
      }
    }
    let (ours, single) = (sides[0].figures, sides[1].figures)
    let copied = sides.count > 2 ? sides[2].figures : Figures()
    var measurements: [Measurement] = []
    for clients in clientCounts {
      if let measurement = line(
        "tpcb-\(clients)-local", ours.tpcb[clients], single.tpcb[clients],
        target: clients == 32 ? "ratio >= 0.8" : nil, "one copy")
      {
        measurements.append(measurement)
      }
      if let measurement = line(
        "tpcb-\(clients)-same-durability", ours.tpcb[clients], copied.tpcb[clients],
        target: clients == 32 ? "ratio >= 2" : clients == 1 ? "ratio >= 1" : nil, "five standbys, ANY 3")
      {
        measurements.append(measurement)
      }
      if let measurement = line(
        "select-\(clients)-local", ours.select[clients], single.select[clients], target: "ratio >= 0.95", "one copy")
      {
        measurements.append(measurement)
      }
    }
    if let a = ours.logBytes, let b = single.logBytes {
      measurements.append(
        Measurement(
          name: "wal-bytes", value: a, unit: "B/transaction", peer: b, ratio: a / b,
          note: "write-ahead log; TPC-B-like, 8 clients, starting at a checkpoint; peer: local, with full-page images"))
    }
    return measurements
  }
  private static func measure(_ options: PGBenchOptions, _ sides: inout [Side]) async throws {
    for side in sides { try await side.clients.prepare(scale: options.scale) }
    for side in sides where !side.select.isEmpty { try await side.clients.warmUp() }
    for count in clientCounts {
      let all = sides.map { $0.select.contains(count) ? $0.clients : nil }
      guard all.contains(where: { $0 != nil }) else { continue }
      let results = try await inTurn(options, .select, clients: count, all)
      for (i, result) in results.enumerated() { sides[i].figures.select[count] = result }
    }
    for count in clientCounts {
      let all = sides.map { $0.tpcb.contains(count) ? $0.clients : nil }
      guard all.contains(where: { $0 != nil }) else { continue }
      let results = try await inTurn(options, .tpcb, clients: count, all)
      for (i, result) in results.enumerated() { sides[i].figures.tpcb[count] = result }
    }
    for i in sides.indices where sides[i].log {
      let clients = sides[i].clients
      try await clients.checkpoint()
      let before = try await clients.logPosition()
      let result = try await clients.run(.tpcb, clients: 8, transactions(options))
      sides[i].figures.logBytes = (try await clients.logPosition() - before) / Double(result.transactions)
    }
  }
  /// The duration of a read-only run, which is short so that changes in machine speed affect all servers equally.
  private static let readingSeconds = 3

  /// Returns the number of rounds and the duration of a run; a round runs the servers in order and then in reverse.
  ///
  /// A write workload has one round, whose runs last the full `seconds` in order to include the checkpoints that a
  /// cluster starts every 30 s. A run of 30 s includes only the start of a checkpoint, whereas a run of 120 s or more
  /// includes nearly the full cost of checkpoints.
  static func turns(of workload: PGBench.Workload, seconds: Int) -> (rounds: Int, seconds: Int) {
    switch workload {
    case .tpcb, .script: (1, seconds)
    case .select: (max(1, seconds / (2 * readingSeconds)), min(seconds, readingSeconds))
    }
  }
  /// Runs a workload on each server in turn, after a checkpoint on each.
  ///
  /// After each of its write runs, the cluster completes another checkpoint and its coalescing, so that this work takes
  /// no CPU time from the next run of a baseline. That work between runs counts in no result, so short runs favor the
  /// cluster, and long runs should be measured too. A baseline server is not asked for another checkpoint until after
  /// its last run, because each checkpoint causes more full-page writes. It still starts a checkpoint by itself after 5
  /// minutes or 530 MB of WAL, possibly during another server's run.
  private static func inTurn(
    _ options: PGBenchOptions, _ workload: PGBench.Workload, clients: Int, _ sides: [PGBench?]
  ) async throws -> [PGBench.Result?] {
    var results = [PGBench.Result?](repeating: nil, count: sides.count)
    for side in sides { try await side?.checkpoint() }
    let turns = turns(of: workload, seconds: options.seconds)
    let order: [Int] = Array(sides.indices) + sides.indices.reversed()
    for _ in 0..<turns.rounds {
      for (turn, i) in order.enumerated() {
        guard let side = sides[i] else { continue }
        let result = try await side.run(workload, clients: clients, .seconds(turns.seconds))
        results[i] = results[i].map { $0 + result } ?? result
        if workload == .tpcb, side.nodes != nil || turn >= sides.count { try await side.checkpoint() }
      }
    }
    return results
  }
  /// Returns a fixed number of transactions, for measurements of the cost per transaction.
  private static func transactions(_ options: PGBenchOptions) -> PGBench.Length {
    .transactions(max(100, options.seconds * 100))
  }
  private static func line(
    _ name: String, _ ours: PGBench.Result?, _ peer: PGBench.Result?, target: String?, _ what: String
  ) -> Measurement? {
    guard let ours, let peer else { return nil }
    return Measurement(
      name: name, value: ours.tps, unit: "tps", peer: peer.tps, ratio: ours.tps / peer.tps, target: target,
      note: note("latency %.2f ms, peer %.2f ms; peer: %@", ours.milliseconds, peer.milliseconds, what))
  }

  /// Compares the bytes sent per transaction, including checkpoints, with those of a volume that sends whole pages.
  static func network(_ options: PGBenchOptions, in directory: String) throws -> [Measurement] {
    try wait {
      let ours = try await sent(options, .aurora, in: directory + "/aurora")
      let pages = try await sent(options, .mirroredPages, in: directory + "/mirrored-pages")
      return [
        Measurement(
          name: "network-bytes", value: ours.bytes, unit: "B/transaction", peer: pages.bytes,
          ratio: ours.bytes / pages.bytes, target: "ratio <= 0.2",
          note: note(
            "TPC-B-like, 8 clients, and the one checkpoint after it; %.1f messages per transaction, peer %.1f; peer: mirrored-pages",
            ours.messages, pages.messages))
      ]
    }
  }
  private static func sent(
    _ options: PGBenchOptions, _ replication: any ReplicationPolicy, in directory: String
  ) async throws -> (bytes: Double, messages: Double) {
    // Automatic checkpoints are suppressed, so that both volumes run the same number of checkpoints regardless of their
    // speed.
    let once = ["checkpoint_timeout": "1d", "max_wal_size": "64GB"]
    return try await BenchCluster.with(
      options.interruption, in: directory, replication: replication, parameters: once, effort: options.effort
    ) { cluster in
      try await cluster.clients.prepare(scale: options.scale)
      try await cluster.clients.checkpoint()
      let before = await cluster.cluster.volumeStatistics
      let result = try await cluster.clients.run(.tpcb, clients: 8, transactions(options))
      try await cluster.clients.sql("CHECKPOINT")
      guard let before, let after = await cluster.cluster.volumeStatistics, after.bytesSent > before.bytesSent else {
        throw BenchError("the writer changed during the benchmark")
      }
      let count = Double(result.transactions)
      return (
        Double(after.bytesSent - before.bytesSent) / count, Double(after.messagesSent - before.messagesSent) / count
      )
    }
  }
}
