import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Scans the flush blocks of one log chunk, at node startup or when the index of a sealed chunk is corrupt.
///
/// A block is written only after the previous block is durable. An invalid block is therefore corrupt if a valid header
/// of this chunk follows it, and otherwise counts as a torn write. Other data cannot be mistaken for a block, because
/// each header contains the chunk's sequence number and its own offset. A header from an earlier use of the slot has
/// the wrong sequence number, and a copy of a block inside a page image has the wrong offset.
struct ChunkScan {
  struct Result {
    /// The offset in the chunk at which the blocks end, including corrupt blocks but excluding a torn write.
    var used = 0
    /// The number of blocks before `used`, including corrupt ones.
    var flushes: UInt32 = 0
    /// The number of those blocks that are intact.
    var intactBlocks: Int = 0
    /// The number of records in those blocks, according to their headers.
    var written = 0
    /// The byte ranges of the chunk that are corrupt, excluding a torn last block.
    var damaged: [Range<Int>] = []
    /// Whether the last block was only partly written.
    var isTorn = false
    /// The highest VDL that the node has recorded in the header of a valid block.
    var knownVDL = LSN.zero
    /// The number of blocks in the previous chunk, according to this chunk's headers.
    var previousFlushes: UInt32 = 0
    /// Whether any header of the chunk was found.
    var isFound = false
    var sequence: UInt64 = 0
    /// The offset of the first sector that was skipped, and the error of its read.
    var firstBadSector: (offset: Int, error: StorageBackendError)?
  }

  private let backend: any StorageBackend
  private let base: UInt64
  private let size: Int
  private let identity: StoreIdentity
  /// The number of bytes that are read at once.
  private let window: Int
  private var buffer: [UInt8] = []
  private var bufferStart = 0
  /// The number of failed sectors after which a failed window is lost as a whole, or nil if failures are thrown.
  private var badSectorsLeft: Int?
  private var firstBadSector: (offset: Int, error: StorageBackendError)?
  /// Limits the duration of a scan, because a device can take seconds to report each bad sector.
  private static let badSectorsMax: Int = 1024

  /// Scans `size` bytes at `base`, and calls `visit` with each record and its position in the log file.
  ///
  /// Only blocks with the given `sequence` are accepted. If `sequence` is nil, the scan adopts the first sequence
  /// number above `floor` that it finds in a header. With `skipsBadSectors`, unreadable sectors count as corrupt.
  static func run(
    _ backend: any StorageBackend, base: UInt64, size: Int, sequence: UInt64?, above floor: UInt64 = 0,
    identity: StoreIdentity, window: Int, skipsBadSectors: Bool = false, bug: PlantedBug?,
    visit: (RecordHeader, UInt64) -> Void
  ) throws(StorageBackendError) -> Result {
    var scan = ChunkScan(backend: backend, base: base, size: size, identity: identity, window: window)
    scan.badSectorsLeft = skipsBadSectors ? Self.badSectorsMax : nil
    var result: Result = try scan.run(sequence, above: floor, bug: bug, visit)
    result.firstBadSector = scan.firstBadSector
    if let (offset, _) = scan.firstBadSector, offset > 0 {
      // The first sector was readable. If it no longer is, the file is failing, which proves nothing about its sectors.
      var sector: [UInt8] = []
      try backend.append(.log, at: base, count: 512, to: &sector)
    }
    return result
  }

  private init(backend: any StorageBackend, base: UInt64, size: Int, identity: StoreIdentity, window: Int) {
    self.backend = backend
    self.base = base
    self.size = size
    self.identity = identity
    self.window = window
  }

