import BorealisCore
import BorealisWire

// Each group collects new records in one *open* batch. When that batch is due (see `sendIfDue`), it is closed and
// queued. Queued batches are sent as far as the *send window* allows, which limits the bytes that are *in flight*:
// sent, but without a write quorum. Sent batches are retained for resending until the VDL covers them.
extension VolumeWriter {
  /// The time for which an open batch is delayed if it is not full and no caller waits for its records.
  ///
  /// The time is counted from the sending of the group's previous batch.
  static var deferralNanoseconds: UInt64 { 20_000_000 }

  func envelope(_ group: Int) -> MessageHeader {
    MessageHeader(
      volume: volume, sender: instance, volumeEpoch: epoch, group: ProtectionGroupID(UInt32(group)),
      membershipEpoch: group < groups.count ? groups[group].configuration.epoch : .zero, opening: opening)
  }
  mutating func openBatch(_ group: Int) {
    activate(group)
    groups[group].open = Message.beginAppend(envelope(group), capacity: groups[group].batchSizeHint)
    groups[group].openFirst = nextLSN
  }
  /// Sends the queued batches that fit in the send window, and the open batch if it is due.
  ///
  /// A full batch is always due. Any other batch waits while `isDeferred` or `isHolding` is true, or while an earlier
  /// batch of the group is in flight and not yet due to be resent.
  mutating func sendIfDue(_ group: Int, now: Instant, into e: inout VolumeEffects) {
    if groups[group].queued > 0 { sendQueued(group, now: now, into: &e) }
    guard !groups[group].open.isEmpty else { return }
    if groups[group].open.count < configuration.batchBytesMax {
      if groups[group].hasBatchInFlight(now: now, timeout: configuration.resendAfter) { return }
      if isDeferred(group, now: now) { return }
      if isHolding(now: now) {
        // A timer ends the delay for the callers that wait for durability. If there are none, no timer is needed,
        // because the batch is sent when a caller begins to wait, or by a regular tick.
        if !waiters.isEmpty { e.timer = e.timer ?? hold.takeTimer() }
        return
      }
    }
    sendBatch(group, now: now, into: &e)
  }
  /// Whether to delay the open batch, because nothing waits for it and the group's previous batch was sent recently.
  ///
  /// Every member flushes its log for each batch. Without the delay, a bulk load would send a small batch as soon as
  /// the previous batch is acknowledged.
  private func isDeferred(_ group: Int, now: Instant) -> Bool {
    // A commit that was refused with `.wouldBlock` (`isBlocked`) or a waiting page read may also depend on the batch. A
    // mirroring writer never defers a batch.
    groups[group].openFirst > awaited && !isBlocked && !isMirroring && pages.pending.waitingCount == 0
      && now.nanoseconds(since: groups[group].lastSentAt) < Self.deferralNanoseconds
  }
  /// Whether to delay open batches briefly, because clients whose commits were just acknowledged may commit again.
  private func isHolding(now: Instant) -> Bool {
    configuration.holdsForWoken && bytesInFlight < configuration.bytesInFlightMax / 2 && hold.isHolding(now: now)
  }
  /// Closes and queues the open batch, and sends it if it fits in the send window.
  mutating func sendBatch(_ group: Int, now: Instant, into e: inout VolumeEffects) {
    var bytes: [UInt8] = []
    swap(&bytes, &groups[group].open)
    precondition(unsealed?.group != group, "a batch is sent with a record that is not sealed")
    logBytes += Self.logBytesOfBatch
    groups[group].batchSizeHint = min(configuration.batchBytesMax, max(1024, bytes.count + bytes.count / 4))
    groups[group].purge(vdl: vdl, into: &tap)
    groups[group].enqueue(
      SentBatch(
        bytes: bytes, first: groups[group].openFirst, last: groups[group].lastIssued,
        epoch: groups[group].configuration.epoch, sentAt: now))
    bytes = []
    sendQueued(group, now: now, into: &e)
  }
  /// Sends the queued batches that fit in the send window to all members, and streams their records to all readers.
  private mutating func sendQueued(_ group: Int, now: Instant, into e: inout VolumeEffects) {
    let (vdl, minReadPoint, epoch) = (vdl, minReadPoint, groups[group].configuration.epoch)
    while let next = groups[group].nextToSend(window: configuration.sendWindowBytes) {
      groups[group].restamp(next, epoch: epoch) { bytes in
        Message.sealAppend(&bytes, epoch: epoch, vdl: vdl, minReadPoint: minReadPoint)
      }
      groups[group].noteSent(now: now)
      notePositionsSent(group, now: now)
      let bytes = groups[group].batches[next].bytes
      if configuration.rotatesZones {
        sendInRotation(bytes, of: group, now: now, into: &e)
      } else {
        for i in groups[group].configuration.members.indices { send(bytes, to: i, of: group, into: &e) }
      }
      counters.batches += 1
      counters.writeIOs += UInt64(bytes.count + 4095) / 4096
      stream(bytes, into: &e)
    }
  }
  mutating func notePositionsSent(_ group: Int, now: Instant) {
    groups[group].sentVDL = vdl
    groups[group].sentReadPoint = minReadPoint
    groups[group].positionsSentAt = now
  }
  private mutating func send(_ bytes: [UInt8], to member: Int, of group: Int, into e: inout VolumeEffects) {
    send(bytes, to: groups[group].configuration.members[member].node, into: &e)
  }
  mutating func send(_ bytes: [UInt8], to node: NodeID, into e: inout VolumeEffects) {
    e.sends.append(Outgoing(to: .node(node), bytes: bytes))
    counters.messagesSent += 1
    counters.bytesSent += UInt64(bytes.count)
  }

