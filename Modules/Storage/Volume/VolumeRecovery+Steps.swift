import BorealisCore
import BorealisWire

// The response handlers and phase transitions of recovery. It discovers the groups (`learning`), fences them and
// computes the VDL (`preparing`), copies the log up to the VDL to write quorums (`repairing`), and voids the rest
// (`truncating`). A segment's *completeness* is the LSN up to which it is known to hold all records that are not void.
//
// `geometry` is the number of groups, `chain` is the recovered end of the log, `found` is the newest truncation list
// among the responses, and `list` is the truncation list that this recovery writes. The step numbers refer to protocol
// §6, and the rules R1 to R8 are listed on `VolumeRecovery`.
extension VolumeRecovery {
  // MARK: Responses

  /// Adopts a configuration that a node has reported, if it supersedes the known one.
  mutating func learn(_ configuration: GroupConfiguration, into out: inout [Outgoing]) {
    let id = Int(configuration.group.value)
    guard phase != .failed, id < VolumeRecovery.groupsMax else { return }
    guard configuration.proposedBy <= epoch else { return fail(by: configuration.proposedBy) }
    // A configuration that first appears during truncation is undecided, because the read quorum that promised this
    // epoch would have reported a decided one. This recovery's proposal has a higher ballot and replaces it.
    guard phase != .truncating else { return }
    while groups.count <= id { groups.append(RecoveryGroup()) }
    if let known = groups[id].configuration, !configuration.supersedes(known) { return }
    groups[id].configuration = configuration
    for member in configuration.members where !nodes.contains(member.node) {
      nodes.append(member.node)
      send(.inventoryRequest, to: member.node, into: &out)
    }
    if id == 0 { geometry = min(Int(configuration.geometry), VolumeRecovery.groupsMax) }
    while groups.count < geometry { groups.append(RecoveryGroup()) }
    if phase == .repairing || phase == .preparing && !isEveryGroupKnown { startOver() }
    // Only group 0 can change the number of groups. Reevaluating all groups for every configuration would take
    // quadratic time.
    if id == 0 { recount() } else { refresh(id) }
    ask(id, into: &out)
  }

  /// Handles a response to `prepare`, in which a node promises the epoch and reports the state of its segment.
  mutating func prepared(
    _ answer: RecoveryAnswer, group: ProtectionGroupID, by promised: VolumeEpoch, into out: inout [Outgoing]
  ) {
    let id = Int(group.value)
    guard phase == .learning || phase == .preparing || phase == .repairing, id < groups.count else { return }
    if plantedBug == .sampleBeforeFencing {
      if promised == epoch, !groups[id].fencedAfterSampling.contains(answer.node) {
        groups[id].fencedAfterSampling.append(answer.node)
      }
      if isFencingSampled { return refresh(id) }
    } else if promised != epoch {
      return  // R1: This is a delayed response to an earlier recovery.
    }
    if let known = groups[id].answers.firstIndex(where: { $0.node == answer.node }) {
      // After its promise, a segment can only gain records. A repeated response matters only if the segment has adopted
      // a newer truncation list in the meantime.
      guard answer.truncation.epoch > groups[id].answers[known].truncation.epoch else { return }
      groups[id].answers[known] = answer
      groups[id].completeness[known] = answer.status.scl
    } else {
      groups[id].answers.append(answer)
      groups[id].completeness.append(answer.status.scl)
    }
    if isDeclaring, phase == .repairing, answer.truncation.epoch <= found.epoch,
      !groups[id].sample.contains(where: { $0.node == answer.node }),
      let known = groups[id].answers.firstIndex(where: { $0.node == answer.node })
    {
      // The response of a new or a former member cannot change the end of the log.
      groups[id].completeness[known] = answer.completeness(under: found)
      return refresh(id)
    }
    // R2: A late response may contain more of the log, or a truncation list that must be honored.
    if phase == .repairing, plantedBug != .recoverWithTwoAnswers { startOver() } else { refresh(id) }
  }

