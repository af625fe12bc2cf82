import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisWire
import Synchronization
import Testing

/// Counts reads.
private final class ReadCounter: WrappingStorageBackend {
  let base: any StorageBackend
  private let reads = Atomic(0)
  init(_ base: any StorageBackend) { self.base = base }

  func take() -> Int { reads.exchange(0, ordering: .relaxed) }
  func read(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) {
    reads.add(1, ordering: .relaxed)
    try base.read(file, at: offset, into: buffer)
  }
}

/// One node that hands its reads out, with folded pages and, above them, records that are not.
private final class ReadingNode {
  let c: TestCluster
  let node: TestNode
  /// Sees what the node reads itself; jobs are performed past it.
  let ownReads: ReadCounter
  var log = TestLog()
  /// How many chunks were retired before the last `write`.
  private var retired: UInt64 = 0
  private var chance = DeterministicGenerator(seed: 3)

  /// - Parameter holdsIndexes: whether memory holds the indexes of all sealed chunks, or of one only.
  init(scrubs: Bool = false, holdsIndexes: Bool = true, waitingReadsMax: Int = 256) throws {
    c = try TestCluster(1) {
      if !holdsIndexes { $0.indexMemory = 0 }
      ($0.chunkSize, $0.limits.waitingReadsMax) = (16 << 10, waitingReadsMax)
      $0.scrubInterval = scrubs ? 10_000_000 : 0
    }
    node = c.nodes[0]
    ownReads = ReadCounter(node.backend)
    node.machine = try StorageNode(
      id: node.id, volume: testVolume, backend: ownReads, configuration: node.configuration, now: c.now)
    node.machine.handOutReads()
    c.create()
    _ = ownReads.take()
    write()
    fold()
    write()
  }

  func write() {
    retired = node.machine.statistics.chunksRetired
    for _ in 0..<300 {
      let before = log.last
      log.random(pages: 12, using: &chance)
      c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch(after: before, through: log.last)), c.header(), to: 0)
      c.settle()
      performReads()
    }
  }
  /// Lets the node fold all that it has, and performs the read jobs that it makes meanwhile.
  func fold() {
    c.give(.advance(vdl: log.last, minReadPoint: log.last), c.header(), to: 0)
    for _ in 0..<40 {
      c.pass(milliseconds: 10)
      performReads()
    }
    #expect(node.machine.statistics.chunksRetired > retired)
  }
  func performReads() {
    while let job = node.machine.nextRead() { finish(job) }
  }
  func finish(_ begun: ReadJob) {
    var job = begun
    job.read(from: node.backend)
    node.machine.complete(job, now: c.now, into: &c.wire)
    c.settle()
  }
  /// Asks for a page at the end of the log; returns what comes at once.
  func ask(_ page: UInt64) -> ReadOutcome { c.read(0, testPage(page), at: log.last, requiredSCL: log.last) }
  func nextRead() throws -> ReadJob {
    let job = node.machine.nextRead()
    return try #require(job)
  }
  func answers() -> [ReadOutcome] {
    c.take(0) { message -> ReadOutcome? in
      switch message {
      case .pageImage(_, let lsn, let image): .page(lsn, image + [UInt8](repeating: 0, count: 512 - image.count))
      case .reject(_, let reason, _): .refused(reason)
      default: nil
      }
    }
  }
  func expected(_ page: UInt64) throws -> ReadOutcome {
    let (lsn, image) = try log.page(page, at: log.last)
    return .page(lsn, image)
  }
}

@Suite("A node's reads as jobs")
struct ReadJobNodeTests {
  @Test("the node's own reads do not count toward the limit of waiting requests")
  func backgroundReadsDoNotBlockRequests() throws {
    let reading = try ReadingNode(scrubs: true, waitingReadsMax: 1)
    // Some steps of the scrub read nothing.
    for _ in 0..<20 where !reading.node.machine.hasReads { reading.c.pass(milliseconds: 10) }
    #expect(try reading.nextRead().purpose == .scrub)
    #expect(reading.ask(3) == .silence)
    reading.performReads()
    #expect(reading.answers().count == 1)
  }

