import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisWire

/// Reconstructs from a backup the pages that the storage nodes had at one archived position.
///
/// Its synchronous methods block. The caller should have a hold on the position, so that the backup objects from which
/// the pages are read are not deleted.
///
/// Invariant I13: applying all later records to a page's image in the base backup yields the page that the volume had.
final class PastPages: Sendable {
  private struct Source: Sendable {
    let name: String
    let size: Int
  }
  private struct Layers: Sendable {
    /// The log files, newest first.
    var log: [(source: Source, index: LayerIndex, upTo: LSN)] = []
    var lookup = LayerLookup([])
    var base: [(source: Source, last: PageID)] = []
    /// The LSN at which the base backup began.
    var begin = LSN.zero
  }
  private struct Chunk: Hashable, Sendable {
    let name: String
    let number: Int
  }
  private static let chunkBytes = 64 << 10
  /// The number of 64 KiB cache blocks to read ahead when an object is read sequentially.
  private static let chunksAhead = 16
  private static let cached: (chunks: Int, frames: Int, indexes: Int) = (512, 128, 256)
  /// The time in milliseconds for which reads from an unavailable sink are retried.
  private static let retryTimeout: UInt64 = 60_000

  let history: BackupHistory
  let position: ArchivePosition
  let pageSize: Int
  private let layers: Guarded<Layers>
  private let chunks = Guarded(ClockCache<Chunk, [UInt8]>(capacity: cached.chunks))
  /// The decompressed contents of frames, the units in which a layer is compressed, by their position in the object.
  private let frames = Guarded(ClockCache<Chunk, [UInt8]>(capacity: cached.frames))
  private let baseIndexes = Guarded(ClockCache<String, LayerIndex>(capacity: cached.indexes))

  /// Whether some of the log since the base backup is compressed.
  var isCompressed: Bool { layers.withLock { $0.log.contains { !$0.index.frames.isEmpty } } }

  /// Reads the indexes of the log files since the base backup; the base backup's indexes are read on demand.
  init(_ history: BackupHistory, at position: ArchivePosition) async throws(BackupError) {
    (self.history, self.position) = (history, position)
    pageSize = try await history.manifest().pageSize
    layers = Guarded(try await Self.plan(history, position))
  }
  /// Chooses the objects to read; `avoided` has those in which the current read of `page` has failed.
  private static func plan(
    _ history: BackupHistory, _ position: ArchivePosition, avoiding avoided: Set<String> = [],
    for page: PageID = PageID.backedUp.lowerBound, tries: Int = 4
  ) async throws(BackupError) -> Layers {
    // The search skips objects that a backup collection has announced for deletion. The collection checks the holds
    // again before it deletes, and keeps the objects that they need. A failed search is therefore repeated after the
    // collection has ended.
    var found: (ArchiveMap.Plan, BaseList)?
    if avoided.isEmpty {
      found = try await history.wholePlan(to: position)
      if found == nil, try await history.waitForCollection() { found = try await history.wholePlan(to: position) }
    }
    // Without an intact plan, the pages outside the damage can still be read.
    let listed = found == nil ? try await history.map().without(avoided) : ArchiveMap([:])
    func parts(of base: ArchiveBase, _ list: BaseList) -> [(source: Source, last: PageID)] {
      list.parts.enumerated().map { number, part in
        let name = list.name(ofPart: number, of: base)
        let isInRepair = listed.sizes[ArchiveName.repairs + name] == part.size
        return (Source(name: isInRepair ? ArchiveName.repairs + name : name, size: part.size), part.last)
      }
    }
    if found == nil {
      found = try await history.plan(to: position, in: listed) { base, list in
        parts(of: base, list).first { $0.last >= page }.map { !avoided.contains($0.source.name) } ?? true
      }
    }
    guard let (plan, list) = found else {
      throw BackupError(
        .damaged, "\(history.place.address) no longer contains LSN \(position.lsn) of backup \(history.identifier)")
    }
    var layers = Layers()
    layers.base = parts(of: plan.base, list)
    layers.begin = plan.base.begin
    do throws(BackupError) {
      let indexes = try await concurrentMap(plan.steps) { step async throws(BackupError) in
        try await history.index(of: step.layer.name, size: step.layer.size)
      }
      layers.log = zip(plan.steps, indexes).map { (Source(name: $0.layer.name, size: $0.layer.size), $1, $0.upTo) }
      layers.lookup = LayerLookup(indexes)
    } catch {
      // A log file may have been joined, or a newer base backup with damage of its own may make it unnecessary.
      guard error.code == .damaged, tries > 1 else { throw error }
      return try await self.plan(history, position, avoiding: avoided, for: page, tries: tries - 1)
    }
    return layers
  }

