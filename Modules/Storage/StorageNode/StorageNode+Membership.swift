import BorealisCore
import BorealisWire

// The node's handling of group configurations and of `Retention`, which lists the page versions to keep (protocol §8
// and §12).

extension StorageNode {
  mutating func receiveConfigure(
    _ header: MessageHeader, _ new: GroupConfiguration, into out: inout [Outgoing]
  ) {
    // An ID with `isAhead` names no real group; the node uses such IDs to store versions ahead of read points.
    guard new.group == header.group, !new.group.isAhead else {
      counters.messagesMalformed += 1
      return
    }
    if state.index(of: new.group) == nil {
      guard new.index(of: id) != nil, state.segments.count < configuration.limits.segmentsMax else {
        reject(header, .noSuchSegment, into: &out)
        return
      }
      // A delayed message must not create the segment again after a later configuration has removed this node.
      if let later = departures.first(where: { $0.group == new.group }), !new.supersedes(later) {
        reject(header, .staleMembershipEpoch, configuration: later, into: &out)
        return
      }
      // A coalescing pass applies the records of a chunk and then retires the chunk. A pass in progress was planned
      // without this segment and would skip any old records of its group, so `create` abandons the pass. That is no
      // longer possible once the pass is retiring its chunk, in which case the writer has to retry.
      guard !coalescer.isRetiringChunk else {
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
    let at = state.segments.firstIndex { $0.group > new.group } ?? state.segments.count
    let segment = Segment(
      configuration: new, node: id, base: .zero, gcPoint: .zero, pace: TransferPace(configuration))
    state.segments.insert(segment, at: at)
    coalescer.abandonPass()  // The coalescing pass was planned without this segment.
    // Any records and pages that remain from an earlier segment of this group are still valid, so their deletion is
    // canceled.
    reclaimer.cancel(new.group)
    departures.removeAll { $0.group == new.group }
    store.log.recountChanges(of: new.group)
    state.segments[at].needsRebuild = true
    rebuildIfNeeded(at)
    // Until their index has been read, the records of an earlier segment must be assumed to be from any volume epoch.
    if state.segments[at].needsRebuild { state.segments[at].oldestEpoch = VolumeEpoch(1) }
    state.journal(.configuration(new), &store)
    state.journalFacts(at, &store)
  }

  private mutating func drop(_ i: Int, for new: GroupConfiguration) {
    let group = state.segments[i].group
    departures.append(new)
    copier.discardIncoming(of: group)
    reader.damages.removeAll(of: group)
    state.segments.remove(at: i)
    reclaimer.schedule(group, store)
  }

  /// Adopts a configuration if it supersedes that of the segment.
  ///
  /// A configuration without this node removes the segment, except during a transition, because the new member holds
  /// all of the segment's data only after the transition (P18 §4.1).
  ///
  /// A member that is joining the group ignores a removal whose ballot is below this node's promised volume epoch,
  /// unless the current writer sends it. Such a removal may be an earlier writer's proposal that was never decided and
  /// arrives late. Obeying it would delete data that the segment may already have reported to the current writer.
  mutating func adopt(_ new: GroupConfiguration, isFromWriter: Bool = false) {
    guard let i = state.index(of: new.group), new.supersedes(state.segments[i].configuration) else { return }
    if new.index(of: id) == nil, new.pending == nil {
      if new.proposedBy < state.volumeEpoch, !isFromWriter, state.segments[i].isJoining(id) { return }
      if waitsForItsZone(i, leftOutBy: new) { return }
      if waitsForSuccessors(i, leftOutBy: new) { return }
      state.journal(.segmentRemoved(new.group, by: new), &store)
      drop(i, for: new)
      return
    }
    let wasTail = state.segments[i].kind == .tail
    if let index = new.index(of: id), new.members[index].kind != state.segments[i].kind,
      coalescer.passIncludes(new.group)
    {
      // The coalescing pass was planned for the other kind of segment, and skips the pages of tail segments. If its
      // chunk is already being retired, the configuration is ignored for now, and the sender will repeat it.
      if coalescer.isRetiringChunk { return }
      coalescer.abandonPass()
    }
    state.segments[i].adopt(new, node: id)
    state.journal(.configuration(new), &store)
    // A configuration without this node does not record the segment's kind, so the segment's facts are journaled too.
    // If a node with a tail segment restarts and then rejoins as a full member, it must know that it has no pages.
    if new.index(of: id) == nil { state.journalFacts(i, &store) }
    if wasTail, state.segments[i].kind == .full {
      becomeFull(i)
      store.log.recountChanges(of: new.group)
    } else if state.segments[i].isPromoted, state.segments[i].kind == .tail {
      // The promotion was never decided. Finishing its copy would discard log that only one full member has.
      copier.endHydration(i, &state)
      state.segments[i].isHydrating = false
      state.segments[i].isPromoted = false
      state.journalFacts(i, &store)
    }
  }

  /// Returns whether a segment ignores a configuration that has removed all members of its zone.
  ///
  /// Repair removes a zone that is unreachable. The arrival of the configuration shows that the zone is reachable
  /// again, so repair will add it back. If the segment still has its data then, the data need not be copied again.
  ///
  /// The segment keeps its data and its old configuration, and catches up through gossip in the meantime. This is as
  /// safe as the loss of the message that carried the configuration. The segment stops ignoring the configuration after
  /// `lostZoneRetention`, or when the node's log is nearly full.
  private mutating func waitsForItsZone(_ i: Int, leftOutBy new: GroupConfiguration) -> Bool {
    let old = state.segments[i].configuration
    guard let own = old.index(of: id), !new.members.contains(where: { $0.zone == old.members[own].zone }),
      store.log.fullness < configuration.limits.lostZoneLogFullness
    else { return false }
    let since = state.segments[i].leftOutAt ?? lastTick
    state.segments[i].leftOutAt = since
    return lastTick.nanoseconds(since: since) < configuration.lostZoneRetention
  }

  /// Converts a tail segment to a full segment.
  ///
  /// If it has discarded records, it must first copy the pages from a full member, and can then coalesce the records
  /// that it still holds. The SCL is unchanged, and so does not show that pages are missing. Status requests are
  /// therefore not answered until the copy has finished.
  private mutating func becomeFull(_ i: Int) {
    guard state.segments[i].gcPoint > .zero else { return }
    copier.endHydration(i, &state)
    state.segments[i].pull = nil
    state.segments[i].isHydrating = true
    state.segments[i].canAbandonCopy = false
    state.segments[i].isPromoted = state.segments[i].configuration.isPromoting
    if !state.segments[i].isPromoted {
      state.segments[i].chain.reset(to: state.segments[i].scl)
      state.segments[i].staged = state.segments[i].chain
    }
    // `isHydrating` becomes durable atomically with the configuration, so a restart begins the copy again.
    state.journalFacts(i, &store)
  }

  mutating func receiveRetain(_ header: MessageHeader, _ new: Retention, into out: inout [Outgoing]) {
    guard state.index(of: header.group) != nil else {
      reject(header, .noSuchSegment, into: &out)
      return
    }
    state.adopt(new, &store)
    answer(header, .retained, into: &out)
  }
}
