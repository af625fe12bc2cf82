import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisDatabaseServer
import BorealisPostgreSQL
import BorealisSQLShell
import BorealisService
import BorealisSystem
import Foundation

/// Runs psql and pg_dump on an endpoint of a running cluster.
///
/// psql handles the interactive prompt, scripts, and what the built-in `SQLShell` lacks, such as `\d` and `\copy`.
struct PSQL: DatabaseClient {
  private static let searchPath = ["/usr/bin", "/usr/local/bin", "/opt/homebrew/bin"]
  let target: ClientTarget
  private let folders = PostgreSQLInstallation.all().map(\.directory) + PSQL.searchPath
  private var engine: ServerEngine { target.engine }

  init(target: ClientTarget) { self.target = target }

  private func program(_ name: String) -> String? {
    folders.map { "\($0)/\(name)" }.first { FileManager.default.isExecutableFile(atPath: $0) }
  }

  // MARK: psql

  /// Runs `sql` with psql; if it is empty, runs the script on standard input or an interactive prompt.
  ///
  /// - Returns: Whether it succeeded, or nil if psql is not installed or `SQLShell` should run the input.
  func run(_ sql: [String]) throws -> Bool? {
    guard let program = program("psql") else { return nil }
    let printsFormat: Bool = target.format == .table || target.format == .csv && target.database != nil
    if sql.isEmpty, isatty(STDIN_FILENO) != 0 {
      return printsFormat ? try start(program, [promptTarget(program)]) : nil
    }
    var script: ClientScript = try ClientScript(sql, .postgresql, owner: engine.engine.options.superuser)
    let copiesInput: Bool = sql.contains(where: PSQLScript.copiesFromInput) && !script.isDump
    guard script.isDump || printsFormat && (copiesInput || script.needsClient || target.database != nil && !sql.isEmpty)
    else { return nil }
    try script.survey()
    let arguments: [String] = [try ownTarget()] + scriptOptions
    // Without a terminal, psql would take the text to have the encoding of the database.
    if script.isUnicode || script.mayBeUTF8 { setenv("PGCLIENTENCODING", "UTF8", script.isUnicode ? 1 : 0) }
    // The statements are passed as arguments if standard input has the data for `COPY … FROM stdin`.
    if copiesInput { return try start(program, arguments + sql.flatMap { ["-c", $0] }) }
    if let path = script.unchangedFile { return try start(program, arguments + ["-f", path]) }
    // With `-f -`, an error names its line.
    return try script.feed(restricts: canRestrict(program)) {
      try start(program, arguments + (script.hasLines ? ["-f", "-"] : []))
    }
  }
  /// Returns whether psql has the command `\restrict`, which its minor releases have had since August 2025.
  private func canRestrict(_ psql: String) -> Bool {
    let help: Program = Program.inheriting(psql, ["--help=commands"])
    let lines: [String]? = try? ChildProcess.run(help, milliseconds: 60_000, failing: SystemError.self)
    return lines?.contains { $0.contains("\\restrict") } ?? false
  }
  /// The options that make psql behave like `SQLShell`: it hides command tags, shows NULL, and stops at the first
  /// error.
  private var scriptOptions: [String] {
    ["-X", "-q", "-v", "ON_ERROR_STOP=1", "-P", "pager=off"]
      + (target.format == .csv ? ["--csv"] : ["-P", "null=[null]"])
  }
  /// The connection string of the endpoint.
  ///
  /// An appended `dbname` overrides an earlier one, because libpq uses the last value of a key.
  private var endpointTarget: String {
    engine.libpqTarget([target.address]) + (target.isTunneled ? " sslmode=verify-ca" : "")
      + (target.database.map { " dbname=\(ConnectionTarget.quoted($0))" } ?? "")
  }
  private func start(_ program: String, _ arguments: [String]) throws -> Bool {
    try ForegroundProcess(program, arguments).wait()
  }

  // MARK: Logging in

