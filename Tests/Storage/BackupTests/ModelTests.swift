import Borealis
import BorealisArchive
import BorealisSystem
import Testing

/// A volume that is written, failed over, backtracked and cloned at random, beside a model of every state it has had.
@Suite struct ModelTests {
  private typealias Pages = [PageID: [UInt8]]

  /// What a thread throws: an expectation that fails there belongs to no test.
  private struct Difference: Error, CustomStringConvertible {
    let description: String
    init(_ what: String, after story: [String]) {
      description = "\(what), after \(story.suffix(40).joined(separator: "; "))"
    }
  }

  private final class Trial: @unchecked Sendable {
    // @unchecked: one task uses it, and waits for each thread that it hands it to.
    static let pageSize = 512
    /// Some lie in another extent, and some in another page of a map.
    static let pages = (1...3).flatMap { object in
      [0, 1, 2, 9, 40, 5000].map { PageID(object: ObjectID(UInt64(object)), index: $0) }
    }
    var generator: DeterministicGenerator
    let sink = FaultyBackupSink(InMemoryBackupSink())
    var settings: ArchiverSettings
    var fleet: StorageFleet
    var volume: Volume
    var archiver: LogArchiverHost
    var model = Pages()
    var story: [String] = []
    /// The states of this volume that can be restored.
    var past: [(lsn: LSN, pages: Pages)] = []

    init(seed: UInt64) async throws {
      generator = DeterministicGenerator(seed: seed)
      let place = BackupDestination("faulty", sink: sink)
      settings = ArchiverSettings(
        place: place, places: KnownPlaces([place]), cluster: "model", engine: "none", window: .days(1),
        interval: .milliseconds(10))
      (settings.collectionInterval, settings.baseInterval, settings.logBytesMin) = (
        .milliseconds(20), .milliseconds(50), 2000
      )
      (fleet, volume) = try await Self.create(settings)
      archiver = LogArchiverHost(volume, settings) { _ in }
      await archiver.start()
      _ = try await archiver.flush()
    }
    private static func access(_ fleet: StorageFleet, _ settings: ArchiverSettings) -> VolumeAccess {
      var access = fleet.access
      access.findOrigins(in: settings.places, own: settings.place)
      return access
    }
    private static var options: VolumeOptions {
      var options = VolumeOptions(policy: .aurora)
      (options.extentPages, options.groupBytes, options.cacheBytes) = (16, ByteCount(64 * 512), ByteCount(16 * 512))
      return options
    }
    private static func create(_ settings: ArchiverSettings) async throws -> (StorageFleet, Volume) {
      try await onThread(throwing: { () throws -> (StorageFleet, Volume) in
        var nodes = StorageNodeConfiguration()
        nodes.pageSize = pageSize
        let fleet = try StorageFleet.inMemory(configuration: nodes)
        return (fleet, try Volume.create(on: access(fleet, settings), options: options))
      })
    }
    func blocking(_ body: @escaping @Sendable (Trial) throws -> Void) async throws {
      try await onThread(throwing: { () throws in try body(self) })
    }

    func change() throws {
      guard !generator.chance(1, in: 15) else {
        let object = ObjectID(1 + generator.below(3))
        story.append("discard \(object)")
        model = model.filter { $0.key.object != object }
        if let lsn = try volume.discard(object) { try volume.waitUntilDurable(lsn) }
        return
      }
      var transaction = MiniTransaction(pageSize: Self.pageSize)
      for _ in 0...generator.index(4) {
        let page = Self.pages[generator.index(Self.pages.count)]
        if !transaction.isEmpty, generator.chance(1, in: 5) {
          transaction.discard(page)
          model[page] = nil
          continue
        }
        // Few values, so that a page often gets the bytes that the nodes have of it from before a backtrack.
        let (offset, count) = generator.chance(1, in: 2) ? (0, Self.pageSize) : (generator.index(4) * 100, 100)
        let bytes = [UInt8](repeating: UInt8(generator.index(3)), count: count)
        transaction.write(page, at: offset, bytes)
        model[page, default: [UInt8](repeating: 0, count: Self.pageSize)].replaceSubrange(
          offset..<(offset + count), with: bytes)
      }
      let lsn = try volume.commit(transaction)
      try volume.waitUntilDurable(lsn)
      story.append("commit \(lsn)")
      past.append((lsn, model))
    }
    func compare(_ what: String, with pages: Pages, _ read: (PageID) throws -> (bytes: [UInt8]?, inUse: Range<UInt64>?))
      throws
    {
      let zeros = [UInt8](repeating: 0, count: Self.pageSize)
      for page in Self.pages {
        let found = try read(page)
        guard found.bytes ?? zeros == pages[page] ?? zeros else { throw Difference("\(what): \(page)", after: story) }
        guard pages[page] ?? zeros == zeros || found.inUse?.lowerBound == page.index else {
          throw Difference("\(what): \(page) is not in use", after: story)
        }
      }
    }
    func compare(_ what: String, _ space: some PageSpace, with pages: Pages) throws {
      try compare(what, with: pages) { page in
        var bytes = [UInt8](repeating: 7, count: Self.pageSize)
        _ = try bytes.withUnsafeMutableBytes { try space.read(page, into: $0) }
        return (bytes, try space.pagesInUse(of: page.object, from: page.index))
      }
    }
    /// The writer, a new reader, and a read point that is held while more is changed.
    func compareVolume() throws {
      let (before, point, reader) = (model, ReadPointSpace(volume), try VolumeReaderHost(of: volume))
      defer { reader.close() }
      for _ in 0..<3 { try change() }
      try compare("writer", volume, with: model)
      try compare("read point", point, with: before)
      guard reader.waitUntilApplied(volume.vdl, timeoutMilliseconds: 120_000) else {
        throw Difference("the reader does not follow", after: story)
      }
      try compare("reader", reader, with: model)
    }

