import BorealisCore
import BorealisWire

/// A node that rejects requests because its disk is full or has failed.
struct NodeTrouble: Sendable {
  var node: NodeID
  var reason: RejectReason
  var lastRefusal: Instant
  /// Whether the node has made records durable since its last rejection.
  var hasProgressed = false
}

// A disk problem produces one event when it starts and one when it ends, regardless of the number of rejections.
extension VolumeWriter {
  /// The time without a rejection, in nanoseconds, before a problem counts as resolved.
  ///
  /// Progress alone is not enough, because a nearly full disk accepts writes intermittently.
  private static let calm: UInt64 = 5_000_000_000

  mutating func noteTrouble(_ reason: RejectReason, of node: NodeID, now: Instant, into e: inout VolumeEffects) {
    if let i = troubles.firstIndex(where: { $0.node == node && $0.reason == reason }) {
      troubles[i].lastRefusal = now
      troubles[i].hasProgressed = false
      return
    }
    troubles.removeAll { $0.node == node }
    troubles.append(NodeTrouble(node: node, reason: reason, lastRefusal: now))
    e.events.append(.nodeTrouble(node, reason))
  }

  mutating func noteProgress(of node: NodeID) {
    for i in troubles.indices where troubles[i].node == node { troubles[i].hasProgressed = true }
  }

  /// Reports and removes the disk problems that are resolved.
  mutating func tickTroubles(now: Instant, into e: inout VolumeEffects) {
    for trouble in troubles where Self.isOver(trouble, now) { e.events.append(.nodeTroubleEnded(trouble.node)) }
    troubles.removeAll { Self.isOver($0, now) }
  }
  private static func isOver(_ trouble: NodeTrouble, _ now: Instant) -> Bool {
    trouble.hasProgressed && now.nanoseconds(since: trouble.lastRefusal) >= calm
  }
}
