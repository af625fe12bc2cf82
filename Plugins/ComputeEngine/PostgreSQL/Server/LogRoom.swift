import BorealisCore

/// How the room that tables leave for the log is shared out among those who keep log.
struct LogRoom: Sendable {
  /// Of all the room, what tables leave for the log at most; and replication slots may keep as much besides.
  private static let part = GrowthLimit.logPart
  /// What the log needs where there is enough room.
  private static let (checkpointsMax, readersMax): (UInt64, UInt64) = (512, 256)
  /// The least, in MiB: a checkpoint has two segments of 16 MiB, and a reader is a moment behind.
  private static let (checkpointsMin, readersMin): (UInt64, UInt64) = (64, 32)
  /// What slots may keep: less would end logical replication at each load, and nobody needs more than an hour of it.
  private static let slots: ClosedRange<UInt64> = 64...65_536

  /// MiB for one copy.
  private let mebibytes: UInt64?

  /// - Parameter room: what one copy of the volume may take; nil: not known.
  init(_ room: ByteCount?) { mebibytes = room.map { $0.value >> 20 } }

  /// `max_wal_size`: half of what tables leave.
  var checkpoints: String { Self.text(share(2), Self.checkpointsMin...Self.checkpointsMax) }
  /// `wal_keep_size`: a quarter of it.
  var readers: String { Self.text(share(4), Self.readersMin...Self.readersMax) }
  /// `max_slot_wal_keep_size`: as much as tables leave, in addition.
  var slots: String { mebibytes == nil ? "-1" : Self.text(share(1), Self.slots) }

  private func share(_ divisor: UInt64) -> UInt64 { (mebibytes ?? .max) / Self.part / divisor }
  private static func text(_ mebibytes: UInt64, _ range: ClosedRange<UInt64>) -> String {
    "\(min(range.upperBound, max(range.lowerBound, mebibytes)))MB"
  }
}
