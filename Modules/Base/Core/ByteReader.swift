/// Reads little-endian fields from untrusted bytes, without trapping or reading past the end.
///
/// The bytes are borrowed, so a reader must not outlive the closure that provided them.
@usableFromInline package struct ByteReader {
  /// All the bytes of the structure.
  package let bytes: UnsafeRawBufferPointer
  /// The position of the next byte to read.
  package private(set) var offset: Int
  /// The name of the structure in error messages.
  package let structure: StaticString

  /// Reads `bytes` from `offset`.
  @usableFromInline package init(_ bytes: UnsafeRawBufferPointer, offset: Int = 0, structure: StaticString) {
    self.bytes = bytes
    self.offset = offset
    self.structure = structure
  }
  /// Bytes not read yet.
  @usableFromInline package var remaining: Int { bytes.count - offset }

  private mutating func integer<T: FixedWidthInteger>(_: T.Type) throws(DecodeError) -> T {
    let size = MemoryLayout<T>.size
    guard remaining >= size else { throw DecodeError(.truncated, structure, offset: offset) }
    defer { offset += size }
    return T(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: T.self))
  }
  /// The next byte.
  @usableFromInline package mutating func u8() throws(DecodeError) -> UInt8 { try integer(UInt8.self) }
  /// The next two bytes, little-endian.
  @usableFromInline package mutating func u16() throws(DecodeError) -> UInt16 { try integer(UInt16.self) }
  /// The next four bytes, little-endian.
  @usableFromInline package mutating func u32() throws(DecodeError) -> UInt32 { try integer(UInt32.self) }
  /// The next eight bytes, little-endian.
  @usableFromInline package mutating func u64() throws(DecodeError) -> UInt64 { try integer(UInt64.self) }
  /// The next eight bytes as an LSN.
  @usableFromInline package mutating func lsn() throws(DecodeError) -> LSN { LSN(try u64()) }
  /// The next `count` bytes, borrowed.
  @usableFromInline package mutating func raw(_ count: Int) throws(DecodeError) -> UnsafeRawBufferPointer {
    guard count >= 0, remaining >= count else { throw DecodeError(.truncated, structure, offset: offset) }
    defer { offset += count }
    return UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + count])
  }
  /// The next `count` bytes, copied.
  @usableFromInline package mutating func array(_ count: Int) throws(DecodeError) -> [UInt8] { Array(try raw(count)) }
  /// Reads a 32-bit count, and throws if the remaining bytes cannot hold that many items of at least `itemSize` bytes.
  @usableFromInline package mutating func count(itemSize: Int) throws(DecodeError) -> Int {
    let at = offset
    let n = Int(try u32())
    guard n <= remaining / max(1, itemSize) else { throw DecodeError(.invalidField, structure, offset: at) }
    return n
  }
  /// Throws if any bytes remain unread; call it after reading the last field of the structure.
  @usableFromInline package func finish() throws(DecodeError) {
    guard remaining == 0 else { throw DecodeError(.trailingBytes, structure, offset: offset) }
  }
}

extension Array where Element == UInt8 {
  /// Appends an integer, little-endian.
  @inlinable package mutating func appendInteger<T: FixedWidthInteger>(_ value: T) {
    Swift.withUnsafeBytes(of: value.littleEndian) { append(contentsOf: $0) }
  }
  /// Overwrites the integer at `offset`, little-endian; the bytes must exist.
  @inlinable package mutating func storeInteger<T: FixedWidthInteger>(_ value: T, at offset: Int) {
    precondition(offset >= 0 && offset + MemoryLayout<T>.size <= count)
    withUnsafeMutableBytes { $0.storeBytes(of: value.littleEndian, toByteOffset: offset, as: T.self) }
  }
  /// Appends an LSN as eight bytes.
  @inlinable package mutating func append(_ lsn: LSN) { appendInteger(lsn.value) }
}
