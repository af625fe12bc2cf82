import BorealisCore
import BorealisStorageBackend
import BorealisWire

// The node's interface to its driver (`StorageNodeHost`), apart from messages, jobs and ticks.
extension StorageNode {
  /// The numbers of corrupt records and pages found and repaired since the node started.
  package var damageCounts: (found: UInt64, repaired: UInt64) { reader.damages.counts }
  /// The group configurations of the node's segments.
  package var configurations: [GroupConfiguration] { state.segments.map(\.configuration) }

  /// The promised volume epoch; requests with a lower one are rejected.
  package var volumeEpoch: VolumeEpoch { state.volumeEpoch }
  /// The number of times that a read has found a version ahead of read points to be corrupt.
  package var damagedVersionsRead: Int { reader.damagedVersionsRead }
  /// Whether the node still has to check some pages, now or on a later tick, to see if they need a version ahead of
  /// read points.
  package var hasPendingVersions: Bool { aheadWriter.hasPendingPages(store) }
  /// A number that grows with each flush of the log, also across restarts; 0 while the log is empty.
  package var logPosition: UInt64 { store.log.end.chunk << 24 | UInt64(min(store.log.end.blocks, 0xFF_FFFF)) }

  /// Returns where the newest version of a page is stored, so that a test can damage it.
  package func location(of page: PageID, in group: ProtectionGroupID) -> (file: StorageFile, offset: UInt64)? {
    guard let slot = store.pages.slot(group, page, atOrBelow: .max) else { return nil }
    if let record = store.pages.table.record(slot) { return (.log, record.position) }
    return (.pages, store.pages.position(slot))
  }

  /// Returns whether the group's segment has an unfinished page copy that no log can replace.
  package func needsPageSource(_ group: ProtectionGroupID) -> Bool {
    state.index(of: group).map { state.segments[$0].isHydrating && !state.segments[$0].canAbandonCopy } ?? false
  }

  /// Whether a page copy transfers only the pages that differ, which requires that every peer supports it.
  package var comparesPages: Bool {
    get { copier.comparesPages }
    set { (copier.comparesPages, copySource.maySendLists) = (newValue, newValue) }
  }
  /// The wall-clock time in seconds since 1970, with which the scrubber dates its passes; the driver updates it.
  package var wallClockSeconds: UInt32 {
    get { scrubber.wallClockSeconds }
    set { scrubber.wallClockSeconds = newValue }
  }
  /// Makes the node verify all its data at full speed; its copies keep counting unless it finds damage.
  package mutating func requestScrub() { scrubber.request() }

  /// Whether the driver saves acknowledged commits that a recovery has voided.
  ///
  /// That happens only if a disk was rolled back to an older copy; see `LostCommitsExporter`.
  package var keepsLostCommits: Bool {
    get { lostCommitsExporter.keepsLostCommits }
    set { lostCommitsExporter.keepsLostCommits = newValue }
  }
  /// The commits that the driver has to save; the node ignores all messages until `lostCommitsWereSaved` is called.
  package var unsavedLostCommits: LostCommits? { lostCommitsExporter.unsavedLostCommits }
  /// Reads the next encoded records of `unsavedLostCommits`, or returns nil at the end; no background job may be in
  /// progress.
  package mutating func nextLostRecords() throws(StoreReadError) -> [UInt8]? {
    try lostCommitsExporter.nextLostRecords(state, &store)
  }
  /// Lets the node continue after the driver has saved `unsavedLostCommits`.
  ///
  /// It returns false if those commits may already have been coalesced into the node's pages. The node must then be
  /// replaced, because coalescing cannot be undone.
  package mutating func lostCommitsWereSaved() -> Bool { lostCommitsExporter.lostCommitsWereSaved(state, store) }

  /// Whether coalescing will soon read the records that are being appended, which is a hint for the storage backend.
  package var readsLogBack: Bool { coalescer.pace.storesPages && !store.log.loads.isLoading }
  /// Whether the log and the disk have enough free space for coalescing to be deferred.
  package var mayDeferCoalescing: Bool { store.mayDeferCoalescing }

  /// Sets whether the node rejects new records as if its disk had failed.
  ///
  /// The node still answers page reads and the requests of other storage nodes.
  package mutating func refuseRecords(_ refuses: Bool) { store.health.refuseRecords(refuses) }

  /// Reports a failed background write once to each sender whose reply is waiting for the journal.
  ///
  /// The replies stay queued until the disk is writable again. The report lets a sender, such as a recovery, tell the
  /// operator why it is waiting.
  mutating func explainDelay(_ failure: DiskFailure, into out: inout [Outgoing]) {
    var notified: [PeerID] = []
    for reply in replies where !notified.contains(reply.request.sender) {
      notified.append(reply.request.sender)
      reject(reply.request, failure.isFull ? .diskFull : .diskFailed, into: &out)
    }
  }
}
