import BorealisArchive
import BorealisCore
import BorealisVolume
import BorealisWire

/// A Region's own volume, open for writing, as replication uses it; its calls block.
///
/// The host of a Region gives it the real one, and the simulator one in memory.
package protocol RegionVolume: AnyObject {
  var pageSize: Int { get }
  /// Everything at or below is durable.
  var vdl: LSN { get }
  /// The first pages from `page` on that may hold something, 256 at most; only those of shared objects.
  ///
  /// It may go by mini-transactions that are not durable yet.
  func span(from page: PageID) -> PageSpan?
  /// Calls `body` with each whole page of a span, as it was at some durable LSN that is not below `lsn`.
  func read(_ span: PageSpan, notBefore lsn: LSN, _ body: (PageID, UnsafeRawBufferPointer) -> Void) throws(VolumeError)
  /// The pages that are given room, and give it back, together with this one.
  func extent(of page: PageID) -> Range<UInt64>
  /// The durable records above an LSN, in order; nil where that is no point of this volume's log.
  func log(after lsn: LSN) -> (any RegionLog)?
  /// Has the log above the lowest of these LSNs kept, as far as it is still there and commits do not suffer.
  func holdLog(after lsns: [LSN])

  /// Applies a mini-transaction; it is durable on return, and so are all before it.
  ///
  /// - Parameters:
  ///   - gap: LSNs that are left out before it at least; `stride` at most.
  ///   - isWhole: whether the shared pages are a state of the database afterwards, which a backup may restore.
  func commit(_ transaction: borrowing MiniTransaction, afterGap gap: UInt64, isWhole: Bool) throws(VolumeError)
  /// Has the next record of each extent come after a gap: a secondary may not have given the extent room.
  func leaveGapsAnew()
  /// Gives back the room of the extents that lie within these pages of an object, which read as zeros then.
  func release(_ object: ObjectID, within pages: Range<UInt64>) throws(VolumeError)
  /// Returns when no instance reads the volume any more; they are started anew once its pages are whole.
  func stopReaders()

  // MARK: Mirroring

  /// The last record that was issued, and the lowest LSN that the next one can have.
  var lastRecord: LSN { get }
  var nextLSN: LSN { get }
  /// LAL: no LSN is issued further than this beyond VDL.
  var allocationLimit: UInt64 { get }
  /// Bytes of the largest mini-transaction that it takes.
  var transactionBytesMax: Int { get }
  /// Whether the extent of a page has room, after all that was issued.
  func isMapped(_ page: PageID) -> Bool
  /// Issues records under the LSNs that they have; false where it cannot. From then on `commit` is refused.
  func mirror(_ transaction: borrowing MirroredTransaction) throws(VolumeError) -> Bool
  /// Returns when all that was issued is durable.
  func flush() throws(VolumeError)
  /// `commit` while it mirrors, of so many records at most; with `mapsOnly` it only gives the pages' extents room.
  func commitInGap(_ transaction: borrowing MiniTransaction, recordsMax: Int, mapsOnly: Bool) throws(VolumeError)
  /// What somebody else in the Region wants to have written while it mirrors.
  var waitingWrite: PageWrite? { get }
  func noteWritten(_ write: PageWrite)
  /// Ends the mirroring by an opening that voids all that may be in flight; it may find more of the log than this one.
  func openAnew() throws(VolumeError)
}

extension RegionVolume {
  /// The LSNs that one mini-transaction leaves out at most.
  var stride: UInt64 { allocationLimit / 2 }

  /// One of the Region's own pages.
  func ownPage(_ page: PageID) throws(VolumeError) -> [UInt8] {
    var bytes: [UInt8] = []
    try read(PageSpan(first: page, count: 1), notBefore: vdl) { bytes = Array($1) }
    return bytes
  }
}

/// Bytes for the beginning of one of a Region's own pages.
package struct PageWrite: Hashable, Sendable {
  package let page: PageID
  package let bytes: [UInt8]

  package init(_ page: PageID, _ bytes: [UInt8]) { (self.page, self.bytes) = (page, bytes) }
}

/// A place in a volume's durable log that moves on.
package protocol RegionLog: AnyObject {
  /// Calls `body` with the next records that are at hand and their payloads, for as long as it says true.
  func read(_ body: (RecordHeader, UnsafeRawBufferPointer) -> Bool)
  /// Whether the next record cannot be had any more.
  var isLost: Bool { get }
}

/// Sizes and times of replication; the simulator takes small ones.
package struct ReplicationLimits: Sendable {
  /// Bytes of a parcel, about, and of those that may be on their way.
  package var (parcelBytes, windowBytes) = (256 << 10, 8 << 20)
  /// LSNs that a primary leaves out for a secondary's own records, and how many of those are in flight at most.
  ///
  /// Each start of the secondary within a gap takes that many of it.
  package var (gap, gapRecords): (UInt64, Int) = (512, 32)
  /// Bytes of log that a secondary puts into one mini-transaction while it does not mirror; more go through its spool.
  package var transactionBytes = 32 << 20
  /// Pages in a list of digests, and lists that may wait for the primary.
  package var (listPages, lists) = (2048, UInt32(16))
  /// Nanoseconds between two signs of life, and without one after which a session is given up.
  package var (heartbeat, silence): (UInt64, UInt64) = (250_000_000, 5_000_000_000)
  package var plantedBug: GlobalBug?

  package init() {}
}

/// Faults that are planted to show that the simulator finds them.
package enum GlobalBug: String, CaseIterable, Sendable {
  /// A secondary applies changes that end within a mini-transaction of the primary.
  case applyWithoutCommit
  /// It goes on after a parcel was lost.
  case skipLostParcel
  /// A comparison counts as done before the log has reached the last page that was read.
  case commitBeforeLogCatchesUp
  /// A Region that has had commits of its own takes the new primary's log without a comparison.
  case rejoinWithoutComparison
  /// A Region becomes the primary within the term of the one before.
  case promoteWithoutTerm
  /// A Region becomes the primary while changes wait in its spool.
  case promoteWithSpool
  /// A secondary takes the parcels of two answers to the same hello for those of one.
  case mixSources
  /// A comparison counts as done before the releases are durable for which it has left pages out.
  case commitBeforeReleaseIsDurable
  /// The gate goes by the latest commit that no secondary has, and not by the earliest.
  case gateForgetsEarliest
  /// A secondary opens a gap whenever it has something to write, and so not again after a crash.
  case openGapAtWill
  /// An opening within a gap voids nothing.
  case voidNothingInGap
  /// Each opening of a secondary voids all that it can.
  case followerVoidsAboveVDL
  /// The opening with which a secondary ends its mirroring voids nothing.
  case promoteWithoutJump
  /// An opening that voids nothing leaves the ranges of earlier ones out of its list.
  case rejoinWithoutOwnRanges
  /// The primary sends records that are not durable yet.
  case shipAboveVDL
  /// The primary does not have its nodes keep the log that a secondary lacks.
  case foldAboveFloor
}
