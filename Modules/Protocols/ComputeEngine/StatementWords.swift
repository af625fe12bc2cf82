/// The statements of a SQL text as lists of tokens, without comments and the contents of quotes.
///
/// A token is a word in lowercase, a number, a parameter such as `$1`, `'` for anything in quotes, or one other
/// character. The text is not parsed, so the statements in the body of a routine count separately, unless they are in
/// quotes or belong to a SQLite trigger.
package struct StatementWords {
  package enum Dialect: CaseIterable, Sendable { case sqlite, postgresql, mysql }

  /// The statements that are not empty.
  package private(set) var statements: [[String]] = []
  private let dialect: Dialect

  package init(_ sql: String, _ dialect: Dialect) {
    self.dialect = dialect
    var words: [String] = []
    for word in Self.tokens(of: sql, dialect) {
      let isTrigger: Bool = dialect == .sqlite && words.first == "create" && words.prefix(3).contains("trigger")
      if word != ";" || isTrigger && words.suffix(2) != [";", "end"] {
        words.append(word)
      } else if !words.isEmpty {
        statements.append(exchange(&words, with: []))
      }
    }
    if !words.isEmpty { statements.append(words) }
  }
  private static func tokens(of sql: String, _ dialect: Dialect) -> [String] {
    var (text, tokens): (String, [String]) = (sql, [])
    text.withUTF8 { bytes in
      var scanner = SQLScanner(bytes, dialect)
      while let token = scanner.next() {
        switch token.kind {
        case .string, .quotedName: tokens.append("'")
        case .number where tokens.last == "$": tokens[tokens.count - 1] += token.text
        case .word, .number, .symbol: tokens.append(token.text)
        }
      }
    }
    return tokens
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
