import ArgumentParser
import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl
import BorealisSQLShell
import BorealisService
import Foundation

/// `borealis backtrack`.
struct BacktrackCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backtrack", abstract: "Rewind a running cluster to an earlier point in time, in place.",
    discussion: """
      A backtrack closes all connections, and ends replication with outside servers. The undone commits remain in the \
      backup for the retention period, so another backtrack can recover them. The pages that have changed are first \
      read from the backup, and nothing is changed if that fails.

      Example:
        borealis backtrack /srv/orders --to '10 min ago'
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Option(help: ArgumentHelp("The point in time: \(PointInTimeParser.forms).", valueName: "when")) var to: String
  @Flag(help: "Do not ask for confirmation.") var yes = false
  @Option(
    help: ArgumentHelp(
      "Replace the unfinished backtrack that an error has named, when the writer next starts. The cluster need not "
        + "run, and you can give its backup destination as the directory.", valueName: "name"))
  var replacing: String?

  func run() throws {
    if let file = try ClusterFile.load(from: directory), file.standbyOf != nil { try file.require(.backtrack) }
    if let replacing { return try replace(replacing) }
    let (moment, client) = (try PointInTime.echoing(to), try ControlClient(directory: directory))
    let (source, last): (BackupSource, RestorePoint)
    do {
      source = try BackupSource(directory, named: nil, for: .latest) { printToStderr($0) }
      last = try source.resolve(.latest).described
    } catch {
      throw ControlError(
        """
        a backtrack needs the commits that it undoes to be in the backup, so nothing was changed; restore or clone \
        that point instead, or repair the backup: \(error)
        """)
    }
    let point = try source.resolve(moment, needsAllParts: false).described
    var status: ClusterStatus?
    try client.ask(ControlRequest(.status)) { if case .status(let now) = $0 { status = now } }
    let connections: Int = status?.instances.reduce(0) { $0 + $1.connections } ?? 0
    let closed = connections == 1 ? "1 connection" : "\(connections) connections"
    print("The cluster will be backtracked to \(point).")
    print("This undoes all later commits, currently up to \(last), and closes \(closed).")
    if status?.proxy != nil {
      print("Clients of the proxy stay connected, and are not told that their commits were undone.")
    }
    for line in status.map({ ReplicationNotice.lines(for: $0, in: directory) }) ?? [] { print(line) }
    print("The undone commits remain in the backup for the retention period; backtrack to their LSN to recover them.")
    try confirm()
    // A snapshot is passed by name, because it can be older than the retention period, and an LSN of that age would be
    // refused.
    let target: PointInTime = if case .snapshot = moment { moment } else { .lsn(point.lsn) }
    printToStderr("reading the changed pages from the backup; clients can work until that is complete")
    try client.ask(ControlRequest(.backtrack(to: target))) { reply in
      if case .event(_, _, let text) = reply { printToStderr("waiting: \(printable(text))") }
      guard case .reply(.backtrack(let report)) = reply else { return }
      print(
        "Backtrack complete. To undo it: borealis backtrack \(ShellWord.quoted(directory)) --to lsn:\(report.from.lsn)")
    }
  }

  private func replace(_ unfinished: String) throws {
    try IdentityGuard(directory).check(.backup)
    let all = try BackupSource.all(directory, named: nil, sources: []) { printToStderr($0) }
    // A destination can have the backups of several clusters.
    let owner = all.dropFirst().first { (try? $0.summary())?.holds.contains { $0.name == unfinished } == true }
    let source = owner ?? all[0]
    let point = try source.resolve(PointInTime.echoing(to), needsAllParts: false)
    print("The cluster will be backtracked to \(point.described). This undoes all later commits and password changes.")
    if try EngineKind.named(source.manifest().engine).isServer { print(ReplicationNotice.general) }
    try confirm()
    try wait { try await source.history.requestReplacement(of: unfinished, with: point, source.places) }
    print("Backtrack requested. Start or restart the cluster within an hour, and check its events for the result.")
    print("The request is ignored if the unfinished backtrack completes first.")
  }
  private func confirm() throws {
    fflush(nil)
    if !yes {
      guard isatty(STDIN_FILENO) == 1 else {
        throw ControlError("backtrack requires confirmation, so nothing was changed; add --yes to proceed")
      }
      printToStderr("Continue? [y/N] ", terminator: "")
      guard ["y", "yes"].contains(readLine()?.lowercased()) else {
        throw ControlError("backtrack was canceled; nothing was changed")
      }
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

      With --exec, a program such as pg_dump or mysqldump runs instead, and finds the connection in its environment. \
      Its standard streams and its exit code are those of this command.

      Examples:
        borealis at /srv/orders '10 min ago' -- 'SELECT count(*) FROM orders'
        borealis at /srv/orders '10 min ago' --exec pg_dump --table orders shop > orders.sql
      """
  )
  @OptionGroup var source: SourceOptions
  @Argument(help: "The point in time: \(PointInTimeParser.forms).") var when: String
  @Option(help: "The output format.")
  var mode = ResultFormat.table
  @Option(help: "The database to query, as for `borealis sql --database`. It does not apply to SQLite.")
  var database: String?
  @OptionGroup var parameters: ParameterOptions
  @Option(
    parsing: .remaining,
    help: ArgumentHelp(
      "Run a program instead of SQL. All remaining arguments are the program's. It does not apply to SQLite.",
      valueName: "program"))
  var exec: [String] = []
  @Argument(help: "SQL statements or dot commands to run.") var sql: [String] = []

  func validate() throws {
    if !exec.isEmpty, !sql.isEmpty { throw ValidationError("specify either SQL or --exec") }
  }
  func run() throws {
    let moment = try PointInTime.echoing(when)
    let program: PastProgram? = exec.isEmpty ? nil : try PastProgram(exec)
    var opened = try source.open(for: moment)
    let point = try opened.resolve(moment)
    if database != nil, try !EngineKind.named(opened.manifest().engine).isServer {
      throw ControlError(
        "--database applies only to \(EngineKind.serverTitles), and this backup belongs to a SQLite cluster; omit it")
    }
    if program != nil {
      guard try EngineKind.named(opened.manifest().engine).isServer else {
        throw ControlError(
          "--exec needs a database server, and this backup belongs to a SQLite cluster; run the program on the file "
            + "that `borealis export` writes")
      }
      SignalTrap.install()
      opened.checkCancellation = { try SignalTrap.check() }
    }
    printToStderr("at \(point.described)")
    try TemporaryClone.with(opened, at: point, readers: 1, adjusting: parameters.applyToCopy) { past in
      // `past-2` is the clone's reader, so the statements cannot write.
      if let program { return try program.run(on: target("past-2", in: past.directory)) }
      let options = ["--cluster", past.directory, "--endpoint", "past-2", "--mode", mode.rawValue]
      try SQLCommand.parse(options + (database.map { ["--database=\($0)"] } ?? []) + ["--"] + sql).run()
    }
  }
  private func target(_ instance: String, in directory: String) throws -> ClientTarget {
    guard var target = try ClientTarget(ClusterFile.existing(in: directory), in: directory, endpoint: instance) else {
      throw ControlError("the temporary cluster has no running reader; try again")
    }
    target.database = database
    return target
  }
}

