import BorealisCore

/// Detects a write load that has lasted for some time, and is therefore likely to continue after a pause.
///
/// A database pauses between two statements, while it sorts, and whenever a disk stalls. It then often changes the same
/// pages again, so coalescing in such a pause would write pages that are soon superseded.
struct SustainedLoad: Sendable {
  /// The time after a load for which `isRecent` stays true, as a multiple of the longest pause.
  private static let recentPauses: UInt64 = 40
  /// The longest pause is allowed after `sustainedBytes` divided by this number have been appended.
  private static let pauseDivisor = 128

  /// The bytes that the current load has appended.
  private var bytes = 0
  /// The time at which the load ends unless more is appended.
  ///
  /// Appends postpone it in proportion to their size, so that occasional small commits do not prolong a load.
  private(set) var end = Instant.zero
  private var recentUntil = Instant.zero
  /// Whether a sustained load was running or pausing at the last tick.
  private(set) var isActive = false
  /// Whether a sustained load was active at the last tick, or had ended shortly before it.
  private(set) var isRecent = false

  /// Takes the bytes that were appended since the last tick.
  mutating func tick(now: Instant, appended: Int, _ configuration: StorageNodeConfiguration) {
    if now >= end { (bytes, end) = (0, now) }
    bytes = min(bytes + appended, configuration.sustainedBytes)
    let (pause, bytesPerPause) = (configuration.loadPause, max(1, configuration.sustainedBytes / Self.pauseDivisor))
    let earned = pause * UInt64(min(appended, bytesPerPause)) / UInt64(bytesPerPause)
    end = min(end.advanced(byNanoseconds: earned), now.advanced(byNanoseconds: pause))
    isActive = bytes == configuration.sustainedBytes
    if isActive { recentUntil = now.advanced(byNanoseconds: Self.recentPauses * pause) }
    isRecent = now < recentUntil
  }
}
