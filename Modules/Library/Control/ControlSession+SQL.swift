import Borealis
import BorealisClusterDirectory
import BorealisComputeEngine

// Runs the SQL statements of a client of the control socket. The client's session and its transaction are *lost* if the
// database connection breaks, as in a failover, while the client stays connected.
extension ControlSession {
  /// The numbers of rows and bytes after which a line of a reply ends, and further rows go into the next line.
  private static let (rowsPerLine, bytesPerLine) = (256, 1 << 20)

  /// The state of a transaction of several statements.
  enum Transaction {
    case none
    /// The transaction was open after the last statement.
    case open
    /// The transaction was rolled back when its connection broke, and the client has been told.
    case lost
  }

  func connect(_ name: String) throws -> any SQLConnection {
    let cluster = cluster
    let endpoint: ClusterEndpoint =
      switch name {
      case "cluster", "writer": cluster.writer
      case "reader": cluster.reader
      default: try namedEndpoint(name)
      }
    // The connection is not from the endpoint's pool, so its settings affect no other client.
    let connection = try wait {
      let new: any SQLConnection = try await endpoint.connect()
      // A connection to a reader would otherwise get a new session when the reader follows a new writer.
      _ = try await (new as? any PreparableConnection)?.adopt(.irreplaceable)
      return new
    }
    guard let setup = engineKind?.shellSetup else { return connection }
    do { _ = try wait { try await connection.execute(setup, parameters: []) } } catch {
      connection.close()
      throw error
    }
    return connection
  }
  /// The cluster's engine, or nil for a custom `ComputeEngine`.
  private var engineKind: EngineKind? {
    try? EngineKind.named(cluster.configuration.engine?.name ?? EngineKind.standard.name)
  }

  /// Returns the custom endpoint or the instance endpoint with this name.
  ///
  /// An unknown name is refused here, because an attempt to connect would wait for such an instance until it timed out.
  private func namedEndpoint(_ name: String) throws -> ClusterEndpoint {
    if let custom = try? cluster.endpoint(name) { return custom }
    let instances = cluster.instances.map(\.name)
    if instances.contains(name) { return cluster.instance(InstanceIdentifier(name)) }
    let known = ["cluster", "reader"] + cluster.customEndpoints.map(\.name) + instances
    throw ControlError(
      "there is no endpoint or instance named '\(name)'; the valid names are \(known.joined(separator: ", "))")
  }

  /// Returns the connection for a statement, or nil if it is the ROLLBACK of a lost transaction and need not be run.
  private func connection(for text: String) throws -> (any SQLConnection)? {
    if let open = connection, open.isUsable, mayUse(open) {
      hasUsedSession = true
      return open
    }
    connection?.close()
    connection = nil
    if hasUsedSession { throw refusalAfterLoss(of: text) }
    if transaction != .none, try endLost(text) { return nil }
    let new = try connect(endpoint)
    (connection, hasUsedSession) = (new, true)
    return new
  }
  /// Returns the error for the first statement after the session was lost, which could mean something else now.
  private func refusalAfterLoss(of sql: String) -> SQLError {
    (hasUsedSession, isRefusedAfterLoss) = (false, true)
    var text: String = "the session was lost, as happens in a failover or a restart, so this statement was not run"
    if transaction != .none {
      let boundary: TransactionBoundary? = TransactionBoundary(sql)
      transaction = boundary == .commit || boundary == .rollback ? .none : .lost
      text += "; none of the changes of the open transaction were committed; "
      text += transaction == .lost ? "ROLLBACK, or begin again" : "begin again"
    }
    return SQLError(.connectionLost, text, sql: sql)
  }
  /// Returns whether a statement may run on an open connection.
  ///
  /// If the connection is to the writer and the writer lease has expired, the call waits for the lease to be renewed.
  /// It returns false if the writer was replaced or the wait times out.
  private func mayUse(_ open: any SQLConnection) -> Bool {
    let (cluster, instance) = (cluster, open.instance)
    guard cluster.isHeld(instance) else { return true }
    return (try? wait { try await cluster.awaitLease(for: instance) }) != nil
  }
  /// Runs statements without returning rows until one fails, and reports the number of successes before the error.
  func runBatch(_ statements: [String]) throws {
    var done = 0
    do {
      guard let first = statements.first, let connection = try connection(for: first) else { return }
      if let batched = connection as? any SQLBatchConnection {
        let (count, failure) = try whileConnected(connection) { await batched.execute(batch: statements) }
        done = count
        if let failure { throw failure }
      } else {
        for sql in statements {
          _ = try whileConnected(connection) { try await connection.execute(sql, parameters: []) }
          done += 1
        }
      }
      updateTransaction("", on: connection)
    } catch {
      if let connection {
        if (error as? SQLError)?.code == .connectionLost { connection.close() }
        updateTransaction(done < statements.count ? statements[done] : "", on: connection, failure: error)
      }
      try socket.write(ControlReply.statement(changes: done, isInTransaction: transaction != .none))
      throw error
    }
    try socket.write(ControlReply.statement(changes: done, isInTransaction: transaction != .none))
  }

