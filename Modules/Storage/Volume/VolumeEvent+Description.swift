import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

extension VolumeEvent: CustomStringConvertible {
  /// A sentence for operators that describes the event and, unless it is obvious, its consequence.
  ///
  /// The text names nodes and zones but no groups. When one cause affects many groups, their events therefore have the
  /// same text, and a log can omit the duplicates.
  public var description: String {
    switch self {
    case .fenced(let epoch):
      "another writer has opened the volume (epoch \(epoch)); this writer is fenced and can no longer commit"
    case .grown: "the volume has grown"
    case .growthStalled(_, let reason): "the volume could not grow and will retry: \(reason)"
    case .configured(let configuration): configuration.sentence
    case .readerAttached: "a reader has attached to the volume's log stream"
    case .readerExpired:
      "a reader has not reported in time, or its read point is too old; storage no longer retains page versions for it"
    case .readPointsExpired(let lsn):
      "a reader fell too far behind the writer; page versions before LSN \(lsn) are no longer retained, and "
        + "the reader must attach again"
    case .attached(let vdl): "this reader attached to the writer at LSN \(vdl) with an empty cache"
    case .lostStream(let reason): "this reader lost the writer's log stream and is attaching again: \(reason)"
    case .repair(let action): action.sentence
    case .repairRefused(let action, let reason):
      "\(action.sentence): this is not possible yet and will be retried (\(reason))"
    case .nodeTrouble(let node, let reason): reason.problem(of: node)
    case .nodeTroubleEnded(let node): "the disk of \(node) accepts writes again"
    }
  }
}

extension GroupConfiguration {
  /// Describes the members, or during a transition the nodes that receive a copy.
  fileprivate var sentence: String {
    guard isHydrating else { return "the copies are on \(targetNodes)" }
    guard !isPromoting else { return "the pages are being copied to a tail copy" }
    let copying = copyingNodes.map(\.description).joined(separator: ", ")
    return copying.isEmpty ? "only the copies on \(targetNodes) will be used" : "data is being copied to \(copying)"
  }
  /// The nodes that will hold the copies when the change in progress is complete.
  private var targetNodes: String {
    let target = isHandedOver ? rule.members : targetMembers
    return members.indices.filter { target.contains(MemberSet(member: $0)) }.map { members[$0].node.description }
      .joined(separator: ", ")
  }
}

extension RepairPlanner.Action {
  /// Describes the action and its reason.
  fileprivate var sentence: String {
    switch plan {
    case .replace(let old, let member) where old == member.node: "\(reason); building a second one on \(old)"
    case .replace(_, let member): "\(reason); replacing it with \(member.node)"
    case .loseZone(let zone): "\(reason); commits continue with the copies outside zone \(zone)"
    case .returnZone(let members):
      "\(reason); \(members.map(\.node.description).joined(separator: ", ")) "
        + "\(members.count == 1 ? "is" : "are") catching up"
    case .commit: "\(reason); completing the membership change"
    case .revert: "\(reason); reverting the membership change"
    }
  }
}

extension RejectReason {
  fileprivate func problem(of node: NodeID) -> String {
    switch self {
    case .diskFull: "the disk of \(node) is full; the node rejects writes until space is freed"
    case .diskFailed: "a write to the disk of \(node) failed; the node rejects writes until it is restarted"
    case .damaged: "\(node) has damaged data and is repairing it from other nodes"
    case .busy: "the log of \(node) is temporarily full"
    case .staleVolumeEpoch, .staleMembershipEpoch, .noSuchSegment, .readPointTooOld, .notComplete, .tailSegment,
      .belowGCPoint:
      "\(node) is temporarily unable to serve requests"
    }
  }
}
