import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Copies a peer's pages to a segment whose missing records are no longer in that peer's log (protocol §9).
///
/// This is the receiving side, and `PageCopySource` is the sending side.
///
/// The *baseline* of a copy is the source's GC point, so the source's pages include every record at or below it. During
/// the copy, the source coalesces nothing above the baseline, so that the receiver can fetch the log from there on.
/// Some pages may already have been coalesced beyond the baseline; the receiver later skips each record whose LSN is
/// not above that of its page.
///
/// A request normally lists the pages that the segment already has, and the source omits a listed page unless it has a
/// version with a higher LSN. A copy that starts again, after a restart or with another source, therefore does not
/// transfer unchanged pages again.
///
/// If the source can neither read a page nor get it from its peers, it sends only the page's LSN. The receiver stores a
/// placeholder (`PageStore.stagePlaceholder`), and the copy continues. A placeholder replaces the receiver's older
/// version, from which a tail member's log could rebuild the page. A receiver that can abandon its copy therefore tries
/// that log first.
struct PageCopier: Sendable {
  /// The replies whose pages are not durable yet, at most one for each group; only the first reply is being staged.
  private var incoming: [IncomingBaseline] = []
  /// Groups that apply their own log before they request pages.
  private var coalescingForCopy: [ProtectionGroupID] = []
  /// Whether every peer accepts a request that lists this segment's pages, so that only pages that differ are copied.
  var comparesPages: Bool = true
  private var copyMeter: CopyMeter = CopyMeter()
  private(set) var baselinePagesInstalled: UInt64 = 0

  var hasIncoming: Bool { !incoming.isEmpty }
  var hasPagesToInstall: Bool { incoming.first?.isDone == false }
  /// The group whose received pages are being installed.
  var installingGroup: ProtectionGroupID? { incoming.first?.group }

  /// Begins a copy for the segment at index `i` if possible.
  ///
  /// No copy begins if the segment already has one in progress, the node's log has failed, or no member can be the
  /// source. A full segment is also subject to the node's limit of concurrent copies. A tail segment is exempt, because
  /// it requests only the baseline and no pages. If `source` is unsuitable, for example because it is this node, the
  /// next suitable member is used.
  mutating func hydrate(
    _ i: Int, from source: NodeID, now: Instant, _ state: inout ProtocolState, _ store: borrowing NodeStore,
    into out: inout [Outgoing]
  ) {
    guard state.segments[i].hydration == nil else { return noteAlternative(i, source, &state) }
    // The SCL is too low while an index has yet to be read, and a copy would discard what the segment has acknowledged.
    guard !state.segments[i].needsRebuild || state.segments[i].isHydrating else { return }
    if state.segments[i].isFormerMember(state.id), state.segments[i].wouldRiskLastPages { return }
    if let since = state.segments[i].prefersLogSince, state.segments[i].mayCatchUpFromTail,
      now.nanoseconds(since: since) < state.configuration.limits.tailLogWait
    {
      return
    }
    guard store.health.logFailure == nil,
      let suited = canServe(source, i, state) ? source : nextSource(i, after: source, state)
    else { return }
    copyMeter.add(now: now)
    guard state.segments[i].kind == .tail || canStartCopy(state) else { return }
    let start = mayCoalesceForCopy(i, now: now, state, store) ? state.segments[i].gcPoint : nil
    state.segments[i].hydration = Segment.Hydration(source: suited, coalescedThrough: start)
    guard start != nil else { return requestBaseline(i, now: now, &state, store, into: &out) }
    if !coalescingForCopy.contains(state.segments[i].group) { coalescingForCopy.append(state.segments[i].group) }
  }

  private func canStartCopy(_ state: ProtocolState) -> Bool {
    state.segments.count { $0.hydration?.lacksSource == false } < state.configuration.limits.copiesMax
  }

  /// Remembers a peer that is known to be up, in case the source of the current copy is not.
  func noteAlternative(_ i: Int, _ node: NodeID, _ state: inout ProtocolState) {
    if state.segments[i].hydration?.source != node, canServe(node, i, state) {
      state.segments[i].hydration?.alternative = node
    }
  }

  /// Returns whether a member can be the source for this segment; a full segment needs a full source.
  private func canServe(_ node: NodeID, _ i: Int, _ state: ProtocolState) -> Bool {
    guard node != state.id, let k = state.segments[i].configuration.index(of: node) else { return false }
    return state.segments[i].kind == .tail || state.segments[i].configuration.members[k].kind == .full
  }

