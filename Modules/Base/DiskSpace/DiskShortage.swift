import BorealisSystem
import CBorealisSystem

/// The signal that a disk has refused a write although `statvfs` shows free space, as it does under a quota.
///
/// A process that is refused raises the signal for the whole machine. The local caches on that disk then empty
/// themselves, and the backups on it test whether they must give way too. Like a claim of `SpaceClaims`, the signal is
/// a lock on the root of the file system, and only a hint. All calls block.
package struct DiskShortage: Sendable {
  /// The time within which the local caches of all processes release their space after the signal was raised.
  package static let reactionMilliseconds: UInt64 = 2000
  /// The time for which the signal lasts after a refusal, which is short because the lock prevents an unmount.
  private static let holdMilliseconds: UInt64 = 5000
  /// The free space below which a refusal raises no signal, because `statvfs` shows the shortage.
  private static let visibleBytes: UInt64 = 128 << 20
  /// The range of the lock, which lies beyond all claims.
  private static let range: Range<Int64> = (1 << 62)..<(1 << 62 + 1)
  /// The monotonic time at which this process withdraws its signal, by the root of the file system.
  private static let ends: Guarded<[String: UInt64]> = Guarded([:])

  private let root: String

  /// Selects the disk that holds an existing path.
  package init(ofDiskWith path: String) { root = rootOfDisk(with: path) }

  /// Raises the signal and returns true if the error `number` of a write means that a hidden limit is reached.
  @discardableResult package func report(_ number: Int32) -> Bool {
    var disk: statvfs = statvfs()
    guard number == ENOSPC || number == EDQUOT, statvfs(root, &disk) == 0,
      UInt64(disk.f_bavail) * UInt64(disk.f_frsize) >= Self.visibleBytes
    else { return false }
    let end: UInt64 = SystemClock.monotonic + Self.holdMilliseconds * 1_000_000
    if Self.ends.withLock({ $0.updateValue(end, forKey: root) }) == nil { _ = WorkerThread("disk shortage") { hold() } }
    return true
  }
  private func hold() {
    let descriptor: Int32 = open(root, O_RDONLY | O_CLOEXEC | O_DIRECTORY)
    if descriptor >= 0 { _ = lockRange(descriptor, setLock, F_RDLCK, Self.range) }
    var isOver: Bool = false
    while !isOver {
      ThreadSignal().wait(milliseconds: 500)
      isOver = Self.ends.withLock { ends in
        if ends[root] ?? 0 <= SystemClock.monotonic { ends[root] = nil }
        return ends[root] == nil
      }
    }
    if descriptor >= 0 { close(descriptor) }
  }
  /// Whether a process has been refused within the last seconds.
  package var isRaised: Bool {
    if Self.ends.withLock({ $0[root] != nil }) { return true }
    let descriptor: Int32 = open(root, O_RDONLY | O_CLOEXEC | O_DIRECTORY)
    guard descriptor >= 0 else { return false }
    defer { close(descriptor) }
    return lockRange(descriptor, getLock, F_WRLCK, Self.range) != nil
  }

  /// Allocates the first `bytes` of a file, and returns 0 or the number of the error.
  package static func allocate(_ bytes: UInt64, in descriptor: Int32) -> Int32 {
    borealis_preallocate(descriptor, 0, Int64(clamping: bytes))
  }
}
