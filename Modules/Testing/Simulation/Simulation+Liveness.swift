import BorealisCore
import BorealisStorageNode
import BorealisVolume
import BorealisWire

/// The progress of the liveness phase.
struct LivenessProgress {
  /// The stages, in order.
  enum Stage: Int {
    case opening, repairing, committing, waiting, agreeing, probing, reading, archiving, done
  }
  var stage = Stage.opening
  /// Whether only a minimal set of nodes, with a write quorum of each group, is running so far.
  var isMinimal = false
  var deadline = Instant.max
  var stageSince = Instant.zero
  /// The pages that the `committing` stage has yet to write.
  var pagesLeft: [Int] = []
  var tried = 0
  var acknowledgedBefore = 0
  /// The probes, which are reads that the simulator sends directly to each full segment for each of its pages.
  var probes: [(group: ProtectionGroupID, node: NodeID, page: Int)] = []
  var probeIndex = 0
  var probeSentAt = Instant.zero
  var probePoint = LSN.zero
  var isProbeAnswered = false
  /// The ID of the first read of the `reading` stage, in which every instance reads every page and no read may fail.
  var firstRead: ReadID?
  /// The time at which all copies were first found to agree.
  var agreedSince: Instant?
  /// The reason why the stage has not finished, for the failure report.
  var waitingFor = ""
}

extension Instant {
  fileprivate static var max: Instant { Instant(nanoseconds: .max) }
}

// In the liveness phase, all faults end and every operation must complete.
extension Simulation {
  /// The address from which the simulator reads pages directly from nodes.
  static let probe = PeerID.instance(0x7FFF_FFFF)

  /// Periodically checks whether the safety phase has reached its commit count or duration, or a later stage is done.
  func checkProgress() {
    switch phase {
    case .safety:
      let isEnough = counts.transactions >= options.transactions || now.nanoseconds >= options.safetyTime
      if machines?.isOver ?? isEnough {
        beginLiveness()
      } else {
        repair()
      }
    case .liveness:
      if options.world != nil { repair() }
      if !awaitsOperator() { advanceStages() }
      if liveness.isMinimal { bringBackForGrowth() }
      if now > liveness.deadline {
        verdicts.report(.liveness, "stage \(liveness.stage) did not finish: \(liveness.waitingFor)")
      }
    case .ended: return
    }
    if phase != .ended { queue.push(.liveness, at: now.advanced(byMilliseconds: phase == .safety ? 20 * pace : 10)) }
  }

  /// Ends all faults.
  ///
  /// In up to half of the runs, recovery and commits must first succeed on a minimal set of nodes.
  private func beginLiveness() {
    phase = .liveness
    story.note(now, "all faults end")
    liveness.deadline = now.advanced(byNanoseconds: options.livenessTime)
    liveness.stageSince = now
    network.quality = .good
    network.endAllPartitions()
    metadata.isAvailable = true
    endWorldFaults()
    for i in nodes.indices where nodes[i].isLost { heal(.vanished(i)) }
    for i in nodes.indices where !nodes[i].isLost {
      nodes[i].slowness = 1
      nodes[i].disk.setFull(false)
      nodes[i].isHeldDown = false
      maintenance.ended(nodes[i].id)
      if !nodes[i].isUp { queue.push(.nodeStart(i), at: now.advanced(byMilliseconds: 1)) }
    }
    // `keepOnlySurvivors` stops all but a minimal set of nodes, to test recovery and commits on that set. The volume
    // must already exist, because an interrupted creation would start over instead of being recovered. Multi-host runs,
    // in which `machines` is set, skip this test, as do runs that need a repair before they can commit.
    let mayNeedOperator: Bool = losses.exceedPolicy || writers.contains { $0.declaration != nil }
    if metadata.isCreated, machines == nil, faultChance.chance(1, in: 2), canCommitUnrepaired, !mayNeedOperator {
      keepOnlySurvivors()
    }
    superviseSoon()
  }