  private func nextSource(_ i: Int, after node: NodeID, _ state: ProtocolState) -> NodeID? {
    let members = state.segments[i].configuration.members
    let start = state.segments[i].configuration.index(of: node) ?? 0
    for step in 1...members.count {
      let candidate = members[(start + step) % members.count].node
      if canServe(candidate, i, state) { return candidate }
    }
    return nil
  }

  /// Returns whether a possible source has already discarded records that this segment is missing.
  private func wantsBaseline(_ i: Int, _ state: ProtocolState) -> Bool {
    state.segments[i].peers.contains { $0.gcPoint > state.segments[i].scl && canServe($0.node, i, state) }
  }

  /// Abandons a copy, together with its pages that are not installed yet.
  mutating func endHydration(_ i: Int, _ state: inout ProtocolState) {
    let group = state.segments[i].group
    state.segments[i].hydration = nil
    discardIncoming(of: group)
  }
  mutating func discardIncoming(of group: ProtectionGroupID) { incoming.removeAll { $0.group == group } }

  mutating func tryAnotherSource(
    _ i: Int, now: Instant, _ state: inout ProtocolState, _ store: borrowing NodeStore, into out: inout [Outgoing]
  ) {
    guard let copy = state.segments[i].hydration, copy.coalescedThrough == nil else { return }
    endHydration(i, &state)
    // The copy continues with another source, even if no source has replied so far. If it ended here, a repeated
    // `catchUp` from a recovery could begin it again with the same unreachable source. If the copy is no longer needed,
    // `receiveBaseline` ends it at the first reply.
    guard store.health.logFailure == nil, let source = copy.alternative ?? nextSource(i, after: copy.source, state)
    else { return }
    state.segments[i].hydration = Segment.Hydration(source: source, lacksSource: !copy.isSourceBusy)
    requestBaseline(i, now: now, &state, store, into: &out)
  }

  /// Repeats a request that has timed out, and restarts a copy that was interrupted by a restart of the node.
  mutating func repeatHydration(
    _ i: Int, now: Instant, _ state: inout ProtocolState, _ store: borrowing NodeStore, into out: inout [Outgoing]
  ) {
    let group = state.segments[i].group
    guard let copy = state.segments[i].hydration else {
      if state.segments[i].isHydrating { hydrate(i, from: state.id, now: now, &state, store, into: &out) }
      return
    }
    guard let deadline = copy.deadline else {
      let isWaiting = copy.coalescedThrough != nil || incoming.contains { $0.group == group }
      if !isWaiting { requestBaseline(i, now: now, &state, store, into: &out) }
      return
    }
    guard deadline <= now else { return }
    if !copy.isSourceBusy { state.segments[i].pace.timedOut() }
    state.segments[i].hydration?.attempts += 1
    let isRestartCheap = comparesPages || copy.cursor == nil
    let most =
      isRestartCheap
      ? state.configuration.limits.baselineAttempts : state.configuration.limits.baselineAttemptsWithoutComparison
    if copy.attempts >= most || copy.isSourceBusy && isRestartCheap {
      tryAnotherSource(i, now: now, &state, store, into: &out)
    } else {
      requestBaseline(i, now: now, &state, store, into: &out)
    }
  }

  private func requestBaseline(
    _ i: Int, now: Instant, _ state: inout ProtocolState, _ store: borrowing NodeStore, into out: inout [Outgoing]
  ) {
    guard var copy = state.segments[i].hydration else { return }
    copy.deadline = state.segments[i].pace.send(now: now)
    copy.isSourceBusy = false
    state.segments[i].hydration = copy
    let limit = state.segments[i].kind == .tail ? 0 : UInt32(state.segments[i].pace.bytes)
    let held = limit == 0 ? nil : heldPages(i, copy, state, store)
    let request = Message.pullBaseline(cursor: copy.cursor, baseline: copy.baseline, limit: limit)
    out.append(
      Outgoing(to: .node(copy.source), bytes: request.encoded(state.envelope(state.segments[i].group), with: held)))
  }

