import BorealisCore
import BorealisStorageBackend
import BorealisWire
import Testing

@testable import BorealisStorageNode

/// A backend on which reads of the log fail if they touch one of `ranges`.
private struct BadSectors: WrappingStorageBackend {
  let base: any StorageBackend
  let ranges: [Range<UInt64>]

  func read(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer)
    throws(StorageBackendError)
  {
    guard file != .log || !ranges.contains(where: (offset..<(offset + UInt64(buffer.count))).overlaps) else {
      throw StorageBackendError(.inputOutput, operation: "read", file: file)
    }
    try base.read(file, at: offset, into: buffer)
  }
}

// What a device cannot read is lost like what has rotted; a device that is gone is not.
extension RepairNodeTests {
  private func failReads(_ c: TestCluster, _ node: Int, _ file: StorageFile, times: Int? = 1) {
    c.nodes[node].backend.inject(
      StorageFault("sector", file: file, operation: .read, times: times, effect: .fail(.inputOutput)))
  }
  /// Thirty pages that are each another, and enough behind them that they are folded.
  private func writeImages(_ log: inout TestLog) {
    for page in UInt64(0)..<30 { log.append(page, .image, [UInt8](repeating: UInt8(page + 1), count: 512)) }
    for _ in 0..<100 { log.write(50, at: 0, [UInt8](repeating: 9, count: 300)) }
  }

  @Test("a page or a record that the device cannot read comes from a peer", arguments: [StorageFile.pages, .log])
  func badSectorsAreRepaired(file: StorageFile) throws {
    let (c, log) = try folded(600, pages: 20, seed: 5, packs: false)
    c.nodes[2].isDown = false
    c.pass(milliseconds: 1500)
    failReads(c, 0, file)
    let refused = (UInt64(0)..<20).count { page in
      c.read(0, testPage(page), at: log.last, requiredSCL: log.last) == .refused(.damaged)
    }
    #expect(refused == 1)
    #expect(c.status(0)?.isDamaged == true)
    c.pass(milliseconds: 2000)
    #expect(c.status(0)?.isDamaged == false)
    #expect(c.nodes[0].machine.statistics.damageRepaired == 1)
    try expectAll(c, log, 0, pages: 20)
  }

  @Test("an index that the device cannot read is made again from the records")
  func badSectorInAnIndex() throws {
    let c = try TestCluster(1) {
      $0.chunkSize = 16 << 10
      $0.isCoalescing = false
      $0.indexMemory = 0
    }
    c.create()
    var log = TestLog()
    var g = DeterministicGenerator(seed: 17)
    for _ in 0..<30 {
      let from = log.last
      for _ in 0..<20 { log.random(pages: 4, using: &g) }
      c.give(.append(vdl: from, minReadPoint: .zero, log.batch(after: from)), c.header(), to: 0)
      c.settle()
    }
    failReads(c, 0, .log)
    let expected = try log.page(0, at: log.last)
    #expect(c.read(0, testPage(0), at: log.last, requiredSCL: log.last) == .page(expected.0, expected.1))
    #expect(c.nodes[0].backend.firings(of: "sector") == 1)
  }

  private func withSealedChunk() throws -> (TestCluster, TestLog) {
    let c = try TestCluster(2)
    c.create()
    var log = TestLog()
    for round in 0..<4 {
      let from = log.last
      for page in UInt64(0)..<150 { log.write(page, at: round, [UInt8(round + 1)]) }
      for k in 0..<2 { c.give(.append(vdl: from, minReadPoint: .zero, log.batch(after: from)), c.header(), to: k) }
      c.pass(milliseconds: 200)
    }
    return (c, log)
  }
  /// Zeroes records and the index of the first chunk of node 0, evicts that index, and reads all pages.
  private func loseRecords(_ c: TestCluster, _ log: TestLog, at offset: UInt64) throws {
    let node = c.nodes[0]
    for start in [offset, 52 << 10] {
      try node.backend.perform(.write(.log, at: start, [UInt8](repeating: 0, count: 4 << 10)))
    }
    for k in node.machine.store.log.chunks.indices { node.machine.store.log.chunks[k].loaded = nil }
    for page in UInt64(0)..<150 { _ = c.read(0, testPage(page), at: log.last, requiredSCL: log.last) }
  }

  @Test("a second loss of records in one chunk is repaired like the first")
  func secondLossInAChunk() throws {
    let (c, log) = try withSealedChunk()
    for offset: UInt64 in [0, 16 << 10] {
      try loseRecords(c, log, at: offset)
      c.pass(milliseconds: 2000)
      try expectAll(c, log, 0, pages: 150)
    }
    try c.checkChains()
  }

