import BorealisCore
import BorealisWire

/// The observed history of one node's segment of one group.
struct SegmentTruth {
  /// Whether the node held the segment at the last check.
  var exists = false
  /// The highest SCL that was ever durable in this segment, which still counts while the node is down.
  var highest = LSN.zero
  /// The highest durable SCL of any segment of this group on the node, including dropped ones.
  var highestEver = LSN.zero
  /// The SCL at the last check, which is valid for the truncation list of `truncationEpoch`.
  var scl = LSN.zero
  var truncationEpoch = VolumeEpoch.zero
  /// The highest SCL that the node has reported under the truncation list of `toldEpoch`.
  var told = LSN.zero
  var toldEpoch = VolumeEpoch.zero
  /// The highest epoch of a truncation list that the node has reported as durable.
  var truncationTold = VolumeEpoch.zero
}

/// The observed history of one node, which is kept across its crashes.
struct NodeTruth {
  var segments: [SegmentTruth] = []
  /// The highest volume epoch in a response that the node may send only after the epoch is durable.
  var epochTold = VolumeEpoch.zero
  /// Whether bits in the node's files were flipped, so that its SCL may decrease.
  var hasRot = false
  /// Whether the node's disk is permanently lost.
  var isLost = false

  subscript(group: ProtectionGroupID) -> SegmentTruth {
    Int(group.value) < segments.count ? segments[Int(group.value)] : SegmentTruth()
  }
}

/// The observed history of all nodes, whose IDs are consecutive and start at 1.
final class FleetTruth {
  private var nodes: [NodeTruth] = []

  func add() { nodes.append(NodeTruth()) }
  subscript(id: NodeID) -> NodeTruth { nodes[Int(id.value) - 1] }
  func update(_ id: NodeID, _ body: (inout NodeTruth) -> Void) { body(&nodes[Int(id.value) - 1]) }
  func update(_ id: NodeID, _ group: ProtectionGroupID, _ body: (inout SegmentTruth) -> Void) {
    let i = Int(id.value) - 1
    while nodes[i].segments.count <= Int(group.value) { nodes[i].segments.append(SegmentTruth()) }
    body(&nodes[i].segments[Int(group.value)])
  }
  /// Members of `configuration` that hold, or held, everything up to `lsn` durably.
  func holders(_ configuration: GroupConfiguration, of lsn: LSN) -> MemberSet {
    members(configuration) { $0[configuration.group].highest >= lsn }
  }
  /// Members that promised `epoch` or a higher one.
  func promised(_ configuration: GroupConfiguration, _ epoch: VolumeEpoch) -> MemberSet {
    members(configuration) { $0.epochTold >= epoch }
  }
  /// Members whose disk is not lost.
  func existing(_ configuration: GroupConfiguration) -> MemberSet { members(configuration) { !$0.isLost } }

  private func members(_ configuration: GroupConfiguration, _ isIncluded: (NodeTruth) -> Bool) -> MemberSet {
    var set = MemberSet()
    for (i, member) in configuration.members.enumerated() where isIncluded(nodes[Int(member.node.value) - 1]) {
      set.insert(MemberSet(member: i))
    }
    return set
  }
}
