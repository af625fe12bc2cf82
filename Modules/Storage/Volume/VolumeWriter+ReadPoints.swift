import BorealisCore
import BorealisWire

/// A *mark*: the last LSN issued and the cumulative size of the log at one moment.
///
/// The writer uses marks to estimate how many bytes of log have been written since a read point.
struct LogMark: Sendable {
  var last: LSN
  var bytes: UInt64
}

extension VolumeWriter {
  /// The bytes that a storage node adds to its log to index one record (Modules/Storage/Formats-Node.md).
  static var logBytesOfRecord: UInt64 { 66 }
  /// The most bytes that a node adds to its log when it flushes one batch: a header, and padding to a whole sector.
  static var logBytesOfBatch: UInt64 { 64 + 511 }

  /// Opens a read point at the current VDL, which holds back garbage collection until it is closed.
  ///
  /// It expires after `readPointBytesMax` of further log, and reads at it then fail with `.readPointTooOld`.
  @usableFromInline package mutating func openReadPoint() -> LSN {
    pages.readPoints.open(vdl)
    return vdl
  }
  /// Closes a read point that `openReadPoint` returned.
  @usableFromInline package mutating func closeReadPoint(_ lsn: LSN) {
    pages.readPoints.close(lsn)
    updateMinReadPoint()
  }
  /// The oldest open read point on any instance, including expired ones, or the VDL if there is none.
  ///
  /// Storage keeps no old page versions for an expired read point, but its user can still read pages that have not
  /// changed. Callers that can postpone overwriting or discarding pages wait for `oldestReadPoint` to advance, so that
  /// long-running reads can continue.
  package var oldestReadPoint: LSN {
    let own = min(pages.readPoints.lowest ?? vdl, pages.readPoints.lowestExpired ?? vdl)
    return (readers + expiredReaders).reduce(own) { min($0, $1.lowest) }
  }
  mutating func updateMinReadPoint() {
    var lowest = vdl
    if let own = pages.readPoints.lowest { lowest = min(lowest, own) }
    for reader in readers { lowest = min(lowest, reader.lowest) }
    if let hold = tap.archive.hold { lowest = min(lowest, hold) }
    if let hold = tap.regions.hold { lowest = min(lowest, hold) }
    ensure(lowest >= minReadPoint, "the storage nodes were allowed to collect a read point that is in use")
    guard lowest > minReadPoint else { return }
    minReadPoint = lowest
    catalog.purge(upTo: lowest)
  }

  /// Expires the read points that are more than `readPointBytesMax` of log behind.
  ///
  /// Nodes cannot coalesce records above the lowest read point, so an old read point makes their logs fill up until
  /// they reject writes. Every commit would then wait for the holder of that read point, which may itself be waiting
  /// for a commit. The archiver and replication to other Regions each retain the log above an LSN (`hold`). These LSNs
  /// expire for the same reason, and also as soon as a node reports a full or failed disk.
  mutating func expireReadPoints(into e: inout VolumeEffects) {
    let most = configuration.readPointBytesMax
    if marks.last.map({ logBytes - $0.bytes >= most / 16 }) ?? true {
      marks.append(LogMark(last: lastRecord, bytes: logBytes))
    }
    var bound = LSN.zero
    // A read point between two marks is treated as if it were at the earlier mark.
    while marks.count > 1, logBytes - marks[0].bytes >= most {
      bound = min(marks[1].last, vdl)
      // If `bound` was capped at the VDL, keep the first mark, so that a later call expires the remaining read points
      // between the first two marks.
      if marks[1].last > vdl { break }
      marks.removeFirst()
    }
    if let hold = tap.archive.hold, hold < bound || !diskProblems.isEmpty { tap.archive.hold = nil }
    if let hold = tap.regions.hold, hold < bound || !diskProblems.isEmpty { tap.regions.hold = nil }
    expiredBelow = max(expiredBelow, bound)
    guard minReadPoint < bound else { return }
    if pages.readPoints.removeAll(below: bound) { e.events.append(.readPointsExpired(below: bound)) }
    while let i = readers.firstIndex(where: { $0.lowest < bound }) { endRegistration(i, into: &e) }
  }
}
