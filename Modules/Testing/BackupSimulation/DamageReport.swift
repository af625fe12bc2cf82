/// The result of one run of `DamageSimulation`.
package struct DamageReport: Sendable, Equatable {
  /// The events that are counted, with their descriptions.
  package enum Event: String, CaseIterable, Sendable {
    case day = "days"
    case commit = "commits"
    case fullBase = "full base backups"
    case incrementalBase = "incremental base backups"
    case deletion = "expired objects"
    case fullDestination = "plans for a full destination"
    case damage = "damaged objects"
    case scrub = "scrubs"
    case repair = "repaired parts"
    case requiredRepair = "repairs that had to succeed"
    case refusedRepair = "impossible repairs"
    case restart = "restarts"
    case interruptedScrub = "interrupted scrubs"
    case interruptedRepair = "interrupted repairs"
    case snapshot = "snapshots"
    case vanishedSnapshot = "vanished snapshots"
    case shortenedWindow = "windows shortened for space"
    case clone = "clones"
    case restore = "complete reads"
    case failedRestore = "failed reads"
    case backtrack = "backtracks"
    case backtrackWithDamage = "backtracks beside damage"
    case refusedBacktrack = "refused backtracks"
    case undo = "undone backtracks"
  }
  package var counts: [Event: Int] = [:]
  /// What has happened, in order.
  package var story: [String] = []
  /// A description of the violated invariant, or nil if the run passed.
  package var violation: String?

  package init() {}
  package var summary: String { Event.allCases.map { "\(counts[$0] ?? 0) \($0.rawValue)" }.joined(separator: ", ") }
  package mutating func addCounts(of other: DamageReport) { counts.merge(other.counts, uniquingKeysWith: +) }
}

struct DamageViolation: Error, CustomStringConvertible {
  let description: String
  init(_ description: String) { self.description = description }
}
