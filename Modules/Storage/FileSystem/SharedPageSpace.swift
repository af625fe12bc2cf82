package import BorealisCore
import BorealisVolumeHost

/// Pages that others read too, and that lie on disks which can fill.
package protocol SharedPageSpace: WritablePageSpace {
  /// The oldest moment at which somebody reads; the durable LSN where nobody does.
  var oldestReadPoint: LSN { get }
  /// Bytes that are free on a disk that holds one copy; nil where that is not known.
  var freeBytes: UInt64? { get }
}

extension Volume: SharedPageSpace {
  package var freeBytes: UInt64? { access.freeBytes() }
}

extension VolumeFileSystem {
  /// Returns the space that the compressed pages of one copy may still need on this machine's disks.
  package var reservedBytes: @Sendable () -> UInt64 {
    guard let volume = target as? Volume else { return { 0 } }
    return volume.access.reservedBytes
  }
}

/// The time for which pages that a commit has replaced are left alone, for those who still read the state before it.
///
/// A large commit makes every open read point expire. Its user goes on for as long as the pages that it reads stay as
/// they are.
package struct ReaderGrace: Sendable {
  /// Nanoseconds that readers have at most: a forgotten transaction must not keep the space for ever.
  static let duration: Int64 = 600_000_000_000

  let lsn: LSN
  let deadline: Int64

  init(after lsn: LSN, at time: Int64) { (self.lsn, deadline) = (lsn, time + ReaderGrace.duration) }
}

extension VolumeFileSystem {
  /// Begins the grace of those who read before `lsn`.
  package func grace(after lsn: LSN) -> ReaderGrace { ReaderGrace(after: lsn, at: options.clock()) }
  /// Whether those readers have ended, or have had their time.
  package func isOver(_ grace: ReaderGrace) -> Bool {
    (target as? any SharedPageSpace)?.oldestReadPoint ?? .max >= grace.lsn || options.clock() >= grace.deadline
  }
}
