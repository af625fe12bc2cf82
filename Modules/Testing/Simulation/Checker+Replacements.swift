import BorealisCore
import BorealisReplicationPolicy
import BorealisVolume
import BorealisWire

/// Checks that the writer replaces a running member only while no other member of its group is down.
///
/// This is invariant I18 of Modules/Storage/Protocol.md. The checker compares the writer's decisions with the true
/// state of each node, once that state is old enough for the writer to have noticed.
struct ReplacementChecker {
  /// Whether each node is reachable, and since when that has been so, indexed by node ID.
  private var nodes: [(isUp: Bool, since: Instant)] = []
  /// A description of the first violation.
  private(set) var violation: String?

  mutating func observe(_ areUp: [Bool], now: Instant) {
    if nodes.isEmpty { nodes = areUp.map { ($0, now) } }
    for i in nodes.indices where nodes[i].isUp != areUp[i] { nodes[i] = (areUp[i], now) }
  }

  mutating func check(
    _ plan: MembershipPlan, in group: GroupConfiguration, settings: RepairPlanner.Settings, now: Instant
  ) {
    func isSettled(_ node: NodeID, up isUp: Bool) -> Bool {
      let i = Int(node.value)
      return i < nodes.count && nodes[i].isUp == isUp
        && now.nanoseconds(since: nodes[i].since) > settings.downAfter + settings.checkEvery
    }
    guard violation == nil, case .replace(let old, let new) = plan, old != new.node, isSettled(old, up: true),
      let other = group.members.first(where: { isSettled($0.node, up: false) })
    else { return }
    violation = "\(old) is replaced although it runs, while \(other.node) of \(group.group) is down"
  }
}
