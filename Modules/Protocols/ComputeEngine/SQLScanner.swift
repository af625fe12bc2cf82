/// Splits SQL text into tokens, and skips white space and comments.
package struct SQLScanner {
  package struct Token: Sendable {
    package enum Kind: Sendable { case word, quotedName, string, number, symbol }

    package let kind: Kind
    /// The first 128 bytes in lowercase, without quotes.
    package let text: String

    /// The text of a keyword, a plain name or a symbol, and an empty string for any other token.
    package var code: String { kind == .word || kind == .symbol ? text : "" }
  }
  private let bytes: UnsafeBufferPointer<UInt8>
  private let dialect: StatementWords.Dialect
  /// The offset after the last token.
  package private(set) var offset: Int = 0
  /// Whether the scanner is inside a comment of the form `/*! … */`, whose contents MySQL runs.
  private var isInExecutableComment: Bool = false

  package init(_ bytes: UnsafeBufferPointer<UInt8>, _ dialect: StatementWords.Dialect) {
    (self.bytes, self.dialect) = (bytes, dialect)
  }

  package mutating func next() -> Token? {
    while offset < bytes.count, skipSpaceOrComment() {}
    guard offset < bytes.count else { return nil }
    let start: Int = offset
    switch Unicode.Scalar(bytes[start]) {
    case "'": return quoted(.string, until: "'", hasEscapes: dialect == .mysql)
    case "\"": return quoted(.quotedName, until: "\"")
    case "`" where dialect != .postgresql: return quoted(.quotedName, until: "`")
    case "[" where dialect == .sqlite: return quoted(.quotedName, until: "]")
    case "e" where dialect == .postgresql && has("'", at: 1), "E" where dialect == .postgresql && has("'", at: 1):
      offset += 1
      return quoted(.string, until: "'", hasEscapes: true)
    case "$" where dialect == .postgresql:
      if let string = dollarQuoted() { return string }
    case "0"..."9":
      while isLetterOrDigit(at: 0) || has(".") { offset += 1 }
      return token(.number, start..<offset)
    default:
      while isLetterOrDigit(at: 0) || has("$") && offset > start { offset += 1 }
      if offset > start { return token(.word, start..<offset) }
    }
    offset += 1
    return token(.symbol, start..<offset)
  }

  private func byte(at distance: Int) -> UInt8 { offset + distance < bytes.count ? bytes[offset + distance] : 0 }
  private func has(_ character: Unicode.Scalar, at distance: Int = 0) -> Bool {
    UInt32(byte(at: distance)) == character.value
  }
  private func isDigit(at distance: Int) -> Bool { byte(at: distance) &- 48 < 10 }
  private func isLetterOrDigit(at distance: Int) -> Bool {
    let value: UInt8 = byte(at: distance)
    return (value | 32) &- 97 < 26 || value == 95 || value >= 128 || isDigit(at: distance)
  }
  private func token(_ kind: Token.Kind, _ range: Range<Int>) -> Token {
    let part = UnsafeBufferPointer(rebasing: bytes[range.prefix(128)])
    return Token(kind: kind, text: String(decoding: part, as: UTF8.self).lowercased())
  }

  private mutating func skipSpaceOrComment() -> Bool {
    if bytes[offset] <= 32 {
      offset += 1
    } else if has("-") && has("-", at: 1) && (dialect != .mysql || byte(at: 2) <= 32) || dialect == .mysql && has("#") {
      while offset < bytes.count, !has("\n") { offset += 1 }
    } else if isInExecutableComment, has("*"), has("/", at: 1) {
      (offset, isInExecutableComment) = (offset + 2, false)
    } else if has("/"), has("*", at: 1) {
      offset += 2
      skipBlockComment()
    } else {
      return false
    }
    return true
  }
  private mutating func skipBlockComment() {
    if dialect == .mysql, has("!") || has("M") && has("!", at: 1) {
      (offset, isInExecutableComment) = (offset + (has("!") ? 1 : 2), true)
      while isDigit(at: 0) { offset += 1 }
      return
    }
    var depth: Int = 1
    while depth > 0, offset < bytes.count {
      let step: Int = has("*") && has("/", at: 1) ? -1 : dialect == .postgresql && has("/") && has("*", at: 1) ? 1 : 0
      (depth, offset) = (depth + step, offset + (step == 0 ? 1 : 2))
    }
  }
  private mutating func quoted(_ kind: Token.Kind, until end: Unicode.Scalar, hasEscapes: Bool = false) -> Token {
    offset += 1
    let start: Int = offset
    while offset < bytes.count, !has(end) || end != "]" && has(end, at: 1) {
      offset += has(end) || hasEscapes && has("\\") ? 2 : 1
    }
    let contents: Range<Int> = start..<min(offset, bytes.count)
    offset = min(offset + 1, bytes.count)
    return token(kind, contents)
  }
  /// Scans PostgreSQL's `$tag$ … $tag$`, or returns nil if the dollar sign begins something else.
  private mutating func dollarQuoted() -> Token? {
    var length: Int = 1
    while isLetterOrDigit(at: length) { length += 1 }
    guard has("$", at: length), !isDigit(at: 1) else { return nil }
    let (tag, start) = (bytes[offset...(offset + length)], offset + length + 1)
    offset = start
    while offset < bytes.count, !has("$") || !bytes[offset...].starts(with: tag) { offset += 1 }
    let contents: Range<Int> = start..<offset
    offset = min(offset + tag.count, bytes.count)
    return token(.string, contents)
  }
}
