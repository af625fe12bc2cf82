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
    commandName: "cutover", abstract: "Verify and complete the move of a PostgreSQL database through a subscription.",
    discussion: """
      The source and the target can be any servers from PostgreSQL 13 on, and neither user has to be a superuser. Set \
      up the replication as the manual's page "Moving a PostgreSQL database" shows. Passwords are read from ~/.pgpass, \
      or from the file that PGPASSFILE names.

      Examples:
        borealis cutover check --source 'host=old-server user=master dbname=shop'
        borealis cutover switch --source "$SOURCE" --target "$TARGET"
      """,
    subcommands: [Check.self, Switch.self])
  private static var targetHelp: ArgumentHelp {
    ArgumentHelp("The libpq connection string of the database that subscribes.", valueName: "connection")
  }

  struct Options: ParsableArguments {
    @Option(help: ArgumentHelp("The libpq connection string of the database that is moved.", valueName: "connection"))
    var source: String
    @Option(help: ArgumentHelp("How long to wait for the target to catch up.", valueName: "duration"))
    var timeout: String = "5min"

    func connect() throws -> Cutover {
      guard let duration = DurationParser.duration(timeout, defaultUnit: .seconds(1)), duration <= .days(30) else {
        throw ValidationError("invalid value '\(timeout)' for --timeout: specify a duration such as 5min")
      }
      return try Cutover(source: source, timeout: duration) { printToStderr(printable($0)) }
    }
  }
  struct Check: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Name what would not be replicated, and compare the two databases.",
      discussion: """
        Without --target, the command only reads the source's catalogs. With it, the command also reads all tables of \
        both databases, and can delay the writers of a table for two seconds. The exit code is 1 if a switch would be \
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
        The command compares all rows while clients keep working. It then closes the source, waits for the last \
        writes, advances the target's sequences and disables the subscription. If a step fails, it opens the source \
        again. Point the application at the target only after the exit code 0.
        """)
    @OptionGroup var options: Options
    @Option(help: targetHelp) var target: String

    func run() throws {
      // A terminal hangup is ignored, because an interrupted switch could leave the source closed.
      signal(SIGHUP, SIG_IGN)
      let pause: Duration = try options.connect().switchOver(to: target)
      print(
        """
        The rows of all tables were compared before the pause, and were equal. Since then, only replication has \
        changed the target, and every write to the source has arrived. The sequences were advanced.
        The pause took \(pause.wholeMilliseconds) ms. The source stays closed; point the application at the target.
        """)
    }
  }
}
