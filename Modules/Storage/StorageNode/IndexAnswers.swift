import BorealisStorageBackend

/// What read jobs have found in the indexes of sealed chunks for one operation, and what it still has to ask.
///
/// The operation keeps the answers and not the indexes, since one page may stand in more chunks than memory holds
/// indexes of.
struct IndexAnswers: Sendable {
  /// What a look-up does where an index is not in memory.
  enum Source: Sendable {
    /// It reads the index at once.
    case disk
    /// It names its question for a read job, and the operation is run again.
    case jobs
    /// It fails: its caller can neither wait nor be run again.
    case nowhere
  }
  /// A question to one chunk.
  struct Key: Hashable, Sendable {
    var sequence: UInt64
    var question: IndexQuestion
  }

  var source: Source
  /// The questions that this run of the operation has found no answer to.
  var lacking: [Key] = []
  /// Only looked up in, never iterated.
  private(set) var known: [Key: Result<[RecordEntry], StorageBackendError>] = [:]
  /// The index that folding goes through, which the indexes of other chunks may push out of the log's memory.
  var walked: (sequence: UInt64, index: SealedIndex)?

  init(from source: Source) { self.source = source }

  /// Takes in what a job has found in one chunk.
  mutating func take(_ read: IndexRead) {
    for (k, question) in read.questions.enumerated() {
      if question == .all, let index = read.index {
        walked = (read.sequence, index)
      } else {
        known[Key(sequence: read.sequence, question: question)] = read.answer(k)
      }
    }
  }
}
