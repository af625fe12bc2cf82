import BorealisCore

/// Chooses a writer's `commit_delay` from the latency of its write quorum.
///
/// PostgreSQL holds its WAL lock during a sync. Clients that commit continuously therefore split into two halves, each
/// of which waits for the other's sync. A short delay before the sync lets the clients that were just acknowledged join
/// it. That pays if every sync takes long, as with a distant quorum. It does not pay if syncs wait in the queue of a
/// busy disk or processor, which shows in latencies that are sometimes short or vary widely.
///
/// This type performs no I/O, and its owner supplies the time.
struct CommitDelay: Sendable {
  /// The least time between two observations.
  private static let windowMilliseconds: UInt64 = 1000
  /// An observation with fewer samples is ignored, so that an idle server keeps its delay.
  private static let samplesMin: Int = 8
  /// The number of consecutive observations that must call for a change in the same direction.
  private static let observationsMin: Int = 3
  /// The shortest latency from which the delay is turned on, and the one below which it is turned off.
  private static let (onNanoseconds, offNanoseconds): (UInt64, UInt64) = (1_000_000, 750_000)
  /// A lone client gains nothing from the delay, which is therefore only this fraction of the latency.
  private static let divisor: UInt64 = 8
  /// The delay needs to cover only the time that clients take to commit again, however far away the quorum is.
  private static let microsecondsMax: UInt64 = 1000
  /// The pause after a change, which doubles for as long as changes keep coming.
  private static let pauseMilliseconds: ClosedRange<UInt64> = 10_000...600_000

  /// The current delay, which is 0 while it is off.
  private(set) var microseconds: UInt64 = 0
  private var nextObservation: Instant = .zero
  /// The delays for which the latest observations have called, which are all above or all below the current one.
  private var proposals: [UInt64] = []
  private var lastChange: (at: Instant, pauseMilliseconds: UInt64)?

  func isDue(now: Instant) -> Bool { now >= nextObservation }

  /// Takes the quorum latencies since the last call, and returns whether `microseconds` has changed.
  mutating func observe(nanoseconds samples: [UInt64], now: Instant) -> Bool {
    nextObservation = now.advanced(byMilliseconds: Self.windowMilliseconds)
    guard samples.count >= Self.samplesMin else { return false }
    let (wanted, current): (UInt64, UInt64) = (proposal(for: samples.sorted()), microseconds)
    let isHigher: Bool = wanted > current
    proposals = wanted == current ? [] : (proposals.filter { ($0 > current) == isHigher } + [wanted])
    proposals = Array(proposals.suffix(Self.observationsMin))
    guard proposals.count == Self.observationsMin, let closest = isHigher ? proposals.min() : proposals.max(),
      beginPause(now: now)
    else { return false }
    (microseconds, proposals) = (closest, [])
    return true
  }

  /// Returns the delay for sorted samples, which is the current one unless they differ clearly from it.
  private func proposal(for samples: [UInt64]) -> UInt64 {
    let (shortest, median): (UInt64, UInt64) = (samples[0], samples[samples.count / 2])
    if shortest < Self.offNanoseconds { return 0 }
    let wanted: UInt64 = min(shortest / 1000 / Self.divisor, Self.microsecondsMax)
    if wanted * 3 < microseconds * 2 { return wanted }
    let isSteady: Bool = median - shortest <= shortest / 2
    return isSteady && shortest >= Self.onNanoseconds && wanted * 2 > microseconds * 3 ? wanted : microseconds
  }
  /// Starts the pause after a change, or returns false if the previous pause has not ended.
  private mutating func beginPause(now: Instant) -> Bool {
    var pause: UInt64 = Self.pauseMilliseconds.lowerBound
    if let lastChange {
      let elapsed: UInt64 = now.nanoseconds(since: lastChange.at) / 1_000_000
      guard elapsed >= lastChange.pauseMilliseconds else { return false }
      if elapsed < 2 * Self.pauseMilliseconds.upperBound {
        pause = min(2 * lastChange.pauseMilliseconds, Self.pauseMilliseconds.upperBound)
      }
    }
    lastChange = (now, pause)
    return true
  }
}
