import BorealisCore
import BorealisStorageBackend
import BorealisWire
import Testing

@testable import BorealisStorageNode

@Suite struct DiskErrorNodeTests {
  @Test func aRefusalOutlastsAFailedFlush() throws {
    let c = try TestCluster(1)
    c.create()
    let node = c.nodes[0]
    var log = TestLog()
    log.write(0, at: 0, [1])
    let append = Message.append(vdl: .zero, minReadPoint: .zero, log.batch())
    c.give(append, c.header(), to: 0)
    node.machine.refuseRecords(true)
    node.backend.inject(.failWrite("write", file: .log, times: nil, code: .inputOutput))
    c.settle()
    #expect(node.backend.firings(of: "write") > 0)
    node.backend.heal()
    c.pass(milliseconds: 1000)
    c.answers.removeAll()

    c.give(append, c.header(), to: 0)
    c.settle()
    #expect(c.rejects(0) == [.diskFailed])
    #expect(c.scl(0) == 0)

    node.machine.refuseRecords(false)
    c.give(append, c.header(), to: 0)
    c.settle()
    #expect(c.scl(0) == 1)
  }

  @Test(arguments: [StorageFile.pages, .log])
  func aFailedReadLeavesTheScrubIncomplete(file: StorageFile) throws {
    // For `.log`, all records stay in the active chunk, whose index needs no read.
    let c = try TestCluster(1) { ($0.chunkSize, $0.packsPages) = (16 << 10, false) }
    c.create()
    var log = TestLog()
    for _ in 0..<(file == .pages ? 20 : 1) {
      let from = log.last
      for page in 0..<UInt64(20) { log.write(page, at: 0, [1]) }
      c.give(.append(vdl: from, minReadPoint: from, log.batch(after: from)), c.header(), to: 0)
      c.settle()
    }
    c.pass(milliseconds: 200)
    let node = c.nodes[0]
    func completesPass() -> Bool {
      for _ in 0..<500 {
        node.machine.scrub(now: c.now)
        if node.machine.statistics.scrub?.ageSeconds != nil { return true }
      }
      return false
    }
    node.backend.inject(StorageFault("read", file: file, operation: .read, times: nil, effect: .fail(.injected)))
    #expect(!completesPass())
    #expect(node.backend.firings(of: "read") > 0)
    node.backend.heal()
    #expect(completesPass())
  }

  @Test func anUnreadableIndexLeavesTheScrubIncomplete() throws {
    let c = try TestCluster(1) { ($0.chunkSize, $0.isCoalescing, $0.indexMemory) = (16 << 10, false, 0) }
    c.create()
    var log = TestLog()
    var g = DeterministicGenerator(seed: 17)
    for _ in 0..<30 {
      let from = log.last
      for _ in 0..<20 { log.random(pages: 4, using: &g) }
      c.give(.append(vdl: from, minReadPoint: .zero, log.batch(after: from)), c.header(), to: 0)
      c.settle()
    }
    let node = c.nodes[0]
    func completesPass() -> Bool {
      for _ in 0..<2000 {
        node.machine.scrub(now: c.now)
        if node.machine.statistics.scrub?.ageSeconds != nil { return true }
      }
      return false
    }
    node.backend.inject(StorageFault("read", file: .log, operation: .read, times: nil, effect: .fail(.inputOutput)))
    #expect(!completesPass())
    node.backend.heal()
    #expect(completesPass())
  }
}
