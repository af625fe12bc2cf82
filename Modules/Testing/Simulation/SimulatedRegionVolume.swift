import BorealisArchive
import BorealisCore
import BorealisGlobal
import BorealisVolume
import BorealisWire

/// An in-memory model of a Region's volume that retains its shared pages at every consistency point.
///
/// It exercises all behavior that `RegionVolume` permits. Reads return any allowed version, the reported ranges of
/// allocated pages include changes that are not durable yet, the log can be delayed or lost, and a call can fail before
/// or after it takes effect.
final class SimulatedRegionVolume: RegionVolume {
  /// The volume at a consistency point.
  struct Point {
    var lsn: LSN
    /// The number of log records up to this point.
    var records: Int
    /// The page contents, in the order of `sharedPages`.
    var pages: [[UInt8]]
    /// Whether each extent is allocated.
    var isMapped: [Bool]
    /// The pages that belong to this Region alone and are not replicated.
    var ownPages: [PageID: [UInt8]] = [:]
    /// Whether the Region was mirroring when it issued this point, regardless of when the point became durable.
    var isMirrored = false
  }
  /// A record before it has an LSN.
  struct Change: Equatable {
    var page: PageID
    var kind: RecordKind
    var payload: [UInt8] = []
  }
  struct Record: Equatable {
    let lsn: LSN
    let previous: LSN
    let change: Change
    /// The commit time, or nil if the record is not a consistency point.
    let time: UInt64?
  }
  /// Event counters.
  struct Counts {
    /// Extents that the Region's state machine released, and mini-transactions that it wrote a second time after a
    /// recovery, as described at `leftovers`.
    var (releases, repeats) = (0, 0)
    /// Recoveries that ended inside an LSN gap.
    var openingsInGaps = 0
    /// Backtracks, copy deltas and overruns of the log retention limit, all of which force a page comparison.
    var breaks = 0
  }
  static let (extentPages, objectPages) = (4, 24)
  private static let objects = [1, 2, 7].map(ObjectID.init(_:))
  /// All pages that engines write, in ascending order.
  static let sharedPages = objects.flatMap { object in
    (0..<objectPages).map { PageID(object: object, index: UInt64($0)) }
  }
  static let (superblock, catalogEntry) = (
    PageID(object: .catalog, index: 0), PageID(object: .catalog, index: 1)
  )

  /// The page of the volume that a Region's archiver writes when its backup begins.
  static let lineage = PageID(object: ObjectID(.max), index: 0)

  let pageSize: Int
  let zeros: [UInt8]
  let limits: ReplicationLimits
  let allocationLimit: UInt64 = 8000
  let transactionBytesMax: Int
  /// The timestamp for new commits.
  var now = Instant.zero
  /// The number of calls of `countCall` that succeed before all later ones fail, or nil to inject no failure.
  var callsLeft: Int?
  /// Called when a mini-transaction of the Region's state machine becomes durable.
  ///
  /// `isWhole` is true if the state machine declares the pages consistent.
  var onCommit: (_ transaction: MiniTransaction?, _ isWhole: Bool) -> Void = { _, _ in }
  /// Called when an invariant of the log is violated.
  var onViolation: (String) -> Void = { _ in }
  /// Whether readers on the host that has opened the volume are attached.
  var hasReaders = false
  /// Whether readers on other hosts are attached; only reopening the volume stops such readers.
  var hasOtherReaders = false
  /// Whether the next commit must reopen the volume to stop readers on other hosts, and whether a commit has done so.
  var (needsOpening, hasReopened) = (false, false)
  /// Whether a planted bug leaves readers on other hosts running when they should be stopped.
  var ignoresOtherReaders = false
  /// Whether the log occasionally has a copy delta.
  var logsCopyDeltas = false
  var counts = Counts()
  var chance: DeterministicGenerator
  var records: [Record] = []
  var points: [Point]
  /// The index in `points` of the last durable point.
  var durablePlace = 0
  var nextLSN = LSN(1)
  var voided: [LSNRange] = []
  /// The end of the last truncation range.
  var voidThrough: LSN { voided.last?.through ?? .zero }
  /// Mini-transactions above the last recovery's VDL that the recovery did not void, and that remain on some nodes.
  ///
  /// Unlike other recoveries, that of a mirroring secondary may leave the LSNs above its VDL valid, because the
  /// secondary must still store the primary's records under those LSNs. The secondary then writes these
  /// mini-transactions again, and `append(_:at:showing:)` checks that their records are the same as before.
  var leftovers: [(point: Point, records: [Record])] = []
  var isMirroring = false
  /// A secondary's write to one of its own pages, which waits for an LSN gap.
  var waitingWrite: PageWrite?
  /// Whether each extent has been written since it was last released and since the last `resetGaps`.
  ///
  /// Before the first such write, the primary leaves an LSN gap, in which a secondary can allocate the extent.
  private var hasRecords: [Bool]
  /// The index of the first record that the log still has, and of the first one that `holdLog` asked it to keep.
  private var (floor, hold): (Int, Int?) = (0, nil)

