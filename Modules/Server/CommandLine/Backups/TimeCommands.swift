import ArgumentParser
import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl
import BorealisSQLShell
import BorealisService
import BorealisSystem
import Foundation

/// The cluster that a restore or a clone makes.
struct NewClusterOptions: ParsableArguments {
  @Argument(help: "The directory for the new cluster. It must be empty or not exist.") var directory: String
  @OptionGroup(title: "Cluster options") var first: FirstStartOptions
  @OptionGroup(title: "Backup options") var backup: BackupOptions
  @Flag(
    help: """
      Keep the PostgreSQL subscriptions and archive_command of the source cluster active. By default they are \
      disabled in the new cluster.
      """)
  var live = false

  /// Makes the directory, and says what comes next.
  func make(from source: SourceOptions, at written: String, isCopied: Bool) throws {
    let (moment, opened) = (try PointInTimeParser.point(written), try source.open())
    let (point, card) = (try opened.resolve(moment), try wait { try await opened.history.card() })
    if let engine = first.engine, engine != card.engine {
      throw ControlError(
        "cannot use --engine \(engine): the backup belongs to a \(card.engine) cluster; omit the option")
    }
    guard Files.names(in: directory).isEmpty else {
      throw ControlError("cannot create the cluster: \(directory) is not empty; specify a new directory")
    }
    var options = first
    options.name = first.name ?? card.cluster
    var file = try backup.applied(to: try options.cluster(in: directory), in: directory)
    try first.machines.apply(to: &file, in: directory)
    try opened.makeCluster(
      file, in: directory, at: point, isCopied: isCopied, isLive: live, storage: try first.address())
    let word = ShellWord.quoted(directory)
    print("created \(file.identifier) in \(directory) from \(point.described); start it with `borealis up \(word)`")
    print(
      isCopied
        ? """
        The cluster accepts queries as soon as it starts, and copies its pages from \
        \(opened.history.place.address) in the background; `borealis status \(word)` shows the progress.
        """
        : "The clone reads unchanged pages from \(opened.history.place.address), so that backup must remain available.")
  }
}

/// `borealis restore`.
struct RestoreCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restore", abstract: "Restore a backup to a new cluster (point-in-time recovery).",
    discussion: """
      You can restore any commit within the retention period, or a snapshot. The source is not modified. Start the \
      new cluster with `borealis up`.

      Examples:
        borealis restore /srv/orders /srv/restored --to '10 min ago'
        borealis restore s3://bucket/orders /srv/restored
      """)
  @OptionGroup var source: SourceOptions
  @OptionGroup(title: "Restore options") var target: Target
  @OptionGroup var new: NewClusterOptions

  /// A group of its own, so that the help text shows it first.
  struct Target: ParsableArguments {
    @Option(help: ArgumentHelp("The point in time: \(PointInTimeParser.forms).", valueName: "when")) var to = "latest"
  }

  func run() throws { try new.make(from: source, at: target.to, isCopied: true) }
}

/// `borealis clone`.
struct CloneCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "clone", abstract: "Create a copy-on-write clone of a cluster from its backup.",
    discussion: """
      The clone reads pages from the backup until it modifies them. Start it with `borealis up`.

      Examples:
        borealis clone /srv/orders /srv/staging
        borealis clone /srv/orders /srv/audit --at snapshot:before-upgrade
      """)
  @OptionGroup var source: SourceOptions
  @OptionGroup(title: "Clone options") var target: Target
  @OptionGroup var new: NewClusterOptions

  /// A group of its own, so that the help text shows it first.
  struct Target: ParsableArguments {
    @Option(help: ArgumentHelp("The point in time: \(PointInTimeParser.forms).", valueName: "when")) var at = "latest"
    @Flag(help: "Copy all pages in the background, as a restore does.") var independent = false
  }

  func run() throws { try new.make(from: source, at: target.at, isCopied: target.independent) }
}

/// `borealis backtrack`.
struct BacktrackCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backtrack", abstract: "Rewind a running cluster to an earlier point in time, in place.",
    discussion: """
      A backtrack closes all connections. The undone commits remain in the backup for the retention period, so \
      another backtrack can reverse it.

      Example:
        borealis backtrack /srv/orders --to '10 min ago'
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Option(help: ArgumentHelp("The point in time: \(PointInTimeParser.forms).", valueName: "when")) var to: String
  @Flag(help: "Do not ask for confirmation.") var yes = false

  func run() throws {
    let (moment, client) = (try PointInTimeParser.point(to), try ControlClient(directory: directory))
    let source = try BackupSource(directory, named: nil)
    let (point, last) = (try source.resolve(moment).described, try source.resolve(.latest).described)
    var connections = 0
    try client.ask(ControlRequest(.status)) { reply in
      if case .status(let status) = reply { connections = status.instances.reduce(0) { $0 + $1.connections } }
    }
    print("The cluster will be backtracked to \(point).")
    print("This undoes all later commits, currently up to \(last), and closes \(connections) connections.")
    print("The undone commits remain in the backup for the retention period; backtrack to their LSN to recover them.")
    fflush(nil)
    if !yes {
      guard isatty(STDIN_FILENO) == 1 else {
        throw ControlError("backtrack requires confirmation, so nothing was changed; add --yes to proceed")
      }
      tell("Continue? [y/N] ", terminator: "")
      guard ["y", "yes"].contains(readLine()?.lowercased()) else {
        throw ControlError("backtrack was canceled; nothing was changed")
      }
    }
    try client.ask(ControlRequest(.backtrack(to: .lsn(point.lsn)))) { reply in
      if case .event(_, _, let text) = reply { tell("waiting: \(printable(text))") }
      guard case .reply(.backtrack(let report)) = reply else { return }
      print(
        "Backtrack complete. To undo it: borealis backtrack \(ShellWord.quoted(directory)) --to lsn:\(report.from.lsn)")
    }
  }
}

/// `borealis at`.
struct AtCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "at", abstract: "Query a cluster as it was at an earlier point in time.",
    discussion:
      """
      The queries run read-only on a temporary clone, and the cluster itself is not affected. If no SQL is given, \
      statements are read from standard input, as with `borealis sql`.

      Example:
        borealis at /srv/orders '10 min ago' -- 'SELECT count(*) FROM orders'
      """
  )
  @OptionGroup var source: SourceOptions
  @Argument(help: "The point in time: \(PointInTimeParser.forms).") var when: String
  @Option(help: "The output format.")
  var mode = ResultFormat.table
  @Argument(help: "SQL statements or dot commands to run.") var sql: [String] = []

  func run() throws {
    let (moment, opened) = (try PointInTimeParser.point(when), try source.open())
    let point = try opened.resolve(moment)
    tell("at \(point.described)")
    try TemporaryClone.with(opened, at: point, readers: 1) { past in
      try SQLCommand.parse(["--cluster", past.directory, "--endpoint", "past-2", "--mode", mode.rawValue, "--"] + sql)
        .run()
    }
  }
}