  /// Returns the connection string for the Unix socket of the endpoint's current instance, or for the endpoint itself
  /// in a multi-host cluster.
  ///
  /// The socket admits the cluster's operating system user as the superuser without a password. It therefore works even
  /// if a user or the script has changed the password.
  private func ownTarget() throws -> String {
    // The user may have set these variables for other servers. They could redirect the connection, or require an
    // authentication method that the server does not use.
    for name in ["PGHOSTADDR", "PGSERVICE", "PGCHANNELBINDING", "PGREQUIREAUTH", "PGREQUIREPEER"] { unsetenv(name) }
    // If the instance may be on another machine, the address and the password must be used.
    if engine.isOfHost || target.isTunneled {
      setenv("PGPASSWORD", try engine.password(), target.isTunneled ? 1 : 0)
      return endpointTarget
    }
    let row: [SQLValue]?
    do {
      row = try ControlExecutor(directory: target.directory, endpoint: target.endpoint).rows(Self.loginQuery).first
    } catch  where target.database != nil && "\(error)".contains("is not currently accepting connections") {
      // The database `postgres` is closed, which need not keep a client out of another one.
      setenv("PGPASSWORD", try engine.password(), 0)
      return endpointTarget
    }
    let values: [String] = (row ?? []).compactMap { if case .text(let text) = $0 { text } else { nil } }
    guard values.count == 5 else {
      throw ControlError(
        "could not determine the socket directory of endpoint '\(target.endpoint)'; "
          + "connect over TCP instead: \(target.line)"
      )
    }
    // The appended values override those of the endpoint.
    return zip(["host", "port", "user", "dbname", "options"], values).reduce(endpointTarget) { text, one in
      one.1.isEmpty || one.0 == "dbname" && target.database != nil
        ? text : "\(text) \(one.0)=\(ConnectionTarget.quoted(one.1))"
    }
  }
  /// Selects how the cluster's own session has logged in; its database is taken only where nothing can be written.
  private static let loginQuery: String = """
    SELECT current_setting('unix_socket_directories'), current_setting('port'), session_user::text,
      CASE WHEN pg_is_in_recovery() THEN current_database()::text ELSE '' END,
      coalesce(string_agg('-c ' || name || '=' || setting, ' '), '')
    FROM pg_settings WHERE source = 'client' AND (name LIKE '%preload_libraries' OR name = 'event_triggers')
    """
  /// Returns the connection string for an interactive session.
  ///
  /// The endpoint is preferred if it accepts a known password, because psql can then reconnect after a failover.
  private func promptTarget(_ psql: String) throws -> String {
    if target.isTunneled { return try ownTarget() }
    let given = ProcessInfo.processInfo.environment["PGPASSWORD"]
    for password in [try? engine.password(), given].compactMap({ $0 }) {
      let trial = Program.inheriting(psql, [endpointTarget, "-X", "-w", "-c", ""], adding: ["PGPASSWORD=" + password])
      // Any failure of this trial login is treated as a rejection of the password.
      guard (try? ChildProcess.run(trial, milliseconds: 60_000, failing: SystemError.self)) != nil else { continue }
      setenv("PGPASSWORD", password, 1)
      return endpointTarget
    }
    let own = try ownTarget()
    let file = engine.engine.passwordFile(of: engine.cluster)
    printToStderr(
      """
      note: this session is tied to one instance; to follow failovers, put the current password in PGPASSWORD or \
      in \(file)
      """)
    return own
  }

  // MARK: pg_dump

  /// Writes the database, or one table, as SQL to standard output.
  func dump(_ table: String?, hasData: Bool) throws {
    guard let program = dumpProgramOfServer() ?? program("pg_dump") else {
      throw ControlError("pg_dump is not installed; install the PostgreSQL client programs")
    }
    var arguments = ["-d", try ownTarget()]
    if !hasData { arguments.append("--schema-only") }
    if let table { arguments += ["-t", table] }
    guard try start(program, arguments) else { throw ControlError("pg_dump failed; see its messages above") }
  }
  /// Returns the pg_dump of the server's major version, because the server may reject the output of a newer one.
  private func dumpProgramOfServer() -> String? {
    let executor = try? ControlExecutor(directory: target.directory, endpoint: target.endpoint)
    guard case .text(let number)? = try? executor?.rows("SHOW server_version_num").first?.first,
      let version = Int(number), let installation = try? PostgreSQLInstallation.find(version: version / 10_000)
    else { return nil }
    let path = installation.directory + "/pg_dump"
    return FileManager.default.isExecutableFile(atPath: path) ? path : nil
  }
}
