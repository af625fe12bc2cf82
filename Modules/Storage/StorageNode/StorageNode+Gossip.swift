import BorealisCore
import BorealisStorageBackend
import BorealisWire

// The members of a group exchange their status and fetch missing records from each other (protocol §9).

extension StorageNode {
  mutating func receiveGossip(
    _ header: MessageHeader, _ peer: SegmentStatus, _ list: TruncationList, configuration: GroupConfiguration,
    retention peerRetention: Retention, now: Instant, into out: inout [Outgoing]
  ) {
    guard let source = header.sender.node, source != id, configuration.group == header.group else { return }
    // `sampledEpoch` is the epoch of the last recovery to which this node may have reported its records. A truncation
    // list with a lower epoch is ignored: that recovery may not know the list, and may rely on records that the list
    // voids.
    if list.epoch > state.truncation.epoch, list.epoch >= sampledEpoch { adopt(list) }
    // If the list would void acknowledged commits, the node ignores messages until it has saved them to a file.
    guard unsavedLostCommits == nil else { return }
    noteSuccession(peer, from: source, in: configuration)
    adopt(configuration)
    state.adopt(peerRetention, &store)
    guard let i = state.index(of: header.group) else { return }
    let (known, readPoint) = (state.segments[i].peers, state.segments[i].minReadPoint)
    state.segments[i].recordStatus(from: source, peer)
    if peer.truncationEpoch == state.truncation.epoch {
      state.learn(vdl: peer.knownVDL)
      if header.volumeEpoch == state.volumeEpoch, state.isCurrent(state.volumeEpoch, state.segments[i]) {
        state.segments[i].raise(minReadPoint: peer.minReadPoint, of: state.volumeEpoch)
      }
    }
    let isPeerBehind =
      peer.truncationEpoch < state.truncation.epoch || header.volumeEpoch < state.volumeEpoch
      || state.segments[i].configuration.supersedes(configuration) || state.retention.supersedes(peerRetention)
      || (peer.scl < state.segments[i].scl && peer.truncationEpoch == state.truncation.epoch)
    let agrees =
      !isPeerBehind && peer.scl == state.segments[i].scl && peer.truncationEpoch == state.truncation.epoch
      && header.opening == state.opening && !configuration.supersedes(state.segments[i].configuration)
    if let k = state.segments[i].configuration.index(of: source) { state.segments[i].peers[k].agrees = agrees }
    if !agrees || state.segments[i].peers != known || state.segments[i].minReadPoint != readPoint {
      activity.needsTick = true
    }
    // Reply if the peer is behind, or asks for a reply by sending a membership epoch of 0. If a peer that is behind has
    // a newer configuration that this node has not adopted, each side finds the other behind. Such a peer gets no
    // unrequested reply, because the two would otherwise reply to each other forever.
    if isPeerBehind && !configuration.supersedes(state.segments[i].configuration) || header.membershipEpoch == .zero {
      let reply = gossipReply(i, to: source)
      state.send(reply, to: header.sender, group: header.group, into: &out)
    }
    // SCLs can be compared only between segments that agree on what is void.
    if peer.truncationEpoch == state.truncation.epoch, peer.scl > state.segments[i].scl {
      let stalled = now.nanoseconds(since: state.segments[i].advancedAt) >= self.configuration.pullDelay
      if peer.gcPoint > state.segments[i].scl {
        copier.hydrate(i, from: source, now: now, &state, store, into: &out)
      } else if stalled {
        abandonCopyWithoutSource(i, now: now, into: &out)
        // If the next records only wait for a flush, requesting them would add reads to disks that are already slow.
        let isFlushing = store.log.flight != nil && state.segments[i].staged.scl > state.segments[i].scl
        if !isFlushing { pull(i, from: source, through: peer.scl, now: now, into: &out) }
      }
    }
  }

  /// Requests the records above the SCL from a peer, unless a request is outstanding.
  mutating func pull(_ i: Int, from source: NodeID, through: LSN, now: Instant, into out: inout [Outgoing]) {
    guard state.segments[i].extendsChain, through > state.segments[i].scl, store.health.logFailure == nil else {
      return
    }
    expirePull(i, now: now)
    guard state.segments[i].pull == nil else { return }
    let deadline = state.segments[i].pace.send(now: now)
    state.segments[i].pull = Segment.Pull(
      source: source, after: state.segments[i].scl, through: through, deadline: deadline)
    // The reply must fit in the memory for staged records (`stagedLimit`), or it would be dropped and requested again
    // forever.
    let limit = UInt32(min(state.segments[i].pace.bytes, configuration.limits.pullBytes, configuration.stagedLimit / 2))
    state.send(
      .pull(after: state.segments[i].scl, through: through, limit: limit), to: .node(source),
      group: state.segments[i].group, into: &out)
  }

