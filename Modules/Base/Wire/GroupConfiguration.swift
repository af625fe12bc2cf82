public import BorealisCore

/// Whether a segment keeps pages or only the log.
///
/// Source: P18 §4.2.
public enum SegmentKind: UInt8, Sendable, Hashable {
  /// Log and materialised pages: serves reads.
  case full = 0
  /// Log only.
  case tail = 1
}

/// One copy of a protection group: the node that holds it, its zone and its kind.
public struct SegmentMember: Hashable, Sendable {
  /// The node that holds the segment.
  public var node: NodeID
  /// The zone of that node.
  public var zone: ZoneID
  /// Whether it keeps pages.
  public var kind: SegmentKind
  /// Creates a member.
  public init(node: NodeID, zone: ZoneID, kind: SegmentKind = .full) {
    self.node = node
    self.zone = zone
    self.kind = kind
  }
}

/// A set of members of a group, one bit for each index into `GroupConfiguration.members`.
public struct MemberSet: OptionSet, Hashable, Sendable, CustomStringConvertible {
  /// Bit `i` is member `i`.
  public var rawValue: UInt16
  /// Creates a set from its bits.
  @inlinable public init(rawValue: UInt16) { self.rawValue = rawValue }
  /// The set of one member.
  @inlinable public init(member: Int) { rawValue = 1 << UInt16(member) }
  /// The first `count` members.
  @inlinable public static func first(_ count: Int) -> MemberSet {
    MemberSet(rawValue: UInt16(truncatingIfNeeded: (UInt32(1) << UInt32(count)) - 1))
  }
  /// Number of members.
  @inlinable public var count: Int { rawValue.nonzeroBitCount }
  /// One letter for each member, starting with `A` for member 0, or `{}` for the empty set.
  public var description: String {
    let letters = (0..<16).filter { rawValue >> UInt16($0) & 1 == 1 }.map { UInt8(ascii: "A") + UInt8($0) }
    return letters.isEmpty ? "{}" : String(decoding: letters, as: UTF8.self)
  }
}

/// A condition that requires at least `count` of `members`.
public struct Threshold: Hashable, Sendable, CustomStringConvertible {
  /// How many are needed; at least 1.
  public var count: Int
  /// The members that count toward the threshold.
  public var members: MemberSet
  /// Creates a threshold.
  @inlinable public init(_ count: Int, of members: MemberSet) {
    self.count = count
    self.members = members
  }
  /// Whether `set` holds enough of the members.
  @inlinable public func isMet(by set: MemberSet) -> Bool { set.intersection(members).count >= count }
  /// A text such as `4/ABCDEF`, which means any four of the members A to F.
  public var description: String { "\(count)/\(members)" }
}

/// Which sets of members form a write quorum and a read quorum.
///
/// A write quorum meets at least one threshold in every clause of `write`. A read quorum meets every threshold in at
/// least one clause of `read`. For example, with three full and three tail segments, a write needs any four segments or
/// all three full ones, and a read needs any three segments of which one is full.
public struct QuorumRule: Hashable, Sendable, CustomStringConvertible {
  /// The clauses of a write quorum, which must meet at least one threshold of every clause.
  public var write: [[Threshold]]
  /// The clauses of a read quorum, which must meet every threshold of at least one clause.
  public var read: [[Threshold]]
  /// Creates a rule.
  public init(write: [[Threshold]], read: [[Threshold]]) {
    self.write = write
    self.read = read
  }
  /// Whether `set` is (a superset of) a write quorum.
  public func isWriteQuorum(_ set: MemberSet) -> Bool {
    for clause in write {
      var met = false
      for threshold in clause where threshold.isMet(by: set) { met = true }
      if !met { return false }
    }
    return true
  }
  /// Whether `set` is (a superset of) a read quorum.
  public func isReadQuorum(_ set: MemberSet) -> Bool {
    for clause in read {
      var met = true
      for threshold in clause where !threshold.isMet(by: set) { met = false }
      if met { return true }
    }
    return false
  }
  /// A text such as `W (4/ABCDEF) R (3/ABCDEF)`.
  public var description: String {
    let w = write.map { "(" + $0.map(\.description).joined(separator: " or ") + ")" }.joined(separator: " and ")
    let r = read.map { "(" + $0.map(\.description).joined(separator: " and ") + ")" }.joined(separator: " or ")
    return "W \(w) R \(r)"
  }
}

