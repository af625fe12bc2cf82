import BorealisCore
import BorealisWire

/// The number of operations of one kind, and the time that they took together.
package struct Timing: Hashable, Sendable {
  package var count: UInt64
  package var nanoseconds: UInt64

  package init(count: UInt64 = 0, nanoseconds: UInt64 = 0) { (self.count, self.nanoseconds) = (count, nanoseconds) }

  /// The mean time of an operation, or nil if there was none.
  package var milliseconds: Double? { count == 0 ? nil : Double(nanoseconds) / Double(count) / 1e6 }

  package static func += (total: inout Self, more: Self) {
    total.count &+= more.count
    total.nanoseconds &+= more.nanoseconds
  }
}

extension VolumeWriter {
  /// The total time from sending batches to their acknowledgement, for each member of each group.
  ///
  /// The times are samples, because only one batch at a time is timed for each member. A node appears once per group.
  /// Its entry disappears when it leaves the group, so sums over the entries can decrease.
  package var acknowledgementTimes: [(node: NodeID, timing: Timing)] {
    groups.flatMap { group in zip(group.configuration.members, group.members).map { ($0.node, $1.timing) } }
  }
}
