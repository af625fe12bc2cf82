import BorealisCore
import BorealisWire

/// The fault tolerance of a policy, determined by enumerating all member sets.
public struct QuorumFacts: Sendable, Hashable {
  /// The number of arbitrary members that can fail without losing the write quorum.
  public var writesSurvive: Int
  /// The number of arbitrary members that can fail without losing the read quorum.
  public var readsSurvive: Int
  /// Whether a write quorum survives the loss of any one zone.
  public var writesSurviveZone: Bool
  /// Whether a read quorum survives the loss of any one zone and one more member.
  public var readsSurviveZoneAndOne: Bool
  /// The number of write quorums that contain no smaller write quorum.
  public var minimalWriteQuorums: Int
  /// The number of read quorums that contain no smaller read quorum.
  public var minimalReadQuorums: Int
  /// Creates the result of an analysis.
  public init(
    writesSurvive: Int, readsSurvive: Int, writesSurviveZone: Bool, readsSurviveZoneAndOne: Bool,
    minimalWriteQuorums: Int, minimalReadQuorums: Int
  ) {
    self.writesSurvive = writesSurvive
    self.readsSurvive = readsSurvive
    self.writesSurviveZone = writesSurviveZone
    self.readsSurviveZoneAndOne = readsSurviveZoneAndOne
    self.minimalWriteQuorums = minimalWriteQuorums
    self.minimalReadQuorums = minimalReadQuorums
  }
}

extension ReplicationPolicy {
  /// Checks by enumeration that the quorums overlap as required, including during changes of membership.
  ///
  /// The check covers the steady state, and the replacement of each member, of each pair, and of each member during
  /// another replacement. It also covers the loss of each zone, replacements while it is lost, its return, and its loss
  /// during a replacement. Each change is checked in its transition, in its handover, and after it is *committed* (the
  /// new rule stays) or *reverted* (the old rule stays). Errors name the members A, B, C and so on in the order of
  /// `slots`, and replacements get the following letters.
  ///
  /// The time of the check grows with 2^copies · copies². It returns at once for the types in `BuiltInPolicies.all`,
  /// whose rules are constant and are enumerated by the tests of Borealis.
  ///
  /// - Throws: `.readMissesWrite` or `.writeMissesWrite` with the two sets and the step, `.malformedRule`, or
  ///   `.malformedSlots`.
  public func validate() throws(ReplicationPolicyError) {
    if BuiltInPolicies.all.contains(where: { type(of: $0) == Self.self }) { return }
    try validateByEnumeration()
  }

  /// Performs the check of `validate()`, even for a built-in policy.
  package func validateByEnumeration() throws(ReplicationPolicyError) {
    try checkSlots()
    let members = slots.enumerated().map { index, slot in
      SegmentMember(node: NodeID(UInt32(index)), zone: ZoneID(UInt8(slot.zone)), kind: slot.kind)
    }
    let rule = rule(members: members)
    try checkWellFormed(rule, over: .first(copies), step: "steady")
    try checkSteady(rule, count: copies, step: "steady")
    let first = GroupConfiguration(
      group: ProtectionGroupID(0), epoch: MembershipEpoch(1), proposedBy: VolumeEpoch(1), members: members, rule: rule)
    try validateReplacements(from: first, prefix: "")
    for zone in 0..<zones where !members.allSatisfy({ Int($0.zone.value) == zone }) {
      try validateLoss(of: ZoneID(UInt8(zone)), from: first)
    }
  }

  /// The fault tolerance of the policy, which is computed without validating it.
  public var facts: QuorumFacts {
    let members = slots.enumerated().map { index, slot in
      SegmentMember(
        node: NodeID(UInt32(index)), zone: ZoneID(UInt8(truncatingIfNeeded: slot.zone)), kind: slot.kind)
    }
    let rule = rule(members: members)
    let writes = SubsetTable.writes(rule, count: copies)
    let reads = SubsetTable.reads(rule, count: copies)
    func survives(_ table: SubsetTable) -> Int {
      // The result is the largest number of failures that always leaves a quorum, or -1 if no quorum exists.
      let fatal = table.isQuorum.indices.filter { !table.isQuorum[$0] }
      return (fatal.map { copies - $0.nonzeroBitCount }.min() ?? copies + 1) - 1
    }
    var zoneWrites = true
    var zoneReads = true
    for zone in 0..<zones {
      let left = MemberSet.first(copies).filter(members) { Int($0.zone.value) != zone }
      if !writes.contains(left) { zoneWrites = false }
      for member in 0..<copies where left.contains(MemberSet(member: member)) {
        if !reads.contains(left.subtracting(MemberSet(member: member))) { zoneReads = false }
      }
      if left.isEmpty { zoneReads = false }
    }
    return QuorumFacts(
      writesSurvive: survives(writes), readsSurvive: survives(reads), writesSurviveZone: zoneWrites,
      readsSurviveZoneAndOne: zoneReads, minimalWriteQuorums: writes.minimal.count,
      minimalReadQuorums: reads.minimal.count)
  }