/// The members and quorum rules of one protection group at one membership epoch.
///
/// In a transition, `pending` is the rule that will replace `rule`, and commits and recoveries need only `rule`. When
/// the new members have caught up, the next membership epoch begins, the *handover*. In it, `rule` is the new rule,
/// `pending` is the old rule, and commits and recoveries need both. The epoch after the handover removes the old rule
/// (protocol §8).
public struct GroupConfiguration: Hashable, Sendable {
  /// The most members a configuration can name (old and new ones during a transition).
  public static let membersMax = 16

  /// The group.
  public var group: ProtectionGroupID
  /// The membership epoch.
  @usableFromInline package var epoch: MembershipEpoch
  /// The volume epoch of the proposing writer; a configuration with a higher one supersedes this one.
  public var proposedBy: VolumeEpoch
  /// Members, old and new; a member's index is its bit in a `MemberSet`.
  public var members: [SegmentMember]
  /// The rule in force.
  public var rule: QuorumRule
  /// The new rule in a transition, the old rule in a handover, and otherwise nil.
  public var pending: QuorumRule?
  /// The LSN that each new member must reach before the handover.
  ///
  /// It is the PGCL at the start of the transition. A recovery during the transition replaces it with the group's last
  /// recovered LSN. The special value `.max` marks the configuration as a handover.
  public var hydrationTarget: LSN
  /// The number of protection groups in the volume.
  ///
  /// It is stored in group 0's configuration only (0 elsewhere), so that a read quorum of group 0 always knows every
  /// group that may hold records.
  public var geometry: UInt32

  /// Creates a configuration.
  @usableFromInline package init(
    group: ProtectionGroupID, epoch: MembershipEpoch, proposedBy: VolumeEpoch, members: [SegmentMember],
    rule: QuorumRule, pending: QuorumRule? = nil, hydrationTarget: LSN = .zero, geometry: UInt32 = 0
  ) {
    self.group = group
    self.epoch = epoch
    self.proposedBy = proposedBy
    self.members = members
    self.rule = rule
    self.pending = pending
    self.hydrationTarget = hydrationTarget
    self.geometry = geometry
  }

  /// The index of the member on `node`.
  @inlinable public func index(of node: NodeID) -> Int? {
    for i in members.indices where members[i].node == node { return i }
    return nil
  }
  /// Whether `set` is a write quorum of `rule`, and also of `pending` if that is set.
  ///
  /// This is more than a commit needs before the handover, when a write quorum of `rule` is enough.
  public func isWriteQuorum(_ set: MemberSet) -> Bool {
    rule.isWriteQuorum(set) && (pending?.isWriteQuorum(set) ?? true)
  }
  /// Whether `set` is a read quorum of `rule`; `pending` is not considered, even in a handover.
  public func isReadQuorum(_ set: MemberSet) -> Bool { rule.isReadQuorum(set) }
  /// Returns whether this configuration supersedes `other`, comparing `proposedBy` first and then `epoch`.
  ///
  /// The volume epoch acts like a ballot number in Paxos. Recovery finds every decided proposal of an earlier writer,
  /// so a later writer's proposals build on those. The proposals that recovery did not find were not decided, and
  /// must lose however high their membership epochs are. If membership epochs were compared first, such a proposal on a
  /// partitioned node could replace a later writer's decided configuration that has a lower membership epoch.
  @usableFromInline package func supersedes(_ other: GroupConfiguration) -> Bool {
    proposedBy == other.proposedBy ? epoch > other.epoch : proposedBy > other.proposedBy
  }
}

