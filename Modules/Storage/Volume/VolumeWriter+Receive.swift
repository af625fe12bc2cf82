import BorealisCore
import BorealisWire

extension VolumeWriter {
  /// Handles a message from a node or a reader, and drops it if it is malformed or belongs to another volume.
  @usableFromInline package mutating func receive(_ bytes: [UInt8], now: Instant, into e: inout VolumeEffects) {
    guard let (header, message) = try? Message.decode(bytes) else {
      counters.messagesDropped += 1
      return
    }
    receive(header, message, now: now, into: &e)
  }
  /// Handles a message that has already been decoded and verified.
  package mutating func receive(
    _ header: MessageHeader, _ message: Message, now: Instant, into e: inout VolumeEffects
  ) {
    guard header.volume == volume else {
      counters.messagesDropped += 1
      return
    }
    guard !fenced else { return }
    guard let node = header.sender.node else {
      receive(message, fromReader: header.sender, now: now, into: &e)
      finishStep(into: &e)
      return
    }
    repair?.nodes.noteMessage(node, now: now)
    activateGroups(missedBy: node)
    switch message {
    case .appendAck(let scl): acknowledge(scl, from: node, header, now: now, into: &e)
    case .reject(_, let reason, let offered):
      if handleRejection(reason, offered, from: node, header, now: now, into: &e) { fallthrough }
    case .pageImage, .pageRun:
      if let answer = pages.receive(message, from: node, groups: groups, now: now, into: &e) {
        complete(answer, now: now, into: &e)
      }
    case .configured(let configuration): receiveConfigured(configuration, from: node, header, now: now, into: &e)
    case .status(let status):
      acknowledge(status.scl, from: node, header, now: now, into: &e)
      receiveStatus(status, from: node, header, now: now, into: &e)
    case .readPage(let request, let page, let readPoint, let version):
      receiveBackupPageRequest(header, request: request, page, version: version, currentThrough: readPoint, into: &e)
    case .inventory(let held):
      if repair != nil { receiveInventory(held, from: node, into: &e) } else { counters.messagesDropped += 1 }
    default: counters.messagesDropped += 1
    }
    finishStep(into: &e)
  }

  // MARK: Acknowledgements

  private mutating func acknowledge(
    _ scl: LSN, from node: NodeID, _ header: MessageHeader, now: Instant, into e: inout VolumeEffects
  ) {
    let number = Int(header.group.value)
    guard number < groups.count, header.volumeEpoch == epoch, header.opening == opening,
      let member = groups[number].configuration.index(of: node),
      header.membershipEpoch >= groups[number].members[member].since
    else {
      counters.messagesDropped += 1
      return
    }
    counters.acks += 1
    groups[number].timeAcknowledgement(member: member, scl: scl, now: now)
    if scl > groups[number].scls[member] {
      if !diskProblems.isEmpty { noteProgress(of: node) }
      if groups[number].scls[member] < groups[number].lastSent { groups[number].noteProgress(member: member, now: now) }
    }
    if groups[number].acknowledge(member: member, scl: scl) {
      if groups[number].pgcl >= groups[number].lastSent {
        let taken = now.nanoseconds(since: groups[number].lastSentAt)
        counters.quorums += 1
        counters.quorumNanoseconds += taken
        hold.noteQuorum(nanoseconds: taken)
        quorumSamples.note(nanoseconds: taken, of: groups[number])
        rotation.noteQuorum(nanoseconds: taken, wasWithheld: groups[number].wasWithheld)
      }
      advance(now: now, into: &e)
    }
    sendIfDue(number, now: now, into: &e)
  }

  /// Advances the VCL and the VDL after a PGCL has increased, and resumes the commits and reads that wait for them.
  mutating func advance(now: Instant, into e: inout VolumeEffects) {
    var durable = vdl
    while coveredCount < outstanding.count {
      let record = outstanding[coveredCount]
      guard record.lsn <= groups[Int(record.group)].pgcl else { break }
      ensure(record.lsn > vcl, "VCL would move backward")
      ensure(record.lsn <= groups[Int(record.group)].lastSent, "a record that was never sent would count as durable")
      vcl = record.lsn
      if record.isConsistencyPoint || configuration.plantedBug == .vdlAtNonConsistencyPoint { durable = record.lsn }
      coveredCount += 1
    }
    if configuration.plantedBug == .wakeOnVCLNotVDL { wake(upTo: consistencyPointAfterVCL, into: &e) }
    guard durable > vdl else { return }
    vdl = durable
    e.vdl = durable
    while let record = outstanding.first, record.lsn <= durable {
      groups[Int(record.group)].tail.advance(to: record.lsn, points: pages.readPoints)
      bytesInFlight -= record.size
      outstanding.popFirst()
      coveredCount -= 1
    }
    ensure(coveredCount >= 0 && durable <= vcl, "VDL has passed a record that has no write quorum")
    ensure(outstanding.isEmpty == (bytesInFlight == 0), "the count of the bytes in flight is wrong")
    pages.forgetBlindWrites(upTo: durable)
    let woken = e.durable.count
    wake(upTo: durable, into: &e)
    if e.durable.count > woken { hold.noteWoken(e.durable.count - woken, now: now) }
    if isBlocked {
      isBlocked = false
      e.hasSpace = true
    }
    updateMinReadPoint()
    issueWaitingReads(now: now, into: &e)
  }
  private mutating func wake(upTo lsn: LSN, into e: inout VolumeEffects) {
    ensure(lsn <= vdl || configuration.plantedBug != nil, "a commit would be acknowledged before it is durable")
    while let id = waiters.pop(upTo: lsn) {
      wakeCount += 1
      if configuration.plantedBug == .lostCommitWakeUp, wakeCount % 8 == 0 { continue }
      e.durable.append(id)
    }
  }
  /// The end of the mini-transaction that contains the VCL; used only by the planted bug `wakeOnVCLNotVDL`.
  private var consistencyPointAfterVCL: LSN {
    guard coveredCount > 0 else { return vdl }
    for i in (coveredCount - 1)..<outstanding.count where outstanding[i].isConsistencyPoint {
      return outstanding[i].lsn
    }
    return vdl
  }

