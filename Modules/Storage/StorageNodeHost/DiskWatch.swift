import BorealisCore
public import BorealisStorageBackend

/// What a look at a node's disk has found.
public enum DiskFinding: Sendable {
  /// The backend's files are lost.
  case loss(StorageBackendError)
  /// They are there, after all.
  case isFound
  /// Damaged places: found and repaired since the last word.
  case damage(found: UInt64, repaired: UInt64)
}

/// Looks at a node's disk once a second, and tells each finding once.
struct DiskWatch {
  private static let second: UInt64 = 1_000_000_000
  /// Damage is told of when it has stood still for so many looks: one event for a disk that rots, not one for each
  /// place.
  private static let calmLooks = 3
  /// And after so many in any case.
  private static let looksMax = 60

  private(set) var next = Instant.zero
  /// Looks in a row at which the files were lost.
  private var losses = 0
  private var told: (found: UInt64, repaired: UInt64) = (0, 0)
  private var seen: (found: UInt64, repaired: UInt64) = (0, 0)
  /// Looks since damage was found that was not told of, and since it has changed.
  private var (looks, calm) = (0, 0)

  func isDue(_ now: Instant) -> Bool { now >= next }

  mutating func look(
    at backend: any StorageBackend, damage: (found: UInt64, repaired: UInt64), _ now: Instant,
    tell: (DiskFinding) -> Void
  ) {
    next = now.next(multipleOf: DiskWatch.second)
    if let loss = backend.findLoss() {
      losses += 1
      // Twice: who replaces a file by another name of the same one takes a moment. And again and again: what is to be
      // done about it depends on the other nodes.
      if losses > 1 { tell(.loss(loss)) }
    } else {
      if losses > 1 { tell(.isFound) }
      losses = 0
    }
    calm = damage == seen ? calm + 1 : 0
    seen = damage
    guard damage != told else {
      looks = 0
      return
    }
    looks += 1
    guard calm >= DiskWatch.calmLooks || looks >= DiskWatch.looksMax else { return }
    tell(.damage(found: damage.found - told.found, repaired: damage.repaired - told.repaired))
    told = damage
    looks = 0
  }
}
