import BorealisComputeEngine
import BorealisCore
import CBorealisPQ
import BorealisSystem

/// A blocking libpq connection, which only one thread may use at a time.
final class PQSession: ServerSession {
  typealias Cutter = SocketCutter

  /// Removes the environment variables that libpq reads and that the connection parameters cannot override.
  ///
  /// Users often export them for hosted databases, and they would make connections through a Unix socket fail.
  private static let cleansEnvironment: Void = {
    for name in [
      "PGCHANNELBINDING", "PGDATESTYLE", "PGHOSTADDR", "PGREQUIREAUTH", "PGREQUIREPEER", "PGSERVICE", "PGSSLCERTMODE",
      "PGSSLCRLDIR", "PGSSLMAXPROTOCOLVERSION", "PGSSLMINPROTOCOLVERSION", "PGSSLNEGOTIATION", "PGTZ",
    ] { unsetenv(name) }
  }()
  let cutter: Cutter
  /// The instance's name, for errors.
  let instance: String?
  /// Called after a statement that may commit has been sent, before its result is read.
  var onCommitSent: CommitObserver?
  /// Whether no statement can commit changes, as on a standby.
  var isReadOnly = false
  let connection: OpaquePointer
  var dialect: StatementWords.Dialect { .postgresql }
  private(set) var commits = 0
  private var isClosed = false
  private var preparedNames: Set<String> = []
  let routines = Routines(.postgresql)
  var typeChoices: [Int: TypeChoice] = [:]

  /// Connects to a server, and blocks for at most the timeout.
  ///
  /// - Throws: `.unavailable` if the server is unreachable or not ready; otherwise the server's error.
  init(
    _ target: ConnectionTarget, instance: String? = nil, cutter: Cutter = Cutter(), timeoutMilliseconds: UInt64 = 10_000
  ) throws(SQLError) {
    Self.cleansEnvironment
    self.instance = instance
    self.cutter = cutter
    connection = try PQOpening(
      instance: instance, cutter: cutter, deadline: SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    ).open(target)
    isReadOnly = parameter("in_hot_standby") == "on"
    if target.custom == nil { try useISODates() }
  }
  deinit { close() }

  /// Closes the connection, after which the server rolls back an open transaction.
  func close() {
    guard !isClosed else { return }
    isClosed = true
    cutter.forget()
    PQfinish(connection)
  }
  /// Computes a SCRAM verifier with a new salt on the client, so that the password appears in no server log.
  func verifier(of password: String, for role: String) throws(SQLError) -> String {
    guard let text = PQencryptPasswordConn(connection, password, role, "scram-sha-256") else {
      throw SQLError(.engine, PQSession.trimmed(PQerrorMessage(connection)), instance: instance)
    }
    defer { PQfreemem(text) }
    return String(cString: text)
  }
  /// Returns a parameter that the server has reported in a ParameterStatus message.
  func parameter(_ name: String) -> String? { PQparameterStatus(connection, name).map { String(cString: $0) } }
  /// Whether the connection is closed or broken.
  var isLost: Bool { isClosed || PQstatus(connection) == CONNECTION_BAD }
  /// Whether a transaction is open, including one that has failed.
  var isInTransaction: Bool {
    guard !isLost else { return false }
    let status = PQtransactionStatus(connection)
    return status == PQTRANS_INTRANS || status == PQTRANS_INERROR
  }

  // MARK: Statements