  @Test("a chunk with bad sectors in its index and its records gets those records from a peer")
  func badSectorsInAChunk() throws {
    let (c, log) = try withSealedChunk()
    let node = c.nodes[0]
    let device = BadSectors(base: node.backend, ranges: [(4 << 10)..<(8 << 10), (60 << 10)..<(64 << 10)])
    node.machine = try StorageNode(
      id: node.id, volume: testVolume, backend: device, configuration: node.configuration, now: c.now)
    for _ in 0..<4 {
      for page in UInt64(0)..<150 { _ = c.read(0, testPage(page), at: log.last, requiredSCL: log.last) }
      c.pass(milliseconds: 1500)
    }
    #expect(node.machine.statistics.recordsPulled > 0)
    try expectAll(c, log, 0, pages: 150)
    try c.checkChains()
  }

  @Test("a chunk loses no records while its whole device is unreadable")
  func aLongOutageIsNoBadSector() throws {
    let (c, log) = try withSealedChunk()
    for k in c.nodes[0].machine.store.log.chunks.indices { c.nodes[0].machine.store.log.chunks[k].loaded = nil }
    for file in StorageFile.allCases { failReads(c, 0, file, times: nil) }
    for _ in 0..<4 {
      #expect(c.read(0, testPage(0), at: log.last, requiredSCL: log.last) == .refused(.damaged))
      c.pass(milliseconds: 1500)
    }
    let chunks: [LogStore.Chunk] = c.nodes[0].machine.store.log.chunks
    // The scrub finds that the files are unreadable, but no record counts as damaged or lost.
    let (damagedItems, losses) = (c.nodes[0].machine.reader.damages.count, c.nodes[0].machine.store.log.losses.count)
    #expect(chunks[0].hasBadSectors && damagedItems == 0 && losses == 0)
    #expect(c.scl(0) == log.last.value)
  }

