import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

// Recovery after an operator has declared nodes permanently lost. It rebuilds a write quorum from a read quorum (P17
// §2.1) with the steps of an ordinary membership change, all within the phase `repairing`:
//
//     stage       ends when
//     verifying   each group has a full copy that has confirmed that it is complete
//     storing     all surviving members hold the transition {r, then p}, where `RebuildPlanner` has chosen the rule p
//     copying     all running members of p, which are a write quorum, have the pages, the log and the truncation list
//     storing     all surviving members hold the handover {p, leaving r}; the driver then records the declaration
//     finishing   as in any recovery, which then truncates the log and proposes {p}
//
// A writer decides a configuration by storing it on a write quorum of r, which no longer exists. The *surviving
// members* take the place of that quorum. This is safe for these reasons (protocol §7):
//
// - B1: The surviving members overlap every write quorum of r, and have promised this epoch. They therefore know every
//   acknowledged record and every decided configuration, and no earlier writer or recovery can add another.
// - B2: Every node has responded or was declared lost, and a declared node that responds ends the attempt. Two read
//   quorums can be disjoint, so only an operator can know that no other rebuild is using the rest of the members.
// - B3: The rule r stays in force until a write quorum of p has every acknowledged record (M3). Until then nothing
//   depends on the new members, and no configuration tells a node to delete its copy.
// - B4: The rule r is dropped only when all surviving members hold the handover. A later recovery that uses r needs a
//   write quorum of it, and so finds the handover, even if the lost nodes return. It then needs p as well.
// - B5: The declaration is recorded before r is dropped, and before the volume opens. No commit is therefore
//   acknowledged while another rebuild could take the old disks for current ones. It is recorded only after B3, so that
//   a declaration that is refused excludes no node.
//
// The stages leave only configurations that a writer could have left too, so an interrupted rebuild can be repeated,
// and a release without this procedure understands them. Group 0 is stored last, as in every recovery (R8).
extension VolumeRecovery {
  /// A declaration of permanently lost nodes, which allows recovery to proceed without them.
  package struct Rebuild: Sendable {
    /// The nodes whose disks are permanently lost.
    package var lost: [NodeID]
    /// The volume's policy.
    package var policy: any ReplicationPolicy
    /// The nodes of earlier declarations, whose messages are ignored.
    var excluded: [NodeID] = []
    /// The nodes that can get new copies, and the lost ones.
    var topology: [NodePlacement] = []
    /// Whether the driver records the declaration when recovery asks for that; see `awaitsRecording`.
    package var needsRecording: Bool = false

    /// Creates a declaration that the nodes in `lost` will never return.
    ///
    /// It names no spare nodes, so recovery can only remove a zone whose nodes are all lost.
    package init(lost: [NodeID], policy: any ReplicationPolicy) {
      self.lost = lost
      self.policy = policy
    }

    /// Creates a declaration that the driver records; with an empty `lost`, recovery only ignores the `excluded` nodes.
    package init(
      declaring lost: [NodeID], excluded: [NodeID], policy: any ReplicationPolicy, topology: [NodePlacement]
    ) {
      self.init(lost: lost, policy: policy)
      (self.excluded, self.topology, needsRecording) = (excluded, topology, true)
    }
  }

  /// The progress of a recovery with a declaration through the phase `repairing`.
  struct RebuildState: Sendable {
    enum Stage: Sendable { case verifying, storing, copying, finishing }
    var stage: Stage = .verifying
    var awaitsRecording: Bool = false
    var isRecorded: Bool = false
    /// Whether the next step has to wait for more responses; it is considered again at the next resend.
    var isBlocked: Bool = false
    /// Whether all groups but group 0 have been stored with this recovery's ballot (R8).
    var mayStoreFirst: Bool = false
    /// The group for which the last plan has found too few nodes.
    var shortage: RebuildRefusal?
  }

