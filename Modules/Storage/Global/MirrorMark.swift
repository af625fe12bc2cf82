import BorealisCore
import BorealisVolume
import BorealisWire

/// The page by which a secondary's volume says that it mirrors the primary's log, and what an opening has to void.
///
/// An opening of an ordinary volume voids all LSNs that may have been issued. One that mirrors must keep them, since
/// the primary's records come again under them. It may, because whatever was in flight is what will be sent again.
/// Only in a gap of the primary's log does it write records of its own, so few at a time that voiding them leaves the
/// gap's end alone. `Documentation/Internals/Formats-Archive.md` has the bytes.
package struct MirrorMark: Hashable, Sendable {
  package static let page = PageID(object: ObjectID(.max - 3), index: 0)
  private static let magic: UInt64 = 0x524F_5252_494D_4252
  private static let version: UInt32 = 1
  private static let (timeOffset, size) = (32, 40)

  /// Records of its own that the volume may have in flight: 0 but in a gap.
  package var ownRecords: UInt32
  /// The LSN of the record that has written it.
  package var lsn: LSN
  /// The primary's commit that the pages showed then.
  package var commit: LSN
  /// The time of the last commit, or of one that was made less than a second before; nanoseconds since 1970.
  package var time: UInt64 = 0

  /// Reads the mark; nil where the volume does not mirror.
  package static func load(_ read: (PageID) throws(VolumeError) -> [UInt8]) throws(VolumeError) -> MirrorMark? {
    let found = try read(page).decoded { r throws(DecodeError) in
      (
        magic: try r.u64(), version: try r.u32(),
        mark: MirrorMark(ownRecords: try r.u32(), lsn: try r.lsn(), commit: try r.lsn(), time: try r.u64())
      )
    }
    guard let found, found.magic == magic else { return nil }
    guard found.version == version else {
      throw VolumeError(
        .damaged, operation: "open",
        detail: "the volume's replication marker was written by a later version of Borealis; upgrade to open it")
    }
    return found.mark
  }
  /// The primary's commit that the pages show, where this is the mark as of `vdl`.
  func position(at vdl: LSN) -> LSN { ownRecords > 0 || vdl == lsn ? commit : vdl }
  /// How many LSNs an opening has to void that found this mark and would go on at `next`; nil: all that it can.
  package func lsnsToVoid(vdl: LSN, next: LSN, allocationLimit: UInt64) -> UInt64? {
    // Whoever has voided them all may have gone on as an ordinary writer.
    next.value - vdl.value > allocationLimit ? nil : UInt64(ownRecords)
  }

  // MARK: Writing

  /// All bytes before the time.
  package var head: [UInt8] {
    var bytes: [UInt8] = []
    bytes.appendInteger(Self.magic)
    bytes.appendInteger(Self.version)
    bytes.appendInteger(ownRecords)
    bytes.append(lsn)
    bytes.append(commit)
    return bytes
  }
  /// A mini-transaction that writes it; with a time of 0 the one before stays, which an opening does not know exactly.
  var transaction: MirroredTransaction {
    var (bytes, transaction) = (head, MirroredTransaction())
    if time > 0 { bytes.appendInteger(time) }
    transaction.records = [Self.record(at: lsn, writing: bytes, from: 0, into: &transaction.contents)]
    return transaction
  }
  /// A record that notes the time alone.
  static func record(at lsn: LSN, time: UInt64, into contents: inout [UInt8]) -> MirroredTransaction.Record {
    var bytes: [UInt8] = []
    bytes.appendInteger(time)
    return record(at: lsn, writing: bytes, from: timeOffset, into: &contents)
  }
  private static func record(at lsn: LSN, writing bytes: [UInt8], from offset: Int, into contents: inout [UInt8])
    -> MirroredTransaction.Record
  {
    let start = contents.count
    bytes.withUnsafeBytes { RecordPayload.appendRange(offset: offset, bytes: $0, to: &contents) }
    return MirroredTransaction.Record(lsn: lsn, page: page, kind: .delta, payload: start..<contents.count)
  }
  /// A mini-transaction after which there is no mark.
  static func clearing(pageSize: Int) -> MiniTransaction {
    var transaction = MiniTransaction(pageSize: pageSize)
    transaction.write(page, at: 0, [UInt8](repeating: 0, count: size))
    return transaction
  }
  /// The first commit of an opening that has voided all, where the volume has mirrored: it moves the position from the
  /// mark into the Region's state.
  package static func ending(at vdl: LSN, pageSize: Int, _ read: (PageID) throws(VolumeError) -> [UInt8])
    throws(VolumeError) -> MiniTransaction?
  {
    guard try load(read) != nil else { return nil }
    var transaction = clearing(pageSize: pageSize)
    try RegionState.load(at: vdl, read)?.write(into: &transaction)
    return transaction
  }
}

extension RegionState {
  /// Reads a volume's state as of `vdl`; while it mirrors, its position follows from that LSN.
  package static func load(at vdl: LSN, _ read: (PageID) throws(VolumeError) -> [UInt8]) throws(VolumeError)
    -> RegionState?
  {
    var state = try load(read)
    if let term = state?.position?.term, let mark = try MirrorMark.load(read) {
      state?.position = GlobalPosition(term, lsn: mark.position(at: vdl), time: mark.time)
    }
    return state
  }
}
