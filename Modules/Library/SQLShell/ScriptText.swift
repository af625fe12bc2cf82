import BorealisParsing

/// Converts a file to UTF-8 without a byte-order mark while it is read, because a script can be larger than memory.
///
/// `TextFile` defines the encodings.
struct ScriptText {
  private enum Encoding: Equatable { case unknown, utf8, utf16(mark: [UInt8]), refused }
  private static let utf8Mark: [UInt8] = Array("\u{FEFF}".utf8)
  /// The output for input that cannot be converted: a line that is invalid in UTF-8, which every reader refuses.
  private static let invalidLine: [UInt8] = [0xFF, 10]

  private var encoding: Encoding = .unknown
  /// The bytes that cannot be converted yet, because the encoding is still unknown or a character is incomplete.
  private var rest: [UInt8] = []

  /// Whether the output has ended with an invalid line, because the rest of the input cannot be converted.
  var isRefused: Bool { encoding == .refused }

  /// Whether the file has begun with a byte-order mark.
  private(set) var hasMark: Bool = false
  var isUTF16: Bool { if case .utf16 = encoding { true } else { false } }

  /// Converts the next bytes of a file; invalid input yields invalid output.
  mutating func add(_ part: [UInt8], isLast: Bool) -> [UInt8] {
    switch encoding {
    case .utf8: return part
    case .refused: return []
    case .unknown:
      let head: [UInt8] = rest + part
      // Four bytes show the encoding, but a shorter line from a terminal must not wait for more input.
      guard head.count >= 4 || head.last == 10 || isLast else {
        rest = head
        return []
      }
      rest = []
      hasMark = TextFile.hasUTF16Mark(head) || head.starts(with: Self.utf8Mark)
      if TextFile.hasUTF16Mark(head) {
        encoding = .utf16(mark: Array(head.prefix(2)))
        return add(Array(head.dropFirst(2)), isLast: isLast)
      }
      encoding = TextFile.beginsWithNUL(head) ? .refused : .utf8
      return isRefused ? Self.invalidLine : Array(head.dropFirst(hasMark ? 3 : 0))
    case .utf16(let mark):
      rest += part
      var count: Int = isLast ? rest.count : rest.count & ~1
      // A leading surrogate at the end stays in `rest` until the next part supplies the other half of its character.
      if !isLast, count > 0, rest[count - (mark[0] == 0xFE ? 2 : 1)] & 0xFC == 0xD8 { count -= 2 }
      defer { rest.removeFirst(count) }
      if let text: String = TextFile.text(mark + rest[..<count]) { return Array(text.utf8) }
      encoding = .refused
      return Self.invalidLine
    }
  }

  /// The text without the byte-order mark that some editors begin it with.
  static func withoutMark(_ text: String) -> String {
    guard text.unicodeScalars.first == "\u{FEFF}" else { return text }
    return String(text.unicodeScalars.dropFirst())
  }
}