  /// What one group needs next.
  private enum Step {
    /// The group has a write quorum.
    case keep
    /// The group needs this transition.
    case begin(GroupConfiguration)
    /// The group's transition leads to a write quorum.
    case copy
    /// The group is in a handover, and continues with this configuration, which may be another transition.
    case leaveHandover(GroupConfiguration)
    case needsNodes([ZoneID])
  }

  /// Whether the driver must now record the declaration durably, and then call `declarationWasRecorded`.
  package var awaitsRecording: Bool { phase == .repairing && rebuilding.awaitsRecording }

  /// The declared nodes that belong to the volume; any other ID may be that of a future node.
  package var nodesToRecord: [NodeID] { rebuild?.lost.filter(nodes.contains) ?? [] }

  /// Continues after the declaration has become durable.
  package mutating func declarationWasRecorded(into out: inout [Outgoing]) {
    (rebuilding.isRecorded, rebuilding.awaitsRecording, rebuilding.isBlocked) = (true, false, false)
    advance(into: &out)
  }

  /// The number of copies that have confirmed that they are complete, by which a driver recognizes progress.
  package var confirmedCopies: Int { groups.reduce(0) { $0 + $1.pageSources.count + $1.hydrated.count } }

  /// Whether an operator has asked this recovery to continue without some nodes.
  var isDeclaring: Bool { rebuild?.lost.isEmpty == false }

  /// The nodes of the earlier declarations and of this one.
  var excludedNodes: [NodeID] { (rebuild?.excluded ?? []) + (rebuild?.lost ?? []) }

  /// Returns whether a node belongs to a recorded declaration.
  func isExcluded(_ node: NodeID) -> Bool {
    guard let rebuild else { return false }
    return rebuild.excluded.contains(node) || rebuilding.isRecorded && rebuild.lost.contains(node)
  }

  func isLost(_ node: NodeID) -> Bool { isExcluded(node) || rebuild?.lost.contains(node) == true }

  /// The nodes that have neither responded nor been declared lost (B2).
  var undeclaredNodes: [NodeID] {
    nodes.filter { node in
      guard !isLost(node) else { return false }
      let known = groups.prefix(geometry)
      // A node that only an outdated configuration names has left the volume.
      guard inventoried.contains(node) else {
        return listedNodes.contains(node) || known.contains { $0.configuration?.index(of: node) != nil }
      }
      return known.contains { $0.awaitsAnswer(of: node) }
    }.sorted()
  }

  // MARK: Stages

  /// Returns whether the group meets the condition of the current stage.
  func isReadyInRebuild(_ id: Int, tail: LSN) -> Bool {
    let group = groups[id]
    switch rebuilding.stage {
    case .verifying:
      if !group.members(where: group.pageSources.contains).isEmpty { return true }
      // A former member is the source only if no member can be.
      let hope = group.members(where: survivingCopies(of: id).completableFullCopies.contains)
      return !group.pageSources.isEmpty && (hope.isEmpty || lastStall != nil)
    case .storing: return isStored(id)
    case .copying: return !group.isCopying || copyTargets(of: id).allSatisfy(group.hydrated.contains)
    case .finishing: return group.isRepaired(completeTo: tail)
    }
  }

  /// Advances through as many stages as possible, and returns whether the log may be truncated.
  mutating func advanceRebuild(into out: inout [Outgoing]) -> Bool {
    while phase == .repairing {
      if rebuilding.stage == .storing, !rebuilding.mayStoreFirst, isEveryOtherGroupReady {
        rebuilding.mayStoreFirst = true
        ask(0, into: &out)
      }
      guard isEveryGroupReady, !rebuilding.isBlocked else { return false }
      if rebuilding.stage == .finishing { return requireRecording() }
      guard let next = takeNextStep() else {
        rebuilding.isBlocked = true
        return false
      }
      (rebuilding.stage, ticksStalled) = (next, 0)
      recount()
      for id in 0..<geometry { ask(id, into: &out) }
    }
    return false
  }

