import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisWire
import Testing

/// Three nodes of which the last catches up over a link that counts its bytes and can be slow.
private final class CatchUp {
  static let (pageSize, pages) = (4096, UInt64(600))
  static let dataBytes = pageSize * Int(pages)

  let cluster: TestCluster
  var log = TestLog(pageSize: CatchUp.pageSize)
  var epoch: UInt32 = 1
  /// The capacity of the link to node 2; nil for no limit.
  var bytesPerSecond: Int?
  /// The bytes of pages, records and requests for them that were sent over the link, in both directions.
  private(set) var transferred = 0
  private var queue: [Outgoing] = []
  private var credit = 0

  /// Writes every page on the given nodes; the node `neverCoalescing` has chunks so large that none becomes full.
  init(on nodes: [Int], neverCoalescing: Int? = nil) throws {
    cluster = try TestCluster(3, pageSize: Self.pageSize) {
      ($0.chunkSize, $0.logLimit, $0.baselinePages, $0.scrubInterval) = (32 << 10, 16 << 20, 64, 0)
      ($0.gossipInterval, $0.lostZoneRetention) = (50_000_000, 5_000_000_000)
    }
    if let k = neverCoalescing {
      var configuration = cluster.nodes[k].configuration
      configuration.chunkSize = 4 << 20
      cluster.nodes[k] = try TestNode(cluster.nodes[k].id, configuration)
    }
    cluster.checksInvariants = false
    cluster.create()
    cluster.nodes[2].isDown = !nodes.contains(2)
    for page in 0..<Self.pages { log.append(page, .image, [UInt8](repeating: 7, count: Self.pageSize)) }
    append(after: .zero, to: nodes)
  }

  /// Sends records without a read point, so that nothing is coalesced yet.
  func append(after: LSN, to nodes: [Int]) {
    let lsns = log.entries.map(\.header.lsn).filter { $0 > after }
    for start in stride(from: 0, to: lsns.count, by: 6) {
      let batch = log.batch(after: LSN(lsns[start].value - 1), through: lsns[min(start + 5, lsns.count - 1)])
      for k in nodes {
        cluster.give(.append(vdl: .zero, minReadPoint: .zero, batch), cluster.header(epoch: epoch), to: k)
        cluster.runJobs(k)
      }
    }
    cluster.settle()
  }

  func coalesce(on nodes: [Int]) {
    for k in nodes {
      cluster.give(.advance(vdl: log.last, minReadPoint: log.last), cluster.header(epoch: epoch), to: k)
    }
    cluster.pass(milliseconds: 200)
  }

  /// Changes 1 % of the pages while node 2 is down, often enough that the others drop the log that it lacks.
  func changeOnePercent() {
    cluster.nodes[2].isDown = true
    let from = log.last
    log.append(1, .discard, [])
    for round: UInt8 in 0..<4 {
      for page in stride(from: 0, to: Self.pages, by: 100) {
        log.append(page, .image, [UInt8](repeating: 10 + round, count: Self.pageSize))
      }
    }
    append(after: from, to: [0, 1])
    coalesce(on: [0, 1])
    #expect(cluster.status(0)?.gcPoint ?? .zero > from)
  }

  func restart(_ node: Int) throws {
    var generator = DeterministicGenerator(seed: 1)
    try cluster.nodes[node].restart(now: cluster.now, using: &generator)
  }

  /// Lets at most a minute pass, until the condition holds or node 2 has caught up.
  func run(until condition: () -> Bool = { false }) {
    cluster.nodes[2].isDown = false
    for _ in 0..<6000 where !condition() && cluster.scl(2) != log.last.value {
      credit = queue.isEmpty ? 0 : credit + (bytesPerSecond ?? 0) / 100
      while let first = queue.first, first.bytes.count <= credit {
        credit -= queue.removeFirst().bytes.count
        cluster.nodes[2].machine.receive(first.bytes, now: cluster.now, into: &cluster.wire)
      }
      cluster.pass(milliseconds: 10) { message in
        guard [21, 22, 23, 24, 35, 36].contains(message.bytes[5]) else { return false }
        transferred += message.bytes.count
        guard bytesPerSecond != nil, message.to == .node(NodeID(2)) else { return false }
        queue.append(message)
        return true
      }
    }
  }

