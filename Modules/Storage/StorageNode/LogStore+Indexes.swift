import BorealisCore
import BorealisStorageBackend
import BorealisWire

// The cache of the indexes of sealed chunks, and queries to indexes that are not cached.

extension LogStore {
  mutating func touch(_ i: Int) {
    useCounter += 1
    chunks[i].lastUse = useCounter
  }
  /// Evicts the least recently used indexes until the cache fits in `indexMemory`, but never that of chunk `kept`.
  mutating func evict(keeping kept: Int) {
    var total = 0
    for chunk in chunks where chunk.isSealed { total += chunk.loaded?.memory ?? 0 }
    while total > indexMemory {
      var oldest: Int?
      for i in chunks.indices
      where i != kept && chunks[i].isSealed && chunks[i].loaded != nil && !chunks[i].isIndexDamaged {
        if let other = oldest, chunks[other].lastUse <= chunks[i].lastUse { continue }
        oldest = i
      }
      guard let oldest else { return }
      total -= chunks[oldest].loaded?.memory ?? 0
      chunks[oldest].loaded = nil
    }
  }

  /// Queries a sealed chunk whose index is not cached, or returns nil if a read job has to fetch the result.
  ///
  /// A corrupt index is rebuilt from the chunk's records. If some of those are corrupt too, it is unknown which records
  /// are lost. The query then throws until `takeLoss` has reported the loss.
  mutating func lookUp(
    _ query: IndexQuery, of i: Int, _ results: inout IndexResults
  ) throws(StorageBackendError) -> [RecordEntry]? {
    let key = IndexResults.Key(sequence: chunks[i].sequence, query: query)
    if let known = results.known[key] { return try known.get() }
    if chunks[i].isUnreadable || results.source == .nowhere {
      throw StorageBackendError(
        .inputOutput, operation: "index", file: .log, detail: "chunk \(key.sequence) cannot be read now")
    }
    if results.source == .jobs {
      results.lacking.append(key)
      return nil
    }
    var read = indexRead(i, [query])
    read.perform(on: backend)
    take(read)
    return try read.result(0).get()
  }

  /// Returns the reads that evaluate these queries, one for each chunk, oldest first.
  func indexReads(for keys: [IndexResults.Key]) -> [IndexRead] {
    var reads: [IndexRead] = []
    for i in chunks.indices {
      let sequence = chunks[i].sequence
      let queries = keys.filter { $0.sequence == sequence }.map(\.query)
      if !queries.isEmpty { reads.append(indexRead(i, queries)) }
    }
    return reads
  }
  func indexRead(_ i: Int, _ queries: [IndexQuery]) -> IndexRead {
    let base = UInt64(chunks[i].slot) * UInt64(chunkSize)
    return IndexRead(
      chunks[i], base: base, position: base + UInt64(indexOffset(chunks[i])), identity: identity,
      scanWindow: configuration.limits.scanWindowBytes, queries: queries)
  }

  /// Caches the index that a read has loaded, or records its failure.
  ///
  /// Returns false if the read is outdated, because the chunk was retired or its index was replaced meanwhile.
  @discardableResult mutating func take(_ read: IndexRead) -> Bool {
    guard let i = chunks.firstIndex(where: { $0.sequence == read.sequence }),
      chunks[i].indexWrites == read.indexWrites
    else { return false }
    if read.hasReadIndex { indexesRead += 1 }
    if read.isRebuilt { rebuiltIndexes += 1 }
    if let filter = read.filter { chunks[i].filter = filter }
    let hasLoss: Bool = losses.contains { $0.sequence == read.sequence }
    switch read.failure {
    case .lostRecords(let survivors): if !hasLoss { losses.append((read.sequence, survivors)) }
    case .failed(let error): chunks[i].isUnreadable = error.code == .inputOutput && !hasLoss
    case nil:
      guard let index = read.index else { break }
      chunks[i].loaded = index
      (chunks[i].unreadableSince, chunks[i].hasBadSectors) = (nil, false)
      touch(i)
      evict(keeping: i)
    }
    return true
  }

  /// Marks the next chunk with lost records as handled and returns its groups, or returns nil if there is none.
  ///
  /// Lookups then return the chunk's remaining records, so the caller must assume that each of these groups has gaps.
  /// It must queue their lowered SCLs for the journal at once, so that they are durable before the new index is.
  package mutating func takeLoss() -> [ProtectionGroupID]? {
    while let (sequence, survivors) = losses.popLast() {
      guard let i = chunks.firstIndex(where: { $0.sequence == sequence }) else { continue }
      // The survivors become the index. Another read could find other records, because a sector can fail intermittently
      // or be intact in a cache, and the SCL would then no longer match what lookups return.
      (chunks[i].loaded, chunks[i].filter) = (SealedIndex(survivors), PageFilter(survivors))
      replaceIndex(of: sequence)
      return chunks[i].groups.map(\.group)
    }
    return nil
  }

  /// Whether `giveUpBadSectors` has a chunk to wait for.
  var mayHaveBadSectors: Bool { chunks.contains { $0.isUnreadable && !$0.hasBadSectors } }

  /// Lets the next read of a chunk skip its bad sectors, once the chunk has been unreadable for `delay` nanoseconds.
  ///
  /// The chunk would otherwise block lookups, recoveries and coalescing forever.
  mutating func giveUpBadSectors(after delay: UInt64, now: Instant) {
    for i in chunks.indices where chunks[i].isUnreadable && !chunks[i].hasBadSectors {
      let since: Instant = chunks[i].unreadableSince ?? now
      chunks[i].unreadableSince = since
      if now.nanoseconds(since: since) >= delay { (chunks[i].hasBadSectors, chunks[i].isUnreadable) = (true, false) }
    }
  }

  /// Allows unreadable chunks to be read again, because I/O errors can be transient.
  mutating func retryUnreadable() {
    for i in chunks.indices where chunks[i].isUnreadable { chunks[i].isUnreadable = false }
  }
}