  // MARK: Transitions

  /// Validates every single and double replacement that starts from `steady`, including its commit and revert.
  private func validateReplacements(from steady: GroupConfiguration, prefix: String) throws(ReplicationPolicyError) {
    let fresh = UInt32(steady.members.map(\.node.value).max() ?? 0) + 1
    for (i, old) in steady.members.enumerated() {
      let new = SegmentMember(node: NodeID(fresh), zone: old.zone, kind: old.kind)
      let one = try step(prefix + "replacing \(letter(i)) by \(letter(steady.members.count))") {
        () throws(ReplicationPolicyError) in
        try replacing(old.node, with: new, in: steady, target: .zero, by: VolumeEpoch(1))
      }
      for j in (i + 1)..<max(i + 1, steady.members.count) {
        let other = steady.members[j]
        let next = SegmentMember(node: NodeID(fresh + 1), zone: other.zone, kind: other.kind)
        let letters = "\(letter(i)) and \(letter(j)) by \(letter(steady.members.count)) and "
        _ = try step(prefix + "replacing " + letters + letter(steady.members.count + 1)) {
          () throws(ReplicationPolicyError) in
          try replacing(other.node, with: next, in: one, target: .zero, by: VolumeEpoch(1))
        }
      }
    }
  }

  /// Validates the loss of `zone` and its return, with new nodes or with its former ones.
  ///
  /// It also validates replacements after each of these changes, and the loss of the zone during a replacement.
  private func validateLoss(of zone: ZoneID, from steady: GroupConfiguration) throws(ReplicationPolicyError) {
    let survivors = steady.activeMembers.filter(steady.members) { $0.zone != zone }
    guard zoneLostRule(for: survivors, of: steady.members) != nil else { return }
    let one = VolumeEpoch(1)
    let name = "zone \(zone) lost"
    let losing = try step(name) { () throws(ReplicationPolicyError) in
      try losingZone(zone, in: steady, target: .zero, by: one)
    }
    let lost = try losing.committing(by: one)
    try validateReplacements(from: lost, prefix: name + ", ")
    let gone = steady.members.filter { $0.zone == zone }
    let fresh = gone.enumerated().map { index, member in
      SegmentMember(node: NodeID(1000 + UInt32(index)), zone: zone, kind: member.kind)
    }
    for members in [fresh, gone] {
      let returning = try step("zone \(zone) returned") { () throws(ReplicationPolicyError) in
        try returningZone(members, in: lost, target: .zero, by: one)
      }
      _ = try step("zone \(zone) returned") { () throws(ReplicationPolicyError) in
        try losingZone(zone, in: returning, target: .zero, by: one)
      }
      try validateReplacements(from: try returning.committing(by: one), prefix: "zone \(zone) returned, ")
    }
    for (i, old) in steady.members.enumerated() {
      let new = SegmentMember(node: NodeID(1000), zone: old.zone, kind: old.kind)
      let letters = "replacing \(letter(i)) by \(letter(steady.members.count)), "
      _ = try step(letters + name) { () throws(ReplicationPolicyError) in
        let replacing = try replacing(old.node, with: new, in: steady, target: .zero, by: one)
        return try losingZone(zone, in: replacing, target: .zero, by: one)
      }
    }
  }

  private func step<R>(
    _ name: String, _ body: () throws(ReplicationPolicyError) -> R
  ) throws(ReplicationPolicyError) -> R {
    do throws(ReplicationPolicyError) { return try body() } catch {
      var named = error
      // Use `name`, which has member letters instead of node IDs, and keep only the phase after the last comma:
      // "replacing n5 by n6, committed" becomes "replacing F by G, committed".
      let phase = error.step.split(separator: ",").last.map { "," + $0 } ?? ""
      named.step = name + phase
      throw named
    }
  }