/// `borealis detach`.
struct DetachCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "detach", abstract: "Make a running clone independent of its source.",
    discussion: """
      The clone copies all pages that it still reads from its source's backup, and keeps serving queries meanwhile. \
      The command waits for the copy. If you interrupt the command or restart the cluster, the copy continues.

      Example:
        borealis detach /srv/staging
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Flag(help: "Return as soon as the copy has been requested.") var noWait = false

  func run() throws {
    let client = try ControlClient(directory: directory)
    func inherits() throws -> Bool { try client.perform(CloneDetachment.operation)["inherits"] == "true" }
    guard try inherits() else { return print("the cluster in \(directory) is already independent") }
    guard !noWait else {
      return print(
        "the clone is copying its pages; `borealis status \(ShellWord.quoted(directory))` shows the progress")
    }
    let progress = ByteProgress("copied")
    var (backup, problem): (BackupStatus?, String?)
    // The status names the clone's origin until the copy is complete. However, the origin is also missing just after a
    // writer has started, so `inherits` must confirm the completion.
    repeat {
      Thread.sleep(forTimeInterval: 0.2)
      try client.ask(ControlRequest(.status)) { if case .status(let status) = $0 { backup = status.backup } }
      if let copied = backup?.copiedBytes { progress.show(copied, of: backup?.bytesToCopy) }
      if let text = backup?.trouble, text != problem { printToStderr("waiting: \(printable(text))") }
      problem = backup?.trouble
    } while try backup?.origin != nil || inherits()
    progress.end()
    print("the cluster in \(directory) has copied all pages and no longer needs its source")
  }
}

extension ParameterOptions {
  /// Applies the options to a temporary clone.
  func applyToCopy(_ file: inout ClusterFile) throws { try apply(to: &file, isLive: false) }
}