  /// Lists the next pages that the segment has; nil if it has none, or if pages cannot be compared.
  ///
  /// Pages are not compared while a read point is pinned, because the list has only one LSN for each page, and the
  /// segment may also need older versions.
  ///
  /// Within fixed bounds, the list has twice as many pages as the last reply covered. A reply has a limited size, and
  /// covers more pages if it can omit their images. The list therefore grows while pages are unchanged, and it stays
  /// short while most pages differ.
  private func heldPages(
    _ i: Int, _ copy: Segment.Hydration, _ state: ProtocolState, _ store: borrowing NodeStore
  ) -> PageList? {
    let group = state.segments[i].group
    guard comparesPages, state.retention.pins.isEmpty, store.pages.pageCount(of: group) > 0 else { return nil }
    let count = min(
      max(state.configuration.pagesPerReply, 2 * copy.lastPageCount),
      state.configuration.pagesPerReply * state.configuration.limits.comparedPagesFactor)
    var listed: [PageID] = []
    store.pages.pages(of: group, after: copy.cursor, limit: count, into: &listed)
    var list = PageList(hasMore: listed.count == count)
    for page in listed {
      if let lsn = store.pages.version(group, page) { list.entries.append(PageList.Entry(page: page, lsn: lsn)) }
    }
    return list.entries.isEmpty ? nil : list
  }

  /// Accepts a reply of the source, and queues its pages for staging.
  ///
  /// - Returns: The index of the segment if its copy is complete.
  mutating func receiveBaseline(
    _ header: MessageHeader, baseline: LSN, _ batch: IncomingBaseline, bytes: Int, now: Instant,
    _ state: inout ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader, into out: inout [Outgoing]
  ) -> Int? {
    guard let i = state.index(of: header.group), var copy = state.segments[i].hydration,
      header.sender == .node(copy.source), copy.deadline != nil
    else { return nil }
    // Only the next part of this copy, or the first part of a copy with another baseline, is accepted. A page in the
    // reply's range that the reply neither contains nor lists as unchanged counts as discarded, so accepting a reply
    // for another position could delete valid pages.
    guard batch.cursor == (baseline == copy.baseline ? copy.cursor : nil) else { return nil }
    state.segments[i].pace.received(bytes: bytes, now: now)
    if !state.segments[i].isHydrating, baseline <= state.segments[i].scl {
      // The segment already has every record up to the baseline, for example because gossip has supplied them or the
      // source is empty. Another source is tried only if a peer has discarded records that this segment lacks. Without
      // that condition, two new, empty members would keep asking each other.
      if wantsBaseline(i, state) {
        tryAnotherSource(i, now: now, &state, store, into: &out)
        return nil
      }
      endHydration(i, &state)
      return nil
    }
    // A source with a later membership epoch may be the first sign that this segment has been removed.
    if state.segments[i].isFormerMember(state.id) || header.membershipEpoch > state.segments[i].configuration.epoch,
      state.segments[i].wouldRiskLastPages
    {
      endHydration(i, &state)
      return nil
    }
    // This reply has no pages, because the request was sent while this was a tail segment. The request will be
    // repeated, and will then ask for pages.
    if batch.next == .unlisted, state.segments[i].kind == .full { return nil }
    // With a baseline below its own GC point, this segment would need records that it has already discarded. The
    // request makes the source coalesce up to this segment's GC point, so the copy waits and asks again.
    guard baseline >= state.segments[i].gcPoint else {
      state.segments[i].hydration?.isSourceBusy = true
      return nil
    }
    // The copy starts from the first page with the first reply, and whenever the source changes its baseline.
    if baseline != copy.baseline {
      (copy.baseline, copy.cursor, copy.coveredBytes, copy.deferredDrops) = (baseline, nil, 0, [])
    }
    (copy.attempts, copy.deadline, copy.alternative, copy.lacksSource) = (0, nil, nil, false)
    copy.lastPageCount = batch.pages.count + batch.unchanged.count
    copy.coveredBytes += UInt64(copy.lastPageCount * store.pages.slotSize)
    copyMeter.add(received: bytes, covered: copy.lastPageCount * store.pages.slotSize, now: now)
    state.segments[i].hydration = copy
    (state.segments[i].pull, state.segments[i].pulled) = (nil, nil)
    if !state.segments[i].isHydrating {
      state.segments[i].isHydrating = true
      state.segments[i].canAbandonCopy = state.segments[i].kind == .full && state.segments[i].mayCatchUpFromTail
      reader.damages.forgetFetches(of: header.group)
      state.segments[i].chain.reset(to: state.segments[i].scl)
      state.segments[i].staged = state.segments[i].chain
      // `isHydrating` becomes durable before the first page does, because journal jobs have priority over page jobs.
      state.journalFacts(i, &store)
    }
    if state.segments[i].kind == .tail { return i }
    incoming.append(batch)
    if state.configuration.plantedBug == .dropUnchangedPage { incoming[incoming.count - 1].unchanged = [] }
    return nil
  }