  @Test("a node with too many waiting requests answers that it is busy")
  func fullQueueIsReported() throws {
    let reading = try ReadingNode(waitingReadsMax: 1)
    #expect(reading.ask(3) == .silence)
    #expect(reading.ask(4) == .refused(.busy))
  }

  @Test("one job brings all that an answer is made of, and the node reads nothing itself", arguments: [false, true])
  func answers(scrubs: Bool) throws {
    let n = try ReadingNode(scrubs: scrubs)
    var files = Set<StorageFile>()
    for page in UInt64(0)..<12 {
      #expect(n.ask(page) == .silence)
      let job = try n.nextRead()
      files.formUnion(job.places.map(\.file))
      n.finish(job)
      #expect(n.answers() == [try n.expected(page)])
    }
    #expect(files == [.log])
    n.fold()
    #expect(n.ownReads.take() == 0)
    #expect((n.node.machine.statistics.scrubbed > 0) == scrubs)
  }

  @Test("a question that is repeated while its job is under way is told so, and answered once")
  func repeated() throws {
    let n = try ReadingNode()
    #expect(n.ask(1) == .silence)
    #expect(n.ask(1) == .refused(.busy))
    n.performReads()
    #expect(n.answers() == [try n.expected(1)])
  }

  @Test("a job that fails has its question refused, and the next one is answered")
  func failure() throws {
    let n = try ReadingNode()
    #expect(n.ask(1) == .silence)
    var job = try n.nextRead()
    job.fail(with: StorageBackendError(.injected, operation: "read", file: nil))
    n.finish(job)
    #expect(n.answers() == [.refused(.damaged)])
    #expect(n.node.machine.statistics.damageFound == 0)
    #expect(n.ask(1) == .silence)
    n.performReads()
    #expect(n.answers() == [try n.expected(1)])
  }

  @Test("a page with more records than jobs may bring is read, and folded, all the same")
  func moreThanJobsBring() throws {
    let c = try TestCluster(1, pageSize: 8192) {
      $0.chunkSize = 1 << 20
      $0.logLimit = 64 << 20
      $0.changesPerVersion = 1 << 20
    }
    c.checksInvariants = false
    c.create()
    var log = TestLog(pageSize: 8192)
    for batch in 0..<115 {
      let before = log.last
      for k in 0..<20 { log.write(1, at: batch, [UInt8](repeating: UInt8(batch + k), count: 8000)) }
      c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch(after: before)), c.header(), to: 0)
      c.settle()
    }
    let (lsn, image) = try log.page(1, at: log.last)
    #expect(c.read(0, testPage(1), at: log.last, requiredSCL: log.last) == .page(lsn, image))
    c.give(.advance(vdl: log.last, minReadPoint: log.last), c.header(), to: 0)
    c.pass(milliseconds: 500)
    #expect(c.nodes[0].machine.statistics.chunksRetired > 16)
    #expect(c.read(0, testPage(1), at: log.last, requiredSCL: log.last) == .page(lsn, image))
  }

  @Test("a question is checked again when its bytes have come")
  func readPointHasGone() throws {
    let n = try ReadingNode()
    #expect(n.ask(1) == .silence)
    let job = try n.nextRead()
    n.write()
    n.fold()
    n.finish(job)
    #expect(n.answers() == [.refused(.readPointTooOld)])
  }

  @Test("places that are given up and used again while they are read are not taken for damaged", arguments: 1...4)
  func placesAreUsedAgain(folds: Int) throws {
    let n = try ReadingNode(scrubs: true)
    var delayed = 0
    for _ in 0..<8 {
      n.c.pass(milliseconds: 10)
      // A step of the scrub that meets only free slots, and the end of the log, reads nothing.
      guard var job = n.node.machine.nextRead() else { continue }
      delayed += 1
      #expect(job.purpose == .scrub)
      job.read(from: n.node.backend)
      for _ in 0..<folds {
        n.write()
        n.fold()
      }
      n.finish(job)
      n.performReads()
    }
    #expect(delayed >= 4)
    #expect(n.node.machine.statistics.damageFound == 0)
  }
}

