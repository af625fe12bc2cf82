import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Finds and reads the records of the log. `index` is the index of the active chunk. An earlier chunk has its index in
// `open` until the chunk is sealed, and afterward on the disk, cached in `loaded`.
//
// The parameter `fetched` holds what read jobs have read for the caller. A lookup that needs more from the disk
// normally notes that in `fetched` and returns an incomplete result. The caller is then run again after the next read
// job.
extension LogStore {
  /// Whether the record is in the log and is not hidden as void.
  package mutating func contains(
    _ group: ProtectionGroupID, _ lsn: LSN, from fetched: inout FetchedBytes
  ) throws(StorageBackendError) -> Bool {
    if void.isVoid(lsn) || lsn > highestLSN(of: group) { return false }
    if index.entry(group, lsn) != nil { return true }
    for i in chunks.indices.reversed() {
      guard let part = chunks[i].group(group), part.minLSN <= lsn, lsn <= part.maxLSN else { continue }
      if try last(inChunk: i, of: group, atOrBelow: lsn, &fetched.indexes)?.lsn == lsn { return true }
    }
    return false
  }

  /// Appends at most `limit` records of the group in `(after, through]`, ascending.
  package mutating func records(
    of group: ProtectionGroupID, after: LSN, through: LSN, limit: Int, into entries: inout [RecordEntry],
    from fetched: inout FetchedBytes
  ) throws(StorageBackendError) {
    guard limit > 0 else { return }
    let start = entries.count
    candidates.removeAll(keepingCapacity: true)
    for i in chunks.indices {
      if let part = chunks[i].group(group), part.minLSN <= through, part.maxLSN > after {
        candidates.append((part.minLSN, i))
      }
    }
    if let run = index.run(of: group), index.runs[run].minLSN <= through, index.runs[run].maxLSN > after {
      candidates.append((index.runs[run].minLSN, chunks.count))
    }
    // Sort the chunks by their lowest LSN. Once `limit` records are found, the search can then stop at the first chunk
    // that starts above all of those records.
    candidates.sort { $0.min == $1.min ? $0.chunk < $1.chunk : $0.min < $1.min }
    for (low, i) in candidates {
      if entries.count - start >= limit, let last = entries.last, last.lsn < low { break }
      let before = entries.count
      if i == chunks.count {
        index.collect(group, after: after, through: through, limit: limit, void: void, into: &entries)
      } else if let open = chunks[i].open {
        open.collect(group, after: after, through: through, limit: limit, void: void, into: &entries)
      } else if let loaded = chunks[i].loaded {
        touch(i)
        loaded.collect(group, after: after, through: through, limit: limit, void: void, into: &entries)
      } else {
        let query = IndexQuery.span(group, after: after < low ? .zero : after, limit: limit, void: void)
        // Nil means that a read job must first read this chunk's index, after which the lookup is repeated. Stop here,
        // because the records in this chunk may make it unnecessary to read the indexes of the following chunks.
        guard let found = try lookUp(query, of: i, &fetched.indexes) else { return }
        entries += found.prefix { $0.lsn <= through }
      }
      restoreOrder(&entries, from: start, boundary: before)
      if entries.count - start > limit { entries.removeLast(entries.count - start - limit) }
    }
  }

  /// Appends the records of the page in `(after, through]`, ascending.
  package mutating func records(
    of group: ProtectionGroupID, page: PageID, after: LSN, through: LSN, into entries: inout [RecordEntry],
    from fetched: inout FetchedBytes
  ) throws(StorageBackendError) {
    try collect(group, page, after: after, through: through, excluding: nil, into: &entries, &fetched.indexes)
  }

  /// Returns whether a chunk other than `excluding` has a record of the page in `(after, through]`.
  package mutating func hasRecords(
    of group: ProtectionGroupID, page: PageID, after: LSN, through: LSN, excluding: UInt64?,
    from fetched: inout FetchedBytes
  ) throws(StorageBackendError) -> Bool {
    var found: [RecordEntry] = []
    try collect(group, page, after: after, through: through, excluding: excluding, into: &found, &fetched.indexes)
    return !found.isEmpty
  }

