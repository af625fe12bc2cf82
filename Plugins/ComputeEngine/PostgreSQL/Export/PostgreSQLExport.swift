import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem

/// Makes a data directory for an unmodified PostgreSQL server from the files of a volume.
///
/// The server that recovers the copy runs on the local disk without the access library, and with the configuration
/// that the export keeps. All calls block.
package struct PostgreSQLExport {
  private static let source: String = "/\(ServedDatabase.folder)"
  /// The settings of the server that recovers the copy, besides those of `Replay`; it needs little memory.
  private static let recoverySettings: [String: String] = [
    "port": "5432", "unix_socket_directories": "../socket", "hba_file": "socket/pg_hba.conf", "ssl": "off",
    "shared_buffers": "128MB", "huge_pages": "off", "logging_collector": "off", "log_destination": "stderr",
    "log_line_prefix": "%m [%p] %b ", "log_min_messages": "warning", "lc_messages": "C", "restart_after_crash": "off",
    "fsync": "on",
  ]

  private let job: ExportJob
  private let installation: PostgreSQLInstallation
  private let owner: ServiceUser?
  /// Whether the database is a standby cluster's, which needs archive recovery to follow the source's timelines.
  private let isStandby: Bool
  private var data: String { job.workDirectory + "/data" }

  /// Checks that this machine can run the database.
  package init(_ job: ExportJob) throws {
    guard let text = try job.text(of: Self.source + "/PG_VERSION"), let version = Int(text.prefix(while: \.isNumber))
    else {
      throw ServerError(.unusableData, "the commit", "it precedes the database's creation; choose a later one")
    }
    self.job = job
    isStandby = try StandbyRecord.read(from: job.files) != nil
    installation = try PostgreSQLInstallation.find(version: version)
    if let required = try VersionRecord.required(on: job.files),
      let reason = installation.release.obstacle(required: required)
    {
      throw ServerError(.notInstalled, "the export", reason)
    }
    owner = try ServiceUser.needed(PostgreSQLOptions().serviceUser)
    try SystemFiles.checkTraversal(to: data, for: owner)
  }

  package func run() throws -> ExportJob.Outcome {
    var outcome: ExportJob.Outcome = ExportJob.Outcome(data: data)
    let slots: [String] = try copyFiles()
    let control: ControlData = try ControlData(of: data, by: installation, nil)
    let settings: ExportedSettings = try settings(for: control)
    try write(settings.text, to: "postgresql.conf")
    try write(settings.altered, to: "postgresql.auto.conf")
    // On a timeline of its own, the export cannot continue the original's standbys or overwrite its WAL archive.
    let current: UInt32 = control["Latest checkpoint's TimeLineID"].flatMap { UInt32($0) } ?? 1
    let number: UInt32 = RewindHandler.timeline(after: current, wallClock: SystemClock.wallClock)
    let timeline: String = hexadecimal(UInt64(number), digits: 8).uppercased()
    try write("# The database was exported.\n", to: "pg_wal/\(timeline).history")
    try SystemFiles.give(data, to: owner)

    // Replay must not create a tablespace, whose link could lead into the source's own files.
    if isStandby { chmod(data + "/pg_tblspc", 0o500) }
    let catalogs: ExportedCatalogs.Result = try recover()
    let administrator: String = catalogs.administrator
    if isStandby { chmod(data + "/pg_tblspc", 0o700) }
    // `pg_resetwal` refuses a database that was not shut down cleanly.
    let arguments: [String] = ["-l", timeline + String(repeating: "0", count: 16), "-D", data]
    _ = try ChildProcess.run(
      Program(path: installation.program("pg_resetwal"), arguments: arguments, user: owner), milliseconds: 600_000)
    try write(ExportedSettings.clientRules(administrator: administrator), to: "pg_hba.conf")
    let user: String = owner?.name ?? ServiceUser.ownName
    try write(ExportedSettings.userMap(administrator: administrator, owner: user), to: "pg_ident.conf")

    if !settings.disabled.isEmpty {
      let names: String = settings.disabledNames.joined(separator: ", ")
      outcome.notes.append("The cluster's values of these parameters are only comments in postgresql.conf: \(names).")
    }
    if !slots.isEmpty {
      outcome.notes.append("These replication slots are left out: \(slots.joined(separator: ", ")).")
    }
    outcome.notes += try catalogs.notes + collationNotes()
    outcome.owner = owner
    let port: [String] = settings.values["port"].map { ["-p", $0] } ?? []
    outcome.commands = (
      [installation.program("pg_ctl"), "start", "-D", job.destination, "-l", job.destination + "/server.log"],
      ["psql", "-h", ExportedSettings.socketDirectory] + port + ["-U", administrator, catalogs.database]
    )
    return outcome
  }
  private func write(_ text: String, to name: String) throws(ServerError) {
    try SystemFiles.write(text, to: "\(data)/\(name)", mode: 0o600, owner: owner)
  }

  /// Copies the data directory without its replication slots, and returns their names.
  private func copyFiles() throws -> [String] {
    var slots: [String] = []
    try job.copy(Self.source, to: data, owner: owner) { path in
      guard path.hasPrefix("pg_replslot/") else { return !["postmaster.pid", "postmaster.opts"].contains(path) }
      slots.append(String(path.trimmingPrefix("pg_replslot/")))
      return false
    }
    if isStandby {
      let histories: [String] = StandbyRecord.unfollowedHistories(among: SystemFiles.names(in: data + "/pg_wal"))
      for name in histories.map({ "pg_wal/" + $0 }) + ["standby.signal"] { unlink("\(data)/\(name)") }
      try write("", to: "recovery.signal")
    }
    // `pg_upgrade` renames the control file of the old version, which is still complete until `MajorUpgrade` ends.
    let control: String = data + "/global/pg_control"
    if !SystemFiles.exists(control) { try SystemFiles.move(control + ".old", to: control) }
    return slots.filter { !$0.hasPrefix(BlueGreenServer.name) }.sorted()
  }
  private func settings(for control: ControlData) throws -> ExportedSettings {
    var limits: [String: Int] = control.minima.filter { $0.key != "max_wal_senders" }
    let (needs, adopted): (DataRequirements, AdoptedParameters) = try (.init(job.files), .init(job.files))
    let prepared: Int = needs.preparedTransactions
    limits.merge(adopted.limits, uniquingKeysWith: max)
    let origins: String = DataRequirements.originLimit(version: installation.version)
    if needs.origins > limits[origins] ?? 10 { limits[origins] = needs.origins }
    limits["max_prepared_transactions"] = max(prepared, limits["max_prepared_transactions"] ?? 0)
    var required: [String: String] = limits.mapValues { "\($0)" }
    required.merge(adopted.values(for: installation)) { $1 }
    if try job.files.hasOwnTablespaces() { required["allow_in_place_tablespaces"] = "on" }
    return ExportedSettings(
      required: required, parameters: installation.supported(among: job.parameters, in: PostgreSQLInstallation.places),
      altered: isStandby ? "" : try job.text(of: Self.source + "/postgresql.auto.conf") ?? "", overrides: job.overrides,
      version: installation.version)
  }
  private func collationNotes() throws -> [String] {
    guard let record = try CollationRecord.read(from: job.files) else { return [] }
    guard record.isSettled else {
      return ["The cluster had not rebuilt all indexes for a new collation, so run `reindexdb --all` before any query."]
    }
    return [
      "The indexes are sorted by glibc \(record.version). With any other version, run `reindexdb --all` before any query."
    ]
  }

  /// Runs the recovery, prepares the catalogs, and shuts the server down.
  private func recover() throws -> ExportedCatalogs.Result {
    job.onProgress(.step("recovering the database with PostgreSQL \(installation.fullVersion)"))
    // `trust` is safe, because only the server's user and root can enter the directory of the socket.
    let folder: String = job.workDirectory + "/socket"
    try SystemFiles.makeDirectory(folder, mode: 0o700)
    try SystemFiles.write("local all all trust\n", to: folder + "/pg_hba.conf", mode: 0o600, owner: owner)
    try SystemFiles.give(folder, to: owner)
    let socket: SocketDirectory = try SocketDirectory(folder)
    defer { withExtendedLifetime(socket) {} }
    let stopped: StoppedData = StoppedData(path: data, owner: owner) { [data] name in
      SystemFiles.bytes(of: "\(data)/\(name)", bytesMax: CatalogNames.bytesMax)
    }
    var (result, limits): (ExportedCatalogs.Result, [String: Int]) = (.init(), [:])
    let replay: Replay = Replay()
    func attempt(_ own: [String: String]) throws -> StoppedData.Outcome {
      var target: ConnectionTarget = ConnectionTarget(
        host: socket.path, port: 5432, user: isStandby ? job.superuser ?? "postgres" : ClusterRole.name,
        application: OwnConnection.role.rawValue)
      target.version = installation.version
      target.finder = LoginFinder(first: (target.user, target.database), read: stopped.read)
      var settings: [String: String] = Self.recoverySettings.merging(own) { $1 }
      if isStandby {
        limits.merge(try ControlData(of: data, by: installation, nil).minima, uniquingKeysWith: max)
        settings.merge(limits.mapValues { "\($0)" }) { $1 }
      }
      settings.merge(isStandby ? Replay.endingSettings(version: installation.version) : Replay.quietSettings) { $1 }
      return try runServer(with: settings, replay) {
        var catalogs: ExportedCatalogs = ExportedCatalogs(AdminClient(target))
        result = try catalogs.prepare(checkCancellation: job.checkCancellation)
      }
    }
    limits["max_prepared_transactions"] = try DataRequirements(job.files).preparedTransactions
    let origins: (name: String, value: Int) = try AdoptedParameters(job.files)
      .originsForReplay(version: installation.version)
    limits[origins.name] = origins.value
    // A cluster's own WAL must be replayed whole.
    try stopped.unlockingIfNeeded { try isStandby ? replay.run(in: stopped, attempt) : attempt([:]) }
    if let end = replay.end { result.notes.append("T\(end.loss.dropFirst()).") }
    return result
  }
  /// Starts a server, calls `administer` when it has become a primary, and shuts it down.
  private func runServer(with settings: [String: String], _ replay: Replay, administer: () throws -> Void) throws
    -> StoppedData.Outcome
  {
    var program: Program = Program(
      path: installation.program("postgres"),
      arguments: ["-D", data] + settings.sorted(by: <).flatMap { ["-c", "\($0.key)=\($0.value)"] }, user: owner,
      directory: job.workDirectory)
    program.signalAtDeath = SIGQUIT
    let log: LastLines = LastLines(24)
    let server: ChildProcess = try ChildProcess(
      program,
      onLine: { line in
        replay.note(line)
        log.add(line)
      })
    defer {
      server.signal(SIGQUIT)
      while server.waitForEnd(milliseconds: 1000) == nil {}
    }
    func failure(_ what: String) -> ServerError {
      ServerError(
        .notStarted, "the server that recovers the export",
        "\(what):\(log.lines.map { "\n  " + $0 }.joined())\nIf the log names a server parameter, override it with "
          + "--parameter NAME=VALUE. If it names a library or a locale, install that on this machine.")
    }
    while !replay.isOver || PostmasterFile(SystemFiles.text(of: data + "/postmaster.pid") ?? "")?.isReady != true {
      try job.checkCancellation()
      guard let ending = server.waitForEnd(milliseconds: 20) else { continue }
      // The last lines of the log may not have been read yet.
      _ = server.waitForEnd(milliseconds: 2000)
      throw failure("it \(ending)")
    }
    var outcome: StoppedData.Outcome = .done
    do { try administer() } catch let error as SQLError {
      let reason: ServerError = failure("it could not remove the cluster's roles and objects (\(error.message))")
      guard LoginFinder.isLockedOut(error) else { throw reason }
      outcome = .lockedOut(program, reason)
    }
    server.signal(SIGINT)
    while server.waitForEnd(milliseconds: 100) == nil { try job.checkCancellation() }
    guard server.ending == .exited(0) else { throw failure("it has not shut down cleanly") }
    return outcome
  }
}
