import BorealisCore
import BorealisFileSystem
import BorealisVolume
import Synchronization

/// Runs random large commits on the volume's file system, and simulates a crash after every mini-transaction.
///
/// `Simulation` checks that readers and recoveries see a prefix of the mini-transactions. This type checks each prefix:
/// - I30: the files match the last commit whose final mini-transaction is in the prefix.
/// - I31: after a new writer has merged the shadow pages and reclaimed space, the files are unchanged, and no pages are
///   left that belong to no file.
/// - I32: an object that a commit has replaced is kept while a read point from before that commit is open.
package struct LargeCommitSimulation {
  package struct Report: Sendable, Equatable {
    package var (commits, largeCommits, crashes, failovers) = (0, 0, 0, 0)
    /// A description of the violated invariant, or nil if the run passed.
    package var violation: String?
    package init() {}
  }
  private struct Broken: Error { let text: String }
  private static let pageSize = 2048

  private var chance: DeterministicGenerator
  private var options = FileSystemOptions()
  /// The maximum size of a file, in pages.
  ///
  /// A few runs use 800, so that the map that locates a file's shadow pages is itself larger than one page.
  private let pagesMax: Int
  private var space: SimulatedPageSpace
  private var files: VolumeFileSystem
  private var open: [OpenFile] = []
  /// A copy of the volume with only the mini-transactions that have been checked.
  private var judged = InMemoryPageSpace(pageSize: pageSize)
  /// What the files hold from each LSN on.
  private var history: [(from: LSN, oracle: FileOracle)] = [(.zero, FileOracle())]
  /// The objects that the open read point needs.
  private var needed: [ObjectID] = []
  private var nextNumber: UInt32 = 1
  private var report = Report()

  /// Runs one seed.
  package static func run(seed: UInt64, bug: LargeCommitBug? = nil) -> Report {
    var simulation: LargeCommitSimulation?
    do {
      simulation = try LargeCommitSimulation(seed: seed, bug: bug)
      for _ in 0..<16 { try simulation?.step() }
    } catch {
      var report = simulation?.report ?? Report()
      report.violation = (error as? Broken)?.text ?? "I30: \(error)"
      return report
    }
    return simulation?.report ?? Report()
  }

  private init(seed: UInt64, bug: LargeCommitBug?) throws {
    chance = DeterministicGenerator(seed: seed)
    pagesMax = chance.chance(1, in: 16) ? 800 : 48
    options.writeBytesMax = ByteCount(UInt64(Self.pageSize * (1 + pagesMax / 16 + chance.index(4))))
    (options.discardPagesSmall, options.discardPagesMax) = (1, 2 + chance.index(pagesMax / 4))
    (options.reclaiming, options.clock, options.plantedBug) = (.byHand, { 0 }, bug)
    space = SimulatedPageSpace(InMemoryPageSpace(pageSize: Self.pageSize))
    files = try VolumeFileSystem.format(on: space, options: options)
    for path in FileOracle.paths { open.append(try files.file(at: path, .exclusive)) }
    judged.advance(along: space.pages, to: space.pages.lastLSN)
  }
  private var oracle: FileOracle { history[history.count - 1].oracle }

  private mutating func step() throws {
    let file = chance.index(open.count)
    switch chance.below(100) {
    case 0..<60: try commit(chance.chance(1, in: 4) ? Array(open.indices) : [file])
    case 60..<80: for _ in 0..<chance.within(1...4) { _ = try files.settleStep(EngineLease(open[file])) }
    case 80..<85: try writeByBytes(file)
    default: try toggleReader()
    }
    if chance.chance(1, in: 2) { try files.reclaim() }
    if let gone = needed.first(where: { space.pages.objects[$0] == nil }) {
      throw Broken(text: "I32: \(gone) was freed while a reader needed it")
    }
    try judge()
  }

  // MARK: Workload

  /// Chooses a random change to a file, and returns the resulting contents and the written pages.
  private mutating func draw(on old: [UInt32], isLarge: Bool) -> (pages: [UInt32], written: PageSet) {
    let count = chance.chance(1, in: 2) && !old.isEmpty ? old.count : 1 + chance.index(pagesMax)
    var pages = Array(old.prefix(count)) + Array(repeating: 0, count: max(0, count - old.count))
    var written = PageSet()
    let (changing, adding) = isLarge ? (chance.below(80), chance.within(70...100)) : (chance.below(10), 10)
    for page in 0..<count where page == 0 || chance.chance(page < old.count ? changing : adding, in: 100) {
      written.insert(UInt64(page))
      pages[page] = nextNumber
      nextNumber += 1
    }
    return (pages, written)
  }
  /// Commits one transaction on the given files, occasionally making one of its mini-transactions fail.
  private mutating func commit(_ numbers: [Int]) throws {
    var (after, writes, prepared) = (oracle, [EngineWrite](), [PreparedPages]())
    let refused = chance.chance(1, in: 6) ? chance.index(6) : nil
    space.circumstances.withLock { $0.commitsLeft = refused }
    defer { space.circumstances.withLock { $0.commitsLeft = nil } }
    do throws(FileSystemError) {
      for number in numbers {
        let isLarge = chance.chance(3, in: 5)
        let (pages, written) = draw(on: after.files[number], isLarge: isLarge)
        let size = UInt64(pages.count * Self.pageSize)
        after.files[number] = pages
        guard isLarge else {
          writes.append(EngineWrite(open[number], size: size) { Self.add(written, of: pages, to: $0, &$1) })
          continue
        }
        let change = LargeChange(size: size, changed: written) { FileOracle.fill($1, with: pages[Int($0)]) }
        prepared.append(try files.prepare(open[number], change))
        writes.append(EngineWrite(open[number], size: size, prepared: prepared[prepared.count - 1]))
      }
      history.append((try files.commit(writes), after))
      report.commits += 1
      if !prepared.isEmpty { report.largeCommits += 1 }
    } catch {
      guard error.code == .noSpace, refused != nil else { throw error }
      for pages in prepared { files.abandon(pages) }
    }
  }
  private static func add(_ written: PageSet, of pages: [UInt32], to object: ObjectID, _ into: inout MiniTransaction) {
    var bytes = [UInt8](repeating: 0, count: pageSize)
    for page in pages.indices where written.contains(UInt64(page)) {
      bytes.withUnsafeMutableBytes { FileOracle.fill($0, with: pages[page]) }
      into.write(PageID(object: object, index: UInt64(page)), at: 0, bytes)
    }
  }
  /// Writes through the ordinary byte interface, whose callers are unaware of shadow pages.
  ///
  /// The write may extend the file.
  private mutating func writeByBytes(_ file: Int) throws {
    var (after, bytes) = (oracle, [UInt8](repeating: 0, count: Self.pageSize))
    let page = chance.index(after.files[file].count + 4)
    after.files[file] += Array(repeating: 0, count: max(0, page + 1 - after.files[file].count))
    after.files[file][page] = nextNumber
    bytes.withUnsafeMutableBytes { FileOracle.fill($0, with: nextNumber) }
    nextNumber += 1
    history.append((try files.write(open[file], at: UInt64(page * Self.pageSize), bytes) ?? .max, after))
  }
  private mutating func toggleReader() throws {
    let (begins, now) = (needed.isEmpty, space.pages.lastLSN)
    needed = begins ? try open.flatMap { try files.attributes(of: $0).layout.objects } : []
    needed.removeAll { [objects = space.pages.objects] in objects[$0] == nil }
    space.circumstances.withLock { $0.oldestReadPoint = needed.isEmpty ? .max : now }
  }

  // MARK: Checks

  /// Checks each new prefix of the mini-transactions as a reader and as a recovering writer.
  ///
  /// Occasionally it simulates a failover: the run continues from that prefix, and later mini-transactions are lost.
  private mutating func judge() throws {
    let last = space.pages.lastLSN
    while judged.lastLSN < last {
      let lsn = judged.lastLSN.advanced(by: 1)
      judged.advance(along: space.pages, to: lsn)
      guard let wanted = history.last(where: { $0.from <= lsn })?.oracle else { continue }
      if let text = try wanted.difference(to: try VolumeFileSystem.readOnly(on: judged, options: options)) {
        throw Broken(text: "I30: at LSN \(lsn), \(text)")
      }
      try recover(judged.copy(), wanted, at: lsn)
      guard chance.chance(1, in: 40) else { continue }
      (space, history, needed) = (SimulatedPageSpace(judged.copy()), [(.zero, wanted)], [])
      files = try VolumeFileSystem.mount(space, options: options)
      open = try FileOracle.paths.map { try files.file(at: $0) }
      report.failovers += 1
      return
    }
  }
  private mutating func recover(_ pages: InMemoryPageSpace, _ wanted: FileOracle, at lsn: LSN) throws {
    report.crashes += 1
    let next = try VolumeFileSystem.mount(pages, options: options)
    if let problem = try next.check().problems.first { throw Broken(text: "I31: after a crash at \(lsn), \(problem)") }
    for path in FileOracle.paths {
      let lease = EngineLease(try next.file(at: path))
      while try next.settleStep(lease) != nil {}
    }
    try next.reclaim()
    let check = try next.check()
    let stray = pages.objects.keys.filter { $0.value > 1 && !check.objects.contains($0) }.min()
    let garbage = stray.map { "\($0) has no owner" } ?? (check.doomed > 0 ? "objects marked for deletion remain" : nil)
    if let text = try check.problems.first ?? garbage ?? wanted.difference(to: next) {
      throw Broken(text: "I31: after cleanup following a crash at \(lsn), \(text)")
    }
  }
}
