import Borealis
import Foundation

/// The measurements of a soak test, and the report that is generated from them.
struct SoakResult: Sendable {
  /// The throughput and resource usage at one time, with sizes in MiB.
  ///
  /// `at` is the number of seconds since the start of the run. `memory` covers this process (nodes, mounts and
  /// clients) without the writer's shared cache, and `servers` the memory of PostgreSQL. `disk` covers all files of the
  /// nodes, and `logs` only their logs.
  struct Sample: Sendable {
    var at: Double
    var rate: Double
    var memory: Double
    var servers: Double
    var disk: Double
    var logs: Double
  }
  /// An injected fault, and the longest time that a client then waited for an acknowledgement, in milliseconds.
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

  /// The factor by which the median memory or disk usage may grow from the second quarter of a run to the last.
  ///
  /// The margin allows for normal fluctuation.
  private static let growthMax = 1.25
  /// Returns the median in one quarter of the run; quarters are numbered from 0 to 3.
  private func median(_ quarter: Int, _ value: (Sample) -> Double) -> Double {
    let part = samples[(samples.count * quarter / 4)..<(samples.count * (quarter + 1) / 4)].map(value).sorted()
    return part.isEmpty ? 0 : part[part.count / 2]
  }
  /// Whether the servers' memory could be read, which requires `CAP_SYS_PTRACE` if they run as another user.
  var knowsServers: Bool { samples.contains { $0.servers > 0 } }
  /// Descriptions of excessive growth in memory or disk usage, which is checked in runs of at least ten minutes.
  ///
  /// The memory of the servers is not checked, because their number varies from two to five.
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