  func enter(_ stage: LivenessProgress.Stage) {
    story.note(now, "liveness: \(stage)")
    liveness.stage = stage
    liveness.stageSince = now
    liveness.waitingFor = ""
  }

  private func advanceStages() {
    switch liveness.stage {
    case .opening:
      if isOpened() {
        if liveness.isMinimal { beginCommitting() } else { enter(.repairing) }
      }
    case .repairing:
      if isRepaired(), hasNoWrongBase() { beginCommitting() }
    case .committing:
      if commitLast() {
        enter(.waiting)
      } else if isGrowthImpossible {
        story.note(now, "the operator fails over, because the volume cannot grow")
        metadata.isAvailable = true
        for writer in writers { end(writer) }
        enter(.opening)
      }
    case .waiting:
      if isDurable() {
        controlPlane.tried(
          liveness.tried, completed: counts.acknowledged - liveness.acknowledgedBefore, &verdicts)
        if liveness.isMinimal {
          bringBackOthers()
          return enter(.opening)
        }
        if options.readers > 0 { superviseReaders() }
        enter(.agreeing)
      }
    case .agreeing:
      if copiesAgree(), nodesHaveStoredVersions() {
        beginProbes()
        enter(.probing)
      }
    case .probing: if probesDone() { enter(.reading) }
    case .reading: if readsDone() { enter(options.isBackedUp ? .archiving : .done) }
    case .archiving: if hasFinishedHoldsAndCopy(), isArchived() { enter(.done) }
    case .done:
      for node in nodes {
        guard let process = node.process else { continue }
        verdicts.report(machine: node.id.description, process.machine.checkInvariants())
        guard options.world != nil, !fleet[node.id].hasRot else { continue }
        let broken: [String] = (try? process.machine.checkChains()) ?? ["its indexes cannot be read"]
        verdicts.report(machine: node.id.description, broken)
      }
      if verdicts.isEmpty, advanceRollback() { phase = .ended }
    }
  }

  private func beginCommitting() {
    liveness.pagesLeft = Array(0..<pagesInUse())
    liveness.tried = 0
    liveness.acknowledgedBefore = counts.acknowledged
    // From here on, commits must succeed without the metadata store (I15).
    metadata.isAvailable = false
    enter(.committing)
  }

  private func isOpened() -> Bool {
    for node in nodes where !node.isLost && !node.isUp && !node.isKeptDown {
      liveness.waitingFor = "\(node.id) is not up"
      return false
    }
    guard let newest = newestWriter else {
      liveness.waitingFor = writers.map { w in
        "\(w.peer) epoch \(w.epoch) "
          + (w.recovery?.machine.progress ?? (w.writer != nil ? "has not read its catalog" : "has no epoch or creates"))
      }.joined(separator: "; ")
      if writers.isEmpty { superviseSoon() }
      return false
    }
    // Wait until all older writers have learned that they are fenced, and have stopped.
    for writer in writers where writer !== newest {
      liveness.waitingFor = "\(writer.peer) (epoch \(writer.epoch)) does not learn that epoch \(newest.epoch) is open"
      return false
    }
    // The only writer may itself be obsolete, if it was paused while a successor opened the volume and crashed.
    for member in configurations(of: newest).flatMap(\.members) {
      let promised = nodes[Int(member.node.value) - 1].process?.machine.volumeEpoch ?? .zero
      guard promised > newest.epoch else { continue }
      liveness.waitingFor =
        "\(newest.peer) (epoch \(newest.epoch)) does not learn that \(member.node) has promised "
        + "epoch \(promised)"
      return false
    }
    return true
  }

