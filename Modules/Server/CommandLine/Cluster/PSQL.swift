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
    if sql.isEmpty {
      if isatty(STDIN_FILENO) != 0 { return try start(program, [promptTarget(program)]) }
      guard try ClientInput.isForClient(translates: PSQLScript.hasCommand(for:)) else { return nil }
    } else if sql.count == 1, let path = ClientInput.file(read: sql[0]) {
      try ClientInput.take(file: path)
    } else if sql.contains(where: PSQLScript.copiesFromInput) {
      // The statements are passed as arguments, because standard input has the data for `COPY … FROM stdin`.
      return try start(program, [ownTarget()] + scriptOptions + sql.flatMap { ["-c", $0] })
    } else if target.database != nil || sql.contains(where: PSQLScript.isNeeded) {
      try ClientInput.take(text: sql.joined(separator: "\n;\n") + "\n")
    } else {
      return nil
    }
    let own = try ownTarget()
    _ = try ClientInput.translate(with: [PSQLFeed.name, engine.engine.options.superuser])
    return try start(program, [own] + scriptOptions)
  }
  /// The options that make psql behave like `SQLShell`: it hides command tags, shows NULL, and stops at the first
  /// error.
  private var scriptOptions: [String] {
    ["-X", "-q", "-v", "ON_ERROR_STOP=1", "-P", "pager=off"] + (target.isCSV ? ["--csv"] : ["-P", "null=[null]"])
  }
  /// The connection string of the endpoint.
  ///
  /// An appended `dbname` overrides an earlier one, because libpq uses the last value of a key.
  private var endpointTarget: String {
    engine.libpqTarget([target.address]) + (target.database.map { " dbname=\(ConnectionTarget.quoted($0))" } ?? "")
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
    // In a multi-host cluster, the instance may be on another machine, so the endpoint and the password must be used.
    if engine.isOfHost {
      setenv("PGPASSWORD", try engine.password(), 0)
      return endpointTarget
    }
    let query = "SELECT current_setting('unix_socket_directories'), current_setting('port')"
    let row = try ControlExecutor(directory: target.directory, endpoint: target.endpoint).rows(query).first
    guard case .text(let folder)? = row?.first, case .text(let port)? = row?.last else {
      throw ControlError(
        "could not determine the socket directory of endpoint '\(target.endpoint)'; "
          + "connect over TCP instead: \(target.line)"
      )
    }
    // The user may have set these variables for other servers. They could redirect the connection, or require an
    // authentication method that the socket does not use.
    for name in ["PGHOSTADDR", "PGSERVICE", "PGCHANNELBINDING", "PGREQUIREAUTH", "PGREQUIREPEER"] { unsetenv(name) }
    // The appended host and port override those of the endpoint.
    return "\(endpointTarget) host=\(ConnectionTarget.quoted(folder)) port=\(port)"
  }
  /// Returns the connection string for an interactive session.
  ///
  /// The endpoint is preferred if it accepts a known password, because psql can then reconnect after a failover.
  private func promptTarget(_ psql: String) throws -> String {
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
