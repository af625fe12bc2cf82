import BorealisCore
import BorealisVolume

/// A database's free pages in SQLite's file format: a chain of *trunk* pages, each of which lists free *leaf* pages.
///
/// SQLite ignores the contents of leaf pages, so the volume can discard them.
struct Freelist {
  /// Reads bytes of the file, and returns the highest LSN of the volume pages that hold them.
  typealias Read = (_ offset: UInt64, UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN
  /// The header of a trunk page.
  struct Link {
    /// The next trunk; 0 at the end.
    var next: UInt32
    var leaves: Int
    var lsn: LSN
  }
  private static let headerBytes = 100

  /// The database's page size in bytes.
  let pageSize: Int
  /// The page number of the first trunk, or 0 if no page is free.
  let first: UInt32
  /// The number of free pages, including trunks.
  let count: UInt32
  private let pageCount: UInt64

  /// Reads the header of a file of `size` bytes, or returns nil if it is not a database.
  init?(size: UInt64, _ read: Read) throws(VolumeError) {
    guard size >= UInt64(Freelist.headerBytes) else { return nil }
    let header = try Freelist.bytes(at: 0, count: Freelist.headerBytes, read).bytes
    let stored = Int(header[16]) << 8 | Int(header[17])
    pageSize = stored == 1 ? 65536 : stored
    guard header.starts(with: "SQLite format 3\0".utf8), pageSize >= 512, pageSize.nonzeroBitCount == 1 else {
      return nil
    }
    (first, count) = (Freelist.number(header, at: 32), Freelist.number(header, at: 36))
    pageCount = size / UInt64(pageSize)
  }

  /// Reads the header of a trunk, or returns nil if it is malformed.
  func link(_ page: UInt32, _ read: Read) throws(VolumeError) -> Link? {
    guard isInside(page) else { return nil }
    let (bytes, lsn) = try Freelist.bytes(at: offset(of: page), count: 8, read)
    let count = Int(Freelist.number(bytes, at: 4))
    return count <= pageSize / 4 - 2 ? Link(next: Freelist.number(bytes, at: 0), leaves: count, lsn: lsn) : nil
  }
  /// Returns the volume pages that contain only leaves of `trunk`, or nil if the trunk is malformed.
  func leafPages(
    of trunk: UInt32, _ link: Link, volumePageSize size: Int, _ read: Read
  ) throws(VolumeError) -> [Range<UInt64>]? {
    let list = try Freelist.bytes(at: offset(of: trunk) + 8, count: 4 * link.leaves, read).bytes
    let leaves = (0..<link.leaves).map { Freelist.number(list, at: 4 * $0) }
    guard leaves.allSatisfy(isInside) else { return nil }
    var ranges: [Range<UInt64>] = []
    for start in leaves.sorted().map(offset) {
      let from = ranges.last?.upperBound == start ? ranges.removeLast().lowerBound : start
      ranges.append(from..<(start + UInt64(pageSize)))
    }
    return ranges.compactMap { bytes in
      let (first, end) = ((bytes.lowerBound + UInt64(size) - 1) / UInt64(size), bytes.upperBound / UInt64(size))
      return first < end ? first..<end : nil
    }
  }

  private func isInside(_ page: UInt32) -> Bool { page >= 2 && UInt64(page) <= pageCount }
  private func offset(of page: UInt32) -> UInt64 { UInt64(page - 1) * UInt64(pageSize) }
  private static func number(_ bytes: [UInt8], at offset: Int) -> UInt32 {
    bytes.withUnsafeBytes { UInt32(bigEndian: $0.loadUnaligned(fromByteOffset: offset, as: UInt32.self)) }
  }
  private static func bytes(
    at offset: UInt64, count: Int, _ read: Read
  ) throws(VolumeError) -> (bytes: [UInt8], lsn: LSN) {
    var bytes = [UInt8](repeating: 0, count: count)
    let lsn = try bytes.withUnsafeMutableBufferPointer { buffer throws(VolumeError) in
      try read(offset, UnsafeMutableRawBufferPointer(buffer))
    }
    return (bytes, lsn)
  }
}