  /// Changes the configurations as the groups need, and returns the next stage, or nil if recovery has to wait.
  private mutating func takeNextStep() -> RebuildState.Stage? {
    let steps = (0..<geometry).map { nextStep(of: $0) }
    rebuilding.shortage = nil
    if steps.allSatisfy({ if case .keep = $0 { true } else { false } }) { return .finishing }
    guard undeclaredNodes.isEmpty else { return nil }
    for (id, step) in steps.enumerated() {
      guard case .needsNodes(let zones) = step else { continue }
      rebuilding.shortage = .needsNodes(group: id, zones: zones)
      return nil
    }
    for (id, step) in steps.enumerated() {
      if case .begin(let transition) = step { replaceConfiguration(of: id, with: transition) }
      if groups[id].configuration?.proposedBy != epoch { propose(in: id) }
      groups[id].isCopying = if case .copy = step { true } else { false }
    }
    guard (0..<geometry).allSatisfy({ isStored($0) }) else { return .storing }
    let copying = (0..<geometry).filter { groups[$0].isCopying }
    guard copying.isEmpty else {
      guard copying.allSatisfy({ copyTargets(of: $0).allSatisfy(groups[$0].hydrated.contains) }) else {
        return .copying
      }
      for id in copying { replaceConfiguration(of: id, with: groups[id].configuration?.handingOver(by: epoch)) }
      return .storing
    }
    guard requireRecording() else { return nil }
    var needsTransition = false
    for (id, step) in steps.enumerated() {
      guard case .leaveHandover(let next) = step, next.isHydrating else { continue }
      replaceConfiguration(of: id, with: next)
      needsTransition = true
    }
    if needsTransition { return .storing }
    for (id, step) in steps.enumerated() { if case .leaveHandover(let next) = step { groups[id].successor = next } }
    return .finishing
  }

  private func nextStep(of id: Int) -> Step {
    guard let rebuild, let configuration = groups[id].configuration else { return .keep }
    let planner = RebuildPlanner(
      policy: rebuild.policy, topology: rebuild.topology, running: inventoried, surviving: survivingCopies(of: id),
      pageSources: groups[id].pageSources, epoch: epoch, plantedBug: plantedBug)
    if planner.canCommit(under: configuration) { return .keep }
    if planner.canFinish(configuration) { return .copy }
    // In a handover, `reverting` drops the old rule. It fails if there is only one rule.
    let stable = (try? configuration.reverting(by: epoch)) ?? configuration
    if configuration.isHandedOver, planner.canCommit(under: stable) { return .leaveHandover(stable) }
    guard var transition = planner.transition(from: stable) else {
      return .needsNodes(planner.zonesWithoutSpare(for: stable))
    }
    // A status counts as that of a new member only if it has this membership epoch, so no node may have used it before.
    for answer in groups[id].answers { transition.epoch = max(transition.epoch, answer.configuration.epoch.next) }
    return configuration.isHandedOver ? .leaveHandover(transition) : .begin(transition)
  }

  private mutating func replaceConfiguration(of id: Int, with next: GroupConfiguration?) {
    groups[id].configuration = next
    (groups[id].configured, groups[id].hydrated) = ([], [])
  }

  /// Returns whether the declaration needs no more recording, and otherwise asks the driver for it (B5).
  private mutating func requireRecording() -> Bool {
    rebuilding.awaitsRecording = rebuild?.needsRecording == true && !rebuilding.isRecorded
    return !rebuilding.awaitsRecording
  }

  /// Returns whether all surviving members hold the group's configuration with this recovery's ballot.
  private func isStored(_ id: Int) -> Bool {
    guard let configuration = groups[id].configuration, configuration.proposedBy == epoch else { return false }
    return configuration.members.allSatisfy { isLost($0.node) || groups[id].configured.contains($0.node) }
  }

  /// Returns the members of the group's new rule that were not declared lost.
  private func copyTargets(of id: Int) -> [NodeID] {
    guard let configuration = groups[id].configuration else { return [] }
    return configuration.members(in: configuration.targetMembers).map(\.node).filter { !isLost($0) }
  }

