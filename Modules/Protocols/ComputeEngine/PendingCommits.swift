import BorealisClusterModel
import BorealisCore
import BorealisSystem
import Synchronization

/// Counts the jobs of an instance that may still commit, although their connections have been closed.
///
/// A caller that was given an unknown outcome checks it with another call. What that call shows must be final, so it
/// does not start before these jobs have ended.
final class PendingCommits: Sendable {
  /// The time after which a waiting call fails, in milliseconds.
  private static let timeoutMilliseconds: UInt64 = 10_000
  private let count = Atomic<Int>(0)

  func add() { count.add(1, ordering: .sequentiallyConsistent) }
  func remove() { count.subtract(1, ordering: .sequentiallyConsistent) }
  private var isSettled: Bool { count.load(ordering: .sequentiallyConsistent) == 0 }

  /// Returns when no commit is pending.
  ///
  /// - Throws: `.unavailable` after a timeout, and `.engine` if the task is cancelled.
  func waitUntilSettled(on instance: InstanceIdentifier) async throws(SQLError) {
    guard !isSettled else { return }
    let deadline = SystemClock.now.advanced(byMilliseconds: Self.timeoutMilliseconds)
    while !isSettled {
      guard SystemClock.now < deadline else {
        throw SQLError(
          .unavailable,
          "the commit of a call that was cancelled or timed out is still pending, so no result would be final; "
            + "try again, and check with `borealis status` that the storage has a write quorum",
          instance: instance.name)
      }
      do { try await Task.sleep(for: .milliseconds(2)) } catch { throw .cancelled(nil, on: instance.name) }
    }
  }
}
