import BorealisCore

/// Makes and reads the payload of a compressed page image, which is `u32 0xFFFFFFFF | LZ4 block`.
///
/// A log record with this payload has the kind `delta`, and the version `RecordHeader.versionCompressed`. An ordinary
/// delta starts with the page offset of a changed byte range. The marker 0xFFFFFFFF is never a valid offset, so
/// `RecordPayload` recognizes and applies a compressed image without seeing the record's header. If the decompressed
/// image is shorter than a page, the rest of the page is zero.
package struct CompressedImage: Sendable {
  private static let marker = UInt32.max
  private static let markerSize = 4

  private var compressor = LZ4()
  private var buffer: [UInt8]
  private var count = 0
  /// The number of images since the last successful compression.
  private var failures = 0

  package init(pageSize: Int) { buffer = [UInt8](repeating: 0xFF, count: pageSize) }

  /// Compresses an image, and returns whether that saves at least an eighth of its bytes.
  ///
  /// After sixteen failures in a row, only every eighth image is tried until one succeeds.
  package mutating func compress(_ image: UnsafeRawBufferPointer) -> Bool {
    let limit = image.count - image.count / 8
    failures &+= 1
    guard limit > Self.markerSize, failures <= 16 || failures % 8 == 0 else { return false }
    let size = buffer.withUnsafeMutableBytes { [limit] buffer in
      compressor.compress(image, into: UnsafeMutableRawBufferPointer(rebasing: buffer[Self.markerSize..<limit]))
    }
    count = size.map { $0 + Self.markerSize } ?? 0
    if size != nil { failures = 0 }
    return size != nil
  }
  /// The payload that `compress` made last.
  package var payload: ArraySlice<UInt8> { buffer[..<count] }

  /// The LZ4 block of a payload, or nil if the payload is not a compressed image.
  static func block(kind: RecordKind, payload: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    guard kind == .delta, payload.count >= markerSize, payload.loadUnaligned(as: UInt32.self) == marker else {
      return nil
    }
    return UnsafeRawBufferPointer(rebasing: payload[markerSize...])
  }

  /// Calls `body` with a record's kind and payload, after converting a compressed image to an uncompressed one.
  ///
  /// Backups and other Regions receive the uncompressed form, so they do not depend on the volume's format level. A
  /// malformed payload is passed on unchanged, and `RecordPayload.apply` rejects it.
  package static func expanding<T>(
    kind: RecordKind, payload: UnsafeRawBufferPointer, _ body: (RecordKind, UnsafeRawBufferPointer) -> T
  ) -> T {
    guard let block = block(kind: kind, payload: payload) else { return body(kind, payload) }
    return withUnsafeTemporaryAllocation(byteCount: LZ4.inputMax, alignment: 16) { page in
      guard let size = LZ4.decompress(block, into: page) else { return body(kind, payload) }
      return body(.image, UnsafeRawBufferPointer(rebasing: page[..<size]))
    }
  }
}