  init(pageSize: Int, _ limits: ReplicationLimits, transactionBytesMax: Int, seed: UInt64) {
    (self.pageSize, self.limits, self.transactionBytesMax) = (pageSize, limits, transactionBytesMax)
    (chance, zeros) = (DeterministicGenerator(seed: seed), Array(repeating: 0, count: pageSize))
    let count = Self.sharedPages.count
    hasRecords = Array(repeating: false, count: count / Self.extentPages)
    points = [Point(lsn: .zero, records: 0, pages: Array(repeating: zeros, count: count), isMapped: hasRecords)]
  }
  /// Makes this new volume a copy of the disks of another one, which need a recovery if that is open.
  func restore(_ other: SimulatedRegionVolume) {
    points = Array(other.points[...other.durablePlace])
    (records, durablePlace) = (Array(other.records[..<other.durable.records]), other.durablePlace)
    (voided, floor, logsCopyDeltas) = (other.voided, other.floor, other.logsCopyDeltas)
    nextLSN = max(vdl, voidThrough).advanced(by: 1)
  }
  var head: Point { points[points.count - 1] }
  var durable: Point { points[durablePlace] }
  /// The durable consistency point with this LSN.
  func point(at lsn: LSN) -> Point? {
    let place = place(from: lsn)
    return place <= durablePlace && points[place].lsn == lsn ? points[place] : nil
  }
  private func place(from lsn: LSN) -> Int { partitionPoint(points.count) { points[$0].lsn >= lsn } }
  static func place(of page: PageID) -> Int? {
    objects.firstIndex(of: page.object).flatMap { page.index < objectPages ? $0 * objectPages + Int(page.index) : nil }
  }
  /// The Region's durable state, as it would be read after a recovery.
  var stored: RegionState? { try? RegionState.load(at: vdl, durablePage) }
  func durablePage(_ page: PageID) -> [UInt8] { durable.ownPages[page] ?? zeros }
  /// The durable records of shared pages above one LSN and up to another.
  func sharedRecords(after: LSN, through: LSN) -> [Record] {
    let first = partitionPoint(durable.records) { records[$0].lsn > after }
    return records[first..<durable.records].prefix { $0.lsn <= through }.filter(\.change.page.object.isShared)
  }

  // MARK: The writer

