/// The tokens of a MySQL statement, without whitespace and comments.
///
/// MySQL executes the contents of a `/*! … */` comment, so only the delimiters of such a comment are skipped.
struct MySQLTokens: Sequence, IteratorProtocol {
  struct Token {
    /// A word in lowercase, a punctuation character, or `'` for anything in quotes.
    let text: String
    let range: Range<Int>

    /// Returns the token as it was written, without quotes.
    func name(in bytes: [UInt8]) -> String {
      String(decoding: text == "'" ? bytes[range].dropFirst().dropLast() : bytes[range], as: UTF8.self)
    }
  }
  private let bytes: [UInt8]
  private var at = 0

  init(_ bytes: [UInt8]) { self.bytes = bytes }

  /// Returns the end of the `/*!12345` or `/*M!123456` at `start`, or nil if that is an ordinary comment.
  ///
  /// The digits are the lowest server version that executes the comment's contents. A comment with the version 999999
  /// counts as ordinary, because mariadb-dump uses that version for a command that is meant only for the client.
  static func codeMarker(in bytes: [UInt8], at start: Int) -> Int? {
    guard let marker = ["/*!", "/*M!"].first(where: { bytes[start...].starts(with: $0.utf8) }) else { return nil }
    let version = bytes[(start + marker.utf8.count)...].prefix { (48...57).contains($0) }
    return version.elementsEqual("999999".utf8) ? nil : version.endIndex
  }

  mutating func next() -> Token? {
    skipSpace()
    guard at < bytes.count else { return nil }
    let (start, first) = (at, bytes[at])
    if first == 34 || first == 39 || first == 96 {
      // A doubled quote continues the token.
      while byte(at) == first {
        at += 1
        while at < bytes.count, bytes[at] != first { at += bytes[at] == 92 && first != 96 ? 2 : 1 }
        at = Swift.min(at + 1, bytes.count)
      }
      return Token(text: "'", range: start..<at)
    }
    at = Swift.max(start + 1, bytes[start...].prefix(while: Self.isWord).endIndex)
    return Token(text: String(decoding: bytes[start..<at], as: UTF8.self).lowercased(), range: start..<at)
  }

  private mutating func skipSpace() {
    while at < bytes.count {
      switch (bytes[at], byte(at + 1)) {
      case (0...32, _): at += 1
      case (42, 47): at += 2
      case (35, _),
        (45, 45) where byte(at + 2) <= 32:
        at = bytes[at...].firstIndex(of: 10) ?? bytes.count
      case (47, 42):
        if let end = Self.codeMarker(in: bytes, at: at) {
          at = end
        } else {
          at += 2
          while at < bytes.count, bytes[at] != 42 || byte(at + 1) != 47 { at += 1 }
        }
      default: return
      }
    }
  }
  private func byte(_ index: Int) -> UInt8 { index < bytes.count ? bytes[index] : 0 }
  /// Words include dots, so that `session.sql_mode` and an unquoted host name are one token each.
  private static func isWord(_ byte: UInt8) -> Bool {
    switch byte {
    case 36, 46, 48...57, 65...90, 95, 97...122, 128...: true
    default: false
    }
  }
}