  func expectComplete() throws {
    #expect(cluster.scl(2) == log.last.value)
    for page in 0..<Self.pages {
      let found = cluster.read(2, testPage(page), at: log.last, requiredSCL: log.last, epoch: epoch, membership: 9)
      guard case .page(_, let bytes) = found, try bytes == log.page(page, at: log.last).1 else {
        Issue.record("page \(page) is wrong")
        return
      }
    }
    #expect(cluster.nodes[2].machine.checkInvariants() == [])
    try cluster.checkChains()
  }
}

@Suite struct CatchUpNodeTests {
  @Test("a returning node fetches only changed pages, even if it has not coalesced its log", arguments: [true, false])
  func onlyChangedPages(hasCoalesced: Bool) throws {
    let test = try CatchUp(on: [0, 1, 2])
    if hasCoalesced { test.coalesce(on: [0, 1, 2]) }
    test.changeOnePercent()
    try test.restart(2)
    test.run()
    #expect(test.cluster.nodes[2].machine.statistics.baselinesFinished == 1)
    #expect(test.transferred < CatchUp.dataBytes / 20)
    try test.expectComplete()
  }

  @Test("a node keeps its pages when it learns that a new writer has given up its zone")
  func zoneWasGivenUp() throws {
    let test = try CatchUp(on: [0, 1, 2])
    let c = test.cluster
    c.nodes[2].isDown = true
    let (vdl, void) = (test.log.last, LSNRange(after: test.log.last, through: test.log.last.advanced(by: 1000)))
    test.epoch = 2
    test.log.truncate(void, epoch: 2)
    let list = TruncationList(epoch: VolumeEpoch(2), ranges: [void])
    for k in 0..<2 {
      c.give(.truncate(list, vdl: vdl, tail: vdl), c.header(epoch: 2), to: k)
      c.give(.configure(c.group(proposedBy: 2, members: Array(c.members[..<2]))), c.header(epoch: 2), to: k)
    }
    test.changeOnePercent()
    try test.restart(2)
    test.run()
    #expect(test.transferred < CatchUp.dataBytes / 20)
    try test.expectComplete()
    // If the zone is not added again, the segment is dropped after all.
    c.pass(milliseconds: 6000)
    #expect(c.status(2) == nil)
  }

  @Test("a copy over 1 Mbit/s transfers little more than its size, and reports progress", arguments: [true, false])
  func slowLink(copiesPages: Bool) throws {
    let test = try CatchUp(on: [0, 1])
    if copiesPages { test.coalesce(on: [0, 1]) }
    test.bytesPerSecond = 125_000
    test.run { test.transferred > CatchUp.dataBytes / 2 }
    let progress = try #require(test.cluster.nodes[2].machine.statistics.copy)
    #expect((60_000...160_000).contains(progress.bytesPerSecond))
    #expect((CatchUp.dataBytes / 3...CatchUp.dataBytes * 3 / 4).contains(Int(progress.remainingBytes)))
    #expect((5...30).contains(progress.secondsLeft ?? 0))
    test.run()
    #expect(test.transferred < CatchUp.dataBytes * 12 / 10)
    try test.expectComplete()
    test.cluster.pass(milliseconds: 1500)
    #expect(test.cluster.nodes[2].machine.statistics.copy == nil)
  }

