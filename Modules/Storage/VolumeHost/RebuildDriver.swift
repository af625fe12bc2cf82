import BorealisCore
import BorealisSystem
import BorealisVolume

/// An operator's declaration that nodes are lost, with the effects that a recovery cannot perform itself.
package struct LossDeclaration {
  package var nodes: [NodeID]
  /// Records durably that these nodes are lost; blocks, and may be called more than once.
  package var record: ([NodeID]) throws(VolumeError) -> Void
  /// Returns whether a node has fetched pages or log since the last call, which is made about once a second.
  package var isCopying: () -> Bool

  package init(
    nodes: [NodeID], record: @escaping ([NodeID]) throws(VolumeError) -> Void, isCopying: @escaping () -> Bool
  ) {
    (self.nodes, self.record, self.isCopying) = (nodes, record, isCopying)
  }
}

/// Decides how long the recoveries for one declaration may take: as long as they make progress.
final class RebuildDriver {
  let declaration: LossDeclaration
  /// The time without progress after which the declaration fails.
  let timeoutMilliseconds: UInt64
  private(set) var deadline: Instant
  private var nextCheck: Instant
  private var mostConfirmed: Int = 0
  private var lastRefusal: RebuildRefusal?

  init(_ declaration: LossDeclaration, timeoutMilliseconds: UInt64) {
    (self.declaration, self.timeoutMilliseconds) = (declaration, timeoutMilliseconds)
    deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    nextCheck = SystemClock.now.advanced(byMilliseconds: 1000)
  }

  var isCheckDue: Bool { SystemClock.now >= nextCheck }

  /// Extends the deadline if there was progress, and returns whether waiting is useless.
  ///
  /// That is so if two checks find the same refusal although every node has responded or was declared lost.
  func check(confirmedCopies: Int, refusal: RebuildRefusal?) -> Bool {
    if declaration.isCopying() || confirmedCopies > mostConfirmed { extendDeadline() }
    mostConfirmed = max(mostConfirmed, confirmedCopies)
    nextCheck = SystemClock.now.advanced(byMilliseconds: 1000)
    defer { lastRefusal = refusal }
    if case .undeclared = refusal { return false }
    return refusal != nil && refusal == lastRefusal
  }

  func record(_ nodes: [NodeID]) throws(VolumeError) {
    try declaration.record(nodes)
    extendDeadline()
  }

  private func extendDeadline() { deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds) }
}
