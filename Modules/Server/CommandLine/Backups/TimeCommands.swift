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
  @Argument(help: "The new cluster's directory.") var directory: String
  @OptionGroup var first: FirstStartOptions
  @OptionGroup var backup: BackupOptions
  @Flag(help: "PostgreSQL goes on with the original's subscriptions and archive_command; without it they are off.")
  var live = false

  /// Makes the directory, and says what comes next.
  func make(from source: SourceOptions, at written: String, isCopied: Bool) throws {
    let (moment, opened) = (try PointInTimeParser.point(written), try source.open())
    let (point, card) = (try opened.resolve(moment), try wait { try await opened.history.card() })
    if let engine = first.engine, engine != card.engine {
      throw ControlError("the backup is of \(card.engine), and not of \(engine)")
    }
    guard Files.names(in: directory).isEmpty else {
      throw ControlError("\(directory) is not empty: give a new directory")
    }
    var options = first
    options.name = first.name ?? card.cluster
    var file = try backup.applied(to: try options.cluster(in: directory), in: directory)
    try first.machines.apply(to: &file, in: directory)
    try opened.makeCluster(
      file, in: directory, at: point, isCopied: isCopied, isLive: live, storage: try first.address())
    let word = ShellWord.quoted(directory)
    print("\(file.identifier) in \(directory) shows \(point.described); `borealis up \(word)` starts it")
    print(
      isCopied
        ? "It answers at once and copies its pages from \(opened.history.place.address) meanwhile; `borealis status \(word)` shows how far."
        : "It reads what it has not changed from \(opened.history.place.address), which has to stay there.")
  }
}

/// `borealis restore`.
struct RestoreCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restore", abstract: "Make a new cluster from a backup, as it was at any commit.")
  @OptionGroup var source: SourceOptions
  @OptionGroup var new: NewClusterOptions
  @Option(help: ArgumentHelp("The moment: \(PointInTimeParser.forms).", valueName: "when")) var to = "latest"

  func run() throws { try new.make(from: source, at: to, isCopied: true) }
}

/// `borealis clone`.
struct CloneCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "clone", abstract: "Make a new cluster that shares the pages of a backup until it changes them.")
  @OptionGroup var source: SourceOptions
  @OptionGroup var new: NewClusterOptions
  @Option(help: ArgumentHelp("The moment: \(PointInTimeParser.forms).", valueName: "when")) var at = "latest"
  @Flag(help: "Copy all pages in the background, as a restore does.") var independent = false

  func run() throws { try new.make(from: source, at: at, isCopied: independent) }
}

/// `borealis backtrack`.
struct BacktrackCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backtrack", abstract: "Take a running cluster back to any commit, in place; or forth again.")
  @Argument(help: "The cluster's directory.") var directory: String
  @Option(help: ArgumentHelp("The moment: \(PointInTimeParser.forms).", valueName: "when")) var to: String
  @Flag(help: "Do not ask.") var yes = false

  func run() throws {
    let (moment, client) = (try PointInTimeParser.point(to), try ControlClient(directory: directory))
    let source = try BackupSource(directory, named: nil)
    let (point, last) = (try source.resolve(moment).described, try source.resolve(.latest).described)
    var connections = 0
    try client.ask(ControlRequest(.status)) { reply in
      if case .status(let status) = reply { connections = status.instances.reduce(0) { $0 + $1.connections } }
    }
    print("The cluster goes to \(point).")
    print("That undoes all commits since, so far up to \(last), and cuts \(connections) connections.")
    print("What is undone stays in the backup for the window; a backtrack to its LSN brings it back.")
    fflush(nil)
    if !yes {
      guard isatty(STDIN_FILENO) == 1 else { throw ControlError("nothing was changed; add --yes to do it") }
      tell("Go on? [y/N] ", terminator: "")
      guard ["y", "yes"].contains(readLine()?.lowercased()) else { throw ControlError("nothing was changed") }
    }
    try client.ask(ControlRequest(.backtrack(to: .lsn(point.lsn)))) { reply in
      if case .event(_, _, let text) = reply { tell("waiting: \(printable(text))") }
      guard case .reply(.backtrack(let report)) = reply else { return }
      print("Done. To return: borealis backtrack \(ShellWord.quoted(directory)) --to lsn:\(report.from.lsn)")
    }
  }
}

/// `borealis at`.
struct AtCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "at", abstract: "Run queries on a cluster as it was at some moment; the cluster goes on as it is.",
    discussion:
      "borealis at DIR '10 min ago' -- 'SELECT count(*) FROM orders'\n\nWithout SQL it reads standard input, as `borealis sql` does."
  )
  @OptionGroup var source: SourceOptions
  @Argument(help: "The moment: \(PointInTimeParser.forms).") var when: String
  @Option(help: "How results are shown: \(ResultFormat.allCases.map(\.rawValue).joined(separator: ", ")).")
  var mode = ResultFormat.table
  @Argument(help: "Statements, or commands that begin with a dot.") var sql: [String] = []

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
