import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Sends the status of each segment to its peers (protocol §9).
///
/// After each change of its state (`GossipSchedule.Summary`), a segment sends its status to every peer once. It then
/// *polls* the peers that are not known to have the same state, which means that it asks for their status. It polls at
/// growing intervals until all of them agree; `gossipIfDue` describes when it polls more. In addition, the node sends
/// the status of one segment at a time at a slow, fixed rate, in case a peer that once agreed has changed unnoticed.
struct Gossiper: Sendable {
  private(set) var nextGossip: Instant
  private var nextIdleGossip: Instant = .zero
  private var idleGossipCursor: Int = 0
  private(set) var gossipSent: UInt64 = 0

  init(id: NodeID, configuration: StorageNodeConfiguration, now: Instant) {
    // The offset keeps nodes that start together from gossiping at the same time.
    let stagger = configuration.gossipInterval / 8 * UInt64(id.value % 8)
    nextGossip = now.advanced(byNanoseconds: stagger)
  }

  /// Sends the gossip messages that are due for all segments.
  ///
  /// - Returns: The time of the next message, or nil if a segment must send again in the next round, at `nextGossip`.
  mutating func gossipRound(
    now: Instant, _ state: inout ProtocolState, _ store: borrowing NodeStore, _ damages: DamageList,
    into out: inout [Outgoing]
  ) -> Instant? {
    nextGossip = now.advanced(byNanoseconds: state.configuration.gossipInterval)
    if now >= nextIdleGossip, !state.segments.isEmpty {
      let interval = state.configuration.gossipInterval.multipliedReportingOverflow(by: GossipSchedule.idleIntervals)
      nextIdleGossip = now.next(multipleOf: interval.overflow ? .max : interval.partialValue)
      idleGossipCursor = (idleGossipCursor + 1) % state.segments.count
      if state.segments[idleGossipCursor].hasAnnounced { gossip(idleGossipCursor, &state, store, damages, into: &out) }
    }
    // Retiring the oldest chunk can require that the segments with records in it learn a higher VDL, a higher PGMRPL or
    // a peer's higher SCL. Those segments therefore keep polling.
    let oldest = (store.log.oldestSealed?.groups ?? []).compactMap { state.index(of: $0.group) }
    var next: Instant? = state.segments.isEmpty ? Instant(nanoseconds: .max) : nextIdleGossip
    for i in state.segments.indices {
      // PGMRPL belongs to the volume, so the value that the writer has sent for any group also applies to the segments
      // of idle groups, which get no messages of their own.
      if state.volumeReadPoint.epoch == state.volumeEpoch, state.isCurrent(state.volumeEpoch, state.segments[i]) {
        state.segments[i].raise(minReadPoint: state.volumeReadPoint.lsn, of: state.volumeEpoch)
      }
      let due = gossipIfDue(i, holdsLog: oldest.contains(i), now: now, &state, store, damages, into: &out)
      next = due.flatMap { due in next.map { min($0, due) } }
    }
    return next
  }

  /// Sends a segment's due gossip, and returns the time of its next message, or nil if that is in the next round.
  ///
  /// `holdsLog` says that the segment has records in the oldest sealed chunk. A segment sends in every round while it
  /// announces a change, has work in progress such as a page copy, lacks records, or has `holdsLog` when space is
  /// short.
  private mutating func gossipIfDue(
    _ i: Int, holdsLog: Bool, now: Instant, _ state: inout ProtocolState, _ store: borrowing NodeStore,
    _ damages: DamageList, into out: inout [Outgoing]
  ) -> Instant? {
    let summary = summary(of: i, state)
    if summary != state.segments[i].schedule.summary {
      state.segments[i].schedule.summary = summary
      state.segments[i].restartGossip()
    }
    if !state.segments[i].hasAnnounced || state.segments[i].hasPendingWork || holdsLog && !store.mayDeferCoalescing
      || state.segments[i].isBehind(truncationEpoch: state.truncation.epoch)
    {
      // The messages that follow the announcement are polls, because a peer with the same SCL answers only a poll. A
      // tail segment needs those answers, because it cannot discard records until it knows its peers' SCLs.
      gossip(i, isPoll: state.segments[i].hasAnnounced, &state, store, damages, into: &out)
      state.segments[i].schedule.announcements += 1
      return nil
    }
    // A member that a transition removes learns that the transition has ended only by polling.
    let pollsAll = holdsLog || state.segments[i].configuration.pending != nil
    let own = state.id
    func isPolled(_ peer: Segment.Peer) -> Bool { peer.node != own && (pollsAll || !peer.agrees) }
    guard state.segments[i].peers.contains(where: isPolled) else { return Instant(nanoseconds: .max) }
    if now >= state.segments[i].schedule.nextPoll {
      for peer in state.segments[i].peers.filter(isPolled) {
        poll(i, of: peer.node, state, store, damages, into: &out)
      }
      let doublings = min(state.segments[i].schedule.pollRounds + 1, GossipSchedule.doublingsMax)
      state.segments[i].schedule.pollRounds = doublings
      state.segments[i].schedule.nextPoll = now.next(
        multipleOf: state.configuration.gossipInterval << UInt64(doublings))
    }
    return state.segments[i].schedule.nextPoll
  }

