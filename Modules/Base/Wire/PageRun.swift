public import BorealisCore

/// Versions of consecutive pages, which share the buffer of their message without copying it.
///
/// Each version is encoded as `u64 LSN | u32 length | image`. An image can be shorter than a page, because storage
/// nodes omit its trailing zeros. A page that does not exist has the LSN `.zero` and an empty image.
@usableFromInline package struct PageRun: Sendable {
  /// The bytes that each encoded version takes in addition to its image.
  @usableFromInline package static let overhead = 12
  /// The bytes of the whole message.
  package let bytes: [UInt8]
  /// The range of the versions in `bytes`.
  package let range: Range<Int>
  /// How many pages there are.
  package let count: Int
  /// Creates a run from the versions of consecutive pages, in page order.
  @usableFromInline package init(_ pages: [(lsn: LSN, image: [UInt8])]) {
    var bytes: [UInt8] = []
    for page in pages { page.image.withUnsafeBytes { PageRun.append(page.lsn, $0, to: &bytes) } }
    self.bytes = bytes
    range = 0..<bytes.count
    count = pages.count
  }
  /// Reads `count` versions from `r` and checks their lengths; `bytes` must be the message that `r` is reading.
  init(count: Int, from r: inout ByteReader, bytes: [UInt8]) throws(DecodeError) {
    let start = r.offset
    for _ in 0..<count {
      _ = try r.lsn()
      _ = try r.raw(Int(try r.u32()))
    }
    self.bytes = bytes
    range = start..<r.offset
    self.count = count
  }

  /// Appends one version to a message.
  @usableFromInline package static func append(_ lsn: LSN, _ image: UnsafeRawBufferPointer, to bytes: inout [UInt8]) {
    bytes.append(lsn)
    bytes.appendInteger(UInt32(image.count))
    bytes.append(contentsOf: image)
  }
  /// Calls `body` with the zero-based position, the LSN and the image of each version.
  @usableFromInline package func forEach(_ body: (Int, LSN, UnsafeRawBufferPointer) -> Void) {
    bytes.withUnsafeBytes { raw in
      var at = range.lowerBound
      for number in 0..<count {
        let lsn = LSN(UInt64(littleEndian: raw.loadUnaligned(fromByteOffset: at, as: UInt64.self)))
        let length = Int(UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: at + 8, as: UInt32.self)))
        at += PageRun.overhead
        body(number, lsn, UnsafeRawBufferPointer(rebasing: raw[at..<(at + length)]))
        at += length
      }
    }
  }
}

extension PageRun: Hashable {
  /// Returns whether the versions are equal, regardless of the messages that contain them.
  @usableFromInline package static func == (a: PageRun, b: PageRun) -> Bool {
    a.count == b.count && a.bytes[a.range] == b.bytes[b.range]
  }
  /// Hashes the versions.
  @usableFromInline package func hash(into hasher: inout Hasher) {
    hasher.combine(count)
    hasher.combine(bytes[range])
  }
}
