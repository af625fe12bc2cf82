import BorealisCore
import BorealisWire
import Testing

@testable import BorealisVolume

/// What writers and readers do when a bit flips in their memory, or when a node cannot produce a page that they cache.
@Suite struct MemoryDamageTests {
  enum Change: CaseIterable {
    case movesBytes, matchesTheFlippedBit, partOfThePage, periodicImage, nothing
  }
  private static let id: PageID = page(1, 0)
  /// The bit that flips, which is the lowest of byte 100.
  private static let bit: Int = 800

  private let volume: TestVolume
  private let contents: [UInt8] = (0..<512).map { UInt8($0 % 251) }

  init() throws {
    var options = TestVolume.Options()
    (options.writer.logsCopyDeltas, options.writer.deltasPerImage) = (true, 2)
    volume = TestVolume(options)
    try write(contents)
    try #require(volume.quiesce())
  }
  @discardableResult private func write(_ bytes: [UInt8], at offset: Int = 0) throws -> LSN {
    var transaction = MiniTransaction(pageSize: 512)
    transaction.write(Self.id, at: offset, bytes)
    return try volume.commit(transaction)
  }
  private func flip() throws {
    let isCached: Bool = volume.writer.flipCachedBit(Self.bit, of: Self.id)
    try #require(isCached)
  }
  private var stored: [UInt8]? {
    volume.nodes[0].segments[ProtectionGroupID(0)]?.page(Self.id, at: volume.writer.vdl, pageSize: 512)?.image
  }
  private func beginRead() {
    volume.writer.read(Self.id, at: nil, id: 1, now: volume.now, into: &volume.effects)
    volume.absorb()
  }
  /// Sends a node's request for a version of the page, and returns the images in the replies.
  private func request(_ number: UInt64, version: LSN) throws -> [[UInt8]] {
    var header = volume.writer.envelope(0)
    header.sender = .node(NodeID(1))
    let message = Message.readPage(request: number, page: Self.id, readPoint: version, requiredSCL: version)
    volume.receive(message.encoded(header))
    return try exchange(&volume.inFlight, with: []).compactMap { sent in
      if case .pageImage(number, version, let image) = try Message.decode(sent.bytes).message { image } else { nil }
    }
  }
  private func rewrite() -> LSN? {
    defer { volume.absorb() }
    return volume.writer.rewriteNextPage(timestamp: 1, now: volume.now, into: &volume.effects)?.lsn
  }

  @Test(arguments: Change.allCases) func noRecordDependsOnADamagedFrame(change: Change) throws {
    var expected: [UInt8] = contents
    if change == .periodicImage {
      for offset in [1, 2] {
        expected[offset] = 255
        try write([255], at: offset)
      }
    }
    try flip()
    var range: Range<Int> = 0..<512
    switch change {
    case .movesBytes: expected = [9] + contents.dropLast()
    case .matchesTheFlippedBit: expected[100] ^= 1
    case .partOfThePage, .periodicImage: (expected[300], range) = (0, 300..<301)
    case .nothing: range = 300..<310
    }
    try write(Array(expected[range]), at: range.lowerBound)
    beginRead()
    try #require(volume.quiesce())
    #expect(stored == expected)
    #expect(try volume.completed[1]?.get().bytes == expected)
    volume.writer.tick(now: volume.now, into: &volume.effects)
    #expect(volume.effects.notices == [.cacheDamaged])
  }

  @Test func aDamagedPageWithUndurableChangesIsReadWhenTheyAreDurable() throws {
    try write([255], at: 1)
    try flip()
    beginRead()
    #expect(volume.completed[1] == nil)
    try #require(volume.quiesce())
    #expect(try volume.completed[1]?.get().bytes == [0, 255] + contents[2...])
  }

  @Test func movingAFrameDoesNotHideItsDamage() throws {
    var cache = PageCache(pageSize: 512, bytes: 16 * 512)
    for index in 0..<16 {
      let inserted: Int? = cache.insert(page(1, index), lsn: .zero, vdl: .zero, plantedBug: nil)
      let frame: Int = try #require(inserted)
      cache.bytes(frame).initializeMemory(as: UInt8.self, repeating: UInt8(index))
      cache.noteChanged(frame, at: LSN(index < 14 ? 0 : 1))
    }
    cache.bytes(15)[0] ^= 1
    cache.resize(bytes: 8 * 512)
    while case .continues = cache.trim(vdl: .zero, plantedBug: nil) {}
    let states: [Bool?] = [14, 15].map { index in cache.find(page(1, index)).map { $0 < 8 && cache.isIntact($0) } }
    #expect(states == [true, false])
  }

  @Test func aReaderDoesNotApplyRecordsToADamagedFrame() throws {
    let reader = TestReader(volume)
    reader.settle()
    func read(_ id: ReadID) throws -> [UInt8]? {
      reader.reader.read(Self.id, at: nil, id: id, now: volume.now, into: &reader.effects)
      reader.absorb()
      reader.settle()
      return try reader.completed[id]?.get().bytes
    }
    #expect(try read(1) == contents)
    let isCached: Bool = reader.reader.flipCachedBit(Self.bit, of: Self.id)
    try #require(isCached)
    try write([255], at: 1)
    try #require(volume.quiesce())
    volume.tick()
    reader.settle()
    #expect(try read(2) == [0, 255] + contents[2...])
  }

  @Test func aDamagedCatalogStopsTheProcess() async {
    let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
      var catalog = VolumeCatalog(pageSize: 512, extentPages: 4, groupPages: 16)
      _ = catalog.plan(page(1, 0), groupCount: 2)
      let offset: Int = try #require(MemoryLayout<VolumeCatalog.Entry>.offset(of: \.group))
      catalog.entries.withUnsafeBytes { UnsafeMutableRawBufferPointer(mutating: $0)[offset] ^= 1 }
      _ = catalog.group(of: page(1, 0))
    }
    let message = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
    #expect(message.contains("damaged in memory"))
  }

  @Test(arguments: [UInt64(0), 7]) func aPageThatANodeCannotProduceIsLoggedAgainOnce(request number: UInt64) throws {
    let version: LSN = volume.writer.vdl
    let replies: [[UInt8]] = number == 0 ? [] : [contents]
    #expect(try request(number, version: version) == replies)
    let lsn: LSN = try #require(rewrite())
    try #require(volume.quiesce())
    #expect(volume.issued[lsn]?.kind == .image && stored == contents)
    // A node whose log is full has not received the image, and still needs the reply.
    #expect(try request(number, version: version) == replies)
    #expect(rewrite() == nil && volume.writer.takeBackupPageRequests().isEmpty)
  }

  @Test(arguments: [true, false]) func aDamagedFrameIsNeitherSentNorLoggedAgain(flipsFirst: Bool) throws {
    if flipsFirst { try flip() }
    #expect(try request(7, version: volume.writer.vdl) == (flipsFirst ? [] : [contents]))
    if !flipsFirst { try flip() }
    #expect(rewrite() == nil)
  }
}