  @Test("a start ignores a bad sector in its newest chunk only if it cannot hide a record", arguments: -1...1)
  func badSectorNearTheEndOfTheLog(distance: Int) throws {
    let c = try TestCluster(1) { $0.chunkSize = 16 << 10 }
    c.create()
    var log = TestLog()
    for page in UInt64(0)..<3 { log.write(page, at: 0, [7]) }
    c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch(after: .zero)), c.header(), to: 0)
    c.settle()
    let node = c.nodes[0]
    let records = try #require(node.machine.layout.chunks.last?.records)
    let bad = records.offset + UInt64(records.length + 512 * distance)
    let restarted = try? StorageNode(
      id: node.id, volume: testVolume, backend: BadSectors(base: node.backend, ranges: [bad..<(bad + 512)]),
      configuration: node.configuration, now: c.now)
    let scl: LSN? = restarted?.status(of: ProtectionGroupID(0))?.scl
    #expect(scl == (distance > 0 ? log.last : nil))
  }

  @Test("read errors do not hide a chunk whose first sector is damaged", arguments: [0, 0xAB] as [UInt8], 0..<4)
  func readErrorsAfterADamagedHeader(fill: UInt8, successfulReads: Int) throws {
    let c = try TestCluster(1) { $0.chunkSize = 16 << 10 }
    c.create()
    var log = TestLog()
    for page in UInt64(0)..<3 {
      let before = log.last
      log.write(page, at: 0, [7])
      c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch(after: before)), c.header(), to: 0)
      c.settle()
    }
    let node = c.nodes[0]
    let records = try #require(node.machine.layout.chunks.last?.records)
    try node.backend.perform(.write(.log, at: records.offset, [UInt8](repeating: fill, count: 512)))
    node.backend.inject(
      StorageFault(
        "start", file: .log, operation: .read, skipping: successfulReads, times: nil, effect: .fail(.inputOutput)))
    let restarted = try? StorageNode(
      id: node.id, volume: testVolume, backend: node.backend, configuration: node.configuration, now: c.now)
    #expect(restarted?.unsealedRecords.count ?? 2 == 2)
  }

  @Test("an SCL that is low only until an index can be read begins no page copy")
  func readErrorsDuringAStart() throws {
    let (c, log) = try withSealedChunk()
    let node = c.nodes[0]
    // With a truncation range below its SCL, a start has to look for void records in the sealed chunk.
    let list = TruncationList(epoch: VolumeEpoch(2), ranges: [LSNRange(after: LSN(300), through: LSN(301))])
    _ = node.machine.store.record(.truncation(list))
    c.runJobs(0)
    let device = BadSectors(base: node.backend, ranges: [0..<(64 << 10)])
    node.machine = try StorageNode(
      id: node.id, volume: testVolume, backend: device, configuration: node.configuration, now: c.now)
    try #require(c.scl(0) == 0)
    var (status, peer) = (try #require(c.status(1)), c.header())
    (status.gcPoint, status.truncationEpoch, peer.sender) = (log.last, list.epoch, .node(c.nodes[1].id))
    c.give(.gossip(status, list, configuration: c.group(), retention: Retention()), peer, to: 0)
    let hydration: Segment.Hydration? = node.machine.state.segments[0].hydration
    #expect(hydration == nil)
  }

  @Test("a coalescing pass does not skip the records that its chunk loses", arguments: 1...9, [false, true])
  func lossDuringCoalescing(jobs: Int, isJobRunning: Bool) throws {
    let (c, log) = try withSealedChunk()
    c.give(.advance(vdl: log.last, minReadPoint: log.last), c.header(), to: 0)
    let node = c.nodes[0]
    var running: StorageJob?
    func completeJob() {
      guard let job = running.take() else { return }
      node.machine.complete(job, error: node.backend.perform(job), now: c.now, into: &c.wire)
    }
    node.machine.tick(now: c.now, into: &c.wire)
    for _ in 0..<jobs {
      completeJob()
      running = node.nextJob(.background, now: c.now) ?? node.nextJob(.log, now: c.now)
    }
    if !isJobRunning { completeJob() }

    try loseRecords(c, log, at: 0)
    node.machine.tick(now: c.now, into: &c.wire)
    completeJob()
    c.runJobs(0)
    c.pass(milliseconds: 2000)
    try expectAll(c, log, 0, pages: 150)
    try c.checkChains()
  }

  @Test("reads that fail because the disk is gone mark nothing as damaged", arguments: [false, true])
  func aDiskThatIsGone(isClosed: Bool) throws {
    var (c, log) = try folded(600, pages: 20, seed: 5, packs: isClosed)
    c.nodes[2].isDown = false
    c.pass(milliseconds: 1500)
    if isClosed {
      c.nodes[0].backend.close()
    } else {
      failReads(c, 0, .pages, times: nil)
      c.nodes[0].backend.inject(.failWrite("write", file: .log, times: nil, code: .inputOutput))
      let from = log.last
      log.write(0, at: 0, [1])
      appendAll(c, log, after: from, to: [0, 1, 2])
    }
    for page in UInt64(0)..<20 {
      #expect(c.read(0, testPage(page), at: log.last, requiredSCL: .zero) != .silence)
    }
    #expect(c.status(0)?.isDamaged == false)
    if isClosed { try c.nodes[0].backend.reopen() } else { c.nodes[0].backend.heal() }
    c.pass(milliseconds: 1000)
    try expectAll(c, log, 0, pages: 20)
  }

  @Test("damage that a copy of all pages has replaced is forgotten", arguments: [StorageFile.pages, .log])
  func supersededDamageIsForgotten(file: StorageFile) throws {
    var (c, log) = try folded(0, pages: 1, seed: 1, packs: file == .log)
    c.nodes[2].isDown = false
    writeImages(&log)
    appendAll(c, log, after: .zero, to: [0, 1, 2])
    c.pass(milliseconds: 200)
    failReads(c, 2, file, times: 5)
    for page in UInt64(0)..<5 {
      #expect(c.read(2, testPage(page), at: log.last, requiredSCL: log.last) == .refused(.damaged))
    }
    #expect(c.status(2)?.isDamaged == true)
    // It is away while the others change these pages, and give up the log with the changes.
    c.nodes[2].isDown = true
    let from = log.last
    for page in UInt64(0)..<30 { log.write(page, at: 0, [99]) }
    for _ in 0..<200 { log.write(50, at: 0, [UInt8](repeating: 8, count: 300)) }
    appendAll(c, log, after: from, to: [0, 1])
    c.pass(milliseconds: 200)
    c.nodes[2].isDown = false
    c.pass(milliseconds: 1500)
    #expect(c.nodes[2].machine.statistics.baselinesFinished > 0)
    #expect(c.status(2)?.isDamaged == false)
    try expectAll(c, log, 2, pages: 51)
  }

  @Test("a page that a peer sent to an earlier life of the node is not taken for another one")
  func aLatePageIsNotTakenForAnother() throws {
    var (c, log) = try folded(0, pages: 1, seed: 1, packs: false)
    c.nodes[2].isDown = false
    writeImages(&log)
    appendAll(c, log, after: .zero, to: [0, 1, 2])
    c.pass(milliseconds: 200)
    failReads(c, 0, .pages, times: nil)
    #expect(c.read(0, testPage(20), at: log.last, requiredSCL: log.last) == .refused(.damaged))
    var late: [Outgoing] = []
    c.pass(milliseconds: 10) { message in
      guard message.to == .node(NodeID(0)), case .pageImage? = try? Message.decode(message.bytes).message else {
        return false
      }
      late.append(message)
      return true
    }
    #expect(late.count == 1)
    var g = DeterministicGenerator(seed: 1)
    try c.nodes[0].restart(now: c.now, using: &g)
    #expect(c.read(0, testPage(3), at: log.last, requiredSCL: log.last) == .refused(.damaged))
    c.now = c.now.advanced(byMilliseconds: 10)
    c.nodes[0].machine.tick(now: c.now, into: &c.wire)
    for message in late { c.nodes[0].machine.receive(message.bytes, now: c.now, into: &c.wire) }
    c.nodes[0].backend.heal()
    c.pass(milliseconds: 1000)
    try expectAll(c, log, 0, pages: 30)
  }
}
