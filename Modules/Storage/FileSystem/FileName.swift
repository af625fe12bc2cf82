import BorealisSystem

/// The name of a directory entry.
///
/// As in POSIX, a name is a sequence of bytes, and a `String` is encoded as UTF-8. A valid name has 1 to 255 bytes,
/// contains neither `/` nor NUL, and is not `.` or `..`. Each operation that takes a name checks these rules.
public struct FileName: Hashable, Sendable, ExpressibleByStringLiteral, CustomStringConvertible {
  /// The maximum length of a name in bytes.
  public static let lengthMax = 255
  /// The bytes of the name, without a terminator.
  public let bytes: [UInt8]
  /// Creates a name from raw bytes.
  public init(bytes: [UInt8]) { self.bytes = bytes }
  /// Creates a name from the UTF-8 encoding of `text`.
  public init(_ text: some StringProtocol) { bytes = Array(text.utf8) }
  /// Creates a name from the UTF-8 encoding of a literal.
  public init(stringLiteral value: String) { bytes = Array(value.utf8) }
  /// The name as text; bytes that are not UTF-8 are replaced.
  public var description: String { String(decoding: bytes, as: UTF8.self) }

  func check(_ operation: StaticString) throws(FileSystemError) {
    guard bytes.count <= FileName.lengthMax else {
      throw FileSystemError(.nameTooLong, operation: operation, path: description)
    }
    guard !bytes.isEmpty, bytes != [46], bytes != [46, 46], !bytes.contains(47), !bytes.contains(0) else {
      throw FileSystemError(.invalidArgument, operation: operation, path: description, detail: "invalid file name")
    }
  }

  /// Returns the hash that orders directory entries: FNV-1a of the name, followed by a mixing step.
  ///
  /// `FileSystemCore.hash` derives from it the position at which a directory listing resumes (`DirectoryEntry.cookie`).
  static func hash(_ bytes: [UInt8]) -> UInt64 {
    var h: UInt64 = FNV.hash64(bytes)
    h = (h ^ (h >> 30)) &* 0xBF58_476D_1CE4_E5B9
    h = (h ^ (h >> 27)) &* 0x94D0_49BB_1331_11EB
    return h ^ (h >> 31)
  }
}