  /// Returns a page, or nil if it is absent.
  func page(_ page: PageID) throws(BackupError) -> [UInt8]? {
    // If a change does not apply, the object from which the page starts is damaged only if another plan succeeds.
    var suspects: (start: String, logFile: String)?
    do throws(BackupError) {
      let contents = try build(page) { suspects = suspects ?? ($0, $1) }
      if let name = suspects?.start { blocking { [history] in await history.recordDamage(of: name) } }
      return contents
    } catch {
      if let name = suspects?.logFile { blocking { [history] in await history.recordDamage(of: name) } }
      throw error
    }
  }
  private func build(_ page: PageID, onWrongBase: (_ start: String, _ logFile: String) -> Void) throws(BackupError)
    -> [UInt8]?
  {
    try withRetries(for: page) { layers, name throws(BackupError) in
      var found: [PageChange] = []
      // Returns true if it finds a full image or a discard, which makes older changes irrelevant.
      func add(_ source: Source, _ index: LayerIndex, upTo: LSN) throws(BackupError) -> Bool {
        guard let entry = index.entry(of: page) else { return false }
        name = source.name
        let bytes = try contents(entry.range, of: source, index)
        let changes = try history.decoding(name) { () throws(DecodeError) in try entry.changes(in: bytes) }
        for change in changes.reversed() where change.lsn <= upTo {
          found.append(change)
          if change.kind != .delta { return true }
        }
        return false
      }
      var isWhole = false
      for number in layers.lookup.layers(near: page) where !isWhole {
        let layer = layers.log[Int(number)]
        isWhole = try add(layer.source, layer.index, upTo: layer.upTo)
      }
      if !isWhole, let part = part(from: page, layers) {
        name = part.name
        if try add(part, try index(of: part), upTo: .max) {
          found = PageChange.needed(of: found.dropLast(), base: found.last, begin: layers.begin)
        }
      }
      do throws(DecodeError) { return try PageChange.page(from: found, size: pageSize) } catch {
        let lsn: LSN = PageChange.firstFailure(of: found.reversed(), pageSize: pageSize) ?? .max
        let logFile: String = layers.log.last { $0.upTo >= lsn }?.source.name ?? name
        onWrongBase(name, logFile)
        throw BackupError(
          .damaged,
          "\(history.place.address): backup object '\(history.identifier)/\(logFile)' has a change that does not apply to "
            + "page \(page); only its versions before LSN \(lsn) can be read")
      }
    }
  }
  /// Returns the first span of pages at or after `page`, in any object of the volume, that may contain data.
  func span(from page: PageID) throws(BackupError) -> PageSpan? {
    try withRetries(for: page) { layers, name throws(BackupError) in
      let logged = layers.lookup.layers(from: page).compactMap { layers.log[Int($0)].index.span(from: page) }
        .min { $0.first < $1.first }
      // A page that can be read from the log alone must be found even if its part is damaged.
      guard logged?.first != page, let part = part(from: page, layers) else { return logged }
      name = part.name
      return [try index(of: part).span(from: page), logged].compactMap(\.self).min { $0.first < $1.first }
    }
  }

