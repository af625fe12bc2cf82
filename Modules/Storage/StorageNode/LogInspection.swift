import BorealisCore
import BorealisStorageBackend

// Verifies the parts of the log file from which a start finds the records; compare `LogStore.open`. The values are
// self-contained, so a read job can perform them without holding the node's lock. An I/O error counts as damage, and
// any other error is thrown.

/// Verifies in steps the flush blocks of a chunk that is not sealed, and that the rest of its slot is readable.
struct BlockInspection: Sendable {
  let sequence: UInt64
  private let identity: StoreIdentity
  private let base: UInt64
  private let (used, chunkSize): (Int, Int)
  private let flushes: UInt32
  /// The offset in the chunk and the number of the next block.
  private var (offset, number): (Int, UInt32) = (0, 0)
  private(set) var isDamaged: Bool = false

  var isDone: Bool { isDamaged || offset >= chunkSize }

  init(sequence: UInt64, slot: UInt32, used: Int, flushes: UInt32, of log: borrowing LogStore) {
    (self.sequence, self.used, self.flushes) = (sequence, used, flushes)
    (identity, base, chunkSize) = (log.identity, log.position(of: slot), log.chunkSize)
  }

  /// Reads about `bytes` more.
  mutating func readNext(bytes: Int, from backend: any StorageBackend) throws(StorageBackendError) {
    var window = ReadWindow(backend, .log, base..<(base + UInt64(chunkSize)), bytes: bytes)
    let stop: Int = min(chunkSize, offset + bytes)
    do throws(StorageBackendError) {
      while offset < min(stop, used) {
        guard let block = try intactBlock(&window) else { return isDamaged = true }
        (offset, number) = (offset + block.size, number + 1)
      }
      guard offset >= used else { return }
      isDamaged = number != flushes
      if offset < stop { try window.withBytes(at: base + UInt64(offset), count: stop - offset) { _ in } }
      offset = max(offset, stop)
    } catch {
      guard error.code == .inputOutput else { throw error }
      isDamaged = true
    }
  }

  private func intactBlock(_ window: inout ReadWindow) throws(StorageBackendError) -> FlushBlock? {
    let start: UInt64 = base + UInt64(offset)
    let header = try window.withBytes(at: start, count: FlushBlock.headerSize) {
      try? FlushBlock.decode($0, identity: identity)
    }
    guard let (block, checksum) = header,
      (block.sequence, block.number, Int(block.offset)) == (sequence, number, offset),
      block.size <= used - offset
    else { return nil }
    let found: UInt32 = try window.withBytes(at: start + UInt64(FlushBlock.headerSize), count: Int(block.recordBytes)) {
      CRC32C.checksum($0)
    }
    return found == checksum ? block : nil
  }
}

/// Verifies that a start could read unused slots of the log, and would not take one of them for a chunk.
///
/// A slot in use can become unused at any time, so its first sector is read as well.
struct UnusedSlotInspection: Sendable {
  private let slots: [(slot: UInt32, isUsed: Bool)]
  private let identity: StoreIdentity
  private let (chunkSize, scanWindow): (Int, Int)
  private let lastSealed: UInt64
  /// The first slot that has not been considered.
  private(set) var next: UInt32
  /// The slots that hold a block of a chunk after `lastSealed`, with its number; that is `.max` for an unreadable slot.
  private var findings: [(slot: UInt32, sequence: UInt64)] = []

  /// Selects up to `count` slots from `first` on, or returns nil if there is none.
  init?(from first: UInt32, count: Int, of log: borrowing LogStore, lastSealed: UInt64) {
    var slots: [(slot: UInt32, isUsed: Bool)] = []
    for slot in Int(first)..<max(Int(first), log.slotCount) {
      slots.append((UInt32(slot), log.slotSequence[slot] != 0))
      if slots.count == count { break }
    }
    guard !slots.isEmpty else { return nil }
    (self.slots, self.lastSealed, next) = (slots, lastSealed, first)
    (identity, chunkSize, scanWindow) = (log.identity, log.chunkSize, log.configuration.limits.scanWindowBytes)
  }

  /// Returns the damaged slots, without those that the log has used since the inspection began.
  func damagedSlots(in log: borrowing LogStore, lastSealed: UInt64) -> [UInt32] {
    var damaged: [UInt32] = []
    for (slot, sequence) in findings where log.slotSequence[Int(slot)] == 0 && sequence > lastSealed {
      damaged.append(slot)
    }
    return damaged
  }

  /// Returns the slots that are in use and have an unreadable first sector.
  func unreadableSlots(in log: borrowing LogStore) -> [UInt32] {
    var unreadable: [UInt32] = []
    for (slot, sequence) in findings where log.slotSequence[Int(slot)] != 0 && sequence == .max {
      unreadable.append(slot)
    }
    return unreadable
  }

  /// Reads the first sector of each slot, and stops after a slot that had to be read entirely.
  mutating func read(from backend: any StorageBackend) throws(StorageBackendError) {
    for (slot, isUsed) in slots {
      next = slot + 1
      let base: UInt64 = UInt64(slot) * UInt64(chunkSize)
      do throws(StorageBackendError) {
        var sector: [UInt8] = []
        try backend.append(.log, at: base, count: 512, to: &sector)
        if isUsed { continue }
        if let (block, _) = sector.withUnsafeBytes({ try? FlushBlock.decode($0, identity: identity) }),
          block.offset == 0
        {
          findings.append((slot, block.sequence))
        } else if sector.contains(where: { $0 != 0 }) {
          let scan = try ChunkScan.run(
            backend, base: base, size: chunkSize, sequence: nil, above: lastSealed, identity: identity,
            window: scanWindow, bug: nil
          ) { _, _ in }
          if scan.isFound { findings.append((slot, scan.sequence)) }
          return
        }
      } catch {
        guard error.code == .inputOutput else { throw error }
        findings.append((slot, .max))
      }
    }
  }
}
