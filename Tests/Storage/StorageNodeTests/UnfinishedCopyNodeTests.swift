import BorealisCore
import BorealisStorageBackend
import BorealisWire
import Testing

@testable import BorealisStorageNode

/// Nodes 0 and 1 have full segments, and nodes 2 and 3 have tail segments.
@Suite final class UnfinishedCopyNodeTests {
  private let cluster: TestCluster
  private var log = TestLog()
  private var generator = DeterministicGenerator(seed: 11)

  init() throws {
    cluster = try TestCluster(4, kinds: [.full, .full, .tail, .tail]) {
      $0.chunkSize = 16 << 10
      $0.baselinePages = 4
    }
    cluster.create()
    log.write(0, at: 0, [7])
    send(after: .zero)
    load()
  }

  private func send(after from: LSN) {
    let message = Message.append(vdl: from, minReadPoint: from, log.batch(after: from))
    for node in 0..<4 { cluster.give(message, cluster.header(membership: 2), to: node) }
  }
  /// Changes some of the pages 1 to 23, without running any job.
  private func append(_ count: Int) {
    let from = log.last
    for _ in 0..<count {
      log.write(1 + generator.below(23), at: generator.index(500), [UInt8(1 + generator.index(255))])
    }
    send(after: from)
  }
  private func load() {
    for _ in 0..<8 {
      append(200)
      cluster.settle()
      cluster.pass(milliseconds: 50)
    }
  }
  /// Promotes node 2, which requests the first pages at its next tick.
  private func promote() throws {
    var group = cluster.group(epoch: 2)
    group.members[2].kind = .full
    group.pending = QuorumRule(write: group.rule.write, read: group.rule.write)
    for node in 0..<4 { cluster.give(.configure(group), cluster.header(), to: node) }
    cluster.settle()
    cluster.answers.removeAll()
    try #require(segment(2).isPromoted)
  }
  private func segment(_ node: Int) -> Segment { cluster.nodes[node].machine.state.segments[0] }
  private func runOneJob(_ lane: StorageLane) {
    let node = cluster.nodes[2]
    guard let job = node.nextJob(lane, now: cluster.now) else { return }
    let error = node.backend.perform(job)
    node.machine.complete(job, error: error, now: cluster.now, into: &cluster.wire)
  }

  @Test("a promoted segment acknowledges records, and finishes its copy under load")
  func acknowledgementsDuringAPromotion() throws {
    try promote()
    let start = log.last.value
    var acknowledged = start
    for _ in 0..<300 {
      cluster.now = cluster.now.advanced(byMilliseconds: 10)
      for node in cluster.nodes { node.machine.tick(now: cluster.now, into: &cluster.wire) }
      // The SCL advances before every background job. One of the two log jobs may write a pack.
      append(1)
      for lane in [StorageLane.log, .log, .background] { runOneJob(lane) }
      for node in [0, 1, 3] { cluster.runJobs(node) }
      cluster.deliver()
      guard segment(2).isPromoted else { break }
      acknowledged = max(acknowledged, cluster.acks(2).max() ?? 0)
    }
    #expect(acknowledged > start)
    #expect(!segment(2).isHydrating)
  }

  @Test("a promoted segment reports to a recovery the SCL that it had before a restart")
  func reportsAfterARestart() throws {
    try promote()
    append(1)
    runOneJob(.log)
    try cluster.nodes[2].restart(now: cluster.now, using: &generator)
    cluster.give(.prepare, cluster.header(membership: 2), to: 2)
    func reported() -> [LSN] {
      cluster.take(2) { if case .prepared(let status, _, _, _, _) = $0 { status.scl } else { nil } }
    }
    cluster.settle()
    #expect(reported() == [log.last])
  }

  /// Lets node 1 miss the discard of page 0 and many changes, and then receive only the first pages of node 0.
  private func beginCopy() throws {
    cluster.nodes[1].isDown = true
    let from = log.last
    log.append(0, .discard, [])
    send(after: from)
    load()
    cluster.nodes[1].isDown = false
    cluster.pass(milliseconds: 200) { outgoing in
      switch try? Message.decodeWithList(outgoing.bytes).message {
      case .baseline(_, let after, _, _)?: after != nil
      case .records?: true
      default: false
      }
    }
    try #require(segment(1).isHydrating && segment(1).hydration?.cursor != nil)
  }

