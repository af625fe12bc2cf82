/// Classifies SQL text conservatively by whether it can commit a transaction.
package enum StatementKind: Hashable {
  case commit
  /// A statement that normally commits no transaction.
  ///
  /// This includes `RELEASE`, which commits in SQLite if its savepoint began the transaction. Only the static
  /// `mayCommit` methods allow for that.
  case harmless
  /// Any other single statement, which commits only in autocommit mode.
  case single
  /// A procedure, a block or a maintenance command, which may commit and then continue.
  case procedure
  /// Several statements, any of which may be a COMMIT, or a text whose first keyword is uncertain.
  case several

  package init(_ sql: String) {
    // A semicolon inside a string literal also counts, which errs on the safe side.
    guard !sql.trimmed.dropLast().contains(";"), !sql.beginsWithNestedComment else {
      self = .several
      return
    }
    switch Self.firstWord(of: sql) {
    case "commit", "end": self = .commit
    case "begin", "start", "rollback", "abort", "savepoint", "release", "show", "set", "reset", "declare", "fetch",
      "close", "listen", "discard":
      self = .harmless
    case "call", "do", "vacuum", "cluster", "reindex": self = .procedure
    // Commands such as CREATE INDEX CONCURRENTLY commit several times. Only DDL is searched for that keyword, because
    // other statements, such as INSERT, can be very long.
    case "create", "drop", "alter": self = sql.lowercased().contains("concurrently") ? .procedure : .single
    default: self = .single
    }
  }
  /// Returns the first keyword of a statement in lowercase.
  package static func firstWord(of sql: String) -> String {
    sql.withoutLeadingComments.prefix(while: { $0.isLetter }).lowercased()
  }
  /// Whether the text is certain to commit atomically; several statements or a procedure can commit in parts.
  package var isWhole: Bool { self != .several && self != .procedure }
  /// Returns whether the statement may commit; outside a transaction, even a SELECT can call a function that writes.
  package func mayCommit(isInTransaction: Bool) -> Bool {
    switch self {
    case .commit, .several: true
    case .harmless: false
    case .single, .procedure: !isInTransaction
    }
  }
  /// Returns whether a text may commit in PostgreSQL or SQLite, including with SQLite's `RELEASE`.
  ///
  /// Inside a transaction, a text of several statements may commit only if it contains a keyword that could end the
  /// transaction.
  package static func mayCommit(_ sql: String, isInTransaction: Bool) -> Bool {
    let kind = StatementKind(sql)
    guard isInTransaction else { return kind.mayCommit(isInTransaction: false) }
    guard kind == .several || kind == .harmless else { return kind == .commit }
    let ends = kind == .several ? ["commit", "end", "release", "rollback", "abort"] : ["release"]
    return sql.utf8.lazy.split { !(97...122).contains($0 | 32) }.contains { word in
      ends.contains { word.elementsEqual($0.utf8) { $0 | 32 == $1 } }
    }
  }
  /// Returns whether statements that run one after the other may commit.
  ///
  /// Inside a transaction on a server engine, any statement whose first keyword is not listed in `safe` is assumed to
  /// commit, because MySQL commits implicitly before statements such as DDL. The same is assumed of a text of the kind
  /// `several`.
  package static func mayCommit(_ statements: [String], isInTransaction: Bool, isServer: Bool) -> Bool {
    statements.contains { sql in
      guard isInTransaction else { return mayCommit(sql, isInTransaction: false) }
      let word = firstWord(of: sql)
      // After a rollback, the later statements commit by themselves.
      if statements.count > 1, word == "rollback" || word == "abort" { return true }
      let safe = ["select", "insert", "update", "delete", "replace", "with", "show", "savepoint", "rollback"]
      if isServer, StatementKind(sql) == .several || !safe.contains(word) { return true }
      return mayCommit(sql, isInTransaction: true)
    }
  }
}

/// A statement that begins, commits or rolls back a whole transaction.
package enum TransactionBoundary: Sendable {
  case begin, commit, rollback

  /// Returns nil for any other statement, including variants such as `ROLLBACK TO` and `AND CHAIN`.
  package init?(_ sql: String) {
    // A transaction boundary is short, so the length check avoids splitting a text of hundreds of megabytes.
    guard sql.utf8.count <= 4096,
      ["commit", "end", "rollback", "abort", "begin", "start"].contains(StatementKind.firstWord(of: sql))
    else { return nil }
    let words = sql.withoutLeadingComments.split(whereSeparator: { !$0.isLetter }).map { $0.lowercased() }
      .filter { $0 != "transaction" && $0 != "work" }
    switch words {
    case ["commit"], ["end"]: self = .commit
    case ["rollback"], ["abort"]: self = .rollback
    case _ where words.first == "begin" || words.first == "start": self = .begin
    default: return nil
    }
  }
}

extension String {
  /// The text without leading white space and comments.
  fileprivate var withoutLeadingComments: Substring {
    var rest = self[...]
    while true {
      rest = rest.drop { $0.isWhitespace }
      if rest.hasPrefix("--") {
        rest = rest.drop { !$0.isNewline }
      } else if rest.hasPrefix("/*"), let end = rest.firstRange(of: "*/") {
        rest = rest[end.upperBound...]
      } else {
        return rest
      }
    }
  }
  /// Whether a leading comment contains `/*`, so that the first keyword depends on whether the engine nests comments.
  fileprivate var beginsWithNestedComment: Bool {
    let comments = self[..<withoutLeadingComments.startIndex]
    return !comments.isEmpty && comments.ranges(of: "/*").count > comments.ranges(of: "*/").count
  }
  /// The text without trailing white space.
  fileprivate var trimmed: Substring {
    var rest = self[...]
    while let last = rest.last, last.isWhitespace { rest.removeLast() }
    return rest
  }
}
