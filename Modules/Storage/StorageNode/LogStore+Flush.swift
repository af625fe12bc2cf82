import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Records that were staged together for the next flush, identified by an increasing ticket number.
struct StagedBatch: Sendable {
  var ticket: UInt64
  /// The offset in the flush block at which the records end.
  var end: Int
}

/// The records of one durable flush block, in the order they were staged.
///
///     var cursor = block.start
///     while let record = block.next(&cursor) { ... store.log.insert(record.header, position: record.position) }
///     store.log.recycle(block)
package struct FlushedBlock: Sendable {
  /// One record of the block.
  package struct Record: Sendable {
    package var header: RecordHeader
    /// The record's offset in the log file, which `insert` needs.
    package var position: UInt64
    /// The ticket that `stage` returned for it.
    package var ticket: UInt64
  }
  /// The position of an iteration with `next`.
  package struct Cursor: Sendable {
    var offset = FlushBlock.headerSize
    var batch = 0
  }

  var bytes: [UInt8]
  var batches: [StagedBatch]
  var end: Int
  /// Offset of the block in the log file.
  var base: UInt64
  /// The sequence numbers of the full chunks whose indexes are written, and become durable with this flush's sync.
  var sealing: [UInt64] = []
  /// Whether the block is durable; if it is not, `next` returns no records.
  package internal(set) var succeeded = false
  /// All batches with tickets up to this one end in this or an earlier block, or were dropped by a failed flush.
  package internal(set) var completedTicket: UInt64
  /// The number of records.
  package internal(set) var count: Int

  /// A cursor before the first record.
  package var start: Cursor { Cursor() }
  /// Returns the next record, or nil at the end.
  package func next(_ cursor: inout Cursor) -> Record? {
    guard succeeded, cursor.offset < end else { return nil }
    let offset = cursor.offset
    // The records were verified before they were staged.
    let header = bytes.withUnsafeBytes { try? RecordHeader.decode($0, at: offset, verifying: false) }
    guard let header else { return nil }
    while cursor.batch < batches.count, batches[cursor.batch].end <= offset { cursor.batch += 1 }
    cursor.offset += header.encodedSize
    return Record(
      header: header, position: base + UInt64(offset),
      ticket: cursor.batch < batches.count ? batches[cursor.batch].ticket : completedTicket + 1)
  }
}

extension LogStore {
  /// The bytes of records that are certain to fit in an empty chunk as one block.
  private var usableInChunk: Int { chunkSize - recordLengthMax - 1024 }
  /// The maximum size of a record, which leaves a margin above what a change to one page can need.
  package var recordLengthMax: Int { Self.recordLengthMax(pageSize: configuration.pageSize) }
  static func recordLengthMax(pageSize: Int) -> Int {
    min(RecordHeader.encodedSizeMax, RecordHeader.encodedSize + 2 * pageSize)
  }
  /// Returns the configured chunk size, raised to hold two records of maximum size and rounded up to 4 KiB.
  static func chunkSize(_ configuration: NodeStoreConfiguration) -> Int {
    let least = 2 * (recordLengthMax(pageSize: configuration.pageSize) + 128) + 4096
    return (max(configuration.chunkSize, least) + 4095) & ~4095
  }

  /// Returns the bytes available for records and their index entries, before the staged records are subtracted.
  private func availableBytes(_ purpose: StagePurpose) -> Int {
    let limit = purpose == .append ? slotsForAppendsNow : slotsMax
    let used = chunks.count + (active == nil ? 0 : 1)
    let inActive = active.map { max(0, chunkSize - $0.used - IndexBlock.size($0.written) - recordLengthMax) } ?? 0
    return max(0, limit - used) * usableInChunk + inActive
  }
  /// The bytes that each record takes in the chunk's index and Bloom filter.
  private static let recordOverhead = RecordEntry.size + 3

  /// The bytes that are staged and not yet part of a flush.
  package var stagedBytes: Int { staging.count - FlushBlock.headerSize }

