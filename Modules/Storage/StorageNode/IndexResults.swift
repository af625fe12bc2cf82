import BorealisStorageBackend

/// The results of one operation's queries to the indexes of sealed log chunks, and its outstanding queries.
///
/// An operation builds the reply to a request, or performs a step of background work. If it needs an index that is not
/// in memory, a read job evaluates the query, and the operation is run again. This type keeps the results instead of
/// the indexes, because a page can have records in so many chunks that their indexes do not fit in memory together.
struct IndexResults: Sendable {
  /// What a lookup does if an index is not in memory.
  enum Source: Sendable {
    /// It reads the index synchronously.
    case disk
    /// It queues its query for a read job, and the operation is run again afterward.
    case jobs
    /// It fails, because its caller can neither wait nor be run again.
    case nowhere
  }
  /// A query to the chunk with the given sequence number.
  struct Key: Hashable, Sendable {
    var sequence: UInt64
    var query: IndexQuery
  }

  var source: Source
  /// The queries that had no result in the current run of the operation.
  var lacking: [Key] = []
  /// The results so far.
  ///
  /// The dictionary is never iterated, because its random order would make simulation runs irreproducible.
  private(set) var known: [Key: Result<[RecordEntry], StorageBackendError>] = [:]
  /// The index that coalescing iterates over, retained here because the log's index cache may evict it.
  var walked: (sequence: UInt64, index: SealedIndex)?

  init(from source: Source) { self.source = source }

  /// Stores the results that a job has read from one chunk.
  mutating func take(_ read: IndexRead) {
    for (k, query) in read.queries.enumerated() {
      if query == .all, let index = read.index {
        walked = (read.sequence, index)
      } else {
        known[Key(sequence: read.sequence, query: query)] = read.result(k)
      }
    }
  }
}