extension GroupConfiguration {
  func encode(into b: inout [UInt8]) {
    b.appendInteger(group.value)
    b.appendInteger(epoch.value)
    b.appendInteger(proposedBy.value)
    b.append(hydrationTarget)
    b.appendInteger(geometry)
    b.append(UInt8(members.count))
    for m in members {
      b.appendInteger(m.node.value)
      b.append(m.zone.value)
      b.append(m.kind.rawValue)
    }
    rule.encode(into: &b)
    b.append(pending == nil ? 0 : 1)
    pending?.encode(into: &b)
  }

  init(from r: inout ByteReader) throws(DecodeError) {
    group = ProtectionGroupID(try r.u32())
    epoch = MembershipEpoch(try r.u32())
    proposedBy = VolumeEpoch(try r.u32())
    hydrationTarget = try r.lsn()
    geometry = try r.u32()
    let at = r.offset
    let count = Int(try r.u8())
    guard count >= 1, count <= Self.membersMax else {
      throw DecodeError(.invalidField, "configuration.members", offset: at)
    }
    var found: [SegmentMember] = []
    for _ in 0..<count {
      let node = NodeID(try r.u32())
      let zone = ZoneID(try r.u8())
      let kindAt = r.offset
      guard let kind = SegmentKind(rawValue: try r.u8()), !found.contains(where: { $0.node == node }) else {
        throw DecodeError(.invalidField, "configuration.member", offset: kindAt)
      }
      found.append(SegmentMember(node: node, zone: zone, kind: kind))
    }
    members = found
    rule = try QuorumRule(from: &r, memberCount: count)
    let flagAt = r.offset
    switch try r.u8() {
    case 0: pending = nil
    case 1: pending = try QuorumRule(from: &r, memberCount: count)
    default: throw DecodeError(.invalidField, "configuration.pending", offset: flagAt)
    }
  }

  /// The encoded form, as it stands in messages and in a node's journal.
  public func encoded() -> [UInt8] {
    var b: [UInt8] = []
    encode(into: &b)
    return b
  }
  /// Reads the encoded form.
  @usableFromInline package static func decode(_ bytes: UnsafeRawBufferPointer) throws(DecodeError)
    -> GroupConfiguration
  {
    var r = ByteReader(bytes, structure: "configuration")
    let value = try GroupConfiguration(from: &r)
    try r.finish()
    return value
  }
}

extension QuorumRule {
  func encode(into b: inout [UInt8]) {
    for clauses in [write, read] {
      b.append(UInt8(clauses.count))
      for clause in clauses {
        b.append(UInt8(clause.count))
        for t in clause {
          b.append(UInt8(t.count))
          b.appendInteger(t.members.rawValue)
        }
      }
    }
  }

  init(from r: inout ByteReader, memberCount: Int) throws(DecodeError) {
    func clauses() throws(DecodeError) -> [[Threshold]] {
      var result: [[Threshold]] = []
      let at = r.offset
      let count = Int(try r.u8())
      guard count >= 1 else { throw DecodeError(.invalidField, "rule.clauses", offset: at) }
      for _ in 0..<count {
        var clause: [Threshold] = []
        let n = Int(try r.u8())
        guard n >= 1 else { throw DecodeError(.invalidField, "rule.clause", offset: r.offset) }
        for _ in 0..<n {
          let t = Threshold(Int(try r.u8()), of: MemberSet(rawValue: try r.u16()))
          guard t.count >= 1, t.count <= t.members.count, t.members.isSubset(of: .first(memberCount)) else {
            throw DecodeError(.invalidField, "rule.threshold", offset: r.offset)
          }
          clause.append(t)
        }
        result.append(clause)
      }
      return result
    }
    write = try clauses()
    read = try clauses()
  }
}
