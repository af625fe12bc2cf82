import BorealisCore
import BorealisStorageBackend
import BorealisWire
import Testing

@testable import BorealisStorageNode

/// A device with unreadable sectors, below a cache that still has the intact contents of some damaged sectors.
private struct CachedDevice: WrappingStorageBackend {
  /// A sector with these contents is unreadable, and therefore becomes readable again when it is overwritten.
  static let unreadable: [UInt8] = [UInt8](repeating: 0xEE, count: 512)
  let base: any StorageBackend
  /// A sector that `read` replaces with `intact` for as long as the device holds `damaged`.
  var cached: (file: StorageFile, offset: UInt64, damaged: [UInt8], intact: [UInt8])?
  var unreadableAt: (file: StorageFile, offset: UInt64)?

  func read(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) {
    let range: Range<UInt64> = offset..<(offset + UInt64(buffer.count))
    guard let cached, cached.file == file, range.overlaps(cached.offset..<(cached.offset + 512)),
      try base.sector(file, cached.offset) == cached.damaged
    else { return try readFromDevice(file, at: offset, into: buffer) }
    try base.read(file, at: offset, into: buffer)
    for at in range.clamped(to: cached.offset..<(cached.offset + 512)) {
      buffer[Int(at - offset)] = cached.intact[Int(at - cached.offset)]
    }
  }
  func readFromDevice(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) {
    if let bad = unreadableAt, bad.file == file, offset < bad.offset + 512, bad.offset < offset + UInt64(buffer.count),
      try base.sector(file, bad.offset) == Self.unreadable
    {
      throw StorageBackendError(.inputOutput, operation: "read", file: file)
    }
    try base.read(file, at: offset, into: buffer)
  }
}

extension StorageBackend {
  fileprivate func sector(_ file: StorageFile, _ offset: UInt64) throws(StorageBackendError) -> [UInt8] {
    var bytes: [UInt8] = []
    try append(file, at: offset, count: 512, to: &bytes)
    return bytes
  }
}

@Suite("A node that a scrub calls whole restarts, and serves everything without finding damage")
struct WholeNodeTests {
  enum Injury: CaseIterable, Sendable {
    case flippedBit, zeros, truncation, unreadable
    /// The sector is replaced by the one at the same offset of another node.
    case misdirected
  }
  private static let pages: UInt64 = 40
  private let log: TestLog
  /// The contents of the files of both nodes.
  private let files: [[[UInt8]]]
  private let expected: [ReadOutcome]

  private static func cluster(bug: PlantedBug? = nil) throws -> TestCluster {
    let c = try TestCluster(2) {
      ($0.chunkSize, $0.indexMemory, $0.scrubInterval, $0.plantedBug) = (8 << 10, 0, 50_000_000, bug)
      ($0.limits.journalLimit, $0.limits.pagesPerStep, $0.limits.scrubStepBytes) = (0, 16, 6 << 10)
    }
    c.checksInvariants = false
    return c
  }

  /// Fills two nodes with every kind of block.
  init() throws {
    let c = try Self.cluster()
    c.create()
    var (log, chance) = (TestLog(), DeterministicGenerator(seed: 1))
    func append(readPoint: LSN? = nil, _ change: (inout TestLog) -> Void) {
      let before: LSN = log.last
      change(&log)
      for k in 0..<2 {
        c.give(.append(vdl: before, minReadPoint: readPoint ?? before, log.batch(after: before)), c.header(), to: k)
        c.give(.advance(vdl: log.last, minReadPoint: readPoint ?? log.last), c.header(), to: k)
      }
      c.pass(milliseconds: 50)
    }
    func restart(packsPages: Bool) throws {
      for node in c.nodes {
        node.configuration.packsPages = packsPages
        try node.restart(now: c.now, using: &chance)
      }
    }
    // The first chunk of this bulk load is copied to the page file, and the others are kept.
    try restart(packsPages: false)
    append { log in
      for page in (0..<Self.pages).reversed() {
        log.append(page, .image, [UInt8](repeating: UInt8(page + 1), count: 500))
      }
    }
    try restart(packsPages: true)
    for _ in 0..<12 { append { for _ in 0..<10 { $0.random(pages: 12, using: &chance) } } }
    // This read point keeps the following records in the log.
    let point: LSN = log.last
    for _ in 0..<10 { append(readPoint: point) { for _ in 0..<10 { $0.random(pages: 12, using: &chance) } } }
    self.log = log
    expected = try (0..<Self.pages).map { [log] in
      let (lsn, bytes) = try log.page($0, at: log.last)
      return .page(lsn, bytes)
    }
    files = try c.nodes.map { node in
      try StorageFile.allCases.map { file in
        var bytes: [UInt8] = []
        try node.backend.append(file, at: 0, count: Int(try node.backend.size(of: file).value), to: &bytes)
        return bytes
      }
    }
  }