  /// Updates a segment's completeness from a status message.
  mutating func receiveStatus(
    _ status: SegmentStatus, from node: NodeID, header: MessageHeader, into out: inout [Outgoing]
  ) {
    let id = Int(header.group.value)
    guard header.volumeEpoch == epoch, id < groups.count,
      let known = groups[id].answers.firstIndex(where: { $0.node == node })
    else { return }
    if status.truncationEpoch == epoch {
      // The segment holds this recovery's list, so its SCL covers no void record. It may have dropped records since its
      // completeness was recorded, so statuses are ignored until the `truncated` response has replaced that value.
      guard groups[id].truncated.contains(node) else { return }
      groups[id].completeness[known] = max(groups[id].completeness[known], status.scl)
    } else if status.truncationEpoch > groups[id].answers[known].truncation.epoch {
      // The segment has adopted a newer truncation list since it responded. A new response will contain that list.
      send(.prepare, to: node, group: id, into: &out)
    } else {
      let before = groups[id].completeness[known]
      groups[id].completeness[known] = max(before, clip(status.scl, under: found))
      if groups[id].completeness[known] > before { ticksStalled = 0 }
    }
    refresh(id)
  }

  /// Records that a node holds this recovery's truncation list durably.
  mutating func truncated(_ status: SegmentStatus, by node: NodeID, header: MessageHeader) {
    let id = Int(header.group.value)
    guard phase == .truncating, header.volumeEpoch == epoch, status.truncationEpoch == epoch, id < geometry else {
      return
    }
    guard !groups[id].truncated.contains(node), let configuration = groups[id].configuration else { return }
    groups[id].truncated.append(node)
    if let known = groups[id].answers.firstIndex(where: { $0.node == node }) {
      groups[id].completeness[known] = status.scl
    } else {
      // This is the node's first response, and its state before the truncation no longer matters.
      groups[id].answers.append(
        RecoveryAnswer(
          node: node, status: status, truncation: list, retention: Retention(), configuration: configuration, links: [])
      )
      groups[id].completeness.append(status.scl)
    }
    refresh(id)
  }

  /// Records that a node holds a configuration durably.
  mutating func configured(_ configuration: GroupConfiguration, by node: NodeID) {
    let id = Int(configuration.group.value)
    guard id < groups.count, let mine = groups[id].configuration, configuration.isSameProposal(as: mine) else { return }
    if !groups[id].configured.contains(node) { groups[id].configured.append(node) }
    groups[id].lacking.removeAll { $0 == node }
    refresh(id)
  }

  mutating func lacksSegment(_ node: NodeID, group: ProtectionGroupID) {
    let id = Int(group.value)
    guard id < groups.count, !groups[id].lacking.contains(node) else { return }
    groups[id].lacking.append(node)
  }

  // MARK: Phases

  /// Advances through as many phases as the responses allow.
  mutating func advance(into out: inout [Outgoing]) {
    if phase == .learning, isEveryGroupKnown { enter(.preparing) }
    if phase == .preparing, isEveryGroupReady, isGraceOver {
      if plantedBug == .sampleBeforeFencing, !isFencingSampled {
        isFencingSampled = true
        recount()
        for id in 0..<geometry { ask(id, into: &out) }
        return
      }
      findEnd()
      guard chain != nil else { return }
      enter(.repairing)
      for id in 0..<geometry { ask(id, into: &out) }
    }
    if phase == .repairing, isDeclaring ? advanceRebuild(into: &out) : isEveryGroupReady {
      settleList()
      for id in 0..<geometry { propose(in: id) }
      enter(.truncating)
      isFirstProposed = isEveryOtherGroupReady  // True if group 0 is the only group.
      for id in 0..<geometry { ask(id, into: &out) }
    }
    if phase == .truncating, !isFirstProposed, isEveryOtherGroupReady {
      isFirstProposed = true
      ask(0, into: &out)
    }
    if phase == .truncating, isEveryGroupReady { open() }
  }

  private mutating func enter(_ next: Phase) {
    phase = next
    ticksStalled = 0
    recount()
  }

  /// Discards the recovered VDL, so that it is computed again from newer responses.
  private mutating func startOver() {
    chain = nil
    for id in groups.indices { (groups[id].successor, groups[id].pageSources, groups[id].hydrated) = (nil, [], []) }
    (rebuilding.stage, rebuilding.isBlocked, rebuilding.awaitsRecording) = (.verifying, false, false)
    enter(isEveryGroupKnown ? .preparing : .learning)
  }

