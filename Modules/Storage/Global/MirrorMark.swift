import BorealisCore
import BorealisVolume
import BorealisWire

/// A page that records that a secondary's volume mirrors the primary's log, and how many LSNs recovery must void.
///
/// To mirror is to store the primary Region's records under their original LSNs.
///
/// Recovery of an ordinary volume voids all LSNs that may have been issued. A mirroring volume must leave those LSNs
/// usable, because the primary resends its records with the same LSNs. This is safe because the resent records are
/// identical to those that were in flight. The volume writes records of its own only in an LSN gap. It limits how many
/// of those are in flight, so that the LSNs which a recovery voids for them all lie within the gap.
/// `Modules/Storage/Formats-Archive.md` specifies the format.
package struct MirrorMark: Hashable, Sendable {
  package static let page = PageID(object: ObjectID(.max - 3), index: 0)
  private static let magic: UInt64 = 0x524F_5252_494D_4252
  private static let version: UInt32 = 1
  private static let (timeOffset, size) = (32, 40)

  /// The maximum number of the volume's own records that may be in flight, which is 0 outside a gap.
  package var ownRecords: UInt32
  /// The LSN of the record that wrote this mark.
  package var lsn: LSN
  /// The commit of the primary that the pages matched when the mark was written.
  package var commit: LSN
  /// The time of the last commit in nanoseconds since 1970, which may be up to a second too early.
  package var time: UInt64 = 0

  /// Reads the mark, and returns nil if the volume is not mirroring.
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
  /// Returns the commit of the primary that the pages match; the mark must have been read at `vdl`.
  ///
  /// Inside an LSN gap, or if the mark itself is the last record, the log ends with a record of the volume's own, so
  /// the stored `commit` applies. Otherwise the log ends with a commit of the primary, whose LSN is `vdl`.
  func position(at vdl: LSN) -> LSN { ownRecords > 0 || vdl == lsn ? commit : vdl }
  /// Returns the number of LSNs that a recovery must void, or nil if it must void a whole LAL.
  ///
  /// The mark can be read only after a recovery, so the caller recovers again if too few LSNs were voided. `next` is
  /// the next LSN that the writer of the recovered volume would assign.
  package func lsnsToVoid(vdl: LSN, next: LSN, allocationLimit: UInt64) -> UInt64? {
    // If `next` is more than the LAL above the VDL, an earlier recovery has voided the full LAL. The writer that
    // followed that recovery may have stopped mirroring and issued records of its own, which this recovery must void as
    // usual.
    next.value - vdl.value > allocationLimit ? nil : UInt64(ownRecords)
  }

  // MARK: Writing

  /// The encoding of all fields that precede the time.
  package var head: [UInt8] {
    var bytes: [UInt8] = []
    bytes.appendInteger(Self.magic)
    bytes.appendInteger(Self.version)
    bytes.appendInteger(ownRecords)
    bytes.append(lsn)
    bytes.append(commit)
    return bytes
  }
  /// A mini-transaction that writes the mark.
  ///
  /// A `time` of 0 is omitted, which leaves the stored time unchanged. Marks that may be issued again under the same
  /// LSN after a recovery use 0, because the repeated record must have the same bytes, and the exact time is then no
  /// longer known.
  var transaction: MirroredTransaction {
    var (bytes, transaction) = (head, MirroredTransaction())
    if time > 0 { bytes.appendInteger(time) }
    transaction.records = [Self.record(at: lsn, writing: bytes, from: 0, into: &transaction.contents)]
    return transaction
  }
  /// Returns a record that updates only the time.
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
  /// Returns a mini-transaction that erases the mark.
  static func clearing(pageSize: Int) -> MiniTransaction {
    var transaction = MiniTransaction(pageSize: pageSize)
    transaction.write(page, at: 0, [UInt8](repeating: 0, count: size))
    return transaction
  }
  /// Returns the first mini-transaction after a recovery that ends mirroring, or nil if the volume has no mark.
  ///
  /// It erases the mark and saves the result of `position(at:)` in the `RegionState`, the replication state that the
  /// volume stores, because that position cannot be derived without the mark.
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
  /// Reads a volume's state at `vdl`; for a mirroring volume, `MirrorMark.position(at:)` supplies the position.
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
