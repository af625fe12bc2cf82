import BorealisClusterDirectory
import BorealisSQLShell
import Borealis
import Foundation

/// An error that does not come from SQLite, and whose text contains its code if it has one.
private struct EngineFailure: Error, CustomStringConvertible {
  let text: String
  let isOutcomeUnknown: Bool
  var description: String {
    // The text of an engine's error already mentions an unknown outcome.
    text + (isOutcomeUnknown && !text.contains("unknown") ? "; whether it was committed is unknown" : "")
  }
}

/// Runs a shell's statements on a cluster that another process runs.
package final class ControlExecutor: SQLExecutor {
  private let directory: String
  private let endpoint: String
  private var client: ControlClient
  /// The name of the instance to which the executor is connected.
  package private(set) var instance = ""
  /// Whether a transaction is open.
  package private(set) var isInTransaction = false
  /// Whether the session has ended; all statements are then refused until `acceptNewSession` is called.
  package private(set) var isSessionLost: Bool = false
  /// Whether the next statement must connect again.
  private var isBroken = false
  private var isRunning = false
  /// The time in seconds at which the current statement was first interrupted.
  private var interruptedAt: Int?
  /// The seconds that the cluster has to cancel a statement, after which another interrupt closes the connection.
  private static var cancellationSeconds: Int { 2 }
  /// The statement that was run last.
  private var last = ""
  private var progress: ((String) -> Void)?

  /// Connects to an endpoint of the cluster in a directory: `cluster`, `reader`, a custom endpoint or an instance.
  package init(directory: String, endpoint: String) throws(ControlError) {
    self.directory = directory
    self.endpoint = endpoint
    client = try ControlClient(directory: directory)
    instance = try client.ask(ControlRequest("connect", ["endpoint": endpoint]))
  }

  /// Reports the progress of long statements to `report`.
  package func onProgress(_ report: ((String) -> Void)?) { progress = report }

  /// Lets the next statement run in a new session.
  package func acceptNewSession() { (isSessionLost, isBroken) = (false, isBroken || isSessionLost) }

  /// The maximum size of a statement in bytes.
  ///
  /// The limit bounds memory use, because this process and the cluster each hold several copies of a statement.
  private static let statementMax = 256 << 20

  /// Reconnects if necessary, and refuses a statement that is too large.
  private func prepare(_ statements: [String]) throws {
    guard !isSessionLost else { throw ControlError("the session was lost, so this statement was not run") }
    for sql in statements where sql.utf8.count > Self.statementMax {
      throw SQLiteError(
        code: 18,
        message:
          "the statement has \(sql.utf8.count >> 20) MiB, but a running cluster accepts at most "
          + "\(Self.statementMax >> 20) MiB; nothing was changed")
    }
    if isBroken {
      client = try ControlClient(directory: directory)
      // If the connection broke during COMMIT, the transaction is over, with an unknown outcome. Any other open
      // transaction was rolled back. `lost` makes the cluster refuse the remaining statements of that transaction,
      // which would otherwise autocommit.
      isInTransaction = isInTransaction && TransactionBoundary(last) != .commit
      instance = try client.ask(
        ControlRequest("connect", ["endpoint": endpoint, "lost": isInTransaction ? "yes" : "no"]))
      isBroken = false
    }
    last = statements.last ?? ""
    interruptedAt = nil
  }
  /// Returns the error for statements that got no reply.
  private func unanswered(_ error: ControlError, _ statements: [String]) -> SQLiteError {
    let sql = statements.last ?? ""
    isSessionLost = true
    guard interruptedAt != nil else {
      return SQLiteError(code: 9, message: error.description, sql: sql, isOutcomeUnknown: true)
    }
    // A SELECT on SQLite commits nothing. On a server engine, it can call a function that writes.
    // If the engine is unknown, the rules for a server apply, because they report more outcomes as unknown.
    let isServer = (try? ClusterFile.load(from: directory))?.engineKind.isServer ?? true
    let isQuery =
      !isServer && statements.count == 1 && StatementKind(sql).isWhole && StatementKind.firstWord(of: sql) == "select"
    let isHarmless =
      isQuery || !StatementKind.mayCommit(statements, isInTransaction: isInTransaction, isServer: isServer)
    return SQLiteError(code: 9, message: "interrupted", sql: sql, isOutcomeUnknown: !isHarmless)
  }
  /// Runs one statement.
  package func run(_ sql: String, _ sink: (SQLResultPart) throws -> Void) throws -> SQLSummary {
    try prepare([sql])
    isRunning = true
    defer { isRunning = false }
    let start = ContinuousClock.now
    var summary = SQLSummary(changes: nil, elapsed: .zero)
    var failure: (any Error)?
    do throws(ControlError) {
      summary.note = try client.ask(ControlRequest("sql", ["sql": sql])) { reply in
        switch reply {
        case .event(_, _, let text): progress?(text)
        case .columns(let names): pass(.columns(names))
        case .rows(let rows): for row in rows { pass(.row(row.map(\.sqlValue))) }
        case .statement(let changes, let isOpen):
          summary.changes = changes
          isInTransaction = isOpen
        case .error(let text, let code, let isUnknown, let isOpen):
          isInTransaction = isOpen
          let reported: any Error = noteError(text, code, sql, isOutcomeUnknown: isUnknown)
          failure = failure ?? reported
        default: break
        }
      }
    } catch {
      // Unless an error reply has set `failure`, the cluster's process has exited, or Ctrl-C has closed the connection.
      failure = failure ?? unanswered(error, [sql])
    }
    if let failure { throw failure }
    summary.elapsed = ContinuousClock.now - start
    return summary

    func pass(_ part: SQLResultPart) {
      guard failure == nil else { return }
      do { try sink(part) } catch { failure = error }
    }
  }
  /// Runs statements with one request.
  package func run(batch: [String]) -> (done: Int, failure: (any Error)?) {
    do { try prepare(batch) } catch { return (0, error) }
    isRunning = true
    defer { isRunning = false }
    var (done, failure): (Int, (any Error)?) = (0, nil)
    do throws(ControlError) {
      try client.ask(ControlBatch(batch).request) { reply in
        switch reply {
        case .statement(let count, let isOpen): (done, isInTransaction) = (count ?? 0, isOpen)
        case .error(let text, let code, let isUnknown, let isOpen):
          isInTransaction = isOpen
          failure = noteError(text, code, "", isOutcomeUnknown: isUnknown)
        default: break
        }
      }
    } catch {
      failure = failure ?? unanswered(error, batch)
    }
    return (done, failure)
  }
  /// Notes whether an error reply ends the session, and converts it.
  ///
  /// The code of a statement's error is either a SQLSTATE or a SQLite code such as `SQLITE_BUSY (5)`.
  private func noteError(_ text: String, _ code: String, _ sql: String, isOutcomeUnknown: Bool) -> any Error {
    if code.hasSuffix(ControlSession.lossMark) || code == ControlServer.changing { isSessionLost = true }
    guard code.contains("(") else { return EngineFailure(text: text, isOutcomeUnknown: isOutcomeUnknown) }
    let digits = code.drop { $0 != "(" }.dropFirst().prefix { $0.isNumber }
    return SQLiteError(code: Int32(digits) ?? 1, message: text, isOutcomeUnknown: isOutcomeUnknown)
  }

  /// Cancels the running statement and keeps the session, or gives the session up if the cluster has not reacted.
  package func interrupt() {
    guard let first = interruptedAt else { return _ = requestCancellation() }
    if isRunning, time(nil) - first > Self.cancellationSeconds { client.interrupt() }
  }
  /// Asks the cluster to cancel the running statement, and returns false if none has been sent.
  package func requestCancellation() -> Bool {
    guard isRunning, client.cancelStatement() else { return false }
    interruptedAt = time(nil)
    return true
  }

  /// Makes the cluster's writer import a database from a local file.
  package func importDatabase(_ path: String, replacing: Bool) throws -> SQLImportReport {
    try prepare([])
    guard !isInTransaction else {
      throw SQLiteError(code: 21, message: "an import cannot be part of a transaction")
    }
    var report = SQLImportReport(tables: 0, rows: 0, bytes: 0)
    var failure: (any Error)?
    let whole = URL(fileURLWithPath: path).path
    do throws(ControlError) {
      try client.ask(ControlRequest("import", ["path": whole, "replace": replacing ? "yes" : "no"])) { reply in
        if case .event(_, _, let text) = reply { progress?(text) }
        if case .imported(let tables, let rows, let bytes) = reply {
          report = SQLImportReport(tables: tables, rows: rows, bytes: bytes)
        }
        if case .error(let text, let code, let isUnknown, _) = reply {
          failure = noteError(text, code, "", isOutcomeUnknown: isUnknown)
        }
      }
    } catch { throw failure ?? SQLiteError(code: 1, message: error.description, isOutcomeUnknown: true) }
    return report
  }
}
