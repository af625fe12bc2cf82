import BorealisCore
import BorealisStorageBackend
import BorealisWire

// The members of a group exchange their status and fetch missing records from each other (protocol §9).

extension StorageNode {
  /// Sends this segment's status to the next peer of its configuration.
  mutating func gossip(_ i: Int, isQuestion: Bool = false, into out: inout [Outgoing]) {
    let count = segments[i].peers.count
    for _ in 0..<count {
      let cursor = segments[i].gossipCursor
      segments[i].gossipCursor = (cursor + 1) % count
      let peer = segments[i].peers[cursor].node
      if peer == id { continue }
      if isQuestion { return askForGossip(i, of: peer, into: &out) }
      counters.gossipSent += 1
      send(gossipMessage(segments[i]), to: .node(peer), group: segments[i].group, into: &out)
      return
    }
  }

  /// Sends this segment's status to a peer, and asks for the peer's.
  ///
  /// The question is a membership epoch of 0 in the envelope. Nodes of release 0.2.0 ignore that field of a gossip
  /// message, and need no question because they never stop gossiping.
  mutating func askForGossip(_ i: Int, of peer: NodeID, into out: inout [Outgoing]) {
    var header = envelope(segments[i].group)
    header.membershipEpoch = .zero
    counters.gossipSent += 1
    out.append(Outgoing(to: .node(peer), bytes: gossipMessage(segments[i]).encoded(header)))
  }

  private func gossipMessage(_ segment: Segment) -> Message {
    .gossip(status(of: segment), truncation, configuration: segment.configuration, retention: retention)
  }

  mutating func receiveGossip(
    _ header: MessageHeader, _ peer: SegmentStatus, _ list: TruncationList, configuration: GroupConfiguration,
    retention peerRetention: Retention, now: Instant, into out: inout [Outgoing]
  ) {
    guard let source = header.sender.node, source != id, configuration.group == header.group else { return }
    // A list from before the last recovery that queried this node may belong to an attempt that this recovery has not
    // seen and will supersede. It must not void records that were reported to the recovery.
    if list.epoch > truncation.epoch, list.epoch >= sampledEpoch { adopt(list) }
    guard unsavedLostCommits == nil else { return }
    adopt(configuration)
    adopt(peerRetention)
    guard let i = index(of: header.group) else { return }
    let (known, readPoint) = (segments[i].peers, segments[i].minReadPoint)
    segments[i].recordStatus(from: source, peer)
    if peer.truncationEpoch == truncation.epoch {
      learn(vdl: peer.knownVDL)
      if header.volumeEpoch == volumeEpoch, isCurrent(volumeEpoch, segments[i]) {
        segments[i].raise(minReadPoint: peer.minReadPoint, of: volumeEpoch)
      }
    }
    let isPeerBehind =
      peer.truncationEpoch < truncation.epoch || header.volumeEpoch < volumeEpoch
      || segments[i].configuration.supersedes(configuration) || retention.supersedes(peerRetention)
      || (peer.scl < segments[i].scl && peer.truncationEpoch == truncation.epoch)
    let agrees =
      !isPeerBehind && peer.scl == segments[i].scl && peer.truncationEpoch == truncation.epoch
      && header.opening == opening && !configuration.supersedes(segments[i].configuration)
    if let k = segments[i].configuration.index(of: source) { segments[i].peers[k].agrees = agrees }
    if !agrees || segments[i].peers != known || segments[i].minReadPoint != readPoint { activity.needsTick = true }
    // The peer replies to every older configuration, so a segment that has kept one must not reply in turn.
    if isPeerBehind && !configuration.supersedes(segments[i].configuration) || header.membershipEpoch == .zero {
      send(gossipMessage(segments[i]), to: header.sender, group: header.group, into: &out)
    }
    // SCLs can be compared only between segments that agree on what is void.
    if peer.truncationEpoch == truncation.epoch, peer.scl > segments[i].scl {
      let stalled = now.nanoseconds(since: segments[i].advancedAt) >= self.configuration.pullDelay
      if peer.gcPoint > segments[i].scl {
        hydrate(i, from: source, now: now, into: &out)
      } else if stalled {
        pull(i, from: source, through: peer.scl, now: now, into: &out)
      }
    }
  }

