import BorealisCore
import BorealisStorageBackend

/// Finds the slots of a log's unsealed chunks at startup, which the journal does not list.
///
/// The first sector of a slot normally identifies its chunk. After a lost or misdirected write, that sector can still
/// be blank or belong to a retired chunk, and would hide all later blocks. The beginnings of the other slots are
/// therefore searched too, and all of their bytes if a chunk is known to be missing.
struct ChunkSearch {
  struct Found {
    let sequence: UInt64
    let slot: UInt32
    /// The number of blocks in the previous chunk.
    let previousFlushes: UInt32
  }
  /// The most bytes that are searched at the beginning of one slot that seems unused, and of all of them together.
  private static let searchedBytes: (slot: Int, total: Int) = (1 << 20, 8 << 20)

  private let backend: any StorageBackend
  private let identity: StoreIdentity
  private let chunkSize: Int
  private let window: Int
  /// The chunks in ascending order.
  private var found: [Found] = []
  /// The slots that begin with zeros.
  private(set) var blank: [UInt32] = []

  /// Finds the chunks above the sequence number `floor`; the journal proves that the chunk `expected` was written.
  init(_ log: borrowing LogStore, above floor: UInt64, expecting expected: UInt64) throws(StorageBackendError) {
    (backend, identity, chunkSize) = (log.backend, log.identity, log.chunkSize)
    window = log.configuration.limits.scanWindowBytes
    var (retired, suspicious): ([UInt32], [UInt32]) = ([], [])
    for slot in 0..<UInt32(log.slotCount) where log.slotSequence[Int(slot)] == 0 {
      var sector: [UInt8] = []
      try backend.append(.log, at: log.position(of: slot), count: 512, to: &sector)
      let identity: StoreIdentity = identity
      guard let (block, _) = sector.withUnsafeBytes({ try? FlushBlock.decode($0, identity: identity) }),
        block.offset == 0
      else {
        if sector.allSatisfy({ $0 == 0 }) { blank.append(slot) } else { suspicious.append(slot) }
        continue
      }
      if block.sequence > floor {
        try add(Found(sequence: block.sequence, slot: slot, previousFlushes: block.previousFlushes))
      } else {
        retired.append(slot)
      }
    }
    // A first sector that is neither a header nor zeros may be a corrupt header. A bad sector could then hide the only
    // evidence of acknowledged records, and its error may be temporary.
    for slot in suspicious {
      let result: ChunkScan.Result = try search(slot, bytes: chunkSize, above: floor)
      if !result.isFound, let (_, error) = result.firstBadSector { throw error }
    }
    // Chunks are numbered consecutively.
    let isChunkMissing: Bool = max(found.last?.sequence ?? 0, expected, floor) - floor != UInt64(found.count)
    let share: Int = min(Self.searchedBytes.slot, Self.searchedBytes.total / max(1, blank.count + retired.count))
    for slot in blank + retired {
      let bytes: Int = isChunkMissing ? chunkSize : min(chunkSize, share & ~511)
      _ = try search(slot, bytes: bytes, above: floor)
    }
  }

  /// Returns the first chunk above a sequence number.
  func chunk(after sequence: UInt64) -> Found? { found.first { $0.sequence > sequence } }

  private mutating func search(_ slot: UInt32, bytes: Int, above floor: UInt64)
    throws(StorageBackendError) -> ChunkScan.Result
  {
    let result: ChunkScan.Result = try scan(slot, bytes: bytes, sequence: nil, above: floor)
    // The first sector has just been read. If that is no longer possible, the whole file is failing.
    if case (0, let error)? = result.firstBadSector { throw error }
    if result.isFound { try add(Found(sequence: result.sequence, slot: slot, previousFlushes: result.previousFlushes)) }
    return result
  }
  /// Adds a chunk; if a misdirected write has spread it over two slots, the one with more of its blocks counts.
  private mutating func add(_ chunk: Found) throws(StorageBackendError) {
    let at: Int = found.firstIndex { $0.sequence >= chunk.sequence } ?? found.count
    guard at < found.count, found[at].sequence == chunk.sequence else { return found.insert(chunk, at: at) }
    let old: ChunkScan.Result = try scan(found[at].slot, bytes: chunkSize, sequence: chunk.sequence, above: 0)
    let new: ChunkScan.Result = try scan(chunk.slot, bytes: chunkSize, sequence: chunk.sequence, above: 0)
    if (new.intactBlocks, new.flushes) > (old.intactBlocks, old.flushes) { found[at] = chunk }
  }

  /// Skips bad sectors, because one in space that is almost certainly unused must not cost the whole node.
  private func scan(_ slot: UInt32, bytes: Int, sequence: UInt64?, above floor: UInt64)
    throws(StorageBackendError)
    -> ChunkScan.Result
  {
    try ChunkScan.run(
      backend, base: UInt64(slot) * UInt64(chunkSize), size: bytes, sequence: sequence, above: floor,
      identity: identity, window: window, skipsBadSectors: true, bug: nil
    ) { _, _ in }
  }
}
