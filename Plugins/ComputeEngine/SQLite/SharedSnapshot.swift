import BorealisCore
import Synchronization

/// Shares a reader's latest snapshot among connections while it is in use and still current.
final class SharedSnapshot: Sendable {
  private struct Last: Sendable {
    weak var snapshot: Snapshot?
  }
  private let last = Mutex(Last())

  /// Returns a snapshot at the origin's current LSN.
  func current(_ origin: PageOrigin) -> Snapshot {
    last.withLock { last in
      if let known = last.snapshot, known.lsn == origin.current { return known }
      let new = Snapshot(origin)
      last.snapshot = new
      return new
    }
  }
}