  /// Requests the records above the SCL from a peer, unless a request is outstanding.
  mutating func pull(_ i: Int, from source: NodeID, through: LSN, now: Instant, into out: inout [Outgoing]) {
    guard !segments[i].isHydrating, through > segments[i].scl, logFailure == nil else { return }
    expirePull(i, now: now)
    guard segments[i].pull == nil else { return }
    let deadline = segments[i].pace.send(now: now)
    segments[i].pull = Segment.Pull(source: source, after: segments[i].scl, through: through, deadline: deadline)
    // A reply that exceeds `stagedLimit` would be dropped and requested again forever.
    let limit = UInt32(min(segments[i].pace.bytes, StorageNodeLimits.pullBytes, configuration.stagedLimit / 2))
    send(
      .pull(after: segments[i].scl, through: through, limit: limit), to: .node(source), group: segments[i].group,
      into: &out)
  }

  /// Abandons a request for records that has not advanced the SCL by its deadline.
  private mutating func expirePull(_ i: Int, now: Instant) {
    guard let pull = segments[i].pull, pull.deadline <= now else { return }
    segments[i].pull = nil
    if !pull.isAnswered { segments[i].pace.timedOut() }
    // A recovery that still waits names another source. One that has finished asks no more, and its source must not
    // keep the segment from fetching records elsewhere.
    segments[i].catchUps.removeAll { $0.source == pull.source }
  }

  /// Sends records of `(after, through]` that are linked and durable here.
  mutating func receivePull(
    _ header: MessageHeader, after: LSN, through: LSN, limit: UInt32, into out: inout [Outgoing]
  ) {
    guard let i = index(of: header.group) else {
      reject(header, .noSuchSegment, into: &out)
      return
    }
    guard after >= segments[i].gcPoint else {
      reject(header, .belowGCPoint, into: &out)
      return
    }
    let hides = configuration.plantedBug != .gossipResurrectsVoid
    entries.removeAll(keepingCapacity: true)
    do throws(StorageBackendError) {
      try store.log.records(
        of: header.group, after: after, through: min(through, segments[i].scl), limit: StorageNodeLimits.pullRecords,
        into: &entries, from: &fetched)
    } catch {
      return reject(header, .diskFailed, into: &out)
    }
    guard !fetched.isLacking else { return }
    if hides { entries.removeAll { truncation.isVoid($0.lsn) } }
    guard let first = entries.first else { return }
    if first.previousInGroup > after, hides {
      // The earlier records were coalesced and retired, but the node crashed before it journaled the GC point.
      segments[i].gcPoint = max(segments[i].gcPoint, first.previousInGroup)
      return reject(header, .belowGCPoint, into: &out)
    }
    var linked = 1
    while linked < entries.count, entries[linked].previousInGroup == entries[linked - 1].lsn || !hides { linked += 1 }
    var bytes = Message.begin(
      kind: Message.recordsKind, envelope(header.group), capacity: min(Int(limit), linked * Int(first.length)))
    bytes.append(knownVDL)
    let empty = bytes.count
    var left = min(Int(limit), StorageNodeLimits.pullBytes)
    for k in 0..<linked where left > 0 {
      guard readRecord(entries[k]) else {
        if k == 0 { return reject(header, .damaged, into: &out) }
        break
      }
      bytes += record
      left -= Int(entries[k].length)
    }
    guard !fetched.isLacking else { return }
    counters.bytesToPeers += UInt64(bytes.count - empty)
    Message.seal(&bytes)
    out.append(Outgoing(to: header.sender, bytes: bytes))
  }

