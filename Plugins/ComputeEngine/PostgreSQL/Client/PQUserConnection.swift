import BorealisComputeEngine
import BorealisDatabaseServer
import BorealisSystem
import CBorealisPQ

/// A user's connection to a PostgreSQL server.
package final class PQUserConnection: UserConnection, @unchecked Sendable {
  // @unchecked: one thread at a time uses `session`; other threads call only `cut` and `cancel`, which are thread-safe.
  private let session: PQSession
  private let canceller = PQSession.Canceller()

  /// Connects to a server; `application` is the name that `pg_stat_activity` shows.
  ///
  /// - Throws: `.unavailable` if the server does not respond in time, or the server's refusal.
  package init(_ login: UserLogin, application: String, seconds: UInt32) throws(SQLError) {
    let target = ConnectionTarget(
      host: login.host, port: login.port, user: login.user, password: login.password,
      database: login.database ?? "postgres", security: .verified(authority: login.authority), application: application)
    session = try PQSession(target, timeoutMilliseconds: UInt64(seconds) * 1000)
    session.register(canceller)
  }

  package var isInTransaction: Bool { session.isInTransaction }
  package var hasBackslashEscapes: Bool { session.parameter("standard_conforming_strings") == "off" }
  package func cancel() { canceller.cancel() }
  package func cut() { session.cutter.cut() }
  package func close() { session.close() }

  package func run(_ sql: String, _ parameters: [UserParameter], limit: Int, describesSources: Bool) throws(SQLError)
    -> UserResult
  {
    // A statement whose rows exceed `limit` is canceled, except in a transaction, which a cancellation would abort.
    let cancelsExcess = !isInTransaction
    try send(sql, parameters)
    var (output, sources) = (UserResult(limit: limit), [String]())
    var failure: SQLError?
    while let result = PQgetResult(session.connection) {
      defer { PQclear(result) }
      let status = PQresultStatus(result)
      if output.columns == nil, status == PGRES_SINGLE_TUPLE || status == PGRES_TUPLES_OK {
        let fields = 0..<PQnfields(result)
        output.columns = fields.map { Self.column($0, of: result) }
        sources = fields.map { "(\($0), \(PQftype(result, $0)), \(PQftable(result, $0)), \(PQftablecol(result, $0)))" }
      }
      switch status {
      case PGRES_SINGLE_TUPLE:
        guard !output.isTooLarge else { continue }
        Self.append(result, to: &output)
        if output.isTooLarge, cancelsExcess { cancel() }
      case PGRES_TUPLES_OK, PGRES_COMMAND_OK, PGRES_EMPTY_QUERY:
        let tag = String(cString: PQcmdStatus(result))
        if ["INSERT", "UPDATE", "DELETE", "MERGE"].contains(where: tag.hasPrefix) {
          output.changedRows = Int(String(cString: PQcmdTuples(result))) ?? 0
        } else if tag == "ROLLBACK", StatementKind(sql) == .commit {
          let message = "ERROR: the transaction was rolled back because one of its statements had failed"
          failure = SQLError(.statement, message, engineCode: SQLState.engineCode("25P02"))
        }
      case PGRES_COPY_IN: PQputCopyEnd(session.connection, "this connection cannot send data; use psql")
      case PGRES_COPY_OUT, PGRES_COPY_BOTH:
        // Closing the connection is the only way to stop the output of COPY at once.
        close()
        throw SQLError(
          .statement, "ERROR: COPY TO STDOUT is not supported, and the connection was closed; use SELECT or psql",
          engineCode: SQLState.engineCode("0A000"))
      default: failure = failure ?? Self.error(result)
      }
    }
    guard !session.isLost else { throw lost }
    if let failure, !(output.isTooLarge && cancelsExcess) { throw failure }
    if let columns = output.columns, !columns.isEmpty, !output.isTooLarge,
      describesSources || columns.contains(where: \.type.isEmpty)
    {
      output.columns = try described(columns, sources: sources)
    }
    return output
  }

  private var lost: SQLError { SQLError(.connectionLost, "The connection was lost", isOutcomeUnknown: true) }

  /// Sends a statement with the extended protocol, in which the server refuses a text with more than one statement.
  private func send(_ sql: String, _ parameters: [UserParameter]) throws(SQLError) {
    guard !session.isLost else { throw lost }
    let typed = parameters.map(Self.typed)
    let isSent = PQValues.withParameters(typed.map(\.value)) { values, lengths, formats in
      PQsendQueryParams(session.connection, sql, Int32(typed.count), typed.map(\.type), values, lengths, formats, 0)
    }
    guard isSent == 1 else {
      throw session.isLost ? lost : SQLError(.invalidArgument, PQSession.trimmed(PQerrorMessage(session.connection)))
    }
    PQsetSingleRowMode(session.connection)
  }

  /// Completes the descriptions of columns from the system catalogs.
  private func described(_ columns: [UserResult.Column], sources: [String]) throws(SQLError) -> [UserResult.Column] {
    let sql = """
      SELECT t.typname, e.typname, n.nspname, c.relname, a.attname, a.attnotnull,
        a.attidentity <> '' OR pg_catalog.pg_get_expr(d.adbin, d.adrelid) LIKE 'nextval(%'
      FROM (VALUES \(sources.joined(separator: ", "))) AS s (place, type, source, number)
      LEFT JOIN pg_catalog.pg_type t ON t.oid = s.type::pg_catalog.oid
      LEFT JOIN pg_catalog.pg_type e ON e.oid = t.typelem AND e.typarray = t.oid AND e.typdelim = ','
      LEFT JOIN pg_catalog.pg_class c ON c.oid = s.source::pg_catalog.oid
      LEFT JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
      LEFT JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid AND a.attnum = s.number
      LEFT JOIN pg_catalog.pg_attrdef d ON d.adrelid = c.oid AND d.adnum = s.number
      ORDER BY s.place
      """
    let rows: [[[UInt8]?]]
    do { rows = try run(sql, [], limit: .max, describesSources: false).rows } catch {
      throw SQLError(
        error.code, "The statement has run, but its columns could not be described: \(error.message)",
        engineCode: error.engineCode, isOutcomeUnknown: error.isOutcomeUnknown)
    }
    return zip(columns, rows).map { column, row in
      let texts = row.map { $0.map { String(decoding: $0, as: UTF8.self) } }
      var column = column
      (column.type, column.elementType) = (texts[0] ?? column.type, texts[1])
      (column.schema, column.table, column.name) = (texts[2] ?? "", texts[3] ?? "", texts[4] ?? column.name)
      (column.isNullable, column.isAutoIncrement) = (texts[5].map { $0 == "f" }, texts[6] == "t")
      return column
    }
  }

  /// The names of common types by OID, which saves a catalog query; the OIDs are from `pg_type.dat` and never change.
  private static let typeNames: [Oid: String] = [
    16: "bool", 17: "bytea", 19: "name", 20: "int8", 21: "int2", 23: "int4", 25: "text", 114: "json", 700: "float4",
    701: "float8", 1042: "bpchar", 1043: "varchar", 1082: "date", 1083: "time", 1114: "timestamp", 1184: "timestamptz",
    1700: "numeric", 2950: "uuid", 3802: "jsonb",
  ]

  private static func typed(_ parameter: UserParameter) -> (value: SQLValue, type: Oid) {
    let (value, name): (SQLValue, String) =
      switch parameter {
      case .null: (.null, "")
      case .boolean(let value): (.integer(value ? 1 : 0), "bool")
      case .integer(let value): (.integer(value), "int8")
      case .real(let value): (.real(value), "float8")
      case .blob(let value): (.blob(value), "bytea")
      case .text(let value, let type): (.text(value), type == .decimal ? "numeric" : type.rawValue)
      }
    return (value, typeNames.first { $0.value == name }?.key ?? 0)
  }

  private static func column(_ field: Int32, of result: OpaquePointer) -> UserResult.Column {
    var column = UserResult.Column(
      label: String(cString: PQfname(result, field)), type: typeNames[PQftype(result, field)] ?? "")
    // The modifiers of numeric and character types are offset by 4. That of numeric has the precision in its upper 16
    // bits, and the signed scale in its lowest 11 bits.
    let modifier = Int(PQfmod(result, field))
    switch column.type {
    case "numeric" where modifier >= 4:
      (column.precision, column.scale) = ((modifier - 4) >> 16, (((modifier - 4) & 0x7ff) ^ 1024) - 1024)
    case "varchar" where modifier >= 4, "bpchar" where modifier >= 4: column.precision = modifier - 4
    case "time", "timestamp", "timestamptz": column.scale = modifier < 0 ? 6 : modifier
    default: break
    }
    return column
  }

  private static func append(_ result: OpaquePointer, to output: inout UserResult) {
    let fields = 0..<PQnfields(result)
    func isBinary(_ field: Int32) -> Bool { PQftype(result, field) == PQValues.TypeNumber.bytea }
    // A bytea value arrives as two hexadecimal digits for each byte.
    output.append(bytes: fields.reduce(0) { $0 + Int(PQgetlength(result, 0, $1)) / (isBinary($1) ? 2 : 1) }) {
      fields.map { field in
        guard PQgetisnull(result, 0, field) == 0, let start = PQgetvalue(result, 0, field) else { return nil }
        var count = Int(PQgetlength(result, 0, field))
        let text = UnsafeRawPointer(start).assumingMemoryBound(to: UInt8.self)
        guard isBinary(field), let bytes = PQunescapeBytea(text, &count) else {
          return Array(UnsafeBufferPointer(start: text, count: count))
        }
        defer { PQfreemem(bytes) }
        return Array(UnsafeBufferPointer(start: bytes, count: count))
      }
    }
  }

  /// Returns the error of a result, with its severity, detail, hint and position in the message, as in the JDBC driver.
  private static func error(_ result: OpaquePointer) -> SQLError {
    func field(_ code: Unicode.Scalar) -> String? {
      PQresultErrorField(result, Int32(code.value)).map { String(cString: $0) }
    }
    var message = "\(field("S") ?? "ERROR"): \(field("M") ?? PQSession.trimmed(PQresultErrorMessage(result)))"
    for (code, title): (Unicode.Scalar, String) in [("D", "Detail"), ("H", "Hint"), ("P", "Position")] {
      if let text = field(code) { message += "; \(title): \(text)" }
    }
    let state = field("C") ?? "XX000"
    return SQLError(SQLState.code(state), message, engineCode: SQLState.engineCode(state))
  }
}