  private func part(from page: PageID, _ layers: Layers) -> Source? {
    let at = partitionPoint(layers.base.count) { layers.base[$0].last >= page }
    return at < layers.base.count ? layers.base[at].source : nil
  }
  private func index(of part: Source) throws(BackupError) -> LayerIndex {
    if let known = baseIndexes.withLock({ $0.find(part.name) }) { return known }
    let index = try blocking { [history] () async throws(BackupError) in
      try await history.index(of: part.name, size: part.size)
    }
    baseIndexes.withLock { $0.insert(index, for: part.name, isReferenced: true) }
    return index
  }
  /// Returns a range of a layer's uncompressed changes.
  private func contents(_ range: Range<Int>, of source: Source, _ index: LayerIndex) throws(BackupError)
    -> ArraySlice<UInt8>
  {
    guard let frame = index.frame(at: range.lowerBound) else { return try bytes(range, of: source) }
    let (key, start) = (Chunk(name: source.name, number: frame.stored.lowerBound), frame.contents.lowerBound)
    let wanted = (range.lowerBound - start)..<(range.upperBound - start)
    if let known = frames.withLock({ $0.find(key) }), known.count == frame.contents.count { return known[wanted] }
    let stored = try bytes(frame.stored, of: source)
    let changes = try history.decoding(source.name) { () throws(DecodeError) in try frame.decompress(stored) }
    // Unusually large frames are not cached. They occur only if a single page has very many changes.
    if changes.count <= 4 * Self.chunkBytes { frames.withLock { $0.insert(changes, for: key, isReferenced: false) } }
    return changes[wanted]
  }
  private func bytes(_ range: Range<Int>, of source: Source) throws(BackupError) -> ArraySlice<UInt8> {
    let size = Self.chunkBytes
    let (first, last) = (range.lowerBound / size, (range.upperBound - 1) / size)
    let (known, followsOne) = chunks.withLock { chunks in
      let known = (first...last).compactMap { chunks.find(Chunk(name: source.name, number: $0)) }
      return (known, chunks.find(Chunk(name: source.name, number: first - 1)) != nil || !known.isEmpty)
    }
    let wanted = (range.lowerBound - first * size)..<(range.upperBound - first * size)
    if known.count == last - first + 1 { return (known.count == 1 ? known[0] : Array(known.joined()))[wanted] }
    let end = min(source.size, (last + (followsOne ? Self.chunksAhead : 1)) * size)
    let bytes = try blocking { [history] () async throws(BackupError) in
      try await history.read(source.name, (first * size)..<end)
    }
    try history.decoding(source.name) { () throws(DecodeError) in
      guard bytes.count == end - first * size else { throw DecodeError(.truncated, "layer.changes") }
    }
    chunks.withLock { chunks in
      for start in stride(from: 0, to: min(bytes.count, (Self.chunksAhead + 2) * size), by: size) {
        let chunk = Chunk(name: source.name, number: first + start / size)
        chunks.insert(Array(bytes[start..<min(bytes.count, start + size)]), for: chunk, isReferenced: false)
      }
    }
    return bytes[wanted]
  }

  private func forgetContents() {
    chunks.withLock { $0 = ClockCache(capacity: Self.cached.chunks) }
    frames.withLock { $0 = ClockCache(capacity: Self.cached.frames) }
    baseIndexes.withLock { $0 = ClockCache(capacity: Self.cached.indexes) }
  }
  /// Retries `body` while the sink is unavailable, and lists the backup objects again if one is missing or damaged.
  ///
  /// Even with a hold, a log file can disappear because it was merged into a larger one. A damaged object may have
  /// been repaired since it was cached. After that, every base backup that does without the object is tried, so a page
  /// that was readable stays readable when other damage is found. `body` reports the name of the object that it reads.
  private func withRetries<T>(for page: PageID, _ body: (Layers, inout String) throws(BackupError) -> T)
    throws(BackupError) -> T
  {
    let deadline = SystemClock.now.advanced(byMilliseconds: Self.retryTimeout)
    var (needsPlan, pause): (Bool, UInt64) = (false, 10)
    var (name, avoided, failure): (String, Set<String>, BackupError?) = ("", [], nil)
    while true {
      do throws(BackupError) {
        guard needsPlan else { return try body(layers.withLock { $0 }, &name) }
        let new = try blocking { [history, position, avoided] () async throws(BackupError) in
          try await Self.plan(history, position, avoiding: avoided, for: page)
        }
        layers.withLock { $0 = new }
        needsPlan = false
        return try body(new, &name)
      } catch {
        if error.code == .damaged {
          forgetContents()
          guard !needsPlan, failure == nil || avoided.insert(name).inserted else { throw failure ?? error }
          (needsPlan, failure) = (true, error)
          continue
        }
        guard error.isRetryable, SystemClock.now < deadline else { throw error }
        ThreadSignal().wait(milliseconds: pause)
        pause = min(2000, 2 * pause)
      }
    }
  }
}

/// Maps `items` with up to 16 concurrent calls of `body`, and returns the results in the order of the items.
func concurrentMap<Item: Sendable, T: Sendable>(
  _ items: [Item], _ body: @escaping @Sendable (Item) async throws(BackupError) -> T
) async throws(BackupError) -> [T] {
  var found: [T] = []
  for start in stride(from: 0, to: items.count, by: 16) {
    let tasks = items[start...].prefix(16).map { item in
      Task { () async -> Result<T, BackupError> in
        do throws(BackupError) { return .success(try await body(item)) } catch { return .failure(error) }
      }
    }
    // All calls end before an error is thrown, so that the damage that they find is recorded when the caller continues.
    for task in tasks { _ = await task.value }
    for task in tasks { found.append(try await task.value.get()) }
  }
  return found
}
