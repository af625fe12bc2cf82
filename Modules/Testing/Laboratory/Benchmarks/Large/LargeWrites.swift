import BorealisSystem
import Foundation

/// The long run of transactions of a `LargeComparison`, during which a cluster starts a base backup by itself.
struct LargeWrites: Sendable {
  typealias Figure = SustainedComparison.Figure

  /// What was observed during the transactions.
  struct Series: Sendable {
    let seconds: Int
    /// The transactions per second in each interval.
    var rates: [Double] = []
    /// The seconds at which a base backup was found to be in progress, or nil for a peer.
    var backupTimes: [Int]?

    var interval: Int { seconds >= 60 ? 10 : 1 }

    func figures() throws -> [Figure] {
      guard !rates.isEmpty else { throw BenchError("the client reported no rates; raise --large-write-seconds") }
      func mean(_ values: ArraySlice<Double>) -> Double { values.reduce(0, +) / Double(values.count) }
      let names: [String] = LargeComparison.Phase.writes.names
      let skipped: Int = min(min(240, seconds * 2 / 5) / interval, rates.count - 1)
      let (all, late): (Double, Double) = (mean(rates[...]), mean(rates[skipped...]))
      // The first interval includes the time to connect.
      let worst: Int = rates.indices.dropFirst().min { rates[$0] < rates[$1] } ?? 0
      let list: String = rates.map { "\(Int($0))" }.joined(separator: " ")
      let text: String = note(
        "%.0f tps until second %ld, and a mean of %.0f", rates[worst], (worst + 1) * interval, all)
      return [
        Figure(names[0], late, "tps", note: "after \(skipped * interval) s; in intervals of \(interval) s: \(list)"),
        Figure(names[1], rates[worst] / max(1, all), "of the mean", note: text),
      ] + (backupTimes.map { [backup(names[2], seenAt: $0)] } ?? [])
    }
    private func backup(_ name: String, seenAt times: [Int]) -> Figure {
      guard let first = times.first, let last = times.last else {
        return Figure(name, 0, "s", note: "no base backup was seen during the transactions")
      }
      let text: String = "a base backup was seen from second \(first) to second \(last) of \(seconds)"
      return Figure(name, Double(last - first), "s", note: text)
    }
  }

  let run: LargeRun
  let deployment: any LargeComparison.Deployment
  let cluster: DeployedCluster?

  func measure() async throws {
    let seconds: Int = run.comparison.effort(run.comparison.options.largeWriteSeconds, least: 3)
    let empty = Series(seconds: seconds, backupTimes: cluster == nil ? nil : [])
    let (series, copied): (Guarded<Series>, Guarded<Double?>) = (Guarded(empty), Guarded(nil))
    let begin: ContinuousClock.Instant = .now
    run.announce("\(seconds) seconds of transactions")
    let watcher = Task {
      while let cluster {
        // A status that fails on a busy machine must not end the run.
        let bytes: Double? = try? await cluster.baseBackupBytes()
        copied.withLock { $0 = bytes }
        if bytes != nil { series.withLock { $0.backupTimes?.append(Int((ContinuousClock.now - begin).seconds)) } }
        try await Task.sleep(for: .seconds(empty.interval))
      }
    }
    defer { watcher.cancel() }
    try await deployment.write(seconds: seconds, interval: empty.interval) { rate in
      let count: Int = series.withLock { series in
        series.rates.append(rate)
        return series.rates.count
      }
      let backup: String = copied.withLock { $0 }.map { note("; a base backup has written %.0f MB", $0 / 1e6) } ?? ""
      run.announce("\(count * empty.interval) of \(seconds) s: \(Int(rate)) tps\(backup)")
    }
    for figure in try series.withLock({ $0 }).figures() { run.report(figure) }
  }
}