  /// Returns a cluster whose first node has been damaged while it was running.
  private func damaged(_ injury: Injury, _ file: StorageFile, at offset: UInt64, bug: PlantedBug? = nil) throws
    -> TestCluster
  {
    let c = try Self.cluster(bug: bug)
    for (node, contents) in zip(c.nodes, files) {
      for (file, bytes) in zip(StorageFile.allCases, contents) {
        for step in [.truncate(file, to: 0), .write(file, at: 0, bytes), .sync(file)] as [StorageOperation] {
          try node.backend.perform(step)
        }
      }
    }
    let backend: TestBackend = c.nodes[0].backend
    let intact: [UInt8] = try backend.sector(file, offset)
    var bytes: [UInt8] = intact
    switch injury {
    case .flippedBit: bytes[Int(offset / 512 * 37 % 64)] ^= 4
    case .zeros, .truncation: bytes = [UInt8](repeating: 0, count: 512)
    case .unreadable: bytes = CachedDevice.unreadable
    case .misdirected: bytes = try c.nodes[1].backend.sector(file, offset)
    }
    try start(
      c, 0, on: CachedDevice(base: backend, cached: (file, offset, bytes, intact), unreadableAt: (file, offset)))
    try start(c, 1, on: c.nodes[1].backend)
    // The reads leave one index in the node's memory.
    #expect(wrongPages(c) == [])
    try backend.perform(injury == .truncation ? .truncate(file, to: offset) : .write(file, at: offset, bytes))
    try backend.sync(file)
    return c
  }
  private func start(_ c: TestCluster, _ k: Int, on backend: any StorageBackend) throws(StorageBackendError) {
    let node: TestNode = c.nodes[k]
    node.machine = try StorageNode(
      id: node.id, volume: testVolume, backend: backend, configuration: node.configuration, now: c.now)
  }
  /// Cuts the power of the first node, which also empties its cache.
  private func restart(_ c: TestCluster, _ file: StorageFile, _ offset: UInt64, seed: UInt64 = 0) throws {
    var chance = DeterministicGenerator(seed: seed)
    c.nodes[0].backend.crash(using: &chance, seed == 0 ? .dropAll : .random)
    try start(c, 0, on: CachedDevice(base: c.nodes[0].backend, unreadableAt: (file, offset)))
  }
  /// Returns the pages that the first node does not serve correctly.
  private func wrongPages(_ c: TestCluster) -> [UInt64] {
    (0..<Self.pages).filter { c.read(0, testPage($0), at: log.last, requiredSCL: log.last) != expected[Int($0)] }
  }
  private func isWhole(_ c: TestCluster) -> Bool {
    c.nodes[0].machine.statistics.scrub.map { $0.fastPercent == nil && $0.isUnverified == false } ?? false
  }
  /// Requests a scrub of the first node, and returns whether that calls the node whole.
  private func scrub(_ c: TestCluster) -> Bool {
    c.nodes[0].machine.requestScrub()
    for _ in 0..<1000 where !isWhole(c) { c.pass(milliseconds: 10) }
    return isWhole(c)
  }
  private func length(of file: StorageFile) -> UInt64 { UInt64(files[0][Int(file.rawValue)].count) }
  private var liveJournal: StorageFile { length(of: .journalA) > 0 ? .journalA : .journalB }

  @Test("the node has every kind of block, and a scrub finds nothing in intact files")
  func intact() throws {
    let c = try damaged(.truncation, .log, at: length(of: .log))
    #expect(scrub(c) && c.nodes[0].machine.statistics.damageFound == 0)
    let counts: [Int] = [
      Int(c.nodes[0].machine.store.journal.generation) - 1, c.nodes[0].machine.store.log.chunks.count - 1,
      c.nodes[0].machine.store.log.loads.keptCount - 1, c.nodes[0].machine.store.log.freeSlots.count,
      Int(c.nodes[0].machine.store.log.active?.flushes ?? 0) - 1, Int(length(of: .pages)),
    ]
    #expect(counts.allSatisfy { $0 > 0 }, "\(counts)")
  }

  @Test("every sector of every file is damaged in turn", arguments: Injury.allCases)
  func everySector(injury: Injury) throws {
    for file in StorageFile.allCases {
      // A start also reads the header of the empty journal file.
      for offset in stride(from: 0, to: max(512, length(of: file)), by: 512) {
        let place: Comment = "\(injury) at \(offset) of \(file)"
        let c = try damaged(injury, file, at: offset)
        try #require(scrub(c), place)
        try #require(c.nodes[0].machine.problemAtRestart(now: c.now) == nil, place)
        try #require(try c.nodes[0].machine.checkChains() == [], place)
        c.nodes[1].isDown = true
        try restart(c, file, offset)
        try #require(wrongPages(c) == [], place)
        try #require(c.nodes[0].machine.statistics.damageFound == 0, place)
        #expect(c.nodes[0].machine.checkInvariants() == [], place)
      }
    }
  }

