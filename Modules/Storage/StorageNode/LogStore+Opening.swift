import BorealisCore
import BorealisStorageBackend
import BorealisWire

extension LogStore {
  /// Finds the log's chunks at startup: sealed ones from the journal, and others from the first sector of each slot.
  ///
  /// Only unsealed chunks are scanned. Corruption in such a chunk is therefore detected at every startup, but no longer
  /// once it is sealed. The node journals the state of the segments before it seals a chunk, so that an SCL that was
  /// lowered because of the corruption is not forgotten.
  mutating func open(_ state: JournalState, _ kept: KeptChunks, report: inout OpeningReport) throws(StorageBackendError)
  {
    truncation = state.truncation
    let fileSize = try backend.size(of: .log).value
    slotCount = Int(clamping: (fileSize + UInt64(chunkSize) - 1) / UInt64(chunkSize))
    for sealed in state.chunks { slotCount = max(slotCount, Int(sealed.slot) + 1) }
    slotCount = max(slotCount, kept.slotCount)
    reservedSlots = Int(clamping: fileSize / UInt64(chunkSize))
    slotSequence = [UInt64](repeating: 0, count: slotCount)
    for sealed in state.chunks {
      slotSequence[Int(sealed.slot)] = sealed.sequence
      highest = mergedHighestLSNs(sealed.groups)
      chunks.append(
        Chunk(
          sequence: sealed.sequence, slot: sealed.slot, used: Int(sealed.usedBytes), flushes: sealed.flushCount,
          groups: sealed.groups, recordCount: Int(sealed.recordCount),
          isCold: isBulkLoad(
            used: Int(sealed.usedBytes), flushes: sealed.flushCount, records: Int(sealed.recordCount))))
    }
    for slot in 0..<UInt32(kept.slotCount) where kept.bytes(in: slot) > 0 && slotSequence[Int(slot)] == 0 {
      if configuration.plantedBug != .forgetKeptChunks { keep(slot) }
    }
    // The log was durable up to the end that the journal records. A block that is missing before that end is therefore
    // reported as corruption, and not treated as a write that a crash has torn.
    let stated = state.segments.map(\.logEnd).max() ?? LogEnd()
    let search: ChunkSearch = try ChunkSearch(self, above: state.lastSealed, expecting: stated.chunk)
    var previous: UInt64 = state.lastSealed
    func reportMissing(below next: UInt64) {
      for sequence in (previous + 1)..<max(previous + 1, next) {
        report.damagedLog.append(DamagedRange(chunk: sequence, range: 0..<0))
      }
    }
    while let candidate = search.chunk(after: previous) {
      reportMissing(below: candidate.sequence)
      previous = candidate.sequence
      slotSequence[Int(candidate.slot)] = candidate.sequence
      var scanned = try scan(candidate.slot, candidate.sequence, into: &report)
      let next: ChunkSearch.Found? = search.chunk(after: previous)
      let isLast = next == nil
      // The headers of the next chunk record how many blocks this one had.
      var blocks: UInt32 = next?.sequence == previous + 1 ? next?.previousFlushes ?? 0 : 0
      if stated.chunk == candidate.sequence { blocks = max(blocks, stated.blocks) }
      let isCut = blocks > scanned.flushes
      if isCut {
        report.damagedLog.append(
          DamagedRange(chunk: candidate.sequence, range: fileRange(candidate.slot, scanned.used, chunkSize)))
        scanned.flushes = blocks
      } else if isLast, scanned.isTorn {
        report.cutTornTail = true
      }
      active = Active(
        sequence: candidate.sequence, slot: candidate.slot, used: scanned.used, flushes: scanned.flushes,
        written: max(scanned.written, index.count), previousFlushes: scanned.previousFlushes)
      report.scannedRecords += index.count
      // A chunk that has lost blocks at its end accepts no further blocks. A new block would otherwise take the
      // position of a lost one, and the next startup would not detect the loss.
      let isWhole = isLast && !isCut && candidate.sequence >= stated.chunk
      if !isWhole || scanned.used + IndexBlock.size(max(scanned.written, index.count)) > chunkSize { closeActive() }
    }
    nextSequence = max(previous, stated.chunk) + 1
    reportMissing(below: nextSequence)
    sortUnused(blank: search.blank)
    recountAfterOpening()
  }

  /// Divides the unused slots into holes (`hollow`), free slots for new chunks, and surplus slots (`vacated`).
  ///
  /// A slot that begins with zeros is assumed to be a hole in the file, without allocated disk space. The file's last
  /// slot is an exception, because it is preallocated.
  private mutating func sortUnused(blank: [UInt32]) {
    loads.hollow = blank.reversed().filter { slotSequence[Int($0)] == 0 && Int($0) < slotCount - 1 }
    let hollow = Set(loads.hollow)
    let unused = (0..<UInt32(slotCount)).filter { slotSequence[Int($0)] == 0 && !hollow.contains($0) }
    // The file can have more slots than the log's limit, because kept chunks and packs also occupy slots. The unused
    // slots that the log does not need go to `vacated`, so that their disk space is released.
    let needed = max(0, slotsMax - chunks.count - (active == nil ? 0 : 1))
    (freeSlots, loads.vacated) = (unused.prefix(needed).reversed(), Array(unused.dropFirst(needed)))
  }

  private func fileRange(_ slot: UInt32, _ from: Int, _ to: Int) -> Range<UInt64> {
    let base = UInt64(slot) * UInt64(chunkSize)
    return (base + UInt64(from))..<(base + UInt64(to))
  }

  /// Scans one chunk into the (empty) active index.
  private mutating func scan(
    _ slot: UInt32, _ sequence: UInt64, into report: inout OpeningReport
  ) throws(StorageBackendError) -> ChunkScan.Result {
    // The index is built in a local variable so that the closure does not capture `self`.
    var filled = spareIndex ?? OpenIndex()
    spareIndex = nil
    // The node counts the changes of each page to decide which pages get versions ahead of read points. The counts
    // exist only in memory, so the scan restores them.
    var changed: [PageStore.Key] = []
    let busyMask = busyMask
    let result = try ChunkScan.run(
      backend, base: UInt64(slot) * UInt64(chunkSize), size: chunkSize, sequence: sequence, identity: identity,
      window: configuration.limits.scanWindowBytes, skipsBadSectors: true, bug: configuration.plantedBug
    ) { header, position in
      guard filled.insert(RecordEntry(header, position: position)), filled.lastDepth & busyMask == 0 else { return }
      changed.append(PageStore.Key(group: header.group, page: header.page))
    }
    // A reused slot can have bad sectors in its unused space. They are harmless if the place of the next block could be
    // read, and has none. Any other bad sector may hide acknowledged records, and the error may be temporary.
    if let (offset, error) = result.firstBadSector, offset <= result.used || result.isTorn { throw error }
    index = filled
    for page in changed { countChanges(page) }
    report.knownVDL = max(report.knownVDL, result.knownVDL)
    for range in result.damaged {
      report.damagedLog.append(
        DamagedRange(chunk: sequence, range: fileRange(slot, range.lowerBound, range.upperBound)))
    }
    return result
  }
}
