import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Page copies, for a segment whose missing records are no longer in any peer's log (protocol §9). This file has the
// receiving side, and `StorageNode+BaselineSource` has the sending side.
//
// The *baseline* of a copy is the source's GC point, so the source's pages include every record at or below it. During
// the copy, the source coalesces nothing above the baseline, so that the receiver can fetch the log from there on. Some
// pages may already have been coalesced beyond the baseline; the records that they include are skipped by LSN.
//
// Each request lists the pages that the segment already has, and the source omits those whose LSN is not higher there.
// A copy that starts again, after a restart or with another source, therefore transfers no page twice.

extension StorageNode {
  /// Begins a copy, unless one is in progress or the node has reached its limit of concurrent copies.
  mutating func hydrate(_ i: Int, from source: NodeID, now: Instant, into out: inout [Outgoing]) {
    guard segments[i].hydration == nil else { return noteAlternative(i, source) }
    guard logFailure == nil, let suited = canServe(source, i) ? source : nextSource(i, after: source) else { return }
    copyMeter.add(now: now)
    guard segments[i].kind == .tail || canStartCopy else { return }
    let start = mayCoalesceForCopy(i, now: now) ? segments[i].gcPoint : nil
    segments[i].hydration = Segment.Hydration(source: suited, coalescedThrough: start)
    guard start != nil else { return requestBaseline(i, now: now, into: &out) }
    if !coalescingForCopy.contains(segments[i].group) { coalescingForCopy.append(segments[i].group) }
  }

  private var canStartCopy: Bool {
    segments.count { $0.hydration?.lacksSource == false } < StorageNodeLimits.copiesMax
  }

  /// Remembers a peer that is known to be up, in case the source of the current copy is not.
  mutating func noteAlternative(_ i: Int, _ node: NodeID) {
    if segments[i].hydration?.source != node, canServe(node, i) { segments[i].hydration?.alternative = node }
  }

  /// Returns whether a member can be the source for this segment; a full segment needs a full source.
  private func canServe(_ node: NodeID, _ i: Int) -> Bool {
    guard node != id, let k = segments[i].configuration.index(of: node) else { return false }
    return segments[i].kind == .tail || segments[i].configuration.members[k].kind == .full
  }

  private func nextSource(_ i: Int, after node: NodeID) -> NodeID? {
    let members = segments[i].configuration.members
    let start = segments[i].configuration.index(of: node) ?? 0
    for step in 1...members.count {
      let candidate = members[(start + step) % members.count].node
      if canServe(candidate, i) { return candidate }
    }
    return nil
  }

  /// Returns whether a possible source has already discarded records that this segment is missing.
  func wantsBaseline(_ i: Int) -> Bool {
    segments[i].peers.contains { $0.gcPoint > segments[i].scl && canServe($0.node, i) }
  }

  /// Abandons a copy, together with its pages that are not installed yet.
  mutating func endHydration(_ i: Int) {
    let group = segments[i].group
    segments[i].hydration = nil
    incoming.removeAll { $0.group == group }
  }

  mutating func tryAnotherSource(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    guard let copy = segments[i].hydration, copy.coalescedThrough == nil else { return }
    endHydration(i)
    // This also applies before the first reply, because a recovery may name an unreachable source again. If the copy is
    // no longer needed, the first reply ends it.
    guard logFailure == nil, let source = copy.alternative ?? nextSource(i, after: copy.source) else { return }
    segments[i].hydration = Segment.Hydration(source: source, lacksSource: !copy.isSourceBusy)
    requestBaseline(i, now: now, into: &out)
  }

  /// Repeats a request that has timed out, and restarts a copy that was interrupted by a restart of the node.
  mutating func repeatHydration(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    let group = segments[i].group
    if incoming.first?.group == group { continueHydration(now: now, into: &out) }
    guard let copy = segments[i].hydration else {
      if segments[i].isHydrating { hydrate(i, from: id, now: now, into: &out) }
      return
    }
    guard let deadline = copy.deadline else {
      let isWaiting = copy.coalescedThrough != nil || incoming.contains { $0.group == group }
      if !isWaiting { requestBaseline(i, now: now, into: &out) }
      return
    }
    guard deadline <= now else { return }
    if !copy.isSourceBusy { segments[i].pace.timedOut() }
    segments[i].hydration?.attempts += 1
    let isRestartCheap = comparesPages || copy.cursor == nil
    let most = isRestartCheap ? StorageNodeLimits.baselineAttempts : StorageNodeLimits.baselineAttemptsWithoutComparison
    if copy.attempts >= most || copy.isSourceBusy && isRestartCheap {
      tryAnotherSource(i, now: now, into: &out)
    } else {
      requestBaseline(i, now: now, into: &out)
    }
  }

  private mutating func requestBaseline(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    guard var copy = segments[i].hydration else { return }
    copy.deadline = segments[i].pace.send(now: now)
    copy.isSourceBusy = false
    segments[i].hydration = copy
    let limit = segments[i].kind == .tail ? 0 : UInt32(segments[i].pace.bytes)
    let held = limit == 0 ? nil : heldPages(i, copy)
    let request = Message.pullBaseline(cursor: copy.cursor, baseline: copy.baseline, limit: limit)
    out.append(Outgoing(to: .node(copy.source), bytes: request.encoded(envelope(segments[i].group), with: held)))
  }

