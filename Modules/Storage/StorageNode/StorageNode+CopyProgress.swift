import BorealisCore
import BorealisWire

/// The progress of a node that fetches pages or log records from its peers.
package struct CopyProgress: Sendable, Hashable, Codable {
  /// The bytes received so far.
  package var copiedBytes: UInt64
  /// An estimate of the bytes that are still to be compared or copied.
  package var remainingBytes: UInt64
  /// The recent rate at which bytes were received.
  package var bytesPerSecond: UInt64
  /// An estimate of the remaining time; nil while the copy makes no progress.
  package var secondsLeft: UInt64?
}

/// Measures the transfers of all segments of a node, from the first one until none is left.
struct CopyMeter: Sendable {
  private static let interval: UInt64 = 1_000_000_000

  private(set) var progress: CopyProgress?
  /// The bytes received, and the bytes of the segments that they have brought up to date.
  private var (received, covered): (UInt64, UInt64) = (0, 0)
  /// The time and the totals of the last sample; nil while nothing is copied.
  private var last: (at: Instant, received: UInt64, covered: UInt64)?
  /// Smoothed rates, in bytes per second.
  private var rates: (received: Double, covered: Double)?

  mutating func add(received: Int = 0, covered: Int = 0, now: Instant) {
    if last == nil { last = (now, 0, 0) }
    self.received += UInt64(received)
    self.covered += UInt64(covered)
  }

  func isDue(now: Instant) -> Bool { last.map { now.nanoseconds(since: $0.at) >= Self.interval } ?? false }

  mutating func sample(remaining: UInt64, now: Instant) {
    guard let last, remaining > 0 else { return self = CopyMeter() }
    let seconds = Double(now.nanoseconds(since: last.at)) / 1e9
    let new = (received: Double(received - last.received) / seconds, covered: Double(covered - last.covered) / seconds)
    let old = rates ?? new
    let mean = (received: 0.75 * old.received + 0.25 * new.received, covered: 0.75 * old.covered + 0.25 * new.covered)
    (rates, self.last) = (mean, (now, received, covered))
    progress = CopyProgress(
      copiedBytes: received, remainingBytes: remaining, bytesPerSecond: UInt64(mean.received),
      secondsLeft: mean.covered < 1024 ? nil : UInt64((Double(remaining) / mean.covered).rounded(.up)))
  }
}

extension StorageNode {
  /// Updates the progress report once a second while segments are catching up.
  mutating func tickCopies(now: Instant) {
    lastTick = now
    guard copyMeter.isDue(now: now) else { return }
    var remaining: UInt64 = 0
    for i in segments.indices { remaining += remainingBytes(i) }
    copyMeter.sample(remaining: remaining, now: now)
  }

  /// Estimates what a segment has yet to compare or copy; zero if it is only as far behind as is normal under load.
  private mutating func remainingBytes(_ i: Int) -> UInt64 {
    let segment = segments[i]
    if segment.hydration != nil || segment.isHydrating || wantsBaseline(i) {
      let total = segment.peers.map(\.usedBytes).max() ?? 0
      return max(1, total - min(total, segment.hydration?.coveredBytes ?? 0))
    }
    guard let pulled = segment.pulled else { return 0 }
    let done = liveLSNs(after: pulled.from, through: segment.scl)
    let left = liveLSNs(after: segment.scl, through: segment.peers.map(\.scl).max() ?? .zero)
    let estimate = min(Double(left) / Double(max(1, done)) * Double(pulled.bytes), Double(configuration.logLimit))
    guard estimate < Double(StorageNodeLimits.pullBytes) else { return UInt64(estimate) }
    segments[i].pulled = nil
    return 0
  }

  /// Counts the LSNs in a range that are not void.
  private func liveLSNs(after: LSN, through: LSN) -> UInt64 {
    guard through > after else { return 0 }
    return truncation.ranges.reduce(through.value - after.value) { count, range in
      let (low, high) = (max(after, range.after), min(through, range.through))
      return high > low ? count - (high.value - low.value) : count
    }
  }
}