  private mutating func collect(
    _ group: ProtectionGroupID, _ page: PageID, after: LSN, through: LSN, excluding: UInt64?,
    into entries: inout [RecordEntry], _ results: inout IndexResults
  ) throws(StorageBackendError) {
    let start = entries.count
    let hash = pageHash(group, page)
    for i in chunks.indices where chunks[i].sequence != excluding {
      // The Bloom filter is tested first, because it excludes nearly every chunk with one or two memory accesses.
      guard chunks[i].filter?.mayContain(hash: hash) ?? true, let part = chunks[i].group(group), part.minLSN <= through,
        part.maxLSN > after
      else { continue }
      let before = entries.count
      if let open = chunks[i].open {
        open.collect(group, page: page, after: after, through: through, void: void, into: &entries)
      } else if chunks[i].loaded != nil {
        touch(i)
        chunks[i].loaded?.collect(group, page: page, after: after, through: through, void: void, into: &entries)
      } else {
        for entry in try lookUp(.page(group, page), of: i, &results) ?? []
        where entry.lsn > after && entry.lsn <= through && !void.isVoid(entry.lsn) {
          entries.append(entry)
        }
      }
      restoreOrder(&entries, from: start, boundary: before)
    }
    if active?.sequence != excluding || excluding == nil {
      let before = entries.count
      index.collect(group, page: page, after: after, through: through, void: void, into: &entries)
      restoreOrder(&entries, from: start, boundary: before)
    }
  }

  /// Restores LSN order after another chunk's records were appended at `boundary`, and removes duplicates.
  ///
  /// If two chunks have the same record, the entry of the newer chunk is kept.
  private func restoreOrder(_ entries: inout [RecordEntry], from start: Int, boundary: Int) {
    guard boundary > start, boundary < entries.count, entries[boundary - 1].lsn >= entries[boundary].lsn else { return }
    entries[start...].sort {
      $0.lsn == $1.lsn ? chunk(at: $0.position) < chunk(at: $1.position) : $0.lsn < $1.lsn
    }
    var kept = start
    for i in (start + 1)..<entries.count {
      if entries[i].lsn != entries[kept].lsn { kept += 1 }
      entries[kept] = entries[i]
    }
    entries.removeLast(entries.count - kept - 1)
  }

  /// Returns the last record of the group at or below `lsn`.
  package mutating func last(
    of group: ProtectionGroupID, atOrBelow lsn: LSN, from fetched: inout FetchedBytes
  ) throws(StorageBackendError) -> RecordEntry? {
    var best = void.lastKept(atOrBelow: lsn) { index.last(of: group, atOrBelow: $0) }
    let lacking = fetched.indexes.lacking.count
    // Stop at the first chunk whose index a read job must fetch, which adds an entry to `lacking`. The lookup is
    // repeated after that job, and the record that it then finds may make the indexes of older chunks unnecessary.
    for i in chunks.indices.reversed() where fetched.indexes.lacking.count == lacking {
      guard let part = chunks[i].group(group), part.minLSN <= lsn, part.maxLSN > best?.lsn ?? .zero else { continue }
      let found = try last(inChunk: i, of: group, atOrBelow: min(lsn, part.maxLSN), &fetched.indexes)
      if let found, found.lsn > best?.lsn ?? .zero { best = found }
    }
    return best
  }

  private mutating func last(
    inChunk i: Int, of group: ProtectionGroupID, atOrBelow lsn: LSN, _ results: inout IndexResults
  ) throws(StorageBackendError) -> RecordEntry? {
    if let open = chunks[i].open { return void.lastKept(atOrBelow: lsn) { open.last(of: group, atOrBelow: $0) } }
    guard let loaded = chunks[i].loaded else {
      return try lookUp(.last(group, atOrBelow: lsn, void: void), of: i, &results)?.first
    }
    touch(i)
    return void.lastKept(atOrBelow: lsn) { loaded.last(of: group, atOrBelow: $0) }
  }

  /// Replaces `entries` with the records of the next page in a sealed chunk, in LSN order; returns false at the end.
  ///
  /// Start with a `cursor` of 0. Successive calls return the pages in a fixed order, which consists of runs of adjacent
  /// pages. Only the records in this chunk are returned; `records(of:page:...)` returns those of all chunks.
  package mutating func nextPage(
    ofChunk sequence: UInt64, cursor: inout Int, into entries: inout [RecordEntry], from fetched: inout FetchedBytes
  ) throws(StorageBackendError) -> Bool {
    entries.removeAll(keepingCapacity: true)
    guard let i = chunks.firstIndex(where: { $0.sequence == sequence && $0.isSealed }) else { return false }
    touch(i)
    if fetched.indexes.walked?.sequence != sequence {
      if chunks[i].loaded == nil { _ = try lookUp(.all, of: i, &fetched.indexes) }
      fetched.indexes.walked = chunks[i].loaded.map { (sequence, $0) }
    }
    return fetched.indexes.walked?.index.nextPage(&cursor, void: void, into: &entries) ?? false
  }

  /// Returns the sequence number of the chunk at a position of the log file, or 0 if the slot is free.
  package func chunk(at position: UInt64) -> UInt64 {
    let slot = Int(position / UInt64(chunkSize))
    return slot < slotSequence.count ? slotSequence[slot] : 0
  }

  // MARK: Contents

