import Foundation

/// Converts text to UTF-8 as it is read, because editors, spreadsheets and shells may write other encodings.
///
/// It removes a byte-order mark, and recognizes UTF-16 with or without one.
public struct ScriptText {
  private enum Encoding { case unknown, utf8, utf16(isBigEndian: Bool) }
  private var encoding = Encoding.unknown
  /// The bytes that cannot be converted yet, because the encoding is still unknown or a character is incomplete.
  private var rest: [UInt8] = []

  /// Creates a converter that detects the encoding from the first bytes.
  public init() {}

  /// Returns the text of `data`, or nil if it is not valid in a supported encoding.
  public static func decode(_ data: Data) -> String? {
    var text = ScriptText()
    return String(validating: text.add(Array(data), isLast: true), as: UTF8.self)
  }
  /// Converts the next bytes of a file to UTF-8; invalid input yields invalid output.
  public mutating func add(_ part: [UInt8], isLast: Bool) -> [UInt8] {
    if case .utf8 = encoding { return part }
    rest += part
    if case .unknown = encoding {
      // Detection needs four bytes, but a shorter line from a terminal must not wait for more input.
      guard rest.count >= 4 || rest.last == 10 || isLast else { return [] }
      encoding = Self.encoding(of: rest)
      let mark = Self.marks.first { rest.starts(with: $0) } ?? []
      rest.removeFirst(mark.count)
    }
    guard case .utf16(let isBigEndian) = encoding else {
      defer { rest = [] }
      return rest
    }
    var units: [UInt16] = []
    for at in stride(from: 0, to: rest.count - 1, by: 2) {
      let (first, second) = (UInt16(rest[at]), UInt16(rest[at + 1]))
      units.append(isBigEndian ? first << 8 | second : second << 8 | first)
    }
    // A leading surrogate at the end stays in `rest` until the next part supplies the other half of its character.
    if !isLast, let last = units.last, UTF16.isLeadSurrogate(last) { units.removeLast() }
    rest.removeFirst(units.count * 2)
    let isWhole = !isLast || rest.isEmpty
    guard isWhole, let text = String(validating: units, as: UTF16.self) else { return Self.invalidUTF8 }
    return Array(text.utf8)
  }

  private static let marks: [[UInt8]] = [[0xEF, 0xBB, 0xBF], [0xFF, 0xFE], [0xFE, 0xFF]]
  /// The output for invalid UTF-16: a byte that is invalid in UTF-8, so that the caller's validation refuses the text.
  private static let invalidUTF8: [UInt8] = [0xFF]
  private static func encoding(of bytes: [UInt8]) -> Encoding {
    if bytes.starts(with: marks[1]) { return .utf16(isBigEndian: false) }
    if bytes.starts(with: marks[2]) { return .utf16(isBigEndian: true) }
    // Without a byte-order mark, UTF-16 is recognized if its first two characters each have one zero byte, as ASCII
    // characters do. A script in UTF-8 has no zero bytes there.
    guard bytes.count >= 4, bytes.count(where: { $0 == 0 }) > 0 else { return .utf8 }
    if bytes[0] != 0, bytes[1] == 0, bytes[2] != 0, bytes[3] == 0 { return .utf16(isBigEndian: false) }
    if bytes[0] == 0, bytes[1] != 0, bytes[2] == 0, bytes[3] != 0 { return .utf16(isBigEndian: true) }
    return .utf8
  }

  /// The text without the byte-order mark that some editors begin it with.
  static func withoutMark(_ text: String) -> String {
    guard text.unicodeScalars.first == "\u{FEFF}" else { return text }
    return String(text.unicodeScalars.dropFirst())
  }
}
