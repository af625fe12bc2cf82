import BorealisCore

/// Decides from a writer's counters whether clients are using the volume, so that background work should leave them the
/// CPU and the disks.
package struct ClientActivity: Sendable {
  /// The commits and page reads per second from which clients count as active; an idle database makes far fewer.
  private static let operationsPerSecond: Double = 100
  /// The time for which clients stay active after their load has ended, which bridges the pauses between statements.
  private static let holdMilliseconds: UInt64 = 3000

  private var last: (time: Instant, operations: UInt64)
  private var activeUntil: Instant = .zero

  package init(operations: UInt64, now: Instant) { last = (now, operations) }

  /// Takes the number of operations since the writer's start, and returns whether there were many since the last call.
  package mutating func observe(operations: UInt64, now: Instant) -> Bool {
    let seconds: Double = max(1, Double(now.nanoseconds(since: last.time)) / 1e9)
    let isBusy: Bool = Double(operations - min(operations, last.operations)) >= Self.operationsPerSecond * seconds
    if isBusy { activeUntil = now.advanced(byMilliseconds: Self.holdMilliseconds) }
    last = (now, operations)
    return isBusy
  }
  package func isActive(now: Instant) -> Bool { now < activeUntil }
}