  /// Abandons a request for records that has not advanced the SCL by its deadline.
  private mutating func expirePull(_ i: Int, now: Instant) {
    guard let pull = state.segments[i].pull, pull.deadline <= now else { return }
    state.segments[i].pull = nil
    if !pull.isAnswered { state.segments[i].pace.timedOut() }
    // The requests to catch up from this source (see `receiveCatchUp`) are dropped, so that the segment can fetch
    // records elsewhere. A recovery that is still waiting repeats its request with another source.
    state.segments[i].catchUps.removeAll { $0.source == pull.source }
  }

  /// Stages records from a peer.
  ///
  /// They are not subject to fencing, because each of them already passed the epoch check of the node that received it
  /// from its writer.
  mutating func receiveRecords(
    _ header: MessageHeader, vdl: LSN, _ batch: RecordBatch, now: Instant, into out: inout [Outgoing]
  ) {
    guard let i = state.index(of: header.group), store.health.logFailure == nil else { return }
    // The peer's VDL is accepted only if this node has the truncation list of the current volume epoch. Without that
    // list, the node cannot tell whether the latest recovery has voided that LSN.
    if header.volumeEpoch == state.volumeEpoch, state.truncation.epoch >= state.volumeEpoch { state.learn(vdl: vdl) }
    if let pull = state.segments[i].pull, !pull.isAnswered, batch.firstLSN > pull.after {
      let (count, pulled) = (batch.range.count, state.segments[i].pulled ?? (from: pull.after, bytes: 0))
      state.segments[i].pace.received(bytes: count, now: now)
      state.segments[i].pull?.isAnswered = true
      state.segments[i].pull?.deadline = now.advanced(byNanoseconds: configuration.requestTimeout)
      state.segments[i].pulled = (pulled.from, pulled.bytes + UInt64(count))
      copier.notePulled(bytes: count, now: now)
    }
    // Records that do not fit are dropped. The SCL then stays behind, so they are requested again.
    guard appends.hasCapacity(for: batch.range.count, state) else { return }
    _ = appends.stage(i, batch, epoch: nil, &state, &store, &reader, &coalescer.pace)
  }

  mutating func receiveReject(
    _ header: MessageHeader, _ reason: RejectReason, configuration: GroupConfiguration?, now: Instant,
    into out: inout [Outgoing]
  ) {
    guard let i = state.index(of: header.group), let source = header.sender.node else { return }
    switch reason {
    case .belowGCPoint:
      reader.damages.refusedRepair(header.group, state)
      guard state.segments[i].pull?.source == source else { return }
      state.segments[i].pull = nil
      copier.hydrate(i, from: source, now: now, &state, store, into: &out)
    case .noSuchSegment, .tailSegment, .notComplete, .damaged, .readPointTooOld:
      if state.segments[i].pull?.source == source { state.segments[i].pull = nil }
      if state.segments[i].hydration?.source == source {
        copier.tryAnotherSource(i, now: now, &state, store, into: &out)
      }
    case .staleMembershipEpoch:
      if let configuration { adopt(configuration) }
    case .busy:
      if state.segments[i].hydration?.source == source { state.segments[i].hydration?.isSourceBusy = true }
    case .staleVolumeEpoch, .diskFull, .diskFailed: break
    }
  }

  /// Repeats a segment's requests that have timed out, and resumes its deferred work.
  mutating func repeatRequests(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    rebuildIfNeeded(i)
    if !state.segments[i].holds.isEmpty { state.segments[i].holds.removeAll { $0.deadline <= now } }
    expirePull(i, now: now)
    if state.segments[i].pull == nil, let waiter = state.segments[i].catchUps.first {
      pull(i, from: waiter.source, through: waiter.target, now: now, into: &out)
    }
    askSuccessors(i, now: now, into: &out)
    if copier.installingGroup == state.segments[i].group { continueCopy(now: now, into: &out) }
    copier.repeatHydration(i, now: now, &state, store, into: &out)
  }

  /// Requests the next pages of a page copy, or finishes the copy, once the pages received so far are durable.
  mutating func continueCopy(now: Instant, into out: inout [Outgoing]) {
    let finished = copier.continueHydration(now: now, &state, store, into: &out)
    if let finished { finishHydration(finished, now: now, into: &out) }
  }

