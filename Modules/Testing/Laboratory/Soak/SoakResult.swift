import Borealis
import Foundation

/// What a soak has seen, and its report.
struct SoakResult: Sendable {
  /// The cluster at one moment, in MiB: memory of this process (nodes, mounts, clients), that of PostgreSQL's servers,
  /// and disk of all nodes, and of their logs alone.
  struct Sample: Sendable {
    var at: Double
    var rate: Double
    var memory: Double
    var servers: Double
    var disk: Double
    var logs: Double
  }
  /// Something that was broken, and the longest time that a client was without an acknowledgement, in milliseconds.
  struct Fault: Sendable {
    var at: Double
    var kind: SoakFault
    var pause: Double
  }
  let settings: Soak.Settings
  let began: Date
  var samples: [Sample] = []
  var faults: [Fault] = []
  var failovers: [FailoverReport] = []
  var totals = TransferLoad.Totals()
  var problems: [String] = []

  /// Growth that a run may show from its second quarter to its last: what is flat moves up and down, too.
  private static let growthMax = 1.25
  /// The median of a quarter, 0 to 3.
  private func median(_ quarter: Int, _ value: (Sample) -> Double) -> Double {
    let part = samples[(samples.count * quarter / 4)..<(samples.count * (quarter + 1) / 4)].map(value).sorted()
    return part.isEmpty ? 0 : part[part.count / 2]
  }
  /// Whether the system told the servers' memory: a process without CAP_SYS_PTRACE does not see that of another user's.
  var knowsServers: Bool { samples.contains { $0.servers > 0 } }
  /// What has grown that should not; only a run of ten minutes and more can tell.
  ///
  /// Not the memory of the servers, of which there are two to five.
  var growth: [String] {
    guard let last = samples.last, last.at >= 600 else { return [] }
    return [("memory", { $0.memory }), ("disk", { $0.disk })].compactMap { (name, value: (Sample) -> Double) in
      let (before, after) = (median(1, value), median(3, value))
      guard after > before * SoakResult.growthMax else { return nil }
      return note("%@ usage grew from %.0f to %.0f MiB", name, before, after)
    }
  }

  var markdown: String {
    let length = (samples.last?.at ?? 0) / 60
    let outages = faults.map(\.pause).sorted()
    let kinds = SoakFault.allCases.compactMap { kind -> String? in
      let pauses = faults.filter { $0.kind == kind }.map(\.pause).sorted()
      guard let longest = pauses.last else { return nil }
      return note("| %@ | %d | %.0f | %.0f |", kind.rawValue, pauses.count, pauses[pauses.count / 2], longest)
    }
    let servers =
      knowsServers ? note("%.0f and %.0f MiB", median(1) { $0.servers }, median(3) { $0.servers }) : "not available"
    let date = began.formatted(.iso8601.year().month().day())
    return """
      # Soak test report

      This report was generated on \(date) by `borealis soak --minutes \(note("%g", settings.minutes)) \
      --clients \(settings.clients) --accounts \(settings.accounts) --seed \(settings.seed)`. The test ran PostgreSQL \
      for \(note("%.0f", length)) minutes on six copies in three zones with three spare nodes, all on one machine.

      **\(problems.isEmpty ? "No data was lost, and no problems were found." : "Problems: \(problems.count)")**
      \(problems.map { "- \($0)\n" }.joined())
      | Measurement | Result |
      | --- | ---: |
      | Acknowledged transfers that were verified | \(totals.audited) of \(totals.acknowledged) |
      | Rejected transfers, verified to be absent | \(totals.refused) |
      | Transfers with an outcome unknown to the client | \(totals.unknown) |
      | Totals checked through the reader endpoint | \(totals.reads) |
      | Faults injected | \(faults.count) |
      | Failovers | \(failovers.count) |
      | Longest client pause after a fault: median, p95, maximum | \(Self.spread(outages)) |
      | Memory of the Borealis process, second and last quarter | \(note("%.0f and %.0f MiB", median(1) { $0.memory }, median(3) { $0.memory })) |
      | Memory of the PostgreSQL servers, second and last quarter | \(servers) |
      | Disk usage of all storage nodes, second and last quarter | \(note("%.0f and %.0f MiB", median(1) { $0.disk }, median(3) { $0.disk })) |
      | Disk usage of their logs (at most \(Soak.logLimit >> 20) MiB each) | \(note("%.0f and %.0f MiB", median(1) { $0.logs }, median(3) { $0.logs })) |

      ![Throughput, memory and disk usage over time; vertical lines mark faults](Soak.svg)

      | Fault | Count | Median pause (ms) | Longest pause (ms) |
      | --- | ---: | ---: | ---: |
      \(kinds.joined(separator: "\n"))

      At the end, `pg_amcheck --heapallindexed --parent-check` compared all tables with their indexes.

      """
  }
  private static func spread(_ sorted: [Double]) -> String {
    guard let last = sorted.last else { return "none" }
    return note(
      "%.0f, %.0f, %.0f ms", sorted[sorted.count / 2], sorted[min(sorted.count - 1, sorted.count * 95 / 100)], last)
  }
}