  /// Appends a mini-transaction, which is not durable yet, and allocates extents first as the real writer does.
  ///
  /// - Parameters:
  ///   - gap: the minimum number of LSNs to skip first, or nil for a secondary's write in a gap, which skips none.
  ///   - mapsOnly: whether the changes only allocate extents, as writes of zeros to new pages do.
  @discardableResult
  func issue(_ changes: [Change], afterGap gap: UInt64? = 0, mapsOnly: Bool = false) -> LSN {
    var (point, catalog, extents) = (head, [Change](), UInt64(0))
    for change in changes {
      if !mapsOnly { apply(change, to: &point) }
      guard change.kind != .discard, let place = Self.place(of: change.page) else { continue }
      let extent = place / Self.extentPages
      if !hasRecords[extent] { (hasRecords[extent], extents) = (!mapsOnly, extents + 1) }
      if !point.isMapped[extent] { catalog.append(Change(page: Self.catalogEntry, kind: .image)) }
      point.isMapped[extent] = true
    }
    if !catalog.isEmpty || mapsOnly { catalog.append(Change(page: Self.superblock, kind: .image)) }
    if let gap { nextLSN = nextLSN.advanced(by: max(gap, extents > 0 ? limits.gap + 2 * extents : chance.below(2))) }
    return append(catalog + (mapsOnly ? [] : changes), showing: point)
  }
  func apply(_ change: Change, to point: inout Point) {
    func apply(to page: inout [UInt8]) {
      page.withUnsafeMutableBytes { page in
        change.payload.withUnsafeBytes { try? RecordPayload.apply(kind: change.kind, payload: $0, to: page) }
      }
    }
    guard let place = Self.place(of: change.page) else {
      return apply(to: &point.ownPages[change.page, default: zeros])
    }
    apply(to: &point.pages[place])
  }
  private func append(_ changes: [Change], showing point: Point) -> LSN {
    let numbered = changes.enumerated().map { (nextLSN.advanced(by: UInt64($0)), $1) }
    return append(numbered, at: now.nanoseconds, showing: point)
  }
  /// Releases an extent in a mini-transaction that ends with its catalog entry, and returns whether it was allocated.
  @discardableResult
  func issueRelease(ofExtent extent: Int) -> Bool {
    guard head.isMapped[extent] else { return false }
    var (point, places) = (head, extent * Self.extentPages..<(extent + 1) * Self.extentPages)
    (point.isMapped[extent], hasRecords[extent]) = (false, false)
    // Only the pages up to the extent's last nonzero page get a discard record.
    while places.count > 1, point.pages[places.upperBound - 1] == zeros { places = places.dropLast() }
    for place in places { point.pages[place] = zeros }
    let discards = places.map { Change(page: Self.sharedPages[$0], kind: .discard) }
    _ = append(discards + [Change(page: Self.catalogEntry, kind: .image)], showing: point)
    return true
  }
  /// Backtracks to a random earlier point with a single record.
  func issueBacktrack() {
    var point = points[chance.index(points.count)]
    (point.ownPages, counts.breaks) = (head.ownPages, counts.breaks + 1)
    resetGaps()
    _ = append([Change(page: Inheritance.headerPage, kind: .image)], showing: point)
  }
  /// Makes some more mini-transactions durable, or none.
  func flushSome() { durablePlace += chance.index(points.count - durablePlace) }
  /// Trims the log to its last `kept` durable records.
  ///
  /// Older records that `holdLog` asked for are kept too, if they are among the last `held` durable records.
  func trimLog(kept: Int, held: Int) {
    let end = durable.records
    if let hold, hold < end - held { counts.breaks += 1 }
    floor = max(floor, min(end - kept, hold.map { max($0, end - held) } ?? end))
  }

  // MARK: RegionVolume

  var vdl: LSN { durable.lsn }
  func extent(of page: PageID) -> Range<UInt64> {
    let first = page.index - page.index % UInt64(Self.extentPages)
    return first..<first + UInt64(Self.extentPages)
  }
  func span(from page: PageID) -> PageSpan? {
    let (isMapped, pages) = (head.isMapped, Self.sharedPages)
    let from = partitionPoint(pages.count) { pages[$0] >= page }
    guard let first = (from..<pages.count).first(where: { isMapped[$0 / Self.extentPages] }) else { return nil }
    let run = (first..<pages.count).prefix {
      isMapped[$0 / Self.extentPages] && pages[$0].object == pages[first].object
    }
    return PageSpan(first: pages[first], count: 1 + chance.index(run.count))
  }
  func read(_ span: PageSpan, notBefore lsn: LSN, _ body: (PageID, UnsafeRawBufferPointer) -> Void) throws(VolumeError)
  {
    try countCall()
    let lowest = place(from: lsn)
    guard lowest <= durablePlace else { return onViolation("not a prefix: LSN \(lsn) was sent but is not durable") }
    for page in span.pages {
      let pages = points[lowest + chance.index(durablePlace - lowest + 1)].pages
      let bytes = page.object.isShared ? Self.place(of: page).map { pages[$0] } ?? zeros : head.ownPages[page] ?? zeros
      bytes.withUnsafeBytes { body(page, $0) }
    }
  }
  func log(after lsn: LSN) -> (any RegionLog)? { point(at: lsn).map { Log(self, next: $0.records) } }
  func holdLog(after lsns: [LSN]) {
    hold = lsns.map { lsn in partitionPoint(records.count) { records[$0].lsn > lsn } }.filter { $0 >= floor }.min()
  }
  func stopReaders() { (hasReaders, needsOpening) = (false, hasOtherReaders && !ignoresOtherReaders) }

