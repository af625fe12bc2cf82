public import BorealisWire

/// A precomputed table of which subsets of up to 16 members are quorums, so that checks need not evaluate the rule.
struct SubsetTable {
  /// All members.
  let all: MemberSet
  /// Whether each set is a quorum, indexed by its raw value.
  private(set) var isQuorum: [Bool]

  /// Evaluates `predicate` for every subset of the first `count` members.
  init(count: Int, _ predicate: (MemberSet) -> Bool) {
    all = .first(count)
    isQuorum = (0..<(1 << count)).map { predicate(MemberSet(rawValue: UInt16(truncatingIfNeeded: $0))) }
  }
  /// Write quorums of `rule`.
  static func writes(_ rule: QuorumRule, count: Int) -> SubsetTable { SubsetTable(count: count, rule.isWriteQuorum) }
  /// Read quorums of `rule`.
  static func reads(_ rule: QuorumRule, count: Int) -> SubsetTable { SubsetTable(count: count, rule.isReadQuorum) }
  /// Sets that are quorums in both.
  func and(_ other: SubsetTable) -> SubsetTable {
    var result = self
    for i in isQuorum.indices { result.isQuorum[i] = isQuorum[i] && other.isQuorum[i] }
    return result
  }
  func contains(_ set: MemberSet) -> Bool { isQuorum[Int(set.rawValue)] }

  /// Returns two minimal disjoint quorums, one from each table, or nil if all pairs overlap.
  ///
  /// Every superset of a quorum is a quorum. A set is therefore disjoint from some quorum of `other` exactly if its
  /// complement is a quorum of `other`, so the search tests each set instead of each pair.
  func miss(_ other: SubsetTable) -> (MemberSet, MemberSet)? {
    for i in isQuorum.indices where isQuorum[i] {
      let mine = MemberSet(rawValue: UInt16(truncatingIfNeeded: i))
      var theirs = all.subtracting(mine)
      guard other.contains(theirs) else { continue }
      for member in stride(from: 15, through: 0, by: -1) {
        let smaller = theirs.subtracting(MemberSet(member: member))
        if smaller != theirs, other.contains(smaller) { theirs = smaller }
      }
      // `mine` is minimal too: each of its subsets has a lower raw value, and would have matched earlier if it were a
      // quorum.
      return (mine, theirs)
    }
    return nil
  }

  /// The quorums that contain no smaller quorum.
  var minimal: [MemberSet] {
    isQuorum.indices.compactMap { i in
      guard isQuorum[i] else { return nil }
      for member in 0..<16 where i >> member & 1 == 1 && isQuorum[i & ~(1 << member)] { return nil }
      return MemberSet(rawValue: UInt16(truncatingIfNeeded: i))
    }
  }
}

extension QuorumRule {
  /// The members that the rule names.
  public var members: MemberSet {
    var result = MemberSet()
    for clause in write { for threshold in clause { result.formUnion(threshold.members) } }
    for clause in read { for threshold in clause { result.formUnion(threshold.members) } }
    return result
  }
  /// Whether every write quorum overlaps every read quorum and every other write quorum.
  var quorumsOverlap: Bool {
    let all = members.rawValue
    var subset = all
    while true {
      let rest = MemberSet(rawValue: all ^ subset)
      if isWriteQuorum(MemberSet(rawValue: subset)), isReadQuorum(rest) || isWriteQuorum(rest) { return false }
      if subset == 0 { return true }
      subset = (subset - 1) & all
    }
  }
  /// The write quorums that contain no smaller write quorum, which take 2^n steps to find for n members.
  public var minimalWriteQuorums: [MemberSet] { SubsetTable.writes(self, count: members.highest).minimal }
  /// The read quorums that contain no smaller read quorum.
  public var minimalReadQuorums: [MemberSet] { SubsetTable.reads(self, count: members.highest).minimal }

  /// Returns the combined rule of P18 §4.1, whose write quorums satisfy both rules and whose read quorums satisfy
  /// either.
  ///
  /// If `other` is a group's new rule, its read quorums can miss records until the new members are hydrated. Borealis
  /// therefore does not use this function for a change of members, during which it reads with the old rule alone.
  public func joined(with other: QuorumRule) -> QuorumRule {
    QuorumRule(write: write + other.write, read: read + other.read)
  }
}

extension MemberSet {
  /// One more than the highest member's index.
  var highest: Int { UInt16.bitWidth - rawValue.leadingZeroBitCount }

  /// Returns this set renumbered for a member list in which only `kept` remain.
  func compacted(keeping kept: MemberSet) -> MemberSet {
    var result = MemberSet()
    var next = 0
    for i in 0..<16 where kept.contains(MemberSet(member: i)) {
      if contains(MemberSet(member: i)) { result.insert(MemberSet(member: next)) }
      next += 1
    }
    return result
  }
}

extension QuorumRule {
  /// Returns this rule renumbered for a member list in which only `kept` remain.
  func compacted(keeping kept: MemberSet) -> QuorumRule {
    func move(_ clauses: [[Threshold]]) -> [[Threshold]] {
      clauses.map { $0.map { Threshold($0.count, of: $0.members.compacted(keeping: kept)) } }
    }
    return QuorumRule(write: move(write), read: move(read))
  }
}
