import BorealisCore

/// Divides the disk space that is reserved for the WAL among checkpoints, readers and replication slots.
struct WALLimits: Sendable {
  /// The disk capacity (`mebibytes`) divided by this number is the *WAL reserve*, the space set aside for the WAL.
  ///
  /// Replication slots may retain the same amount of WAL in addition to the reserve.
  private static let part = GrowthLimit.logPart
  /// The upper bounds of `max_wal_size` and `wal_keep_size` in MiB, which apply if there is enough space.
  private static let (checkpointsMax, readersMax): (UInt64, UInt64) = (512, 256)
  /// The lower bounds of the same two parameters in MiB.
  ///
  /// They apply even on a small disk, because `max_wal_size` must cover at least two WAL files of 16 MiB, and some WAL
  /// must be kept for readers, which always lag slightly.
  private static let (checkpointsMin, readersMin): (UInt64, UInt64) = (64, 32)
  /// The bounds on the WAL that replication slots retain, in MiB.
  ///
  /// Below the minimum, every bulk load would invalidate the slots. The maximum is meant to hold about an hour of WAL.
  private static let slots: ClosedRange<UInt64> = 64...65_536

  /// The capacity of the storage nodes' disks divided by the number of copies, in MiB, or nil if it is unknown.
  private let mebibytes: UInt64?

  /// Creates the limits for the capacity that one copy of the volume may use, which is nil if unknown.
  init(_ diskCapacity: ByteCount?) { mebibytes = diskCapacity.map { $0.value >> 20 } }

  /// The value of `max_wal_size`, which is half of the WAL reserve, within the bounds above.
  var checkpoints: String { Self.text(share(2), Self.checkpointsMin...Self.checkpointsMax) }
  /// The value of `wal_keep_size`, which is a quarter of the WAL reserve, within the bounds above.
  var readers: String { Self.text(share(4), Self.readersMin...Self.readersMax) }
  /// The value of `max_slot_wal_keep_size`, which is the size of the WAL reserve, within the bounds above.
  ///
  /// It is -1, for no limit, if the capacity is unknown.
  var slots: String { mebibytes == nil ? "-1" : Self.text(share(1), Self.slots) }

  private func share(_ divisor: UInt64) -> UInt64 { (mebibytes ?? .max) / Self.part / divisor }
  private static func text(_ mebibytes: UInt64, _ range: ClosedRange<UInt64>) -> String {
    "\(min(range.upperBound, max(range.lowerBound, mebibytes)))MB"
  }
}