  /// Whether `isKnown` holds for all groups, whose number is stored in the configuration of group 0.
  private var isEveryGroupKnown: Bool {
    for id in 0..<geometry where !isKnown(id) { return false }
    return geometry > 0
  }
  /// Whether a configuration of the group has been found whose ballot is at least that of group 0.
  ///
  /// Under each ballot, group 0 is proposed only after all other groups are decided. A configuration with a lower
  /// ballot than that of group 0 is therefore outdated or was never decided (R8).
  func isKnown(_ id: Int) -> Bool {
    guard let first = groups[0].configuration, let configuration = groups[id].configuration else { return false }
    return configuration.proposedBy >= first.proposedBy
  }
  /// Whether all groups but group 0 meet the phase's condition.
  var isEveryOtherGroupReady: Bool { readyCount - (groups[0].isReady ? 1 : 0) == geometry - 1 }

  /// Discards the responses and requests them again, after the phase `repairing` has stalled (R6).
  ///
  /// The only node with the end of the log may have become unreachable, so the new responses may yield a shorter log.
  /// That is safe, because a record that a whole read quorum lacks was never acknowledged.
  mutating func sampleAgain(into out: inout [Outgoing]) {
    lastStall = diagnosis
    for id in groups.indices {
      groups[id].answers.removeAll()
      groups[id].completeness.removeAll()
    }
    // A rebuild must notice that a node without a copy has failed, so that it does not choose that node again.
    if isDeclaring {
      inventoried.removeAll()
      for node in nodes { send(.inventoryRequest, to: node, into: &out) }
    }
    ticksReady = 0
    startOver()
    for id in 0..<geometry { ask(id, into: &out) }
  }

  /// Whether no more answers are worth waiting for: all members have answered, or `graceTicks` ticks have passed since
  /// every group reached a read quorum.
  private var isGraceOver: Bool {
    if ticksReady >= VolumeRecovery.graceTicks || plantedBug == .recoverWithTwoAnswers { return true }
    for group in groups.prefix(geometry) {
      guard let configuration = group.configuration else { return false }
      if group.answered.count < configuration.members.count { return false }
    }
    return true
  }

  /// Whether the group meets the phase's condition.
  private func isReady(_ id: Int) -> Bool {
    let group = groups[id]
    guard let configuration = group.configuration else { return false }
    switch phase {
    case .learning, .opened, .failed: return true
    case .preparing:
      if plantedBug == .sampleBeforeFencing, isFencingSampled { return group.isReadQuorum(group.fencedAfterSampling) }
      if plantedBug == .recoverWithTwoAnswers { return group.sample.count >= 2 }
      return isDeclaring
        ? configuration.overlapsEveryWriteQuorum(group.answered) : configuration.isOpeningQuorum(group.answered)
    case .repairing:
      guard let chain else { return false }
      if plantedBug == .skipRepairBeforeOpening { return true }
      if isDeclaring { return isReadyInRebuild(id, tail: chain.tails[id]) }
      return group.isRepaired(completeTo: chain.tails[id])
    case .truncating:
      guard let chain else { return false }
      if !configuration.isCommitQuorum(group.members { group.configured.contains($0) }) { return false }
      if plantedBug == .skipTruncation { return true }
      guard configuration.isCommitQuorum(group.members { group.truncated.contains($0) }) else { return false }
      // Check completeness again, because a segment that adopted another truncation list after responding may have
      // dropped records.
      if plantedBug == .skipRepairBeforeOpening { return true }
      return configuration.isCommitQuorum(group.members(completeTo: chain.tails[id]))
    }
  }

  /// Reevaluates whether one group is ready.
  mutating func refresh(_ id: Int) {
    guard id < geometry else { return }
    let ready = isReady(id)
    if ready != groups[id].isReady {
      groups[id].isReady = ready
      readyCount += ready ? 1 : -1
    }
  }

  /// Reevaluates whether each group is ready.
  mutating func recount() {
    readyCount = 0
    for id in groups.indices {
      groups[id].isReady = id < geometry && isReady(id)
      if groups[id].isReady { readyCount += 1 }
    }
  }

  // MARK: Steps 3 to 8

