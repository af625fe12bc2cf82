import BorealisCore
import BorealisVolumeHost

/// A writable page space that has concurrent readers and limited disk space.
package protocol SharedPageSpace: WritablePageSpace {
  /// The oldest open read point, or the VDL if none is open.
  ///
  /// A read point counts even if storage no longer keeps page versions for it; `ReaderGrace` explains why.
  var oldestReadPoint: LSN { get }
  /// The free bytes on a disk that holds one copy of the volume, or nil if that is unknown.
  var freeBytes: UInt64? { get }
}

extension Volume: SharedPageSpace {
  package var freeBytes: UInt64? { access.freeBytes() }
}

extension VolumeFileSystem {
  /// A function that returns the free disk space that a local storage node sets aside for its compressed pages.
  ///
  /// A compressed page takes its full size again when it is changed.
  package var reservedBytes: @Sendable () -> UInt64 {
    guard let volume = target as? Volume else { return { 0 } }
    return volume.access.reservedBytes
  }
}

/// The period for which pages that a commit has replaced are kept for readers at earlier read points.
///
/// A large commit can write so much log that storage stops keeping old page versions for the open read points. A reader
/// at such a read point can then read only the pages that have not changed since. The commit writes its pages to a new
/// object, so these readers can continue until the old pages are overwritten or freed.
package struct ReaderGrace: Sendable {
  /// The maximum length of the period in nanoseconds, so that an abandoned read transaction cannot keep pages forever.
  static let duration: Int64 = 600_000_000_000

  let lsn: LSN
  let deadline: Int64

  init(after lsn: LSN, at time: Int64) { (self.lsn, deadline) = (lsn, time + ReaderGrace.duration) }
}

extension VolumeFileSystem {
  /// Starts a grace period for the readers whose read point is below `lsn`.
  package func grace(after lsn: LSN) -> ReaderGrace { ReaderGrace(after: lsn, at: options.clock()) }
  /// Whether all readers of a grace period have finished, or its deadline has passed.
  package func isOver(_ grace: ReaderGrace) -> Bool {
    (target as? any SharedPageSpace)?.oldestReadPoint ?? .max >= grace.lsn || options.clock() >= grace.deadline
  }
}
