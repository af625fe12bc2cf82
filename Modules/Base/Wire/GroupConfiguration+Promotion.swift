import BorealisCore

extension GroupConfiguration {
  /// Whether the change in progress turns a tail segment into a full one.
  ///
  /// That is the only change whose two rules differ although they have the same members. The promoted member is listed
  /// as full from the start of the transition, while it is still copying the pages.
  package var isPromoting: Bool {
    guard let pending, pending != rule else { return false }
    func named(by rule: QuorumRule) -> MemberSet { rule.write.joined().reduce([]) { $0.union($1.members) } }
    return named(by: pending) == named(by: rule)
  }

  /// The member that is being promoted, which is the one that the pending rule adds to its sets of full segments.
  package var promotedMembers: MemberSet {
    var added = MemberSet()
    guard isPromoting, hydrationTarget < .max, let pending else { return added }
    for (before, after) in [(rule.read, pending.read), (rule.write, pending.write)] {
      for (old, new) in zip(before.joined(), after.joined()) { added.formUnion(new.members.subtracting(old.members)) }
    }
    return added
  }
}
