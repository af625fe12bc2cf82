import BorealisTestSupport
import BorealisCore
import BorealisWire
import Foundation
import Testing

/// The bytes of every kind of message and record as they were written first.
///
/// The files are never edited: a format that changes gets a new version, new files, and a decoder that still reads
/// these.
///
/// `BOREALIS_WRITE_FIXTURES=1 swift test --filter FixtureTests` writes those that are missing, and only those.
@Suite struct FixtureTests {
  private static let directory = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Fixtures")

  struct Fixture: CustomTestStringConvertible, Sendable {
    let name: String
    let bytes: [UInt8]
    var testDescription: String { name }
  }

  static let expected: [Fixture] =
    Samples.messages.map { name, message in
      let number = (message.kind < 10 ? "0" : "") + String(message.kind)
      return Fixture(name: "v1-message-\(number)-\(name).hex", bytes: message.encoded(Samples.header))
    }
    + Samples.records.map { Fixture(name: "v1-record-\($0.name).hex", bytes: $0.bytes) }
    + [
      Fixture(name: "v1-message-24-laterPart.hex", bytes: Samples.laterPart.encoded(Samples.header)),
      Fixture(
        name: "v1-message-35-pullBaseline.hex", bytes: Self.withLists[0].encoded(Samples.header, with: Self.list)),
      Fixture(name: "v1-message-36-baseline.hex", bytes: Self.withLists[1].encoded(Samples.header, with: Self.list)),
      Fixture(name: "v2-message-07-prepare.hex", bytes: Message.prepare.encoded(Samples.headerWithOpening)),
      Fixture(name: "v2-record-compressed.hex", bytes: Self.compressedRecord),
      Fixture(name: "v3-record-copyDelta.hex", bytes: Self.copyDeltaRecord),
      Fixture(name: "v1-configuration-steady.hex", bytes: Samples.steady.encoded()),
      Fixture(name: "v1-configuration-transition.hex", bytes: Samples.transition.encoded()),
    ]

  /// A record whose block was made by the reference implementation of LZ4.
  private static var compressedRecord: [UInt8] {
    let payload: [UInt8] = [
      255, 255, 255, 255, 240, 5, 114, 111, 119, 32, 48, 32, 111, 102, 32, 116, 104, 101, 32, 116, 97, 98, 108, 101, 59,
      32, 20, 0, 31, 49, 20, 0, 0, 31, 50, 20, 0, 0, 31, 51, 20, 0, 0, 15, 80, 0, 137, 31, 7, 1, 0, 255, 20, 80, 7, 7,
      7, 7, 7,
    ]
    guard var header = Samples.record(.image).withUnsafeBytes({ try? RecordHeader.decode($0) }) else { return [] }
    (header.kind, header.isCompressed, header.payloadSize) = (.delta, true, payload.count)
    var bytes: [UInt8] = []
    payload.withUnsafeBytes { header.encode(payload: $0, into: &bytes) }
    return bytes
  }
  private static var copyDeltaRecord: [UInt8] {
    let payload: [UInt8] = [254, 255, 255, 255, 216, 155, 70, 23, 58, 32, 30, 195, 4, 2, 7, 7, 200, 1, 51, 0, 10, 0]
    guard var header = Samples.record(.image).withUnsafeBytes({ try? RecordHeader.decode($0) }) else { return [] }
    (header.kind, header.isCopyDelta, header.payloadSize) = (.delta, true, payload.count)
    var bytes: [UInt8] = []
    payload.withUnsafeBytes { header.encode(payload: $0, into: &bytes) }
    return bytes
  }
  private static let withLists = [
    Message.pullBaseline(cursor: nil, baseline: LSN(800), limit: 65536), Samples.laterPart,
  ]
  private static let list = PageList(
    [(1, 4), (1, 5), (1, 9), (2, 10)].map { (object: UInt64, index: UInt64) in
      PageList.Entry(page: PageID(object: ObjectID(object), index: index), lsn: LSN(700 + index))
    }, hasMore: true)

  private func load(_ name: String) throws -> [UInt8] {
    let url = Self.directory.appending(path: name)
    return try #require(parseHex(try String(contentsOf: url, encoding: .utf8)), "\(name) is not a hex dump")
  }

  @Test(.enabled(if: ProcessInfo.processInfo.environment["BOREALIS_WRITE_FIXTURES"] == "1", "writes missing fixtures"))
  func writeMissing() throws {
    for fixture in Self.expected {
      let url = Self.directory.appending(path: fixture.name)
      if FileManager.default.fileExists(atPath: url.path) { continue }
      try hexDump(fixture.bytes).write(to: url, atomically: true, encoding: .utf8)
    }
  }