  private func summary(of i: Int, _ state: ProtocolState) -> GossipSchedule.Summary {
    var summary = GossipSchedule.Summary()
    (summary.scl, summary.gcPoint) = (state.segments[i].scl, state.segments[i].gcPoint)
    // Above the SCL, the VDL and PGMRPL change with the commits of other groups, and do not matter to this group.
    (summary.durablePoint, summary.readPoint) = (
      min(state.knownVDL, summary.scl), min(state.segments[i].minReadPoint, summary.scl)
    )
    (summary.volumeEpoch, summary.truncationEpoch, summary.opening) = (
      state.volumeEpoch, state.truncation.epoch, state.opening
    )
    return summary
  }

  /// Sends this segment's status to the next peer of its configuration.
  private mutating func gossip(
    _ i: Int, isPoll: Bool = false, _ state: inout ProtocolState, _ store: borrowing NodeStore,
    _ damages: DamageList, into out: inout [Outgoing]
  ) {
    let count = state.segments[i].peers.count
    for _ in 0..<count {
      let cursor = state.segments[i].gossipCursor
      state.segments[i].gossipCursor = (cursor + 1) % count
      let peer = state.segments[i].peers[cursor].node
      if peer == state.id { continue }
      if isPoll { return poll(i, of: peer, state, store, damages, into: &out) }
      gossipSent += 1
      state.send(
        gossipMessage(state.segments[i], state, store, damages), to: .node(peer), group: state.segments[i].group,
        into: &out)
      return
    }
  }

  /// Sends this segment's status to a peer, and asks for the peer's.
  ///
  /// A membership epoch of 0 in the message header marks the message as a poll. Nodes of release 0.2.0 ignore that
  /// field of a gossip message, and need not be polled because they never stop gossiping.
  private mutating func poll(
    _ i: Int, of peer: NodeID, _ state: ProtocolState, _ store: borrowing NodeStore, _ damages: DamageList,
    into out: inout [Outgoing]
  ) {
    var header = state.envelope(state.segments[i].group)
    header.membershipEpoch = .zero
    gossipSent += 1
    out.append(
      Outgoing(to: .node(peer), bytes: gossipMessage(state.segments[i], state, store, damages).encoded(header)))
  }

  func gossipMessage(
    _ segment: Segment, _ state: ProtocolState, _ store: borrowing NodeStore, _ damages: DamageList
  ) -> Message {
    .gossip(
      state.status(of: segment, store, damages), state.truncation, configuration: segment.configuration,
      retention: state.retention)
  }
}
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
  /// The number of gossip intervals between two messages that a node sends although nothing has changed.
  static let idleIntervals: UInt64 = 20

  var summary = Summary()
  /// The number of messages that have announced the last change.
  var announcements = 0
  /// The number of polling rounds since the last change, up to `doublingsMax`.
  var pollRounds = 0
  var nextPoll = Instant.zero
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

extension Segment {
  /// Whether every peer has been sent the last change.
  fileprivate var hasAnnounced: Bool { schedule.announcements >= peers.count }
}
