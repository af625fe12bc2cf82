import Borealis

/// A statement with the values of `$1`, `$2`, and so on.
struct Statement: Sendable, ExpressibleByStringInterpolation, CustomStringConvertible {
  var sql: String
  var values: [SQLValue] = []
  /// Whether the caller passes the statement to `execute` even if it is a query.
  var discardsRows: Bool = false
  /// Whether the result is the statement's rows instead of the number of changed rows.
  var isQuery: Bool { !discardsRows && (sql.hasPrefix("SELECT") || sql.contains("RETURNING")) }
  var discardingRows: Statement {
    var statement: Statement = self
    statement.discardsRows = true
    return statement
  }

  init(_ sql: String, _ values: SQLValue...) { (self.sql, self.values) = (sql, values) }
  init(stringLiteral sql: String) { self.sql = sql }

  var description: String { sql.debugDescription + (values.isEmpty ? "" : " \(values)") }
}

/// The rows that a call returned; a number of changed rows is a row with one value.
typealias Rows = [[SQLValue]]

/// One call on an endpoint, and what happens to the cluster or the calling task meanwhile.
struct Call: Sendable {
  enum Form: Sendable {
    case single(Statement)
    /// Several statements in one `execute`.
    case script([Statement])
    /// A `query` that the caller abandons after some rows.
    case stream(Statement, taking: Int)
    case transaction(TransactionKind, [Statement], Ending)
  }
  /// What the closure of a transaction does besides running its statements.
  enum Ending: Sendable, Equatable {
    case commit
    /// The closure throws `OwnError` after its statements.
    case abort
    /// The first of three allowed attempts ends with a deadlock.
    case deadlockOnce
    /// The calling task is cancelled before the statement with this index.
    case cancel(before: Int)
  }
  enum Expectation: Sendable {
    case plainResult
    /// The call may throw an error that is not retryable, because it depends on a session that calls do not share.
    case plainResultOrRefusal
    case refusal
    /// The call must end with a timeout or a cancellation.
    case interruption
  }
  enum Fault: Sendable {
    case timeout(Duration)
    case cancellation(after: Duration)
    case kill(after: Duration)
    case killDuringCommit
    case plannedFailover
    /// The call has no write quorum, and is cancelled or has a timeout.
    case lostQuorum(isCancelled: Bool)
  }
  struct OwnError: Error {}

  var form: Form
  var expectation: Expectation = .plainResult
  var fault: Fault?
  /// Whether the session state of the call ends with it, so that the plain connection must be replaced.
  var endsSession: Bool = false

  init(_ form: Form, _ expectation: Expectation = .plainResult, fault: Fault? = nil, endsSession: Bool = false) {
    (self.form, self.expectation, self.fault, self.endsSession) = (form, expectation, fault, endsSession)
  }
}

/// Calls that belong together; the later ones are skipped if a fault makes an earlier one fail.
struct Scenario: Sendable {
  let name: String
  let calls: [Call]
}
