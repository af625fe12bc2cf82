import BorealisCore
import BorealisWire

/// I15: commits continue while the metadata store is unavailable.
struct ControlPlaneChecker {
  /// Checks that all commits attempted on a healthy volume during the outage completed.
  func tried(_ tried: Int, completed: Int, _ verdicts: inout ViolationLog) {
    verdicts.require(
      completed >= tried, .i15,
      "only \(completed) of \(tried) commits completed while the metadata store was unavailable")
  }
}

/// Limits the simulator's planned restarts to one member of each group at a time.
struct MaintenanceSchedule {
  private var down: [NodeID] = []

  /// Returns whether no node that shares a group with `node` is down for maintenance.
  func allows(_ node: NodeID, configurations: [GroupConfiguration]) -> Bool {
    for other in down {
      for c in configurations where c.index(of: node) != nil && c.index(of: other) != nil { return false }
    }
    return true
  }
  mutating func began(_ node: NodeID) { down.append(node) }
  mutating func ended(_ node: NodeID) { down.removeAll { $0 == node } }
}
