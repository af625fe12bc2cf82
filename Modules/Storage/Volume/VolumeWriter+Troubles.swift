import BorealisCore
import BorealisWire

/// A node whose disk takes nothing, as it says at each request.
struct NodeTrouble: Sendable {
  var node: NodeID
  var reason: RejectReason
  var lastRefusal: Instant
  /// Whether it has made records durable since.
  var hasProgressed = false
}

// One event for each trouble, and one for its end; not one for each refusal.
extension VolumeWriter {
  /// How long a node that takes records again must have refused nothing: a disk that is nearly full takes some now and
  /// then.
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

  /// Tells of the troubles that are over.
  mutating func tickTroubles(now: Instant, into e: inout VolumeEffects) {
    for trouble in troubles where Self.isOver(trouble, now) { e.events.append(.nodeTroubleEnded(trouble.node)) }
    troubles.removeAll { Self.isOver($0, now) }
  }
  private static func isOver(_ trouble: NodeTrouble, _ now: Instant) -> Bool {
    trouble.hasProgressed && now.nanoseconds(since: trouble.lastRefusal) >= calm
  }
}
