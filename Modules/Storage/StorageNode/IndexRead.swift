import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// What a look-up wants to know from the index of one sealed chunk.
///
/// A sealed chunk never changes, so neither does the answer.
enum IndexQuestion: Hashable, Sendable {
  /// All records of a page, void ones too.
  case page(ProtectionGroupID, PageID)
  /// The first records of a group above an LSN.
  case span(ProtectionGroupID, after: LSN, limit: Int, void: TruncationList)
  /// The last record of a group at or below an LSN.
  case last(ProtectionGroupID, atOrBelow: LSN, void: TruncationList)
  /// The index itself, which folding goes through.
  case all
}

/// The reading of one sealed chunk's index, and the answers that it gives.
///
/// It has all that it needs with it, so that a read job can perform it without the node's lock.
struct IndexRead: Sendable {
  /// Why there are no answers.
  enum Trouble: Sendable {
    /// The index is damaged, and so are records. It cannot be told which.
    case lostRecords
    /// The disk has failed.
    case failed(StorageBackendError)
  }

  let sequence: UInt64
  /// Whether the node already knew of lost records in the chunk: then what is left of it will do.
  let isLossHeeded: Bool
  let questions: [IndexQuestion]
  private let identity: StoreIdentity
  /// Where the chunk's blocks stand in the log.
  private let blocks: Range<UInt64>
  private let flushes: UInt32
  private let records: Int
  private let position: UInt64

  private(set) var filter: PageFilter?
  /// nil where the filter has sufficed, or `dropIndex` was called.
  private(set) var index: SealedIndex?
  /// Whether more than the filter was read.
  private(set) var hasReadIndex = false
  /// Whether the index was damaged, and had to be made from the records.
  private(set) var isRebuilt = false
  private(set) var trouble: Trouble?
  private var answers: [[RecordEntry]] = []

  /// - Parameter position: where the index stands in the log.
  init(_ chunk: LogStore.Chunk, base: UInt64, position: UInt64, identity: StoreIdentity, questions: [IndexQuestion]) {
    sequence = chunk.sequence
    isLossHeeded = chunk.isLossHeeded
    blocks = base..<(base + UInt64(chunk.used))
    flushes = chunk.flushes
    records = chunk.recordCount
    filter = chunk.filter
    self.position = position
    self.identity = identity
    self.questions = questions
  }

  /// What `questions[k]` has found.
  func answer(_ k: Int) -> Result<[RecordEntry], StorageBackendError> {
    switch trouble {
    case nil: .success(hasReadIndex ? answers[k] : [])
    case .failed(let error): .failure(error)
    case .lostRecords:
      .failure(
        StorageBackendError(.inputOutput, operation: "index", file: .log, detail: "chunk \(sequence) has lost records"))
    }
  }

  /// Keeps only the answers, unless the index itself is one.
  mutating func dropIndex() {
    if !questions.contains(.all) { index = nil }
  }

  mutating func fail(with error: StorageBackendError) { trouble = .failed(error) }

  /// Reads the index, unless the filter says that the chunk has none of the pages, and answers the questions.
  mutating func perform(on backend: any StorageBackend) {
    do throws(StorageBackendError) {
      guard try needsIndex(backend) else { return }
      hasReadIndex = true
      var entries = try readEntries(backend)
      if entries == nil { entries = try rebuildEntries(backend) }
      guard let entries else { return trouble = .lostRecords }
      let whole = SealedIndex(entries)
      answers = questions.map(whole.answer)
      index = whole
    } catch { trouble = .failed(error) }
  }

  private mutating func needsIndex(_ backend: any StorageBackend) throws(StorageBackendError) -> Bool {
    for question in questions {
      guard case .page(let group, let page) = question else { return true }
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

  /// The first `count` bytes of the index; none where the device cannot read them, which no check takes for an index.
  private func bytes(_ count: Int, _ backend: any StorageBackend) throws(StorageBackendError) -> [UInt8] {
    var bytes: [UInt8] = []
    do throws(StorageBackendError) { try backend.append(.log, at: position, count: count, to: &bytes) } catch {
      guard error.code == .inputOutput else { throw error }
    }
    return bytes
  }

  /// The entries that stand at the chunk's end; nil where they are damaged.
  private mutating func readEntries(_ backend: any StorageBackend) throws(StorageBackendError) -> [RecordEntry]? {
    let decoded = try bytes(IndexBlock.size(records), backend).withUnsafeBytes {
      try? IndexBlock.decode($0, records: records, sequence: sequence, identity: identity, positions: blocks)
    }
    guard let (found, entries) = decoded else { return nil }
    filter = found
    return entries
  }

  /// Makes the entries from the chunk's records; nil where some of those are damaged too, and nobody knows of that yet.
  ///
  /// The damaged index stays on the disk as it is. The chunk will be retired some day.
  private mutating func rebuildEntries(_ backend: any StorageBackend) throws(StorageBackendError) -> [RecordEntry]? {
    var rebuilt = OpenIndex()
    let scan = try ChunkScan.run(
      backend, base: blocks.lowerBound, size: blocks.count, sequence: sequence, identity: identity, bug: nil
    ) { rebuilt.insert(RecordEntry($0, position: $1)) }
    let isWhole = scan.damaged.isEmpty && !scan.isTorn && scan.flushes >= flushes
    guard isWhole || isLossHeeded else { return nil }
    let entries = rebuilt.sorted()
    filter = PageFilter(entries)
    isRebuilt = true
    return entries
  }
}

extension SealedIndex {
  /// The records that a question asks for, ascending.
  fileprivate func answer(_ question: IndexQuestion) -> [RecordEntry] {
    var found: [RecordEntry] = []
    switch question {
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
  /// The last record at or below `bound` that is not void; `last` gives the last one at or below an LSN, void or not.
  func lastKept(atOrBelow bound: LSN, _ last: (LSN) -> RecordEntry?) -> RecordEntry? {
    var found = last(bound)
    while let entry = found, let range = ranges.first(where: { $0.contains(entry.lsn) }) { found = last(range.after) }
    return found
  }
}
