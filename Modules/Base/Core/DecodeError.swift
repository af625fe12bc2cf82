/// Why bytes were refused by a decoder: what was malformed, in which structure, and where.
@usableFromInline package struct DecodeError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of malformed input.
  @usableFromInline package enum Code: String, Hashable, Sendable {
    /// Fewer bytes than the structure needs or its length field says.
    case truncated
    /// The input does not start with the structure's magic number.
    case badMagic
    /// A version that this build does not read.
    case unsupportedVersion
    /// The checksum does not match the bytes.
    case checksumMismatch
    /// A field holds a value outside its range.
    case invalidField
    /// More bytes than the structure has.
    case trailingBytes
  }
  /// What was malformed.
  package let code: Code
  /// The name of the structure, followed by that of the field if it is known, as in `record.length`.
  package let structure: StaticString
  /// Byte offset into the input.
  package let offset: Int

  /// Creates an error.
  @usableFromInline package init(_ code: Code, _ structure: StaticString, offset: Int = 0) {
    self.code = code
    self.structure = structure
    self.offset = offset
  }
  /// A one-line message with the cause.
  @usableFromInline package var description: String { "\(structure): \(code.rawValue) at byte \(offset)" }
  /// Returns whether two errors have the same code, structure and offset.
  @usableFromInline package static func == (lhs: DecodeError, rhs: DecodeError) -> Bool {
    lhs.code == rhs.code && lhs.offset == rhs.offset && lhs.structure.description == rhs.structure.description
  }
  /// Hashes code and offset.
  @usableFromInline package func hash(into hasher: inout Hasher) {
    hasher.combine(code)
    hasher.combine(offset)
  }
}
