import BorealisCore
import BorealisStorageBackend
import BorealisWire
import Testing

@testable import BorealisStorageNode

@Suite("A page that is changed all the time")
struct AheadNodeTests {
  /// One page changed so often, in batches, with VDL behind them and PGMRPL at `readPoint`.
  private func change(
    _ c: TestCluster, _ log: inout TestLog, _ page: UInt64, times: Int, readPoint: LSN, by batch: Int = 500
  ) {
    var left = times
    while left > 0 {
      let before = log.last
      for k in 0..<min(left, batch) {
        let value = UInt64(left - k) &* 0x9E37_79B9_7F4A_7C15
        log.write(page, at: Int(value >> 32 % 60) * 8, withUnsafeBytes(of: value.littleEndian) { Array($0) })
      }
      left -= batch
      c.give(.append(vdl: before, minReadPoint: readPoint, log.batch(after: before)), c.header(), to: 0)
      c.runJobs(0)
      c.wire.removeAll()
    }
    c.give(.advance(vdl: log.last, minReadPoint: readPoint), c.header(), to: 0)
    c.pass(milliseconds: 100)
    c.answers.removeAll()
  }
  private func versionsAhead(_ c: TestCluster) -> Int { c.nodes[0].machine.store.pages.table.aheadSlots }
  /// Records that the node applies for a read, which must give what the model says.
  private func work(_ c: TestCluster, _ log: TestLog, _ page: UInt64, at point: LSN) throws -> Int {
    let before = c.nodes[0].machine.statistics.recordsApplied
    let expected = try log.page(page, at: point)
    #expect(c.read(0, testPage(page), at: point, requiredSCL: point) == .page(expected.0, expected.1))
    return Int(c.nodes[0].machine.statistics.recordsApplied - before)
  }

