import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisWire
import Testing

/// What a restart must not forget, because reads would be wrong without it.
@Suite struct RestartNodeTests {
  private func run(_ job: StorageJob, _ c: TestCluster) {
    let error = c.nodes[0].backend.perform(job)
    c.nodes[0].machine.complete(job, error: error, now: c.now, into: &c.wire)
  }

  @Test("a reader that has expired is not shown zeros for pages that were discarded since", arguments: 1...2)
  func expiredReaders(jobs: Int) throws {
    var g = DeterministicGenerator(seed: 1)
    let c = try TestCluster(1) { ($0.chunkSize, $0.packsPages) = (16 << 10, false) }
    c.create()
    var log = TestLog()
    let pages = UInt64(0)..<80
    func append(after: LSN) {
      c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch(after: after)), c.header(), to: 0)
      c.settle()
    }
    func fill(_ count: Int) {
      for _ in 0..<count {
        let from = log.last
        log.write(500, at: 0, [UInt8](repeating: 4, count: 400))
        append(after: from)
      }
    }
    for page in pages { log.append(page, .image, [3]) }
    append(after: .zero)
    fill(60)
    // Up to the first record of a chunk, so that the discards stand together in one.
    let used = c.nodes[0].machine.statistics.logBytes
    while c.nodes[0].machine.statistics.logBytes == used { fill(1) }
    let readPoint = log.last
    c.give(.advance(vdl: readPoint, minReadPoint: readPoint), c.header(), to: 0)
    c.pass(milliseconds: 200)
    #expect(c.status(0)?.gcPoint == LSN(readPoint.value - 1))
    for page in pages { log.append(page, .discard, []) }
    append(after: readPoint)
    fill(60)
    c.pass(milliseconds: 100)
    // The reader is given up. A part of the chunk is folded when the power fails.
    c.give(.advance(vdl: log.last, minReadPoint: log.last), c.header(), to: 0)
    for _ in 0..<jobs {
      let job = try #require(c.nodes[0].nextJob(.background, now: c.now))
      run(job, c)
    }
    try c.nodes[0].restart(now: c.now, using: &g)
    for page in pages {
      let seen = try log.page(page, at: readPoint)
      let found = c.read(0, testPage(page), at: readPoint, requiredSCL: readPoint)
      #expect(found == .refused(.readPointTooOld) || found == .page(seen.0, seen.1), "page \(page)")
    }
  }

  @Test("records that a newer epoch outran count as old when a restart finds them in the log")
  func fencedRecords() throws {
    var g = DeterministicGenerator(seed: 2)
    let c = try TestCluster(1) { $0.chunkSize = 16 << 10 }
    c.create()
    var log = TestLog()
    for k in 0..<2 { log.write(0, at: 100 + k, [9]) }
    c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch()), c.header(), to: 0)
    let outrun = try #require(c.nodes[0].nextJob(.log, now: c.now))
    c.give(.advance(vdl: .zero, minReadPoint: .zero), c.header(epoch: 2), to: 0)
    run(outrun, c)
    #expect(c.nodes[0].machine.statistics.recordsFenced == 2)
    // The next writer goes on without them; this node has not heard of its list.
    let range = LSNRange(after: .zero, through: LSN(1000))
    log.truncate(range, epoch: 2)
    log.write(0, at: 0, [1])
    for _ in 0..<60 { log.write(1, at: 0, [UInt8](repeating: 5, count: 400)) }
    for entry in log.entries {
      c.give(
        .append(vdl: .zero, minReadPoint: .zero, log.batch(only: entry.header.lsn)), c.header(epoch: 2), to: 0)
      while let job = c.nodes[0].nextJob(.log, now: c.now) { run(job, c) }
    }
    // Facts come first, then the full chunk is sealed: in between the next life reads it through.
    let facts = try #require(c.nodes[0].nextJob(.background, now: c.now))
    run(facts, c)
    try c.nodes[0].restart(now: c.now, using: &g)
    #expect(c.scl(0) == log.last.value)
    #expect(c.read(0, testPage(0), at: log.last, requiredSCL: log.last, epoch: 2) == .refused(.notComplete))
    let list = TruncationList(epoch: VolumeEpoch(2), ranges: [range])
    c.give(.truncate(list, vdl: log.last, tail: log.last), c.header(epoch: 2), to: 0)
    c.settle()
    let expected = try log.page(0, at: log.last)
    #expect(
      c.read(0, testPage(0), at: log.last, requiredSCL: log.last, epoch: 2) == .page(expected.0, expected.1))
  }
}
