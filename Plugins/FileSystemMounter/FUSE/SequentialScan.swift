import BorealisSystem

/// Replaces the kernel's read-ahead for one handle of a shared file, so that a scan needs few requests.
final class SequentialScan: Sendable {
  static let windowBytes: UInt64 = 256 << 10
  /// The number of ascending reads after the first from which the volume, too, fetches runs of pages.
  private static let threshold = 4
  private static let gapBytesMax: UInt64 = 32 << 10

  /// The end of what has been read, including the read-ahead, and the number of ascending reads that led there.
  private let state = Guarded((end: UInt64(0), reads: 0))

  /// Records a read, and returns whether the `windowBytes` after it should be read too.
  func note(_ range: Range<UInt64>) -> Bool {
    state.withLock { state in
      // A process without the library also requests what has been read ahead.
      let isBehind = range.lowerBound < state.end
      if isBehind, state.reads >= Self.threshold, state.end - range.lowerBound <= Self.windowBytes {
        state.end = max(state.end, range.upperBound)
        return false
      }
      state.reads = !isBehind && range.lowerBound - state.end <= Self.gapBytesMax ? state.reads + 1 : 0
      let readsAhead = state.reads >= Self.threshold && UInt64(range.count) < Self.windowBytes / 2
      state.end = range.upperBound + (readsAhead ? Self.windowBytes : 0)
      return readsAhead
    }
  }
}
