public import BorealisCore
import BorealisReplicationPolicy
public import BorealisWire

/// The one writer of a volume: gives LSNs, keeps the chains, sends batches, counts quorums, wakes waiters, feeds
/// readers.
///
/// A pure machine (see `Documentation/Internals/Architecture.md`): the shell steps it, then performs the effects.
/// Invariants, checked by `checkInvariants()`:
/// - I2: VDL, VCL and PGCL never decrease, and `minReadPoint <= VDL <= VCL`.
/// - I5: no LSN above `VDL + LAL` is issued (counted from the end of the void range until VDL has passed it).
/// - I11: a page leaves the cache only when its LSN is at or below VDL.
/// - VDL is a consistency point, and every record at or below VCL is on a write quorum of its group.
/// Source: P17 §4, P18 §2 and §3.
public struct VolumeWriter: ~Copyable, Sendable {
  /// A record above VDL.
  struct Outstanding: Sendable {
    var lsn: LSN
    var group: UInt32
    /// Encoded bytes; bit 31 marks a consistency point.
    var sizeAndFlag: UInt32
    var size: Int { Int(sizeAndFlag & 0x7FFF_FFFF) }
    var isConsistencyPoint: Bool { sizeAndFlag >> 31 == 1 }
  }
  /// The record whose end is not known yet: sealed when the next one begins.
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
  /// The volume epoch won by this opening.
  public let epoch: VolumeEpoch
  let opening: OpeningID
  let instance: PeerID
  let openedIsNew: Bool
  /// Whether each change is sent as the whole page.
  let wholePages: Bool
  /// The compressor of page images, or nil if they are sent as they are.
  var images: CompressedImage?
  /// No record lies between the last kept one and this LSN: LAL counts from here until VDL has passed it.
  let firstLSN: LSN

  // The log
  /// The LSN that the next record will have.
  public internal(set) var nextLSN: LSN
  /// The last record issued (or kept at opening): where the volume chain goes on.
  package internal(set) var lastRecord: LSN
  /// Volume complete LSN.
  public internal(set) var vcl: LSN
  /// Volume durable LSN.
  public internal(set) var vdl: LSN
  /// PGMRPL: no read below it will be served.
  public internal(set) var minReadPoint: LSN
  var groups: [WriterGroup]
  /// The groups that are not idle, in ascending order; see `VolumeWriter+Heartbeats`.
  var activeGroups: [Int]
  var memberNodes = MemberNodes()
  /// When each node gets its next heartbeat.
  var nextRound: Instant
  var outstanding = Ring(filler: Outstanding(lsn: .zero, group: 0, sizeAndFlag: 0), capacity: 1024)
  /// How many at the front of `outstanding` are at or below VCL.
  var coveredCount = 0
  var bytesInFlight = 0
  var unsealed: Unsealed?
  /// Whether LSNs are another volume's to give.
  package internal(set) var isMirroring: Bool
  /// The second of the wall clock in which the last commit was made.
  var lastSecond: UInt64 = 0

  // State
  var fenced = false
  var loader = CatalogLoader()
  var catalog: VolumeCatalog
  /// A commit was refused: tell when there is room.
  var isBlocked = false
  var growth = Growth()
  /// Nodes whose disks take nothing, as they say.
  var troubles: [NodeTrouble] = []
  /// nil where the volume does not heal by itself.
  var repair: VolumeRepair?
  /// The machines between which segments are balanced; empty if the segments stay where they were placed.
  package var machines: [StorageMachine] = [] {
    didSet { if machines != oldValue { repair?.reviewAllGroups() } }
  }
  var waiters = WaiterQueue()
  var wakeCount: UInt64 = 0
  var hold = CommitHold()
  /// Something was committed that nobody waited for: the next wait sends it.
  var hasUnsent = false
  /// The highest LSN that a caller waits for, or has said it will wait for.
  var awaited = LSN.zero

  // Pages
  var pages: PageReads
  /// Pages that were waited for and that the mini-transaction being committed has written whole.
  var landed: [PendingPages.Page] = []
  /// The oldest first; each a sixteenth of `readPointBytesMax` after the one before.
  var marks: [LogMark] = []
  /// Bytes that a node's log has taken, at most, for what was written here.
  var logBytes: UInt64 = 0

