import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Reads a node's log without the node's code, as the reference for what a start and an export must find.
extension SimulatedDevice {
  /// A record in a flush block without damage.
  struct IntactRecord {
    let header: RecordHeader
    /// The sequence number of its chunk.
    let chunk: UInt64
    let slot: Int
  }

  /// Returns the records of all intact flush blocks in the log file, including those of retired chunks.
  ///
  /// `Modules/Storage/Formats-Node.md` specifies the layout of a block.
  func intactRecords(chunkSize: Int) -> [IntactRecord] {
    var records: [IntactRecord] = []
    stored(0..<length(of: .log), of: .log).withUnsafeBytes { raw in
      func number(_ at: Int) -> UInt32 { UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: at, as: UInt32.self)) }
      func checksum(_ range: Range<Int>) -> UInt32 { CRC32C.checksum(UnsafeRawBufferPointer(rebasing: raw[range])) }
      for start in stride(from: 0, to: raw.count - 63, by: Int(Self.sectorSize)) where number(start) == 0x4246_4C42 {
        let end: Int = start + 64 + Int(number(start + 24))
        guard checksum(start..<(start + 60)) == number(start + 60), Int(number(start + 20)) == start % chunkSize,
          end <= raw.count, checksum((start + 64)..<end) == number(start + 56),
          Self.sectors(UInt64(start)..<UInt64(end), of: .log).allSatisfy({ damage[$0] == nil })
        else { continue }
        var at: Int = start + 64
        while at < end, let header = try? RecordHeader.decode(raw, at: at) {
          records.append(IntactRecord(header: header, chunk: UInt64(number(start + 8)), slot: start / chunkSize))
          at += header.encodedSize
        }
      }
    }
    return records
  }

  /// Returns the header of the intact record at a position of the log file, or nil if there is none.
  func record(at position: UInt64, length: Int) -> RecordHeader? {
    stored(position..<(position + UInt64(length)), of: .log).withUnsafeBytes { try? RecordHeader.decode($0) }
  }
}
