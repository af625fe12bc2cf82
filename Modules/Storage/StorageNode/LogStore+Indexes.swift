import BorealisCore
import BorealisStorageBackend
import BorealisWire

// The indexes of sealed chunks: which of them stay in memory, and how look-ups get answers from the others.

extension LogStore {
  mutating func touch(_ i: Int) {
    useCounter += 1
    chunks[i].lastUse = useCounter
  }
  /// Drops indexes of sealed chunks, longest unused first, until they fit their memory.
  ///
  /// One always may stay.
  mutating func evict(keeping kept: Int) {
    var total = 0
    for chunk in chunks where chunk.isSealed { total += chunk.loaded?.memory ?? 0 }
    while total > configuration.indexMemory {
      var oldest: Int?
      for i in chunks.indices where i != kept && chunks[i].isSealed && chunks[i].loaded != nil {
        if let other = oldest, chunks[other].lastUse <= chunks[i].lastUse { continue }
        oldest = i
      }
      guard let oldest else { return }
      total -= chunks[oldest].loaded?.memory ?? 0
      chunks[oldest].loaded = nil
    }
  }

  /// Answers a question to a sealed chunk whose index is not in memory; nil where a read job has to bring the answer.
  ///
  /// Where the chunk has lost records it cannot be told which: this fails, until `heedLoss` has told the caller.
  mutating func ask(
    _ question: IndexQuestion, of i: Int, _ answers: inout IndexAnswers
  ) throws(StorageBackendError) -> [RecordEntry]? {
    let key = IndexAnswers.Key(sequence: chunks[i].sequence, question: question)
    if let known = answers.known[key] { return try known.get() }
    if chunks[i].isUnreadable || answers.source == .nowhere {
      throw StorageBackendError(
        .inputOutput, operation: "index", file: .log, detail: "chunk \(key.sequence) cannot be read now")
    }
    if answers.source == .jobs {
      answers.lacking.append(key)
      return nil
    }
    var read = indexRead(i, [question])
    read.perform(on: backend)
    take(read)
    return try read.answer(0).get()
  }

  /// The reads that answer these questions: one for each chunk, oldest first.
  func indexReads(for keys: [IndexAnswers.Key]) -> [IndexRead] {
    var reads: [IndexRead] = []
    for i in chunks.indices {
      let sequence = chunks[i].sequence
      let questions = keys.filter { $0.sequence == sequence }.map(\.question)
      if !questions.isEmpty { reads.append(indexRead(i, questions)) }
    }
    return reads
  }
  private func indexRead(_ i: Int, _ questions: [IndexQuestion]) -> IndexRead {
    let base = UInt64(chunks[i].slot) * UInt64(chunkSize)
    return IndexRead(
      chunks[i], base: base, position: base + UInt64(indexOffset(chunks[i])), identity: identity, questions: questions)
  }

  /// Takes in what the reading of an index has found.
  ///
  /// Returns false where that does not count: the chunk was retired meanwhile, or a loss in it was heeded.
  @discardableResult mutating func take(_ read: IndexRead) -> Bool {
    guard let i = chunks.firstIndex(where: { $0.sequence == read.sequence }),
      chunks[i].isLossHeeded == read.isLossHeeded
    else { return false }
    if read.hasReadIndex { indexesRead += 1 }
    if read.isRebuilt { rebuiltIndexes += 1 }
    if let filter = read.filter { chunks[i].filter = filter }
    switch read.trouble {
    case .lostRecords: if !losses.contains(read.sequence) { losses.append(read.sequence) }
    case .failed(let error): chunks[i].isUnreadable = error.code == .inputOutput && !losses.contains(read.sequence)
    case nil:
      guard let index = read.index else { break }
      chunks[i].loaded = index
      touch(i)
      evict(keeping: i)
    }
    return true
  }

  /// A sealed chunk that has lost records: the groups that had any there; nil where there is none (left).
  ///
  /// From now on look-ups give what is left of it: the caller must not rely on any of it being whole.
  package mutating func heedLoss() -> [ProtectionGroupID]? {
    while let sequence = losses.popLast() {
      guard let i = chunks.firstIndex(where: { $0.sequence == sequence }) else { continue }
      chunks[i].isLossHeeded = true
      // Another job may have read the index while it was whole. That one names the records that are lost.
      chunks[i].loaded = nil
      return chunks[i].groups.map(\.group)
    }
    return nil
  }

  /// Has chunks that could not be read tried again: some disks come back.
  mutating func retryUnreadable() {
    for i in chunks.indices where chunks[i].isUnreadable { chunks[i].isUnreadable = false }
  }
}
