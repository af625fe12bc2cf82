import Borealis
import BorealisControl
import BorealisService
import BorealisSystem
import Foundation
import Synchronization

extension PostgreSQLBenchmarks {
  static let readerNames = ["reader-add-pg", "reader-lag-pg"]
  /// The commits per second at which replica lag is measured, and the lowest achieved rate at which the result is still
  /// compared with the target for the lag.
  private static let (commitRate, commitRateMin) = (500, 490.0)
  /// The number of writing clients; a single client might not reach the rate.
  private static let committers = 4

  /// Measures the startup time and the replica lag of a new reader, on a database with pgbench's tables.
  static func readers(_ options: PGBenchOptions, in directory: String) throws -> [Measurement] {
    try wait {
      try await BenchCluster.with(options.interruption, in: directory, effort: options.effort) { bench in
        try await bench.clients.prepare(scale: options.scale)
        let bytes: Int = try await bench.cluster.writer.rows("SELECT pg_database_size('postgres')")[0].get(0)
        let size = note("database of %.0f MiB", Double(bytes) / 1_048_576)
        var lines: [Measurement] = []
        if options.wants(readerNames[0]) {
          let line = try await add(options, bench, size)
          // This result is also printed now, because the final report is not printed if the next benchmark fails.
          printToStderr(line.row)
          lines.append(line)
        }
        if options.wants(readerNames[1]) { lines.append(try await lag(options, bench, size)) }
        return lines
      }
    }
  }

  /// Adds a reader right after a write load, and measures the time and the bytes read until its first result.
  private static func add(
    _ options: PGBenchOptions, _ bench: BenchCluster, _ size: String
  ) async throws -> Measurement {
    let cluster = bench.cluster
    _ = try await bench.clients.run(.tpcb, clients: 8, .seconds(options.seconds))
    var times: [Double] = []
    var bytes: [Double] = []
    for _ in 0..<3 {
      try options.interruption.check()
      let began = ContinuousClock.now
      let name = try await cluster.addReader(.provisioned(.localMedium))
      let rows = try await cluster.instance(name).rows("SELECT count(*) FROM pgbench_tellers")
      times.append((ContinuousClock.now - began).seconds)
      guard try rows.first?.get(0, as: Int.self) == options.scale * 10 else {
        throw BenchError("the new reader returned an unexpected result: \(rows)")
      }
      for event in cluster.recentEvents {
        if case .instanceAdded(name, let copied) = event.kind { bytes.append(Double(copied)) }
      }
      try await cluster.remove(name)
    }
    return Measurement(
      name: readerNames[0], value: times.sorted()[times.count / 2], unit: "s", target: "< 5 s",
      note: note(
        "median of %d, slowest %.2f s, until its first query result; %@, %.1f MiB read", times.count, times.max() ?? 0,
        size,
        (bytes.max() ?? 0) / 1_048_576))
  }

  /// The state that the writing clients share with the task that polls the reader.
  private final class Committers: Sendable {
    let lags = Mutex(Array(repeating: CommitLags(), count: committers))
  }

  /// Measures the time from the start of a commit until it is visible on a reader.
  private static func lag(
    _ options: PGBenchOptions, _ bench: BenchCluster, _ size: String
  ) async throws -> Measurement {
    let cluster = bench.cluster
    // The write load of `add` leaves dirty buffers. Write them now, so that they do not affect the measurement.
    try await bench.clients.checkpoint()
    try await cluster.writer.execute("CREATE TABLE lag (client int PRIMARY KEY, n bigint)")
    try await cluster.writer.execute("INSERT INTO lag SELECT i, 0 FROM generate_series(0, \(committers - 1)) i")
    try await cluster.addReader(.provisioned(.localMedium))
    // A query through `cluster.reader` waits until the reader has the new table. Queries on the explicit connection
    // below do not wait, so they could otherwise run before the table exists there.
    _ = try await cluster.reader.rows("SELECT * FROM lag")
    let reader = try await cluster.reader.connect()
    defer { reader.close() }
    let commits = Committers()
    let count = commitRate * options.seconds / committers
    let looking = Task {
      var (shown, progress) = (Array(repeating: 0, count: committers), SystemClock.now)
      while shown.contains(where: { $0 < count }) {
        let rows = try await reader.rows("SELECT n FROM lag ORDER BY client", parameters: [])
        let numbers = try rows.map { try $0.get(0, as: Int.self) }
        let now = SystemClock.now
        if numbers != shown { progress = now }
        guard now.nanoseconds(since: progress) < 60_000_000_000 else {
          throw BenchError("the reader made no progress for one minute, at \(shown) of \(count) commits per client")
        }
        commits.lags.withLock { for client in numbers.indices { $0[client].show(numbers[client], at: now) } }
        shown = numbers
      }
    }
    let begin = SystemClock.now
    try await withThrowingTaskGroup(of: Void.self) { group in
      for client in 0..<committers {
        group.addTask {
          let writer = try await cluster.writer.connect()
          defer { writer.close() }
          for n in 1...count {
            try options.interruption.check()
            let number = UInt64(n * committers + client)
            let due = begin.advanced(byNanoseconds: number * 1_000_000_000 / UInt64(commitRate))
            let early = due.nanoseconds(since: SystemClock.now)
            if early > 0 { try await Task.sleep(for: .nanoseconds(early)) }
            commits.lags.withLock { $0[client].begin(at: SystemClock.now) }
            _ = try await writer.execute(
              "UPDATE lag SET n = $1 WHERE client = $2", parameters: [n.sqlValue, client.sqlValue])
          }
        }
      }
      try await group.waitForAll()
    }
    let rate = Double(count * committers) / (Double(SystemClock.now.nanoseconds(since: begin)) / 1e9)
    try await looking.value
    return line(lags: commits.lags.withLock { $0.flatMap(\.lags) }, rate: rate, size)
  }
  /// Summarizes lags in nanoseconds, and omits the target if `rate`, in commits per second, is too low.
  static func line(lags: [UInt64], rate: Double, _ size: String) -> Measurement {
    let (found, isFast) = (Latencies(lags), rate >= commitRateMin)
    let text = note(
      "p50 %.2f ms, p99 %.2f ms, from statement start until the row is visible; %@; %.0f commits/s",
      found.microseconds(0.5) / 1000, found.microseconds(0.99) / 1000, size, rate)
    return Measurement(
      name: readerNames[1], value: found.microseconds(0.95) / 1000, unit: "ms", target: isFast ? "p95 < 20 ms" : nil,
      note: isFast ? text : text + ", below the \(commitRate) that the target assumes")
  }
}
