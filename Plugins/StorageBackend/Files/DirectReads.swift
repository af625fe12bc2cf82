import BorealisSystem

/// Reads a file from its device, although the page cache may have a copy that differs.
///
/// It uses O_DIRECT, which neither fills the page cache nor evicts anything from it. If the file system rejects that,
/// the range is evicted and then read normally.
struct DirectReads: Sendable {
  /// The alignment of offsets, lengths and buffers, which suits both common sector sizes.
  private static let alignment: UInt64 = 4096
  /// The alignment of an evicted range; the kernel keeps a large folio that lies only partly in the range.
  private static let evictionAlignment: UInt64 = 2 << 20

  private let cached: Descriptor
  private let direct: Descriptor?

  /// Opens `path` a second time; `cached` is its ordinary descriptor, which the caller closes.
  init(_ path: String?, cached: Descriptor) {
    self.cached = cached
    guard let path, let flag = DirectWrites.directFlag else {
      direct = nil
      return
    }
    direct = try? Descriptor.open(path, flags: O_RDONLY | flag)
  }
  func close() { direct?.close() }

  /// Fills `buffer`, with zeros from the end of the file on.
  func read(at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(SystemFailure) {
    guard !buffer.isEmpty else { return }
    if let direct {
      do throws(SystemFailure) { return try read(direct, at: offset, into: buffer) } catch {
        guard error.number == EINVAL || error.number == EOPNOTSUPP else { throw error }
      }
    }
    #if os(Linux)
      let range: Range<UInt64> = Self.widened(offset, buffer.count, to: Self.evictionAlignment)
      _ = posix_fadvise(cached.number, off_t(range.lowerBound), off_t(range.count), Int32(POSIX_FADV_DONTNEED))
    #endif
    try cached.read(at: offset, into: buffer)
  }

  private func read(
    _ direct: Descriptor, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(SystemFailure) {
    let range: Range<UInt64> = Self.widened(offset, buffer.count, to: Self.alignment)
    let aligned = UnsafeMutableRawBufferPointer.allocate(byteCount: range.count, alignment: Int(Self.alignment))
    defer { aligned.deallocate() }
    var count: Int = 0
    // An unaligned count means the end of the file, at which a further direct read would be rejected.
    while count < aligned.count, count % Int(Self.alignment) == 0 {
      let rest = UnsafeMutableRawBufferPointer(rebasing: aligned[count...])
      let more: Int = try retrying {
        pread(direct.number, rest.baseAddress, rest.count, off_t(range.lowerBound) + off_t(count))
      }
      if more == 0 { break }
      count += more
    }
    let start: Int = Int(offset - range.lowerBound)
    let found: Int = max(0, min(buffer.count, count - start))
    buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: aligned[start..<(start + found)]))
    UnsafeMutableRawBufferPointer(rebasing: buffer[found...]).initializeMemory(as: UInt8.self, repeating: 0)
  }

  private static func widened(_ offset: UInt64, _ count: Int, to alignment: UInt64) -> Range<UInt64> {
    (offset / alignment * alignment)..<((offset + UInt64(count) + alignment - 1) / alignment * alignment)
  }
}