  // MARK: Rejections

  /// Handles a node's rejection of a request.
  ///
  /// - Returns: Whether to pass the rejection on to `pages`, in case the rejected request was a page read.
  private mutating func handleRejection(
    _ reason: RejectReason, _ offered: GroupConfiguration?, from node: NodeID, _ header: MessageHeader, now: Instant,
    into e: inout VolumeEffects
  ) -> Bool {
    counters.rejects += 1
    let number = Int(header.group.value)
    switch reason {
    case .staleVolumeEpoch:
      if header.volumeEpoch > epoch {
        becomeFenced(by: header.volumeEpoch, into: &e)
        return false
      }
      // Two attempts to open the volume can get the same epoch if the metadata store was restored from an older copy.
      // `opening` identifies this writer's attempt. A rejection that names an older epoch or this attempt is a delayed
      // message. Otherwise the node has promised the epoch to the other attempt. It accepts this writer once it
      // receives the truncation list of this writer's recovery, which proves that this attempt has won a quorum. A
      // newly created volume has had no recovery and has no such list, so its writer stops as if it were fenced, and
      // the volume must be opened again with a higher epoch.
      guard header.volumeEpoch == epoch, header.opening != opening else { return false }
      if openedIsNew {
        becomeFenced(by: epoch, into: &e)
        return false
      }
    case .staleMembershipEpoch:
      if let offered, number < groups.count, offered.group == groups[number].configuration.group {
        updateStaleNode(number, offered: offered, from: node, now: now, into: &e)
      }
    case .noSuchSegment:
      // The member may have missed the configuration that creates its segment.
      if number < groups.count, groups[number].configuration.index(of: node) != nil, header.volumeEpoch <= epoch {
        sendConfiguration(number, to: node, into: &e)
      }
    case .diskFull, .diskFailed: noteDiskProblem(reason, of: node, now: now, into: &e)
    case .busy, .readPointTooOld, .notComplete, .tailSegment, .damaged, .belowGCPoint: break
    }
    return true
  }
  /// Sends the current configuration and any missing batches to a node that has an older configuration.
  private mutating func updateStaleNode(
    _ number: Int, offered: GroupConfiguration, from node: NodeID, now: Instant, into e: inout VolumeEffects
  ) {
    guard groups[number].configuration.supersedes(offered) else { return }
    guard let member = groups[number].configuration.index(of: node) else {
      sendConfiguration(number, to: node, into: &e)
      return
    }
    // This method runs once for every batch that the node rejects. Without a rate limit, each resend could cause
    // further rejections and resends.
    let pause = now.nanoseconds(since: groups[number].members[member].lastResent)
    guard pause >= configuration.resendAfter / 8 else { return }
    sendConfiguration(number, to: node, into: &e)
    resend(number, to: member, now: now, into: &e)
  }
  mutating func sendConfiguration(_ number: Int, to node: NodeID, into e: inout VolumeEffects) {
    let bytes = Message.configure(groups[number].configuration).encoded(envelope(number))
    e.sends.append(Outgoing(to: .node(node), bytes: bytes))
    counters.messagesSent += 1
    counters.bytesSent += UInt64(bytes.count)
  }
  /// Stops this writer because another is opening the volume, and fails the waiting commits with an unknown outcome.
  mutating func becomeFenced(by other: VolumeEpoch, into e: inout VolumeEffects) {
    guard !fenced else { return }
    fenced = true
    e.isFenced = true
    e.events.append(.fenced(by: other))
    while let id = waiters.pop(upTo: .max) { e.failedWaiters.append(id) }
    pages.failAll(.fenced, into: &e)
    pages.readPoints.removeAll()
    for reader in readers { e.sends.append(Outgoing(to: reader.peer, bytes: Message.detached.encoded(envelope(0)))) }
    readers.removeAll()
  }

  /// Sends a new VDL to the readers at the end of a step, unless a streamed batch has already carried it.
  mutating func finishStep(into e: inout VolumeEffects) {
    guard streamedVDL < vdl else { return }
    streamedVDL = vdl
    guard !readers.isEmpty else { return }
    let bytes = Message.vdlAdvanced(vdl: vdl).encoded(envelope(0))
    for reader in readers { e.sends.append(Outgoing(to: reader.peer, bytes: bytes)) }
  }
}
