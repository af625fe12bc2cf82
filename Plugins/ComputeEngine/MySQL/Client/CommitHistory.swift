#if MySQL
  import BorealisComputeEngine

  /// Infers from a text that has run whether it may have committed something.
  ///
  /// The server's replies do not show that, because a statement can commit one transaction and begin the next.
  enum CommitHistory {
    /// How a text has failed.
    struct Failure {
      /// The number of results before the error, which is that of the statements unless one of them runs a procedure.
      let results: Int
      /// Whether the server could not parse the statement, and so has not started it.
      let isSyntaxError: Bool

      init(_ error: SQLError, after results: Int) {
        (self.results, isSyntaxError) = (results, error.has(ServerFailure.syntax))
      }
    }
    private enum Effect {
      case nothing, begin, commit, rollback
      /// The statement commits as a whole when it succeeds outside a transaction.
      case atomic
      /// The statement commits an open transaction before it starts, as DDL does, and is otherwise atomic.
      case implicitCommit
      /// The statement can commit at any point.
      case steps
    }

    static func mayHaveCommitted(_ sql: String, wasInTransaction: Bool, failure: Failure?) -> Bool {
      guard !StatementWords.isPlain(sql) else { return !wasInTransaction && failure == nil }
      var isOpen: Bool = wasInTransaction
      for (index, words) in StatementWords(sql, .mysql).statements.enumerated() {
        let (kind, hasFailed) = (effect(of: words), index == failure?.results)
        if hasFailed, failure?.isSyntaxError == true, kind != .steps { return false }
        switch kind {
        case .nothing: break
        case .begin: if exchange(&isOpen, with: true) { return true }
        case .commit: if !hasFailed { return true }
        case .rollback: isOpen = false
        case .atomic: if !isOpen, !hasFailed { return true }
        case .implicitCommit: if isOpen || !hasFailed { return true }
        case .steps: return true
        }
        if hasFailed { break }
      }
      return false
    }

    private static func effect(of words: [String]) -> Effect {
      let second: String = words.count > 1 ? words[1] : ""
      switch words[0] {
      case "show", "use", "savepoint", "release", "explain", "describe", "desc", "prepare", "deallocate", "signal":
        return .nothing
      case "set":
        let commits: Bool = ["password", "default", "statement"].contains(second) || words.contains("autocommit")
        return commits ? .implicitCommit : .nothing
      case "select", "insert", "update", "delete", "replace", "with", "do", "load", "values", "table", "(":
        return .atomic
      case "create" where words.prefix(4).contains("temporary"), "drop" where second == "temporary": return .atomic
      // MariaDB drops the tables of a list that exist, even if it reports an error for another one.
      case "drop" where words.contains(","): return .steps
      case "begin": return second == "not" ? .steps : .begin
      case "start" where second == "transaction": return .begin
      case "commit": return .commit
      case "rollback": return words.prefix(3).contains("to") ? .nothing : .rollback
      case "call", "execute", "if", "case", "loop", "while", "repeat", "for", "declare": return .steps
      default: return second == ":" ? .steps : .implicitCommit
      }
    }
  }
#endif
