public import BorealisCore
public import BorealisWire

/// What a writer sends to each copy for a change.
public enum ReplicationPayload: String, Sendable, Hashable {
  /// Redo log records: the changed bytes of a page. Source: P17 §3.2.
  case logRecords
  /// Each changed page in full, as in the conventional disk mirroring with which P17 compares Aurora.
  case pageImages
}

/// One copy of a protection group: its zone, and whether it stores pages.
public struct CopySlot: Sendable, Hashable {
  /// The index of the zone, counted from 0, which placement maps to a `ZoneID` of the topology.
  public var zone: Int
  /// Whether the copy keeps pages.
  public var kind: SegmentKind
  /// Creates a slot.
  public init(zone: Int, kind: SegmentKind = .full) {
    self.zone = zone
    self.kind = kind
  }
  /// `copiesPerZone` full copies in each of `zones` zones.
  public static func full(copiesPerZone: Int, zones: Int) -> [CopySlot] {
    (0..<zones).flatMap { zone in (0..<copiesPerZone).map { _ in CopySlot(zone: zone) } }
  }
}

/// A storage node and its zone; a topology is an array of these.
public struct NodePlacement: Sendable, Hashable {
  /// The node.
  public var node: NodeID
  /// Its zone.
  public var zone: ZoneID
  /// Creates a placement.
  public init(node: NodeID, zone: ZoneID) {
    self.node = node
    self.zone = zone
  }
}

/// Defines the number of copies of a protection group, their zones, their quorums and what is sent to them.
///
/// Only `name`, `slots` and `rule` have no default implementation. `QuorumPolicy` is a ready-made policy that needs
/// only a name, the slots and the sizes of the quorums. Install a policy with
/// `Storage(location, replication: MyPolicy())`, and test it with `ReplicationPolicyConformance`. The policy of a
/// volume is fixed when the volume is created.
///
/// ## Contract
///
/// The conformance suite cites these numbers.
///
/// 1. `name` and `slots` are constant. There are 1 to 14 slots, which use every zone index in `0..<zones` and no other,
///    and at least one of them is a full segment.
/// 2. `rule` and `zoneLostRule` depend only on their arguments, and refer to no member outside the given set.
/// 3. In every membership that a transition can produce, every read quorum overlaps every write quorum, and any two
///    write quorums overlap. `validate()` checks this by enumerating all transitions.
/// 4. The whole membership is both a write quorum and a read quorum of its rule.
/// 5. `place` is deterministic, gives each slot its own node, maps each zone index to one zone, and spreads the groups
///    over the nodes. The topology may have more zones than the policy needs.
public protocol ReplicationPolicy: Sendable {
  /// A short name for messages and the command line, such as `aurora`.
  var name: String { get }
  /// The copies of each protection group.
  var slots: [CopySlot] { get }
  /// The number of copies of each group; the default is the number of slots.
  var copies: Int { get }
  /// The number of zones; the default is one more than the highest zone index in `slots`.
  var zones: Int { get }
  /// What the writer sends to each copy; the default is log records.
  var payload: ReplicationPayload { get }
  /// Returns the quorum rule for the members that `active` selects from `members`.
  ///
  /// During a transition, `members` contains both old and new members. The bits of the rule are indexes into `members`.
  func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule
  /// Returns the rule for the `survivors` while a zone is lost, or nil (the default) if the policy has none.
  func zoneLostRule(for survivors: MemberSet, of members: [SegmentMember]) -> QuorumRule?
  /// Chooses a node for every slot of `group`; the default takes the nodes of each zone in turn.
  ///
  /// - Throws: `.tooFewNodes` if the topology cannot hold the copies, and `.duplicateNode` if it lists a node twice.
  func place(
    group: ProtectionGroupID, over nodes: [NodePlacement]
  ) throws(ReplicationPolicyError) -> [SegmentMember]
}

extension ReplicationPolicy {
  /// The number of slots.
  public var copies: Int { slots.count }
  /// One more than the highest zone index of a slot.
  public var zones: Int { (slots.map(\.zone).max() ?? -1) + 1 }
  /// Log records.
  public var payload: ReplicationPayload { .logRecords }
  /// Returns nil, because a policy has no rule for a lost zone by default.
  public func zoneLostRule(for survivors: MemberSet, of members: [SegmentMember]) -> QuorumRule? { nil }
  /// The rule of a group that has exactly these members.
  public func rule(members: [SegmentMember]) -> QuorumRule { rule(for: .first(members.count), of: members) }
  /// Which segment kinds the slots have, in slot order.
  public var kinds: [SegmentKind] { slots.map(\.kind) }
}

extension MemberSet {
  /// Returns the members of this set that satisfy `isIncluded`.
  public func filter(_ members: [SegmentMember], _ isIncluded: (SegmentMember) -> Bool) -> MemberSet {
    var result = MemberSet()
    for i in members.indices where contains(MemberSet(member: i)) && isIncluded(members[i]) {
      result.insert(MemberSet(member: i))
    }
    return result
  }
}