  /// Ends a page copy whose source has failed, if that is safe; the caller has found a peer with the missing records.
  ///
  /// The other full segments may be lost. If one responds again, its gossip begins another copy.
  private mutating func abandonCopyWithoutSource(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    guard state.segments[i].canAbandonCopy, state.segments[i].hydration?.lacksSource != false,
      !store.pages.hasStaged, store.pages.flight == nil
    else { return }
    copier.endHydration(i, &state)
    state.segments[i].isHydrating = false
    state.segments[i].canAbandonCopy = false
    state.segments[i].needsRebuild = true
    state.journalFacts(i, &store)
    resumeRebuild(i, now: now, into: &out)
  }

  /// Returns a segment to service after its page copy, and requests the records above the baseline.
  mutating func finishHydration(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    guard let copy = state.segments[i].hydration else { return }
    state.segments[i].hydration = nil
    state.segments[i].isHydrating = false
    state.segments[i].isPromoted = false
    state.segments[i].canAbandonCopy = false
    state.segments[i].prefersLogSince = nil
    state.segments[i].gcPoint = copy.baseline
    state.segments[i].awaitsLogOfCopy = state.segments[i].kind == .full
    // If a tail segment has become a full one, its log is still valid, so its SCL can already be above the baseline.
    state.segments[i].chain.reset(to: max(copy.baseline, state.segments[i].scl))
    state.segments[i].staged = state.segments[i].chain
    state.segments[i].needsRebuild = true
    counters.baselinesFinished += 1
    rebuildIfNeeded(i)
    state.journalFacts(i, &store)
    advanced(i, now: now, into: &out)
    ack(i, into: &out)
    if let peer = state.segments[i].peers.first(where: { $0.node == copy.source }), peer.scl > state.segments[i].scl {
      pull(i, from: copy.source, through: peer.scl, now: now, into: &out)
    }
  }

  /// Handles a writer's or a recovery's request to fetch records from `source` until the SCL reaches `target`.
  mutating func receiveCatchUp(
    _ header: MessageHeader, target: LSN, source: NodeID, now: Instant, into out: inout [Outgoing]
  ) {
    guard let i = state.index(of: header.group) else {
      reject(header, .noSuchSegment, into: &out)
      return
    }
    if state.segments[i].scl >= target, !state.segments[i].isHydrating {
      answer(header, .status, into: &out)
      return
    }
    guard source != id else { return }
    copier.noteAlternative(i, source, &state)
    state.segments[i].catchUps.removeAll { $0.request.sender == header.sender }
    if state.segments[i].catchUps.count >= configuration.limits.catchUpsMax { state.segments[i].catchUps.removeFirst() }
    state.segments[i].catchUps.append(Segment.CatchUp(target: target, source: source, request: header))
    pull(i, from: source, through: target, now: now, into: &out)
  }

  /// Answers the catch-up requests that the SCL now satisfies, and requests the remaining records.
  mutating func advanced(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    let scl = state.segments[i].scl
    if scl >= state.segments[i].minReadPoint { state.segments[i].awaitsLogOfCopy = false }
    // A flush of records above a gap leaves the SCL unchanged, and does not count as progress.
    if state.segments[i].advancedTo != scl {
      state.segments[i].advancedTo = scl
      state.segments[i].advancedAt = now
      if state.segments[i].prefersLogSince != nil {
        state.segments[i].prefersLogSince = state.segments[i].peers.contains { $0.gcPoint > scl } ? now : nil
      }
    }
    var done: [MessageHeader] = []
    state.segments[i].catchUps.removeAll { waiter in
      if waiter.target <= scl { done.append(waiter.request) }
      return waiter.target <= scl
    }
    // The next request is sent only when the whole reply is durable. A request begins at the SCL, so sending it earlier
    // would fetch the same records again.
    if let pull = state.segments[i].pull, pull.after != scl, scl >= min(state.segments[i].staged.scl, pull.through) {
      state.segments[i].pull = nil
      if pull.through > scl { self.pull(i, from: pull.source, through: pull.through, now: now, into: &out) }
    }
    for request in done { answer(request, .status, into: &out) }
  }
}

extension RecordBatch {
  /// The LSN of the first record, by which a late reply to an earlier request is recognized; zero if there is none.
  fileprivate var firstLSN: LSN {
    let first = bytes.withUnsafeBytes { try? RecordHeader.decode($0, at: range.lowerBound, verifying: false) }
    return first?.lsn ?? .zero
  }
}