  // MARK: Time

  /// Performs the work that depends on time: retransmissions, heartbeats, deadlines, adding groups, and repair.
  ///
  /// Call it about every 5 ms. The drivers in this package omit the calls while the writer is idle (`restsUntil`).
  package mutating func tick(now: Instant, into e: inout VolumeEffects) {
    guard !fenced else { return }
    if rotation.isReleaseDue(groups, now: now) { releaseWithheld(now: now, into: &e) }
    let isRound = beginRoundIfDue(now: now, into: &e)
    for group in activeGroups {
      groups[group].purge(vdl: vdl, into: &tap)
      sendIfDue(group, now: now, into: &e)
      resend(group, now: now, into: &e)
      heartbeat(group, isRound: isRound, now: now, into: &e)
      tickMembership(group, now: now, into: &e)
    }
    deactivateIdleGroups()
    tickReads(now: now, into: &e)
    tickReaders(now: now, into: &e)
    tickGrowth(now: now, into: &e)
    tickRepair(now: now, into: &e)
    if !diskProblems.isEmpty { tickDiskProblems(now: now, into: &e) }
    expireReadPoints(into: &e)
    updateMinReadPoint()
    finishStep(into: &e)
  }
  /// Resends batches to the members whose acknowledgements are overdue, with exponential backoff.
  private mutating func resend(_ group: Int, now: Instant, into e: inout VolumeEffects) {
    guard !groups[group].batches.isEmpty else { return }
    for member in groups[group].members.indices
    where groups[group].isResendDue(member: member, now: now, after: configuration.resendAfter) {
      resend(group, to: member, now: now, into: &e)
    }
  }
  mutating func resend(_ group: Int, to member: Int, now: Instant, into e: inout VolumeEffects) {
    var sent = 0
    for i in 0..<groups[group].sentCount where groups[group].batches[i].last > groups[group].scls[member] {
      restamp(group, batch: i)
      send(groups[group].batches[i].bytes, to: member, of: group, into: &e)
      counters.batchesResent += 1
      sent += 1
      if sent == configuration.limits.resentBatches { break }
    }
    groups[group].noteResend(member: member, now: now)
  }
  /// Updates the membership epoch in a retained batch.
  private mutating func restamp(_ group: Int, batch: Int) {
    let current = groups[group].configuration.epoch
    guard groups[group].batches[batch].epoch != current else { return }
    groups[group].restamp(batch, epoch: current) { Message.reseal(&$0, epoch: current) }
  }
}
