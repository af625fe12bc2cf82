import BorealisCore
import BorealisStorageBackend
import BorealisWire
import Foundation
import Testing

@testable import BorealisStorageNode

@Suite("Loads: pages that stay where they were written")
struct LoadNodeTests {
  private static let pages = UInt64(0)..<300

  /// Nodes whose chunks hold twelve pages, and a load that all of them have folded.
  private func loaded(nodes: Int = 1) throws -> (TestCluster, TestLog) {
    let c = try TestCluster(nodes) { $0.chunkSize = 8 << 10 }
    c.create()
    var log = TestLog()
    for page in Self.pages { log.append(page, .image, Self.image(page)) }
    give(c, log)
    c.pass(milliseconds: 1500)
    return (c, log)
  }
  private static func image(_ page: UInt64) -> [UInt8] { [UInt8](repeating: UInt8(page % 250 + 1), count: 500) }
  private func give(_ c: TestCluster, _ log: TestLog, after: LSN = .zero) {
    for node in c.nodes.indices {
      c.give(.append(vdl: after, minReadPoint: after, log.batch(after: after)), c.header(), to: node)
      c.settle()
      c.give(.advance(vdl: log.last, minReadPoint: log.last), c.header(), to: node)
    }
  }
  /// Discards pages, and writes enough behind that for it to be folded.
  private func discard(_ pages: some Sequence<UInt64>, _ c: TestCluster, _ log: inout TestLog) {
    let before = log.last
    for page in pages { log.append(page, .discard, []) }
    for _ in 0..<120 { log.write(999, at: 0, [7]) }
    give(c, log, after: before)
  }
  private func expectPages(_ c: TestCluster, _ log: TestLog) throws {
    for page in Self.pages {
      let (lsn, bytes) = try log.page(page, at: log.last)
      #expect(c.read(0, testPage(page), at: log.last, requiredSCL: log.last) == .page(lsn, bytes), "page \(page)")
    }
    c.check()
  }
  private func kept(_ c: TestCluster) -> Int { c.nodes[0].machine.store.log.loads.keptCount }

  @Test("nothing is copied but the first chunk, and a restart finds all of it")
  func staysInPlace() throws {
    let (c, log) = try loaded()
    let counters = c.nodes[0].machine.statistics
    #expect(counters.pagesKept >= 250 && counters.pagesCoalesced - counters.pagesKept <= 36)
    let before = kept(c)
    var chance = DeterministicGenerator(seed: 1)
    try c.nodes[0].restart(now: c.now, using: &chance)
    #expect(before > 20 && kept(c) == before)
    try expectPages(c, log)
  }

  @Test("the space comes back with the last page, and the next load takes the same slots")
  func comesBack() throws {
    var (c, log) = try loaded()
    let slots = c.nodes[0].machine.store.log.slotCount
    discard(Self.pages, c, &log)
    c.pass(milliseconds: 3000)
    var file: [UInt8] = []
    try c.nodes[0].backend.append(.log, at: 0, count: slots << 13, to: &file)
    let released = stride(from: 0, to: file.count, by: 1 << 13).count { file[$0...].prefix(1 << 13).max() == 0 }
    #expect(kept(c) <= 1 && released > 20, "only the open pack is left")
    let before = log.last
    for page in Self.pages { log.append(page, .image, Self.image(page + 1)) }
    give(c, log, after: before)
    c.pass(milliseconds: 1500)
    #expect(kept(c) > 20 && c.nodes[0].machine.store.log.slotCount <= slots + 10)
    try expectPages(c, log)
  }

  @Test("chunks that are half dead are cleaned when the node is quiet")
  func cleaning() throws {
    var (c, log) = try loaded()
    discard(Self.pages.filter { $0 % 2 == 0 }, c, &log)
    c.pass(milliseconds: 1500)
    #expect(kept(c) > 20)
    c.pass(milliseconds: 12_000)
    #expect(kept(c) <= 14)
    try expectPages(c, log)
  }

  @Test("a page whose record has rotted is not served, and is fetched from a peer")
  func rot() throws {
    let (c, log) = try loaded(nodes: 2)
    let table = c.nodes[0].machine.store.pages.table
    let place = try #require(table.head(pg0, testPage(150)).flatMap(table.record))
    try c.nodes[0].backend.perform(.write(.log, at: place.position + 200, [0]))
    #expect(c.read(0, testPage(150), at: log.last, requiredSCL: log.last) == .refused(.damaged))
    c.pass(milliseconds: 500)
    try expectPages(c, log)
  }

  @Test("compressed pages stay compressed, and the node reserves the space that they need when they change")
  func compressed() throws {
    let c = try TestCluster(1) { $0.chunkSize = 8 << 10 }
    c.create()
    var (log, images) = (TestLog(), CompressedImage(pageSize: 512))
    for page in Self.pages {
      let isCompressed = Self.image(page).withUnsafeBytes { images.compress($0) }
      log.append(page, .delta, Array(images.payload), isCompressed: isCompressed)
    }
    give(c, log)
    c.pass(milliseconds: 15_000)
    #expect((4...6).contains(kept(c)))
    #expect(c.nodes[0].machine.reservedBytes >= 300 * 400)
    var chance = DeterministicGenerator(seed: 1)
    try c.nodes[0].restart(now: c.now, using: &chance)
    #expect(c.nodes[0].machine.reservedBytes >= 300 * 400)
    try expectPages(c, log)

    let before = log.last
    log.append(998, .delta, Array(images.payload), isCompressed: true)
    for page in Self.pages { log.write(page, at: 3, [0]) }
    discard([], c, &log)
    give(c, log, after: before)
    c.pass(milliseconds: 15_000)
    #expect(kept(c) <= 8)
    #expect(c.nodes[0].machine.reservedBytes >= 300 * 300)
    try expectPages(c, log)
  }

  @Test("a load that is removed before it is coalesced is not copied")
  func removedEarly() throws {
    let c = try TestCluster(1) { $0.chunkSize = 8 << 10 }
    c.create()
    var log = TestLog()
    for page in Self.pages { log.append(page, .image, Self.image(page)) }
    for page in Self.pages { log.append(page, .discard, []) }
    for _ in 0..<120 { log.write(999, at: 0, [7]) }
    give(c, log)
    c.pass(milliseconds: 3000)
    let counters = c.nodes[0].machine.statistics
    #expect(counters.pagesCoalesced - counters.pagesKept <= 40 && kept(c) <= 1)
    try expectPages(c, log)
  }

  // MARK: The files as this format was written first; they are never edited

  private static let fixture = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Fixtures/kept-1")

  @Test func theFixtureOpens() throws {
    let backend = InMemoryStorageBackend()
    for file in StorageFile.allCases {
      try backend.perform(.write(file, at: 0, Array(try Data(contentsOf: Self.fixture.appending(path: "\(file)")))))
    }
    let store = try NodeStore(
      node: NodeID(0), volume: testVolume, backend: backend, configuration: NodeStoreConfiguration(pageSize: 512))
    var (bytes, atOnce, inPlace) = ([UInt8](repeating: 0, count: 512), FetchedBytes(budget: 0), 0)
    for page in UInt64(0)..<48 {
      _ = try bytes.withUnsafeMutableBytes {
        try store.pages.read(pg0, testPage(page), atOrBelow: .max, into: $0, from: &atOnce)
      }
      #expect(bytes.starts(with: Self.image(page)))
      if store.pages.slot(pg0, testPage(page), atOrBelow: .max).flatMap(store.pages.table.record) != nil {
        inPlace += 1
      }
    }
    #expect(inPlace >= 12 && store.checkInvariants() == [])
  }
}
