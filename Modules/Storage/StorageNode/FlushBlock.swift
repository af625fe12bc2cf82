import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// The header of a flush block, which is the unit that one flush appends to the log.
///
/// `Modules/Storage/Formats-Node.md` specifies the layout.
struct FlushBlock: Hashable, Sendable {
  static let magic: UInt32 = 0x4246_4C42  // "BLFB"
  static let version: UInt16 = 1
  static let headerSize = 64

  /// The sequence number of the chunk; blocks left by an earlier use of its slot have a lower one.
  var sequence: UInt64
  /// The number of the block in its chunk, starting at 0.
  var number: UInt32
  /// The offset of the block in its chunk.
  ///
  /// A page image may contain bytes that look like a block. To reject such bytes, a header is accepted only if this
  /// field equals the offset at which the header was found.
  var offset: UInt32
  /// The total size of the records that follow the header.
  var recordBytes: UInt32
  var recordCount: UInt32
  /// The highest VDL that the node knew when it wrote the block.
  var knownVDL: LSN
  /// The number of blocks in the previous chunk.
  ///
  /// Without it, corrupt blocks at the end of that chunk could not be distinguished from space that was never written.
  var previousFlushes: UInt32

  /// Returns the size of a block with `recordBytes` bytes of records, rounded up to whole sectors.
  static func size(_ recordBytes: Int) -> Int { (headerSize + recordBytes + 511) & ~511 }
  var size: Int { Self.size(Int(recordBytes)) }

  /// Writes the header to the first 64 bytes of `bytes`, which must already contain the records after them.
  func store(to bytes: inout [UInt8], identity: StoreIdentity) {
    bytes.withUnsafeMutableBytes { raw in
      func put<T: FixedWidthInteger>(_ value: T, _ at: Int) {
        raw.storeBytes(of: value.littleEndian, toByteOffset: at, as: T.self)
      }
      put(Self.magic, 0)
      put(Self.version, 4)
      put(UInt16(0), 6)
      put(sequence, 8)
      put(number, 16)
      put(offset, 20)
      put(recordBytes, 24)
      put(recordCount, 28)
      put(knownVDL.value, 32)
      put(identity.volume.value, 40)
      put(identity.node.value, 48)
      put(previousFlushes, 52)
      let records = UnsafeRawBufferPointer(rebasing: raw[Self.headerSize..<(Self.headerSize + Int(recordBytes))])
      put(CRC32C.checksum(records), 56)
      put(CRC32C.checksum(UnsafeRawBufferPointer(rebasing: raw[0..<60])), 60)
    }
  }

  /// Decodes and verifies a header, and returns it with the expected checksum of the records.
  static func decode(
    _ bytes: UnsafeRawBufferPointer, identity: StoreIdentity
  ) throws(DecodeError) -> (FlushBlock, recordsChecksum: UInt32) {
    var r = ByteReader(bytes, structure: "flushBlock")
    guard try r.u32() == magic else { throw DecodeError(.badMagic, "flushBlock") }
    guard bytes.count >= headerSize else { throw DecodeError(.truncated, "flushBlock") }
    guard
      CRC32C.checksum(UnsafeRawBufferPointer(rebasing: bytes[0..<60]))
        == UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 60, as: UInt32.self))
    else { throw DecodeError(.checksumMismatch, "flushBlock") }
    guard try r.u16() == version else { throw DecodeError(.unsupportedVersion, "flushBlock", offset: 4) }
    _ = try r.u16()
    let (sequence, number, offset) = (try r.u64(), try r.u32(), try r.u32())
    let (recordBytes, recordCount, vdl) = (try r.u32(), try r.u32(), try r.lsn())
    guard try r.u64() == identity.volume.value, try r.u32() == identity.node.value,
      UInt64(recordCount) * UInt64(RecordHeader.encodedSize) <= UInt64(recordBytes)
    else { throw DecodeError(.invalidField, "flushBlock", offset: 24) }
    let previous = try r.u32()
    let block = FlushBlock(
      sequence: sequence, number: number, offset: offset, recordBytes: recordBytes, recordCount: recordCount,
      knownVDL: vdl, previousFlushes: previous)
    return (block, try r.u32())
  }
}

extension StorageBackend {
  /// Appends `count` bytes of the file to `buffer`; on failure nothing is appended.
  func append(
    _ file: StorageFile, at offset: UInt64, count: Int, to buffer: inout [UInt8]
  ) throws(StorageBackendError) {
    var failure: StorageBackendError?
    withUnsafeTemporaryAllocation(byteCount: count, alignment: 8) { raw in
      do throws(StorageBackendError) {
        try read(file, at: offset, into: raw)
        buffer.append(contentsOf: UnsafeRawBufferPointer(raw))
      } catch { failure = error }
    }
    if let failure { throw failure }
  }
}

extension [UInt8] {
  /// Appends zeros; unlike `repeatElement`, this is also fast in debug builds.
  mutating func appendZeros(_ count: Int) {
    withUnsafeTemporaryAllocation(byteCount: count, alignment: 8) { raw in
      raw.initializeMemory(as: UInt8.self, repeating: 0)
      append(contentsOf: UnsafeRawBufferPointer(raw))
    }
  }
}
