import BorealisCore
import Synchronization

/// Lets the connections of a reader share one `Snapshot`, which is an open read point.
///
/// A snapshot is reused as long as some connection still holds it and the reader has not advanced to a later LSN.
final class SharedSnapshot: Sendable {
  private struct Last: Sendable {
    weak var snapshot: Snapshot?
  }
  private let last = Mutex(Last())

  /// Returns a snapshot at the latest LSN that `origin` can read.
  func current(_ origin: PageOrigin) -> Snapshot {
    last.withLock { last in
      if let known = last.snapshot, known.lsn == origin.current { return known }
      let new = Snapshot(origin)
      last.snapshot = new
      return new
    }
  }
}
