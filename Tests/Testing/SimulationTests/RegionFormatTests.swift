import BorealisCore
import BorealisGlobal
import BorealisVolume
import BorealisWire
import Foundation
import Testing

/// The bytes of a Region's state and of each message between Regions, as they were written first.
///
/// The files are never edited: a format that changes gets a new version, new files, and a decoder that still reads
/// these.
@Suite struct RegionFormatTests {
  private static let directory = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Fixtures")
  private static let term = Term(generation: 3, nonce: 0x1122_3344_5566_7788)
  private static let position = GlobalPosition(term, lsn: LSN(4711), time: 1_700_000_000_000_000_000)
  private static let messages = ["1-hello", "2-digests", "3-progress", "4-parcel", "5-reset", "6-wish"].map {
    "message-\($0)"
  }
  private static let pageSize = 64

  private func fixture(_ name: String) throws -> [UInt8] {
    let text = try String(contentsOf: Self.directory.appending(path: "v1-region-\(name).hex"), encoding: .utf8)
    return try text.split(whereSeparator: \.isWhitespace).map { try #require(UInt8($0, radix: 16)) }
  }
  private func state(in bytes: [UInt8]) throws(VolumeError) -> RegionState? {
    try RegionState.load { page in
      let part = bytes.dropFirst(Int(page.index) * Self.pageSize).prefix(Self.pageSize)
      return part + [UInt8](repeating: 0, count: Self.pageSize - part.count)
    }
  }
  private func changes() throws -> [UInt8] {
    guard case .batch(55, 12, 6, let changes) = RegionMessage(try fixture("message-4-parcel"))?.body else { return [] }
    return changes
  }
  /// The bytes with a few of them changed, and now and then cut short; or bytes that have nothing to do with them.
  private func mutated(_ bytes: [UInt8], _ chance: inout DeterministicGenerator) -> [UInt8] {
    if chance.chance(1, in: 10) { return (0..<chance.index(100)).map { _ in UInt8(chance.below(256)) } }
    var bytes = bytes
    for _ in 0...chance.index(3) {
      let (start, byte) = (
        chance.index(bytes.count), [0, 0xFF, UInt8(chance.below(8)), UInt8(chance.below(256))][chance.index(4)]
      )
      for i in start..<min(bytes.count, start + [1, 1, 4, 8][chance.index(4)]) { bytes[i] = byte }
    }
    return chance.chance(1, in: 4) ? Array(bytes.prefix(chance.index(bytes.count))) : bytes
  }

  @Test func theStateIsReadAndWrittenAsAtFirst() throws {
    let bytes = try fixture("state")
    let state = try #require(try state(in: bytes))
    #expect(state.encoded == bytes)
    #expect(state.name == "eu-west-1" && state.position == Self.position && state.unapplied == 300)
    let record = state.record
    #expect(record.identity == 0xABCDEF && record.term == Self.term && record.revision == 2)
    #expect(record.primary == "us-east-1" && record.recoveryPoint == 1_000_000_000)
    let fork = try #require(record.fork)
    #expect(fork.term == Term(generation: 2, nonce: 9) && fork.lsns == 100...UInt64.max && fork.isOrderly)
    let members = record.members.map { "\($0.name) \($0.address) \($0.isCounted)" }
    #expect(members == ["us-east-1 east:7000 false", "eu-west-1 west:7000 true"])
  }
  @Test("a primary's limits follow the state, and what a shorter state has left of them is ignored")
  func deliveriesAreReadAndWrittenAsAtFirst() throws {
    let (first, limits): ([UInt8], [UInt8]) = (try fixture("state"), try fixture("deliveries"))
    #expect(try #require(try state(in: first + limits)).deliveries == nil)
    var bytes: [UInt8] = first + limits
    let length: Int = bytes.count - 16
    (bytes[12], bytes[13]) = (UInt8(length % 256), UInt8(length / 256))
    let state: RegionState = try #require(try state(in: bytes))
    let deliveries: Deliveries = try #require(state.deliveries)
    #expect(state.encoded == bytes && state.isBehind)
    #expect(["us", "ap", "sa"].map(deliveries.limit) == [LSN(4000), .max, LSN(7)])
    #expect(deliveries.ahead.map(\.region) == ["us"] && deliveries.ahead.map(\.position) == [Self.position])
  }
  @Test("the limits of a primary last through its own openings, and yield to those of a release that kept none")
  func deliveriesAfterOpenings() {
    let voided: [LSNRange] = (1...4).map { LSNRange(after: LSN($0 * 1000), through: LSN($0 * 1000 + 500)) }
    func open(_ count: Int, after stored: Deliveries?) -> Deliveries {
      Deliveries(after: stored, voided: Array(voided.prefix(count)), vdl: voided[count - 1].through.advanced(by: 2))
    }
    var first: Deliveries = Deliveries(voided: [voided[0]])
    first.lift("us")
    #expect(open(1, after: first).limit(of: "us") == LSN(1502))
    let second: Deliveries = open(2, after: first)
    #expect(second.limit(of: "us") == LSN(2000) && second.limit(of: "ap") == .zero)
    #expect(open(3, after: second).limit(of: "us") == LSN(2000))
    #expect(open(4, after: second).limit(of: "us") == LSN(4000) && open(4, after: nil).limit(of: "ap") == LSN(4000))
  }
  @Test func theMirrorMarkIsReadAndWrittenAsAtFirst() throws {
    var bytes = try fixture("mirror-mark")
    let mark = try #require(try MirrorMark.load { _ in bytes })
    #expect(
      mark.ownRecords == 32 && mark.lsn == LSN(4712) && mark.commit == LSN(4711) && mark.time == Self.position.time)
    #expect(bytes.starts(with: mark.head))
    bytes[8] = 2
    #expect(throws: VolumeError.self) { try MirrorMark.load { _ in bytes } }
  }
  @Test func laterVersionsAreRefused() throws {
    var (stored, message) = (try fixture("state"), try fixture("message-5-reset"))
    (stored[8], message[0]) = (2, 2)
    #expect(throws: VolumeError.self) { try state(in: stored) }
    #expect(RegionMessage(message) == nil)
  }
  @Test func messagesAreReadAndWrittenAsAtFirst() throws {
    let stored = try Self.messages.map(fixture)
    let read = try stored.map { try #require(RegionMessage($0)) }
    #expect(read.map(\.encoded) == stored)
    #expect(read.allSatisfy { $0.session == 77 })
    #expect(read[0].body == .hello(Self.term, nil))
    var list = DigestList(end: PageID(object: ObjectID(2), index: 8))
    list.spans = [DigestList.Span(first: PageID(object: ObjectID(1), index: 4), digests: [0, 99])]
    #expect(read[1].body == .digests(number: 6, list))
    #expect(read[2].body == .progress(batches: 12, lists: 7, Self.position))
    #expect(read[4].body == .reset(needsComparison: true))
    #expect(read[5].body == .skipRequest(above: LSN(9000)))
  }
  @Test func changesAreReadAndWrittenAsAtFirst() throws {
    let bytes = try fixture("changes-next") + changes()
    var (entries, again): ([String], [UInt8]) = ([], [])
    try PageChanges.forEach(in: bytes, pageSize: Self.pageSize) { entry, _ in
      PageChanges.append(entry, to: &again)
      switch entry {
      case .change(let page, let kind, let payload): entries.append("\(kind) \(page.index) \(Array(payload))")
      case .release(let page, let count): entries.append("release \(page.index) \(count)")
      case .commit(let lsn, let time): entries.append("commit \(lsn.value) \(time)")
      case .next(let lsn): entries.append("next \(lsn.value)")
      }
    }
    #expect(again == bytes)
    #expect(
      entries == [
        "next 4700", "delta 2 [8, 0, 0, 0, 2, 0, 0, 0, 5, 6]", "image 3 [1, 2, 3]", "discard 0 []", "release 0 4",
        "commit 4711 1700000000000000000",
      ])
  }
  @Test func digestsAreAsAtFirst() {
    #expect([UInt8](0..<64).withUnsafeBytes { DigestList.digest($0, key: 77) } == 0x612B_F762_E7B2_28DD)
    #expect([UInt8](repeating: 0, count: 64).withUnsafeBytes { DigestList.digest($0, key: 77) } == 0)
  }

