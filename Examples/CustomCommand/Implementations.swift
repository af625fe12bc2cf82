import Borealis

/// Sends every connection to the instance whose name sorts last.
struct LastInstance: EndpointResolver {
  func choose(among members: [EndpointMember], from zone: ZoneID?) -> InstanceIdentifier? {
    members.map(\.instance).max()
  }
}

/// Keeps two copies in two zones, and commits only when both have the data.
struct TwoMirrors: ReplicationPolicy {
  let name = "mine"
  let slots = CopySlot.full(copiesPerZone: 1, zones: 2)

  func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    QuorumRule(write: [[Threshold(2, of: active)]], read: [[Threshold(1, of: active)]])
  }
}

/// Keeps one copy in each of three zones, as a service of several machines needs, and commits when two have the data.
struct TwoOfThree: ReplicationPolicy {
  let name: String = "two-of-three"
  let slots: [CopySlot] = CopySlot.full(copiesPerZone: 1, zones: 3)

  func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    QuorumRule(write: [[Threshold(2, of: active)]], read: [[Threshold(2, of: active)]])
  }
}
