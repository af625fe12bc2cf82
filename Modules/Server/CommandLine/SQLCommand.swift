import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSQLShell
import BorealisService
import CBorealisStandardFiles
import Foundation

/// `borealis sql`.
struct SQLCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "sql", abstract: "Run SQL statements on a cluster, or open an interactive shell.",
    discussion: """
      This command connects to the cluster that `borealis up` runs in the given directory. If a SQLite cluster is \
      stopped, it is started for the duration of the command. If no SQL is given, statements are read from standard \
      input, with a prompt if that is a terminal. An error stops a script with exit code 1.

      With PostgreSQL, MySQL and MariaDB, the engine's client (psql or mysql) runs the prompt, scripts, files and its \
      own commands, if it is installed and the output format is table. It loads dumps in every format, without their \
      GTID settings and system databases. An incomplete dump is an error, and so is a DEFINER other than root or the \
      master user.

      If the session is lost, as in a failover, a script ends with an error. Ctrl-C at the prompt cancels the running \
      statement.

      With --volume, the command opens a SQLite database on a standalone volume (see `borealis format`).

      Examples:
        borealis sql --cluster /srv/orders "SELECT count(*) FROM orders"
        borealis sql --cluster /srv/orders --endpoint reader < report.sql
        borealis sql --cluster /srv/orders ".import shop.sqlite"
        rlwrap borealis sql --cluster /srv/orders
      """)
  @Option(help: ArgumentHelp("The cluster directory.", valueName: "dir")) var cluster: String?
  @Option(help: "The endpoint to connect to: cluster (the writer), reader, a custom endpoint or an instance name.")
  var endpoint = "cluster"
  @Option(help: ArgumentHelp("The directory of a standalone volume, as an alternative to --cluster.", valueName: "dir"))
  var volume: String?
  @Option(
    help: """
      The name of a database. For PostgreSQL (default: postgres), it requires psql and the format table or csv; for \
      MySQL and MariaDB (default: main), the mysql client and the format table. With --volume, the path of the \
      database on the volume (default: /main.db).
      """)
  var database: String?
  @Option(help: "The output format.")
  var mode = ResultFormat.table
  @Argument(help: "SQL statements or dot commands to run.") var sql: [String] = []

  func validate() throws {
    if (cluster == nil) == (volume == nil) { throw ValidationError("specify either --cluster DIR or --volume DIR") }
    // Swift has replaced the invalid bytes of such an argument, so other text would be stored.
    let arguments = UnsafeBufferPointer(start: CommandLine.unsafeArgv, count: Int(CommandLine.argc)).compactMap(\.self)
    if arguments.contains(where: { String(validatingCString: $0) == nil && sql.contains(String(cString: $0)) }) {
      throw ValidationError("a statement is not valid UTF-8; convert it with iconv, or put it in a file")
    }
  }
  func run() throws {
    let succeeded = try cluster.map { try onCluster($0) } ?? volume.map { try onVolume($0) } ?? false
    if !succeeded { throw ExitCode(1) }
  }

  private func onVolume(_ directory: String) throws -> Bool {
    let mounted = try MountedDirectory(directory)
    defer { mounted.close() }
    let (vfs, database) = (try SQLiteVFS(writer: mounted.files), database ?? "/main.db")
    let session = try SQLiteSession(vfs, database)
    defer { session.close() }
    return ShellRun.run(
      SessionExecutor(session), database: database, greeting: "\(database) on a volume", mode: mode, sql: sql)
  }

  /// The seconds to wait for a cluster that is starting, and for another process to restart a killed cluster.
  private static let (startTimeout, restartTimeout) = (60, 15)

  private func onCluster(_ directory: String) throws -> Bool {
    let begin = ContinuousClock.now
    var hasReportedWait = false
    var killedSince: ContinuousClock.Instant?
    while true {
      let obstacle: any Error
      do {
        return try onRunning(directory)
      } catch let error as ControlError where error.reason == .notRunning {
        do { return try onStopped(directory) } catch ClusterError.storage(let failure) where failure.code == .locked {
          // Another `borealis sql` has opened the stopped cluster, or `borealis up` is starting it.
          obstacle = ClusterError.storage(failure)
        }
      } catch let error as ControlError where error.reason == .changing || error.reason == .killed { obstacle = error }
      let waited = ContinuousClock.now - begin
      let isKilled = (obstacle as? ControlError)?.reason == .killed
      killedSince = isKilled ? killedSince ?? .now : nil
      guard waited < .seconds(Self.startTimeout),
        killedSince.map({ ContinuousClock.now - $0 < .seconds(Self.restartTimeout) }) ?? true
      else { throw obstacle }
      if !hasReportedWait, waited > .seconds(2) {
        hasReportedWait = true
        printToStderr("waiting: \(obstacle)")
      }
      Thread.sleep(forTimeInterval: 0.05)
    }
  }
  private func onRunning(_ directory: String) throws -> Bool {
    // If the cluster accepts no requests, this throws an error with the reason, on which `onCluster` acts.
    _ = try ControlClient(directory: directory)
    let file = try ClusterFile.load(from: directory)
    let kind = file?.engineKind ?? .standard
    var target = try kind.isServer ? file.flatMap { try ClientTarget($0, in: directory, endpoint: endpoint) } : nil
    // A `--database` that is a path applies only to `--volume`, and is ignored for a cluster.
    let named: String? = kind.isServer && database?.hasPrefix("/") == false ? database : nil
    target?.database = named
    target?.format = mode
    let client = target?.client
    if let succeeded = try client?.run(sql) { return succeeded }
    if let named {
      throw ControlError(
        """
        cannot connect to database '\(named)': --database requires an available endpoint, and either psql with \
        the output format table or csv, or the mysql client with the output format table
        """)
    }
    let executor = try ControlExecutor(directory: directory, endpoint: endpoint)
    let name = file?.identifier ?? "cluster"
    return ShellRun.run(
      executor, database: name, greeting: "\(name), instance \(executor.instance)", mode: mode, sql: sql,
      dialect: kind.dialect, client: client)
  }
  /// Starts the cluster for this command alone.
  private func onStopped(_ directory: String) throws -> Bool {
    guard let file = try ClusterFile.load(from: directory) else {
      throw ControlError(
        "\(directory) does not contain a cluster; check the path, or create a cluster with `borealis up`")
    }
    let identity: IdentityGuard = IdentityGuard(directory)
    try identity.check(.start)
    guard !file.engineKind.isServer else {
      throw ControlError(
        "the cluster in \(directory) does not run; start it with: borealis up \(ShellWord.quoted(directory))",
        .notRunning)
    }
    try ClusterDirectory.prepare(directory)
    var configuration = try file.configuration(in: directory)
    configuration.backup = identity.protecting(configuration.backup, of: file)
    file.addSpool(to: &configuration, in: directory)
    let cluster = try wait { [configuration] in try await Cluster.start(configuration) }
    defer { try? wait { await cluster.stop() } }
    let chosen: ClusterEndpoint =
      switch endpoint {
      case "cluster", "writer": cluster.writer
      case "reader": cluster.reader
      default: (try? cluster.endpoint(endpoint)) ?? cluster.instance(InstanceIdentifier(endpoint))
      }
    guard let vfs = chosen.vfs else {
      throw ControlError(
        "endpoint '\(endpoint)' has no available instances; check the name of the endpoint or instance")
    }
    let session = try SQLiteSession(vfs, SQLiteEngine().path)
    defer { session.close() }
    return ShellRun.run(
      SessionExecutor(session), database: file.identifier,
      greeting: "\(file.identifier) was stopped and runs only for this session", mode: mode, sql: sql)
  }
}

