import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

extension VolumeEvent: CustomStringConvertible {
  /// A sentence for whoever operates the volume: what is, and where it is not obvious, what becomes of it.
  ///
  /// It names nodes and zones, not groups, where all groups of a volume tell the same: who listens can tell it once.
  public var description: String {
    switch self {
    case .fenced(let epoch):
      "another writer has opened the volume (epoch \(epoch)); this one can commit nothing any more"
    case .grown: "the volume has grown"
    case .growthStalled(_, let reason): "the volume cannot grow, and this is tried again: \(reason)"
    case .configured(let configuration):
      configuration.pending == nil || configuration.isHandedOver
        ? "the copies are on \(configuration.targetNodes)" : "copies are on the way to \(configuration.targetNodes)"
    case .readerAttached: "a reader follows the volume's log"
    case .readerExpired: "a reader was silent for too long; storage keeps no old versions for it any more"
    case .readPointsExpired(let lsn):
      "a reader stood still while too much was written: what it read before LSN \(lsn) is no longer kept, and it begins anew"
    case .attached(let vdl): "this reader follows its writer from LSN \(vdl) on, with an empty cache"
    case .lostStream(let reason): "this reader has lost its writer's log and attaches again: \(reason)"
    case .repair(let action): action.sentence
    case .repairRefused(let action, let reason): "\(action.sentence): not possible yet, and tried again (\(reason))"
    case .nodeTrouble(let node, let reason): reason.trouble(of: node)
    case .nodeTroubleEnded(let node): "the disk of \(node) takes records again"
    }
  }
}

extension GroupConfiguration {
  /// The nodes that shall have the copies once a change under way is over.
  fileprivate var targetNodes: String {
    let target = isHandedOver ? rule.members : targetMembers
    return members.indices.filter { target.contains(MemberSet(member: $0)) }.map { members[$0].node.description }
      .joined(separator: ", ")
  }
}

extension RepairPlanner.Action {
  /// Why, and what is done.
  fileprivate var sentence: String {
    switch plan {
    case .replace(_, let member): "\(reason); \(member.node) copies in its place"
    case .loseZone(let zone): "\(reason); commits go on with the copies outside of zone \(zone)"
    case .returnZone(let members):
      "\(reason); \(members.map(\.node.description).joined(separator: ", ")) \(members.count == 1 ? "catches" : "catch") up"
    case .commit: "\(reason); the change of copies is completed"
    case .revert: "\(reason); the copies stay where they were"
    }
  }
}

extension RejectReason {
  fileprivate func trouble(of node: NodeID) -> String {
    switch self {
    case .diskFull: "the disk of \(node) is full; it takes nothing until there is room"
    case .diskFailed: "the disk of \(node) has failed to write; it takes nothing until it has been opened again"
    case .damaged: "\(node) has damaged data; it fetches them from its peers"
    case .busy: "\(node) has no room in its log at the moment"
    case .staleVolumeEpoch, .staleMembershipEpoch, .noSuchSegment, .readPointTooOld, .notComplete, .tailSegment,
      .belowGCPoint:
      "\(node) cannot do what it is asked to at the moment"
    }
  }
}
