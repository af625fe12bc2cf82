import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// The observed history of one node's segment of one group.
struct SegmentHistory {
  /// Whether the node held the segment at the last check.
  var exists = false
  /// The highest SCL that was ever durable in this segment.
  ///
  /// The simulator's quorum checks use this value even while the node is down.
  var highest = LSN.zero
  /// The highest durable SCL of this segment and of the group's earlier segments that the node has since deleted.
  var highestEver = LSN.zero
  /// The highest GC point that was seen.
  var gcPoint: LSN = .zero
  /// Whether the segment had an unfinished page copy that no log can replace, at the last check.
  var needsPageSource = false
  /// The SCL at the last check, which is valid for the truncation list of `truncationEpoch`.
  var scl = LSN.zero
  var truncationEpoch = VolumeEpoch.zero
  /// The highest SCL that the node has reported under the truncation list of `reportedSCLEpoch`.
  var reportedSCL = LSN.zero
  var reportedSCLEpoch = VolumeEpoch.zero
  /// The highest epoch of a truncation list that the node has reported as durable.
  var reportedTruncationEpoch = VolumeEpoch.zero
}

/// The observed history of one node, which is kept across its crashes.
struct NodeHistory {
  var segments: [SegmentHistory] = []
  /// The highest volume epoch that the node has confirmed as durable in a response.
  var reportedEpoch = VolumeEpoch.zero
  /// Whether bits in the node's files were flipped, so that its SCL may decrease.
  var hasRot = false { didSet { damages += 1 } }
  /// The number of times that its files were damaged.
  private(set) var damages: Int = 0
  /// Whether the node's disk is permanently lost.
  var isLost = false

  subscript(group: ProtectionGroupID) -> SegmentHistory {
    Int(group.value) < segments.count ? segments[Int(group.value)] : SegmentHistory()
  }
}

/// The observed history of all nodes, whose IDs are consecutive and start at 1.
final class FleetHistory {
  private var nodes: [NodeHistory] = []

  func add() { nodes.append(NodeHistory()) }
  subscript(id: NodeID) -> NodeHistory { nodes[Int(id.value) - 1] }
  func update(_ id: NodeID, _ body: (inout NodeHistory) -> Void) { body(&nodes[Int(id.value) - 1]) }
  func update(_ id: NodeID, _ group: ProtectionGroupID, _ body: (inout SegmentHistory) -> Void) {
    let i = Int(id.value) - 1
    while nodes[i].segments.count <= Int(group.value) { nodes[i].segments.append(SegmentHistory()) }
    body(&nodes[i].segments[Int(group.value)])
  }
  /// Members of `configuration` that hold, or held, everything up to `lsn` durably.
  func holders(_ configuration: GroupConfiguration, of lsn: LSN) -> MemberSet {
    members(configuration) { $0[configuration.group].highest >= lsn }
  }
  /// Members that promised `epoch` or a higher one.
  func promised(_ configuration: GroupConfiguration, _ epoch: VolumeEpoch) -> MemberSet {
    members(configuration) { $0.reportedEpoch >= epoch }
  }
  /// Whether `left` has only one full segment, which the logs of the other members of `left` cannot complete.
  func dependsOnPageCopy(_ left: MemberSet, in configuration: GroupConfiguration) -> Bool {
    let full = left.filter(configuration.members) { $0.kind == .full }
    let remaining = configuration.members.indices.filter { left.contains(MemberSet(member: $0)) }
    let point = remaining.map { self[configuration.members[$0].node][configuration.group].gcPoint }.max() ?? .zero
    let copying = members(configuration) { $0[configuration.group].needsPageSource }
    return full.count == 1 && full.subtracting(copying).intersection(holders(configuration, of: point)).isEmpty
  }
  /// Members whose disk is not lost.
  func existing(_ configuration: GroupConfiguration) -> MemberSet { members(configuration) { !$0.isLost } }

  private func members(_ configuration: GroupConfiguration, _ isIncluded: (NodeHistory) -> Bool) -> MemberSet {
    var set = MemberSet()
    for (i, member) in configuration.members.enumerated() where isIncluded(nodes[Int(member.node.value) - 1]) {
      set.insert(MemberSet(member: i))
    }
    return set
  }
}
