import BorealisArchive
import BorealisCore
import BorealisGlobal
import BorealisVolume
import BorealisWire

/// A Region's volume in memory, which remembers its shared pages at every consistency point.
///
/// It takes each liberty that `RegionVolume` leaves: reads are of any allowed LSN, spans go by what is not durable yet,
/// the log comes late or is gone, and a call may fail before or after its effect.
final class SimulatedRegionVolume: RegionVolume {
  /// The volume at a consistency point.
  struct Point {
    var lsn: LSN
    /// The number of records up to it.
    var records: Int
    /// By place in `sharedPages`.
    var pages: [[UInt8]]
    /// Whether each extent has room.
    var isMapped: [Bool]
  }
  /// A record before it has an LSN.
  struct Change {
    var page: PageID
    var kind: RecordKind
    var payload: [UInt8] = []
  }
  static let (extentPages, objectPages) = (4, 24)
  private static let objects = [1, 2, 7].map(ObjectID.init(_:))
  /// All pages that engines write, in ascending order.
  static let sharedPages = objects.flatMap { object in
    (0..<objectPages).map { PageID(object: object, index: UInt64($0)) }
  }
  private static let (superblock, catalogEntry) = (
    PageID(object: .catalog, index: 0), PageID(object: .catalog, index: 1)
  )

  let pageSize: Int
  let zeros: [UInt8]
  /// The time that commits are given.
  var now = Instant.zero
  /// Calls that succeed before one fails; nil: all of them.
  var callsLeft: Int?
  /// Called after each mini-transaction of the Region's machine, with whether the pages are said to be whole.
  var onCommit: (_ transaction: MiniTransaction?, _ isWhole: Bool) -> Void = { _, _ in }
  /// Whether instances read it.
  var hasReaders = false
  /// Extents of shared objects that the Region's machine has given back.
  private(set) var released = 0
  private var chance: DeterministicGenerator
  private var records: [(header: RecordHeader, payload: [UInt8])] = []
  private var points: [Point]
  private var durablePlace = 0
  private var nextLSN: UInt64 = 1
  /// The pages of the Region's own objects, by index.
  private var (statePages, spoolPages): ([[UInt8]], [[UInt8]]) = ([], [])
  /// The first record that the log still has, and the first one that it was asked to keep.
  private var (floor, hold): (Int, Int?) = (0, nil)

  init(pageSize: Int, seed: UInt64) {
    (self.pageSize, chance, zeros) = (
      pageSize, DeterministicGenerator(seed: seed), Array(repeating: 0, count: pageSize)
    )
    let count = Self.sharedPages.count
    let isMapped = Array(repeating: false, count: count / Self.extentPages)
    points = [Point(lsn: .zero, records: 0, pages: Array(repeating: zeros, count: count), isMapped: isMapped)]
  }
  var head: Point { points[points.count - 1] }
  var durable: Point { points[durablePlace] }
  /// The durable consistency point with this LSN.
  func point(at lsn: LSN) -> Point? {
    let place = place(from: lsn)
    return place <= durablePlace && points[place].lsn == lsn ? points[place] : nil
  }
  private func place(from lsn: LSN) -> Int { firstPlace(points.count) { points[$0].lsn >= lsn } }
  private static func place(of page: PageID) -> Int? {
    objects.firstIndex(of: page.object).flatMap { page.index < objectPages ? $0 * objectPages + Int(page.index) : nil }
  }
  /// What the next opening would read of the Region.
  var stored: RegionState? { try? RegionState.load(ownPage) }
  private func ownPage(_ page: PageID) -> [UInt8] {
    let pages = page.object == RegionState.object ? statePages : spoolPages
    return page.index < pages.count ? pages[Int(page.index)] : zeros
  }

  // MARK: The writer

  /// Appends a mini-transaction, which is not durable yet; as the real writer does, it gives room to extents first.
  @discardableResult
  func issue(_ changes: [Change]) -> LSN {
    var (point, catalog) = (head, [Change]())
    for change in changes {
      guard let place = Self.place(of: change.page) else { continue }
      point.pages[place].withUnsafeMutableBytes { page in
        change.payload.withUnsafeBytes { try? RecordPayload.apply(kind: change.kind, payload: $0, to: page) }
      }
      guard change.kind != .discard, !point.isMapped[place / Self.extentPages] else { continue }
      point.isMapped[place / Self.extentPages] = true
      catalog = [Change(page: Self.catalogEntry, kind: .image), Change(page: Self.superblock, kind: .image)]
    }
    return append(catalog + changes, showing: point)
  }
  private func append(_ changes: [Change], showing point: Point) -> LSN {
    for (number, change) in changes.enumerated() {
      let isLast = number == changes.count - 1
      let header = RecordHeader(
        lsn: LSN(nextLSN), previousInVolume: .zero, previousInGroup: .zero, previousOfPage: .zero, page: change.page,
        group: ProtectionGroupID(0), epoch: VolumeEpoch(1), kind: change.kind, isConsistencyPoint: isLast,
        timestamp: isLast ? now.nanoseconds : 0, payloadSize: change.payload.count)
      records.append((header, change.payload))
      nextLSN += 1
    }
    points.append(Point(lsn: LSN(nextLSN - 1), records: records.count, pages: point.pages, isMapped: point.isMapped))
    return head.lsn
  }
  /// Gives an extent back, in a mini-transaction that ends with its entry of the catalog; whether it had room.
  @discardableResult
  func issueRelease(ofExtent extent: Int) -> Bool {
    guard head.isMapped[extent] else { return false }
    var (point, places) = (head, extent * Self.extentPages..<(extent + 1) * Self.extentPages)
    point.isMapped[extent] = false
    // Only the pages up to the last one that was written get a record.
    while places.count > 1, point.pages[places.upperBound - 1] == zeros { places = places.dropLast() }
    for place in places { point.pages[place] = zeros }
    let discards = places.map { Change(page: Self.sharedPages[$0], kind: .discard) }
    _ = append(discards + [Change(page: Self.catalogEntry, kind: .image)], showing: point)
    return true
  }
  /// Shows the pages of an earlier point again, with a single record.
  func issueBacktrack() {
    _ = append([Change(page: Inheritance.headerPage, kind: .image)], showing: points[chance.index(points.count)])
  }
  /// Makes some more mini-transactions durable, or none.
  func flushSome() { durablePlace += chance.index(points.count - durablePlace) }
  /// Lets go of the log but for `kept` records, or for `held` of them at most where it was asked to.
  func trimLog(kept: Int, held: Int) {
    let end = durable.records
    floor = max(floor, min(end - kept, hold.map { max($0, end - held) } ?? end))
  }
  /// Ends an opening: of what was not durable a prefix is kept, and the LSNs after it are void.
  func recover() {
    flushSome()
    points.removeLast(points.count - 1 - durablePlace)
    records.removeLast(records.count - head.records)
    (nextLSN, hold, callsLeft, hasReaders) = (nextLSN + 100, nil, nil, false)
  }

