import Foundation

/// Text as editors, spreadsheets and shells save it, made UTF-8 part by part as it is read.
///
/// Takes a byte-order mark away, and knows UTF-16, which Windows' shells write, with its mark and without.
public struct ScriptText {
  private enum Encoding { case unknown, utf8, utf16(isBigEndian: Bool) }
  private var encoding = Encoding.unknown
  /// What cannot be told yet: the first bytes, or half of a character.
  private var rest: [UInt8] = []

  /// Makes one that has read nothing.
  public init() {}

  /// The text of all that `data` has; nil where it is no text in one of these encodings.
  public static func decode(_ data: Data) -> String? {
    var text = ScriptText()
    return String(validating: text.add(Array(data), isLast: true), as: UTF8.self)
  }
  /// What the next bytes of a file are in UTF-8; bytes that are no text stay what they are, or become such.
  public mutating func add(_ part: [UInt8], isLast: Bool) -> [UInt8] {
    if case .utf8 = encoding { return part }
    rest += part
    if case .unknown = encoding {
      // A line that somebody types may have less than a mark takes.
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
    // The other half of a character comes with the next part.
    if !isLast, let last = units.last, UTF16.isLeadSurrogate(last) { units.removeLast() }
    rest.removeFirst(units.count * 2)
    let isWhole = !isLast || rest.isEmpty
    guard isWhole, let text = String(validating: units, as: UTF16.self) else { return Self.noText }
    return Array(text.utf8)
  }

  private static let marks: [[UInt8]] = [[0xEF, 0xBB, 0xBF], [0xFF, 0xFE], [0xFE, 0xFF]]
  /// No UTF-8, so that whoever looks at the line refuses it.
  private static let noText: [UInt8] = [0xFF]
  private static func encoding(of bytes: [UInt8]) -> Encoding {
    if bytes.starts(with: marks[1]) { return .utf16(isBigEndian: false) }
    if bytes.starts(with: marks[2]) { return .utf16(isBigEndian: true) }
    // No script begins with a NUL, nor with a character and one.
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