@Suite("A node's indexes, read by jobs")
struct IndexJobNodeTests {
  /// A node with several sealed chunks, of which memory holds one index.
  private func makeNode(scrubs: Bool = false) throws -> ReadingNode {
    let n = try ReadingNode(scrubs: scrubs, holdsIndexes: false)
    #expect(n.node.machine.statistics.logBytes >= 5 * (16 << 10))
    return n
  }

  @Test("a page in more chunks than memory holds indexes of is read and folded", arguments: [false, true])
  func pages(scrubs: Bool) throws {
    let n = try makeNode(scrubs: scrubs)
    let before = n.node.machine.statistics.indexesRead
    for page in UInt64(0)..<12 {
      #expect(n.ask(page) == .silence)
      n.performReads()
      #expect(n.answers() == [try n.expected(page)])
    }
    #expect(n.node.machine.statistics.indexesRead > before + 12)
    n.fold()
    #expect(n.ownReads.take() == 0)
  }

  @Test("answers that lack indexes wait for one job, and all come")
  func oneJobAtATime() throws {
    let n = try makeNode()
    for page in UInt64(0)..<3 { #expect(n.ask(page) == .silence) }
    let job = try n.nextRead()
    let hasMore = n.node.machine.hasReads
    #expect(!hasMore)
    n.finish(job)
    n.performReads()
    let answers = n.answers()
    #expect(answers.count == 3)
    for page in UInt64(0)..<3 { #expect(answers.contains(try n.expected(page))) }
  }

  @Test("a job that fails has its question refused, and the next one is answered")
  func failure() throws {
    let n = try makeNode()
    #expect(n.ask(1) == .silence)
    var job = try n.nextRead()
    #expect(job.places.isEmpty)
    job.fail(with: StorageBackendError(.injected, operation: "read", file: nil))
    n.finish(job)
    n.performReads()
    #expect(n.answers() == [.refused(.damaged)])
    #expect(n.ask(1) == .silence)
    n.performReads()
    #expect(n.answers() == [try n.expected(1)])
  }

  @Test("a chunk that is retired and written over while its index is read has lost nothing")
  func chunkIsRetired() throws {
    let n = try makeNode()
    #expect(n.ask(1) == .silence)
    let job = try n.nextRead()
    n.fold()
    n.write()
    n.finish(job)
    n.fold()
    #expect(n.node.machine.statistics.damageFound == 0)
    #expect(n.c.scl(0) == n.log.last.value)
  }

  @Test("a peer gets all records above gcPoint")
  func pull() throws {
    let n = try makeNode()
    let from = try #require(n.c.status(0)).gcPoint
    n.c.give(.pull(after: from, through: n.log.last, limit: 1 << 20), n.c.header(), to: 0)
    n.performReads()
    let batches = n.c.take(0) { if case .records(_, let batch) = $0 { Array(batch.bytes[batch.range]) } else { nil } }
    #expect(batches == [n.log.batch(after: from).bytes])
    #expect(n.c.status(0)?.gcPoint == from)
    #expect(n.ownReads.take() == 0)
  }

  @Test("an opener is answered without asking again, and a truncation changes nothing until its indexes are there")
  func recovery() throws {
    let n = try makeNode()
    n.c.give(.prepare, n.c.header(epoch: 2), to: 0)
    n.c.settle()
    n.performReads()
    let links = n.c.take(0) { if case .prepared(_, _, _, _, let links) = $0 { links.count } else { nil } }
    #expect(links == [300])
    let end = LSN(n.log.last.value - 280)
    let list = TruncationList(epoch: VolumeEpoch(2), ranges: [LSNRange(after: end, through: end.advanced(by: 1000))])
    n.c.give(.truncate(list, vdl: end, tail: end), n.c.header(epoch: 2), to: 0)
    n.c.settle()
    #expect(n.c.scl(0) == n.log.last.value)
    n.performReads()
    #expect(n.c.statuses(0) == [end.value])
    #expect(n.ownReads.take() == 0)
    try n.c.checkChains()
  }
}
