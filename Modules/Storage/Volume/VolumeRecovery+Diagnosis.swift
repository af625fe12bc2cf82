import BorealisCore
import BorealisWire

// Explains to an operator why a recovery cannot finish. A *missing* copy does not respond. A *stale* copy responds, but
// lacks some of the recovered log.
extension VolumeRecovery {
  /// What recovery is waiting for, and the remedy if copies are missing.
  package var diagnosis: (state: String, advice: String?) {
    // Just after a restart at step 2, running nodes have not responded again, and would be reported as missing.
    if phase == .preparing, ticksStalled < Self.stallTicks, let lastStall { return lastStall }
    return (progress, advice)
  }

  /// Returns the stale members of a group with the LSN up to which each is complete, in the phase `repairing`.
  func staleMembers(of id: Int) -> [(node: NodeID, end: LSN)] {
    guard phase == .repairing, let chain, let configuration = groups[id].configuration else { return [] }
    let tail = chain.tails[id]
    return zip(groups[id].answers, groups[id].completeness)
      .filter { configuration.index(of: $0.node) != nil && $1 < tail }.map { ($0.node, $1) }
  }

  private var advice: String? {
    let (inventoried, groups) = (inventoried, groups)
    let missing = nodes.filter { !inventoried.contains($0) }.sorted()
    let waiting = (0..<geometry).filter { !groups[$0].isReady }
    guard !missing.isEmpty, !waiting.isEmpty, phase == .preparing || phase == .repairing else { return nil }
    let start = "bring back the missing storage nodes (\(Self.list(missing))); if their data is permanently lost, "
    let restore = start + "restore the backup with `borealis restore`"
    guard phase == .repairing else { return "the remaining copies may lack acknowledged commits, so " + restore }
    for id in waiting {
      for member in staleMembers(of: id) where !canCatchUp(member.node, from: member.end, in: id) {
        return "\(member.node) is too old to catch up from the remaining copies, so " + restore
      }
    }
    // A group whose responding members form a write quorum needs only more time, unless a stale member was copying
    // the pages of a missing one, which its status does not show.
    let short = waiting.filter { id in
      groups[id].successor == nil && groups[id].configuration?.rule.isWriteQuorum(groups[id].answered) == false
    }
    guard !short.isEmpty else {
      return "try again while the stale copies catch up. If their LSNs do not rise, " + restore
    }
    guard let policy = rebuild?.policy else { return nil }
    for id in short where successor(of: id, under: Rebuild(lost: missing, policy: policy)) == nil { return restore }
    let names = missing.map(\.description).joined(separator: " ")
    return start + "run `borealis declare-lost DIR \(names)` on the cluster's directory, which keeps every "
      + "acknowledged commit"
  }

  /// Returns whether a responding member has the log after `end`, or pages that make this log unnecessary.
  private func canCatchUp(_ node: NodeID, from end: LSN, in id: Int) -> Bool {
    let full = groups[id].configuration?.members.filter { $0.kind == .full }.map(\.node) ?? []
    guard full.contains(node) else { return true }
    return zip(groups[id].answers, groups[id].completeness).contains { source, complete in
      complete > end && (source.status.gcPoint <= end || full.contains(source.node))
    }
  }
}
