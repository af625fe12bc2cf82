import BorealisCore
import Synchronization

/// Lets the connections of a reader share one `Snapshot`, an open read point, while it is in use and still current.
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