  @Test("a scrub that omits the journal calls a node whole that cannot start")
  func plantedBug() throws {
    let c = try damaged(.flippedBit, liveJournal, at: 1024, bug: .scrubOmitsJournal)
    #expect(scrub(c))
    #expect(throws: StorageBackendError.self) { try restart(c, liveJournal, 1024) }
  }

  @Test("the background scrub repairs the journal and a cached page without a request", arguments: [true, false])
  func background(isJournal: Bool) throws {
    let (file, offset): (StorageFile, UInt64) = isJournal ? (liveJournal, 1024) : (.pages, 0)
    let c = try damaged(.zeros, file, at: offset)
    c.now = c.now.advanced(byNanoseconds: c.nodes[0].configuration.scrubPeriod / 7)
    c.pass(milliseconds: 5000)
    #expect(isWhole(c) && c.nodes[0].machine.statistics.damageFound > 0)
    #expect(c.nodes[0].machine.problemAtRestart(now: c.now) == nil)
  }

  @Test("a node whose journal cannot be rewritten is not whole until its disk has space again")
  func fullDisk() throws {
    let c = try damaged(.flippedBit, liveJournal, at: 1024)
    c.nodes[0].backend.setFull(true)
    #expect(!scrub(c) && c.nodes[0].machine.statistics.scrub?.pending == 1)
    c.nodes[0].backend.setFull(false)
    #expect(scrub(c) && c.nodes[0].machine.problemAtRestart(now: c.now) == nil)
  }

  @Test("a node whose files were deleted is not whole")
  func deletedFiles() throws {
    let c = try damaged(.truncation, .log, at: length(of: .log))
    c.nodes[0].backend.setLost(true)
    #expect(!scrub(c))
  }

  @Test("a chunk that a start has not found is not missed again after a scrub")
  func missingChunk() throws {
    let c = try damaged(.truncation, .log, at: length(of: .log))
    c.nodes[0].machine.state.recordFacts(0, &c.nodes[0].machine.store)
    c.settle()
    let slot: UInt32 = try #require(c.nodes[0].machine.store.log.active?.slot)
    try c.nodes[0].backend.perform(.release(.log, from: UInt64(slot) << 13, length: 8 << 10))
    try c.nodes[0].backend.sync(.log)
    try restart(c, .log, 0)
    #expect(c.nodes[0].machine.store.opening.damagedLog.count == 1)
    #expect(scrub(c) && c.nodes[0].machine.problemAtRestart(now: c.now) == nil)
    #expect(wrongPages(c) == [])
  }

  @Test("a power loss at any write of a repair loses nothing")
  func crashDuringRepair() throws {
    let intact = try damaged(.truncation, .log, at: length(of: .log))
    let sealed: [UInt32] = intact.nodes[0].machine.store.log.chunks.map(\.slot)
    let active: UInt32 = try #require(intact.nodes[0].machine.store.log.active?.slot)
    // A start survives each of these: a copy of the journal's header, the indexes, and a flush block.
    let places: [(StorageFile, UInt64)] =
      [(liveJournal, 0), (.log, (UInt64(active) << 13) + 512)] + sealed.map { (.log, (UInt64($0 + 1) << 13) - 1024) }
    for (file, offset) in places {
      var writes: Int = 0
      while true {
        let c = try damaged(.zeros, file, at: offset)
        guard scrub(c, stoppingAfter: writes) else { break }
        let place: Comment = "after \(writes) writes for \(offset) of \(file)"
        writes += 1
        try restart(c, file, offset, seed: UInt64(writes))
        #expect(scrub(c) && wrongPages(c) == [], place)
        #expect(c.nodes[0].machine.problemAtRestart(now: c.now) == nil, place)
      }
      #expect(writes > 6, "the damage at \(offset) of \(file) was not repaired")
    }
  }
  /// Scrubs the first node until it has performed `count` disk operations; returns false if it is whole before that.
  private func scrub(_ c: TestCluster, stoppingAfter count: Int) -> Bool {
    let node: TestNode = c.nodes[0]
    var left: Int = count
    node.machine.requestScrub()
    for _ in 0..<1000 where !isWhole(c) {
      c.now = c.now.advanced(byMilliseconds: 10)
      for each in c.nodes { each.machine.tick(now: c.now, into: &c.wire) }
      c.runJobs(1)
      c.deliver()
      while let job = node.nextJob(.log, now: c.now) ?? node.nextJob(.background, now: c.now) {
        for operation in job.operations {
          guard left > 0 else { return true }
          left -= 1
          #expect(throws: Never.self) { try node.backend.perform(operation) }
        }
        node.machine.complete(job, error: nil, now: c.now, into: &c.wire)
      }
    }
    return false
  }
}