  private func isRepaired() -> Bool {
    guard let writer = newestWriter else { return false }
    repair()
    if options.world != nil, !isRedundant(writer) || awaitsReplacement() { return false }
    for group in configurations(of: writer) {
      if group.pending != nil {
        liveness.waitingFor = "the transition of \(group.group) at membership epoch \(group.epoch) does not finish"
        return false
      }
      for member in group.members where fleet[member.node].isLost {
        let hasSpare = nodes.contains { !$0.isLost && group.index(of: $0.id) == nil }
        guard hasSpare else { continue }
        liveness.waitingFor = "\(member.node) of \(group.group) is lost and not replaced"
        return false
      }
    }
    return true
  }

  /// Commits the next few pages of `pagesLeft`, and returns whether none is left.
  ///
  /// The `committing` stage writes every page in use once more, so that every group with such a page must make new
  /// records durable.
  private func commitLast() -> Bool {
    guard let writer = newestWriter else { return false }
    var budget = 4
    while budget > 0, !liveness.pagesLeft.isEmpty {
      budget -= 1
      // The simulated database of the SQL workload grows from its first page, so its pages are written in ascending
      // order.
      let pages = database == nil ? liveness.pagesLeft.suffix(4) : liveness.pagesLeft.prefix(4)
      let isTaken =
        database == nil
        ? commit(pages.map { drawWrite($0, bytes: 16) }, on: writer) : commitDatabase(Array(pages), on: writer)
      guard isTaken else {
        liveness.waitingFor = "\(writer.peer) accepts no commits: next LSN \(writer.nextLSN), VDL \(writer.vdl)"
        return false
      }
      liveness.tried += 1
      if database == nil {
        liveness.pagesLeft.removeLast(pages.count)
      } else {
        liveness.pagesLeft.removeFirst(pages.count)
      }
    }
    return liveness.pagesLeft.isEmpty
  }

  private func isDurable() -> Bool {
    guard let writer = newestWriter else {
      verdicts.report(.liveness, "the writer has stopped although no fault is active")
      return false
    }
    if let waiter = writer.waiters.first {
      liveness.waitingFor = "\(writer.waiters.count) waiters, the first for \(waiter.lsn); VDL \(writer.vdl)"
      return false
    }
    return true
  }

  /// Whether the nodes have had time to store page versions in the background since all copies agreed.
  ///
  /// The bound on the records that one read applies (I19) holds only once those versions exist. A node that has fetched
  /// a long log or has restarted needs time in proportion to its log. The wait is limited, so that a node that never
  /// finishes is reported as violating I19. Only runs that can have a frequently changed page wait.
  private func nodesHaveStoredVersions() -> Bool {
    guard options.hotChanges > 0 || options.world != nil else { return true }
    guard let since = liveness.agreedSince else {
      liveness.agreedSince = now
      return false
    }
    let isPending = nodes.contains { $0.process?.machine.hasPendingVersions == true }
    return now.nanoseconds(since: since) >= (isPending ? 2_000_000_000 : 100_000_000)
  }

  /// Returns whether every surviving member's SCL equals its group's tail, and every reader has reached the VDL.
  private func copiesAgree() -> Bool {
    guard let writer = newestWriter else { return false }
    for group in configurations(of: writer) {
      let tail = ledger.tail(group.group, at: writer.vdl)
      for member in group.members where !fleet[member.node].isLost {
        let node = nodes[Int(member.node.value) - 1]
        let status = node.process?.machine.status(of: group.group)
        guard status?.scl == tail else {
          liveness.waitingFor =
            "\(node.id) \(group.group) is at SCL \(status?.scl.description ?? "none"), its tail is \(tail); gc point"
            + " \(status?.gcPoint.description ?? "none")"
          return false
        }
      }
    }
    for reader in readers where reader.process.machine.appliedVDL != writer.vdl {
      liveness.waitingFor = "reader \(reader.peer) is at \(reader.applied), VDL is \(writer.vdl)"
      return false
    }
    return readers.count >= options.readers
  }

  // MARK: every page of every full segment

