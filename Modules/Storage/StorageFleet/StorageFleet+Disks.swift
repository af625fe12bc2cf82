import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisSystem
import Synchronization

/// The state of a node's disk and of its automatic restarts.
struct DiskState: Sendable {
  /// Whether the node should be running, because it has not been stopped.
  var isWanted = false
  /// Whether a restart is scheduled.
  var isRestartScheduled = false
  /// The number of recent restarts; `last` is the time at which the latest was scheduled.
  var restarts: UInt64 = 0
  var last = Instant.zero
  /// The node's state if its files were lost while it was running.
  var loss: LostNodeState?
}

// Restarts a node after a failed write or sync. The node cannot tell what such an operation has left on the disk until
// it has been opened again and has read its files.
extension StorageFleet {
  private static let second: UInt64 = 1_000_000_000
  /// The longest delay before a restart, and the time without failures after which the delay is reset, in seconds.
  private static let (pauseMax, resetInterval): (UInt64, UInt64) = (60, 600)

  /// Schedules a restart of a node, as after `kill -9`, with a delay that starts at one second and doubles.
  ///
  /// Without this, one failed sync would disable the node even after its disk recovers. If all nodes share that disk,
  /// it could disable the whole volume.
  func diskHasFailed(_ i: Int) {
    let pause = disks.withLock { disks -> UInt64? in
      guard disks[i].isWanted, !disks[i].isRestartScheduled else { return nil }
      let now = SystemClock.now
      if now.nanoseconds(since: disks[i].last) > Self.resetInterval * Self.second { disks[i].restarts = 0 }
      defer { disks[i].restarts += 1 }
      disks[i].isRestartScheduled = true
      disks[i].last = now
      return min(Self.pauseMax, 1 << min(disks[i].restarts, 8))
    }
    guard let pause else { return }
    _ = WorkerThread("\(placements[i].node) disk") { [weak self] in
      ThreadSignal().wait(milliseconds: pause * 1000)
      self?.reopen(i)
    }
  }
  private func reopen(_ i: Int) {
    func isWanted() -> Bool { disks.withLock { $0[i].isWanted } }
    var hasFailed = false
    lifecycleLocks[i].withLock { _ in
      guard isWanted() else { return }
      hasFailed = true
      guard canReopen(i) else { return }
      halt(i)
      // `stop` waits for the lifecycle lock only for a limited time. It may therefore have marked the node as unwanted
      // and returned while `halt` was blocked.
      guard isWanted() else { return }
      // After an error, `hasFailed` stays set, which schedules another restart.
      do throws(StorageBackendError) { try begin(i) } catch { return }
      hasFailed = false
      // A concurrent `stop` may also have timed out while the node was starting.
      if !isWanted() { halt(i) }
    }
    disks.withLock { $0[i].isRestartScheduled = false }
    if hasFailed { diskHasFailed(i) }
  }
  /// Returns whether a node is already stopped, or could be opened again if it were stopped now.
  ///
  /// A node whose disk has become read-only could not be reopened, so it is left running to serve reads.
  private func canReopen(_ i: Int) -> Bool {
    guard host(placements[i].node) != nil else { return true }
    // The running node holds the backend's lock, so `.locked` is the expected result on a working disk.
    do throws(StorageBackendError) { try openBackend(placements[i]).close() } catch { return error.code == .locked }
    return true
  }
}
