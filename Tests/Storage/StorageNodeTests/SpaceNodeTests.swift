import BorealisCore
import BorealisStorageBackend
import BorealisWire
import Testing

@testable import BorealisStorageNode

@Suite struct SpaceNodeTests {
  private func give(_ c: TestCluster, _ log: TestLog, after: LSN = .zero) {
    c.give(.append(vdl: after, minReadPoint: after, log.batch(after: after)), c.header(), to: 0)
    c.settle()
    c.give(.advance(vdl: log.last, minReadPoint: log.last), c.header(), to: 0)
  }
  private func held(_ c: TestCluster) -> Int { c.nodes[0].machine.store.pages.pageCount(of: pg0) }

  @Test("an idle node gives back what was discarded, though nothing fills the chunk that says so")
  func discardsOfAnIdleNode() throws {
    let c = try TestCluster(1) { $0.chunkSize = 32 << 10 }
    c.create()
    var log = TestLog()
    for page in UInt64(0)..<200 { log.append(page, .image, [1]) }
    for _ in 0..<120 { log.write(500, at: 0, [UInt8](repeating: 2, count: 400)) }
    give(c, log)
    c.pass(milliseconds: 1500)
    #expect(held(c) >= 200)
    let before = log.last
    for page in UInt64(0)..<100 { log.append(page, .discard, []) }
    give(c, log, after: before)
    c.pass(milliseconds: 3000)
    #expect(held(c) <= 101)
    #expect(c.nodes[0].machine.checkInvariants().isEmpty)
  }

  @Test("on a full disk the log gives back what it does not use, and records are taken again once there is room")
  func logGivesWay() throws {
    let c = try TestCluster(1)
    c.create()
    var log = TestLog()
    for _ in 0..<900 { log.write(7, at: 0, [UInt8](repeating: 2, count: 400)) }
    give(c, log)
    c.pass(milliseconds: 2000)
    let disk = c.nodes[0].backend
    let before = disk.base.used
    disk.setFull(true)
    c.pass(milliseconds: 2500)
    #expect(disk.base.used < before)
    #expect(c.nodes[0].machine.checkInvariants().isEmpty)
    disk.setFull(false)
    c.pass(milliseconds: 1500)
    let end = log.last
    for _ in 0..<300 { log.write(8, at: 0, [UInt8](repeating: 3, count: 400)) }
    give(c, log, after: end)
    c.pass(milliseconds: 500)
    #expect(c.scl(0) == log.last.value)
  }

  @Test("every free slot gives its room back, in steps, also where no two of them stand together")
  func scatteredSlots() {
    var table = PageTable()
    for i in 0..<UInt32(100) {
      table.install(InstalledPage(group: pg0, page: testPage(UInt64(i)), lsn: LSN(1), slot: table.allocate()))
    }
    for slot in stride(from: UInt32(0), to: 100, by: 2) {
      table.remove(slot)
      table.giveBack(slot)
    }
    var runs: [Range<Int>] = []
    repeat { runs += table.takeFreeRuns(least: 1, limit: 7) } while table.isReleasing
    #expect(runs == stride(from: 0, to: 100, by: 2).map { $0..<$0 + 1 })
    #expect(table.takeFreeRuns(least: 1, limit: 7).isEmpty)
    #expect(table.checkInvariants().isEmpty)
  }
}