  /// Lists the next pages that the segment has; nil if it has none, or if pages cannot be compared.
  ///
  /// The list is twice as long as the last reply, so it stays short while most pages differ.
  private func heldPages(_ i: Int, _ copy: Segment.Hydration) -> PageList? {
    let group = segments[i].group
    guard comparesPages, retention.pins.isEmpty, store.pages.pageCount(of: group) > 0 else { return nil }
    let count = min(max(baselinePages, 2 * copy.lastPageCount), baselinePages * StorageNodeLimits.comparedPagesFactor)
    var listed: [PageID] = []
    store.pages.pages(of: group, after: copy.cursor, limit: count, into: &listed)
    var list = PageList(hasMore: listed.count == count)
    for page in listed {
      if let lsn = store.pages.version(group, page) { list.entries.append(PageList.Entry(page: page, lsn: lsn)) }
    }
    return list.entries.isEmpty ? nil : list
  }

  mutating func receiveBaseline(
    _ header: MessageHeader, baseline: LSN, _ batch: IncomingBaseline, bytes: Int, now: Instant,
    into out: inout [Outgoing]
  ) {
    guard let i = index(of: header.group), var copy = segments[i].hydration, header.sender == .node(copy.source),
      copy.deadline != nil
    else { return }
    // Only the next part of this copy, or the first part of a copy with another baseline, is accepted. With a delayed
    // reply, the pages before it would be mistaken for discarded ones.
    guard batch.cursor == (baseline == copy.baseline ? copy.cursor : nil) else { return }
    segments[i].pace.received(bytes: bytes, now: now)
    if !segments[i].isHydrating, baseline <= segments[i].scl {
      // Gossip has already closed the gap, or the source has no data either. The copy ends unless another peer's pages
      // are needed, so that two new members do not keep asking each other.
      if wantsBaseline(i) { return tryAnotherSource(i, now: now, into: &out) }
      return endHydration(i)
    }
    // The request was sent while this was a tail segment. When it is repeated, it will ask for pages.
    if batch.next == .unlisted, segments[i].kind == .full { return }
    // The records between that baseline and this segment's gcPoint are gone here. The source now coalesces them.
    guard baseline >= segments[i].gcPoint else {
      segments[i].hydration?.isSourceBusy = true
      return
    }
    // The copy starts from the first page with the first reply, and whenever the source changes its baseline.
    if baseline != copy.baseline { (copy.baseline, copy.cursor, copy.coveredBytes) = (baseline, nil, 0) }
    (copy.attempts, copy.deadline, copy.alternative, copy.lacksSource) = (0, nil, nil, false)
    copy.lastPageCount = batch.pages.count + batch.unchanged.count
    copy.coveredBytes += UInt64(copy.lastPageCount * store.pages.slotSize)
    copyMeter.add(received: bytes, covered: copy.lastPageCount * store.pages.slotSize, now: now)
    segments[i].hydration = copy
    (segments[i].pull, segments[i].pulled) = (nil, nil)
    if !segments[i].isHydrating {
      segments[i].isHydrating = true
      damages.forgetFetches(of: header.group)
      segments[i].chain.reset(to: segments[i].scl)
      segments[i].staged = segments[i].chain
      // The flag becomes durable before the first page does, because journal jobs have priority over page jobs.
      journalFacts(i)
    }
    if segments[i].kind == .tail { return finishHydration(i, now: now, into: &out) }
    incoming.append(batch)
    if configuration.plantedBug == .dropUnchangedPage { incoming[incoming.count - 1].unchanged = [] }
  }

  /// Stages as many of the received pages as fit in the next job.
  mutating func stageIncoming() {
    guard incoming.first?.isDone == false, let i = index(of: incoming[0].group),
      let baseline = segments[i].hydration?.baseline
    else { return }
    let (pins, listed) = (retention.pins, baselinePages)
    incoming[0].stage(into: &store, baseline: baseline, pins: pins, listed: listed)
  }

  /// Requests the next pages, or finishes the copy, once the last reply is durable.
  mutating func continueHydration(now: Instant, into out: inout [Outgoing]) {
    guard incoming.first?.isDone == true else { return }
    let batch = incoming.removeFirst()
    guard let i = index(of: batch.group), segments[i].hydration != nil else { return }
    if !batch.isOutdated {
      guard let next = batch.next else { return finishHydration(i, now: now, into: &out) }
      segments[i].hydration?.cursor = next
    }
    requestBaseline(i, now: now, into: &out)
  }

  private mutating func finishHydration(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    guard let copy = segments[i].hydration else { return }
    segments[i].hydration = nil
    segments[i].isHydrating = false
    segments[i].gcPoint = copy.baseline
    // The SCL can be above the baseline if a tail segment has become a full one, and its log remains valid.
    segments[i].chain.reset(to: max(copy.baseline, segments[i].scl))
    segments[i].staged = segments[i].chain
    segments[i].needsRebuild = true
    counters.baselinesFinished += 1
    rebuildIfNeeded(i)
    journalFacts(i)
    advanced(i, now: now, into: &out)
    ack(i, into: &out)
    if let peer = segments[i].peers.first(where: { $0.node == copy.source }), peer.scl > segments[i].scl {
      pull(i, from: copy.source, through: peer.scl, now: now, into: &out)
    }
  }
}
