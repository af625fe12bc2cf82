import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem

/// A base backup, and the log that restores from it use until the next base backup is complete.
struct LogSpan: Sendable {
  /// The base backups of the stretch up to this one, the oldest first.
  private let bases: ArraySlice<(base: ArchiveBase, list: BaseList)>
  private let log: [ArchiveMap.Step]
  /// The LSN of the last change.
  let end: LSN

  /// Returns the spans of a listing from `inventory`, the oldest first.
  static func all(in map: ArchiveMap) -> [LogSpan] {
    map.stretches(upTo: map.head).reversed().flatMap { stretch in
      let bases = stretch.bases.compactMap { base in map.lists[base.name].map { (base: base, list: $0) } }
      return bases.indices.map { number in
        let end: LSN = number + 1 < bases.count ? bases[number + 1].base.end : .max
        return LogSpan(bases: bases[...number], log: stretch.steps, end: end)
      }
    }
  }
  var base: ArchiveBase { bases[bases.endIndex - 1].base }
  var list: BaseList { bases[bases.endIndex - 1].list }
  /// The log files, the oldest first.
  var steps: [ArchiveMap.Step] { log.filter { $0.upTo > base.begin && $0.layer.after.lsn < end } }
  /// The span with the same end that begins one base backup earlier.
  var fromPreviousBase: LogSpan? { bases.count > 1 ? LogSpan(bases: bases.dropLast(), log: log, end: end) : nil }

  /// Returns the pages that a part covers, or nil if the base backup has no such part.
  func pages(ofPart name: String) -> ClosedRange<PageID>? {
    list.parts.indices.first { list.name(ofPart: $0, of: base) == name }
      .map { list.first(ofPart: $0)...list.parts[$0].last }
  }
}

/// Applies the log files of a `LogSpan` to its base backup, for one range of pages at a time.
///
/// An object whose checksums are wrong has its own record of damage, so what depends on it is skipped.
struct LogReplay: Sendable {
  /// A copy delta that does not apply.
  struct Failure: Sendable {
    let page: PageID
    let lsn: LSN
    let logFile: String
    /// The part with the version from which the page starts, or nil if it starts from an image in the log.
    let part: String?
  }
  private typealias Changes = [(page: PageID, changes: [PageChange])]
  /// The uncompressed size of the changes at which a range of pages ends.
  private static let rangeBytes: Int = 32 << 20

  let span: LogSpan
  private let history: BackupHistory
  private let pageSize: Int
  /// The log files before the first whose index is damaged.
  private let log: [(step: ArchiveMap.Step, index: LayerIndex)]

  init(_ history: BackupHistory, _ span: LogSpan) async throws(BackupError) {
    (self.history, self.span, pageSize) = (history, span, try await history.manifest().pageSize)
    let steps: [ArchiveMap.Step] = span.steps
    let indexes = try await concurrentMap(steps) { step async throws(BackupError) -> LayerIndex? in
      try await Self.unlessDamaged { () async throws(BackupError) in
        try await history.index(of: step.layer.name, size: step.layer.size)
      }
    }
    log = zip(steps, indexes.prefix { $0 != nil }.compactMap(\.self)).map { ($0, $1) }
  }

  /// Returns ascending ranges with the pages from `first` on that may have a copy delta, in one log file or in any.
  func ranges(of logFile: String? = nil, from first: PageID = PageID.backedUp.lowerBound, bytes: Int = rangeBytes)
    -> [ClosedRange<PageID>]
  {
    let wanted = log.filter {
      $0.index.hasCopyDeltas && $0.index.count > 0 && (logFile ?? $0.step.layer.name) == $0.step.layer.name
    }
    guard let low = wanted.map({ $0.index[0].page }).min(),
      let high = wanted.map({ $0.index[$0.index.count - 1].page }).max()
    else { return [] }
    var sizes: [PageID: Int] = [:]
    for (_, index) in log {
      for place in index.place(of: max(first, low))..<index.count where index[place].page <= high {
        sizes[index[place].page, default: 0] += index[place].range.count
      }
    }
    var (ranges, size): ([ClosedRange<PageID>], Int) = ([], bytes)
    for (page, count) in sizes.sorted(by: { $0.key < $1.key }) {
      let isNew: Bool = size >= bytes
      ranges.append((isNew ? page : ranges.removeLast().lowerBound)...page)
      size = (isNew ? 0 : size) + count
    }
    return ranges
  }

