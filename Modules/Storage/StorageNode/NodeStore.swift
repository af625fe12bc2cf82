import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// The sizes and limits of a node's log, journal and page store.
package struct NodeStoreConfiguration: Sendable, Hashable {
  /// The size of a page in bytes, which is the same for the whole volume.
  package var pageSize: Int
  /// The size of a log chunk in bytes, which is fixed at formatting.
  ///
  /// It is raised to hold two records of maximum size, and rounded up to 4 KiB.
  package var chunkSize: Int
  /// The maximum size of the log in bytes, which is raised to at least four chunks.
  ///
  /// Beyond this limit, the log has a reserve for records with the purpose `StagePurpose.repair`. The reserve is an
  /// eighth of the limit, and at least two chunks.
  package var logLimit: UInt64
  /// The size of the cache for the indexes of sealed chunks, in bytes.
  package var indexMemory: Int
  /// The number of changes to a page after which it gets a version ahead of read points; at least 16.
  package var changesPerVersion: Int
  package var limits: StorageNodeLimits = StorageNodeLimits()
  /// Whether new page versions go to packs, which the log lane writes: see `NodeStore+Packs`.
  package var packsPages = false
  /// A deliberate bug, which tests use to verify the simulator's checks.
  package var plantedBug: PlantedBug?
  package init(
    pageSize: Int, chunkSize: Int = 16 << 20, logLimit: UInt64 = 1 << 30, indexMemory: Int = 8 << 20,
    changesPerVersion: Int = 2048, journalLimit: Int = StorageNodeLimits().journalLimit, plantedBug: PlantedBug? = nil
  ) {
    self.pageSize = pageSize
    self.chunkSize = chunkSize
    self.logLimit = logLimit
    self.indexMemory = indexMemory
    self.changesPerVersion = changesPerVersion
    limits.journalLimit = journalLimit
    self.plantedBug = plantedBug
  }
}

/// The findings from opening a node's files.
package struct OpeningReport: Sendable, Hashable {
  /// Whether the backend was empty and has been formatted.
  package var wasFormatted = false
  /// The corrupt parts of the log, excluding a torn last write; their records must be fetched from peers.
  package var damagedLog: [DamagedRange] = []
  /// Whether the log's last flush was torn and has been discarded.
  package var cutTornTail = false
  /// The highest VDL in the flush blocks of the unsealed chunks.
  package var knownVDL = LSN.zero
  /// The number of records indexed by scanning unsealed chunks.
  package var scannedRecords = 0
}

/// A corrupt part of the log file.
package struct DamagedRange: Sendable, Hashable {
  /// The sequence number of the chunk.
  package var chunk: UInt64
  /// The byte range in the log file, which is empty if the whole chunk is missing.
  package var range: Range<UInt64>
}

/// The origin of staged records, which determines how much of the log they may fill.
package enum StagePurpose: Sendable, Hashable {
  /// Records from the writer, which may fill the log up to `logLimit`.
  case append
  /// Records from a peer that fill a gap above the SCL.
  ///
  /// They may also use the reserve beyond `logLimit`. Records above a gap cannot be coalesced, so a full log could
  /// never free space if it had to refuse the records that fill the gap.
  case repair
}

/// The result of a background job.
package struct BackgroundOutcome: Sendable, Hashable {
  package enum Kind: UInt8, Sendable, Hashable, CaseIterable {
    /// Appends the queued facts to the journal.
    case facts
    /// Preallocates space for the log.
    case reserve
    /// Writes the index of a full chunk, or records the sealed chunk in the journal.
    case seal
    /// Installs page versions, and retires chunks atomically with them.
    case pages
    /// Performs one step of journal compaction.
    case compaction
    /// Returns unused space to the file system.
    case release
    /// Overwrites a journal frame whose write has failed with a new frame that holds the queued facts.
    case repair
  }
  package var kind: Kind
  /// Whether the job succeeded.
  ///
  /// After a failure, facts stay queued and sealing is retried. Page versions and retirements are discarded, and the
  /// caller must stage them again. Installing a version is idempotent.
  package var succeeded: Bool
  /// The number of page versions installed or freed.
  package var pages = 0
  /// The sequence number of the chunk that was sealed, if any.
  package var sealed: UInt64?
  /// The sequence numbers of the chunks that were retired.
  package var retired: [UInt64] = []
}