  /// Stages records from a peer.
  ///
  /// They are not subject to fencing, because a node has already accepted each of them under its own epoch.
  mutating func receiveRecords(
    _ header: MessageHeader, vdl: LSN, _ batch: RecordBatch, now: Instant, into out: inout [Outgoing]
  ) {
    guard let i = index(of: header.group), logFailure == nil else { return }
    // Without the latest list, the peer's VDL could be that of a recovery that is being superseded.
    if header.volumeEpoch == volumeEpoch, truncation.epoch >= volumeEpoch { learn(vdl: vdl) }
    if let pull = segments[i].pull, !pull.isAnswered, batch.firstLSN > pull.after {
      let (count, pulled) = (batch.range.count, segments[i].pulled ?? (from: pull.after, bytes: 0))
      segments[i].pace.received(bytes: count, now: now)
      segments[i].pull?.isAnswered = true
      segments[i].pull?.deadline = now.advanced(byNanoseconds: configuration.requestTimeout)
      segments[i].pulled = (pulled.from, pulled.bytes + UInt64(count))
      copyMeter.add(received: count, covered: count, now: now)
    }
    guard hasRoom(for: batch.range.count) else { return }
    _ = stage(i, batch, epoch: nil)
  }

  mutating func receiveReject(
    _ header: MessageHeader, _ reason: RejectReason, configuration: GroupConfiguration?, now: Instant,
    into out: inout [Outgoing]
  ) {
    guard let i = index(of: header.group), let source = header.sender.node else { return }
    switch reason {
    case .belowGCPoint:
      refusedRepair(header.group)
      guard segments[i].pull?.source == source else { return }
      segments[i].pull = nil
      hydrate(i, from: source, now: now, into: &out)
    case .noSuchSegment, .tailSegment, .notComplete, .damaged, .readPointTooOld:
      if segments[i].pull?.source == source { segments[i].pull = nil }
      if segments[i].hydration?.source == source { tryAnotherSource(i, now: now, into: &out) }
    case .staleMembershipEpoch:
      if let configuration { adopt(configuration) }
    case .busy:
      if segments[i].hydration?.source == source { segments[i].hydration?.isSourceBusy = true }
    case .staleVolumeEpoch, .diskFull, .diskFailed: break
    }
  }

  /// Repeats a segment's requests that have timed out, and resumes its deferred work.
  mutating func repeatRequests(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    rebuildIfNeeded(i)
    if !segments[i].holds.isEmpty { segments[i].holds.removeAll { $0.deadline <= now } }
    expirePull(i, now: now)
    if segments[i].pull == nil, let waiter = segments[i].catchUps.first {
      pull(i, from: waiter.source, through: waiter.target, now: now, into: &out)
    }
    repeatHydration(i, now: now, into: &out)
  }

  /// Handles a writer's or a recovery's request to fetch records from `source` until the SCL reaches `target`.
  mutating func receiveCatchUp(
    _ header: MessageHeader, target: LSN, source: NodeID, now: Instant, into out: inout [Outgoing]
  ) {
    guard let i = index(of: header.group) else {
      reject(header, .noSuchSegment, into: &out)
      return
    }
    if segments[i].scl >= target, !segments[i].isHydrating {
      answer(header, .status, into: &out)
      return
    }
    guard source != id else { return }
    noteAlternative(i, source)
    segments[i].catchUps.removeAll { $0.request.sender == header.sender }
    if segments[i].catchUps.count >= StorageNodeLimits.catchUpsMax { segments[i].catchUps.removeFirst() }
    segments[i].catchUps.append(Segment.CatchUp(target: target, source: source, request: header))
    pull(i, from: source, through: target, now: now, into: &out)
  }

  /// Answers the catch-up requests that the SCL now satisfies, and requests the remaining records.
  mutating func advanced(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    let scl = segments[i].scl
    // A flush of records above a gap leaves the SCL unchanged, and does not count as progress.
    if segments[i].advancedTo != scl {
      segments[i].advancedTo = scl
      segments[i].advancedAt = now
    }
    var done: [MessageHeader] = []
    segments[i].catchUps.removeAll { waiter in
      if waiter.target <= scl { done.append(waiter.request) }
      return waiter.target <= scl
    }
    // Neither a flush of the writer's newer records nor a flush of a part of the reply may repeat the request.
    if let pull = segments[i].pull, pull.after != scl, scl >= min(segments[i].staged.scl, pull.through) {
      segments[i].pull = nil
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