  /// Computes the end of the log from the responses (steps 3 to 5).
  private mutating func findEnd() {
    found = TruncationList()
    for group in groups.prefix(geometry) {
      for answer in group.answers where answer.truncation.epoch > found.epoch { found = answer.truncation }
    }
    let (known, isDeclaring) = (groups, isDeclaring)
    do throws(RecoveredChain.Obstacle) {
      chain = try RecoveredChain(samples: known.prefix(geometry).map(\.sample), list: found) { id, nodes in
        guard isDeclaring, let configuration = known[id].configuration else { return known[id].isReadQuorum(nodes) }
        return configuration.overlapsEveryWriteQuorum(configuration.set(where: nodes.contains))
      }
      obstacle = nil
    } catch {
      chain = nil
      obstacle = error
      return
    }
    for id in 0..<geometry {
      for i in groups[id].answers.indices {
        groups[id].completeness[i] = max(
          clip(groups[id].completeness[i], under: found), groups[id].answers[i].completeness(under: found))
      }
    }
  }

  /// Builds this epoch's truncation list, after which the recovered VDL must not change (R2).
  private mutating func settleList() {
    guard let chain else { return }
    // Every recovery that opens the volume stores a truncation list. An epoch between that of the newest list found and
    // this one therefore normally belongs to a failed recovery, which issued no LSNs. If a node's disk was restored
    // from an old copy, however, the epoch may have had a writer whose records are on an unreachable node. To avoid
    // reusing that writer's LSNs, `voidsUnknownWriters` voids another LAL for each such epoch, up to three.
    let lastKnown = max(1, found.epoch.value)
    let unknown = voidsUnknownWriters && epoch.value > lastKnown ? min(3, epoch.value - lastKnown - 1) : 0
    list = found.extended(above: chain.vdl, allocationLimit: allocationLimit * UInt64(1 + unknown), epoch: epoch)
    if plantedBug == .reuseLSNAfterRecovery { list.ranges = found.ranges }
  }

  /// Proposes the group's configuration with this epoch as the ballot (R4).
  ///
  /// If a rebuild has given the group a `successor`, that is proposed instead.
  ///
  /// During a transition, recovery has ensured only that the old members hold the records up to the group's tail, its
  /// last LSN at or below the VDL. The new members must therefore reach the tail (`hydrationTarget`) before the
  /// handover.
  mutating func propose(in id: Int) {
    guard var configuration = groups[id].successor ?? groups[id].configuration else { return }
    groups[id].successor = nil
    configuration.proposedBy = epoch
    if configuration.isHydrating, let chain { configuration.hydrationTarget = chain.tails[id] }
    groups[id].configuration = configuration
    groups[id].configured.removeAll()
  }

  /// Builds the initial state of the writer (step 8).
  private mutating func open() {
    guard let chain else { return }
    var opened: [OpenedGroup] = []
    var retention = Retention()
    for (id, group) in groups.prefix(geometry).enumerated() {
      guard let configuration = group.configuration else { return }
      ensure(chain.tails[id] <= chain.vdl, "recovery would keep a record above VDL")
      ensure(
        configuration.isCommitQuorum(group.members { group.truncated.contains($0) }) || plantedBug != nil,
        "the volume would open before its truncation is durable on a write quorum")
      var scls = [LSN](repeating: .zero, count: configuration.members.count)
      for (i, answer) in group.answers.enumerated() {
        if answer.retention.supersedes(retention) { retention = answer.retention }
        guard let index = configuration.index(of: answer.node) else { continue }
        scls[index] = min(group.completeness[i], chain.tails[id])
      }
      opened.append(OpenedGroup(configuration: configuration, tail: chain.tails[id], scls: scls))
    }
    ensure(list.epoch == epoch, "the volume would open with the truncation list of another epoch")
    var next = max(list.ranges.last?.through ?? .zero, chain.vdl).advanced(by: 1)
    if plantedBug == .reuseLSNAfterRecovery { next = chain.vdl.advanced(by: 1) }
    outcome = OpenedVolume(
      volume: volume, epoch: epoch, vdl: chain.vdl, nextLSN: next, lastRecord: chain.vdl, groups: opened,
      truncation: list, retention: retention, isNew: chain.vdl == .zero, opening: opening)
    let lostNodes: [NodeID] = excludedNodes
    outcome?.lostNodes = lostNodes
    phase = .opened
  }
}
