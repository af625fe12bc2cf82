/// The words, strings, quoted names and symbols of a SQLite statement, without spaces and comments.
struct SQLiteTokens: Sequence, IteratorProtocol {
  private var rest: Substring.UTF8View

  init(_ sql: String) { rest = sql[...].utf8 }

  mutating func next() -> Substring? {
    skipSpace()
    let start = rest
    guard let first = rest.popFirst() else { return nil }
    if "'\"`[".utf8.contains(first) {
      // A doubled quote is not treated as an escape, so `'it''s'` becomes two adjacent quoted tokens.
      let end = first == UInt8(ascii: "[") ? UInt8(ascii: "]") : first
      rest = rest.drop { $0 != end }.dropFirst()
    } else if Self.isOfWord(first) {
      rest = rest.drop(while: Self.isOfWord)
    }
    return Substring(start[..<rest.startIndex])
  }
  private mutating func skipSpace() {
    while true {
      rest = rest.drop { $0 <= 32 }
      if rest.starts(with: "--".utf8) {
        rest = rest.drop { $0 != 10 }
      } else if rest.starts(with: "/*".utf8) {
        rest = rest.dropFirst(2)
        while !rest.isEmpty, !rest.starts(with: "*/".utf8) { rest = rest.dropFirst() }
        rest = rest.dropFirst(2)
      } else {
        return
      }
    }
  }
  private static func isOfWord(_ byte: UInt8) -> Bool {
    byte >= 128 || (97...122).contains(byte | 32) || (48...57).contains(byte) || "_$".utf8.contains(byte)
  }
}

extension Substring {
  /// Returns whether this token is `word`, which must be in lowercase.
  func isKeyword(_ word: String) -> Bool { utf8.count == word.utf8.count && lowercased() == word }
}