  // MARK: RegionVolume

  var vdl: LSN { durable.lsn }
  func extent(of page: PageID) -> Range<UInt64> {
    let first = page.index - page.index % UInt64(Self.extentPages)
    return first..<first + UInt64(Self.extentPages)
  }
  func span(from page: PageID) -> PageSpan? {
    let (isMapped, pages) = (head.isMapped, Self.sharedPages)
    let from = firstPlace(pages.count) { pages[$0] >= page }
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
    precondition(lowest <= durablePlace, "a read is asked for at an LSN that is not durable")
    for page in span.pages {
      let pages = points[lowest + chance.index(durablePlace - lowest + 1)].pages
      let bytes = page.object.isShared ? Self.place(of: page).map { pages[$0] } ?? zeros : ownPage(page)
      bytes.withUnsafeBytes { body(page, $0) }
    }
  }
  func log(after lsn: LSN) -> (any RegionLog)? { point(at: lsn).map { Log(self, next: $0.records) } }
  func holdLog(after lsns: [LSN]) {
    hold = lsns.map { lsn in firstPlace(records.count) { records[$0].header.lsn > lsn } }.filter { $0 >= floor }.min()
  }
  func stopReaders() { hasReaders = false }

  func commit(_ transaction: borrowing MiniTransaction, isWhole: Bool) throws(VolumeError) {
    try countCall()
    var changes: [Change] = []
    transaction.forEach { page, offset, bytes in
      guard let bytes else { return changes.append(Change(page: page, kind: .discard)) }
      changes.append(Change(page: page, kind: .delta))
      RecordPayload.appendRange(offset: offset, bytes: bytes, to: &changes[changes.count - 1].payload)
      if page.object == RegionState.object { write(bytes, at: offset, ofPage: Int(page.index), in: &statePages) }
      if page.object == RegionState.spool { write(bytes, at: offset, ofPage: Int(page.index), in: &spoolPages) }
    }
    issue(changes)
    durablePlace = points.count - 1
    onCommit(copy transaction, isWhole)
    try countCall()
  }
  private func write(_ bytes: UnsafeRawBufferPointer, at offset: Int, ofPage index: Int, in pages: inout [[UInt8]]) {
    while pages.count <= index { pages.append(zeros) }
    pages[index].replaceSubrange(offset..<offset + bytes.count, with: bytes)
  }
  func release(_ object: ObjectID, within pages: Range<UInt64>) throws(VolumeError) {
    try countCall()
    if object == RegionState.spool { spoolPages = [] }
    for number in head.isMapped.indices {
      let first = Self.sharedPages[number * Self.extentPages]
      guard first.object == object, extent(of: first).clamped(to: pages) == extent(of: first) else { continue }
      guard issueRelease(ofExtent: number) else { continue }
      (durablePlace, released) = (points.count - 1, released + 1)
      onCommit(nil, false)
    }
  }
  private func countCall() throws(VolumeError) {
    guard let left = callsLeft else { return }
    guard left > 0 else { throw VolumeError(.unavailable, operation: "simulate", outcome: .unknown) }
    callsLeft = left - 1
  }

  private final class Log: RegionLog {
    private let volume: SimulatedRegionVolume
    private var next: Int
    /// Until then no record is at hand.
    private var stalledUntil = Instant.zero

    init(_ volume: SimulatedRegionVolume, next: Int) { (self.volume, self.next) = (volume, next) }

    var isLost: Bool { next < volume.floor }
    func read(_ body: (RecordHeader, UnsafeRawBufferPointer) -> Bool) {
      guard volume.now >= stalledUntil else { return }
      if volume.chance.chance(1, in: 30) {
        stalledUntil = volume.now.advanced(byMilliseconds: volume.chance.below(100))
      }
      let atHand = volume.chance.chance(1, in: 2) ? volume.chance.index(4) : volume.records.count
      let end = min(volume.durable.records, next + atHand)
      while next < end, !isLost {
        let (header, payload) = volume.records[next]
        next += 1
        guard payload.withUnsafeBytes({ body(header, $0) }) else { return }
      }
    }
  }
}
