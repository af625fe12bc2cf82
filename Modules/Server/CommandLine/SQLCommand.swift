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
    commandName: "sql", abstract: "Run SQL on a cluster.",
    discussion: """
      On the cluster that `borealis up` runs in DIR; where none runs, it is started for this command alone. Without SQL, \
      statements are read from standard input; a terminal gets a prompt. An error ends a script with exit code 1.

        borealis sql --cluster DIR "SELECT count(*) FROM orders"
        borealis sql --cluster DIR --endpoint reader < report.sql
        borealis sql --cluster DIR ".import shop.sqlite"
        rlwrap borealis sql --cluster DIR

      On a PostgreSQL cluster a prompt, scripts from standard input and commands that begin with a backslash are psql's, where that is \
      installed and results are shown as tables.

      With --volume it works on any database of a volume that is made without a cluster (`borealis format`).
      """)
  @Option(help: ArgumentHelp("The cluster's directory.", valueName: "dir")) var cluster: String?
  @Option(help: "Where to: cluster (the writer), reader, a custom endpoint or an instance.") var endpoint = "cluster"
  @Option(help: ArgumentHelp("A volume's directory, instead of a cluster's.", valueName: "dir")) var volume: String?
  @Option(help: "With --volume: the path of the database.") var database = "/main.db"
  @Option(help: "How results are shown: \(ResultFormat.allCases.map(\.rawValue).joined(separator: ", ")).")
  var mode = ResultFormat.table
  @Argument(help: "Statements, or commands that begin with a dot.") var sql: [String] = []

  func validate() throws {
    if (cluster == nil) == (volume == nil) { throw ValidationError("give --cluster DIR, or --volume DIR") }
  }
  func run() throws {
    let isFine = try cluster.map { try onCluster($0) } ?? volume.map { try onVolume($0) } ?? false
    if !isFine { throw ExitCode(1) }
  }

  private func onVolume(_ directory: String) throws -> Bool {
    let mounted = try MountedDirectory(directory)
    defer { mounted.close() }
    let vfs = try SQLiteVFS(writer: mounted.files)
    let session = try SQLiteSession(vfs, database)
    defer { session.close() }
    return ShellRun.run(
      SessionExecutor(session), database: database, greeting: "\(database) on a volume", mode: mode, sql: sql)
  }

  /// How long a cluster is waited for that is being started, and one that was killed and may be started again, in
  /// seconds.
  private static let (startPatience, restartPatience) = (60, 15)

  private func onCluster(_ directory: String) throws -> Bool {
    let begin = ContinuousClock.now
    var isTold = false
    while true {
      let obstacle: any Error
      do {
        return try onRunning(directory)
      } catch let error as ControlError where error.reason == .notRunning {
        do { return try onStopped(directory) } catch ClusterError.storage(let failure) where failure.code == .locked {
          // Another `sql` has started it for itself, or `up` is about to.
          obstacle = ClusterError.storage(failure)
        }
      } catch let error as ControlError where error.reason == .changing || error.reason == .killed { obstacle = error }
      let waited = ContinuousClock.now - begin
      let isKilled = (obstacle as? ControlError)?.reason == .killed
      guard waited < .seconds(isKilled ? Self.restartPatience : Self.startPatience) else { throw obstacle }
      if !isTold, waited > .seconds(2) {
        isTold = true
        tell("waiting: \(obstacle)")
      }
      Thread.sleep(forTimeInterval: 0.05)
    }
  }
  private func onRunning(_ directory: String) throws -> Bool {
    // Where it takes no requests, this says why.
    _ = try ControlClient(directory: directory)
    let file = try ClusterFile.load(from: directory)
    let isServer = file.map { $0.engine == "postgresql" } ?? false
    let psql = try isServer ? file.flatMap { try PSQL($0, in: directory, endpoint: endpoint) } : nil
    if mode == .table, let isFine = try psql?.run(sql) { return isFine }
    let executor = try ControlExecutor(directory: directory, endpoint: endpoint)
    let name = file?.identifier ?? "cluster"
    return ShellRun.run(
      executor, database: name, greeting: "\(name), instance \(executor.instance)", mode: mode, sql: sql,
      dialect: isServer ? .postgresql : .sqlite, psql: psql)
  }
  /// Starts the cluster for this command alone.
  private func onStopped(_ directory: String) throws -> Bool {
    guard let file = try ClusterFile.load(from: directory) else {
      throw ControlError("\(directory) holds no cluster: is the path right?")
    }
    guard file.engine == "sqlite" else {
      throw ControlError(
        "the cluster in \(directory) does not run; start it: borealis up \(ShellWord.quoted(directory))", .notRunning)
    }
    try ClusterDirectory.prepare(directory)
    var configuration = try file.configuration(in: directory)
    file.addSpool(to: &configuration, in: directory)
    let cluster = try wait { [configuration] in try await Cluster.start(configuration) }
    defer { try? wait { await cluster.stop() } }
    let chosen: ClusterEndpoint =
      switch endpoint {
      case "cluster", "writer": cluster.writer
      case "reader": cluster.reader
      default: (try? cluster.endpoint(endpoint)) ?? cluster.instance(InstanceIdentifier(endpoint))
      }
    guard let vfs = chosen.vfs else { throw ControlError("endpoint '\(endpoint)' leads to nobody") }
    let session = try SQLiteSession(vfs, SQLiteEngine().path)
    defer { session.close() }
    return ShellRun.run(
      SessionExecutor(session), database: file.identifier,
      greeting: "\(file.identifier) did not run: started for this command alone", mode: mode, sql: sql)
  }
}

extension ResultFormat: ExpressibleByArgument {}

/// A shell between an executor and the standard streams.
enum ShellRun {
  /// Runs `sql`, or what comes from standard input where that is empty; false after an error that ended it.
  static func run(
    _ executor: any SQLExecutor, database: String, greeting: String, mode: ResultFormat, sql: [String],
    dialect: StatementReader.Dialect = .sqlite, psql: PSQL? = nil
  ) -> Bool {
    let isInteractive = sql.isEmpty && isatty(STDIN_FILENO) != 0
    let name = URL(filePath: database).deletingPathExtension().lastPathComponent
    let shell = SQLShell(
      executor, name: name, dialect: dialect, isInteractive: isInteractive,
      output: { print($0, terminator: "") },
      errors: { text in
        fflush(nil)
        tell(text, terminator: "")
      })
    shell.format = mode
    if let psql {
      shell.otherShell = psql.line
      shell.dump = psql.dump
    }
    if isInteractive { print("\(greeting); .help tells what there is besides SQL") }
    let isFine: Bool
    if sql.isEmpty {
      isFine = StandardInput.withInterrupts(of: executor) { shell.run(StandardInput(isInteractive: isInteractive)) }
    } else {
      isFine = sql.allSatisfy { shell.run(TextInput($0)) }
    }
    // A dump that is cut off must not look like one.
    guard borealis_output_failed() == 0 else {
      tell("error: the output could not be written to its end")
      return false
    }
    return isFine
  }
}
