#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisSystem
  import CBorealisMariaDB

  /// A user's connection to a MySQL or MariaDB server.
  package final class MySQLUserConnection: UserConnection, @unchecked Sendable {
    // @unchecked: one thread at a time uses `session`; other threads use only `target`, `identifier` and `cutter`.
    private let session: MySQLSession
    private let target: MySQLTarget
    private let identifier: UInt
    private let cutter = SocketCutter()
    private var connection: UnsafeMutablePointer<MYSQL> { session.connection }

    /// Connects to a server, with a connection timeout of `seconds`.
    ///
    /// - Throws: The server's error if it refuses the login, and `.unavailable` if it does not respond in time.
    package init(_ login: UserLogin, seconds: UInt32) throws(SQLError) {
      target = MySQLTarget(
        place: .network(EngineAddress(host: login.host, port: login.port), authority: login.authority),
        user: login.user, password: login.password)
      session = try MySQLSession(target, cutter: cutter, connectSeconds: seconds)
      identifier = session.identifier
      let isReady = ThreadSignal()
      defer { isReady.raise() }
      _ = WorkerThread { [cutter] in if !isReady.wait(milliseconds: 5000) { cutter.cut() } }
      guard mysql_set_server_option(connection, MYSQL_OPTION_MULTI_STATEMENTS_OFF) == 0,
        login.database.map({ mysql_select_db(connection, $0) }) ?? 0 == 0,
        mysql_query(connection, MySQLSession.encodingSetup + ", autocommit = 1") == 0
      else {
        let failure = ServerFailure(of: connection)
        throw failure.error(failure.endsConnection ? .unavailable : failure.code, sql: nil, instance: nil)
      }
    }

    package var isInTransaction: Bool { session.isInTransaction }
    package var hasBackslashEscapes: Bool { session.hasEscapes }
    package func cut() { cutter.cut() }
    package func close() { session.close() }
    package func cancel() {
      var target = target
      target.timeoutSeconds = 3
      _ = try? MySQLSession(target, connectSeconds: 3).execute("KILL QUERY \(identifier)", parameters: [])
    }

    package func run(_ sql: String, _ parameters: [UserParameter], limit: Int, describesSources: Bool)
      throws(SQLError) -> UserResult
    {
      guard !session.isLost else { throw SQLError(.connectionLost, "The connection was lost") }
      var output = UserResult(limit: limit)
      let cancelsExcess = !isInTransaction
      let onExcess = { if cancelsExcess { self.cancel() } }
      // The server cannot prepare every kind of statement, so a statement is prepared only if it has parameters. All
      // others use the text protocol.
      let failure =
        parameters.isEmpty
        ? query(sql, into: &output, onExcess: onExcess)
        : try PreparedStatement(on: connection).run(sql, parameters, into: &output, onExcess: onExcess)
      guard let failure else { return output }
      // An error does not report whether the transaction is still open, but a successful result does. `DO 0`, which has
      // no effect, is run to obtain such a result.
      if failure.endsConnection || mysql_query(connection, "DO 0") != 0 { close() }
      // `onExcess` has canceled the statement, so the error is expected, and the truncated result is returned.
      if output.isTooLarge, cancelsExcess, !failure.leavesOutcomeUnknown { return output }
      throw failure.error(failure.code, sql: nil, instance: nil, isOutcomeUnknown: failure.leavesOutcomeUnknown)
    }

    /// Runs a statement with the text protocol, and keeps the first of its results.
    private func query(_ sql: String, into output: inout UserResult, onExcess: () -> Void) -> ServerFailure? {
      guard mysql_real_query(connection, sql, UInt(sql.utf8.count)) == 0 else { return ServerFailure(of: connection) }
      if mysql_field_count(connection) == 0 {
        output.record(changed: mysql_affected_rows(connection), key: mysql_insert_id(connection))
      }
      repeat {
        if let result = mysql_use_result(connection) {
          defer { mysql_free_result(result) }
          let isFirst = output.columns == nil
          if isFirst { output.describe(result) }
          while let row = mysql_fetch_row(result) {
            guard isFirst, !output.isTooLarge else { continue }
            let lengths = UnsafeBufferPointer(start: mysql_fetch_lengths(result), count: Int(mysql_num_fields(result)))
            output.append(bytes: Int(lengths.reduce(0, +))) {
              lengths.indices.map { i in row[i].map { Array(UnsafeRawBufferPointer(start: $0, count: Int(lengths[i]))) }
              }
            }
            if output.isTooLarge { onExcess() }
          }
        }
        if mysql_errno(connection) != 0 { return ServerFailure(of: connection) }
        if mysql_more_results(connection) == 0 { return nil }
      } while mysql_next_result(connection) == 0
      return ServerFailure(of: connection)
    }
  }

  extension UserResult {
    mutating func record(changed: UInt64, key: UInt64) {
      (changedRows, generatedKey) = (Int(clamping: changed), key == 0 ? nil : key)
    }
    mutating func describe(_ result: UnsafeMutablePointer<MYSQL_RES>) {
      let fields = UnsafeBufferPointer(start: mysql_fetch_fields(result), count: Int(mysql_num_fields(result)))
      columns = fields.map(Column.init)
    }
  }

  extension UserResult.Column {
    fileprivate init(_ field: MYSQL_FIELD) {
      func has(_ flag: Int32) -> Bool { field.flags & UInt32(flag) != 0 }
      let (isBinary, sign) = (field.charsetnr == 63, has(UNSIGNED_FLAG) ? " UNSIGNED" : "")
      let type =
        switch field.type {
        case MYSQL_TYPE_TINY: field.length == 1 && sign.isEmpty ? "BIT" : "TINYINT" + sign
        case MYSQL_TYPE_SHORT: "SMALLINT" + sign
        case MYSQL_TYPE_INT24: "MEDIUMINT" + sign
        case MYSQL_TYPE_LONG: "INT" + sign
        case MYSQL_TYPE_LONGLONG: "BIGINT" + sign
        case MYSQL_TYPE_NEWDECIMAL, MYSQL_TYPE_DECIMAL: "DECIMAL" + sign
        case MYSQL_TYPE_FLOAT: "FLOAT"
        case MYSQL_TYPE_DOUBLE: "DOUBLE"
        case MYSQL_TYPE_BIT: "BIT"
        case MYSQL_TYPE_YEAR: "YEAR"
        case MYSQL_TYPE_DATE: "DATE"
        case MYSQL_TYPE_TIME: "TIME"
        case MYSQL_TYPE_DATETIME: "DATETIME"
        case MYSQL_TYPE_TIMESTAMP: "TIMESTAMP"
        case MYSQL_TYPE_JSON: "JSON"
        case MYSQL_TYPE_NULL: "NULL"
        case MYSQL_TYPE_STRING: isBinary ? "BINARY" : "CHAR"
        case MYSQL_TYPE_VAR_STRING, MYSQL_TYPE_VARCHAR: isBinary ? "VARBINARY" : "VARCHAR"
        default: isBinary ? "BLOB" : "TEXT"
        }
      self.init(label: String(cString: field.name), type: type)
      if field.org_name_length > 0 { name = String(cString: field.org_name) }
      if field.org_table_length > 0 { table = String(cString: field.org_table) }
      (isNullable, isAutoIncrement) = (!has(NOT_NULL_FLAG), has(AUTO_INCREMENT_FLAG))
      // For text, `field.length` counts four bytes per character (utf8mb4). For a decimal, it includes the sign and the
      // decimal point.
      scale = field.decimals < 31 ? Int(field.decimals) : 0
      precision = Int(field.length) / (isBinary ? 1 : 4)
      if type.hasPrefix("DECIMAL") { precision -= (sign.isEmpty ? 1 : 0) + (scale > 0 ? 1 : 0) }
    }
  }
#endif
