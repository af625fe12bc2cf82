import BorealisCore
import BorealisVolume
import BorealisWire

/// Checks I7: the quorums of consecutive group configurations intersect, and a new member counts only once hydrated.
struct QuorumChecker {
  private var known: [GroupConfiguration] = []
  /// All proposed configurations, in the order in which they were first seen.
  var configurations: [GroupConfiguration] { known }
  /// One more than the highest group ID in any configuration so far.
  private(set) var groups = 0

  /// Checks a configuration that is proposed or in use.
  ///
  /// `tail` is the last record of the group that any writer has announced as durable.
  mutating func seen(
    _ configuration: GroupConfiguration, tail: LSN, fleet: FleetHistory, _ verdicts: inout ViolationLog
  ) {
    // A known configuration is not checked again. The search runs backward, because most calls repeat a recent one.
    for other in known.reversed() where other == configuration { return }
    let group = known.filter { $0.group == configuration.group }
    check(configuration, configuration, &verdicts)
    for other in group {
      if other.epoch == configuration.epoch, other.proposedBy == configuration.proposedBy,
        other.geometry == configuration.geometry
      {
        verdicts.report(
          .i7,
          "two configurations of \(other.group) at membership epoch \(other.epoch), both by epoch \(other.proposedBy)")
      }
    }
    // Several writers may have proposed a configuration for the previous membership epoch. The predecessor is the
    // proposal that supersedes the others.
    let before = group.filter { $0.epoch.next == configuration.epoch && $0.proposedBy <= configuration.proposedBy }
    if let old = before.max(by: { $1.supersedes($0) }) {
      check(old, configuration, &verdicts)
      checkHydration(from: old, to: configuration, tail: tail, fleet: fleet, &verdicts)
    }
    known.append(configuration)
    groups = max(groups, Int(configuration.group.value) + 1)
  }

  /// Returns whether a former member has been removed from a group.
  ///
  /// A configuration without the node counts as a removal only if it supersedes one with the node. This excludes the
  /// configurations from before the node joined.
  func hasReleased(_ node: NodeID, from group: ProtectionGroupID) -> Bool {
    known.contains { later in
      later.group == group && later.pending == nil && later.index(of: node) == nil
        && known.contains { $0.group == group && $0.index(of: node) != nil && later.supersedes($0) }
    }
  }

  /// Checks that every write quorum of `a` intersects every write quorum and read quorum of `b`.
  private func check(_ a: GroupConfiguration, _ b: GroupConfiguration, _ verdicts: inout ViolationLog) {
    let nodes = (a.members + b.members).map(\.node).sorted()
    var union: [NodeID] = []
    for node in nodes where union.last != node { union.append(node) }
    guard union.count <= 16 else { return }
    func map(_ set: Int, _ c: GroupConfiguration) -> MemberSet {
      var result = MemberSet()
      for (i, node) in union.enumerated() where set >> i & 1 == 1 {
        if let member = c.index(of: node) { result.insert(MemberSet(member: member)) }
      }
      return result
    }
    let all = 1 << union.count
    for set in 0..<all {
      guard a.isCommitQuorum(map(set, a)) else { continue }
      let rest = map(all - 1 - set, b)
      if b.isOpeningQuorum(rest) || b.isCommitQuorum(rest) {
        verdicts.report(
          .i7,
          "\(a.group): write quorum \(map(set, a)) of membership epoch \(a.epoch) (\(a.rule)) misses quorum \(rest) of"
            + " epoch \(b.epoch) (\(b.rule))")
        return
      }
    }
  }

  /// Checks that when the pending rule takes effect, a write quorum of it holds every record announced as durable.
  ///
  /// The pending rule takes effect at a handover, which a `hydrationTarget` of `.max` marks. A change that skips the
  /// handover is checked too. A member counts only for the records of its current segment, and not for those of a
  /// segment of the same group that its node dropped earlier.
  private func checkHydration(
    from old: GroupConfiguration, to new: GroupConfiguration, tail: LSN, fleet: FleetHistory,
    _ verdicts: inout ViolationLog
  ) {
    guard let pending = old.pending, old.hydrationTarget < .max,
      new.pending == nil ? new.rule != old.rule || new.members != old.members : new.hydrationTarget == .max
    else { return }
    // A change is not checked if `new.rule` has the same members as the old rule, as after a rollback, or other members
    // than the pending rule.
    func named(_ rule: QuorumRule, _ c: GroupConfiguration) -> [NodeID] {
      let set = rule.write.joined().reduce(into: MemberSet()) { $0.formUnion($1.members) }
      return c.members.indices.filter { set.contains(MemberSet(member: $0)) }.map { c.members[$0].node }.sorted()
    }
    guard named(new.rule, new) == named(pending, old), named(new.rule, new) != named(old.rule, old) else { return }
    let holders = fleet.holders(new, of: max(tail, old.hydrationTarget))
    verdicts.require(
      new.rule.isWriteQuorum(holders), .i7,
      "\(new.group) at membership epoch \(new.epoch): of \(new.rule) only \(holders) hold \(tail), which was announced as"
        + " durable, and the hydration target \(old.hydrationTarget)")
  }
}