  /// Verifies the encoded record and appends it to `buffer`.
  ///
  /// Nothing is appended on failure, or if the record has yet to be fetched by a read job.
  package mutating func read(
    _ entry: RecordEntry, into buffer: inout [UInt8], from fetched: inout FetchedBytes
  ) throws(StoreReadError) {
    let start = buffer.count
    switch fetched.find(DiskRange(file: .log, offset: entry.position, length: Int(entry.length))) {
    case .bytes(let range): buffer.append(contentsOf: fetched.bytes[range])
    case .failure(let error): throw StoreReadError(error)
    case .lacking: return
    case .overBudget: try fetch(entry.position, count: Int(entry.length), to: &buffer)
    }
    if let problem = problem(with: entry, in: buffer, at: start) {
      buffer.removeLast(buffer.count - start)
      throw problem
    }
  }

  /// Appends the records of `entries` in order until `limit` bytes are reached or exceeded, and returns their number.
  ///
  /// Records that are less than `gap` bytes apart in the file are read with one call. Reading stops before a corrupt
  /// record, and throws only if that record is the first of `entries`.
  package mutating func read(
    _ entries: ArraySlice<RecordEntry>, limit: Int, gap: UInt64 = 1024, into buffer: inout [UInt8]
  ) throws(StoreReadError) -> Int {
    var at = entries.startIndex
    let start = buffer.count
    var together = min(limit, 1 << 20)
    while at < entries.endIndex, buffer.count - start < limit {
      let (end, runEnd) = neighbours(entries[at...], gap: gap, limit: together)
      let base = entries[at].position
      var scratch = takeScratch()
      defer { self.scratch = scratch }
      do throws(StoreReadError) {
        try fetch(base, count: Int(runEnd - base), to: &scratch)
      } catch {
        if case .damaged = error, end > at + 1 {
          // A sector in the range is unreadable. Reading the records individually shows which one is affected.
          together = 0
          continue
        }
        if at > entries.startIndex { return at - entries.startIndex }
        throw error
      }
      for i in at..<end where buffer.count - start < limit {
        let offset = Int(entries[i].position - base)
        if let problem = problem(with: entries[i], in: scratch, at: offset) {
          if i > entries.startIndex { return i - entries.startIndex }
          throw problem
        }
        scratch.withUnsafeBytes { raw in
          buffer.append(contentsOf: UnsafeRawBufferPointer(rebasing: raw[offset..<(offset + Int(entries[i].length))]))
        }
        at = i + 1
      }
    }
    return at - entries.startIndex
  }

  /// Finds the leading records that are less than `gap` bytes apart in one chunk, up to about `limit` bytes in total.
  ///
  /// Returns the index of the first entry after this run, and the file offset at which the run ends.
  func neighbours(_ entries: ArraySlice<RecordEntry>, gap: UInt64, limit: Int) -> (end: Int, bytesEnd: UInt64) {
    let first = entries[entries.startIndex]
    var end = entries.startIndex + 1
    var bytesEnd = first.position + UInt64(first.length)
    while end < entries.endIndex, entries[end].position >= bytesEnd, entries[end].position - bytesEnd < gap,
      entries[end].position / UInt64(chunkSize) == first.position / UInt64(chunkSize),
      Int(bytesEnd - first.position) < limit
    {
      bytesEnd = entries[end].position + UInt64(entries[end].length)
      end += 1
    }
    return (end, bytesEnd)
  }

  /// Takes and clears the scratch buffer, which the caller must assign back to `scratch`.
  mutating func takeScratch() -> [UInt8] {
    var bytes: [UInt8] = []
    swap(&bytes, &scratch)
    bytes.removeAll(keepingCapacity: true)
    return bytes
  }
  private func fetch(_ position: UInt64, count: Int, to buffer: inout [UInt8]) throws(StoreReadError) {
    let slot = Int(position / UInt64(chunkSize))
    guard slot < slotSequence.count, slotSequence[slot] != 0 else { throw .gone }
    do throws(StorageBackendError) {
      try backend.append(.log, at: position, count: count, to: &buffer)
    } catch { throw StoreReadError(error) }
  }

  /// Returns nil if the bytes are the intact record that `entry` describes, and the error otherwise.
  private func problem(with entry: RecordEntry, in bytes: [UInt8], at offset: Int) -> StoreReadError? {
    let isBugged = configuration.plantedBug == .tornTailAccepted
    let header = bytes.withUnsafeBytes { try? RecordHeader.decode($0, at: offset, verifying: !isBugged) }
    // Another intact record in this place is corruption too, for example after a misdirected write.
    guard let header, header.lsn == entry.lsn, header.group == entry.group, header.encodedSize == Int(entry.length)
    else { return .damaged }
    return nil
  }
}
