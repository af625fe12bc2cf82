import BorealisCore
public import BorealisStorageBackend

/// A result of the periodic check of a node's disk.
public enum DiskFinding: Sendable {
  /// The backend's files are lost.
  case loss(StorageBackendError)
  /// The files that were reported as lost are available again.
  case isFound
  /// The numbers of corrupt records and pages found and repaired since the last report.
  case damage(found: UInt64, repaired: UInt64)
}

/// Checks a node's disk once a second, and reports lost files and corruption.
struct DiskWatch {
  private static let second: UInt64 = 1_000_000_000
  /// Corruption is reported once its counts are unchanged for this many checks, so that a burst causes one event.
  private static let stableChecksMin = 3
  /// The number of checks after which corruption is reported even if its counts are still changing.
  private static let checksMax = 60

  private(set) var next = Instant.zero
  /// The number of consecutive checks in which the files were lost.
  private var losses = 0
  private var reported: (found: UInt64, repaired: UInt64) = (0, 0)
  private var seen: (found: UInt64, repaired: UInt64) = (0, 0)
  /// The numbers of checks since unreported corruption was first seen, and since its counts last changed.
  private var (checks, stableChecks) = (0, 0)

  func isDue(_ now: Instant) -> Bool { now >= next }

  mutating func checkDisk(
    at backend: any StorageBackend, damage: (found: UInt64, repaired: UInt64), _ now: Instant,
    report: (DiskFinding) -> Void
  ) {
    next = now.next(multipleOf: DiskWatch.second)
    if let loss = backend.findLoss() {
      losses += 1
      // The first failed check is ignored, because a file may be missing only briefly, as when it is removed and then
      // linked again. After that, every check reports the loss, so that the receiver can decide again whether to stop
      // the node. The node keeps running on its open files until the other nodes form a write quorum without it.
      if losses > 1 { report(.loss(loss)) }
    } else {
      if losses > 1 { report(.isFound) }
      losses = 0
    }
    stableChecks = damage == seen ? stableChecks + 1 : 0
    seen = damage
    guard damage != reported else {
      checks = 0
      return
    }
    checks += 1
    guard stableChecks >= DiskWatch.stableChecksMin || checks >= DiskWatch.checksMax else { return }
    report(.damage(found: damage.found - reported.found, repaired: damage.repaired - reported.repaired))
    reported = damage
    checks = 0
  }
}
