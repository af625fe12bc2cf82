import BorealisCore
import BorealisWire

// The schedule of each segment's gossip (protocol §9).
//
// After each change, a segment sends its status to every peer once. It then polls the peers that are not known to have
// the same state, at growing intervals, and stops when all of them agree. In addition, the node sends the status of one
// segment at a time at a slow, fixed rate, which corrects any outdated record that a peer agrees.

/// The state of one segment's gossip.
struct GossipSchedule: Sendable {
  /// The values whose change the peers must learn.
  struct Summary: Sendable, Equatable {
    var (scl, gcPoint, durablePoint, readPoint) = (LSN.zero, LSN.zero, LSN.zero, LSN.zero)
    var (volumeEpoch, truncationEpoch) = (VolumeEpoch.zero, VolumeEpoch.zero)
    var opening = OpeningID.none
  }
  /// The maximum number of times that the polling interval doubles.
  static let doublingsMax = 5
  /// The number of gossip intervals between two messages of a node whose segments are all silent.
  static let idleIntervals: UInt64 = 20

  var summary = Summary()
  /// The number of messages that have announced the last change.
  var announcements = 0
  /// The number of polling rounds since then, up to `doublingsMax`.
  var questions = 0
  var nextQuestion = Instant.zero
}

extension Segment {
  /// Announces the segment's state to all peers again, and forgets which of them agree.
  mutating func restartGossip() {
    schedule = GossipSchedule(summary: schedule.summary)
    for k in peers.indices { peers[k].agrees = false }
  }
  /// Whether the segment is known to lack records.
  func isBehind(truncationEpoch: VolumeEpoch) -> Bool {
    chain.highest > scl || peers.contains { $0.scl > scl && $0.truncationEpoch == truncationEpoch }
  }
}

extension StorageNode {
  /// Sends the gossip messages that are due for all segments.
  mutating func gossipRound(now: Instant, into out: inout [Outgoing]) {
    nextGossip = now.advanced(byNanoseconds: configuration.gossipInterval)
    if now >= nextIdleGossip, !segments.isEmpty {
      let interval = configuration.gossipInterval.multipliedReportingOverflow(by: GossipSchedule.idleIntervals)
      nextIdleGossip = now.next(multipleOf: interval.overflow ? .max : interval.partialValue)
      idleGossipCursor = (idleGossipCursor + 1) % segments.count
      if segments[idleGossipCursor].hasAnnounced { gossip(idleGossipCursor, into: &out) }
    }
    // Coalescing may be waiting for what the peers of these segments know.
    let oldest = (store.log.oldestSealed?.groups ?? []).compactMap { index(of: $0.group) }
    var next: Instant? = segments.isEmpty ? Instant(nanoseconds: .max) : nextIdleGossip
    for i in segments.indices {
      // PGMRPL belongs to the volume, so the segments of idle groups learn it from any message of the writer.
      if volumeReadPoint.epoch == volumeEpoch, isCurrent(volumeEpoch, segments[i]) {
        segments[i].raise(minReadPoint: volumeReadPoint.lsn, of: volumeEpoch)
      }
      let due = gossipIfDue(i, holdsLog: oldest.contains(i), now: now, into: &out)
      next = due.flatMap { due in next.map { min($0, due) } }
    }
    (activity.needsTick, activity.nextSegmentWork) = (false, next)
  }

  /// Sends a segment's due gossip, and returns the time of its next message, or nil if that is in the next round.
  private mutating func gossipIfDue(_ i: Int, holdsLog: Bool, now: Instant, into out: inout [Outgoing]) -> Instant? {
    let summary = summary(of: i)
    if summary != segments[i].schedule.summary {
      segments[i].schedule.summary = summary
      segments[i].restartGossip()
    }
    if !segments[i].hasAnnounced || segments[i].hasPendingWork || holdsLog && !mayFoldLater
      || segments[i].isBehind(truncationEpoch: truncation.epoch)
    {
      // A peer that has the same SCL does not answer by itself, but a tail segment may be waiting for its answer.
      gossip(i, isQuestion: segments[i].hasAnnounced, into: &out)
      segments[i].schedule.announcements += 1
      return nil
    }
    // A member that a transition removes learns that the transition has ended only by polling.
    let asksAll = holdsLog || segments[i].configuration.pending != nil
    let own = id
    func isAsked(_ peer: Segment.Peer) -> Bool { peer.node != own && (asksAll || !peer.agrees) }
    guard segments[i].peers.contains(where: isAsked) else { return Instant(nanoseconds: .max) }
    if now >= segments[i].schedule.nextQuestion {
      for peer in segments[i].peers.filter(isAsked) { askForGossip(i, of: peer.node, into: &out) }
      let doublings = min(segments[i].schedule.questions + 1, GossipSchedule.doublingsMax)
      segments[i].schedule.questions = doublings
      segments[i].schedule.nextQuestion = now.next(multipleOf: configuration.gossipInterval << UInt64(doublings))
    }
    return segments[i].schedule.nextQuestion
  }

  private func summary(of i: Int) -> GossipSchedule.Summary {
    var summary = GossipSchedule.Summary()
    (summary.scl, summary.gcPoint) = (segments[i].scl, segments[i].gcPoint)
    // Above SCL these two change with the commits of other groups, and do not matter to this one.
    (summary.durablePoint, summary.readPoint) = (min(knownVDL, summary.scl), min(segments[i].minReadPoint, summary.scl))
    (summary.volumeEpoch, summary.truncationEpoch, summary.opening) = (volumeEpoch, truncation.epoch, opening)
    return summary
  }
}

extension Segment {
  /// Whether every peer was told of the last change once.
  fileprivate var hasAnnounced: Bool { schedule.announcements >= peers.count }
}
