/// Splits text into SQL statements at the semicolons that end them.
///
/// It treats quotes, comments and the bodies of triggers and routines as the engine's own shell does. When text is
/// added, scanning continues where it stopped.
package struct StatementReader {
  /// The grammar of the statements.
  package enum Dialect: Sendable {
    /// The grammar of `sqlite3_complete`: triggers have bodies, and `[name]` and `` `name` `` are quoted.
    case sqlite
    /// The grammar of psql: `E'…'` has escapes, comments nest, and a semicolon within parentheses or `BEGIN ATOMIC …
    /// END` does not end the statement.
    case postgresql
    /// The grammar of the mysql client: strings have escapes, `#` begins a comment, `/*! … */` is code, and `DELIMITER`
    /// sets the text that ends a statement.
    case mysql
  }
  /// A statement as it was written.
  package struct Statement: Equatable, Sendable {
    /// The text without leading space; it includes the final semicolon, except in the MySQL dialect.
    package var text: String
    /// The line that it begins in, counted from 1.
    package var line: Int
    /// Whether it is an INSERT or REPLACE without RETURNING, so that it returns no rows and the shell can batch it.
    var isPlainInsert = false
    /// Whether it contains a backslash outside quotes, which indicates a command of the engine's client.
    var hasBackslash = false
  }
  private enum Token: Int {
    case semicolon, space, other, explain, create, temporary, trigger, end
  }
  private enum Quote: Equatable {
    case none, lineComment
    /// The nesting depth of comments.
    case blockComment(Int)
    case quoted(UInt8)
    /// PostgreSQL's `E'…'`, in which a backslash escapes the next character.
    case escaped
    /// PostgreSQL's dollar quoting, which ends with the same `$tag$`.
    case tagged
  }
  /// The state transitions of `sqlite3_complete`, indexed by state and `Token`; state 1 ends a statement.
  private static let table: [[Int]] = [
    [1, 0, 2, 3, 4, 2, 2, 2], [1, 1, 2, 3, 4, 2, 2, 2], [1, 2, 2, 2, 2, 2, 2, 2], [1, 3, 3, 2, 4, 2, 2, 2],
    [1, 4, 2, 2, 2, 4, 5, 2], [6, 5, 5, 5, 5, 5, 5, 5], [6, 6, 5, 5, 5, 5, 5, 7], [1, 7, 5, 5, 5, 5, 5, 5],
  ]
  private static let (inStatement, inTrigger) = (2, 5)
  private let dialect: Dialect
  private var body = PostgreSQLBody()
  private var bytes: [UInt8] = []
  /// The number of bytes that have been examined.
  private var at = 0
  private var state = 1
  private var quote = Quote.none
  /// The `$tag$` that ends the current dollar-quoted string.
  private var tag: [UInt8] = []
  /// Whether the body of the current trigger has begun.
  private var hasBody = false
  /// Whether the statement begins with INSERT or REPLACE, and whether it has a RETURNING clause.
  private var (inserts, returns) = (false, false)
  /// The position of the current statement's first token, or nil before it.
  private var start: Int?
  private var line = 1
  private var startLine = 1
  /// The byte that ends a line: a line feed, or a carriage return once the added text has ended with one.
  private var lineEnd: UInt8 = 10

  /// Whether the incomplete statement has a backslash outside quotes.
  ///
  /// The backslash may begin a psql command, such as `\gx`, that ends the statement without a semicolon.
  private(set) var hasBackslash = false
  /// Whether the current position is inside a string, a quoted identifier or a block comment.
  var isQuoted: Bool { quote != .none && quote != .lineComment }

  /// The text that ends a MySQL statement.
  private(set) var delimiter: [UInt8] = [59]
  /// Whether a backslash escapes the next byte of an ordinary string, or nil until a statement has set that.
  private var hasEscapes: Bool?
  /// Whether the end of a PostgreSQL string has depended on a setting that the text has not made.
  private(set) var isAmbiguous: Bool = false
  /// The character sets in which the second byte of a character can be a backslash or a backtick.
  private static let doubleByteSets: [String] = ["big5", "cp932", "gb18030", "gbk", "sjis"]
  /// The character set of the following statements, and that of the last SET NAMES, if they are such sets.
  private(set) var doubleByteSet: String?
  private var namedSet: String?

  /// Creates a reader with no input.
  package init(_ dialect: Dialect = .sqlite) { self.dialect = dialect }

  /// Adds text, which must consist of whole lines unless no more text follows.
  package mutating func add(_ text: String) {
    var text = text
    text.withUTF8 { add(bytes: $0) }
  }
  /// Adds text whose encoding need not be UTF-8.
  mutating func add(bytes more: some Collection<UInt8>) {
    let used = start ?? at
    bytes.removeFirst(used)
    at -= used
    if start != nil { start = 0 }
    bytes.append(contentsOf: more)
    if bytes.last == 13 { lineEnd = 13 }
  }

  /// Counts a line that was not SQL.
  package mutating func skipLine() { line += 1 }

  /// Returns the next complete statement, or nil if more input is needed.
  package mutating func next() -> Statement? {
    guard dialect != .mysql else {
      return nextMySQL().map {
        Statement(text: String(decoding: $0.bytes, as: UTF8.self), line: $0.line, hasBackslash: $0.hasBackslash)
      }
    }
    while at < bytes.count {
      let isDone = step()
      guard isDone, let first = start else { continue }
      return take(first)
    }
    return nil
  }
  /// Removes and returns the incomplete statement, or nil if only spaces and comments remain.
  package mutating func rest() -> Statement? {
    let rest = start.map { Statement(text: text($0..<bytes.count), line: startLine, hasBackslash: hasBackslash) }
    discard()
    return rest
  }
  /// Whether a statement or a comment is incomplete, which is meaningful after `next` has returned nil.
  package var isInside: Bool {
    if start != nil { return true }
    if case .blockComment = quote { return true }
    return false
  }
  /// Discards the incomplete statement.
  package mutating func discard() {
    bytes = []
    at = 0
    state = 1
    quote = .none
    forgetStatement()
  }
  private mutating func forgetStatement() {
    start = nil
    hasBody = false
    inserts = false
    returns = false
    hasBackslash = false
    body = PostgreSQLBody()
  }

  private func text(_ range: Range<Int>) -> String { String(decoding: bytes[range], as: UTF8.self) }
  private mutating func take(_ first: Int) -> Statement {
    let statement = Statement(
      text: text(first..<at), line: startLine, isPlainInsert: inserts && !returns, hasBackslash: hasBackslash)
    forgetStatement()
    if dialect == .postgresql { noteStringSetting(statement.text) }
    return statement
  }
  /// Notes a PostgreSQL statement that sets `standard_conforming_strings` or `client_encoding`, as every dump does.
  private mutating func noteStringSetting(_ statement: String) {
    guard statement.utf8.count < 100, statement.prefix(3).lowercased() == "set",
      let (_, name, value) = statement.lowercased().prefixMatch(of: /set\s+(\w+)\s*(?:=|\sto\s)\s*'?(\w+)/)?.output
    else { return }
    if name == "standard_conforming_strings", value == "on" || value == "off" { hasEscapes = value == "off" }
    if name == "client_encoding" { doubleByteSet = Self.doubleByteSets.first { $0 == value } }
  }
  private func byte(_ index: Int) -> UInt8 { index < bytes.count ? bytes[index] : 0 }

  /// Continues within a quoted piece or a comment.
  private mutating func stepInQuote(_ current: UInt8) {
    switch quote {
    case .none: break
    case .lineComment:
      let end = bytes[at...].firstIndex(of: lineEnd)
      skip((end.map { $0 + 1 } ?? bytes.count) - at)
      // The engines end a line comment only at a line feed, so a carriage return that ends the line is replaced with a
      // line feed.
      if let end { bytes[end] = 10 }
      if end != nil { quote = .none }
    case .blockComment(let depth):
      let ends = current == 42 && byte(at + 1) == 47
      let begins = dialect == .postgresql && current == 47 && byte(at + 1) == 42
      if ends { quote = depth > 1 ? .blockComment(depth - 1) : .none }
      if begins { quote = .blockComment(depth + 1) }
      skip(ends || begins ? 2 : 1)
    case .escaped:
      let isEscape = current == 92 || current == 39 && byte(at + 1) == 39
      if current == 39, !isEscape { quote = .none }
      skip(isEscape || isDoubleByte(at) ? 2 : 1)
    case .quoted(let end):
      // A doubled quote needs no special case, because it is read as two adjacent quoted texts.
      let found = bytes[at...].firstIndex(of: end)
      if dialect == .postgresql, end == 39, hasEscapes == nil, let found, found > at, bytes[found - 1] == 92 {
        isAmbiguous = true
      }
      skip((found.map { $0 + 1 } ?? bytes.count) - at)
      if found != nil { quote = .none }
    case .tagged:
      let ends = current == 36 && bytes[at...].starts(with: tag)
      if ends { quote = .none }
      skip(ends ? tag.count : 1)
    }
  }
  /// Consumes one token or quoted piece, and returns whether it ends a statement.
  private mutating func step() -> Bool {
    let current = bytes[at]
    guard quote == .none else {
      stepInQuote(current)
      return false
    }
    if dialect == .postgresql, current != 59 { body.note(current) }
    switch current {
    case 59 where body.isInside:
      skip(1)
    case 59:
      let wasInside = start != nil
      if !wasInside { begin() }
      skip(1)
      move(.semicolon)
      guard state == 1 else { return false }
      // A semicolon alone is not a statement.
      if !wasInside { start = nil }
      return wasInside
    case 9, 10, 12, 13, 32: skip(1)
    case 45 where byte(at + 1) == 45:
      quote = .lineComment
      skip(2)
    case 47 where byte(at + 1) == 42:
      quote = .blockComment(1)
      skip(2)
    case 39, 34,
      96 where dialect == .sqlite, 91 where dialect == .sqlite:
      begin()
      quote = current == 39 && hasEscapes == true ? .escaped : .quoted(current == 91 ? 93 : current)
      skip(1)
      move(.other)
    case 36 where tag(at) != nil:
      begin()
      tag = tag(at) ?? []
      quote = .tagged
      skip(tag.count)
      move(.other)
    case _ where StatementReader.isWord(current): takeWord()
    default:
      if current == 92 { hasBackslash = true }
      begin()
      skip(1)
      move(.other)
    }
    return false
  }
  private mutating func takeWord() {
    let isFirst = start == nil
    begin()
    let first = at
    while at < bytes.count, StatementReader.isWord(bytes[at]) { at += 1 }
    let word = StatementReader.keyword(bytes[first..<at])
    if isFirst { inserts = word == "insert" || word == "replace" }
    if word == "returning" { returns = true }
    if dialect == .postgresql {
      body.note(word)
      if word == "e", byte(at) == 39 {
        quote = .escaped
        skip(1)
      }
      state = StatementReader.inStatement
      return
    }
    if word == "begin" { hasBody = true }
    // A script for SQLite may mistakenly contain a trigger in PostgreSQL's syntax, which has EXECUTE instead of a body.
    // Waiting for its END would consume the rest of the script.
    if word == "execute", state == StatementReader.inTrigger, !hasBody {
      state = StatementReader.inStatement
    } else {
      move(StatementReader.token(word))
    }
  }
  /// Returns the `$tag$` that begins at a position, or nil if there is none.
  private func tag(_ first: Int) -> [UInt8]? {
    var end = first + 1
    guard !(48...57).contains(byte(end)) else { return nil }
    while byte(end) != 36, StatementReader.isWord(byte(end)) { end += 1 }
    return byte(end) == 36 ? Array(bytes[first...end]) : nil
  }
  private mutating func begin() {
    guard start == nil else { return }
    start = at
    startLine = line
  }
  private mutating func skip(_ count: Int) {
    let end = min(at + count, bytes.count)
    line += bytes[at..<end].count { $0 == lineEnd }
    at = end
  }
  private mutating func move(_ token: Token) { state = StatementReader.table[state][token.rawValue] }

  private static func isWord(_ byte: UInt8) -> Bool {
    byte == 95 || byte == 36 || byte >= 128 || (48...57).contains(byte) || (65...90).contains(byte)
      || (97...122).contains(byte)
  }
  /// Returns the word in lowercase, or an empty string if it is longer than any relevant keyword.
  private static func keyword(_ word: ArraySlice<UInt8>) -> String {
    word.count <= 9 ? String(decoding: word, as: UTF8.self).lowercased() : ""
  }
  private static func token(_ word: String) -> Token {
    switch word {
    case "create": return .create
    case "trigger": return .trigger
    case "temp", "temporary": return .temporary
    case "end": return .end
    case "explain": return .explain
    default: return .other
    }
  }
}

// The MySQL dialect, in which the delimiter ends a statement anywhere outside of quotes and comments.
extension StatementReader {
  /// A statement without its delimiter, whose strings may contain any bytes.
  typealias RawStatement = (bytes: [UInt8], line: Int, hasBackslash: Bool)

  /// Returns the next complete statement.
  mutating func nextMySQL() -> RawStatement? {
    while at < bytes.count {
      let current = bytes[at]
      if case .quoted(let end) = quote {
        skipString(endingWith: end)
      } else if quote != .none {
        stepInQuote(current)
      } else if current == delimiter[0], bytes[at...].starts(with: delimiter) {
        let statement: RawStatement? = start.map { (Array(bytes[$0..<at]), startLine, hasBackslash) }
        at += delimiter.count
        forgetStatement()
        guard let statement else { continue }
        noteMode(statement.bytes)
        return statement
      } else {
        stepInMySQLCode(current)
      }
    }
    return nil
  }

  private mutating func stepInMySQLCode(_ current: UInt8) {
    switch current {
    case 9...13, 32: skip(1)
    case 35,
      45 where byte(at + 1) == 45 && byte(at + 2) <= 32:
      quote = .lineComment
      skip(1)
    case 47 where byte(at + 1) == 42 && MySQLTokens.codeMarker(in: bytes, at: at) == nil:
      quote = .blockComment(1)
      skip(2)
    case 34, 39, 96:
      begin()
      quote = .quoted(current)
      at += 1
    default:
      if start == nil, takeDelimiterCommand() { return }
      // `\N` is NULL, and `\C` only names the character set.
      if current == 92, !"NC".utf8.contains(byte(at + 1)) { hasBackslash = true }
      begin()
      at += isDoubleByte(at) ? 2 : 1
    }
  }
  private mutating func skipString(endingWith end: UInt8) {
    var index = at
    let (escapes, hasPairs): (Bool, Bool) = (end != 96 && hasEscapes != false, doubleByteSet != nil)
    while index < bytes.count, bytes[index] != end {
      index += escapes && bytes[index] == 92 || hasPairs && isDoubleByte(index) ? 2 : 1
    }
    if index < bytes.count { quote = .none }
    skip(index + 1 - at)
  }
  /// Returns whether a character of two bytes in `doubleByteSet` begins at a position.
  private func isDoubleByte(_ index: Int) -> Bool {
    let first: UInt8 = bytes[index]
    guard first > 0x80, let set = doubleByteSet, byte(index + 1) >= 0x40 else { return false }
    switch set {
    case "big5": return (0xA1...0xF9).contains(first)
    case "sjis", "cp932": return first <= 0x9F || (0xE0...0xFC).contains(first)
    default: return first < 0xFF
    }
  }
  /// Consumes a `DELIMITER` command with the rest of its line, and returns false if there is none.
  private mutating func takeDelimiterCommand() -> Bool {
    guard Self.keyword(bytes[at...].prefix(9)) == "delimiter", [9, 32].contains(byte(at + 9)) else { return false }
    let rest = bytes[(at + 9)...].prefix { $0 != 10 && $0 != 13 }
    guard var word = rest.split(maxSplits: 1, whereSeparator: { $0 <= 32 }).first else { return false }
    if word.count > 2, word.first == word.last, [34, 39, 96].contains(word.first) {
      word = word.dropFirst().dropLast()
    }
    delimiter = Array(word)
    at = rest.endIndex
    return true
  }
  /// Notes a change of `sql_mode` or of the character set, which dumps make around each definition.
  private mutating func noteMode(_ statement: [UInt8]) {
    var tokens = MySQLTokens(statement)
    guard statement.count < 1000, tokens.next()?.text == "set" else { return }
    let text = String(decoding: statement, as: UTF8.self).lowercased()
    if text.contains(/[\s,.@]sql_mode\s*=/) { hasEscapes = !text.contains("no_backslash_escapes") }
    guard let name = tokens.next()?.text, name == "names" || name == "character_set_client" else { return }
    let value: String = tokens.first { $0.text != "=" }?.name(in: statement).lowercased() ?? ""
    // A dump returns to the character set of its data by assigning a variable.
    doubleByteSet = text.contains("@saved_cs_client") ? namedSet : Self.doubleByteSets.first { $0 == value }
    if name == "names" { namedSet = doubleByteSet }
  }
}
