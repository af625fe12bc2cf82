import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisLifecycle
import BorealisParsing
import BorealisPostgreSQL
import BorealisService
import BorealisSystem

/// `borealis cutover`.
struct CutoverCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cutover", abstract: "Move a PostgreSQL database, and verify the move.",
    discussion: """
      The source and the target can be any servers from PostgreSQL 13 on, and neither user has to be a superuser. The \
      manual's page "Moving a PostgreSQL database" shows the steps. Passwords are read from ~/.pgpass, or from the file \
      that PGPASSFILE names.

      Examples:
        borealis cutover copy --source "$SOURCE" --target "$TARGET"
        borealis cutover check --source 'host=old-server user=master dbname=shop'
        borealis cutover switch --source "$SOURCE" --target "$TARGET"
      """,
    subcommands: [Copy.self, Prepare.self, Check.self, Switch.self])
  private static var targetHelp: ArgumentHelp {
    ArgumentHelp("The libpq connection string of the new database.", valueName: "connection")
  }

  struct Options: ParsableArguments {
    @Option(help: ArgumentHelp("The libpq connection string of the database that is moved.", valueName: "connection"))
    var source: String
    @Option(help: ArgumentHelp("How long to wait for the target to catch up.", valueName: "duration"))
    var timeout: String = "5min"
    @Option(help: ArgumentHelp("Allow the difference that a refusal has named; can be repeated.", valueName: "name"))
    var accept: [String] = []

    func connect() throws -> Cutover {
      guard let duration = DurationParser.duration(timeout, defaultUnit: .seconds(1)), duration <= .days(30) else {
        throw ValidationError("invalid value '\(timeout)' for --timeout: specify a duration such as 5min")
      }
      return try Cutover(source: source, timeout: duration, accepted: accept) { printToStderr(printable($0)) }
    }
  }
  struct Copy: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Copy a database and its roles with a dump.",
      discussion: """
        Stop the application's writes first. The command keeps the dump in the current directory until it ends, and \
        creates the target's database unless an empty one exists. The exit code is 1 if definitions, privileges, roles \
        or parameters differ afterwards.
        """)
    @OptionGroup var options: Options
    @Option(help: targetHelp) var target: String

    func run() throws {
      let cutover: Cutover = try options.connect()
      try CutoverCommand.trappingSignals { try cutover.copy(to: target, checkSignals: SignalTrap.check) }
      print("The database was copied; point the application at the target.")
    }
  }
  struct Prepare: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Copy the schema and the roles, and publish the source's tables.",
      discussion: """
        The command refuses a source that cannot be replicated, and creates the target's database unless an empty one \
        exists. It changes the source only after the schema has been loaded.
        """)
    @OptionGroup var options: Options
    @Option(help: targetHelp) var target: String

    func run() throws {
      let cutover: Cutover = try options.connect()
      try CutoverCommand.trappingSignals { try cutover.prepare(target: target, checkSignals: SignalTrap.check) }
      print("The target has the schema, and can subscribe to the publication borealis_cutover.")
    }
  }
  /// Lets `body` remove its dump and its incomplete database before a signal ends the command.
  private static func trappingSignals(_ body: () throws -> Void) throws {
    SignalTrap.install()
    do { try body() } catch {
      try SignalTrap.check()
      throw error
    }
  }
  struct Check: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Name what would not be replicated, and compare the two databases.",
      discussion: """
        Without --target, the command only reads the source's catalogs. With it, the command also compares the \
        definitions, privileges, roles, parameters and rows of both databases, and can delay the writers of a table for two seconds. The exit code is 1 if a switch would be \
        refused.
        """)
    @OptionGroup var options: Options
    @Option(help: targetHelp) var target: String?

    func run() throws {
      try options.connect().check(target: target)
      print(target == nil ? "The source can be replicated." : "The target follows the source, and has the same rows.")
    }
  }
  struct Switch: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Close the source, and make the target its verified successor.",
      discussion: """
        The command compares the databases while clients keep working. It then closes the source, waits for the last \
        writes, advances the target's sequences and disables the subscription. If a step fails or the command is \
        interrupted, it opens the source again. Point the application at the target only after the exit code 0.
        """)
    @OptionGroup var options: Options
    @Option(help: targetHelp) var target: String

    func run() throws {
      // A terminal hangup is ignored, so that the loss of a connection to this machine does not end the switch.
      signal(SIGHUP, SIG_IGN)
      let pause: Duration = try options.connect().switchOver(to: target, onClosing: Self.abandonAtSignal)
      print(
        """
        The rows of all tables were compared before the pause, and were equal. Since then, only replication has \
        changed the target, and every write to the source has arrived. The sequences were advanced.
        The pause took \(pause.wholeMilliseconds) ms. The source stays closed; point the application at the target.
        """)
    }
    /// Watches for signals on another thread, because this one may be waiting for a server that does not answer.
    private static func abandonAtSignal(_ abandon: @escaping Cutover.Abandonment) {
      SignalTrap.install()
      _ = WorkerThread {
        while (try? SignalTrap.check()) != nil { usleep(10_000) }
        abandon { state in
          printToStderr(printable("Nothing was switched, because the command was interrupted.\n\(state)"))
          _exit(1)
        }
      }
    }
  }
}