  /// Returns the copies of a group that have responded; without a recovered log, they must reach the highest SCL.
  func survivingCopies(of id: Int) -> SurvivingCopies {
    let group = groups[id]
    let list = chain != nil ? found : group.answers.map(\.truncation).max { $0.epoch < $1.epoch } ?? found
    let copies = zip(group.answers, group.completeness).map { answer, completeness in
      SurvivingCopies.Copy(
        node: answer.node, isFull: group.isFull(answer), completeness: clip(completeness, under: list),
        gcPoint: answer.status.gcPoint)
    }
    let highest = group.sample.map { $0.completeness(under: list) }.max() ?? .zero
    return SurvivingCopies(copies: copies, tail: chain?.tails[id] ?? highest)
  }

  // MARK: Messages

  /// Records that a segment is complete, if its status shows that.
  ///
  /// The response to `prepare` proves less, because a segment sends it even in the middle of a page copy.
  mutating func confirm(_ status: SegmentStatus, from node: NodeID, header: MessageHeader) {
    let id = Int(header.group.value)
    guard isDeclaring, phase == .repairing, header.volumeEpoch == epoch, id < geometry, let chain,
      let answer = groups[id].answers.first(where: { $0.node == node }),
      header.membershipEpoch >= answer.configuration.epoch, status.truncationEpoch == found.epoch,
      status.scl >= chain.tails[id]
    else { return }
    if groups[id].isFull(answer), !groups[id].pageSources.contains(node) {
      groups[id].pageSources.append(node)
      ticksStalled = 0
    }
    if header.membershipEpoch == groups[id].configuration?.epoch, groups[id].configured.contains(node),
      !groups[id].hydrated.contains(node)
    {
      groups[id].hydrated.append(node)
      ticksStalled = 0
    }
    refresh(id)
  }

  /// Sends the requests of the stages before `finishing`.
  mutating func askInRebuild(_ id: Int, _ configuration: GroupConfiguration, into out: inout [Outgoing]) {
    guard id < geometry, !groups[id].isReady else { return }
    let surviving = survivingCopies(of: id)
    switch rebuilding.stage {
    case .verifying:
      for node in surviving.completableFullCopies { askToComplete(node, in: id, surviving, into: &out) }
    case .storing:
      guard mayConfigure(id) else { return }
      for member in configuration.members where !groups[id].configured.contains(member.node) && !isLost(member.node) {
        send(.configure(configuration), to: member.node, group: id, into: &out)
      }
    case .copying:
      for node in copyTargets(of: id) where !groups[id].hydrated.contains(node) {
        askToComplete(node, in: id, surviving, into: &out)
      }
    case .finishing: return
    }
  }

  /// Returns whether the group's configuration may be sent before the phase `truncating` (R8).
  func mayConfigure(_ id: Int) -> Bool {
    id > 0 || groups[0].configuration?.proposedBy != epoch || rebuilding.mayStoreFirst
  }

  /// Asks a segment for its status, and tells it where to fetch what it lacks: from a log if possible.
  private mutating func askToComplete(
    _ node: NodeID, in id: Int, _ surviving: SurvivingCopies, into out: inout [Outgoing]
  ) {
    guard let copy = surviving[node] else { return }
    send(.statusRequest, to: node, group: id, into: &out)
    guard copy.completeness < surviving.tail else { return }
    let sources =
      surviving.canCatchUpFromLogs(copy)
      ? surviving.logSources(after: copy.completeness) : groups[id].pageSources.compactMap { surviving[$0] }
    guard let source = sources.max(by: { $0.completeness < $1.completeness }) else { return }
    // Equally complete sources take turns, because the log of one of them may be damaged.
    let best = sources.filter { $0.completeness >= min(source.completeness, surviving.tail) }
    groups[id].sourceTurn += 1
    let target = min(surviving.tail, source.completeness)
    send(
      .catchUp(target: target, source: best[groups[id].sourceTurn % best.count].node), to: node, group: id, into: &out)
  }
}
