import BorealisCore
import BorealisStorageNode
import BorealisWire

/// I1: a tail segment discards only records that two full members have held durably.
///
/// Only groups in their first membership epoch are checked. After a membership change, a former member may have been
/// one of the two, and this checker counts only current members.
struct TailChecker {
  private let tails: [(group: GroupConfiguration, gcPoint: LSN)]
  private let copies: UInt64

  /// Records the GC points of a node's tail segments just before a background job completes, which may raise them.
  init(_ node: borrowing StorageNode) {
    var tails: [(group: GroupConfiguration, gcPoint: LSN)] = []
    for group in node.configurations where group.epoch.value == 1 {
      guard let own = group.index(of: node.id), group.members[own].kind == .tail else { continue }
      tails.append((group, node.status(of: group.group)?.gcPoint ?? .max))
    }
    (self.tails, copies) = (tails, tails.isEmpty ? 0 : node.statistics.baselinesFinished)
  }

  /// Checks the records that the job has discarded.
  func check(_ node: borrowing StorageNode, fleet: FleetHistory, _ verdicts: inout ViolationLog) {
    for (group, before) in tails {
      // Skip the check if a page copy has finished. That also raises the GC point, but past records that this segment
      // never had, and therefore has not discarded.
      guard let point = node.status(of: group.group)?.gcPoint, point > before,
        node.statistics.baselinesFinished == copies
      else { continue }
      let holders = group.members.count { $0.kind == .full && fleet[$0.node][group.group].highestEver >= point }
      let id = node.id
      verdicts.require(
        holders >= 2, .i1, "\(id) discards \(group.group) up to \(point), which \(holders) full members have held")
    }
  }
}
