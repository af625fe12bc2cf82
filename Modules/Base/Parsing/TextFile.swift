#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// The encodings of the files that users write: UTF-8 with or without a byte-order mark, and UTF-16 with one.
package enum TextFile {
  /// The cause and the remedy, to follow the name of an input that cannot be decoded.
  package static let refusal: String =
    "is neither valid UTF-8 nor UTF-16 with a byte-order mark; save it as UTF-8, or convert it with iconv"

  /// Returns the text without its byte-order mark, or nil if the bytes have none of these encodings.
  package static func text(_ bytes: some Collection<UInt8>) -> String? {
    let isUTF16: Bool = hasUTF16Mark(bytes)
    // Foundation would silently drop half a code unit at the end.
    guard isUTF16 ? bytes.count.isMultiple(of: 2) : !beginsWithNUL(bytes) else { return nil }
    return String(bytes: bytes, encoding: isUTF16 ? .utf16 : .utf8)
  }

  /// Returns whether the bytes begin with the byte-order mark of UTF-16, in either order.
  package static func hasUTF16Mark(_ bytes: some Collection<UInt8>) -> Bool {
    bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF])
  }

  /// Returns whether one of the first four bytes is NUL, as in UTF-16 without a mark, which can be valid UTF-8.
  package static func beginsWithNUL(_ bytes: some Collection<UInt8>) -> Bool { bytes.prefix(4).contains(0) }
}
