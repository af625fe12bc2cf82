import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Copies of pages, for a segment whose missing records are no longer in any peer's log (protocol §9). Here is the
// side that copies; the one that gives is in `StorageNode+BaselineSource`.
//
// The source's baseline is its gcPoint: every record at or below is in its pages. While it is copied the source folds
// nothing above it, so that the copy finds the log from there on. Pages that were folded further before that are
// newer than the baseline; records that they hold already are skipped by LSN.

extension StorageNode {
  /// Begins a copy, unless one is under way.
  mutating func hydrate(_ i: Int, from source: NodeID, now: Instant, into out: inout [Outgoing]) {
    guard segments[i].hydration == nil, diskTrouble == nil else { return }
    guard let suited = canServe(source, i) ? source : nextSource(i, after: source) else { return }
    segments[i].hydration = Segment.Hydration(source: suited, baseline: .zero, cursor: nil, deadline: now)
    requestBaseline(i, now: now, into: &out)
  }

  /// Whether a member can give this segment what it needs: pages, if it keeps pages.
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

  /// Whether a member that can serve it has given up records that are missing here.
  private func wantsBaseline(_ i: Int) -> Bool {
    segments[i].peers.contains { $0.gcPoint > segments[i].scl && canServe($0.node, i) }
  }

  mutating func tryAnotherSource(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    let last = segments[i].hydration?.source ?? id
    segments[i].hydration = nil
    if incoming?.group == segments[i].group { incoming = nil }
    // Also before the first answer: whoever named the dead source will name it again. Where the copy is not wanted any
    // more, the first answer ends it.
    guard let source = nextSource(i, after: last) else { return }
    hydrate(i, from: source, now: now, into: &out)
  }

  /// Repeats a request that was lost; begins a copy again that a restart broke off.
  mutating func repeatHydration(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    if incoming?.group == segments[i].group { continueHydration(now: now, into: &out) }
    guard let copy = segments[i].hydration else {
      if segments[i].isHydrating { tryAnotherSource(i, now: now, into: &out) }
      return
    }
    guard copy.deadline <= now else { return }
    segments[i].hydration?.attempts += 1
    if copy.attempts >= StorageNodeLimits.baselineAttempts {
      tryAnotherSource(i, now: now, into: &out)
    } else {
      requestBaseline(i, now: now, into: &out)
    }
  }

  private mutating func requestBaseline(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    guard var copy = segments[i].hydration else { return }
    copy.deadline = now.advanced(byNanoseconds: configuration.requestTimeout)
    segments[i].hydration = copy
    let limit = segments[i].kind == .tail ? 0 : UInt32(StorageNodeLimits.baselineBytes)
    send(
      .pullBaseline(cursor: copy.cursor, baseline: copy.baseline, limit: limit), to: .node(copy.source),
      group: segments[i].group, into: &out)
  }

  mutating func receiveBaseline(
    _ header: MessageHeader, baseline: LSN, after: PageID?, pages: [PageVersion], next: PageID?, now: Instant,
    into out: inout [Outgoing]
  ) {
    guard let i = index(of: header.group), var copy = segments[i].hydration, header.sender == .node(copy.source)
    else { return }
    guard incoming == nil else {
      // Another group's pages are in the way. The source is not silent, so that the copy goes on from where it is.
      segments[i].hydration?.attempts = 0
      return
    }
    // Only the part that comes next will do, or the first one of another baseline: of one that was held up the pages
    // before it would be taken for discarded.
    guard after == (baseline == copy.baseline ? copy.cursor : nil) else { return }
    if !segments[i].isHydrating, baseline <= segments[i].scl {
      // Gossip was faster; or the source has nothing either, and another one is asked. (Found by seed 90309: two new
      // members asked each other for ever, and a third that was lost.)
      return wantsBaseline(i) ? tryAnotherSource(i, now: now, into: &out) : (segments[i].hydration = nil)
    }
    // Asked for as a tail segment, which it no longer is: the pages are asked for when this request is repeated.
    if next == .unlisted, segments[i].kind == .full { return }
    // Below our own gcPoint: its pages say nothing of the records between, which are gone here.
    if baseline < segments[i].gcPoint { return tryAnotherSource(i, now: now, into: &out) }
    if baseline != copy.baseline {
      // The first answer, or the source began anew: so do we.
      copy.baseline = baseline
      copy.cursor = nil
    }
    copy.attempts = 0
    copy.deadline = .init(nanoseconds: .max)
    segments[i].hydration = copy
    segments[i].pull = nil
    if !segments[i].isHydrating {
      segments[i].isHydrating = true
      damages.forgetFetches(of: header.group)
      segments[i].chain.reset(to: segments[i].scl)
      segments[i].staged = segments[i].chain
      // Durable before the first page is: facts go before pages.
      journalFacts(i)
    }
    if segments[i].kind == .tail { return finishHydration(i, now: now, into: &out) }
    incoming = IncomingBaseline(group: header.group, pages: pages, cursor: copy.cursor, next: next)
  }

  /// Stages what there is room for of the pages that came from a peer.
  mutating func stageIncoming() {
    guard incoming?.isDone == false, let group = incoming?.group, let i = index(of: group),
      let baseline = segments[i].hydration?.baseline
    else { return }
    let (pins, listed) = (retention.pins, baselinePages)
    incoming?.stage(into: &store, baseline: baseline, pins: pins, listed: listed)
  }

  /// Goes on with the copy when what came is durable.
  mutating func continueHydration(now: Instant, into out: inout [Outgoing]) {
    guard let batch = incoming, batch.isDone else { return }
    incoming = nil
    guard let i = index(of: batch.group), segments[i].hydration != nil else { return }
    guard let next = batch.next else { return finishHydration(i, now: now, into: &out) }
    segments[i].hydration?.cursor = next
    requestBaseline(i, now: now, into: &out)
  }

  private mutating func finishHydration(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    guard let copy = segments[i].hydration else { return }
    segments[i].hydration = nil
    segments[i].isHydrating = false
    segments[i].gcPoint = copy.baseline
    // (Above the baseline already where a tail segment has become a full one: its log goes on from there.)
    segments[i].chain.reset(to: max(copy.baseline, segments[i].scl))
    segments[i].staged = segments[i].chain
    segments[i].needsRebuild = true
    store.pages.endListing(of: segments[i].group)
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
