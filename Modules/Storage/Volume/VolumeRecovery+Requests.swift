import BorealisCore
import BorealisWire

// The requests that recovery sends in each phase, and its progress messages.
//
// In `learning`, recovery discovers the groups. In `preparing`, it fences their members with `prepare` and finds the
// end of the log. In `repairing`, lagging members fetch the log up to there. In `truncating`, the members store the new
// truncation list and the configuration.
extension VolumeRecovery {
  /// The maximum number of groups, which bounds the effect of a corrupt inventory.
  ///
  /// With groups of 10 GiB, the limit corresponds to 640 TiB.
  static var groupsMax: Int { 65_536 }

  /// Resends the unanswered requests of the current phase.
  mutating func resend(into out: inout [Outgoing]) {
    for node in nodes where !inventoried.contains(node) { send(.inventoryRequest, to: node, into: &out) }
    if phase == .learning {
      // Ask again, because a node may have received a group's configuration since it sent its inventory.
      for node in nodes where inventoried.contains(node) { send(.inventoryRequest, to: node, into: &out) }
    }
    for id in groups.indices { ask(id, into: &out) }
  }

  /// Sends the current phase's requests to the members of a group that have not yet satisfied them.
  mutating func ask(_ id: Int, into out: inout [Outgoing]) {
    guard let configuration = groups[id].configuration else { return }
    switch phase {
    case .learning, .preparing:
      askToPrepare(id, configuration, into: &out)
      giveMissingSegments(id, configuration, into: &out)
    case .repairing:
      askToPrepare(id, configuration, into: &out)
      giveMissingSegments(id, configuration, into: &out)
      sendFoundList(id, into: &out)
      if isDeclaring, rebuilding.stage != .finishing { return askInRebuild(id, configuration, into: &out) }
      askToCatchUp(id, configuration, into: &out)
    case .truncating:
      guard let chain, id < geometry else { return }
      // Group 0 stores the number of groups, so its configuration is sent only after all other groups are decided.
      let isProposed = id > 0 || isFirstProposed
      for member in configuration.members {
        if isProposed, mayBeConfigured(member.node, id, configuration), !groups[id].configured.contains(member.node) {
          send(.configure(configuration), to: member.node, group: id, into: &out)
        }
        if !groups[id].truncated.contains(member.node), plantedBug != .skipTruncation {
          send(.truncate(list, vdl: chain.vdl, tail: chain.tails[id]), to: member.node, group: id, into: &out)
        }
      }
      // A node that responded but is no longer a member may have missed its removal. Send it the configuration
      // directly, because after promising this epoch it may ignore an earlier writer's removal that arrives through
      // gossip.
      for answer in groups[id].answers where isProposed && configuration.index(of: answer.node) == nil {
        send(.configure(configuration), to: answer.node, group: id, into: &out)
      }
      askToCatchUp(id, configuration, into: &out)
    case .opened, .failed: return
    }
  }

  /// Creates an empty segment on each member that reports having none.
  ///
  /// The segment counts toward the read quorum, and toward the write quorum after it has caught up.
  ///
  /// This is safe because such a member was down when the group was created and has never acknowledged one of its
  /// records. It cannot have lost a segment: a node that loses its disk never returns with the same ID
  /// (`FaultModel.md`), and a node that a later configuration removed rejects this configuration and reports the later
  /// one.
  private func giveMissingSegments(_ id: Int, _ configuration: GroupConfiguration, into out: inout [Outgoing]) {
    let group = groups[id]
    guard id < geometry, !group.lacking.isEmpty, mayConfigure(id) else { return }
    for member in configuration.members
    where group.lacking.contains(member.node) && !group.answers.contains(where: { $0.node == member.node }) {
      send(.configure(configuration), to: member.node, group: id, into: &out)
    }
  }

  /// Sends the newest truncation list found to the members that have an older one.
  ///
  /// A member that missed an earlier recovery may have an SCL inside a truncation range. It cannot catch up without the
  /// list, because no record from its peers links back to that SCL. After responding to `prepare`, the member accepts
  /// no list of an earlier epoch through gossip, because such a list could void records that it has just reported.
  /// Recovery can safely send the list that it found, because it has already ignored the records that this list voids
  /// when it computed the end of the log.
  ///
  /// A `truncate` message must carry a VDL. The recovered VDL can still change in this phase, so the message repeats
  /// the VDL that the member reported. If that VDL is void, it is lowered to the LSN just before its truncation range.
  private func sendFoundList(_ id: Int, into out: inout [Outgoing]) {
    guard id < geometry, let chain else { return }
    for answer in groups[id].answers where answer.truncation.epoch < found.epoch {
      var vdl = answer.status.knownVDL
      for range in found.ranges where range.contains(vdl) { vdl = range.after }
      send(.truncate(found, vdl: vdl, tail: chain.tails[id]), to: answer.node, group: id, into: &out)
    }
  }

  /// Whether the configuration should be sent to this member during truncation.
  ///
  /// Every member that has responded gets it. So does a member whose response recovery does not count, such as a new
  /// member during a transition. The other members get it once they respond, or later from the writer.
  private func mayBeConfigured(_ node: NodeID, _ id: Int, _ configuration: GroupConfiguration) -> Bool {
    let group = groups[id]
    guard let index = configuration.index(of: node) else { return false }
    if group.answers.contains(where: { $0.node == node }) { return true }
    return !configuration.openingMembers.contains(MemberSet(member: index))
  }

