public import BorealisCore
import BorealisSystem

/// The options with which a `VolumeFileSystem` is mounted.
public struct FileSystemOptions: Sendable {
  /// The ways in which the pages of deleted files are freed.
  public enum Reclaiming: Sendable {
    /// A background thread frees them soon after the deletion.
    case inBackground
    /// They are freed only when `reclaim` is called.
    case byHand
  }
  /// The size of the cache for metadata pages, which holds at least 16 pages.
  public var treeCacheBytes = ByteCount.mebibytes(16)
  /// The size of the largest atomic write; a larger one is split at the file offsets that are multiples of this size.
  ///
  /// It must be a multiple of the page size, and at most 4 MiB.
  public var writeBytesMax = ByteCount.mebibytes(1)
  /// The maximum number of pages that `truncate` or `punchHole` frees in one mini-transaction.
  public var discardPagesMax = 4096
  /// The number of pages above which truncation to zero replaces the file's object instead of discarding each page.
  ///
  /// The old object is then freed later, like that of a deleted file.
  public var discardPagesSmall = 16
  /// The way in which the pages of deleted files are freed.
  public var reclaiming = Reclaiming.inBackground
  /// Returns the current time in nanoseconds since 1970.
  public var clock: @Sendable () -> Int64 = { Int64(bitPattern: SystemClock.wallClock) }
  /// The hash function for names, which tests may replace; every mount of a volume must use the same one.
  package var nameHash: @Sendable ([UInt8]) -> UInt64 = { FileName.hash($0) }
  /// A deliberate defect for tests of the simulator.
  package var plantedBug: LargeCommitBug?

  /// Creates the default options.
  public init() {}
}
