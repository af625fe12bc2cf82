import BorealisArchive
import BorealisCore
import BorealisVolume
import BorealisWire

/// The blocking operations that replication needs from a Region's volume, which is open for writing.
///
/// The driver of a Region provides the real volume, and the simulator provides one in memory.
///
/// A secondary's volume is mirroring while it stores the primary's records under their original LSNs. Local records and
/// pages are those that are not replicated, such as the catalog.
package protocol RegionVolume: AnyObject {
  var pageSize: Int { get }
  /// The LSN up to which all commits are durable.
  var vdl: LSN { get }
  /// The LSNs that recoveries have voided, in ascending order.
  var voided: [LSNRange] { get }
  /// Returns the first span of up to 256 replicated pages at or after `page` that may contain data.
  ///
  /// The result may reflect mini-transactions that are not durable yet.
  func span(from page: PageID) -> PageSpan?
  /// Calls `body` with each whole page of a span, as it was at some durable LSN that is not below `lsn`.
  func read(_ span: PageSpan, notBefore lsn: LSN, _ body: (PageID, UnsafeRawBufferPointer) -> Void) throws(VolumeError)
  /// Returns the page indexes of the extent that contains `page`, which are allocated and freed together.
  func extent(of page: PageID) -> Range<UInt64>
  /// Returns a cursor over the durable records above `lsn`, or nil if `lsn` is not a position in this volume's log.
  func log(after lsn: LSN) -> (any RegionLog)?
  /// Asks the nodes to retain the log above the lowest of `lsns`, as far as they can without delaying commits.
  func holdLog(after lsns: [LSN])

  /// Commits a mini-transaction, which is durable on return, as are all earlier ones.
  ///
  /// - Parameters:
  ///   - gap: The minimum number of LSNs to skip before it, which must not exceed `stride`.
  ///   - isWhole: Whether the replicated pages are consistent afterward, so that a backup may restore this commit.
  func commit(_ transaction: borrowing MiniTransaction, afterGap gap: UInt64, isWhole: Bool) throws(VolumeError)
  /// Makes the primary leave an LSN gap before the next record of every extent.
  ///
  /// A secondary that has not allocated the extent yet needs those LSNs for the catalog records that allocate it.
  func resetGaps()
  /// Frees the extents that lie within these pages of an object, which then read as zeros.
  func release(_ object: ObjectID, within pages: Range<UInt64>) throws(VolumeError)
  /// Stops all reader instances and waits for them; they are restarted once the pages are consistent.
  func stopReaders()

  // MARK: Mirroring

  /// The LSN of the last record that was issued.
  var lastRecord: LSN { get }
  /// The lowest LSN that the next record can have.
  var nextLSN: LSN { get }
  /// The LSN allocation limit (LAL): no LSN is assigned further than this beyond the VDL.
  var allocationLimit: UInt64 { get }
  /// The maximum size of a mini-transaction in bytes.
  var transactionBytesMax: Int { get }
  /// Whether the extent of a page is allocated, taking all issued records into account.
  func isMapped(_ page: PageID) -> Bool
  /// Issues records with their given LSNs, or returns false if it cannot.
  ///
  /// Once the volume is mirroring, `commit` is refused until `reopenVolume` is called.
  func mirror(_ transaction: borrowing MirroredTransaction) throws(VolumeError) -> Bool
  /// Waits until all issued records are durable.
  func flush() throws(VolumeError)
  /// Commits at most `recordsMax` local records in an LSN gap while the volume is mirroring.
  ///
  /// With `mapsOnly`, it allocates the extents of the transaction's pages, but does not change those pages.
  func commitInGap(_ transaction: borrowing MiniTransaction, recordsMax: Int, mapsOnly: Bool) throws(VolumeError)
  /// A write by another component of the Region, such as the archiver, that is waiting for an LSN gap.
  var waitingWrite: PageWrite? { get }
  func noteWritten(_ write: PageWrite)
  /// Ends mirroring with a recovery that voids all LSNs that may be in flight, and that may find a higher VDL.
  func reopenVolume() throws(VolumeError)
}

extension RegionVolume {
  /// The maximum number of LSNs that one mini-transaction may skip.
  var stride: UInt64 { allocationLimit / 2 }