/// The durable state of one storage node: its log, its pages, and a journal of its metadata.
///
/// The store is independent of the quorum protocol. After opening, it never writes to the backend itself. Changes are
/// *staged* in memory and returned as jobs for the caller to perform. There are two queues of jobs, called *lanes*, and
/// each has at most one job in progress: `next…` returns nil until `end…` has been called for that job.
///
///     log lane          nextFlush, endFlush, log.insert for each record, log.recycle
///     background lane   nextBackgroundJob, endBackgroundJob
///
/// After a background job fails, jobs of its kind are suspended until `retryBackground()` is called from a tick.
package struct NodeStore: ~Copyable, Sendable {
  package var log: LogStore
  package var pages: PageStore
  var journal: NodeJournal
  package let opening: OpeningReport

  let configuration: NodeStoreConfiguration
  /// The facts that are queued for the journal, in order.
  var facts: [JournalFact] = []
  /// The sequence number, as returned by `record`, of the last durable fact.
  package internal(set) var durableTicket: UInt64 = 0
  var pack = PagePack()
  var health: DiskHealth = DiskHealth()
  /// The chunks that the next page job retires.
  var retires: [UInt64] = []
  /// The background job in progress.
  var job: BackgroundJob?
  /// One bit for each kind of job that has failed and is suspended until `retryBackground`.
  var waiting: UInt16 = 0
  var lastKind: BackgroundOutcome.Kind?
  /// The number of background jobs that have ended.
  var jobsEnded: UInt64 = 0

  /// Formats an empty backend, or opens an existing one by replaying the journal and scanning the unsealed chunks.
  ///
  /// All files are synced first, because data that a killed process left in the page cache must not be treated as
  /// durable and then lost. `incarnation` is the disk identifier to store if the backend is formatted.
  ///
  /// The call throws `.cannotOpen` if the files have a different node ID, volume ID or page size. It throws
  /// `.inputOutput` if the journal is corrupt; the node must then be replaced, because it may have forgotten a volume
  /// epoch that it promised.
  package init(
    node: NodeID, volume: VolumeID, backend: any StorageBackend, configuration: NodeStoreConfiguration,
    incarnation: UInt64 = 0
  ) throws(StorageBackendError) {
    let identity = StoreIdentity(node: node, volume: volume)
    if configuration.plantedBug != .trustUnsyncedOnRestart {
      for file in StorageFile.allCases { try backend.sync(file) }
    }
    var pages = PageStore(
      backend: backend, identity: identity, pageSize: configuration.pageSize, limits: configuration.limits)
    var report = OpeningReport()
    let headers = try NodeJournal.headers(backend)
    let journal: NodeJournal
    if let found = try NodeJournal.open(backend, headers, table: &pages.table) {
      guard found.identity == identity, found.pageSize == UInt32(configuration.pageSize) else {
        throw StorageBackendError(
          .cannotOpen, operation: "open", file: found.live,
          detail: "the files belong to volume \(found.identity.volume) on node \(found.identity.node), with a page "
            + "size of \(found.pageSize) bytes")
      }
      journal = found
    } else {
      // The log and the pages are written only after formatting has stored the journal's header. If either file has
      // data although there is no header, the journal is corrupt.
      for file in [StorageFile.log, .pages] where try backend.size(of: file).value > 0 {
        throw StorageBackendError(
          .inputOutput, operation: "open", file: .journalA,
          detail: "no journal has a valid header, although \(file) exists")
      }
      report.wasFormatted = true
      journal = try NodeJournal.format(
        backend, identity: identity, pageSize: configuration.pageSize, chunkSize: LogStore.chunkSize(configuration),
        incarnation: incarnation)
    }
    var log = LogStore(
      backend: backend, identity: identity, configuration: configuration, chunkSize: Int(journal.chunkSize))
    pages.countKept(chunkSize: log.chunkSize)
    try log.open(journal.state, pages.kept, report: &report)
    self.log = log
    self.pages = pages
    self.journal = journal
    self.configuration = configuration
    opening = report
  }

  // MARK: Facts

  /// The facts that are durable: epoch, configurations, truncation list, retention, segment facts.
  package var state: JournalState { journal.state }
  /// Queues a fact for the journal and returns its *ticket*, which is a sequence number.
  ///
  /// The fact is durable when `durableTicket` reaches the ticket, and only then appears in `state`. All facts that are
  /// queued when a job begins become durable atomically. A durable truncation list is copied to `log.truncation`.
  package mutating func record(_ fact: JournalFact) -> UInt64 {
    facts.append(fact)
    return durableTicket + UInt64(facts.count)
  }

  // MARK: Log lane

  /// Copies `count` encoded records of one group into the next flush, and returns the batch's sequence number (ticket).
  ///
  /// The caller must have verified the records. The result is nil if the log is full or a record is longer than
  /// `log.recordLengthMax`. A batch may be split across blocks, and is complete when the `completedTicket` of a
  /// `FlushedBlock` reaches its ticket.
  package mutating func stage(_ bytes: [UInt8], range: Range<Int>, count: Int, purpose: StagePurpose) -> UInt64? {
    log.stage(bytes, range: range, count: count, purpose: purpose)
  }
  /// Whether the log lane has something to do: staged records, a pack, or a full chunk's index that waits for a sync.
  package var hasFlush: Bool { log.hasFlush || pack.wantsWrite && log.flight == nil }
  /// Returns the operations that write the staged records as one flush block, as far as they fit in the chunk.
  ///
  /// The result is nil if there is nothing to write or sync, a flush is in progress, or the log has no free slot.
  package mutating func nextFlush(knownVDL: LSN) -> [StorageOperation]? {
    let operations = log.beginFlush(knownVDL: knownVDL)
    if let slot = log.active?.slot, configuration.plantedBug == nil {
      ensure(pages.kept.pages(in: slot) == 0, "a flush would overwrite page versions that are stored in the log")
    }
    return operations
  }
  /// Ends the flush.
  ///
  /// On success, the caller must insert the records that it accepts and then `recycle` the block, before it calls
  /// `nextFlush` again. On failure, the block's records are dropped, so the batches that contain them do not become
  /// durable.
  package mutating func endFlush(succeeded: Bool) -> FlushedBlock { log.endFlush(succeeded: succeeded) }

  // MARK: Background lane

  /// Stages a new version of a page for the next background job.
  ///
  /// `image` may omit trailing zeros. A nil image is a tombstone, which marks the page as absent from `lsn` on. The
  /// same job frees the versions that are neither the newest nor visible at one of the pinned read points in `pins`. A
  /// version with the same LSN is replaced, which is how corruption is repaired.
  ///
  /// Returns false if the next job is full, if a page job is in progress, or if a version of the page is already staged
  /// and must be installed first, for example because a pin needs it. The caller must then retry after the job has
  /// ended.
  package mutating func stagePage(
    _ group: ProtectionGroupID, _ page: PageID, lsn: LSN, image: UnsafeRawBufferPointer?, pins: [LSN]
  ) -> Bool {
    guard let image, pins.isEmpty, preparePack() else {
      return pages.stage(group, page, lsn: lsn, image: image, pins: pins)
    }
    return stagePacked(packedRecord(image, group, page, lsn: lsn), group, page, lsn: lsn)
  }
  /// Stages the removal of every version of a page, whether or not it is pinned.
  ///
  /// The caller uses this to coalesce a discard record. It is correct only if no pin needs a version of the page, and
  /// if no chunk other than the one being coalesced has a record of the page at or below the discard record (see
  /// `LogStore.hasRecords`). Otherwise the caller must stage a tombstone, which keeps the pinned versions and hides the
  /// older records. Returns false as `stagePage` does.
  package mutating func stageDrop(_ group: ProtectionGroupID, _ page: PageID) -> Bool {
    pages.stageDrop(group, page)
  }
  /// Retires a sealed chunk in the same journal frame that installs the staged pages.
  ///
  /// The request is discarded, like the staged pages, if the page job that writes that frame fails, or if a page job
  /// that is already in progress fails.
  package mutating func stageRetire(_ sequence: UInt64) {
    if log.isSealed(sequence), !retires.contains(sequence) { retires.append(sequence) }
  }
  /// Whether a full chunk is waiting to be sealed.
  ///
  /// Before the chunk is sealed, the caller should record each segment's SCL in a `.segment` fact. At startup, the node
  /// recomputes an SCL from the records above the recorded value, so it then need not examine the records of this
  /// chunk.
  package var wantsSealing: Bool { log.chunkToSeal.map { !log.chunks[$0].isSealed } ?? false }
  /// Whether the log and the disk have enough free space for coalescing to be deferred.
  var mayDeferCoalescing: Bool { log.fullness < configuration.limits.urgentLogFullness && log.freeSpace == .enough }
  /// Resumes the kinds of jobs that were suspended after a failure.
  package mutating func retryBackground() { waiting = 0 }

  /// Returns a description of each violated invariant.
  ///
  /// It visits all structures, and is intended for tests and the simulator.
  package func checkInvariants() -> [String] {
    var wrong = log.checkInvariants() + pages.table.checkInvariants()
    let sealed = log.chunks.filter(\.isSealed).map(\.sequence)
    if sealed != journal.state.chunks.map(\.sequence) { wrong.append("store: sealed chunks differ from the journal's") }
    for slot in 0..<UInt32(max(log.slotCount, pages.kept.slotCount)) {
      let holds = pages.kept.bytes(in: slot) > 0
      let mayBeEmpty = slot == pack.slot || pages.kept.vacated.contains(slot)
      // A slot with page versions must not be free. A slot without any may be kept only if it holds the open pack or is
      // about to be freed.
      guard Int(slot) < log.slotCount, holds ? log.slotSequence[Int(slot)] != 0 : !log.isKept(slot) || mayBeEmpty else {
        wrong.append("store: slot \(slot) of the log is \(holds ? "free under" : "kept without") page versions")
        continue
      }
    }
    return wrong
  }
}