  func resetGaps() { hasRecords = hasRecords.map { _ in false } }

  func commit(_ transaction: borrowing MiniTransaction, afterGap gap: UInt64, isWhole: Bool) throws(VolumeError) {
    if needsOpening {
      try reopenVolume()
      hasReopened = true
    }
    if isMirroring { onViolation("conflicting logs: the secondary commits locally outside a gap") }
    try countCall()
    issue(Self.changes(of: transaction), afterGap: gap)
    try countCall()
    durablePlace = points.count - 1
    onCommit(copy transaction, isWhole)
    try countCall()
  }
  static func changes(of transaction: borrowing MiniTransaction) -> [Change] {
    var changes: [Change] = []
    transaction.forEach { page, offset, bytes in
      guard let bytes else { return changes.append(Change(page: page, kind: .discard)) }
      changes.append(Change(page: page, kind: .delta))
      RecordPayload.appendRange(offset: offset, bytes: bytes, to: &changes[changes.count - 1].payload)
    }
    return changes
  }
  func release(_ object: ObjectID, within pages: Range<UInt64>) throws(VolumeError) {
    if isMirroring { onViolation("conflicting logs: the secondary releases an extent locally") }
    try countCall()
    points[points.count - 1].ownPages = head.ownPages.filter { $0.key.object != object }
    for number in head.isMapped.indices {
      let first = Self.sharedPages[number * Self.extentPages]
      guard first.object == object, extent(of: first).clamped(to: pages) == extent(of: first) else { continue }
      guard issueRelease(ofExtent: number) else { continue }
      (durablePlace, counts.releases) = (points.count - 1, counts.releases + 1)
      onCommit(nil, false)
    }
  }
  func countCall() throws(VolumeError) {
    guard let left = callsLeft else { return }
    guard left > 0 else { throw VolumeError(.unavailable, operation: "simulate", outcome: .unknown) }
    callsLeft = left - 1
  }

  private final class Log: RegionLog {
    private let volume: SimulatedRegionVolume
    private var next: Int
    /// The time until which reads return no records.
    private var stalledUntil = Instant.zero

    init(_ volume: SimulatedRegionVolume, next: Int) { (self.volume, self.next) = (volume, next) }

    var isLost: Bool { next < volume.floor }
    func read(_ body: (RecordHeader, UnsafeRawBufferPointer) -> Bool) {
      guard volume.now >= stalledUntil else { return }
      if volume.chance.chance(1, in: 30) {
        stalledUntil = volume.now.advanced(byMilliseconds: volume.chance.below(100))
      }
      let atHand = volume.chance.chance(1, in: 2) ? volume.chance.index(4) : volume.records.count
      let last = volume.limits.plantedBug == .shipAboveVDL ? volume.head : volume.durable
      let end = min(last.records, next + atHand)
      while next < end, !isLost {
        let record = volume.records[next]
        let header = RecordHeader(
          lsn: record.lsn, previousInVolume: record.previous, previousInGroup: .zero, previousOfPage: .zero,
          page: record.change.page, group: ProtectionGroupID(0), epoch: VolumeEpoch(1), kind: record.change.kind,
          isConsistencyPoint: record.time != nil, timestamp: record.time ?? 0, payloadSize: record.change.payload.count)
        next += 1
        guard record.change.payload.withUnsafeBytes({ body(header, $0) }) else { return }
      }
    }
  }
}
