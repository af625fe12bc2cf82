import BorealisDiskSpace
import BorealisSystem

/// Measures the space that a backup may take from the other users of its disk; all calls block.
///
/// When space runs short, the local caches give way first, then old backups, and never a volume.
final class SharedDisk: Sendable {
  /// The space that must be available under a quota, which lets a storage node continue.
  static let probeBytes: UInt64 = 64 << 20
  /// The size of the file whose space lets a backup collection announce its deletions when nothing else is left.
  private static let ballastBytes: UInt64 = 1 << 20
  private static let ballastName: String = ".borealis-reserve"

  private let tree: ObjectTree
  private let cluster: String?
  /// The time of the last wait for the local caches, which then stay empty for several minutes.
  private let lastWait: Guarded<ContinuousClock.Instant?> = Guarded(nil)

  /// Describes the disk of a tree; `cluster` is the directory of the cluster that is backed up there, if it is known.
  init(of tree: ObjectTree, cluster: String?) { (self.tree, self.cluster) = (tree, cluster) }

  /// Returns the free space below which old backups give way, on a disk of `total` bytes that also holds a volume.
  ///
  /// It lies above the level at which a server's `GrowthLimit` stops its tables, and below the reserve of the caches.
  /// Any user can announce a claim, so claims count only up to half of the disk.
  static func reserve(total: UInt64, least: UInt64, claimed: UInt64) -> UInt64 {
    max(least, total / 16 + min(1536 << 20, total / 8)) + min(claimed, total / 2)
  }
  /// Returns the space that the backup may still take, which is negative by the amount that it should release.
  func freeBytes(keeping least: UInt64) -> Int64? {
    guard let (total, free) = tree.disk() else { return nil }
    var reserve: UInt64 = least
    if let cluster, let device = Files.device(of: cluster), Files.device(of: tree.root) == device {
      let claimed: UInt64 = SpaceClaims(ofDiskWith: tree.root).amounts.reduce(0, +)
      reserve = Self.reserve(total: total, least: least, claimed: claimed)
    }
    let shown: Int64 = Int64(clamping: free) - Int64(clamping: reserve)
    return isAtHiddenLimit ? min(shown, -Int64(Self.probeBytes)) : shown
  }
  /// Whether a write was refused on this disk, and this directory is refused too after the caches have given way.
  private var isAtHiddenLimit: Bool {
    guard DiskShortage(ofDiskWith: tree.root).isRaised else { return false }
    let number: Int32 = probe()
    guard number == ENOSPC || number == EDQUOT else { return false }
    return !waitForCaches(after: number) || [ENOSPC, EDQUOT].contains(probe())
  }
  private func probe() -> Int32 {
    let path: String = tree.path(TemporaryFile.prefix + String(UInt64.random(in: .min ... .max), radix: 16))
    let descriptor: Int32 = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { return errno }
    defer { TemporaryFile(path: path, descriptor: descriptor).discard() }
    return DiskShortage.allocate(Self.probeBytes, in: descriptor)
  }

  /// Asks the local caches for their space after the error `number`, and returns whether another attempt may succeed.
  func waitForCaches(after number: Int32) -> Bool {
    guard DiskShortage(ofDiskWith: tree.root).report(number),
      lastWait.withLock({ $0.map { $0.duration(to: .now) > .seconds(60) } ?? true })
    else { return false }
    ThreadSignal().wait(milliseconds: DiskShortage.reactionMilliseconds)
    lastWait.withLock { $0 = .now }
    return true
  }

  /// Creates the ballast unless it exists; after a failure, the next call tries again.
  func keepBallast() {
    let descriptor: Int32 = open(tree.path(Self.ballastName), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { return }
    defer { close(descriptor) }
    if [ENOSPC, EDQUOT].contains(DiskShortage.allocate(Self.ballastBytes, in: descriptor)) { _ = dropBallast() }
  }
  /// Removes the ballast, and returns whether there was one.
  func dropBallast() -> Bool { unlink(tree.path(Self.ballastName)) == 0 }
}