extension ResultFormat: ExpressibleByArgument {}

/// Runs the built-in `SQLShell` on the standard streams.
enum ShellRun {
  /// Runs `sql`, or standard input if `sql` is empty, and returns false if an error has ended the run.
  static func run(
    _ executor: any SQLExecutor, database: String, greeting: String, mode: ResultFormat, sql: [String],
    dialect: StatementReader.Dialect = .sqlite, client: (any DatabaseClient)? = nil
  ) -> Bool {
    let isInteractive = sql.isEmpty && isatty(STDIN_FILENO) != 0
    let name = URL(filePath: database).deletingPathExtension().lastPathComponent
    let shell = SQLShell(
      executor, name: name, dialect: dialect, isInteractive: isInteractive,
      output: { print($0, terminator: "") },
      errors: { text in
        fflush(nil)
        printToStderr(text, terminator: "")
      })
    shell.format = mode
    if let client {
      shell.otherShell = client.target.line
      shell.dump = { try client.dump($0, hasData: $1) }
    }
    if isInteractive { print("\(greeting); enter .help to list the shell commands") }
    let succeeded: Bool
    if sql.isEmpty {
      let input: StandardInput = StandardInput(isInteractive: isInteractive, dialect: dialect)
      succeeded = StandardInput.withInterrupts(of: executor) { shell.run(input) }
    } else {
      succeeded = sql.allSatisfy { shell.run(TextInput($0)) }
    }
    if !succeeded, executor.isSessionLost {
      printToStderr("note: the session was lost, so the rest of the script was not run")
    }
    // A truncated dump must not end with a successful exit code.
    guard borealis_output_failed() == 0 else {
      printToStderr("error: the output is incomplete because writing to standard output failed")
      return false
    }
    return succeeded
  }
}
