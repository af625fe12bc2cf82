import BorealisCore
import BorealisWire

/// A node that rejects requests because its disk is full or has failed.
struct DiskProblem: Sendable {
  var node: NodeID
  var reason: RejectReason
  var lastRefusal: Instant
  /// Whether the node has made records durable since its last rejection.
  var hasProgressed = false
}

// A disk problem produces one event when it starts and one when it ends, regardless of the number of rejections. If a
// node's reason for rejecting changes, a new problem replaces the old one, whose end is not reported.
extension VolumeWriter {
  /// The time without a rejection, in nanoseconds, before a problem counts as resolved.
  ///
  /// The node must also have made records durable since its last rejection. That alone would not be enough, because a
  /// nearly full disk accepts writes intermittently.
  private static let resolvedAfter: UInt64 = 5_000_000_000

  mutating func noteDiskProblem(_ reason: RejectReason, of node: NodeID, now: Instant, into e: inout VolumeEffects) {
    if let i = diskProblems.firstIndex(where: { $0.node == node && $0.reason == reason }) {
      diskProblems[i].lastRefusal = now
      diskProblems[i].hasProgressed = false
      return
    }
    diskProblems.removeAll { $0.node == node }
    diskProblems.append(DiskProblem(node: node, reason: reason, lastRefusal: now))
    e.events.append(.nodeTrouble(node, reason))
  }

  mutating func noteProgress(of node: NodeID) {
    for i in diskProblems.indices where diskProblems[i].node == node { diskProblems[i].hasProgressed = true }
  }

  /// Reports and removes the disk problems that are resolved.
  mutating func tickDiskProblems(now: Instant, into e: inout VolumeEffects) {
    for problem in diskProblems where Self.isOver(problem, now) { e.events.append(.nodeTroubleEnded(problem.node)) }
    diskProblems.removeAll { Self.isOver($0, now) }
  }
  private static func isOver(_ problem: DiskProblem, _ now: Instant) -> Bool {
    problem.hasProgressed && now.nanoseconds(since: problem.lastRefusal) >= resolvedAfter
  }
}
