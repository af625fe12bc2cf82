import BorealisArchive
import BorealisBackup
import BorealisCore
import BorealisVolume
import BorealisWire

/// A volume of a few small pages, with its log, its inheritance, and the contents that its clients expect.
///
/// The methods that read inherited pages block.
final class ModelVolume: CurrentPages, @unchecked Sendable {
  // @unchecked: one task uses it, and waits for each thread to which it passes the volume.
  static let pageSize: Int = 128
  static let pages: [PageID] = PageSpan(first: PageID.backedUp.lowerBound, count: 18).pages

  var pageSize: Int { Self.pageSize }
  var partBytes: Int { 4 * Self.pageSize }
  private(set) var lsn: LSN = .zero
  /// The contents that clients must see, by page number.
  private(set) var expected: [[UInt8]?] = pages.map { _ in nil }
  /// The pages on the storage nodes; a discarded one has no bytes.
  private var stored: [PageID: (bytes: [UInt8]?, lsn: LSN)] = [:]
  private var unarchived: [(page: PageID, lsn: LSN, kind: RecordKind, payload: [UInt8])] = []
  private var commits: [LSN] = []
  private var chance: DeterministicGenerator
  /// Whether two thirds of the changes of existing pages are logged as copy deltas.
  var logsCopyDeltas = false
  var inherited: (inheritance: Inheritance, source: PastVolume)?

  init(_ chance: DeterministicGenerator) { self.chance = chance }

  // MARK: The storage nodes

  func span(from page: PageID) -> PageSpan? {
    stored.compactMap { $0 >= page && $1.bytes != nil ? $0 : nil }.min().map { PageSpan(first: $0, count: 1) }
  }
  func read(_ page: PageID) -> [UInt8]? { stored[page]?.bytes }
  func version(of page: PageID) -> (bytes: [UInt8], lsn: LSN)? {
    stored[page].flatMap { bytes, lsn in bytes.map { ($0, lsn) } }
  }
  func hasChanged(_ range: ClosedRange<PageID>, after lsn: LSN) -> Bool {
    stored.contains { range.contains($0.key) && $0.value.lsn > lsn }
  }
  private func readRaw(_ page: PageID, _ buffer: UnsafeMutableRawBufferPointer) -> LSN {
    buffer.copyBytes(from: read(page) ?? [UInt8](repeating: 0, count: pageSize))
    return version(of: page)?.lsn ?? .zero
  }
  private static func changing(_ old: [UInt8]?, at offset: Int, _ bytes: UnsafeRawBufferPointer?) -> [UInt8]? {
    guard let bytes else { return nil }
    var new = old ?? [UInt8](repeating: 0, count: pageSize)
    new.replaceSubrange(offset..<(offset + bytes.count), with: bytes)
    return new
  }
  private func commit(_ transaction: MiniTransaction) {
    transaction.forEach { page, offset, bytes in
      lsn = LSN(lsn.value + 1)
      let old = read(page)
      let new = Self.changing(old, at: offset, bytes)
      stored[page] = (new, lsn)
      if logsCopyDeltas, let old, let new, lsn.value % 3 != 0, Self.pages.contains(page) {
        unarchived.append((page, lsn, .delta, CopyDelta.payload(from: old, to: new)))
      } else if let bytes, bytes.count < pageSize {
        var delta: [UInt8] = []
        RecordPayload.appendRange(offset: offset, bytes: bytes, to: &delta)
        unarchived.append((page, lsn, .delta, delta))
      } else {
        unarchived.append((page, lsn, new == nil ? .discard : .image, new ?? []))
      }
    }
    commits.append(lsn)
  }
  /// Commits a change of a page that clients do not see.
  func write(_ bytes: [UInt8], to page: PageID) {
    var transaction = MiniTransaction(pageSize: pageSize)
    transaction.write(page, at: 0, bytes)
    commit(transaction)
  }
  /// Returns the log file with the commits since the last call, or nil if there are none.
  func takeLog(time: UInt64) -> [UInt8]? {
    guard !commits.isEmpty else { return nil }
    defer { (unarchived, commits) = ([], []) }
    var writer = LayerWriter(pageSize: pageSize)
    for record in unarchived.sorted(by: { ($0.page, $0.lsn) < ($1.page, $1.lsn) }) {
      record.payload.withUnsafeBytes { writer.add(record.page, lsn: record.lsn, kind: record.kind, payload: $0) }
    }
    return writer.finish(commits: commits.map { ArchivedCommit(lsn: $0, time: time) })
  }

