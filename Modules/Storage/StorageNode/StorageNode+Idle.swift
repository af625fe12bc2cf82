import BorealisCore
import BorealisWire

// A node without work needs no regular ticks (protocol §9).

/// The state that determines whether a node needs regular ticks.
struct NodeActivity: Sendable {
  /// The number of appends after which an idle node needs ticks again.
  ///
  /// Fewer appends leave the node idle, so that the first commit after an idle period is not delayed by waking the
  /// driver's background thread. The writer's next heartbeat, an `advance` message, wakes that thread instead.
  private static let appendsMax = 8

  /// Whether an event since the last round of gossip may have left work for a tick.
  var needsTick = true
  /// The appends since the last tick.
  var appends = 0
  /// The time of the next gossip message, or nil while a segment has work that depends on regular ticks.
  var nextSegmentWork: Instant?

  var isIdle: Bool { !needsTick && appends < Self.appendsMax }
}

extension StorageNode {
  /// The time until which the node needs no tick, or nil if it needs one about every 10 ms.
  ///
  /// Every step of the node can change the value.
  package var restsUntil: Instant? {
    guard activity.isIdle, var deadline = activity.nextSegmentWork, !hasTimedWork else { return nil }
    deadline = min(max(deadline, gossiper.nextGossip), space.next)
    if configuration.scrubInterval > 0 { deadline = min(deadline, scrubber.nextScrub) }
    if let end = coalescer.pace.openingPauseEnd { deadline = min(deadline, end) }
    if let end = coalescer.pace.share.restEnd { deadline = min(deadline, end) }
    if coalescer.pace.load.isActive { deadline = min(deadline, coalescer.pace.load.end) }
    if let retry = store.health.logFailure?.retryAt { deadline = min(deadline, retry) }
    return deadline
  }
  private var hasTimedWork: Bool {
    coalescer.pace.appendPressure > 0 || coalescer.pace.appendedBytes > configuration.busyBytes || coalescer.isActive
      || !store.pack.bytes.isEmpty || copier.hasIncoming || store.health.backgroundFailure != nil
      || aheadWriter.hasPendingPages(store) || !reader.damages.isEmpty || !replies.isEmpty || !store.log.losses.isEmpty
      || store.log.mayHaveBadSectors
      || scrubber.isRepairingFiles
  }

  /// The values that are compared before and after a message to detect whether it has changed the node's state.
  ///
  /// `barrier` advances whenever the node queues a journal fact that must be durable before the node replies.
  var progressMark: (barrier: UInt64, vdl: LSN, readPoint: LSN) {
    (state.barrier, state.knownVDL, state.volumeReadPoint.lsn)
  }

  /// Notes whether a message that was just handled can have left work for a tick.
  mutating func noteActivity(_ message: Message, since before: (barrier: UInt64, vdl: LSN, readPoint: LSN)) {
    switch message {
    case .append:
      activity.appends += 1
      if state.barrier != before.barrier { activity.needsTick = true }
    case .advance where activity.appends > 0: activity.needsTick = true
    case .advance, .gossip, .statusRequest, .inventoryRequest, .readPage, .readPages:
      if progressMark != before { activity.needsTick = true }
    default: activity.needsTick = true
    }
  }
}

extension Segment {
  /// Whether the segment has work that ticks must check, such as a request for records, a page copy or a `Hold`.
  ///
  /// A `Hold` is a lease that keeps the segment's log for a peer that is copying pages.
  var hasPendingWork: Bool {
    pull != nil || hydration != nil || isHydrating || needsRebuild || !holds.isEmpty || !catchUps.isEmpty
  }
}