  @Test("a copy ends with every page, from the log if its source is lost", arguments: [false, true], [false, true])
  func interruptedCopy(losesSource: Bool, restarts: Bool) throws {
    try beginCopy()
    cluster.nodes[0].isDown = losesSource
    if restarts { try cluster.nodes[1].restart(now: cluster.now, using: &generator) }
    for _ in 0..<300 where cluster.scl(1) < log.last.value { cluster.pass(milliseconds: 100) }
    cluster.pass(milliseconds: 500)
    try cluster.checkChains()
    for page in 0..<UInt64(24) {
      let (lsn, image) = try log.page(page, at: log.last)
      #expect(cluster.read(1, testPage(page), at: log.last, requiredSCL: log.last) == .page(lsn, image), "page \(page)")
    }
  }

  @Test("a page that the source cannot read is rebuilt from the log, if one is available", arguments: [true, false])
  func unreadablePage(hasTails: Bool) throws {
    try beginCopy()
    cluster.nodes[1].isDown = true
    cluster.nodes[0].damageVersion(of: 20, using: &generator)
    _ = cluster.read(0, testPage(20), at: log.last, requiredSCL: log.last)
    cluster.pass(milliseconds: 1500)
    for node in 1..<4 { cluster.nodes[node].isDown = node > 1 }
    cluster.pass(milliseconds: 2000)
    for node in 2..<4 { cluster.nodes[node].isDown = !hasTails }
    cluster.pass(milliseconds: 30_000)
    for page in 0..<UInt64(24) where hasTails || page != 20 {
      let (lsn, image) = try log.page(page, at: log.last)
      #expect(cluster.read(1, testPage(page), at: log.last, requiredSCL: log.last) == .page(lsn, image), "page \(page)")
    }
  }

  @Test("a promoted segment never abandons its copy, because it has no pages of its own")
  func promotionWithoutSource() throws {
    try promote()
    for node in 0..<3 { cluster.nodes[node].isDown = true }
    append(10)
    try cluster.nodes[2].restart(now: cluster.now, using: &generator)
    cluster.pass(milliseconds: 3000)
    #expect(cluster.read(2, testPage(0), at: log.last, requiredSCL: log.last, membership: 2) == .refused(.notComplete))
  }

  @Test("a copy cannot be abandoned after an earlier release has removed a page")
  func removalByAnEarlierRelease() throws {
    try beginCopy()
    let node = cluster.nodes[1]
    try node.restart(now: cluster.now, using: &generator)
    #expect(segment(1).canAbandonCopy)
    _ = node.machine.store.stageDrop(pg0, testPage(0))
    while let operations = node.machine.store.nextBackgroundJob() {
      for operation in operations { try node.backend.perform(operation) }
      _ = node.machine.store.endBackgroundJob(succeeded: true)
    }
    try node.restart(now: cluster.now, using: &generator)
    #expect(segment(1).isHydrating && !segment(1).canAbandonCopy)
  }

  @Test("a node reports an unfinished page copy at once, also after a restart")
  func unfinishedCopyIsReported() throws {
    try beginCopy()
    try cluster.nodes[1].restart(now: cluster.now, using: &generator)
    let copy = cluster.nodes[1].machine.statistics.copy
    #expect(copy?.incompleteGroups == [0])
  }

  @Test("a promotion finishes although the log is full, and all nodes then accept records again")
  func fullLog() throws {
    try promote()
    for number in 0..<UInt64(3000) { log.write(number % 24, at: 0, [UInt8](repeating: 9, count: 500)) }
    var durable: UInt64 { (0..<4).map { cluster.scl($0) }.min() ?? 0 }
    // The writer needs all four nodes, as after the loss of two of six copies.
    func write() {
      let vdl = LSN(durable)
      let message = Message.append(vdl: vdl, minReadPoint: vdl, log.batch(after: vdl, through: vdl.advanced(by: 20)))
      for node in 0..<4 { cluster.give(message, cluster.header(membership: 2), to: node) }
    }
    for _ in 0..<200 where durable < log.last.value {
      write()
      cluster.pass(milliseconds: 10) { outgoing in
        if case .baseline? = try? Message.decodeWithList(outgoing.bytes).message { true } else { false }
      }
    }
    try #require(segment(2).isPromoted && durable < log.last.value)
    #expect(cluster.rejects(2).contains(.busy))
    for _ in 0..<600 where durable < log.last.value {
      write()
      cluster.pass(milliseconds: 100)
    }
    #expect(!segment(2).isHydrating && durable == log.last.value)
  }
}