  private func beginProbes() {
    guard let writer = newestWriter else { return }
    liveness.probePoint = writer.vdl
    liveness.probes = []
    liveness.probeIndex = 0
    liveness.isProbeAnswered = true
    for page in 0..<oracle.pageCount {
      guard let group = ledger.group(of: oracle.page(page)),
        let configuration = configurations(of: writer).first(where: { $0.group == group })
      else { continue }
      for member in configuration.members where member.kind == .full && !fleet[member.node].isLost {
        liveness.probes.append((group, member.node, page))
      }
    }
  }

  private func probesDone() -> Bool {
    guard liveness.probeIndex < liveness.probes.count else { return true }
    let probe = liveness.probes[liveness.probeIndex]
    // The repair planner may have replaced a member that was damaged or lagging until a moment ago.
    if latestConfigurations.contains(where: { $0.group == probe.group && $0.index(of: probe.node) == nil }) {
      liveness.probeIndex += 1
      while answered.remove(liveness.probeIndex) != nil { liveness.probeIndex += 1 }
      return probesDone()
    }
    liveness.waitingFor = "\(probe.node) does not serve page \(oracle.page(probe.page)) at \(liveness.probePoint)"
    // This sends the first probes and retries unanswered ones. `probeAnswered` sends more as responses arrive.
    if now.nanoseconds(since: liveness.probeSentAt) >= 20_000_000 { sendProbes() }
    return false
  }

  /// Sends up to 24 probes, beginning with the first unanswered one.
  private func sendProbes() {
    guard let writer = newestWriter else { return }
    liveness.probeSentAt = now
    for i in liveness.probeIndex..<min(liveness.probeIndex + 24, liveness.probes.count) {
      let probe = liveness.probes[i]
      guard let c = configurations(of: writer).first(where: { $0.group == probe.group }) else { continue }
      let header = MessageHeader(
        volume: volume, sender: Self.probe, volumeEpoch: writer.epoch, group: probe.group, membershipEpoch: c.epoch,
        opening: writer.opening)
      let message = Message.readPage(
        request: UInt64(i), page: oracle.page(probe.page), readPoint: liveness.probePoint,
        requiredSCL: ledger.tail(probe.group, at: liveness.probePoint))
      send(message.encoded(header), from: Self.probe, to: .node(probe.node))
    }
  }

  /// Records the response to a probe, whose page was already checked when the node sent it.
  func probeAnswered(_ bytes: [UInt8], from: PeerID) {
    guard let node = from.node, Envelope(bytes).kind == MessageKind.pageImage else { return }
    let id = Int(Envelope.lsn(bytes, at: 0).value)
    guard id < liveness.probes.count, liveness.probes[id].node == node else { return }
    counts.reads += 1
    // Responses arrive in any order, so `answered` keeps those that are ahead of the first unanswered probe.
    if id == liveness.probeIndex { liveness.probeIndex += 1 } else { answered.insert(id) }
    while answered.remove(liveness.probeIndex) != nil { liveness.probeIndex += 1 }
    if liveness.probeIndex % 24 == 0 || answered.isEmpty, liveness.probeIndex < liveness.probes.count,
      now.nanoseconds(since: liveness.probeSentAt) >= 2_000_000
    {
      sendProbes()
    }
  }

  // MARK: every page through every instance

  private func readsDone() -> Bool {
    guard let writer = newestWriter else { return false }
    let left = writer.reads.count + readers.reduce(0) { $0 + $1.reads.count } + databaseTasksLeft()
    liveness.waitingFor = "\(left) page reads of writer and readers do not finish"
    guard left == 0 else { return false }
    if liveness.firstRead != nil { return true }
    // All reads that began while faults were active have now completed or failed.
    for reader in readers where !reader.process.machine.isAttached {
      liveness.waitingFor = "reader \(reader.peer) does not attach"
      return false
    }
    liveness.firstRead = nextRead
    for page in 0..<oracle.pageCount {
      beginRead(writer, page, at: nil)
      for reader in readers { beginRead(reader, page, at: nil) }
    }
    beginLastSnapshots(on: writer)
    return false
  }
}
