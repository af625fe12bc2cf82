import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// The state machine of a volume's single writer.
///
/// It assigns LSNs, links and batches records, counts acknowledgements, wakes the callers whose commits are durable,
/// and streams the log to readers. It performs no I/O: a driver calls it and then carries out the `VolumeEffects` (see
/// `Documentation/Internals/Architecture.md`).
///
/// It maintains these invariants (see `checkInvariants()`):
///
/// - I2: The VDL, the VCL and each PGCL never decrease, and `minReadPoint <= VDL <= VCL`.
/// - I5: No LSN above `VDL + LAL` is issued. The limit is counted from the end of the last truncation range until the
///   VDL has passed it.
/// - I11: A page is evicted only if its LSN is at or below the VDL.
/// - The VDL is a consistency point, and every record at or below the VCL is on a write quorum of its group.
///
/// Source: P17 §4, P18 §2 and §3.
@usableFromInline package struct VolumeWriter: ~Copyable, Sendable {
  /// A record above VDL.
  struct Outstanding: Sendable {
    var lsn: LSN
    var group: UInt32
    /// The encoded size in bytes, with bit 31 set for a consistency point.
    var sizeAndFlag: UInt32
    var size: Int { Int(sizeAndFlag & 0x7FFF_FFFF) }
    var isConsistencyPoint: Bool { sizeAndFlag >> 31 == 1 }
  }
  /// The record that is being encoded, whose size and checksum are filled in when the next record starts or the
  /// mini-transaction ends.
  struct Unsealed: Sendable {
    var group: Int
    var start: Int
    var lsn: LSN
  }
  struct ReaderRegistration: Sendable {
    var peer: PeerID
    var lowest: LSN
    var applied: LSN
    var deadline: Instant
  }

  // Identity
  var configuration: VolumeWriterConfiguration
  let volume: VolumeID
  /// The volume epoch of this writer.
  package let epoch: VolumeEpoch
  let opening: OpeningID
  let instance: PeerID
  let openedIsNew: Bool
  /// The nodes that an operator has declared lost.
  let lostNodes: [NodeID]
  /// Whether each change is sent as the whole page.
  let wholePages: Bool
  /// The compressor of page images, or nil if they are sent as they are.
  var images: CompressedImage?
  /// The encoder of copy deltas, or nil if the writer logs none.
  var copies: CopyDelta?
  /// The first LSN that this writer may issue, from which the LAL is counted until the VDL has passed it.
  let firstLSN: LSN

  // The log
  /// The LSN that the next record will have.
  package internal(set) var nextLSN: LSN
  /// The LSN of the last record that was issued or that recovery retained, to which the next record links back.
  package internal(set) var lastRecord: LSN
  /// Volume complete LSN.
  package internal(set) var vcl: LSN
  /// Volume durable LSN.
  package internal(set) var vdl: LSN
  /// The PGMRPL, below which no read is served.
  package internal(set) var minReadPoint: LSN
  var groups: [WriterGroup]
  /// The groups that ticks must visit because they have unfinished work, in ascending order.
  var activeGroups: [Int]
  var memberNodes = MemberNodes()
  /// When each node gets its next heartbeat.
  var nextRound: Instant
  var outstanding = Ring(filler: Outstanding(lsn: .zero, group: 0, sizeAndFlag: 0), capacity: 1024)
  /// The number of records at the front of `outstanding` that are at or below the VCL.
  var coveredCount = 0
  var bytesInFlight = 0
  var unsealed: Unsealed?
  /// Whether the volume mirrors the log of a primary Region, which assigns the LSNs.
  package internal(set) var isMirroring: Bool
  /// The time of the last commit in whole seconds.
  ///
  /// In a global database, the first commit of each second follows an LSN gap. A secondary Region uses that gap to log
  /// the commit time.
  var lastSecond: UInt64 = 0

  // State
  var fenced = false
  var loader = CatalogLoader()
  /// The LSN of the last record of the catalog that this writer has issued.
  var lastCatalogRecord = LSN.zero
  var catalog: VolumeCatalog
  /// Whether a commit has failed with `.wouldBlock`, so that the effects must report when to retry it.
  var isBlocked = false
  var growth = Growth()
  /// The nodes that have reported a full or failed disk.
  var diskProblems: [DiskProblem] = []
  /// The state of automatic repair, or nil if it is disabled.
  var repair: VolumeRepair?
  /// The machines between which segments are balanced; empty if the segments stay where they were placed.
  package var machines: [StorageMachine] = [] {
    didSet { if machines != oldValue { repair?.reviewAllGroups() } }
  }
  var waiters = WaiterQueue()
  var wakeCount: UInt64 = 0
  var hold = CommitHold()
  var quorumSamples: QuorumSamples = QuorumSamples()
  var rotation = ZoneRotation()
  /// Whether a commit with `isAwaited: false` may still be unsent.
  ///
  /// Sending such a commit is deferred, because no caller is waiting for it yet. While this is true, `wait` must
  /// therefore check for batches to send.
  var hasUnsent = false
  /// The highest LSN that was passed to `wait` or committed with `isAwaited: true`.
  var awaited = LSN.zero

  // Pages
  var pages: PageReads
  /// The pages that were being fetched when the current mini-transaction overwrote them completely.
  ///
  /// Their waiting reads are served from the cache once the whole mini-transaction is applied.
  var overwrittenPending: [PendingPages.Page] = []
  /// Samples of the log's size, oldest first and at least `readPointBytesMax / 16` bytes apart.
  ///
  /// They show how much log has followed a read point, which determines when that read point expires.
  var marks: [LogMark] = []
  /// An upper bound on the space that this writer's records have used in the log of one node, in bytes.
  var logBytes: UInt64 = 0

  // Readers
  var readers: [ReaderRegistration] = []
  /// The readers' read points that have expired and may still be in use.
  ///
  /// They no longer hold back the PGMRPL, but the file system postpones freeing the pages that they may need.
  var expiredReaders: [ReaderRegistration] = []
  /// The last VDL that was sent to the readers.
  var streamedVDL: LSN
  var tap = LogTaps()
  /// The nodes' requests for pages from the backup, until the archiver takes them.
  var backupPageRequests: [BackupPageRequest] = []
  var rewrites = PageRewrites()
  /// The LSN below which read points have expired, because more than `readPointBytesMax` of log has followed them.
  var expiredBelow = LSN.zero

  // Scratch buffers, which are reused so that a commit does not allocate.
  var delta = DeltaEncoder()
  var planned: [Int32] = []
  var newEntries: [Int] = []
  var touched: [Int] = []
  var counters = VolumeWriterStatistics()

  /// Creates the writer of a volume that was just recovered or created.
  ///
  /// Nodes and readers send their messages to `instance`. If `surviving` is given, it must be the cache of an earlier
  /// writer of the same volume.
  package init(
    opened: OpenedVolume, configuration: VolumeWriterConfiguration, instance: PeerID, now: Instant,
    surviving: consuming SurvivingCache? = nil
  ) {
    precondition(configuration.pageSize >= 512 && configuration.pageSize <= 65536)
    precondition(configuration.pageSize & (configuration.pageSize - 1) == 0, "the page size must be a power of two")
    precondition(opened.lastRecord < opened.nextLSN && opened.vdl < opened.nextLSN)
    self.configuration = configuration
    self.instance = instance
    volume = opened.volume
    epoch = opened.epoch
    opening = opened.opening
    openedIsNew = opened.isNew
    lostNodes = opened.lostNodes
    wholePages = configuration.payload == .pageImages
    if configuration.compressesImages, !wholePages { images = CompressedImage(pageSize: configuration.pageSize) }
    if configuration.logsCopyDeltas { copies = CopyDelta(pageSize: configuration.pageSize) }
    isMirroring = configuration.isMirroring
    firstLSN = opened.nextLSN
    nextLSN = opened.nextLSN
    lastRecord = opened.lastRecord
    vcl = opened.vdl
    vdl = opened.vdl
    minReadPoint = opened.vdl
    streamedVDL = opened.vdl
    groups = opened.groups.map {
      WriterGroup(
        $0, epoch: opened.epoch, truncationEpoch: opened.truncation.epoch, now: now,
        plantedBug: configuration.plantedBug)
    }
    activeGroups = Array(opened.groups.indices)
    nextRound = now.advanced(byNanoseconds: configuration.heartbeatInterval * Self.roundIntervals)
    catalog = VolumeCatalog(
      pageSize: configuration.pageSize, extentPages: configuration.extentPages, groupPages: configuration.groupPages,
      firstExtentPages: configuration.firstExtentPages)
    repair = configuration.repair.map {
      VolumeRepair($0, policy: configuration.policy, topology: configuration.topology, now: now)
    }
    let segments = SegmentReads(
      envelope: MessageHeader(
        volume: opened.volume, sender: instance, volumeEpoch: opened.epoch, opening: opened.opening),
      timeout: configuration.readTimeout, hedgeAfter: configuration.readHedgeAfter,
      firstRequest: UInt64(opened.epoch.value) << 40 | 1)
    pages = PageReads(
      cache: VolumeWriter.cache(surviving, configuration, opened), readAheadPages: configuration.readAheadPages,
      limits: configuration.limits, segments: segments, plantedBug: configuration.plantedBug)
    tap.archive.bytesMax = configuration.limits.retainedBatchBytes
    tap.regions.bytesMax = configuration.limits.retainedBatchBytes
    for (number, group) in opened.groups.enumerated() { memberNodes.update(number, from: nil, to: group.configuration) }
  }

  /// Writes the catalog of a new volume or starts loading that of an existing one, after which `isOpen` becomes true.
  package mutating func start(now: Instant, into e: inout VolumeEffects) {
    guard loader.phase == .idle, !groups.isEmpty else { return }
    if openedIsNew {
      createCatalog(now: now, into: &e)
    } else {
      loader.start(at: vdl)
      pages.askCatalog(PageID(object: .catalog, index: 0), at: vdl, groups: groups, now: now, into: &e)
    }
  }

  /// Whether commits and reads are accepted.
  @usableFromInline package var isOpen: Bool { loader.phase == .done && !fenced }
  /// Whether another writer has opened the volume, which makes this one permanently unusable.
  @usableFromInline package var isFenced: Bool { fenced }
  /// The error if the volume cannot be opened because its catalog is invalid or unreadable.
  package var openFailure: VolumeError? {
    guard loader.phase == .failed else { return pages.segments.catalogDamage }
    return VolumeError(.damaged, operation: "open", detail: loader.failure?.description ?? "")
  }
  /// The configuration of every group, indexed by group ID.
  package var configurations: [GroupConfiguration] { groups.map(\.configuration) }
  /// Returns the PGCL of a group, or nil if the group does not exist.
  package func completeLSN(of group: ProtectionGroupID) -> LSN? {
    Int(group.value) < groups.count ? groups[Int(group.value)].pgcl : nil
  }
  /// SCL of each member of a group, by its index in the configuration.
  package func segmentLSNs(of group: ProtectionGroupID) -> [LSN] {
    Int(group.value) < groups.count ? groups[Int(group.value)].scls : []
  }

  /// Stops the writer and frees its cache, which would otherwise use memory until the driver is deallocated.
  ///
  /// - Parameter keepsCache: Whether to keep the cache instead, so that `surrenderCache` can pass it to the next
  ///   writer.
  package mutating func close(keepsCache: Bool = false) {
    loader.cancel()
    if !keepsCache { _ = pages.takeCache() }
  }

  func checkUsable(_ operation: StaticString) throws(VolumeError) {
    if fenced { throw VolumeError(.fenced, operation: operation) }
    if loader.phase != .done { throw VolumeError(.closed, operation: operation) }
  }

  // MARK: Waiting

  /// Returns true if `lsn` is durable, and otherwise registers `waiter` to be reported once in `VolumeEffects.durable`.
  ///
  /// - Throws: `.fenced` with an unknown outcome, or `.invalidArgument` for an LSN that was never issued.
  @usableFromInline package mutating func wait(
    for lsn: LSN, waiter: WaiterID, now: Instant, into e: inout VolumeEffects
  ) throws(VolumeError) -> Bool {
    if lsn <= vdl { return true }
    if fenced { throw VolumeError(.fenced, operation: "wait", outcome: .unknown, lsn: lsn) }
    guard lsn <= lastRecord else { throw VolumeError(.invalidArgument, operation: "wait", lsn: lsn) }
    waiters.insert(lsn, id: waiter)
    awaited = max(awaited, lsn)
    // With `holdsForWoken`, batches that are not full are briefly held back after callers are woken, so that the next
    // commits of those callers share a batch. `isLast` means that this is the last caller that was expected.
    let isLast = configuration.holdsForWoken && hold.noteReturned(now: now)
    if isLast || hasUnsent {
      hasUnsent = awaited < lastRecord
      for group in activeGroups { sendIfDue(group, now: now, into: &e) }
    } else if configuration.holdsForWoken, hold.isHolding(now: now) {
      e.timer = e.timer ?? hold.takeTimer()
    }
    return false
  }
}
