import BorealisCore
import BorealisWire
import Testing

@testable import BorealisVolume

@Suite("Copy deltas in writers and readers") struct CopyDeltaWriterTests {
  private func volume(pageSize: Int, logsCopyDeltas: Bool = true, deltasPerImage: UInt8 = 0) -> TestVolume {
    var options = TestVolume.Options()
    options.writer.deltasPerImage = deltasPerImage
    (options.pageSize, options.writer.logsCopyDeltas) = (pageSize, logsCopyDeltas)
    return TestVolume(options)
  }
  private func bytes(_ count: Int, _ volume: TestVolume) -> [UInt8] {
    (0..<count).map { _ in UInt8(volume.random.below(256)) }
  }
  /// Writes to the page, checks what a node makes of the record, and returns the record's header.
  @discardableResult private func write(_ bytes: [UInt8], at offset: Int = 0, _ volume: TestVolume) throws
    -> RecordHeader
  {
    var transaction = MiniTransaction(pageSize: volume.options.pageSize)
    transaction.write(page(1, 0), at: offset, bytes)
    let lsn = try volume.commit(transaction)
    #expect(volume.quiesce())
    let stored = volume.nodes[0].segments[ProtectionGroupID(0)]?.page(
      page(1, 0), at: lsn, pageSize: transaction.pageSize)
    #expect(stored?.image[offset...].starts(with: bytes) == true)
    return try #require(volume.issued[lsn])
  }

  @Test(arguments: [1, 30, 55], [true, false]) func removingARowCostsLittle(row: Int, isEnabled: Bool) throws {
    let volume = volume(pageSize: 8192, logsCopyDeltas: isEnabled)
    var contents = bytes(8192, volume)
    try write(contents, volume)
    contents.removeSubrange((128 * row)..<(128 * row + 125))
    let record = try write(contents + bytes(125, volume), volume)
    #expect(record.isCopyDelta == isEnabled && (record.payloadSize <= 150) == isEnabled)
    #expect(try write(Array(contents[1003..<3000]), at: 1000, volume).isCopyDelta == isEnabled)
  }

  @Test(arguments: [true, false]) func aFrequentlyChangedPageGetsImages(logsCopyDeltas: Bool) throws {
    let volume = volume(pageSize: 512, logsCopyDeltas: logsCopyDeltas, deltasPerImage: 3)
    var contents = bytes(512, volume)
    try write(contents, volume)
    for step in 1...8 {
      contents[step] ^= 1
      let record = try write([contents[step]], at: step, volume)
      #expect((record.kind == .image) == (logsCopyDeltas && step % 4 == 0))
      let stored = volume.nodes[0].segments[ProtectionGroupID(0)]?.page(page(1, 0), at: record.lsn, pageSize: 512)
      #expect(stored?.image == contents)
    }
  }

  @Test func oneTransactionCanForbidCopyDeltas() throws {
    let volume = volume(pageSize: 512)
    let contents = bytes(512, volume)
    try write(contents, volume)
    var transaction = MiniTransaction(pageSize: 512)
    transaction.allowsCopyDeltas = false
    transaction.write(page(1, 0), at: 1, Array(contents.dropLast()))
    let lsn = try volume.commit(transaction)
    #expect(try write(contents, volume).isCopyDelta)
    #expect(volume.issued[lsn]?.isCopyDelta == false)
  }

  @Test func appendsSmallChangesAndUnrelatedPagesKeepTheirRecords() throws {
    let volume = volume(pageSize: 8192)
    let entry = bytes(1000, volume)
    try write(entry, volume)
    #expect(try write(entry + entry + [UInt8](repeating: 0, count: 6192), volume).payloadSize > 990)
    #expect(try write(entry[1..<200] + [1], volume).isCopyDelta == false)
    for _ in 0..<2 { #expect(try write(bytes(8192, volume), volume).kind == .image) }
  }

  @Test(arguments: [true, false]) func aReaderNeverShowsAPageWithAWrongBase(isCached: Bool) throws {
    let volume = volume(pageSize: 512)
    let contents = bytes(512, volume)
    let lsn = try write(contents, volume).lsn
    let reader = TestReader(volume)
    reader.settle()
    func flipStoredBit() {
      for i in volume.nodes.indices { volume.nodes[i].segments[ProtectionGroupID(0)]?.records[lsn]?.payload[9] ^= 1 }
    }
    func read(_ id: ReadID) {
      reader.reader.read(page(1, 0), at: nil, id: id, now: volume.now, into: &reader.effects)
      reader.absorb()
    }
    flipStoredBit()
    read(1)
    reader.deliverOne()
    flipStoredBit()
    if isCached { reader.settle() }
    let delayed = exchange(&reader.inbox, with: [])
    let moved: [UInt8] = [1] + contents.dropLast()
    #expect(try write(moved, volume).isCopyDelta)
    volume.tick()
    volume.settle()
    reader.settle()
    for answer in delayed { reader.receive(answer.bytes) }
    if !isCached {
      let error = #expect(throws: VolumeError.self) { try reader.completed[1]?.get() }
      #expect(error?.code == .damaged)
    }
    read(2)
    reader.settle()
    #expect(try reader.completed[2]?.get().bytes == moved)
  }
}