  /// Returns the changes of `pages` that do not apply, and whether everything could be read.
  func failures(in pages: ClosedRange<PageID>) async throws(BackupError) -> (found: [Failure], isComplete: Bool) {
    let files = try await concurrentMap(log) { step, index async throws(BackupError) -> Changes? in
      try await Self.unlessDamaged { () async throws(BackupError) in try await read(pages, of: step.layer.name, index) }
    }.prefix { $0 != nil }.compactMap(\.self)
    let replays: [(page: PageID, replay: PageReplay)] = await onThread {
      var logged: [PageID: [PageChange]] = [:]
      for (file, changed) in zip(log, files) {
        let end: LSN = min(file.step.upTo, span.end)
        for (page, changes) in changed { logged[page, default: []] += changes.filter { $0.lsn <= end } }
      }
      return logged.map { ($0, PageReplay($1, after: span.base)) }.sorted { $0.page < $1.page }
    }
    var (found, isComplete): ([Failure], Bool) = ([], files.count == span.steps.count)
    var rest = replays[...]
    while let first = rest.first {
      let number: Int = span.list.position(of: first.page)
      let some = rest.prefix { span.list.position(of: $0.page) == number }
      rest = rest[some.endIndex...]
      let part: String? = span.list.parts.isEmpty ? nil : span.list.name(ofPart: number, of: span.base)
      let images = try await images(of: some.filter(\.replay.needsImage).map(\.page), inPart: number)
      if images == nil { isComplete = false }
      found += await onThread {
        some.flatMap { page, replay in
          replay.failures(from: images?[page], pageSize: pageSize).compactMap { lsn, followsImage -> Failure? in
            guard images != nil || !followsImage, let file = log.first(where: { $0.step.upTo >= lsn }) else {
              return nil
            }
            return Failure(page: page, lsn: lsn, logFile: file.step.layer.name, part: followsImage ? part : nil)
          }
        }
      }
    }
    return (found, isComplete)
  }

  /// Returns the base backup's images of ascending pages of one part, or nil if the part is damaged or missing.
  private func images(of pages: [PageID], inPart number: Int) async throws(BackupError) -> [PageID: PageChange]? {
    guard let first = pages.first, let last = pages.last, !span.list.parts.isEmpty else { return [:] }
    let name: String = span.list.name(ofPart: number, of: span.base)
    do throws(BackupError) {
      let index: LayerIndex = try await history.index(of: name, size: span.list.parts[number].size)
      let images = try await read(first...last, of: name, index).compactMap { page, changes in
        changes.last.map { (page, $0) }
      }
      return Dictionary(images) { $1 }
    } catch {
      guard error.code == .damaged else { throw error }
      return nil
    }
  }
  private func read(_ pages: ClosedRange<PageID>, of name: String, _ index: LayerIndex) async throws(BackupError)
    -> Changes
  {
    guard let excerpt = LayerExcerpt(index, pages: pages) else { return [] }
    let bytes: [UInt8] = try await history.read(name, excerpt.stored)
    let decode = { @Sendable in Result { () throws(DecodeError) in try excerpt.changes(in: bytes) } }
    let changes = bytes.count <= 8 << 10 ? decode() : await onThread(decode)
    return try await history.decoding(name) { () throws(DecodeError) in try changes.get() }
  }
  /// Returns nil if a log file is damaged; one that is missing may have been joined, so its error is thrown.
  private static func unlessDamaged<T>(_ body: () async throws(BackupError) -> T) async throws(BackupError) -> T? {
    do throws(BackupError) { return try await body() } catch {
      guard error.code == .damaged, error.sinkError?.code != .notFound else { throw error }
      return nil
    }
  }
}
