import BorealisCore
import BorealisWire

// Explains to an operator why a recovery cannot finish. A *missing* copy does not respond. A *stale* copy responds, but
// lacks some of the recovered log.
extension VolumeRecovery {
  /// What recovery is waiting for, and the remedy if copies are missing.
  package var diagnosis: (state: String, advice: String?) {
    // Just after a restart at step 2, running nodes have not responded again, and would be reported as missing.
    if phase == .preparing || isVerifying, ticksStalled < Self.stallTicks, let lastStall { return lastStall }
    return (progress, advice)
  }

  /// The reason why the declaration cannot be accepted as things stand, or nil if there is none.
  ///
  /// Recovery keeps waiting nevertheless. The reason is `.undeclared` until the running nodes have responded.
  package var refusal: RebuildRefusal? {
    guard isDeclaring, phase == .learning || phase == .preparing || phase == .repairing else { return nil }
    if phase == .repairing, rebuilding.stage == .finishing { return nil }
    let undeclared = undeclaredNodes
    guard undeclared.isEmpty else { return .undeclared(undeclared) }
    return missingProof ?? (phase == .repairing ? rebuilding.shortage : nil)
  }

  /// Returns the stale members of a group with the LSN up to which each is complete, in the phase `repairing`.
  func staleMembers(of id: Int) -> [(node: NodeID, end: LSN)] {
    guard phase == .repairing, let chain, let configuration = groups[id].configuration else { return [] }
    let tail = chain.tails[id]
    return zip(groups[id].answers, groups[id].completeness)
      .filter { configuration.index(of: $0.node) != nil && $1 < tail }.map { ($0.node, $1) }
  }

  /// Whether a rebuild waits for a full copy to confirm that it is complete.
  private var isVerifying: Bool {
    isDeclaring && phase == .repairing && rebuilding.stage == .verifying && !isEveryGroupReady
  }

  /// The reason why the responding nodes may lack an acknowledged commit, or nil if they provably have all of them.
  private var missingProof: RebuildRefusal? {
    guard phase != .learning else { return .unknownGroups }
    for id in 0..<geometry where groups[id].configuration?.overlapsEveryWriteQuorum(groups[id].answered) != true {
      return .noReadQuorum(group: id)
    }
    for id in 0..<geometry where survivingCopies(of: id).completableFullCopies.isEmpty { return .noFullCopy(group: id) }
    return nil
  }

  private var advice: String? {
    guard phase == .learning || phase == .preparing || phase == .repairing else { return nil }
    let (inventoried, groups) = (inventoried, groups)
    let missing = nodes.filter { !inventoried.contains($0) && !isExcluded($0) }.sorted()
    let excludedMembers = nodes.filter { node in
      isExcluded(node) && groups.contains { $0.configuration?.index(of: node) != nil }
    }.sorted()
    if let reason = missingProof {
      guard !missing.isEmpty || rebuild?.excluded.isEmpty == false else { return nil }
      return advice(without: reason, missing: missing)
    }
    guard !missing.isEmpty || !excludedMembers.isEmpty else { return nil }
    if case .needsNodes(_, let zones) = refusal {
      let names = zones.map(\.description).joined(separator: " or ")
      return "the remaining copies are complete, but too few nodes remain for a write quorum; add a storage node in "
        + "zone \(names), and repeat the command"
    }
    if isVerifying, ticksStalled >= Self.stallTicks {
      let id = groups.firstIndex { !$0.isReady } ?? 0
      return advice(without: .noFullCopy(group: id), missing: missing)
    }
    // A group whose responding members form a write quorum needs only more time, unless a stale member was copying
    // the pages of a missing one, which its status does not show.
    guard (0..<geometry).contains(where: { needsRebuild($0) }) else {
      return "try again while the stale copies catch up. If their LSNs do not rise, " + lastResort(missing)
    }
    guard rebuild != nil else { return nil }
    guard !isDeclaring || !undeclaredNodes.isEmpty else {
      return "check the disks and the network of the storage nodes, and repeat the command, which continues the copy"
    }
    let names = (missing.isEmpty ? excludedMembers : missing).map(\.description).joined(separator: " ")
    let command = "run `borealis declare-lost DIR \(names)` on the cluster's directory"
    guard !missing.isEmpty else { return "a declaration was interrupted; \(command) to finish it" }
    return "bring back the missing storage nodes (\(Self.list(missing))); if their data is permanently lost, "
      + "\(command), which continues with the remaining copies"
  }

  /// Returns whether the responding members cannot become a write quorum, or only a former member has the pages.
  private func needsRebuild(_ id: Int) -> Bool {
    groups[id].configuration?.isCommitQuorum(groups[id].answered) != true
      || groups[id].members(where: survivingCopies(of: id).completableFullCopies.contains).isEmpty
  }

  /// Says why the volume must stay closed, and which of the missing nodes would change that.
  private func advice(without reason: RebuildRefusal, missing: [NodeID]) -> String {
    var (cause, useful): (String, [NodeID]) = ("the remaining copies may lack acknowledged commits", missing)
    switch reason {
    case .noReadQuorum(let id):
      useful = missing.filter { groups[id].configuration?.index(of: $0) != nil }
    case .noFullCopy(let id):
      let full = groups[id].configuration?.members.filter { $0.kind == .full }.map(\.node) ?? []
      useful = missing.filter(full.contains)
      let surviving = survivingCopies(of: id)
      let stale = surviving.copies.filter { $0.isFull && !surviving.canCatchUpFromLogs($0) }.map(\.node).sorted()
      cause =
        stale.isEmpty
        ? "no complete full copy of pg\(id) remains"
        : "\(Self.list(stale)) \(stale.count == 1 ? "is" : "are") too old to catch up from the remaining copies"
    case .undeclared, .unknownGroups, .needsNodes: break
    }
    let excluded = rebuild?.excluded ?? []
    let note = excluded.isEmpty ? "" : " (the nodes that were declared lost are never used: \(Self.list(excluded)))"
    return "\(cause)\(note), so " + lastResort(useful)
  }

  private func lastResort(_ missing: [NodeID]) -> String {
    let rescue =
      "save the newest state that remains as a new cluster with `borealis salvage`, or restore the backup with "
      + "`borealis restore`"
    guard !missing.isEmpty else { return rescue }
    return "bring back the missing storage nodes (\(Self.list(missing))); if their data is permanently lost, " + rescue
  }
}
