import Borealis
import BorealisClusterDirectory
import BorealisComputeEngine

// Statements, and the transaction that a client has begun.
extension ControlSession {
  /// Rows of one line of the answer, at most, and bytes after which it ends.
  private static let (rowsTogether, bytesTogether) = (256, 1 << 20)

  /// A transaction of several statements.
  enum Transaction {
    case none
    /// Under way when its connection was last heard of.
    case open
    /// Rolled back with its connection, and the client was told.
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
    let connection = try wait { try await endpoint.connect() }
    guard let setup = engineKind?.shellSetup else { return connection }
    do { _ = try wait { try await connection.execute(setup, parameters: []) } } catch {
      connection.close()
      throw error
    }
    return connection
  }
  /// The cluster's engine, or nil if it is an application's own.
  private var engineKind: EngineKind? {
    try? EngineKind.named(cluster.configuration.engine?.name ?? EngineKind.standard.name)
  }

  /// A custom endpoint, or an instance; what is neither would be waited for in vain.
  private func namedEndpoint(_ name: String) throws -> ClusterEndpoint {
    if let custom = try? cluster.endpoint(name) { return custom }
    let instances = cluster.instances.map(\.name)
    if instances.contains(name) { return cluster.instance(InstanceIdentifier(name)) }
    let known = ["cluster", "reader"] + cluster.customEndpoints.map(\.name) + instances
    throw ControlError(
      "there is no endpoint or instance named '\(name)'; the valid names are \(known.joined(separator: ", "))")
  }

  /// The connection for a statement; nil where the statement has only ended a transaction that was lost.
  private func connection(for text: String) throws -> (any SQLConnection)? {
    if let open = connection, open.isUsable, mayUse(open) { return open }
    connection?.close()
    connection = nil
    if transaction != .none, try endLost(text) { return nil }
    let new = try connect(endpoint)
    connection = new
    return new
  }
  /// Waits while this host checks that the connection's writer has not been replaced; false if it may have been.
  private func mayUse(_ open: any SQLConnection) -> Bool {
    let (cluster, instance) = (cluster, open.instance)
    guard cluster.isHeld(instance) else { return true }
    return (try? wait { try await cluster.awaitLease(for: instance) }) != nil
  }
  /// Runs statements whose rows nobody wants until one fails; tells how many have succeeded before it tells the error.
  func runBatch(_ statements: [String]) throws {
    var done = 0
    do {
      guard let first = statements.first, let connection = try connection(for: first) else { return }
      if let batched = connection as? any SQLBatchConnection {
        let (count, failure) = try whileThere(connection) { await batched.execute(batch: statements) }
        done = count
        if let failure { throw failure }
      } else {
        for sql in statements {
          _ = try whileThere(connection) { try await connection.execute(sql, parameters: []) }
          done += 1
        }
      }
      note("", on: connection)
    } catch {
      if let connection {
        if (error as? SQLError)?.code == .connectionLost { connection.close() }
        note(done < statements.count ? statements[done] : "", on: connection, failure: error)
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
      // That is final, also where the instance goes on.
      if (error as? SQLError)?.code == .connectionLost { connection.close() }
      note(text, on: connection, failure: error)
      throw error
    }
    note(text, on: connection)
    try socket.write(ControlReply.statement(changes: changes, isInTransaction: transaction != .none))
    // A statement that was quick has not scanned much, and asking would double its time.
    guard cluster.configuration.features.hasParallelQuery, engineKind?.isServer == false,
      .now > begin + .milliseconds(2),
      ["select", "with"].contains(StatementKind.firstWord(of: text))
    else { return "" }
    let status = try? wait { try await connection.rows(ParallelQueryCounts.statusStatement, parameters: []) }
    return try status?.first?.get(0) ?? ""
  }

  /// Runs a statement and sends its rows; gives how many it has changed, where that is known.
  private func run(_ sql: String, _ parameters: [ControlValue], on connection: any SQLConnection) throws -> Int? {
    let values = parameters.map(\.sqlValue)
    // Where the client goes, its statement ends, and with it the locks that it holds.
    let source = try whileThere(connection) { try await connection.source(of: sql, parameters: values) }
    var isFirst = true
    while true {
      let rows = try whileThere(connection) { try await source.next() }
      guard let first = rows.first else { break }
      if isFirst { try socket.write(ControlReply.columns(first.columns)) }
      isFirst = false
      var part: [[ControlValue]] = []
      var bytes = 0
      for row in rows {
        part.append(row.values.map { ControlValue($0) })
        bytes += row.values.reduce(0) { $0 + ControlSession.size(of: $1) }
        guard part.count == ControlSession.rowsTogether || bytes > ControlSession.bytesTogether else { continue }
        try socket.write(ControlReply.rows(part))
        (part, bytes) = ([], 0)
      }
      if !part.isEmpty { try socket.write(ControlReply.rows(part)) }
    }
    // SQLite's own question: elsewhere it fails, and with it the transaction under way.
    guard isFirst, engineKind?.isServer == false, ControlSession.changesRows(sql) else {
      return nil
    }
    // The statement is done, whatever becomes of its instance now.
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

  /// Notes what a statement that was run has made of the transaction.
  private func note(_ sql: String, on connection: any SQLConnection, failure: (any Error)? = nil) {
    let isOpen = connection.isInTransaction
    if connection.isUsable {
      transaction = isOpen ? .open : .none
      return
    }
    // A connection that is lost knows nothing any more.
    switch TransactionBoundary(sql) {
    case .commit?, .rollback?: transaction = .none
    case .begin? where failure == nil: transaction = .open
    default:
      guard transaction == .open, let failure else { return }
      // Nothing but a commit has an outcome that nobody knows.
      transaction = (failure as? SQLError)?.isOutcomeUnknown == true ? .none : .lost
    }
  }

  /// Refuses what comes after a transaction was lost: the rest of it must not be committed by itself.
  ///
  /// As PostgreSQL does after an error, until the client ends the transaction; or begins another one, once it knows.
  /// - Returns: whether the statement has ended it; else it begins another one, and is to be run.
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