  func sql(_ text: String, _ parameters: [ControlValue]) throws -> String {
    guard let connection = try connection(for: text) else {
      try socket.write(ControlReply.statement(changes: nil, isInTransaction: false))
      return ""
    }
    let begin = ContinuousClock.now
    let changes: Int?
    do { changes = try run(text, parameters, on: connection) } catch {
      // A connection that has reported its loss is never reused, even if its instance keeps running.
      if (error as? SQLError)?.code == .connectionLost { connection.close() }
      updateTransaction(text, on: connection, failure: error)
      throw error
    }
    updateTransaction(text, on: connection)
    try socket.write(ControlReply.statement(changes: changes, isInTransaction: transaction != .none))
    // The returned text describes how much data Parallel Query has filtered out. Getting that text takes another query,
    // which is skipped if the statement took at most 2 ms.
    guard cluster.configuration.features.hasParallelQuery, engineKind?.isServer == false,
      .now > begin + .milliseconds(2),
      ["select", "with"].contains(StatementKind.firstWord(of: text))
    else { return "" }
    let status = try? wait { try await connection.rows(ParallelQueryCounts.statusStatement, parameters: []) }
    return try status?.first?.get(0) ?? ""
  }

  /// Runs a statement, sends its rows, and returns the number of changed rows if that is known.
  private func run(_ sql: String, _ parameters: [ControlValue], on connection: any SQLConnection) throws -> Int? {
    let values = parameters.map(\.sqlValue)
    // If the client disconnects, its statement ends and releases its locks.
    let source = try whileConnected(connection) { try await connection.source(of: sql, parameters: values) }
    var isFirst = true
    while true {
      let rows = try whileConnected(connection) { try await source.next() }
      guard let first = rows.first else { break }
      if isFirst { try socket.write(ControlReply.columns(first.columns)) }
      isFirst = false
      var part: [[ControlValue]] = []
      var bytes = 0
      for row in rows {
        part.append(row.values.map { ControlValue($0) })
        bytes += row.values.reduce(0) { $0 + ControlSession.size(of: $1) }
        guard part.count == ControlSession.rowsPerLine || bytes > ControlSession.bytesPerLine else { continue }
        try socket.write(ControlReply.rows(part))
        part = []
        bytes = 0
      }
      if !part.isEmpty { try socket.write(ControlReply.rows(part)) }
    }
    // Only SQLite has `changes()`; with another engine, the query would fail and abort the transaction.
    guard isFirst, engineKind?.isServer == false, ControlSession.changesRows(sql) else {
      return nil
    }
    // The statement has already succeeded, so a failure to count its rows must not be reported as its error.
    let counted = try? wait { try await connection.rows("SELECT changes()", parameters: []) }
    return try counted?.first?.get(0, as: Int.self)
  }
  private static func size(of value: SQLValue) -> Int {
    switch value {
    case .text(let text): text.utf8.count
    case .blob(let bytes): 2 * bytes.count
    default: 8
    }
  }
  private static func changesRows(_ sql: String) -> Bool {
    let word = sql.drop { $0.isWhitespace }.prefix { $0.isLetter }.lowercased()
    return ["insert", "update", "delete", "replace"].contains(word)
  }

  // MARK: Transactions

  /// Updates the state of the transaction after a statement.
  private func updateTransaction(_ sql: String, on connection: any SQLConnection, failure: (any Error)? = nil) {
    let isOpen = connection.isInTransaction
    if connection.isUsable {
      transaction = isOpen ? .open : .none
      return
    }
    // A broken connection cannot report its transaction state, so the state is derived from the statement.
    switch TransactionBoundary(sql) {
    case .commit?, .rollback?: transaction = .none
    case .begin? where failure == nil: transaction = .open
    default:
      guard transaction == .open, let failure else { return }
      // An unknown outcome means that the statement attempted a commit, which ends the transaction either way.
      transaction = (failure as? SQLError)?.isOutcomeUnknown == true ? .none : .lost
    }
  }

  /// Refuses statements after a transaction was lost, so that its later statements do not commit without its earlier
  /// ones.
  ///
  /// This lasts until the client sends COMMIT or ROLLBACK, or sends BEGIN after it has been told of the loss.
  ///
  /// - Returns: True for ROLLBACK, and false for such a BEGIN, which must be run.
  /// - Throws: `.connectionLost` for every other statement, including COMMIT.
  private func endLost(_ sql: String) throws -> Bool {
    let boundary = TransactionBoundary(sql)
    if boundary == .begin, transaction == .lost { return false }
    transaction = boundary == .commit || boundary == .rollback ? .none : .lost
    if boundary == .rollback { return true }
    throw SQLError(
      .connectionLost,
      "the connection was lost, and with it the open transaction: none of its changes were committed; "
        + (transaction == .lost ? "ROLLBACK, or begin again" : "begin again"), sql: sql)
  }
}
