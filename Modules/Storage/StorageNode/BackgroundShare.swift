import BorealisCore

/// Limits the background work of a node to a share of the time while clients are reading.
///
/// The node works for a short slice, and then rests for a multiple of the time that the slice took. That bounds its use
/// of both the CPU and the disk, whatever their speeds. `CoalescingPace` decides to which work the limit applies.
struct BackgroundShare: Sendable {
  /// The share in percent on a disk with ample free space.
  private static let leastPercent: UInt64 = 10
  /// The divisors that turn `loadPause` into a slice of work, and into the period over which reads are counted.
  private static let (sliceDivisor, sampleDivisor): (UInt64, UInt64) = (60, 12)
  /// The most slices that are charged at once, because an idle node has no ticks although it does no work.
  private static let chargedSlicesMax: UInt64 = 4

  private var sample: (began: Instant, pagesServed: UInt64) = (.zero, 0)
  private var activeUntil: Instant = .zero
  private var sliceBegan: Instant = .zero
  /// The end of the current rest, or nil while the node may work.
  private(set) var restEnd: Instant?

  /// Makes the clients count as active for `loadPause`.
  mutating func noteActiveClients(now: Instant, _ configuration: StorageNodeConfiguration) {
    activeUntil = now.advanced(byNanoseconds: configuration.loadPause)
  }

  /// Begins or ends a rest; `pagesServed` counts from the node's start, and `percent` is the current share.
  mutating func tick(now: Instant, pagesServed: UInt64, percent: UInt64, _ configuration: StorageNodeConfiguration) {
    let elapsed: UInt64 = now.nanoseconds(since: sample.began)
    if elapsed > configuration.loadPause / Self.sampleDivisor {
      let rate: Double = Double(pagesServed - sample.pagesServed) * 1e9 / Double(elapsed)
      if rate >= Double(configuration.limits.activeReadsPerSecond) { noteActiveClients(now: now, configuration) }
      sample = (now, pagesServed)
    }
    let slice: UInt64 = configuration.loadPause / Self.sliceDivisor
    if now >= activeUntil || percent >= 100 || now >= (restEnd ?? Instant(nanoseconds: .max)) {
      (restEnd, sliceBegan) = (nil, now)
    } else if restEnd == nil, now.nanoseconds(since: sliceBegan) >= slice {
      let worked: UInt64 = min(now.nanoseconds(since: sliceBegan), Self.chargedSlicesMax * slice)
      restEnd = now.advanced(byNanoseconds: worked * (100 - percent) / percent)
    }
  }

  /// Returns the share in percent, which rises to 100 as the free space falls from four times `logLimit` to half of it.
  static func percent(freeBytes: UInt64, logLimit: UInt64) -> UInt64 {
    let shortage: Double = (4 - Double(freeBytes) / Double(max(1, logLimit))) / 3.5
    return leastPercent + UInt64(Double(100 - leastPercent) * min(1, max(0, shortage)))
  }
}
