#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisSystem

  /// A query with a connection of its own, which can run while an account statement is in progress.
  ///
  /// An account statement, such as `GRANT`, holds MySQL's ACL cache lock until it commits. A login needs that lock, and
  /// with the Rewriter plugin, so does the parsing of every statement. This query does both in advance, and does them
  /// again only after an error.
  final class PreparedQuery: @unchecked Sendable {
    // @unchecked: `prepared` is used only while `lock` is held.
    private let target: MySQLTarget
    private let sql: String
    private let cutter = SocketCutter()
    private let lock = Guarded(())
    private var prepared: (statement: PreparedStatement, session: MySQLSession)?

    /// Connects and prepares the query; blocks.
    ///
    /// If that fails, `rows` tries again.
    init(_ sql: String, on target: MySQLTarget) {
      var target = target
      target.timeoutSeconds = target.timeoutSeconds ?? 10
      (self.target, self.sql) = (target, sql)
      _ = try? prepare()
    }
    deinit { discard() }

    /// Runs the query, and returns its rows; blocks.
    func rows(_ parameters: [UserParameter] = []) throws(SQLError) -> [[String?]] {
      let result = lock.withLock(within: 10_000) { _ in
        Result { () throws(SQLError) in
          if let rows = try? prepared?.statement.rows(parameters) { return rows }
          return try prepare().rows(parameters)
        }
      }
      guard let result else { throw SQLError(.unavailable, "the server does not respond", instance: target.instance) }
      return try result.get()
    }
    /// Closes the connection permanently, and aborts a running query.
    func close() { cutter.cut() }

    private func prepare() throws(SQLError) -> PreparedStatement {
      discard()
      let session = try MySQLSession(target, cutter: cutter, connectSeconds: 3)
      try session.execute(KeptConnection.preamble)
      let statement = try PreparedStatement(on: session.connection)
      if let failure = statement.prepare(sql) { throw failure.error(failure.code, sql: sql, instance: target.instance) }
      prepared = (statement, session)
      return statement
    }
    /// Closes the statement before its connection.
    private func discard() { withExtendedLifetime(prepared?.session) { prepared = nil } }
  }
#endif
