/// What a statement does to transactions, as far as its text tells.
package enum StatementKind: Hashable {
  case commit
  /// Never ends a transaction by committing it.
  case harmless
  case single
  /// May commit, and go on: a procedure, a block, and maintenance in steps.
  case procedure
  /// Several in one text: one of them may be a COMMIT.
  case several

  package init(_ sql: String) {
    // A semicolon within a string counts as well: then the statement is taken for more than it is.
    guard !sql.trimmed.dropLast().contains(";") else {
      self = .several
      return
    }
    switch Self.firstWord(of: sql) {
    case "commit", "end": self = .commit
    case "begin", "start", "rollback", "abort", "savepoint", "release", "show", "set", "reset", "declare", "fetch",
      "close", "listen", "discard":
      self = .harmless
    case "call", "do", "vacuum", "cluster", "reindex": self = .procedure
    // CREATE INDEX CONCURRENTLY, and what there is of that kind; nobody looks through the text of each INSERT for it.
    case "create", "drop", "alter": self = sql.lowercased().contains("concurrently") ? .procedure : .single
    default: self = .single
    }
  }
  /// Returns the first keyword of a statement in lowercase.
  package static func firstWord(of sql: String) -> String {
    sql.withoutLeadingComments.prefix(while: { $0.isLetter }).lowercased()
  }
  /// Whether it is committed as a whole or not at all: not several, nor a procedure, which may commit as it goes.
  package var isWhole: Bool { self != .several && self != .procedure }
  /// Whether something may be committed when it runs; outside of a transaction, a SELECT may call what writes.
  package func mayCommit(isInTransaction: Bool) -> Bool {
    switch self {
    case .commit, .several: true
    case .harmless: false
    case .single, .procedure: !isInTransaction
    }
  }
  /// The same of a text for any engine: in SQLite, `RELEASE` may commit, too.
  ///
  /// Within a transaction, several statements count only where a word that could end it stands somewhere in them.
  package static func mayCommit(_ sql: String, isInTransaction: Bool) -> Bool {
    let kind = StatementKind(sql)
    guard isInTransaction else { return kind.mayCommit(isInTransaction: false) }
    guard kind == .several || kind == .harmless else { return kind == .commit }
    let ends = kind == .several ? ["commit", "end", "release", "rollback", "abort"] : ["release"]
    return sql.utf8.lazy.split { !(97...122).contains($0 | 32) }.contains { word in
      ends.contains { word.elementsEqual($0.utf8) { $0 | 32 == $1 } }
    }
  }
}

/// What a statement does to its transaction as a whole.
package enum TransactionBoundary: Sendable {
  case begin, commit, rollback

  /// Returns nil for a statement that does nothing of this, or more than that (`ROLLBACK TO`, `AND CHAIN`).
  package init?(_ sql: String) {
    // None of them is longer, and others may have hundreds of megabytes.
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
  /// From its first word on.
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
  /// Without white space at the end.
  fileprivate var trimmed: Substring {
    var rest = self[...]
    while let last = rest.last, last.isWhitespace { rest.removeLast() }
    return rest
  }
}