  /// Runs statements and returns the number of rows that the last one changed; parameters require a single statement.
  func execute(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> Int {
    var changed = 0
    try run(sql, parameters) { result in
      changed = PQSession.rowsChanged(result)
      return true
    }
    return changed
  }
  /// Runs one statement and returns all its rows.
  func query(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> [SQLRow] {
    var rows: [SQLRow] = []
    try run(sql, parameters) { result in
      rows = PQSession.rows(result)
      return true
    }
    return rows
  }
  /// Runs a frequent query as the prepared statement `name`, so that the server plans it only once.
  func query(_ sql: String, preparedAs name: String) throws(SQLError) -> [SQLRow] {
    if !preparedNames.contains(name) { _ = try execute("PREPARE \(name) AS \(sql)", parameters: []) }
    preparedNames.insert(name)
    return try query("EXECUTE \(name)", parameters: [])
  }
  /// Runs one statement and passes its rows to `body` as they arrive, until that returns false.
  func forEachRow(_ sql: String, parameters: [SQLValue], _ body: ([SQLRow]) -> Bool) throws(SQLError) {
    try run(sql, parameters, oneByOne: true) { result in
      let rows = PQSession.rows(result)
      return rows.isEmpty ? true : body(rows)
    }
  }

  /// Sends statements and passes each result to `body`, until that returns false.
  private func run(
    _ sql: String, _ parameters: [SQLValue], oneByOne: Bool = false, _ body: (OpaquePointer) -> Bool
  ) throws(SQLError) {
    try Interruption.inEngine { () throws(SQLError) in try send(sql, parameters, oneByOne: oneByOne, body) }
  }
  private func send(
    _ sql: String, _ parameters: [SQLValue], oneByOne: Bool, _ body: (OpaquePointer) -> Bool
  ) throws(SQLError) {
    guard !isLost else {
      throw SQLError(.connectionLost, "the connection was lost; reconnect and try again", sql: sql, instance: instance)
    }
    guard !sql.utf8.contains(0) else {
      throw SQLError(.invalidArgument, SQLError.zeroByte, sql: sql, instance: instance)
    }
    for case .text(let text) in parameters where text.utf8.contains(0) {
      throw SQLError(
        .invalidArgument, "a text value cannot contain a zero byte; use a blob", sql: sql, instance: instance)
    }
    for case .decimal(let text) in parameters where text != "NaN" && SQLValue.decimal(text).decimalParts == nil {
      throw SQLError(.invalidArgument, "'\(text)' is not a decimal number", sql: sql, instance: instance)
    }
    let declared: [Oid] = try types(of: parameters, in: sql)
    let parameters = try convertingEarlyDates(parameters, as: declared, of: sql)
    let isWithinTransaction = isInTransaction
    let mayCommit = !isReadOnly && StatementKind(sql).mayCommit(isInTransaction: isWithinTransaction)
    guard !mayCommit || Interruption.permitCommit() else { throw .cancelled(sql, on: instance) }
    let isSent =
      parameters.isEmpty && !oneByOne
      ? PQsendQuery(connection, sql) == 1
      : PQValues.withParameters(parameters) { values, lengths, formats in
        PQsendQueryParams(connection, sql, Int32(parameters.count), declared, values, lengths, formats, 0) == 1
      }
    guard isSent else {
      // The server may have received and run the statement although sending failed.
      throw isLost
        ? lost(sql, isOutcomeUnknown: mayCommit)
        : SQLError(.invalidArgument, PQSession.trimmed(PQerrorMessage(connection)), sql: sql, instance: instance)
    }
    if oneByOne { PQsetSingleRowMode(connection) }
    if mayCommit { onCommitSent?({ routines.mayWrite(sql) }) }
    let commitsBefore: Int = commits
    do { try receive(sql, mayCommit, isWithinTransaction: isWithinTransaction, body) } catch {
      // The types may have been chosen for an earlier schema.
      if error.code == .statement, !parameters.isEmpty { typeChoices = [:] }
      throw error.after(partialCommit: commits > commitsBefore)
    }
  }

  private func receive(
    _ sql: String, _ mayCommit: Bool, isWithinTransaction: Bool, _ body: (OpaquePointer) -> Bool
  ) throws(SQLError) {
    var failure: SQLError?
    var wantsMore = true
    var isRolledBack = false
    var hasCompleted = false
    while let result = PQgetResult(connection) {
      defer { PQclear(result) }
      switch PQresultStatus(result) {
      case PGRES_TUPLES_OK, PGRES_SINGLE_TUPLE, PGRES_COMMAND_OK, PGRES_EMPTY_QUERY:
        hasCompleted = hasCompleted || PQresultStatus(result) != PGRES_SINGLE_TUPLE
        let tag = String(cString: PQcmdStatus(result))
        isRolledBack = tag == "ROLLBACK"
        if !isReadOnly, tag.hasPrefix("COMMIT") || tag == "PREPARE TRANSACTION" { commits += 1 }
        if wantsMore, failure == nil, !body(result) {
          wantsMore = false
          // Cancelling would abort an open transaction, so in that case the remaining rows are read and discarded.
          if !isWithinTransaction { cancel() }
        }
      case PGRES_COPY_IN:
        PQputCopyEnd(connection, "COPY FROM STDIN is not supported on this connection; use psql")
      case PGRES_COPY_OUT:
        failure =
          failure
          ?? SQLError(
            .statement, "COPY TO STDOUT is not supported on this connection; use psql", sql: sql, instance: instance)
        drainCopy()
      case PGRES_COPY_BOTH:
        // A replication command can be stopped only by closing the connection.
        cutter.cut()
        failure =
          failure
          ?? SQLError(
            .statement, "the replication protocol is not supported on this connection", sql: sql, instance: instance)
      default:
        if mayCommit, !isWithinTransaction, PQSession.mayHaveCommittedPart(sql, before: result) { commits += 1 }
        failure = failure ?? PQSession.error(result, sql, instance)
      }
    }
    if isLost {
      // An `admin_shutdown` error means that the current statement was rolled back. The outcome is then known, unless
      // an earlier statement in `sql` has completed, and so may have committed, or the current statement can commit
      // part of its work before it ends.
      if let failure, failure.engineCode.hasSuffix(SQLState.shutdown),
        !mayCommit || !hasCompleted && StatementKind(sql).isWhole
      {
        throw failure
      }
      throw lost(sql, isOutcomeUnknown: mayCommit)
    }
    // If the caller has stopped reading rows, errors are ignored, because the statement may have been cancelled above.
    // An error inside a transaction is not lost: it aborts the transaction, so the later COMMIT throws.
    guard wantsMore else { return }
    if let failure { throw failure }
    if isRolledBack, StatementKind(sql) == .commit {
      throw SQLError(
        .statement, "the transaction was rolled back instead of committed because one of its statements failed",
        sql: sql,
        instance: instance)
    }
    if mayCommit, !isRolledBack, !isInTransaction { commits += 1 }
  }
  /// Returns whether a statement outside a transaction is one that commits in steps, and had started when it failed.
  private static func mayHaveCommittedPart(_ sql: String, before failure: OpaquePointer) -> Bool {
    guard !StatementWords.isPlain(sql) else { return false }
    // An error of class 42 without a context is about the statement's own text, names or privileges.
    let isRejected: Bool = error(failure, nil, nil).state?.hasPrefix("42") == true
    if isRejected, PQresultErrorField(failure, Int32(UInt8(ascii: "W"))) == nil { return false }
    // Several statements form an implicit transaction, in which none of them can commit in steps.
    let statements: [[String]] = StatementWords(sql, .postgresql).statements
    guard statements.count == 1, let words = statements.first else { return false }
    switch words[0] {
    case "call": return true
    case "do": return sql.lowercased().split { !$0.isLetter }.contains { $0 == "commit" || $0 == "call" }
    case "create", "drop", "alter", "reindex": return words.contains("concurrently")
    default: return false
    }
  }
  func lost(_ sql: String?, isOutcomeUnknown: Bool) -> SQLError {
    let words = PQSession.trimmed(PQerrorMessage(connection)).split(separator: "\n").first.map(String.init)
    return SQLError(
      .connectionLost, words ?? "the connection was lost", sql: sql, instance: instance,
      isOutcomeUnknown: isOutcomeUnknown)
  }
  private func drainCopy() {
    var buffer: UnsafeMutablePointer<CChar>?
    while PQgetCopyData(connection, &buffer, 0) > 0 {
      PQfreemem(buffer)
      buffer = nil
    }
  }
  private func cancel() {
    guard let request = PQgetCancel(connection) else { return }
    var text = [CChar](repeating: 0, count: 256)
    PQcancel(request, &text, Int32(text.count))
    PQfreeCancel(request)
  }

  private static func rowsChanged(_ result: OpaquePointer) -> Int {
    guard let tag = PQcmdStatus(result).map({ String(cString: $0) }),
      ["INSERT", "UPDATE", "DELETE", "MERGE"].contains(where: { tag.hasPrefix($0) })
    else { return 0 }
    return PQcmdTuples(result).flatMap { Int(String(cString: $0)) } ?? 0
  }
  private static func rows(_ result: OpaquePointer) -> [SQLRow] {
    let count = PQntuples(result)
    guard count > 0 else { return [] }
    let columns = (0..<PQnfields(result)).map { column in
      (name: PQfname(result, column).map { String(cString: $0) } ?? "", type: PQftype(result, column))
    }
    let names = columns.map(\.name)
    return (0..<count).map { row in
      SQLRow(
        columns: names,
        values: columns.indices.map { PQValues.value(result, row, Int32($0), columns[$0].type) })
    }
  }
  func execute(setup: SessionSetup) throws(SQLError) { for sql in setup.statements { try execute(sql) } }
  func reset() throws(SQLError) -> Bool {
    try execute("DISCARD ALL")
    try useISODates()
    return true
  }
  /// Makes the server write dates in the format that can be decoded, and keeps the order in which it reads their parts.
  ///
  /// As an option of the login, this setting would replace the order that the user's role or database has.
  private func useISODates() throws(SQLError) {
    guard parameter("DateStyle")?.hasPrefix("ISO") == false else { return }
    try execute("SET DateStyle = ISO")
  }
  func begin(_ kind: TransactionKind) throws(SQLError) {
    _ = try execute(kind == .read ? "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY" : "BEGIN", parameters: [])
  }
  /// Does nothing, because `begin` leaves the session unchanged.
  func finishTransaction() {}
}
