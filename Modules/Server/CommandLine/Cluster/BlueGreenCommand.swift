import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisLifecycle
import BorealisParsing
import BorealisService
import BorealisSystem

/// `borealis blue-green`.
struct BlueGreenCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "blue-green", abstract: "Upgrade a copy of a PostgreSQL cluster, and switch to it and back.",
    discussion: """
      The copy follows the original through logical replication. A switch exchanges their ports and reverses the \
      replication, so that another switch loses nothing either. DDL is refused until the deployment is finished.

      Examples:
        borealis blue-green create /srv/shop /srv/shop-17 --engine-version 17
        borealis blue-green switch /srv/shop
        borealis blue-green finish /srv/shop
      """,
    subcommands: [Status.self, Create.self, Switch.self, Finish.self], defaultSubcommand: Status.self)
  private static var deployment: BlueGreen { BlueGreen { printToStderr(printable($0)) } }
  private static var directoryHelp: ArgumentHelp { "The directory of either cluster." }

  struct Create: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Create and start the copy.",
      discussion: "The copy runs in the background until `borealis down` stops it, and writes its output to up.log.")
    @Argument(help: "The directory of the running cluster.") var blue: String
    @Argument(help: "The directory for the copy. It must be empty or not exist.") var green: String
    @Option(help: ArgumentHelp("The major version of the copy. Default: the original's.", valueName: "version"))
    var engineVersion: Int?

    func run() throws {
      let record = try deployment.create(from: blue, in: green, version: engineVersion) { directory in
        try ClusterProcess(directory: directory).start(program: SystemInfo.executable) { true }
      }
      print("\(record.standby) follows \(record.production), and is read-only.")
      print("Test it at the endpoints that `borealis status \(ShellWord.quoted(green))` shows, and then run")
      print("  borealis blue-green switch \(ShellWord.quoted(blue))")
    }
  }
  struct Status: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Check that the standby follows production, and compare the two.",
      discussion: "The command reads all tables of both clusters. The exit code is 1 if a switch would be refused.")
    @Argument(help: directoryHelp) var directory: String

    func run() throws {
      let status = try deployment.status(of: directory)
      let rows = [
        ["production", "\(status.versions.production)", status.record.production],
        ["standby", "\(status.versions.standby)", status.record.standby],
      ]
      print(table(["role", "version", "directory"], rows.map { $0.map(printable) }).joined(separator: "\n"))
      if let lag = status.lag { print("A commit has reached the standby after \(lag.wholeMilliseconds) ms.") }
      for obstacle in status.obstacles { print(printable(obstacle)) }
      if !status.obstacles.isEmpty { throw ExitCode(1) }
    }
  }
  struct Switch: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make the standby production, and production the standby.",
      discussion: """
        The switch is refused unless both clusters have the same data, settings and access, which it checks while \
        clients keep working. All connections are then closed, and clients reconnect to the same ports. If a switch \
        was interrupted, the command only completes or undoes that one, and says which cluster is production.
        """)
    @Argument(help: directoryHelp) var directory: String
    @Option(help: ArgumentHelp("How long to wait for the standby to catch up.", valueName: "duration"))
    var timeout = "5min"

    func run() throws {
      guard let duration = DurationParser.duration(timeout, defaultUnit: .seconds(1)), duration <= .days(30) else {
        throw ValidationError("invalid value '\(timeout)' for --timeout: specify a duration such as 5min")
      }
      // A terminal hangup is ignored, because an interrupted switch could leave the clusters' ports closed.
      signal(SIGHUP, SIG_IGN)
      let (record, downtime) = try deployment.switchOver(directory, timeout: duration)
      print(
        downtime.map { "Clients could not connect for \($0.wholeMilliseconds) ms." }
          ?? "An interrupted switch was put in order.")
      print("\(record.production) is production, and \(record.standby) follows it.")
    }
  }
  struct Finish: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "End the replication, and allow DDL again.", discussion: "Neither cluster is stopped or deleted.")
    @Argument(help: directoryHelp) var directory: String

    func run() throws {
      guard let record = try deployment.finish(directory) else {
        return print("The remains of a deployment were removed from \(directory).")
      }
      print("\(record.production) is an ordinary cluster again.")
      guard Files.exists(ClusterFile.path(in: record.standby)) else { return }
      print("\(record.standby) is read-only and no longer follows. Production needs nothing from its backup.")
    }
  }
}