  /// Reads a page that is local to this Region.
  func localPage(_ page: PageID) throws(VolumeError) -> [UInt8] {
    var bytes: [UInt8] = []
    try read(PageSpan(first: page, count: 1), notBefore: vdl) { bytes = Array($1) }
    return bytes
  }
}

/// A write to the beginning of a page that is local to a Region.
package struct PageWrite: Hashable, Sendable {
  package let page: PageID
  package let bytes: [UInt8]

  package init(_ page: PageID, _ bytes: [UInt8]) { (self.page, self.bytes) = (page, bytes) }
}

/// A forward cursor in a volume's durable log.
package protocol RegionLog: AnyObject {
  /// Calls `body` with each available record and its payload, until `body` returns false.
  func read(_ body: (RecordHeader, UnsafeRawBufferPointer) -> Bool)
  /// Whether the next record can no longer be obtained.
  var isLost: Bool { get }
}

/// The sizes and timeouts of replication, which the simulator reduces.
package struct ReplicationLimits: Sendable {
  /// The target size of a replication batch, and the limit on unacknowledged batches, in bytes.
  package var (batchBytes, windowBytes) = (256 << 10, 8 << 20)
  /// The size of an LSN gap, and the maximum number of a secondary's own records that are in flight in it.
  ///
  /// If the secondary restarts while it writes in a gap, its recovery voids the LSNs that may have been in flight. Each
  /// such restart therefore consumes `gapRecords` LSNs of the gap.
  package var (gap, gapRecords): (UInt64, Int) = (512, 32)
  /// The maximum bytes of log per mini-transaction of a secondary that is not mirroring; larger changes are staged in
  /// the replication spool.
  package var transactionBytes = 32 << 20
  /// The number of page digests in each list of a page comparison, and the maximum number of lists that await
  /// comparison.
  package var (listPages, lists) = (2048, UInt32(16))
  /// The heartbeat interval, and the time without a message after which the replication session between the primary and
  /// a secondary ends, in nanoseconds.
  package var (heartbeat, sessionTimeout): (UInt64, UInt64) = (250_000_000, 5_000_000_000)
  package var plantedBug: GlobalBug?

  package init() {}
}

/// Deliberate defects with which tests prove that the simulator's checkers work.
package enum GlobalBug: String, CaseIterable, Sendable {
  /// A secondary applies changes that end within a mini-transaction of the primary.
  case applyWithoutCommit
  /// A secondary continues its session after a replication batch was lost.
  case skipLostParcel
  /// A page comparison counts as done before the log was sent up to the LSN at which the last page was read.
  case commitBeforeLogCatchesUp
  /// A Region that has diverged applies the new primary's log without a comparison.
  case rejoinWithoutComparison
  /// A Region becomes the primary without starting a new term.
  case promoteWithoutTerm
  /// A Region becomes the primary before it has applied the changes that it has staged on its volume.
  case promoteWithSpool
  /// A secondary mixes the replication batches of two responses to the same request for a replication session.
  case mixSources
  /// A page comparison that has treated freed extents as zeros ends before the records that freed them are durable.
  case commitBeforeReleaseIsDurable
  /// The primary enforces the RPO by the age of the latest unreplicated commit instead of the earliest.
  case gateForgetsEarliest
  /// A secondary opens an LSN gap (see `LogMirror`) depending on its pending local writes, not on the primary's log.
  ///
  /// Opening a gap writes a record. After a crash, the pending writes may differ, so the secondary may write different
  /// records for the same part of the primary's log.
  case openGapAtWill
  /// A recovery within an LSN gap voids nothing.
  case voidNothingInGap
  /// Every recovery of a secondary voids all LSNs up to the allocation limit, although the secondary still needs those
  /// LSNs for the primary's records.
  case followerVoidsAboveVDL
  /// The recovery with which a secondary ends mirroring voids nothing.
  case promoteWithoutJump
  /// A recovery that voids nothing omits the truncation ranges of earlier recoveries from its list.
  case rejoinWithoutOwnRanges
  /// The primary sends records that are not durable yet.
  case shipAboveVDL
  /// The primary does not make its nodes retain the log that a secondary still needs.
  case foldAboveFloor
  /// The primary omits a copy delta from the replicated log without starting a comparison.
  case omitCopyDelta
  /// A primary takes every position up to its VDL for a commit of its own, even if its volume is an older copy.
  case trustLowerLSNs
}
