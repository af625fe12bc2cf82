import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Measures a node's load, and decides when coalescing and cleaning must leave the disk to its clients.
struct CoalescingPace: Sendable {
  /// The bytes of log records received since the last tick.
  ///
  /// The write load is the sum of this value and `appendPressure`, which is its decaying average over earlier ticks.
  private(set) var appendedBytes: Int = 0
  private(set) var appendPressure: Int = 0
  /// Whether a new writer has opened the volume since the last tick.
  private var wasOpened: Bool = false
  /// The time until which coalescing is paused, so that it does not slow down the new writer's startup.
  private(set) var openingPauseEnd: Instant?
  /// Whether the node had a full segment at the last tick.
  private(set) var storesPages: Bool = true
  /// The value of `LogStore.coalescingRate` at the last tick.
  private var rate: Int = 0
  /// The number of records that may be coalesced under load, in hundredths.
  ///
  /// Each incoming record adds `rate`, so that a longer log is coalesced faster, and each coalesced record
  /// subtracts 100. This spreads the work over time. Coalescing a whole chunk at once would occupy the disk for
  /// seconds, and slow down commits. The node could then mistake the drop in appends for the end of the load, and stop
  /// deferring coalescing.
  private var credit: Int = 0
  private let creditMax: Int
  private(set) var load = SustainedLoad()
  /// Whether the log may grow to a longer target length, and keeps that length during the pauses of a sustained load.
  private var extendsLog: Bool = false
  var share: BackgroundShare = BackgroundShare()

  init(creditMax: Int) { self.creditMax = 100 * creditMax }

  /// Whether coalescing is currently deferred in favor of commits.
  ///
  /// Under load, coalescing is deferred while the log is short, and after that runs only as
  /// far as `credit` allows. Load does not defer coalescing on a node that has only tail segments, because such a node
  /// writes no pages and merely retires chunks. In a pause of a sustained load, only the log beyond the target length
  /// is coalesced. Without a write load, the work is limited to `share`.
  ///
  /// Coalescing is also deferred until `openingPauseEnd`. It is never deferred while the log or the disk is short of
  /// space, or while page versions are being collected for a write to a pack.
  func defersCoalescing(_ store: borrowing NodeStore) -> Bool {
    guard store.mayDeferCoalescing, !store.pack.isCollecting else { return false }
    if wasOpened || openingPauseEnd != nil { return true }
    guard storesPages else { return false }
    guard appendPressure + appendedBytes > store.configuration.limits.idleBytes else {
      return extendsLog && rate < 100 || share.restEnd != nil
    }
    return rate == 0 || credit <= 0
  }

  mutating func volumeWasOpened() { wasOpened = true }

  mutating func noteAppend(bytes: Int, records: Int) {
    appendedBytes += bytes
    credit = min(credit + records * rate, creditMax)
  }

  mutating func spendCredit(records: Int) {
    credit = max(credit - 100 * records, -creditMax)
  }

  mutating func tick(now: Instant, _ state: ProtocolState, _ store: borrowing NodeStore) {
    appendPressure = (appendPressure + appendedBytes) / 2
    load.tick(now: now, appended: appendedBytes, state.configuration)
    appendedBytes = 0
    // A peer's page copy may be waiting for a GC point to rise.
    extendsLog = load.isActive && store.log.hasAmpleSpace && !state.segments.contains { $0.wantedGCPoint > $0.gcPoint }
    rate = store.log.coalescingRate(isExtended: extendsLog)
    storesPages = state.segments.contains { $0.kind == .full }
    if wasOpened { openingPauseEnd = now.advanced(byNanoseconds: state.configuration.openingPause) }
    wasOpened = false
    if let end = openingPauseEnd, now >= end { openingPauseEnd = nil }
  }

  /// Updates `share`, which does not limit work on a long log, or work that a repair or a peer may be waiting for.
  mutating func updateShare(
    now: Instant, pagesServed: UInt64, isRepairing: Bool, _ state: ProtocolState, _ store: borrowing NodeStore
  ) {
    let isAwaited: Bool = state.segments.contains { $0.hasPendingWork || $0.wantedGCPoint > $0.gcPoint }
    let isLogLong: Bool = store.log.coalescingRate(isExtended: store.log.hasAmpleSpace) >= 100
    let percent: UInt64 =
      isRepairing || isAwaited || isLogLong || !storesPages
      ? 100 : BackgroundShare.percent(freeBytes: store.log.freeBytes, logLimit: state.configuration.logLimit)
    share.tick(now: now, pagesServed: pagesServed, percent: percent, state.configuration)
  }
}