  // Readers
  var readers: [ReaderRegistration] = []
  /// Read points of readers that were given up and may still be in use.
  var lapsedReaders: [ReaderRegistration] = []
  /// VDL that readers were told last.
  var streamedVDL: LSN
  var tap = LogTaps()
  /// Read points below this LSN were given up.
  var expiredBelow = LSN.zero

  // Reused, so that a commit does not allocate.
  var delta = DeltaEncoder()
  var planned: [Int32] = []
  var newEntries: [Int] = []
  var touched: [Int] = []
  var counters = VolumeWriterStatistics()

  /// Takes an opened volume over, under the name `instance`, to which nodes and readers answer; and the cache of a
  /// former writer of the same volume, where there is one.
  public init(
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
    wholePages = configuration.payload == .pageImages
    if configuration.compressesImages, !wholePages { images = CompressedImage(pageSize: configuration.pageSize) }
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
      segments: segments, plantedBug: configuration.plantedBug)
    for (number, group) in opened.groups.enumerated() { memberNodes.update(number, from: nil, to: group.configuration) }
  }

  /// Begins: writes the catalog of a new volume, or loads that of an existing one; then `isOpen`.
  public mutating func start(now: Instant, into e: inout VolumeEffects) {
    guard loader.phase == .idle, !groups.isEmpty else { return }
    if openedIsNew {
      createCatalog(now: now, into: &e)
    } else {
      loader.start(at: vdl)
      pages.askCatalog(PageID(object: .catalog, index: 0), at: vdl, groups: groups, now: now, into: &e)
    }
  }

  /// Whether commits and reads are accepted.
  public var isOpen: Bool { loader.phase == .done && !fenced }
  /// Whether another writer has taken the volume: nothing can be done with this one any more.
  public var isFenced: Bool { fenced }
  /// Why the volume cannot be opened, where that is so: its catalog is not readable as one.
  public var openFailure: VolumeError? {
    guard loader.phase == .failed else { return nil }
    return VolumeError(.damaged, operation: "open", detail: loader.failure?.description ?? "")
  }
  /// Members and rules of every group, by number.
  public var configurations: [GroupConfiguration] { groups.map(\.configuration) }
  /// PGCL of a group; nil where there is no such group.
  public func completeLSN(of group: ProtectionGroupID) -> LSN? {
    Int(group.value) < groups.count ? groups[Int(group.value)].pgcl : nil
  }
  /// SCL of each member of a group, by its index in the configuration.
  public func segmentLSNs(of group: ProtectionGroupID) -> [LSN] {
    Int(group.value) < groups.count ? groups[Int(group.value)].scls : []
  }

  /// Ends all use, and gives the cache's memory back: somebody may hold the instance for long after.
  ///
  /// - Parameter keepsCache: it stays, for `surrenderCache`.
  public mutating func close(keepsCache: Bool = false) {
    loader.cancel()
    if !keepsCache { _ = pages.takeCache() }
  }

  func checkUsable(_ operation: StaticString) throws(VolumeError) {
    if fenced { throw VolumeError(.fenced, operation: operation) }
    if loader.phase != .done { throw VolumeError(.closed, operation: operation) }
  }

  // MARK: Waiting

  /// Whether `lsn` is durable; where it is not, `VolumeEffects.durable` will name the waiter once.
  ///
  /// - Throws: `.fenced` (outcome unknown), `.invalidArgument` for an LSN that was never issued.
  public mutating func wait(
    for lsn: LSN, waiter: WaiterID, now: Instant, into e: inout VolumeEffects
  ) throws(VolumeError) -> Bool {
    if lsn <= vdl { return true }
    if fenced { throw VolumeError(.fenced, operation: "wait", outcome: .unknown, lsn: lsn) }
    guard lsn <= lastRecord else { throw VolumeError(.invalidArgument, operation: "wait", lsn: lsn) }
    waiters.insert(lsn, id: waiter)
    awaited = max(awaited, lsn)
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