  // MARK: Quorum overlap

  /// Checks that the quorums before, during and after a transition overlap.
  func checkTransition(
    _ c: GroupConfiguration, expecting active: MemberSet, step: String
  ) throws(ReplicationPolicyError) {
    guard let pending = c.pending else { return }
    try checkWellFormed(pending, over: active, step: step + ", begun")
    // Each pair below consists of two quorums of the same rule, so the tables are needed only if a rule is unsound.
    if c.rule.quorumsOverlap, pending.quorumsOverlap { return }
    let count = c.members.count
    let (oldWrites, oldReads) = (SubsetTable.writes(c.rule, count: count), SubsetTable.reads(c.rule, count: count))
    let (newWrites, newReads) = (SubsetTable.writes(pending, count: count), SubsetTable.reads(pending, count: count))
    let both = oldWrites.and(newWrites)
    // A recovery with the old rule must find the transition's proposal, and the writes made before the handover.
    try requireOverlap(reads: oldReads, writes: oldWrites, step + ", begun")
    // That recovery must also find whatever was stored on a write quorum of both rules.
    try requireOverlap(reads: oldReads, writes: both, step + ", in progress")
    try requireOverlap(writes: oldWrites, both, step + ", in progress")
    // After the commit, the new quorums must cover later writes, hydrated data and the writes of the handover.
    try requireOverlap(reads: newReads, writes: newWrites, step + ", committed")
    try requireOverlap(writes: newWrites, newWrites, step + ", committed")
    try requireOverlap(reads: newReads, writes: both, step + ", committed")
    try requireOverlap(writes: both, newWrites, step + ", committed")
    // In the handover, the new rule is in force but writes still need the old one too. Recovery then reads with both
    // rules, and must find whatever was committed under either.
    let bothReads = oldReads.and(newReads)
    try requireOverlap(reads: bothReads, writes: oldWrites, step + ", handed over")
    try requireOverlap(reads: bothReads, writes: newWrites, step + ", handed over")
    // After a revert, the old write quorums must overlap those that satisfy both rules.
    try requireOverlap(writes: both, oldWrites, step + ", reverted")
  }

  func checkSteady(_ rule: QuorumRule, count: Int, step: String) throws(ReplicationPolicyError) {
    let (writes, reads) = (SubsetTable.writes(rule, count: count), SubsetTable.reads(rule, count: count))
    try requireOverlap(reads: reads, writes: writes, step)
    try requireOverlap(writes: writes, writes, step)
  }

  private func checkWellFormed(
    _ rule: QuorumRule, over active: MemberSet, step: String
  ) throws(ReplicationPolicyError) {
    func refuse(_ detail: String) -> ReplicationPolicyError {
      ReplicationPolicyError(.malformedRule, step: step, detail: "\(rule): \(detail)")
    }
    for clauses in [rule.write, rule.read] {
      // The wire format stores each count in one byte.
      guard !clauses.isEmpty, clauses.count <= 255, clauses.allSatisfy({ !$0.isEmpty && $0.count <= 255 }) else {
        throw refuse("an empty clause")
      }
      for threshold in clauses.joined() where threshold.count < 1 || threshold.count > threshold.members.count {
        throw refuse("\(threshold) is either never met or always met")
      }
    }
    guard rule.members == active else { throw refuse("names \(rule.members) where the members are \(active)") }
    guard rule.isWriteQuorum(active), rule.isReadQuorum(active) else {
      throw refuse("all members together do not form a quorum")
    }
  }
}

private func requireOverlap(reads: SubsetTable, writes: SubsetTable, _ step: String) throws(ReplicationPolicyError) {
  // The write quorums are searched in order, so the error names the first one that fails.
  if let (w, r) = writes.miss(reads) { throw ReplicationPolicyError(.readMissesWrite, step: step, sets: [r, w]) }
}

private func requireOverlap(writes: SubsetTable, _ others: SubsetTable, _ step: String) throws(ReplicationPolicyError) {
  if let (a, b) = writes.miss(others) { throw ReplicationPolicyError(.writeMissesWrite, step: step, sets: [a, b]) }
}

private func letter(_ index: Int) -> String { MemberSet(member: index).description }
