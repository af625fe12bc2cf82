import BorealisStorageBackend

/// Serves many small reads of a file's range from few large ones.
struct ReadWindow {
  private let backend: any StorageBackend
  private let file: StorageFile
  private let range: Range<UInt64>
  private let bytes: Int
  private var buffer: [UInt8] = []
  private var start: UInt64 = 0

  /// Creates a window that reads `bytes` at once, and nothing outside `range`.
  init(_ backend: any StorageBackend, _ file: StorageFile, _ range: Range<UInt64>, bytes: Int) {
    (self.backend, self.file, self.range, self.bytes) = (backend, file, range, bytes)
  }

  /// Calls `body` with the `count` bytes at `offset`, or with fewer at the end of the range.
  mutating func withBytes<Value>(
    at offset: UInt64, count: Int, _ body: (UnsafeRawBufferPointer) -> Value
  ) throws(StorageBackendError) -> Value {
    let end: UInt64 = min(range.upperBound, offset + UInt64(count))
    if offset < start || end > start + UInt64(buffer.count) {
      start = offset
      buffer.removeAll(keepingCapacity: true)
      try backend.append(file, at: offset, count: min(Int(range.upperBound - offset), max(count, bytes)), to: &buffer)
    }
    return buffer.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[Int(offset - start)..<Int(end - start)])) }
  }
}