  /// Stages as many of the received pages as fit in the next job.
  mutating func stageIncoming(_ state: inout ProtocolState, _ store: inout NodeStore, _ damages: inout DamageList) {
    guard incoming.first?.isDone == false, let i = state.index(of: incoming[0].group),
      let baseline = state.segments[i].hydration?.baseline
    else { return }
    let (pins, listed) = (state.retention.pins, state.configuration.pagesPerReply)
    if !incoming[0].hasDrops {
      guard incoming[0].findDrops(in: store, pins: pins, listed: listed) else { return }
      if !incoming[0].missing.isEmpty, state.segments[i].canAbandonCopy, state.segments[i].mayCatchUpFromTail,
        state.segments[i].prefersLogSince == nil
      {
        (incoming[0].isDeclined, incoming[0].isDone) = (true, true)
        return
      }
      scheduleDrops(i, &state, &store)
    }
    incoming[0].stage(into: &store, baseline: baseline, pins: pins, &damages)
  }

  /// Defers the removals of the reply that is being installed, or adds the deferred ones to it.
  private mutating func scheduleDrops(_ i: Int, _ state: inout ProtocolState, _ store: inout NodeStore) {
    if state.segments[i].canAbandonCopy, incoming[0].next != nil, !store.pages.isDiskNearlyFull {
      state.segments[i].hydration?.deferredDrops += incoming[0].drops
      incoming[0].drops = []
      return
    }
    incoming[0].drops += state.segments[i].hydration?.deferredDrops ?? []
    state.segments[i].hydration?.deferredDrops = []
    guard state.segments[i].canAbandonCopy, !incoming[0].drops.isEmpty else { return }
    // This becomes durable before the first removal does, because journal jobs have priority over page jobs.
    state.segments[i].canAbandonCopy = false
    state.journalFacts(i, &store)
  }

  mutating func jobEnded(succeeded: Bool) {
    let installed = incoming.isEmpty ? 0 : incoming[0].jobEnded(succeeded: succeeded)
    baselinePagesInstalled += UInt64(installed)
  }

  /// Requests the next pages once the last reply is durable.
  ///
  /// - Returns: The index of the segment if its copy is complete.
  mutating func continueHydration(
    now: Instant, _ state: inout ProtocolState, _ store: borrowing NodeStore, into out: inout [Outgoing]
  ) -> Int? {
    guard incoming.first?.isDone == true else { return nil }
    let batch = incoming.removeFirst()
    guard let i = state.index(of: batch.group), state.segments[i].hydration != nil else { return nil }
    if batch.isDeclined {
      // The next gossip of a member with the missing records returns the segment to its log.
      (state.segments[i].hydration, state.segments[i].prefersLogSince) = (nil, now)
      return nil
    }
    if !batch.isOutdated {
      guard let next = batch.next else { return i }
      state.segments[i].hydration?.cursor = next
    }
    requestBaseline(i, now: now, &state, store, into: &out)
    return nil
  }

  // MARK: Coalescing before a copy

  // A page copy compares stored pages, and then ignores the log below its baseline. A segment therefore first applies
  // the records that it already has, or it would fetch every page that they change. This step only saves traffic: the
  // copy is correct even if only some of the records have been applied.

  /// Whether a segment is waiting for its log to be coalesced before it requests pages.
  func hasLogToCoalesceForCopy(_ reader: PageReader) -> Bool {
    !coalescingForCopy.isEmpty && !reader.reads.isReading(for: .coalescingForCopy)
  }

  /// Whether a segment has records that it may apply to its pages now.
  private func mayCoalesceForCopy(
    _ i: Int, now: Instant, _ state: ProtocolState, _ store: borrowing NodeStore
  ) -> Bool {
    let segment = state.segments[i]
    return comparesPages && state.configuration.isCoalescing && state.retention.pins.isEmpty && segment.kind == .full
      && !segment.isHydrating && !segment.needsRebuild && state.isCurrent(segment.readPointEpoch, segment)
      && state.coalescePoint(i, now: now, store) > segment.gcPoint
  }

  /// Stages the next pages of the first waiting segment; the caller ensures that nothing else is staged.
  mutating func stageCoalescingForCopy(
    now: Instant, _ state: inout ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader,
    _ pageCoalescer: inout PageCoalescer
  ) {
    guard hasLogToCoalesceForCopy(reader), let group = coalescingForCopy.first else { return }
    guard let i = state.index(of: group), let after = state.segments[i].hydration?.coalescedThrough else {
      coalescingForCopy.removeFirst()
      return
    }
    var isFinished = !mayCoalesceForCopy(i, now: now, state, store)
    if !isFinished {
      reader.attempt(.coalescingForCopy, &store) { store, reader in
        isFinished = coalesceNextRecords(i, after: after, now: now, &state, &store, &reader, &pageCoalescer)
      }
    }
    guard isFinished else { return }
    coalescingForCopy.removeFirst()
    // The next tick sends the first request.
    state.segments[i].hydration?.coalescedThrough = nil
  }