  @Test("any bytes are a message that is written as it was read, or none")
  func messagesAreFuzzed() throws {
    let stored = try Self.messages.map(fixture)
    var (chance, read) = (DeterministicGenerator(seed: 1), 0)
    for round in 0..<5000 {
      guard let message = RegionMessage(mutated(stored[round % stored.count], &chance)) else { continue }
      #expect(RegionMessage(message.encoded) == message)
      read += 1
    }
    #expect((500..<4500).contains(read))
  }
  @Test("any bytes are changes of shared pages that can be applied, or are refused")
  func changesAreFuzzed() throws {
    let stored = try fixture("changes-next") + changes()
    let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.pageSize, alignment: 16)
    defer { scratch.deallocate() }
    var (chance, refused) = (DeterministicGenerator(seed: 2), 0)
    for _ in 0..<5000 {
      var (transaction, weight) = (MiniTransaction(pageSize: Self.pageSize), 0)
      let end = try? PageChanges.forEach(in: mutated(stored, &chance), pageSize: Self.pageSize) { entry, _ in
        PageChanges.add(entry, to: &transaction, scratch: scratch)
        weight += PageChanges.weight(of: entry, pageSize: Self.pageSize)
      }
      if end == nil { refused += 1 }
      var isShared = true
      transaction.forEach { page, _, _ in isShared = isShared && page.object.isShared }
      #expect(isShared && transaction.byteCount <= weight)
    }
    #expect((500..<4500).contains(refused))
  }
  @Test("any bytes are a state that is written as it was read, or are refused")
  func statesAreFuzzed() throws {
    let stored = try fixture("state")
    var (chance, read) = (DeterministicGenerator(seed: 3), 0)
    for _ in 0..<500 {
      guard let found = try? state(in: mutated(stored, &chance)) else { continue }
      #expect(try state(in: found.encoded) == found)
      read += 1
    }
    #expect((50..<450).contains(read))
  }
}
