#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisSystem
  import CBorealisMariaDB

  /// A server and the account with which to connect to it.
  struct MySQLTarget: Sendable {
    enum Place: Sendable {
      case socket(String)
      /// An address that is reached through TLS, with the file of the authority that must have signed its certificate.
      case network(EngineAddress, authority: String)
    }
    var place: Place
    var user: String
    var password: String
    /// The instance's name, for errors.
    var instance: String?
    /// The time after which the server counts as lost if it does not answer a statement, or nil for no limit.
    var timeoutSeconds: UInt32?
  }

  /// A connection of the client library, for one thread at a time; every call blocks.
  final class MySQLSession: ServerSession {
    private static let initializesLibrary: Void = { _ = mysql_server_init(0, nil, nil) }()

    let instance: String?
    var isReadOnly = false
    /// Called when a statement that may commit has been sent, before its result is read.
    var onCommitSent: CommitObserver?
    /// Called after a statement that may have changed session state.
    ///
    /// The argument is the statement's text if the statement has only set the SQL mode, and nil otherwise.
    var onSessionChange: ((_ modeStatement: String?) -> Void)?
    /// Asks the server to end the running statement.
    var cancel: (() -> Void)?
    /// The statements that have set the session's variables after it connected, which `reset` repeats.
    var initialization = "DO 0"
    /// The result of `stateQuery` before a pooled session was first used.
    private var initialState: SQLRow?
    /// Selects what the server's reset does not return to the state of a new connection.
    private static let stateQuery = "SELECT @@collation_connection, DATABASE(), @@init_connect, CURRENT_ROLE() LIMIT 1"
    private(set) var isLost = false
    private let cutter: SocketCutter
    let connection: UnsafeMutablePointer<MYSQL>
    private var isClosed = false
    /// Whether `begin` has started the open transaction.
    private var hasBegun = false
    /// The error with which the server has rolled back the transaction that `begin` started.
    ///
    /// Statements fail with this error until the caller ends the transaction, because they would otherwise run in
    /// autocommit mode.
    private var abort: SQLError?
    /// Whether `begin` has made the session read-only.
    private var hasRestrictedSession = false
    private(set) var commits = 0
    let routines = Routines(.mysql)
    var dialect: StatementWords.Dialect { .mysql }

    /// Connects to a server.
    ///
    /// - Throws: `.unavailable` if the server does not respond in time, or the server's refusal.
    init(_ target: MySQLTarget, cutter: SocketCutter = SocketCutter(), connectSeconds: UInt32 = 10) throws(SQLError) {
      Self.initializesLibrary
      guard let connection = mysql_init(nil) else { throw SQLError(.engine, "the client library is out of memory") }
      func set<Value: BitwiseCopyable>(_ option: mysql_option, _ value: Value) {
        withUnsafeBytes(of: value) { _ = mysql_options(connection, option, $0.baseAddress) }
      }
      set(MYSQL_OPT_CONNECT_TIMEOUT, connectSeconds)
      set(MYSQL_OPT_LOCAL_INFILE, UInt32(0))
      if let seconds = target.timeoutSeconds {
        for option in [MYSQL_OPT_READ_TIMEOUT, MYSQL_OPT_WRITE_TIMEOUT] { set(option, seconds) }
      }
      mysql_options(connection, MYSQL_SET_CHARSET_NAME, "utf8mb4")
      let flags = UInt(CLIENT_FOUND_ROWS) | Self.severalStatements
      let opened: UnsafeMutablePointer<MYSQL>?
      switch target.place {
      case .socket(let path):
        opened = mysql_real_connect(connection, "localhost", target.user, target.password, nil, 0, path, flags)
      case .network(let address, let authority):
        set(MYSQL_OPT_PROTOCOL, MYSQL_PROTOCOL_TCP.rawValue)
        mysql_options(connection, MYSQL_OPT_SSL_CA, authority)
        for option in [MYSQL_OPT_SSL_ENFORCE, MYSQL_OPT_SSL_VERIFY_SERVER_CERT] { set(option, my_bool(1)) }
        opened = mysql_real_connect(
          connection, address.host, target.user, target.password, nil, UInt32(address.port), nil, flags)
      }
      guard opened != nil else {
        defer { mysql_close(connection) }
        let failure = ServerFailure(of: connection)
        throw failure.error(failure.endsConnection ? .unavailable : failure.code, sql: nil, instance: target.instance)
      }
      (self.connection, self.cutter, instance) = (connection, cutter, target.instance)
      _ = fcntl(mysql_get_socket(connection), F_SETFD, FD_CLOEXEC)
      cutter.follow(mysql_get_socket(connection))
    }
    deinit { close() }
    /// The capabilities `CLIENT_MULTI_STATEMENTS` and `CLIENT_MULTI_RESULTS`.
    private static let severalStatements: UInt = 3 << 16

    func close() {
      guard !isClosed else { return }
      (isClosed, isLost) = (true, true)
      cutter.forget()
      mysql_close(connection)
    }
    /// The connection ID, as used by `KILL`.
    var identifier: UInt { mysql_thread_id(connection) }
    var isInTransaction: Bool { !isLost && (abort != nil || hasStatus(SERVER_STATUS_IN_TRANS)) }
    /// Whether a backslash in a string is an escape character in the session's SQL mode.
    var hasEscapes: Bool { !hasStatus(SERVER_STATUS_NO_BACKSLASH_ESCAPES) }
    private func hasStatus(_ flag: Int32) -> Bool {
      !isClosed && borealis_mariadb_status(connection) & UInt32(flag) != 0
    }

    func execute(setup: SessionSetup) throws(SQLError) {
      // A new session gets the setup too, and a pooled session has no other state that could be lost.
      let observer = exchange(&onSessionChange, with: nil)
      defer { if !setup.isPooled { onSessionChange = observer } }
      if setup.isPooled, initialState == nil { initialState = try query(Self.stateQuery).first }
      for sql in setup.statements { try execute(sql) }
    }
    func reset() throws(SQLError) -> Bool {
      // The server runs `init_connect` only for a new connection.
      guard !isLost, let initialState, [.null, .text("")].contains(initialState[2]),
        mysql_reset_connection(connection) == 0
      else { return false }
      var statements = ["SET NAMES utf8mb4 COLLATE \(initialState[0])", initialization]
      if case .text(let name) = initialState[1] { statements.append("USE `\(name.escaping("`", with: "`"))`") }
      return try query((statements + [Self.stateQuery]).joined(separator: "; ")) == [initialState]
    }
    func begin(_ kind: TransactionKind) throws(SQLError) {
      if kind == .read {
        // DDL and procedures can end a read-only transaction and then write, unless the whole session is read-only.
        if !isReadOnly {
          let isOldMariaDB: Bool = (100_000..<110_100).contains(mysql_get_server_version(connection))
          let mode: String = isOldMariaDB ? "tx_read_only" : "transaction_read_only"
          hasRestrictedSession = try runOwn("SELECT @@\(mode) LIMIT 1").first?[0] != 1
        }
        let restriction: String = hasRestrictedSession ? "SET SESSION TRANSACTION READ ONLY; " : ""
        try runOwn(restriction + "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
      }
      try execute(kind == .read ? "START TRANSACTION READ ONLY, WITH CONSISTENT SNAPSHOT" : "START TRANSACTION")
      hasBegun = true
    }
    func finishTransaction() throws(SQLError) {
      if hasRestrictedSession { try runOwn("SET SESSION TRANSACTION READ WRITE") }
      hasRestrictedSession = false
    }
    /// Runs statements that count neither as commits nor as changes of the session.
    @discardableResult
    private func runOwn(_ sql: String) throws(SQLError) -> [SQLRow] {
      let (observer, wasReadOnly) = (exchange(&onSessionChange, with: nil), exchange(&isReadOnly, with: true))
      defer { (onSessionChange, isReadOnly) = (observer, wasReadOnly) }
      return try query(sql, parameters: [])
    }
    @discardableResult
    func execute(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> Int {
      try run(sql, parameters, onRow: nil)
    }
    func query(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> [SQLRow] {
      var rows: [SQLRow] = []
      try forEachRow(sql, parameters: parameters) { more in
        rows += more
        return true
      }
      return rows
    }
    func forEachRow(_ sql: String, parameters: [SQLValue], _ body: ([SQLRow]) -> Bool) throws(SQLError) {
      let result = withoutActuallyEscaping(body) { body in
        Result { () throws(SQLError) in try run(sql, parameters) { body([$0]) } }
      }
      _ = try result.get()
    }

    /// What the server has answered to one text.
    private struct Reply {
      /// The number of rows that the last statement changed.
      var changed = 0
      /// The number of complete results.
      var results = 0
      /// The number of rows in all results.
      var rows = 0
      /// Whether the statement was canceled because its remaining rows are not wanted.
      var wasCancelled = false
      var error: SQLError?
    }
    /// Runs statements, and returns the number of rows that the last one changed.
    ///
    /// Once `onRow` returns false, the remaining rows are discarded. Outside a transaction, the statement is also
    /// canceled, and its error is then ignored unless the connection is lost.
    private func run(_ sql: String, _ parameters: [SQLValue], onRow: ((SQLRow) -> Bool)?) throws(SQLError) -> Int {
      guard !isLost else {
        throw SQLError(
          .connectionLost, "the connection was lost; reconnect and try again", sql: sql, instance: instance)
      }
      if let error = abort {
        if sql == "COMMIT" || sql == "ROLLBACK" { abort = nil }
        if sql != "ROLLBACK" { throw error }
      }
      let statement = try BoundStatement(sql, parameters, hasEscapes: hasEscapes)
      let (wasInTransaction, commitsBefore) = (isInTransaction, commits)
      let mayCommit = !isReadOnly && statement.mayCommit(isInTransaction: wasInTransaction)
      guard !mayCommit || Interruption.permitCommit() else { throw .cancelled(sql, on: instance) }
      // Most procedures do not commit, which is proven if a savepoint still exists after the call.
      let hasSavepoint: Bool =
        mayCommit && hasBegun && statement.isCall && mysql_query(connection, "SAVEPOINT borealis_call") == 0
      var reply: Reply = send(statement.bytes, as: sql, isSingle: statement.isSingle, mayCommit: mayCommit, onRow)
      var dates: DatePlaces? = statement.repeatableDates
      while let error = reply.error, error.has(ServerFailure.wrongValue), reply.results == 0, reply.rows == 0, !isLost,
        let bytes = dates?.adapting(statement.bytes, to: error.message)
      {
        guard !Interruption.isCancelled else { throw .cancelled(sql, on: instance) }
        reply = send(bytes, as: sql, isSingle: statement.isSingle, mayCommit: mayCommit, onRow)
      }
      let isIntact: Bool = hasSavepoint && !isLost && mysql_query(connection, "RELEASE SAVEPOINT borealis_call") == 0
      if mayCommit, !isIntact {
        let failure = reply.error.map { CommitHistory.Failure($0, after: reply.results) }
        if CommitHistory.mayHaveCommitted(sql, wasInTransaction: wasInTransaction, failure: failure) { commits += 1 }
      }
      if statement.changesSession {
        let setsMode: Bool = reply.error == nil && statement.isSingle && sql.hasPrefix("SET SESSION sql_mode")
        onSessionChange?(setsMode ? sql : nil)
      }
      if hasBegun, !isLost, !hasStatus(SERVER_STATUS_IN_TRANS) {
        hasBegun = false
        if sql != "COMMIT", sql != "ROLLBACK" { try continueTransaction(after: reply.error) }
      }
      if let error = reply.error, !reply.wasCancelled || isLost {
        throw error.after(partialCommit: commits > commitsBefore)
      }
      // With RETURNING, the server sends the changed rows instead of their number.
      return statement.isOneChange && reply.rows > 0 ? reply.rows : reply.changed
    }
    /// Sends statements, and reads all their results.
    private func send(
      _ bytes: [UInt8], as sql: String, isSingle: Bool, mayCommit: Bool, _ onRow: ((SQLRow) -> Bool)?
    ) -> Reply {
      Interruption.inEngine { () -> Reply in
        let wasInTransaction = isInTransaction
        var isSuccessful = bytes.withUnsafeBytes {
          mysql_send_query(connection, $0.baseAddress?.assumingMemoryBound(to: CChar.self), UInt($0.count)) == 0
        }
        if isSuccessful, mayCommit { onCommitSent?({ routines.mayWrite(sql) }) }
        isSuccessful = isSuccessful && mysql_read_query_result(connection) == 0
        var (reply, wantsRows) = (Reply(), onRow != nil)
        while isSuccessful {
          reply.changed = mysql_field_count(connection) == 0 ? Int(clamping: mysql_affected_rows(connection)) : 0
          if let result = mysql_use_result(connection) {
            let columns = ResultColumns(of: result)
            while let row = mysql_fetch_row(result) {
              reply.rows += 1
              guard wantsRows, onRow?(columns.row(row, of: result)) == false else { continue }
              // The server never finishes its reply to a script that is canceled between two statements.
              (wantsRows, reply.wasCancelled) = (false, isSingle && !wasInTransaction)
              if reply.wasCancelled { cancel?() }
            }
            mysql_free_result(result)
          }
          isSuccessful = mysql_errno(connection) == 0
          if isSuccessful { reply.results += 1 }
          guard isSuccessful, mysql_more_results(connection) != 0 else { break }
          isSuccessful = mysql_next_result(connection) == 0
        }
        if !isSuccessful { reply.error = failure(of: sql, mayCommit: mayCommit) }
        return reply
      }
    }
    private func failure(of sql: String, mayCommit: Bool) -> SQLError {
      let failure = ServerFailure(of: connection)
      // An error does not report whether the transaction is still open, so a statement that does nothing is sent to
      // fetch that status.
      isLost = failure.endsConnection || mysql_query(connection, "DO 0") != 0
      return failure.error(
        failure.code, sql: sql, instance: instance, isOutcomeUnknown: mayCommit && failure.leavesOutcomeUnknown)
    }
    /// Keeps the caller's remaining statements from running in autocommit mode after the server has ended the
    /// transaction.
    ///
    /// DDL commits implicitly, so a new transaction is started after it. After an error, `abort` is set instead.
    private func continueTransaction(after error: SQLError?) throws(SQLError) {
      abort = error
      guard error == nil else { return }
      do throws(SQLError) { try execute("START TRANSACTION") } catch {
        abort = error
        throw error
      }
      hasBegun = true
    }
  }

  /// A connection that several threads use in turn, and that is opened again after it was lost.
  final class KeptConnection: @unchecked Sendable {
    // @unchecked: `session` is used only while `sessionLock` is held.
    private let target: MySQLTarget
    private let cutter = SocketCutter()
    private let sessionLock = Guarded(())
    private var session: MySQLSession?

    init(_ target: MySQLTarget) {
      var target = target
      target.timeoutSeconds = target.timeoutSeconds ?? 10
      self.target = target
    }
    /// Runs statements that can safely be repeated, and returns their rows; blocks.
    @discardableResult
    func query(_ sql: String, _ parameters: SQLValue...) throws(SQLError) -> [SQLRow] {
      let result = sessionLock.withLock(within: 10_000) { _ in
        Result { () throws(SQLError) in
          if let session, !session.isLost {
            do throws(SQLError) { return try session.query(sql, parameters: parameters) } catch {
              guard session.isLost else { throw error }
            }
          }
          session = nil
          let new = try MySQLSession(target, cutter: cutter, connectSeconds: 3)
          session = new
          return try new.query(Self.preamble, parameters: []) + new.query(sql, parameters: parameters)
        }
      }
      guard let result else { throw SQLError(.unavailable, "the server does not respond", instance: target.instance) }
      return try result.get()
    }
    /// Closes the connection permanently, and aborts a running statement.
    func close() { cutter.cut() }

    /// The statement that makes an internal session independent of the server parameters that users can set.
    static let preamble = """
      SET SESSION sql_mode = '', autocommit = 1, lock_wait_timeout = 2, wait_timeout = 31536000, \
      sql_select_limit = 18446744073709551615, sql_safe_updates = 0
      """
  }
#endif
