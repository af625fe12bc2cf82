import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisSystem
import Synchronization

/// What a fleet knows of a node's disk.
struct DiskState: Sendable {
  /// Whether the node is to run: nobody has stopped it.
  var isWanted = false
  /// It is about to be opened again.
  var isAwaited = false
  /// How often that was done lately, and when last.
  var openings: UInt64 = 0
  var last = Instant.zero
  /// What has become of it, where its files were lost while it ran.
  var loss: LostNodeState?
}

// A disk that has failed to write or to flush: what it holds is only known when it is opened again.
extension StorageFleet {
  private static let second: UInt64 = 1_000_000_000
  /// The longest pause before it is opened again, and how long it has to go well for the next one to be short, in
  /// seconds.
  private static let (pauseMax, calm): (UInt64, UInt64) = (60, 600)

  /// Starts a node again, as after kill -9: after a second, and after twice as long each time that it soon fails again.
  ///
  /// Without that one failed flush would be the end of the node, though the disk works again; and where nodes share a
  /// disk, of all.
  func diskHasFailed(_ i: Int) {
    let pause = disks.withLock { disks -> UInt64? in
      guard disks[i].isWanted, !disks[i].isAwaited else { return nil }
      let now = SystemClock.now
      if now.nanoseconds(since: disks[i].last) > Self.calm * Self.second { disks[i].openings = 0 }
      defer { disks[i].openings += 1 }
      disks[i].isAwaited = true
      disks[i].last = now
      return min(Self.pauseMax, 1 << min(disks[i].openings, 8))
    }
    guard let pause else { return }
    _ = WorkerThread("\(placements[i].node) disk") { [weak self] in
      ThreadSignal().wait(milliseconds: pause * 1000)
      self?.openAgain(i)
    }
  }
  private func openAgain(_ i: Int) {
    func isWanted() -> Bool { disks.withLock { $0[i].isWanted } }
    var hasFailed = false
    turns[i].withLock { _ in
      guard isWanted() else { return }
      hasFailed = true
      guard canBeginAgain(i) else { return }
      halt(i)
      // It may have hung for so long that `stop` did not wait.
      guard isWanted() else { return }
      do throws(StorageBackendError) { try begin(i) } catch { return }
      hasFailed = false
      // `stop` did not wait so long.
      if !isWanted() { halt(i) }
    }
    disks.withLock { $0[i].isAwaited = false }
    if hasFailed { diskHasFailed(i) }
  }
  /// Whether a node that runs could be opened again; on a disk that can only be read it could not, and still serves
  /// reads.
  private func canBeginAgain(_ i: Int) -> Bool {
    guard host(placements[i].node) != nil else { return true }
    do throws(StorageBackendError) { try openBackend(placements[i]).close() } catch { return error.code == .locked }
    return true
  }
}