  @Test(arguments: FixtureTests.expected) func encodingGivesTheFixture(fixture: Fixture) throws {
    let stored = try load(fixture.name)
    #expect(
      hexDump(fixture.bytes) == hexDump(stored), "\(fixture.name): the format changed; make a new version instead")
  }

  @Test func everyFileIsKnownAndEveryKindHasOne() throws {
    let files = try FileManager.default.contentsOfDirectory(atPath: Self.directory.path).sorted()
    #expect(files == Self.expected.map(\.name).sorted())
    #expect(Samples.messages.map(\.message.kind) == Array(1...34))
  }

  @Test(arguments: Samples.messages.indices) func messagesDecode(index: Int) throws {
    let (name, message) = Samples.messages[index]
    let file = try #require(Self.expected.first { $0.name.hasSuffix("-\(name).hex") && $0.name.contains("message") })
    let (header, decoded) = try Message.decode(try load(file.name))
    #expect(header == Samples.header)
    // A batch keeps its whole message: records are compared, not their frame.
    switch (message, decoded) {
    case (.append(let v, let m, let a), .append(let w, let n, let b)):
      #expect(try v == w && m == n && a.headers() == b.headers())
    case (.records(let v, let a), .records(let w, let b)), (.stream(let v, let a), .stream(let w, let b)):
      #expect(try v == w && a.headers() == b.headers())
    default: #expect(decoded == message)
    }
  }

  @Test func laterPartsOfABaselineDecode() throws {
    #expect(try Message.decode(try load("v1-message-24-laterPart.hex")).message == Samples.laterPart)
  }

  @Test func pageListsDecode() throws {
    for (name, expected) in zip(["v1-message-35-pullBaseline.hex", "v1-message-36-baseline.hex"], Self.withLists) {
      let bytes = try load(name)
      let (_, message, list) = try Message.decodeWithList(bytes)
      #expect(message == expected && list == Self.list)
      for count in MessageHeader.encodedSize..<bytes.count {
        var cut = Array(bytes[..<count])
        Message.seal(&cut)
        #expect(throws: DecodeError.self) { try Message.decodeWithList(cut) }
      }
    }
    let unsorted = Samples.laterPart.encoded(Samples.header, with: PageList(Self.list.entries.reversed()))
    #expect(throws: DecodeError.self) { try Message.decodeWithList(unsorted) }
  }

  @Test func envelopesWithAnOpeningDecode() throws {
    let (header, message) = try Message.decode(try load("v2-message-07-prepare.hex"))
    #expect(header == Samples.headerWithOpening && message == .prepare)
  }

  @Test func aCopyDeltaMovesBytes() throws {
    var page = [UInt8](0...255)
    try load("v3-record-copyDelta.hex").withUnsafeBytes { raw in
      #expect(try RecordHeader.decode(raw).isCopyDelta)
      let payload = UnsafeRawBufferPointer(rebasing: raw[RecordHeader.encodedSize...])
      try page.withUnsafeMutableBytes { try RecordPayload.apply(kind: .delta, payload: payload, to: $0) }
    }
    let parts: [[UInt8]] = [[0, 1, 2, 3, 7, 7], Array(50..<250), Array(repeating: 0, count: 10), Array(216...255)]
    #expect(page == Array(parts.joined()))
  }

  @Test func aCompressedImageReplacesTheWholePage() throws {
    let bytes = try load("v2-record-compressed.hex")
    var page = [UInt8](repeating: 0xEE, count: 1024)
    try bytes.withUnsafeBytes { raw in
      let header = try RecordHeader.decode(raw)
      #expect(header.isCompressed && header.page == Samples.page)
      let payload = UnsafeRawBufferPointer(rebasing: raw[RecordHeader.encodedSize...])
      try page.withUnsafeMutableBytes { try RecordPayload.apply(kind: header.kind, payload: payload, to: $0) }
    }
    let rows = (0..<12).flatMap { "row \($0 % 4) of the table; ".utf8 } + [UInt8](repeating: 7, count: 300)
    #expect(page == rows + [UInt8](repeating: 0, count: 1024 - rows.count))
  }

  @Test func recordsDecode() throws {
    for (name, _) in Samples.records {
      let bytes = try load("v1-record-\(name).hex")
      let header = try bytes.withUnsafeBytesTyped { raw throws(DecodeError) in try RecordHeader.decode(raw) }
      #expect(header.encodedSize == bytes.count)
      #expect("\(header.kind)" == name)
      #expect(header.page == Samples.page && header.previousInVolume == LSN(999) && header.previousInGroup == LSN(990))
    }
  }

  @Test func configurationsDecode() throws {
    for (name, value) in [("steady", Samples.steady), ("transition", Samples.transition)] {
      let bytes = try load("v1-configuration-\(name).hex")
      #expect(try bytes.withUnsafeBytesTyped { raw throws(DecodeError) in try GroupConfiguration.decode(raw) } == value)
    }
  }
}