  /// Stages the pages of the records that follow `after`; returns true if none are left or they cannot be read.
  ///
  /// `reader.isLacking` means that data must first be fetched from the disk, after which this call is repeated.
  private func coalesceNextRecords(
    _ i: Int, after: LSN, now: Instant, _ state: inout ProtocolState, _ store: inout NodeStore,
    _ reader: inout PageReader, _ pageCoalescer: inout PageCoalescer
  ) -> Bool {
    let (group, through) = (state.segments[i].group, state.coalescePoint(i, now: now, store))
    var records: [RecordEntry] = []
    do throws(StorageBackendError) {
      try store.log.records(
        of: group, after: max(after, state.segments[i].gcPoint), through: through,
        limit: state.configuration.limits.strayRecords, into: &records, from: &reader.reads.fetched)
    } catch { return !reader.isLacking }
    guard !reader.isLacking else { return false }
    var staged: Set<PageID> = []
    for record in records {
      if store.pages.version(group, record.page) ?? .zero < record.lsn, !staged.contains(record.page) {
        guard staged.count < state.configuration.limits.coalescePages * state.configuration.limits.urgentCoalesceFactor
        else { break }
        // No chunk is retired here, so a discarded page's records stay in the log. With `noChunk`, `coalescePage` hides
        // them with a tombstone.
        switch pageCoalescer.coalescePage(
          i, record.page, through: through, chunk: CoalescingPass.noChunk, mayBeWhole: false, state, &store, &reader)
        {
        case .done, .journalOnly: staged.insert(record.page)
        case .jobFull: return false
        case .failed: return !reader.isLacking
        }
      }
      if !reader.isLacking { state.segments[i].hydration?.coalescedThrough = record.lsn }
    }
    return records.isEmpty
  }

  // MARK: Progress

  /// Returns the last measurement, together with the groups whose page copies are unfinished now.
  func progress(_ state: ProtocolState) -> CopyProgress? {
    let groups = state.segments.filter(\.isHydrating).map(\.group.value)
    guard !groups.isEmpty else { return copyMeter.progress }
    var progress = copyMeter.progress ?? CopyProgress(copiedBytes: 0, remainingBytes: 1, bytesPerSecond: 0)
    progress.incompleteGroups = groups
    return progress
  }

  /// Counts log records from a peer, which the progress report includes.
  mutating func notePulled(bytes: Int, now: Instant) { copyMeter.add(received: bytes, covered: bytes, now: now) }

  /// Updates the progress report once a second while segments are catching up.
  mutating func tick(now: Instant, _ state: inout ProtocolState) {
    guard copyMeter.isDue(now: now) else { return }
    var remaining: UInt64 = 0
    for i in state.segments.indices { remaining += remainingBytes(i, &state) }
    copyMeter.sample(remaining: remaining, now: now)
  }

  /// Estimates what a segment has yet to compare or copy; zero if it is only as far behind as is normal under load.
  private func remainingBytes(_ i: Int, _ state: inout ProtocolState) -> UInt64 {
    let segment = state.segments[i]
    if segment.hydration != nil || segment.isHydrating || wantsBaseline(i, state) {
      let total = segment.peers.map(\.usedBytes).max() ?? 0
      return max(1, total - min(total, segment.hydration?.coveredBytes ?? 0))
    }
    guard let pulled = segment.pulled else { return 0 }
    let done = liveLSNs(after: pulled.from, through: segment.scl, state)
    let left = liveLSNs(after: segment.scl, through: segment.peers.map(\.scl).max() ?? .zero, state)
    let estimate = min(Double(left) / Double(max(1, done)) * Double(pulled.bytes), Double(state.configuration.logLimit))
    guard estimate < Double(state.configuration.limits.pullBytes) else { return UInt64(estimate) }
    state.segments[i].pulled = nil
    return 0
  }

  /// Counts the LSNs in a range that are not void.
  private func liveLSNs(after: LSN, through: LSN, _ state: ProtocolState) -> UInt64 {
    guard through > after else { return 0 }
    return state.truncation.ranges.reduce(through.value - after.value) { count, range in
      let (low, high) = (max(after, range.after), min(through, range.through))
      return high > low ? count - (high.value - low.value) : count
    }
  }
}
