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

/// I18: no group has two members down for planned maintenance at the same time.
///
/// This checks only the simulator's own fault injection, which calls `allows` before `began`. It does not cover
/// `RepairPlanner`, which enforces I18 in production.
struct MaintenanceChecker {
  private var down: [NodeID] = []

  /// Returns whether no node that shares a group with `node` is down for maintenance.
  func allows(_ node: NodeID, configurations: [GroupConfiguration]) -> Bool {
    for other in down {
      for c in configurations where c.index(of: node) != nil && c.index(of: other) != nil { return false }
    }
    return true
  }
  /// Records and checks the start of maintenance on `node`.
  mutating func began(_ node: NodeID, configurations: [GroupConfiguration], _ verdicts: inout ViolationLog) {
    for other in down {
      for c in configurations where c.index(of: node) != nil && c.index(of: other) != nil {
        verdicts.report(.i18, "\(node) is taken down for maintenance while \(other) of \(c.group) is also down")
      }
    }
    down.append(node)
  }
  mutating func ended(_ node: NodeID) { down.removeAll { $0 == node } }
}