  // MARK: Clients

  /// Commits random changes of `given`, or of a few pages of which most are near the end.
  ///
  /// Without `allowsDeltas`, it reads no inherited page, and so neither blocks nor throws.
  func change(_ given: [PageID]? = nil, allowsDeltas: Bool = true) throws(VolumeError) {
    var transaction = MiniTransaction(pageSize: pageSize)
    let candidates = chance.chance(1, in: 2) ? Self.pages : Array(Self.pages.suffix(4))
    let first = chance.index(candidates.count)
    for page in given ?? Array(candidates[first...].prefix(1 + chance.index(3))) {
      var bytes: [UInt8] = []
      while bytes.count < pageSize { bytes.appendInteger(chance.next()) }
      if chance.chance(1, in: 8) {
        transaction.discard(page)
      } else if page.index % 3 == 0 {
        // All versions of a page that ends with its own CRC32C have the same checksum in the index of a part.
        bytes.removeLast(4)
        bytes.appendInteger(CRC32C.checksum(bytes))
        transaction.write(page, at: 0, bytes)
      } else if allowsDeltas, chance.chance(2, in: 3) {
        transaction.write(page, at: chance.index(pageSize - 8), Array(bytes.prefix(8)))
      } else {
        transaction.write(page, at: 0, bytes)
      }
    }
    commit(try inherited?.inheritance.owning(transaction, readRaw, inherited: inheritedPage) ?? transaction)
    transaction.forEach { page, offset, bytes in
      expected[Int(page.index)] = Self.changing(expected[Int(page.index)], at: offset, bytes)
    }
  }
  /// Returns a page as a client sees it.
  func visible(_ page: PageID) throws(VolumeError) -> [UInt8]? {
    let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: pageSize, alignment: 16)
    defer { scratch.deallocate() }
    let isOwn = try inherited?.inheritance.isOwn(page, scratch: scratch, readRaw) ?? true
    return isOwn ? read(page) : try inheritedPage(page)
  }

  // MARK: Inheritance

  private func inheritedPage(_ page: PageID) throws(VolumeError) -> [UInt8]? {
    guard let source = inherited?.source, !source.isOnNodes(page) else { return read(page) }
    return try source.page(page)
  }
  func inherit(_ origin: VolumeOrigin, from source: PastVolume, expecting contents: [[UInt8]?]) {
    let inheritance = Inheritance(generation: lsn.value + 1, origin: origin.encoded, pageSize: pageSize)
    write(inheritance.header, to: Inheritance.headerPage)
    (inherited, expected) = ((inheritance, source), contents)
  }
  /// Copies up to `limit` spans of inherited pages as `InheritedPageCopier` does, and ends a complete inheritance.
  func copyInherited(limit: Int = .max) throws {
    guard let (inheritance, source) = inherited else { return }
    for _ in 0..<limit {
      var transaction = MiniTransaction(pageSize: pageSize)
      let cursor = try inheritance.cursor(readRaw)
      let spans = try source.changed.map { [$0.span(from: cursor)] } ?? [source.span(from: cursor), span(from: cursor)]
      guard let next = spans.compactMap(\.self).min(by: { $0.first < $1.first }),
        next.first.object < Inheritance.firstReserved
      else {
        inheritance.end(into: &transaction)
        transaction.discard(Inheritance.map(of: Self.pages[0].object, 0))
        inherited = nil
        return commit(transaction)
      }
      let pages = try next.pages.map { (page: $0, bytes: try source.read($0)) }
      try inheritance.copy(pages, resumingAt: next.end, into: &transaction, readRaw)
      commit(transaction)
    }
  }
}
