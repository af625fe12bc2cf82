import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// A query to the index of one sealed log chunk.
///
/// A sealed chunk never changes, so the result stays valid.
enum IndexQuery: Hashable, Sendable {
  /// All records of a page, including void ones.
  case page(ProtectionGroupID, PageID)
  /// The first records of a group above an LSN.
  case span(ProtectionGroupID, after: LSN, limit: Int, void: TruncationList)
  /// The last record of a group at or below an LSN.
  case last(ProtectionGroupID, atOrBelow: LSN, void: TruncationList)
  /// The whole index, for coalescing to iterate over.
  case all
}

/// Reads the index of one sealed chunk and evaluates queries against it.
///
/// The value is self-contained, so a read job can perform it without holding the node's lock.
struct IndexRead: Sendable {
  /// The reason why the queries have no results.
  enum ReadFailure: Sendable {
    /// The index and some records are corrupt, so it is unknown which records are missing.
    ///
    /// `survivors` are the intact records.
    case lostRecords(survivors: [RecordEntry])
    /// The disk has failed.
    case failed(StorageBackendError)
  }

  let sequence: UInt64
  let indexWrites: UInt32
  let queries: [IndexQuery]
  private let identity: StoreIdentity
  /// The byte range of the chunk's flush blocks in the log file.
  private let blocks: Range<UInt64>
  private let flushes: UInt32
  private let records: Int
  private let position: UInt64
  private let scanWindow: Int
  private let skipsBadSectors: Bool

  private(set) var filter: PageFilter?
  /// The index, from the time that `perform` has read it successfully until `dropIndex` releases it.
  private(set) var index: SealedIndex?
  /// Whether the index entries were read, and not only the Bloom filter.
  private(set) var hasReadIndex = false
  /// Whether the index was corrupt and has been rebuilt from the records.
  private(set) var isRebuilt = false
  private(set) var failure: ReadFailure?
  private var results: [[RecordEntry]] = []

  /// Creates a read for the chunk at offset `base` of the log file, whose index is at offset `position`.
  init(
    _ chunk: LogStore.Chunk, base: UInt64, position: UInt64, identity: StoreIdentity, scanWindow: Int,
    queries: [IndexQuery]
  ) {
    sequence = chunk.sequence
    indexWrites = chunk.indexWrites
    blocks = base..<(base + UInt64(chunk.used))
    flushes = chunk.flushes
    records = chunk.recordCount
    filter = chunk.filter
    self.position = position
    self.identity = identity
    (self.scanWindow, skipsBadSectors) = (scanWindow, chunk.hasBadSectors)
    self.queries = queries
  }

  /// Returns the result of `queries[k]`.
  func result(_ k: Int) -> Result<[RecordEntry], StorageBackendError> {
    switch failure {
    case nil: .success(hasReadIndex ? results[k] : [])
    case .failed(let error): .failure(error)
    case .lostRecords:
      .failure(
        StorageBackendError(.inputOutput, operation: "index", file: .log, detail: "chunk \(sequence) has lost records"))
    }
  }

  /// Releases the index and keeps the results, unless a query has asked for the whole index.
  mutating func dropIndex() {
    if !queries.contains(.all) { index = nil }
  }

  mutating func fail(with error: StorageBackendError) { failure = .failed(error) }

  /// Reads the index and evaluates the queries, unless the Bloom filter excludes all requested pages.
  mutating func perform(on backend: any StorageBackend) {
    do throws(StorageBackendError) {
      guard try needsIndex(backend) else { return }
      hasReadIndex = true
      var entries = try readEntries(backend)
      if entries == nil { entries = try rebuildEntries(backend) }
      guard let entries else { return }
      let whole = SealedIndex(entries)
      results = queries.map(whole.result)
      index = whole
    } catch { failure = .failed(error) }
  }

  private mutating func needsIndex(_ backend: any StorageBackend) throws(StorageBackendError) -> Bool {
    for query in queries {
      guard case .page(let group, let page) = query else { return true }
      if filter == nil {
        let (records, sequence, identity) = (records, sequence, identity)
        filter = try bytes(IndexBlock.prefixSize(records), backend).withUnsafeBytes {
          try? IndexBlock.decodeFilter($0, records: records, sequence: sequence, identity: identity)
        }
      }
      if filter?.mayContain(group, page) ?? true { return true }
    }
    return false
  }

  /// Returns the first `count` bytes of the index; after `.inputOutput` the result is empty, and fails verification.
  private func bytes(_ count: Int, _ backend: any StorageBackend) throws(StorageBackendError) -> [UInt8] {
    var bytes: [UInt8] = []
    do throws(StorageBackendError) { try backend.append(.log, at: position, count: count, to: &bytes) } catch {
      guard error.code == .inputOutput else { throw error }
    }
    return bytes
  }

  /// Returns the entries stored at the end of the chunk, or nil if they are corrupt.
  private mutating func readEntries(_ backend: any StorageBackend) throws(StorageBackendError) -> [RecordEntry]? {
    let decoded = try bytes(IndexBlock.size(records), backend).withUnsafeBytes {
      try? IndexBlock.decode($0, records: records, sequence: sequence, identity: identity, positions: blocks)
    }
    guard let (found, entries) = decoded else { return nil }
    filter = found
    return entries
  }

  /// Rebuilds the entries from the chunk's records, or sets `failure` and returns nil after a loss.
  ///
  /// The corrupt index stays on the disk until the scrubber replaces it.
  private mutating func rebuildEntries(_ backend: any StorageBackend) throws(StorageBackendError) -> [RecordEntry]? {
    var rebuilt = OpenIndex()
    let scan = try ChunkScan.run(
      backend, base: blocks.lowerBound, size: blocks.count, sequence: sequence, identity: identity, window: scanWindow,
      skipsBadSectors: skipsBadSectors, bug: nil
    ) { rebuilt.insert(RecordEntry($0, position: $1)) }
    let isWhole = scan.damaged.isEmpty && !scan.isTorn && scan.flushes >= flushes
    let entries = rebuilt.sorted()
    guard isWhole else {
      failure = .lostRecords(survivors: entries)
      return nil
    }
    filter = PageFilter(entries)
    isRebuilt = true
    return entries
  }
}

extension SealedIndex {
  /// Returns the records that match a query, in LSN order.
  fileprivate func result(_ query: IndexQuery) -> [RecordEntry] {
    var found: [RecordEntry] = []
    switch query {
    case .page(let group, let page):
      collect(group, page: page, after: .zero, through: .max, void: TruncationList(), into: &found)
    case .span(let group, let after, let limit, let void):
      collect(group, after: after, through: .max, limit: limit, void: void, into: &found)
    case .last(let group, let bound, let void):
      if let entry = void.lastKept(atOrBelow: bound, { last(of: group, atOrBelow: $0) }) { found.append(entry) }
    case .all: break
    }
    return found
  }
}

extension TruncationList {
  /// Returns the last record at or below `bound` that is not void.
  ///
  /// The function `last` must return the last record at or below an LSN, whether or not it is void.
  func lastKept(atOrBelow bound: LSN, _ last: (LSN) -> RecordEntry?) -> RecordEntry? {
    var found = last(bound)
    while let entry = found, let range = ranges.first(where: { $0.contains(entry.lsn) }) { found = last(range.after) }
    return found
  }
}