    /// A state of the past, and a hold on it.
    func choose(isCopied: Bool) async throws -> (BackupHistory, VolumeOrigin, Pages) {
      try await blocking { try $0.change() }
      while past.isEmpty { try await blocking { try $0.change() } }
      let (history, head) = try await archiver.flush()
      let (lsn, pages) = past[generator.index(past.count)]
      let point = try await history.resolve(.lsn(lsn.value), head: head)
      try #require(point.commit.lsn == lsn)
      story.append("choose \(lsn)")
      return (
        history, try await history.origin(at: point, for: "the model", isCopied: isCopied, settings.places), pages
      )
    }
    func comparePast() async throws {
      let (history, origin, pages) = try await choose(isCopied: false)
      let volume = try await PastVolume(history, at: origin.position, settings.places)
      try await blocking {
        try $0.compare("I13, \(origin.commit.lsn)", with: pages) {
          (try volume.page($0), try volume.pagesInUse(of: $0.object, from: $0.index))
        }
      }
      try await history.release(origin.hold, at: origin.position, settings.places)
    }
    /// The next writer; the last one's archiver ends without its last layer.
    func failOver(backtrackingTo target: VolumeOrigin? = nil) async throws {
      story.append(target == nil ? "failover" : "backtrack")
      await archiver.stop(isOrderly: false)
      try await blocking { trial in
        trial.volume.close()
        trial.volume = try Volume.open(on: Self.access(trial.fleet, trial.settings), options: Self.options)
      }
      archiver = LogArchiverHost(volume, settings) { _ in }
      await archiver.start()
      if var origin = target {
        (origin.address, origin.left) = ("", try await archiver.flush().head)
        try await blocking { [origin] in try $0.volume.inherit(origin.encoded) }
      }
      await archiver.startCopying()
    }
    /// Goes on with a clone, whose parent ends.
    func branch() async throws {
      let (_, origin, pages) = try await choose(isCopied: generator.chance(1, in: 2))
      story.append("branch")
      await end()
      (fleet, volume) = try await Self.create(settings)
      try await blocking { try $0.volume.inherit(origin.encoded) }
      (model, past) = (pages, [])
      archiver = LogArchiverHost(volume, settings) { _ in }
      await archiver.start()
      await archiver.startCopying()
      _ = try await archiver.flush()
    }
    func end() async {
      await archiver.stop(isOrderly: false)
      volume.close()
      await onThread { [fleet] in fleet.stop() }
    }
  }

  private static let seeds = getenv("BOREALIS_BACKUP_SEEDS").flatMap { UInt64(String(cString: $0)) } ?? 30

  @Test("I12, I13, I14, I21: every page of every state is the model's", arguments: 1...seeds)
  func everyState(seed: UInt64) async throws {
    let trial = try await Trial(seed: seed)
    for _ in 0..<60 {
      switch trial.generator.index(12) {
      case 0: try await trial.failOver()
      case 1, 2:
        let (_, origin, pages) = try await trial.choose(isCopied: true)
        try await trial.failOver(backtrackingTo: origin)
        trial.model = pages
      case 3: if trial.generator.chance(1, in: 2) { try await trial.branch() }
      case 4, 5, 6: try await trial.comparePast()
      case 7:
        trial.sink.fault = .failsAfterStoring
        try await Task.sleep(for: .milliseconds(20))
        trial.sink.fault = nil
      default: try await trial.blocking { trial in for _ in 0..<5 { try trial.change() } }
      }
      try await trial.blocking { try $0.compareVolume() }
    }
    await trial.end()
  }
}