  private func askToPrepare(_ id: Int, _ configuration: GroupConfiguration, into out: inout [Outgoing]) {
    let group = groups[id]
    for member in configuration.members {
      if plantedBug == .sampleBeforeFencing {
        if isFencingSampled {
          if !group.fencedAfterSampling.contains(member.node) { send(.prepare, to: member.node, group: id, into: &out) }
        } else if !group.answers.contains(where: { $0.node == member.node }) {
          send(.prepare, to: member.node, group: id, epoch: highestEpochSeen, into: &out)
        }
      } else if !group.answers.contains(where: { $0.node == member.node }) {
        send(.prepare, to: member.node, group: id, into: &out)
      }
    }
    // The copies of former members matter to a rebuild, and to the advice whether a rebuild is possible.
    guard isDeclaring || rebuild != nil && (lastStall != nil || ticksStalled >= Self.stallTicks) else { return }
    for node in group.holders where configuration.index(of: node) == nil && group.awaitsAnswer(of: node) {
      send(.prepare, to: node, group: id, into: &out)
    }
  }

  /// Asks the members that lack some of the group's recovered records to fetch them from a member that has them all.
  ///
  /// The choice of that source rotates on each call.
  private mutating func askToCatchUp(_ id: Int, _ configuration: GroupConfiguration, into out: inout [Outgoing]) {
    guard let chain, id < geometry, plantedBug != .skipRepairBeforeOpening else { return }
    let tail = chain.tails[id]
    let complete = groups[id].members(completeTo: tail)
    let sources = configuration.members.indices.filter { complete.contains(MemberSet(member: $0)) }
    guard !sources.isEmpty, complete.count < configuration.members.count else { return }
    groups[id].sourceTurn += 1
    var turn = groups[id].sourceTurn
    for (index, member) in configuration.members.enumerated() where !complete.contains(MemberSet(member: index)) {
      // Skip members that have not promised the epoch, because they may hold a truncation list that recovery has not
      // seen and that voids the fetched records.
      guard groups[id].answers.contains(where: { $0.node == member.node }) else { continue }
      let source = configuration.members[sources[turn % sources.count]].node
      turn += 1
      send(.catchUp(target: tail, source: source), to: member.node, group: id, into: &out)
    }
  }

  /// A description for operators of the group and the nodes for which recovery is waiting.
  package var progress: String {
    switch phase {
    case .opened: return "open"
    case .failed: return failure?.description ?? "failed"
    case .learning:
      let missing = nodes.filter { !inventoried.contains($0) }
      guard geometry > 0 else {
        return "discovery: pg0 is not known yet; no response from: \(VolumeRecovery.list(missing))"
      }
      let unknown = unknownGroups
      return "discovery: no committed configuration is known for "
        + "\(unknown.map { "pg\($0)" }.joined(separator: ", ")); no response from: " + "\(VolumeRecovery.list(missing))"
    case .preparing:
      guard let id = groups.prefix(geometry).firstIndex(where: { !$0.isReady }) else {
        return obstacle.map { "preparing: pg\($0.group): \($0.reason)" } ?? "preparing: read quorums complete"
      }
      return describe(id, "preparing", needs: "a read quorum", missing: groups[id].answered)
    case .repairing:
      guard let chain, let id = waitingGroup else { return "repairing" }
      return describe(
        id, "repairing", needs: "a write quorum complete up to \(chain.tails[id])",
        missing: groups[id].members(completeTo: chain.tails[id]))
    case .truncating:
      guard let id = groups.prefix(geometry).firstIndex(where: { !$0.isReady }) else { return "truncating" }
      return describe(
        id, "truncating", needs: "a write quorum with the truncation list and the configuration",
        missing: groups[id].members { groups[id].truncated.contains($0) })
    }
  }

  /// The nodes that are missing from the first group without a quorum or, in `learning`, that have sent no inventory.
  package var awaitedNodes: [NodeID] {
    guard phase != .learning else { return nodes.filter { !inventoried.contains($0) } }
    guard let id = groups.prefix(geometry).firstIndex(where: { !$0.isReady }),
      let configuration = groups[id].configuration
    else { return [] }
    let present = chain.map { groups[id].members(completeTo: $0.tails[id]) } ?? groups[id].answered
    return configuration.members.indices.filter {
      configuration.openingMembers.subtracting(present).contains(MemberSet(member: $0))
    }
    .map { configuration.members[$0].node }
  }

  /// The first group that does not meet the condition of the phase or of the rebuild's stage, or lacks a write quorum.
  private var waitingGroup: Int? {
    let known = groups.prefix(geometry)
    return known.firstIndex { !$0.isReady }
      ?? known.firstIndex { $0.configuration?.isCommitQuorum($0.answered) == false }
  }

  private var unknownGroups: [Int] {
    var unknown: [Int] = []
    for id in 0..<geometry where !isKnown(id) { unknown.append(id) }
    return unknown
  }

  private func describe(_ id: Int, _ phase: String, needs: String, missing present: MemberSet) -> String {
    guard let configuration = groups[id].configuration else { return "\(phase): pg\(id) is not known" }
    let members = configuration.members.map(\.node)
    let found = members.indices.filter { present.contains(MemberSet(member: $0)) }.map { members[$0] }
    let stale = staleMembers(of: id)
    let missing = members.filter { node in !found.contains(node) && !stale.contains { $0.node == node } }
    let lost = missing.filter(groups[id].lacking.contains)
    return "\(phase): pg\(id) needs \(needs); it has \(VolumeRecovery.list(found)) and is missing "
      + VolumeRecovery.list(missing)
      + stale.map { "; \($0.node) responds, but its copy is stale and ends at LSN \($0.end)" }.joined()
      + (lost.isEmpty ? "" : "; nodes without a segment: \(VolumeRecovery.list(lost))")
  }

  static func list(_ nodes: [NodeID]) -> String {
    nodes.isEmpty ? "none" : nodes.map(\.description).joined(separator: ", ")
  }
}
