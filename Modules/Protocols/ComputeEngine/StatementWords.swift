/// The statements of a SQL text as lists of tokens, without comments and the contents of quotes.
///
/// A token is a word in lowercase, a number, a parameter such as `$1`, `'` for anything in quotes, or one other
/// character. The text is not parsed, so the statements in the body of a routine count separately, unless they are in
/// quotes or belong to a SQLite trigger.
package struct StatementWords {
  package enum Dialect: CaseIterable, Sendable { case sqlite, postgreSQL, mysql }

  /// The statements that are not empty.
  package private(set) var statements: [[String]] = []
  private let dialect: Dialect

  package init(_ sql: String, _ dialect: Dialect) {
    self.dialect = dialect
    var scanner = TokenScanner(text: Array(sql.utf8), dialect: dialect)
    var words: [String] = []
    while let word = scanner.next() {
      let isTrigger: Bool = dialect == .sqlite && words.first == "create" && words.prefix(3).contains("trigger")
      if word != ";" || isTrigger && words.suffix(2) != [";", "end"] {
        words.append(word)
      } else if !words.isEmpty {
        statements.append(exchange(&words, with: []))
      }
    }
    if !words.isEmpty { statements.append(words) }
  }

  private static let changes: Set<String> = ["insert", "update", "delete", "merge"]
  private static let queries: Set<String> = ["select", "show", "values", "table", "fetch", "with", "explain", "("]

  /// Returns whether a text consists of queries, which change nothing unless they call a function that does.
  package static func onlyReads(_ sql: String, _ dialect: Dialect) -> Bool {
    let first: String = StatementKind.firstWord(of: sql)
    if changes.contains(first) { return false }
    if first == "select", StatementKind(sql).isWhole { return true }
    return StatementWords(sql, dialect).statements.allSatisfy { words in
      queries.contains(words[0]) && (words[0] == "select" || !words.contains(where: changes.contains))
    }
  }
  /// Returns whether a text is one statement that reads or changes rows, which needs no further analysis.
  package static func isPlain(_ sql: String) -> Bool {
    let first: String = StatementKind.firstWord(of: sql)
    return (first == "select" || first == "with" || changes.contains(first)) && StatementKind(sql).isWhole
  }

  /// Whether a statement explicitly commits or rolls back the whole transaction.
  package var endsTransaction: Bool {
    statements.contains { words in
      switch words[0] {
      case "commit": true
      case "end", "abort": dialect != .mysql
      case "rollback": !words.prefix(4).contains("to")
      default: words.starts(with: ["prepare", "transaction", "'"])
      }
    }
  }
  /// Whether a statement sets the access mode of a transaction to something other than `READ ONLY`.
  package var enablesWrites: Bool {
    statements.contains { words in
      guard ["set", "reset", "begin", "start"].contains(words[0]) else { return false }
      return zip(words, words.dropFirst()).contains { $0 == "read" && $1 == "write" }
        || words.contains { $0 == "transaction_read_only" || $0 == "tx_read_only" }
    }
  }

  /// Returns whether a text may have committed something in an engine that is not known.
  ///
  /// If `isInTransaction` is false, the text must have left a transaction open.
  package static func mayHaveCommitted(_ sql: String, isInTransaction: Bool) -> Bool {
    guard !isPlain(sql) else { return false }
    return Dialect.allCases.contains { dialect in
      var rest: ArraySlice<[String]> = StatementWords(sql, dialect).statements[...]
      if !isInTransaction, let first = rest.popFirst(), !["begin", "start", "savepoint"].contains(first[0]) {
        return true
      }
      return !rest.allSatisfy { words in
        switch words[0] {
        case "replace", "savepoint": true
        case "release": isInTransaction
        case "rollback": words.prefix(4).contains("to")
        case "set": words.count > 1 && ["local", "transaction", "constraints", "@"].contains(words[1])
        default: queries.contains(words[0]) || changes.contains(words[0])
        }
      }
    }
  }
}

/// Splits SQL text into the tokens of `StatementWords`.
private struct TokenScanner {
  let text: [UInt8]
  let dialect: StatementWords.Dialect
  var at = 0

  mutating func next() -> String? {
    while at < text.count, skipBlank() {}
    guard at < text.count else { return nil }
    if skipQuotes() { return "'" }
    let start: Int = at
    at += 1
    while Self.isWord(text[start]), at < text.count, Self.isWord(text[at]) { at += 1 }
    return String(decoding: text[start..<at], as: UTF8.self).lowercased()
  }

  private func has(_ part: String) -> Bool { text[at...].starts(with: part.utf8) }
  private static func isWord(_ byte: UInt8) -> Bool {
    (97...122).contains(byte | 32) || (48...57).contains(byte) || byte == 36 || byte == 95 || byte >= 128
  }

  /// Skips white space or a comment, and returns whether there was any.
  private mutating func skipBlank() -> Bool {
    let isMySQL: Bool = dialect == .mysql
    if text[at] <= 32 {
      at += 1
    } else if has("--") && (!isMySQL || at + 2 == text.count || text[at + 2] <= 32) || isMySQL && has("#") {
      at = text[at...].firstIndex(of: 10) ?? text.count
    } else if isMySQL, has("/*!") || has("/*M!") {
      // The server runs the contents of such a comment, which follow a version number.
      at += has("/*!") ? 3 : 4
      while at < text.count, (48...57).contains(text[at]) { at += 1 }
    } else if has("/*") {
      var depth: Int = 0
      repeat {
        let step: Int = has("*/") ? -1 : has("/*") && (depth == 0 || dialect == .postgreSQL) ? 1 : 0
        depth += step
        at += step == 0 ? 1 : 2
      } while depth > 0 && at < text.count
    } else {
      return false
    }
    return true
  }
  /// Skips a string or a quoted name, and returns whether there was one.
  private mutating func skipQuotes() -> Bool {
    switch Unicode.Scalar(text[at]) {
    case "'": skip(to: text[at], hasEscapes: dialect == .mysql)
    case "\"": skip(to: text[at])
    case "`" where dialect != .postgreSQL: skip(to: text[at])
    case "[" where dialect == .sqlite: skip(to: UInt8(ascii: "]"))
    case "e" where dialect == .postgreSQL && has("e'"), "E" where dialect == .postgreSQL && has("E'"):
      at += 1
      skip(to: text[at], hasEscapes: true)
    case "$" where dialect == .postgreSQL:
      guard let end = text[(at + 1)...].firstIndex(where: { $0 == 36 || !Self.isWord($0) }), text[end] == 36 else {
        return false
      }
      let tag: ArraySlice<UInt8> = text[at...end]
      at = text[(end + 1)...].firstRange(of: tag)?.upperBound ?? text.count
    default: return false
    }
    return true
  }
  private mutating func skip(to quote: UInt8, hasEscapes: Bool = false) {
    repeat {
      at += 1
      while at < text.count, text[at] != quote { at += hasEscapes && text[at] == UInt8(ascii: "\\") ? 2 : 1 }
      at = min(at + 1, text.count)
      // A doubled quote continues the string.
    } while at < text.count && text[at] == quote
  }
}
