import BorealisCore
import BorealisWire

// Configurations and retention (protocol §8, §12, the node's side).

extension StorageNode {
  mutating func receiveConfigure(
    _ header: MessageHeader, _ new: GroupConfiguration, into out: inout [Outgoing]
  ) {
    guard new.group == header.group, !new.group.isAhead else {
      counters.messagesMalformed += 1
      return
    }
    if index(of: new.group) == nil {
      guard new.index(of: id) != nil, segments.count < StorageNodeLimits.segmentsMax else {
        reject(header, .noSuchSegment, into: &out)
        return
      }
      // Held up for long: the group has gone on without this node since.
      if let later = departures.first(where: { $0.group == new.group }), !new.supersedes(later) {
        reject(header, .staleMembershipEpoch, configuration: later, into: &out)
        return
      }
      // A chunk that goes now took no account of the segment; the writer asks again.
      guard fold?.isRetiring != true else {
        reject(header, .busy, into: &out)
        return
      }
      create(new)
    } else {
      adopt(new, isWritersWord: true)
    }
    answer(header, .configured, into: &out)
  }

  /// Makes an empty segment.
  private mutating func create(_ new: GroupConfiguration) {
    let at = segments.firstIndex { $0.group > new.group } ?? segments.count
    let segment = Segment(
      configuration: new, node: id, base: .zero, gcPoint: .zero, requestTimeout: configuration.requestTimeout)
    segments.insert(segment, at: at)
    fold = nil  // which took no account of it
    // Records and pages of an earlier life here are as good as any.
    dropping.removeAll { $0 == new.group }
    droppedThrough = nil
    departures.removeAll { $0.group == new.group }
    store.log.recountChanges(of: new.group)
    segments[at].needsRebuild = true
    rebuildIfNeeded(at)
    // Those records wait for an index to be read. They may be of any epoch.
    if segments[at].needsRebuild { segments[at].oldestEpoch = VolumeEpoch(1) }
    journal(.configuration(new))
    journalFacts(at)
  }

  private mutating func drop(_ i: Int, for new: GroupConfiguration) {
    let group = segments[i].group
    departures.append(new)
    incoming.removeAll { $0.group == group }
    damages.all.removeAll { $0.group == group }
    segments.remove(at: i)
    dropping.append(group)
    if store.pages.pageCount(of: group.ahead) > 0 { dropping.append(group.ahead) }
  }

  /// Stages the removal of pages of segments that were dropped; their records go with the chunks that hold them.
  mutating func stageDropping() {
    guard let group = dropping.first, index(of: group) == nil, !store.pages.hasStaged else { return }
    var listed: [PageID] = []
    store.pages.pages(of: group, after: droppedThrough, limit: StorageNodeLimits.coalescePages, into: &listed)
    for page in listed {
      guard store.stageDrop(group, page) else { return }
      droppedThrough = page
    }
    guard listed.isEmpty else { return }
    droppedThrough = nil
    // What a job that failed was to remove is still there: once more from the first page.
    if store.pages.pageCount(of: group) == 0 { dropping.removeFirst() }
  }

  /// Adopts a configuration that supersedes the segment's.
  ///
  /// One that leaves this node out, and that is not a transition any more, ends the segment: only then is everything
  /// that it held held by its successor (P18 §4.1).
  ///
  /// A member of a coming rule does not go on the word of an earlier writer than the one whose epoch it has promised,
  /// except from that one's mouth: what an earlier writer proposed and did not decide turns up at any time, and the
  /// present one may count on what it was told here.
  mutating func adopt(_ new: GroupConfiguration, isWritersWord: Bool = false) {
    guard let i = index(of: new.group), new.supersedes(segments[i].configuration) else { return }
    if new.index(of: id) == nil, new.pending == nil {
      if new.proposedBy < volumeEpoch, !isWritersWord, segments[i].isComing(id) { return }
      if waitsForItsZone(i, leftOutBy: new) { return }
      journal(.segmentRemoved(new.group, by: new))
      drop(i, for: new)
      return
    }
    let wasTail = segments[i].kind == .tail
    if let index = new.index(of: id), new.members[index].kind != segments[i].kind, let current = fold,
      current.points.contains(where: { $0.group == new.group })
    {
      // A fold was planned for a segment of the other kind: it has left out the pages of a tail segment. Where its
      // chunk is going already, the configuration has to wait; whoever sent it sends it again.
      if current.isRetiring { return }
      fold = nil
    }
    segments[i].adopt(new, node: id)
    journal(.configuration(new))
    // A configuration that leaves this node out does not say which kind it is: where it comes back as a full member
    // after a restart, it must know that it has no pages. (Found by seed 20559.)
    if new.index(of: id) == nil { journalFacts(i) }
    if wasTail, segments[i].kind == .full {
      becomeFull(i)
      store.log.recountChanges(of: new.group)
    }
  }

  /// Whether a segment ignores a configuration that has given up its zone, because repair will add the zone again.
  ///
  /// The segment keeps its data and its old configuration, and catches up through gossip in the meantime. This is as
  /// safe as the loss of the message that carried the configuration.
  private mutating func waitsForItsZone(_ i: Int, leftOutBy new: GroupConfiguration) -> Bool {
    let old = segments[i].configuration
    guard let own = old.index(of: id), !new.members.contains(where: { $0.zone == old.members[own].zone }),
      store.log.fullness < StorageNodeLimits.lostZoneLogFullness
    else { return false }
    let since = segments[i].leftOutAt ?? lastTick
    segments[i].leftOutAt = since
    return lastTick.nanoseconds(since: since) < configuration.lostZoneRetention
  }

  /// A tail segment is to keep pages from now on.
  ///
  /// Those that the records it has given up went into it must copy from a full member first; what it still holds above
  /// it may fold by itself. SCL stays, but is not said to those who ask for it until the copy has ended: see `give`.
  private mutating func becomeFull(_ i: Int) {
    guard segments[i].gcPoint > .zero else { return }
    endHydration(i)
    segments[i].pull = nil
    segments[i].isHydrating = true
    segments[i].chain.reset(to: segments[i].scl)
    segments[i].staged = segments[i].chain
    // With the configuration, both or neither: a restart begins the copy again.
    journalFacts(i)
  }

  mutating func receiveRetain(_ header: MessageHeader, _ new: Retention, into out: inout [Outgoing]) {
    guard index(of: header.group) != nil else {
      reject(header, .noSuchSegment, into: &out)
      return
    }
    adopt(new)
    answer(header, .retained, into: &out)
  }

  /// Adopts a retention that supersedes the one held.
  mutating func adopt(_ new: Retention) {
    guard new.supersedes(retention) else { return }
    retention = new
    journal(.retention(new))
    for i in segments.indices { segments[i].restartGossip() }
  }
}
