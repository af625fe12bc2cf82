/// Removes the literals and the comments from a statement, so that it can be stored and grouped with similar ones.
///
/// The end of a literal is not always certain, because a server can truncate a statement at any byte, and a session can
/// change how backslashes are interpreted. Any text that may be part of a literal is omitted.
package struct StatementDigest {
  /// The lexical rules of an engine.
  package enum Syntax: Sendable {
    case sqlite, postgreSQL, mySQL
  }
  private static let (bytesMax, ellipsis) = (4096, Array("…".utf8))

  private let syntax: Syntax
  private let bytes: [UInt8]
  private var at = 0
  private var output: [UInt8] = []

  /// Returns `statement` with a question mark for each literal or list of literals, and single spaces between words.
  package static func text(of statement: String, _ syntax: Syntax) -> String {
    var digest = StatementDigest(syntax: syntax, bytes: Array(statement.utf8.prefix(bytesMax)))
    while digest.at < digest.bytes.count { digest.readToken() }
    if digest.output.last == 32 { digest.output.removeLast() }
    return String(decoding: digest.output, as: UTF8.self)
  }

  private func byte(_ offset: Int = 0) -> UInt8 { at + offset < bytes.count ? bytes[at + offset] : 0 }
  private func isAt(_ text: StaticString) -> Bool {
    (0..<text.utf8CodeUnitCount).allSatisfy { byte($0) == text.utf8Start[$0] }
  }
  private static func isDigit(_ byte: UInt8) -> Bool { byte >= 48 && byte <= 57 }
  private static func isWord(_ byte: UInt8) -> Bool {
    byte >= 128 || byte | 32 >= 97 && byte | 32 <= 122 || isDigit(byte) || byte == 95 || byte == 36
  }

  private mutating func readToken() {
    let first = byte()
    switch Unicode.Scalar(first) {
    case "\0"..." ":
      at += 1
      addSpace()
    case "-" where isAt("--") && (syntax != .mySQL || byte(2) <= 32), "#" where syntax == .mySQL:
      while at < bytes.count, byte() != 10, byte() != 13 || syntax != .postgreSQL { at += 1 }
    case "/" where isAt("/*"): skipComment()
    case "'",
      "\"" where syntax == .mySQL:
      readString()
    case "\"",
      "`" where syntax != .postgreSQL,
      "[" where syntax == .sqlite:
      readName(until: first == 91 ? 93 : first)
    case "$" where syntax == .postgreSQL && !Self.isDigit(byte(1)): readDollarString()
    case "0"..."9", "?",
      "." where Self.isDigit(byte(1)), "$" where Self.isDigit(byte(1)):
      readNumber()
    default:
      let start = at
      repeat { at += 1 } while Self.isWord(first) && Self.isWord(byte())
      // A letter in front of a quote, as in E'…' or X'…', belongs to the literal.
      if at - start > 1 || byte() != 39 || !Self.isWord(first) { output += bytes[start..<at] }
    }
  }

  private mutating func addSpace() { if !output.isEmpty, output.last != 32 { output.append(32) } }
  /// Adds a question mark, unless it continues a list of them.
  private mutating func addPlaceholder() {
    let tail = output.suffix(3)
    if tail.elementsEqual("?, ".utf8) { return output.removeLast(2) }
    if tail.suffix(2).elementsEqual("?,".utf8) { return output.removeLast(1) }
    output.append(63)
  }

  private mutating func skipComment() {
    var depth = 1
    at += 2
    while at < bytes.count, depth > 0 {
      let step = isAt("*/") ? -1 : syntax == .postgreSQL && isAt("/*") ? 1 : 0
      (depth, at) = (depth + step, at + (step == 0 ? 1 : 2))
    }
    addSpace()
  }
  private mutating func readString() {
    let quote = byte()
    addPlaceholder()
    // A doubled quote continues the string.
    while byte() == quote {
      var backslashes = 0
      at += 1
      while at < bytes.count, byte() != quote { (backslashes, at) = (byte() == 92 ? backslashes + 1 : 0, at + 1) }
      at += 1
      // In a server engine, a session setting that is unknown here decides whether a quote after an odd number of
      // backslashes ends the string. The rest of the statement may be part of the literal, so omit it.
      guard syntax == .sqlite || backslashes % 2 == 0 else {
        output += [32] + Self.ellipsis
        return at = bytes.count
      }
    }
  }
  private mutating func readName(until end: UInt8) {
    let start = at
    at = bytes[(start + 1)...].firstIndex(of: end).map { $0 + 1 } ?? bytes.count
    // SQLite takes a word in double quotes for a string if no column has that name, so it may be a literal.
    if syntax == .sqlite, end == 34, !isInNamePosition { return addPlaceholder() }
    output += bytes[start..<at]
  }
  /// Whether the last token must be a name, because it is next to a dot or after a keyword that introduces a table.
  private var isInNamePosition: Bool {
    let word = output.suffix(8).dropLast(output.last == 32 ? 1 : 0).reversed().prefix(while: Self.isWord).reversed()
    return byte() == 46 || output.last == 46
      || ["from", "join", "into", "update", "table"].contains(String(decoding: word, as: UTF8.self).lowercased())
  }
  private mutating func readDollarString() {
    let tagEnd = bytes[(at + 1)...].firstIndex { $0 == 36 || !Self.isWord($0) } ?? bytes.count
    guard tagEnd < bytes.count, bytes[tagEnd] == 36 else {
      output += bytes[at..<tagEnd]
      return at = tagEnd
    }
    let tag = bytes[at...tagEnd]
    addPlaceholder()
    at = tagEnd + 1
    while at < bytes.count, !bytes[at...].starts(with: tag) { at += 1 }
    at += tag.count
  }
  private mutating func readNumber() {
    repeat {
      at += 1
    } while Self.isWord(byte()) && byte() != 36 || byte() == 46
      || (byte() == 43 || byte() == 45) && bytes[at - 1] | 32 == 101 && Self.isDigit(byte(1))
    // A minus sign after an operator or a delimiter belongs to the number.
    if output.last == 45, let before = output.dropLast().last(where: { $0 != 32 }), "(,=<>+-*/".utf8.contains(before) {
      output.removeLast()
    }
    addPlaceholder()
  }
}