  /// Calls `body` with up to `count` bytes at `offset` of the chunk; the next call may replace them in `buffer`.
  private mutating func withBytes<Value>(
    _ offset: Int, _ count: Int, _ body: (UnsafeRawBufferPointer) -> Value
  ) throws(StorageBackendError) -> Value {
    let end = min(size, offset + count)
    if offset < bufferStart || end > bufferStart + buffer.count {
      bufferStart = offset
      buffer.removeAll(keepingCapacity: true)
      try fill(count: min(size - offset, max(count, window)))
    }
    let range: Range<Int> = (offset - bufferStart)..<(end - bufferStart)
    return buffer.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[range])) }
  }
  /// Reads `count` bytes at `bufferStart`, with zeros in place of the bad sectors that may be skipped.
  private mutating func fill(count: Int) throws(StorageBackendError) {
    let start: UInt64 = base + UInt64(bufferStart)
    do throws(StorageBackendError) { return try backend.append(.log, at: start, count: count, to: &buffer) } catch {
      guard error.code == .inputOutput, badSectorsLeft != nil else { throw error }
    }
    while buffer.count < count, badSectorsLeft != 0 {
      let at: UInt64 = start + UInt64(buffer.count)
      let length: Int = min(count - buffer.count, 512 - Int(at % 512))
      do throws(StorageBackendError) { try backend.append(.log, at: at, count: length, to: &buffer) } catch {
        guard error.code == .inputOutput else { throw error }
        let offset: Int = bufferStart + buffer.count
        if offset < firstBadSector?.offset ?? .max { firstBadSector = (offset, error) }
        buffer.appendZeros(length)
        badSectorsLeft? -= 1
      }
    }
    buffer.appendZeros(count - buffer.count)
    // This throws if the whole device is failing, which proves nothing about its sectors.
    _ = try NodeJournal.headers(backend)
  }
  private mutating func withRecords<Value>(
    _ offset: Int, _ block: FlushBlock, _ body: (UnsafeRawBufferPointer) -> Value
  ) throws(StorageBackendError) -> Value {
    try withBytes(offset + FlushBlock.headerSize, Int(block.recordBytes), body)
  }

  private mutating func header(at offset: Int) throws(StorageBackendError) -> (FlushBlock, UInt32)? {
    let identity = identity
    let found = try withBytes(offset, FlushBlock.headerSize) { try? FlushBlock.decode($0, identity: identity) }
    guard let found, Int(found.0.offset) == offset, Int(found.0.recordBytes) <= size - offset - FlushBlock.headerSize
    else { return nil }
    return found
  }

  private mutating func run(
    _ wanted: UInt64?, above floor: UInt64, bug: PlantedBug?, _ visit: (RecordHeader, UInt64) -> Void
  ) throws(StorageBackendError) -> Result {
    var result = Result()
    result.sequence = wanted ?? 0
    var offset = 0
    var invalidFrom: Int?
    // These blocks have a valid header but a bad records checksum. Their intact records are salvaged once a later block
    // proves that they are not a torn write.
    var suspects: [(offset: Int, block: FlushBlock)] = []
    while size - offset >= FlushBlock.headerSize {
      guard let (block, checksum) = try header(at: offset), isOurs(block, wanted, floor, &result) else {
        invalidFrom = invalidFrom ?? offset
        offset += 512
        continue
      }
      guard try withRecords(offset, block, { CRC32C.checksum($0) }) == checksum else {
        suspects.append((offset, block))
        invalidFrom = invalidFrom ?? offset
        offset += block.size
        continue
      }
      let windowStart: Int = bufferStart
      if let start = invalidFrom {
        result.damaged.append(start..<offset)
        for suspect in suspects {
          try salvage(suspect.offset, suspect.block, visit)
          result.written += Int(suspect.block.recordCount)
        }
        suspects.removeAll()
        invalidFrom = nil
      }
      try forEachRecord(offset, block, shift: bug == .indexAtWrongPositions ? bufferStart - windowStart : 0, visit)
      accept(block, offset, &result)
      offset += block.size
    }
    if let last = suspects.popLast() {
      result.isTorn = true
      if let start = invalidFrom, start < last.offset {
        // The last block is torn, but its valid header proves that the blocks before it were durable.
        result.damaged.append(start..<last.offset)
        for suspect in suspects {
          try salvage(suspect.offset, suspect.block, visit)
          result.written += Int(suspect.block.recordCount)
        }
        (result.used, result.flushes) = (last.offset, last.block.number)
      }
      if bug == .tornTailAccepted {
        try forEachRecord(last.offset, last.block, visit)
        accept(last.block, last.offset, &result)
      }
    }
    return result
  }

  private func isOurs(_ block: FlushBlock, _ wanted: UInt64?, _ floor: UInt64, _ result: inout Result) -> Bool {
    if let wanted, block.sequence != wanted { return false }
    if block.sequence <= floor { return false }
    if result.isFound, block.sequence != result.sequence { return false }
    if block.number < result.flushes { return false }
    if !result.isFound {
      result.isFound = true
      result.sequence = block.sequence
      result.previousFlushes = block.previousFlushes
    }
    return true
  }
  private func accept(_ block: FlushBlock, _ offset: Int, _ result: inout Result) {
    result.used = min(size, offset + block.size)
    result.flushes = block.number + 1
    result.intactBlocks += 1
    result.written += Int(block.recordCount)
    result.knownVDL = max(result.knownVDL, block.knownVDL)
  }

  /// Visits the records of a block without verifying their checksums; only a planted bug passes a `shift`.
  private mutating func forEachRecord(
    _ offset: Int, _ block: FlushBlock, shift: Int = 0, _ visit: (RecordHeader, UInt64) -> Void
  ) throws(StorageBackendError) {
    let start: UInt64 = base + UInt64(offset + FlushBlock.headerSize)
    try withRecords(offset + shift, block) { part in
      var at = 0
      while at < part.count, let header = try? RecordHeader.decode(part, at: at, verifying: false) {
        visit(header, start + UInt64(at))
        at += header.encodedSize
      }
    }
  }

  /// Visits those records of a corrupt block that have a valid checksum.
  private mutating func salvage(
    _ offset: Int, _ block: FlushBlock, _ visit: (RecordHeader, UInt64) -> Void
  ) throws(StorageBackendError) {
    let start: UInt64 = base + UInt64(offset + FlushBlock.headerSize)
    try withRecords(offset, block) { part in
      var at = 0
      while part.count - at >= RecordHeader.encodedSize {
        if let header = try? RecordHeader.decode(part, at: at) {
          visit(header, start + UInt64(at))
          at += header.encodedSize
        } else {
          // Skip the corrupt record by its length field. A corrupt length yields no false record, because the bytes at
          // the wrong position then fail their checksum too.
          let length = Int(UInt32(littleEndian: part.loadUnaligned(fromByteOffset: at + 4, as: UInt32.self)))
          guard length >= RecordHeader.encodedSize, length <= part.count - at else { return }
          at += length
        }
      }
    }
  }
}