  /// Copies `count` verified records into the next flush, and returns their ticket.
  ///
  /// The result is nil if the log is full, or if `range` is empty or does not consist of `count` records of valid
  /// length.
  mutating func stage(_ bytes: [UInt8], range: Range<Int>, count: Int, purpose: StagePurpose) -> UInt64? {
    precondition(range.lowerBound >= 0 && range.upperBound <= bytes.count)
    guard count > 0, isWhole(bytes, range, count) else { return nil }
    let inFlight = flight.map { $0.end + $0.count * Self.recordOverhead } ?? 0
    let waiting = staging.count + stagedRecords * Self.recordOverhead + inFlight
    guard waiting + range.count + count * Self.recordOverhead + 1024 <= availableBytes(purpose) else { return nil }
    bytes.withUnsafeBytes { staging.append(contentsOf: UnsafeRawBufferPointer(rebasing: $0[range])) }
    lastTicket += 1
    stagedRecords += count
    batches.append(StagedBatch(ticket: lastTicket, end: staging.count))
    return lastTicket
  }
  /// Returns whether the range consists of exactly `count` records of valid length.
  private func isWhole(_ bytes: [UInt8], _ range: Range<Int>, _ count: Int) -> Bool {
    bytes.withUnsafeBytes { raw in
      var at = range.lowerBound
      for _ in 0..<count {
        guard range.upperBound - at >= RecordHeader.encodedSize else { return false }
        let length = Int(UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: at + 4, as: UInt32.self)))
        guard length >= RecordHeader.encodedSize, length <= recordLengthMax else { return false }
        at += length
      }
      return at == range.upperBound
    }
  }

  /// Whether `beginFlush` has work to do, although it may then find that the log has no free slot.
  var hasFlush: Bool { flight == nil && (hasBlock || hasWrittenChunks || slotRepair.wantsSync) }
  private var hasBlock: Bool { !isBlocked && staging.count > FlushBlock.headerSize }

  /// Returns the operations of the next flush, or nil if a flush is in progress or nothing can be written or synced.
  mutating func beginFlush(knownVDL: LSN) -> [StorageOperation]? {
    guard flight == nil else { return nil }
    let sealing = writtenChunks
    if let operations = beginBlock(knownVDL: knownVDL) {
      flight?.sealing = sealing
      slotRepair.syncBegan()
      return operations
    }
    // There is nothing to write, but the index of a full chunk may have been written and still need a sync.
    return sealing.isEmpty && !slotRepair.wantsSync ? nil : beginSync()
  }
  /// Begins a flush without records.
  mutating func beginSync() -> [StorageOperation] {
    slotRepair.syncBegan()
    flight = FlushedBlock(
      bytes: [], batches: [], end: 0, base: 0, sealing: writtenChunks, completedTicket: completedTicket, count: 0)
    return [.sync(.log)]
  }

  private mutating func beginBlock(knownVDL: LSN) -> [StorageOperation]? {
    guard hasBlock else { return nil }
    if let full = active, fitting().records == 0 {
      noteFull(full)
      closeActive()
    }
    // A cold slot is one that was taken for a bulk load, without preallocated disk space. Its chunk is closed when the
    // load ends, because each small commit to it would have to allocate space.
    if leavesColdSlot || leavesDamagedChunk { closeActive() }
    if active == nil {
      let cold = takeColdSlot()
      guard let slot = cold ?? takeSlot() else {
        isBlocked = true
        return nil
      }
      ensure(slotSequence[Int(slot)] == 0, "a new chunk of the log would overwrite a slot that is in use")
      slotSequence[Int(slot)] = nextSequence
      active = Active(sequence: nextSequence, slot: slot, previousFlushes: lastFlushCount, isCold: cold != nil)
      nextSequence += 1
    }
    guard let active else { return nil }
    let (end, records) = fitting()
    precondition(records > 0, "a record fits in an empty chunk")
    let base = position(of: active.slot) + UInt64(active.used)
    var (bytes, blockBatches) = (staging, batches)
    // Reuse the buffers of an earlier block. The job that wrote that block has released them, so clearing them does not
    // allocate a copy.
    staging = spareBytes
    spareBytes = []
    staging.removeAll(keepingCapacity: true)
    staging.appendZeros(FlushBlock.headerSize)
    batches = spareBatches
    spareBatches = []
    batches.removeAll(keepingCapacity: true)
    if end < bytes.count {
      // The records that do not fit stay staged for the next block.
      staging.append(contentsOf: bytes[end...])
      bytes.removeLast(bytes.count - end)
      for batch in blockBatches where batch.end > end {
        batches.append(StagedBatch(ticket: batch.ticket, end: batch.end - end + FlushBlock.headerSize))
      }
      blockBatches.removeAll { $0.end > end }
      // The ticket of a batch that is split completes with the block that holds its end.
    }
    stagedRecords -= records
    let block = FlushBlock(
      sequence: active.sequence, number: active.flushes, offset: UInt32(active.used),
      recordBytes: UInt32(end - FlushBlock.headerSize), recordCount: UInt32(records), knownVDL: knownVDL,
      previousFlushes: active.previousFlushes)
    ensure(
      active.used + block.size + IndexBlock.size(active.written + records) <= chunkSize,
      "a flush would overwrite the index of its chunk")
    block.store(to: &bytes, identity: identity)
    bytes.appendZeros(block.size - end)
    let completed = blockBatches.last?.ticket ?? completedTicket
    flight = FlushedBlock(
      bytes: bytes, batches: blockBatches, end: end, base: base, completedTicket: completed, count: records)
    return [.write(.log, at: base, bytes), .sync(.log)]
  }

  /// Returns how much of the staged data fits in the active chunk while leaving space for its index.
  private func fitting() -> (end: Int, records: Int) {
    guard let active else { return (0, 0) }
    let availableBytes = chunkSize - active.used
    func fits(_ end: Int, _ records: Int) -> Bool {
      FlushBlock.size(end - FlushBlock.headerSize) + IndexBlock.size(active.written + records) <= availableBytes
    }
    if fits(staging.count, stagedRecords) { return (staging.count, stagedRecords) }
    return staging.withUnsafeBytes { raw in
      var (end, records) = (FlushBlock.headerSize, 0)
      while end < raw.count {
        let length = Int(UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: end + 4, as: UInt32.self)))
        if !fits(end + length, records + 1) { break }
        end += length
        records += 1
      }
      return (end, records)
    }
  }

  /// The number of flush blocks in the newest full or sealed chunk.
  private var lastFlushCount: UInt32 { chunks.last?.flushes ?? 0 }

  /// Marks the active chunk as full.
  mutating func closeActive() {
    ensure(flight == nil, "a chunk of the log was closed during a flush")
    guard let old = active else { return }
    var open = spareIndex ?? OpenIndex()
    spareIndex = nil
    swap(&open, &index)
    let groups = open.summary()
    highest = mergedHighestLSNs(groups)
    let saved = open.savedBytes(pageSize: configuration.pageSize)
    chunks.append(
      Chunk(
        sequence: old.sequence, slot: old.slot, used: old.used, flushes: old.flushes, groups: groups,
        recordCount: open.count, open: open, isCold: old.isCold, savedBytes: saved))
    active = nil
  }

  /// Ends the flush in progress and returns its block; if the flush has failed, the block's records are dropped.
  mutating func endFlush(succeeded: Bool) -> FlushedBlock {
    guard var block = flight else { preconditionFailure("no flush is in progress") }
    flight = nil
    flushesEnded += 1
    slotRepair.syncEnded()
    block.succeeded = succeeded
    ensure(block.completedTicket >= completedTicket, "flushes of the log ended out of order")
    completedTicket = block.completedTicket
    noteSync(covering: block.sealing, succeeded: succeeded)
    if succeeded, block.count > 0 {
      ensure(
        active.map { UInt64($0.slot) * UInt64(chunkSize) + UInt64($0.used) } == block.base,
        "a flush was not written at the end of the log")
      // The log advances only on success. After a failure, the next block gets the same offset and number.
      active?.used += FlushBlock.size(block.end - FlushBlock.headerSize)
      active?.flushes += 1
      active?.written += block.count
      loads.recent = (loads.recent.bytes + block.end, loads.recent.flushes + 1)
    }
    return block
  }

  /// Keeps the buffers of a block for reuse.
  package mutating func recycle(_ block: consuming FlushedBlock) {
    if block.count == 0 || block.bytes.capacity > 8 << 20 { return }  // Do not retain an unusually large buffer.
    spareBytes = block.bytes
    spareBatches = block.batches
  }
}