  @Test("a copy resumes after a restart of its node and after the loss of either source", arguments: 0...2)
  func resumes(afterLossOf node: Int) throws {
    let test = try CatchUp(on: [0, 1])
    test.coalesce(on: [0, 1])
    test.bytesPerSecond = 1_250_000
    test.run { test.cluster.nodes[2].machine.statistics.baselinePagesInstalled > CatchUp.pages / 2 }
    if node == 2 { try test.restart(2) } else { test.cluster.nodes[node].isDown = true }
    test.run()
    #expect(test.transferred < CatchUp.dataBytes * 12 / 10)
    try test.expectComplete()
  }

  @Test("a scrub during a page copy reads the records that the segment will use afterward")
  func scrubDuringCopy() throws {
    let test = try CatchUp(on: [0, 1])
    let node = test.cluster.nodes[2]
    node.configuration.scrubInterval = 50_000_000
    test.coalesce(on: [0, 1])
    try test.restart(2)
    let gap = test.log.last
    // The first of these records ends up in a sealed chunk, of which the pass over the files reads only the index.
    for page in UInt64(0)..<24 { test.log.append(page, .image, [UInt8](repeating: 0x5A, count: CatchUp.pageSize)) }
    test.append(after: gap, to: [0, 1, 2])
    test.bytesPerSecond = 125_000
    test.run { node.machine.statistics.baselinePagesInstalled > 0 }

    var bytes = [UInt8](repeating: 0, count: Int(try node.backend.size(of: .log).value))
    try bytes.withUnsafeMutableBytes { try node.backend.read(.log, at: 0, into: $0) }
    let payload = try #require(bytes.firstRange(of: [UInt8](repeating: 0x5A, count: 64)))
    try node.backend.perform(.write(.log, at: UInt64(payload.lowerBound), [0]))
    node.machine.requestScrub()
    test.run { node.machine.statistics.scrub?.fastPercent == nil }
    #expect(node.machine.needsPageSource(pg0) && node.machine.statistics.scrub?.isUnverified == true)

    test.run()
    test.cluster.pass(milliseconds: 2000)
    try test.expectComplete()
  }

  @Test("a request for records is not repeated for each of the writer's appends")
  func appendsDoNotRepeatAPull() throws {
    let test = try CatchUp(on: [0, 1])
    test.bytesPerSecond = 1_250_000
    for _ in 0..<100 {
      let (from, next) = (test.log.last, test.cluster.now.advanced(byMilliseconds: 10))
      test.log.write(0, at: 0, [1])
      let append = Message.append(vdl: .zero, minReadPoint: .zero, test.log.batch(after: from))
      for k in 0..<3 { test.cluster.give(append, test.cluster.header(), to: k) }
      test.run { test.cluster.now >= next }
    }
    test.run()
    #expect(test.transferred < CatchUp.dataBytes * 12 / 10)
    try test.expectComplete()
  }

  @Test("a copy finishes from a source that has coalesced less than the node itself")
  func sourceHasCoalescedLess() throws {
    let test = try CatchUp(on: [0, 1, 2], neverCoalescing: 1)
    let c = test.cluster
    test.coalesce(on: [0, 1, 2])
    test.changeOnePercent()
    #expect(c.status(1)?.gcPoint == .zero)
    (c.nodes[1].isDown, test.bytesPerSecond) = (true, 125_000)
    test.run { c.nodes[2].machine.statistics.baselinePagesInstalled > 0 }
    #expect(c.nodes[2].machine.statistics.baselinesFinished == 0)
    (c.nodes[0].isDown, c.nodes[1].isDown, test.bytesPerSecond) = (true, false, 12_500_000)
    test.run()
    try test.expectComplete()
  }

  @Test("at format level 1, a node sends no page lists")
  func formatLevelOne() throws {
    let test = try CatchUp(on: [0, 1, 2])
    test.coalesce(on: [0, 1, 2])
    test.changeOnePercent()
    test.cluster.nodes[2].machine.comparesPages = false
    test.cluster.nodes[2].isDown = false
    test.cluster.pass(milliseconds: 2000) { message in
      #expect(Format.messageKind.allows(message.bytes[5], at: 1))
      return false
    }
    try test.expectComplete()
  }
}
