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
}
