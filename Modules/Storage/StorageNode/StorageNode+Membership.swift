import BorealisCore
import BorealisWire

// The node's handling of group configurations and retention settings (protocol §8 and §12).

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
      // This is a delayed message, and a later configuration has removed this node from the group.
      if let later = departures.first(where: { $0.group == new.group }), !new.supersedes(later) {
        reject(header, .staleMembershipEpoch, configuration: later, into: &out)
        return
      }
      // The chunk that is being retired was coalesced without regard to this segment. The writer will retry.
      guard coalescingPass?.isRetiring != true else {
        reject(header, .busy, into: &out)
        return
      }
      create(new)
    } else {
      adopt(new, isFromWriter: true)
    }
    answer(header, .configured, into: &out)
  }

  /// Creates an empty segment.
  private mutating func create(_ new: GroupConfiguration) {
    let at = segments.firstIndex { $0.group > new.group } ?? segments.count
    let segment = Segment(
      configuration: new, node: id, base: .zero, gcPoint: .zero, requestTimeout: configuration.requestTimeout)
    segments.insert(segment, at: at)
    coalescingPass = nil  // The coalescing pass was planned without this segment.
    // Any records and pages that remain from an earlier segment of this group are still valid.
    dropping.removeAll { $0 == new.group }
    droppedThrough = nil
    departures.removeAll { $0.group == new.group }
    store.log.recountChanges(of: new.group)
    segments[at].needsRebuild = true
    rebuildIfNeeded(at)
    // Until their index has been read, such records must be assumed to be from any epoch.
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

  /// Stages the removal of the pages of dropped segments; their records are freed when their chunks are retired.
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
    // If a failed job has left pages behind, the removal starts again at the first page.
    if store.pages.pageCount(of: group) == 0 { dropping.removeFirst() }
  }

  /// Adopts a configuration if it supersedes that of the segment.
  ///
  /// A configuration without this node removes the segment, unless it is a transition. Only after the transition does
  /// the replacement hold all of the segment's data (P18 §4.1).
  ///
  /// A member that is joining the group ignores a removal that was proposed before the promised volume epoch, unless
  /// the current writer sends it. An earlier writer's undecided proposal can arrive at any time, and the current writer
  /// may rely on what this segment has reported.
  mutating func adopt(_ new: GroupConfiguration, isFromWriter: Bool = false) {
    guard let i = index(of: new.group), new.supersedes(segments[i].configuration) else { return }
    if new.index(of: id) == nil, new.pending == nil {
      if new.proposedBy < volumeEpoch, !isFromWriter, segments[i].isJoining(id) { return }
      if waitsForItsZone(i, leftOutBy: new) { return }
      journal(.segmentRemoved(new.group, by: new))
      drop(i, for: new)
      return
    }
    let wasTail = segments[i].kind == .tail
    if let index = new.index(of: id), new.members[index].kind != segments[i].kind, let current = coalescingPass,
      current.points.contains(where: { $0.group == new.group })
    {
      // The coalescing pass was planned for the other kind of segment, and skips the pages of tail segments. If its
      // chunk is already being retired, the configuration is ignored for now, and the sender will repeat it.
      if current.isRetiring { return }
      coalescingPass = nil
    }
    segments[i].adopt(new, node: id)
    journal(.configuration(new))
    // A configuration without this node does not record the segment's kind. If the node restarts and then rejoins as a
    // full member, it must know that it has no pages.
    if new.index(of: id) == nil { journalFacts(i) }
    if wasTail, segments[i].kind == .full {
      becomeFull(i)
      store.log.recountChanges(of: new.group)
    }
  }

  /// Whether a segment ignores a configuration that has removed its zone, because repair will add the zone again.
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

  /// Converts a tail segment to a full segment.
  ///
  /// If it has discarded records, it must first copy the pages from a full member, and can then coalesce the records
  /// that it still holds. The SCL is unchanged, but status requests are not answered until the copy has finished.
  private mutating func becomeFull(_ i: Int) {
    guard segments[i].gcPoint > .zero else { return }
    endHydration(i)
    segments[i].pull = nil
    segments[i].isHydrating = true
    segments[i].chain.reset(to: segments[i].scl)
    segments[i].staged = segments[i].chain
    // The flag becomes durable atomically with the configuration, so a restart begins the copy again.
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

  /// Adopts retention settings if they supersede the current ones.
  mutating func adopt(_ new: Retention) {
    guard new.supersedes(retention) else { return }
    retention = new
    journal(.retention(new))
    for i in segments.indices { segments[i].restartGossip() }
  }
}