  @Test("is read with as little work as ever, however many changes an old read point holds back")
  func boundedWork() throws {
    let c = try TestCluster(1) {
      $0.chunkSize = 1 << 20
      $0.logLimit = 64 << 20
    }
    c.create()
    c.checksInvariants = false
    var log = TestLog()
    for page in 0..<UInt64(4) { log.write(page, at: 0, [1, 2, 3]) }
    let old = log.last
    c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch()), c.header(), to: 0)
    c.settle()
    change(c, &log, 1, times: 100_000, readPoint: old)
    let most = 2 * c.nodes[0].configuration.changesPerVersion
    let middle = LSN(log.last.value / 2)
    #expect(try work(c, log, 1, at: log.last) <= most)
    #expect(try work(c, log, 1, at: middle) <= most)
    #expect(try work(c, log, 1, at: old) <= 1)
    // The same from the disk alone.
    var g = DeterministicGenerator(seed: 1)
    try c.nodes[0].restart(now: c.now, using: &g)
    #expect(try work(c, log, 1, at: log.last) <= most)
    #expect(try work(c, log, 1, at: middle) <= most)
    #expect(try work(c, log, 1, at: old) <= 1)
    #expect(versionsAhead(c) > 20)
    c.checksInvariants = true
    c.check()

    // The read point goes: one version is left, made without the records that the others stand for.
    let applied = c.nodes[0].machine.statistics.recordsApplied
    c.give(.advance(vdl: log.last, minReadPoint: log.last), c.header(), to: 0)
    c.pass(milliseconds: 500)
    let folded = Int(c.nodes[0].machine.statistics.recordsApplied - applied)
    #expect(folded <= 8 * most)
    #expect(try work(c, log, 1, at: log.last) <= most)
    // Those of the chunk that is being filled.
    #expect(versionsAhead(c) <= 8)
  }

  @Test("gets its versions after a restart, too, when it was not changed again")
  func restarted() throws {
    let c = try TestCluster(1) { $0.changesPerVersion = 16 }
    c.create()
    var log = TestLog()
    // Nobody has told the node yet that any of this is durable, so that it can keep no version.
    for k in 0..<200 { log.write(1, at: k % 60 * 8, [UInt8(k)]) }
    c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch()), c.header(), to: 0)
    c.runJobs(0)
    #expect(versionsAhead(c) == 0)
    var g = DeterministicGenerator(seed: 1)
    try c.nodes[0].restart(now: c.now, using: &g)
    c.give(.advance(vdl: log.last, minReadPoint: .zero), c.header(), to: 0)
    c.pass(milliseconds: 100)
    #expect(try work(c, log, 1, at: log.last) <= 32)
  }

  /// A node with 200 changes of page 1 in sealed chunks and no version, because it has not been sent a VDL yet.
  private func nodeWithBacklog(_ log: inout TestLog) throws -> TestCluster {
    let c = try TestCluster(1) {
      $0.changesPerVersion = 16
      $0.chunkSize = 8 << 10
      $0.indexMemory = 1
    }
    c.create()
    for batch in 0..<40 {
      let before = log.last
      for k in 0..<10 { log.write(batch < 20 ? 1 : UInt64(2 + k), at: batch * 8, [UInt8(k + 1)]) }
      c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch(after: before)), c.header(), to: 0)
      c.settle()
    }
    #expect(versionsAhead(c) == 0 && c.nodes[0].machine.store.log.sealedChunks.count > 2)
    return c
  }

  @Test("gets its versions after a restart when all of its changes are in sealed chunks")
  func restartedWithSealedChunks() throws {
    var log = TestLog()
    let c = try nodeWithBacklog(&log)
    var g = DeterministicGenerator(seed: 1)
    try c.nodes[0].restart(now: c.now, using: &g)
    c.give(.advance(vdl: log.last, minReadPoint: .zero), c.header(), to: 0)
    c.pass(milliseconds: 200)
    #expect(try work(c, log, 1, at: log.last) < 16)
  }

  @Test("is read from the previous version when the newest one is damaged, which is then replaced")
  func newestVersionIsDamaged() throws {
    let c = try TestCluster(1) { $0.changesPerVersion = 16 }
    c.create()
    var log = TestLog()
    change(c, &log, 1, times: 200, readPoint: .zero, by: 20)
    let slot = c.nodes[0].machine.store.pages.slot(pg0.ahead, testPage(1), atOrBelow: .max)
    let position = c.nodes[0].machine.store.pages.position(try #require(slot)) + 100
    try c.nodes[0].backend.perform(.write(.pages, at: position, [0xFF, 0xFF, 0xFF]))
    #expect(try work(c, log, 1, at: log.last) <= 64)
    c.pass(milliseconds: 100)
    #expect(try work(c, log, 1, at: log.last) < 16)
  }

  @Test("is right after it was discarded, with versions from before that")
  func discarded() throws {
    let c = try TestCluster(1) { $0.changesPerVersion = 16 }
    c.create()
    var log = TestLog()
    change(c, &log, 1, times: 200, readPoint: .zero, by: 20)
    #expect(versionsAhead(c) > 5)
    let discard = log.append(1, .discard, [])
    c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch(only: discard)), c.header(), to: 0)
    c.settle()
    for point in [LSN(1), LSN(100), LSN(200)] { _ = try work(c, log, 1, at: point) }
    change(c, &log, 2, times: 2000, readPoint: LSN(201), by: 100)
    // Its last version may have gone with its records; none of those ahead may come back.
    let expected = try log.page(1, at: log.last)
    #expect(c.read(0, testPage(1), at: log.last, requiredSCL: log.last) == .page(expected.0, expected.1))
    change(c, &log, 1, times: 3, readPoint: log.last)
    _ = try work(c, log, 1, at: log.last)
  }

  @Test("gives up a version that has rotted, and makes it anew")
  func rotten() throws {
    let c = try TestCluster(1) { $0.changesPerVersion = 16 }
    c.create()
    var log = TestLog()
    change(c, &log, 1, times: 200, readPoint: .zero, by: 20)
    let slot = c.nodes[0].machine.store.pages.slot(pg0.ahead, testPage(1), atOrBelow: .max)
    let place = c.nodes[0].machine.store.pages.position(try #require(slot)) + 100
    try c.nodes[0].backend.perform(.write(.pages, at: place, [0xFF, 0xFF, 0xFF]))
    _ = try work(c, log, 1, at: log.last)
    c.settle()
    #expect(c.nodes[0].machine.statistics.damageFound == 0)
    #expect(try work(c, log, 1, at: log.last) <= 64)
  }
}
