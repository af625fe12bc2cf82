import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import Synchronization
import BorealisSystem

/// Supervises one postmaster from its start to its exit, and kills it on deinitialization.
///
/// Methods other than `terminate` can block on the server, so call them on threads and not in tasks.
package final class PostgreSQLServer: Sendable {
  /// The number of log lines that are kept for the error that reports the server's exit.
  private static let linesKept = 12
  /// The file in the run directory without which a standby cluster's server cannot connect to its source.
  static let admissionFile: String = "source-admission.conf"

  /// The configuration with which the server was started.
  package let configuration: ServerConfiguration
  /// The program that runs.
  package let installation: PostgreSQLInstallation
  /// The parameters on the command line, which override `ALTER SYSTEM`.
  let fixedParameters: [ServerParameter]
  /// The inputs from which the server's parameters were derived.
  let settings: ServerSettings
  private let files: ServerFiles
  /// What the configuration file contains; it is written under this lock.
  private let settingsFile: Guarded<SettingsFile>
  let commitDelay: Guarded<CommitDelay> = Guarded(CommitDelay())
  /// The command line and the environment of the postmaster.
  let program: Program
  private let process: ChildProcess
  private let models: ModelSocket?
  private let log: LastLines
  /// The state of the resource measurements of the server's processes.
  let meter = Mutex(ServerMeter())
  private let leftovers: LeftoversOnEnd
  /// What a writer's `IndexWatch` has found last.
  package let indexProblems: Guarded<IndexProblems> = Guarded(IndexProblems())
  /// What a writer's `ReplicationMonitor` has found last.
  let replication: ReplicationReport = ReplicationReport()

  /// Whether the postmaster is running.
  package var isRunning: Bool { process.ending == nil }
  /// Is called when the server has exited, just before `isRunning` becomes false.
  let onExit = Callback<@Sendable () -> Void>()
  /// The postmaster's process ID.
  package var pid: Int32 { process.pid }
  /// The last lines of its log, the newest last.
  package var lastLines: [String] { log.lines }
  /// Whether the server has accepted connections at any time.
  var hasBeenReady: Bool { log.isOpen }
  /// The directory of the Unix socket, which has the same port number as the TCP address.
  package var socketDirectory: String { files.socketDirectory }

  /// Starts a server, and returns when it accepts connections, which are read-only on a standby.
  ///
  /// - Parameters:
  ///   - configuration: The server's configuration.
  ///   - startMilliseconds: The maximum time without progress. A primary that makes progress may take any time,
  ///     and a standby up to five times this long. A standby that has reached consistency waits without a timeout for
  ///     transactions on its primary, and reports that to `onWait`.
  ///   - isWanted: Returns false to cancel the start and kill the server.
  /// - Throws: `.notInstalled`, `.refusedParameter`, `.file` or `.unusableData`; or `.notStarted` or `.timedOut` with
  ///   the last lines of the log, after the server has ended.
  package init(
    _ configuration: ServerConfiguration, startMilliseconds: UInt64 = 60_000,
    isWanted: @Sendable () -> Bool = { true }
  ) throws(ServerError) {
    let data = configuration.dataDirectory
    guard let version = Int(configuration.dataFile("PG_VERSION").prefix { $0.isNumber }) else {
      throw ServerError(.unusableData, data, "not a PostgreSQL data directory: the file PG_VERSION is missing")
    }
    let owner: ServiceUser? =
      if let account = configuration.account { account.user } else { try ServiceUser.needed(configuration.serviceUser) }
    self.configuration = configuration
    installation = try PostgreSQLInstallation.find(version: version, in: configuration.places)
    files = try ServerFiles(configuration, owner: owner)
    settings = try Self.settings(configuration, installation, files, owner)
    let hasModels = !configuration.features.models.isEmpty
    let parameters = try Self.parameters(configuration, installation, settings, files)
    fixedParameters = parameters.filter { $0.place == .commandLine }
    let file: SettingsFile = SettingsFile(
      parameters: parameters, adopted: Self.adoptedValues(configuration, installation),
      logsPageImages: configuration.logsPageImages)
    settingsFile = Guarded(file)
    files.awaitFormerServer()
    ServerFiles.removeLeftovers(notedIn: files.directory)
    try files.write(file.all, hasLDAP: configuration.access.loginPort != nil && installation.hasLDAP)
    if hasModels { try ModelExtension.write(for: installation, in: files.directory) }
    models = hasModels ? try ModelSocket(configuration.features.models, in: files.directory, owner: owner) : nil
    let (log, leftovers) = (LastLines(Self.linesKept), LeftoversOnEnd())
    (self.log, self.leftovers) = (log, leftovers)
    let (onLog, files) = (configuration.onLog, files)
    let environment: [String] = try files.prepareManaged(version: version)
    let arguments: [String] =
      files.arguments(parameters) + Self.argumentsAgainstJobs(configuration, in: files.directory)
    var program = Program(
      path: installation.program("postgres"), arguments: arguments, user: owner, directory: files.directory)
    // The postmaster gets SIGQUIT if this process dies, and then ends its backends immediately. SIGKILL would leave the
    // backends running, and a backend that waits for another backend's lock could wait forever.
    (program.signalAtDeath, program.group) = (SIGQUIT, configuration.resources?.group)
    program.environment = MemoryScore.environmentOfServers + environment
    program.environment += try files.prepareRestriction(besides: program.environment)
    if hasModels { program.environment += ["\(ModelSocket.variable)=\(files.directory)"] }
    Self.addEnvironment(of: configuration, to: &program)
    self.program = program
    process = try ChildProcess(
      program,
      onLine: { [replication] line in
        log.add(line)
        replication.note(line, isStandby: configuration.source != nil)
        onLog(line)
      },
      onEnd: { [onExit] _, _ in
        // Backends can survive if only the postmaster was killed.
        ProcessTree.killOrphans(below: data)
        leftovers.remove()
        unlink(files.leftovers)
        files.removeTemporarySocket()
        onExit.current?()
      })
    try waitForConnections(startMilliseconds, isWanted)
  }
  deinit { terminate() }

  private static func addEnvironment(of configuration: ServerConfiguration, to program: inout Program) {
    program.environment += configuration.access.keepaliveEnvironment
    // libpq takes its default user name from /etc/passwd, which has no entry for a cluster's private user ID. `PGUSER`
    // supplies the name for dblink and for the programs that the server runs.
    if let account = configuration.account, account.isPrivate {
      program.environment += ["PGUSER=\(account.named.name)"]
    }
    if configuration.source != nil {
      program.environment += ["PGSERVICEFILE=\(configuration.runDirectory)/\(admissionFile)"]
    }
    program.inheritedDescriptors = configuration.sharedDescriptors()
    if !program.inheritedDescriptors.isEmpty { program.environment += ["BOREALIS_HAS_SHARED_MEMORY=1"] }
    if program.inheritedDescriptors.count > 2 { program.environment += ["BOREALIS_HAS_LOCAL_CACHE=1"] }
  }
  /// Returns the inputs from which a server's parameters are derived.
  private static func settings(
    _ configuration: ServerConfiguration, _ installation: PostgreSQLInstallation, _ files: ServerFiles,
    _ owner: ServiceUser?
  ) throws(ServerError) -> ServerSettings {
    let version: Int = installation.version
    var settings: ServerSettings = ServerSettings(
      version: version, capacity: configuration.bounds.upperBound, isTransient: configuration.isTransient,
      diskCapacity: configuration.diskCapacity)
    settings.least = configuration.bounds.lowerBound
    settings.grantedBuffers = configuration.resources?.reserveBuffers(UInt64(settings.bounds.sharedMebibytes) << 20)
    // A standby exits if it finds an in-place tablespace without `allow_in_place_tablespaces`, which this turns on.
    // Versions below 15 may lack it, so their standbys, like all primaries, get it only if the data already needs it.
    settings.mayHaveOwnTablespaces = configuration.hasOwnTablespaces || configuration.isInRecovery && version >= 15
    settings.progressMilliseconds = configuration.progressMilliseconds
    settings.hasParallelQuery = configuration.features.hasParallelQuery
    if !configuration.features.models.isEmpty {
      settings.extensionPath = ModelExtension.parameter(of: installation, in: files.directory)
    }
    settings.adoptedLimits = configuration.adopted.limits
    guard configuration.isInRecovery else { return settings }
    settings.minima = try ControlData(of: configuration.dataDirectory, by: installation, owner).minima
    let (name, origins): (String, Int) = configuration.adopted.originsForReplay(version: version)
    if configuration.recovery != nil { settings.minima[name] = origins }
    return settings
  }
  /// Returns the adopted values with which a server starts, and warns of those that it must omit.
  private static func adoptedValues(_ configuration: ServerConfiguration, _ installation: PostgreSQLInstallation)
    -> [String: String]
  {
    let values: [String: String] = configuration.adopted.values(
      for: installation, isInRecovery: configuration.isInRecovery)
    for (name, value) in configuration.adopted.values.sorted(by: <)
    where values[name] == nil && configuration.parameters[name] == nil {
      configuration.onLog(
        "[\(getpid())] borealis WARNING:  the source's \(name)='\(value)' is omitted, because PostgreSQL "
          + "\(installation.version) rejects it on this machine; install any locale or time zone that it names")
    }
    return values
  }
  /// Returns the parameters with which a server starts.
  private static func parameters(
    _ configuration: ServerConfiguration, _ installation: PostgreSQLInstallation, _ settings: ServerSettings,
    _ files: ServerFiles
  ) throws(ServerError) -> [ServerParameter] {
    var parameters = configuration.requirements.raise(
      try ServerParameter.table(
        settings, user: installation.supported(among: configuration.parameters, in: configuration.places))
    ) { configuration.onLog("borealis WARNING:  \($0)") }
    if settings.version < 15, !parameters.contains(where: { $0.name == "stats_temp_directory" }) {
      parameters.append(
        ServerParameter(
          name: "stats_temp_directory", value: files.socketDirectory,
          reason: "these files are rewritten constantly and discarded at shutdown, so they are kept off the "
            + "replicated volume",
          place: .commandLine))
    }
    return parameters
  }
  /// Rewrites the configuration file and makes the server reload it.
  func reload(_ parameters: [ServerParameter]) throws(ServerError) { try changeSettings { $0.parameters = parameters } }
  /// The parameters of the configuration file and of the command line.
  var parameters: [ServerParameter] { settingsFile.withLock { $0.all } }
  /// Gives the server of a standby cluster the values that its source now has; the limits need a restart.
  func adopt(_ adopted: AdoptedParameters) throws(ServerError) {
    let values: [String: String] = adopted.values(for: installation, isInRecovery: true)
    if settingsFile.withLock({ $0.adopted }) != values { try changeSettings { $0.adopted = values } }
  }
  /// Turns `full_page_writes` on, unless the user has set it.
  func logPageImages() throws(ServerError) {
    if !configuration.logsPageImages { try changeSettings { $0.logsPageImages = true } }
  }
  private func changeSettings(_ change: (inout SettingsFile) -> Void) throws(ServerError) {
    try settingsFile.withLock { file throws(ServerError) in
      var changed: SettingsFile = file
      change(&changed)
      try files.writeSettings(changed.all)
      file = changed
    }
    process.signal(SIGHUP)
  }
  /// Lets the server of a standby cluster stream from a host of its source, or stops that for nil.
  ///
  /// - Parameter mayConnect: Whether it may open a connection. The connection string names a service, whose file libpq
  ///   reads for each connection, so removing that file prevents the next one without ending the present one.
  func stream(from host: StandbySource.Host?, mayConnect: Bool) throws(ServerError) {
    guard let source = configuration.source else { return }
    let admission: String = "\(configuration.runDirectory)/\(Self.admissionFile)"
    if mayConnect { try SystemFiles.write("[source]\n", to: admission, mode: 0o644) } else { unlink(admission) }
    try settingsFile.withLock { file throws(ServerError) in
      guard file.upstream?.host != host else { return }
      var changed: SettingsFile = file
      changed.upstream = nil
      // The files are copied each time, because certificates are renewed.
      if let host {
        let paths: [String: String] = try files.writeCredentials(for: source)
        changed.upstream = (host, source.primaryConnection(to: host, files: paths) + " service=source")
      }
      try files.writeSettings(changed.all)
      file = changed
      process.signal(SIGHUP)
    }
  }
  /// Reloads the configuration if the automatic `commit_delay` must be added to it, changed or removed.
  func applyCommitDelay() {
    // This reads from the volume, which can block, so no lock is held.
    let isAltered: Bool = configuration.alteredSettings.contains { $0.name.lowercased() == "commit_delay" }
    do throws(ServerError) {
      try settingsFile.withLock { file throws(ServerError) in
        var changed: SettingsFile = file
        (changed.commitDelay, changed.hasAlteredDelay) = (commitDelay.withLock { $0.microseconds }, isAltered)
        if changed.all.map(\.value) != file.all.map(\.value), isRunning {
          try files.writeSettings(changed.all)
          process.signal(SIGHUP)
        }
        file = changed
      }
    } catch {
      configuration.onLog("[\(getpid())] borealis WARNING:  commit_delay keeps its previous value: \(error)")
    }
  }
  package func apply(_ rules: AccessRules) throws(ServerError) {
    try files.writeClientRules(rules, hasLDAP: rules.loginPort != nil && installation.hasLDAP)
    process.signal(SIGHUP)
  }
  /// Changes the databases that admit only the master user, if the server was started with a restriction.
  func restrict(to databases: [Int]) throws(ServerError) { try files.writeRestriction(databases) }
  /// Makes the server reload its certificate, without affecting open connections.
  package func reloadCertificate() { process.signal(SIGHUP) }

  /// The time after which the reason for a slow start is reported.
  private static let reportDelayMilliseconds: UInt64 = 3000
  /// The reason that a standby reports while a transaction on the primary has more than 64 subtransactions.
  ///
  /// The WAL does not list all subtransactions of such a transaction, so a standby refuses connections until it ends.
  private static let savepoints =
    "transactions on the writer with more than 64 subtransactions (savepoints or EXCEPTION blocks) to finish"

  /// The maximum time that a standby may take to reach consistency, as a multiple of the start timeout.
  ///
  /// This bound is needed because a standby that receives no WAL keeps polling for it, which looks like progress.
  private static let standbyTimeoutFactor: UInt64 = 5

  private func waitForConnections(_ milliseconds: UInt64, _ isWanted: () -> Bool) throws(ServerError) {
    let pause = ThreadSignal()
    let begin = SystemClock.now
    // During the end-of-recovery checkpoint, the checkpointer and the mount's threads are bound to one CPU. Each page
    // write passes from the checkpointer to such a thread and back, so this saves wake-ups across CPUs. It slows no
    // queries, because clients cannot connect yet.
    var cpuAffinity: ProcessorPin?
    var written = (bytes: UInt64(0), at: begin)
    var (hasReportedDelay, nextCheck, isLaunched) = (false, begin, false)
    var progress = StartProgress(of: pid, named: configuration.instance.name, begin)
    let standbyEnd = begin.advanced(byMilliseconds: (Self.standbyTimeoutFactor - 1) * milliseconds)
    while true {
      if let writer = log.endOfRecovery(below: pid) {
        if cpuAffinity == nil { cpuAffinity = ProcessorPin(for: configuration.mountThreads() + [writer], owner: pid) }
        // The checkpoint logs nothing until it completes, so its writes count as progress.
        let bytes = (ProcessTree.bytesWritten(by: writer) ?? 0) + configuration.mountBytesWritten()
        if bytes != written.bytes { written = (bytes, SystemClock.now) }
      }
      let status = PostmasterFile(configuration.dataFile("postmaster.pid"))
      // A file of an earlier server may still be there.
      if status?.pid == pid, !exchange(&isLaunched, with: true) { configuration.onLaunch(self) }
      if let status, status.pid == pid, status.isReady {
        let found = SharedLeftovers(of: pid, segment: status.segment)
        leftovers.set(found)
        // The next start uses this file to free the shared memory if this process is killed along with the server.
        try SystemFiles.write(found.text, to: files.leftovers, mode: 0o600)
        return
      }
      if let ending = process.ending {
        // The last lines of the log may not have been read yet.
        _ = process.waitForEnd(milliseconds: 200)
        throw ServerError(.notStarted, "server of \(configuration.instance)", "\(ending)\(logExcerpt)")
      }
      progress.sample(SystemClock.now)
      let lastProgressAt =
        configuration.role == .primary ? max(written.at, log.progressAt, progress.at) : min(progress.at, standbyEnd)
      let isWanted = isWanted()
      let consistentAt = configuration.role == .primary && configuration.source == nil ? nil : log.consistentAt
      let quietUntil = (consistentAt ?? begin).advanced(byMilliseconds: Self.reportDelayMilliseconds)
      if !hasReportedDelay, SystemClock.now >= max(quietUntil, nextCheck) {
        let reason = reasonForDelay()
        if let reason { configuration.onWait(reason) }
        (hasReportedDelay, nextCheck) = (reason != nil, SystemClock.now.advanced(byMilliseconds: 1000))
      }
      if isWanted, consistentAt != nil {
        pause.wait(milliseconds: 10)
        continue
      }
      guard isWanted, SystemClock.now < lastProgressAt.advanced(byMilliseconds: milliseconds) else {
        terminate()
        _ = process.waitForEnd(milliseconds: 2000)
        throw ServerError(
          .timedOut, "server of \(configuration.instance)",
          isWanted
            ? "did not accept connections and made no progress for \(milliseconds) ms, so it was "
              + "terminated\(logExcerpt)"
            : "was terminated before it accepted connections, because its writer failed or the cluster was stopped")
      }
      pause.wait(milliseconds: 2)
    }
  }
  /// Returns what a slow start is waiting for, or nil if there is no evidence of more than a slow machine.
  private func reasonForDelay() -> String? {
    if configuration.source != nil {
      guard log.consistentAt != nil else { return "the replay of the source's WAL" }
      return "the source to log its running transactions; if it is lost, run `borealis promote --force`"
    }
    guard configuration.role != .primary else { return log.isRecovering ? "crash recovery to finish" : nil }
    guard log.consistentAt != nil, !log.isOpen else { return nil }
    do throws(SQLError) { try PQSession(ownTarget(for: .health), timeoutMilliseconds: 1000).close() } catch {
      if error.state == SQLState.cannotConnectNow, !log.isOpen { return Self.savepoints }
    }
    return nil
  }
  /// The last lines of the log, formatted as the suffix of an error message.
  package var logExcerpt: String {
    let lines = lastLines
    return lines.isEmpty ? "; its log is empty" : ":" + lines.map { "\n  " + $0 }.joined()
  }

  /// Requests a fast shutdown and returns immediately.
  func beginStop() { process.signal(SIGINT) }
  /// Performs a fast shutdown, which rolls back transactions, closes connections and writes a checkpoint.
  ///
  /// - Returns: Whether the server exited cleanly in time. After a timeout it is killed, and recovers at its next
  ///   start.
  @discardableResult
  package func stop(milliseconds: UInt64 = 10_000) -> Bool {
    guard process.signal(SIGINT) else { return process.ending == .exited(0) }
    if let ending = process.waitForEnd(milliseconds: milliseconds) { return ending == .exited(0) }
    terminate()
    _ = process.waitForEnd(milliseconds: 2000)
    return false
  }
  /// Kills the postmaster and all its processes, without waiting for them to exit.
  package func terminate() {
    _ = process.whileRunning { pid in
      leftovers.setUnlessKnown(SharedLeftovers(of: pid, segment: nil))
      ProcessTree.kill(pid)
    }
  }
  /// Blocks until the postmaster exits or the timeout expires, and returns whether it has exited.
  @discardableResult
  package func waitForEnd(milliseconds: UInt64) -> Bool { process.waitForEnd(milliseconds: milliseconds) != nil }

  /// Returns the target of an internal connection, which uses the Unix socket as the superuser without a password.
  ///
  /// In a standby cluster, it finds a superuser and a database, whatever the source has done with their names.
  package func ownTarget(
    database: String = PostgreSQLServer.ownDatabase, for use: OwnConnection = .session
  ) -> ConnectionTarget {
    var target = ConnectionTarget(
      host: files.socketDirectory, port: configuration.address.port, user: configuration.superuser,
      database: database, application: use.rawValue)
    (target.version, target.maySkipLoginCode) = (installation.version, use == .session)
    if let finder = configuration.finder {
      (target.user, target.finder) = (finder.current.user, finder)
      guard database == Self.ownDatabase else { return target.only(database) }
      // A user's statements return to `postgres` as soon as the source has that database again.
      if use != .session { target.database = finder.current.database }
      return target
    }
    if use != .session { target.otherUsers = [ClusterRole.name] }
    if use == .session, database == Self.ownDatabase {
      target.otherDatabases = configuration.databases().filter { $0 != database }
    }
    return use.isLasting ? target : target.orElse(configuration.databases(), version: target.version)
  }
  /// The database that internal connections try first.
  package static let ownDatabase = "postgres"
  /// Whether `postmaster.pid` reports that the server accepts connections, or nil if the file cannot be read.
  var isReady: Bool? { PostmasterFile(configuration.dataFile("postmaster.pid"))?.isReady }

  /// Opens a connection within the timeout, and returns whether the server is in recovery; blocks.
  ///
  /// - Throws: The error of the connection or the query.
  package func isInRecovery(milliseconds: UInt64) throws(SQLError) -> Bool {
    let session = try PQSession(ownTarget(for: .health), timeoutMilliseconds: milliseconds)
    defer { session.close() }
    let rows = try session.query("select pg_is_in_recovery()", parameters: [])
    return rows.first?.values.first == .integer(1)
  }
}

/// Holds the shared memory segments that must be removed when the server exits.
private final class LeftoversOnEnd: Sendable {
  private let known = Mutex<SharedLeftovers?>(nil)
  func set(_ leftovers: SharedLeftovers) { known.withLock { $0 = leftovers } }
  /// Records the segments of a server that is killed before it is ready.
  func setUnlessKnown(_ leftovers: @autoclosure () -> SharedLeftovers) {
    known.withLock { if $0 == nil { $0 = leftovers() } }
  }
  func remove() { known.withLock { $0 }?.remove() }
}

/// Keeps the last lines of a log, and tracks the phases of server startup that the log reports.
final class LastLines: Sendable {
  private let count: Int
  private let kept = Mutex<[String]>([])
  private let progress = Mutex(Instant.zero)
  private let checkpointer = Mutex<pid_t?>(nil)
  private let consistency = Mutex<Instant?>(nil)
  private let phases = Mutex((isRecovering: false, isOpen: false))

  init(_ count: Int) { self.count = count }
  var lines: [String] { kept.withLock { $0 } }
  /// When the starting server last logged its progress, or zero if it has not.
  var progressAt: Instant { progress.withLock { $0 } }
  /// When a standby logged that it had reached a consistent recovery state, or nil if it has not.
  var consistentAt: Instant? { consistency.withLock { $0 } }
  /// Whether the server has logged that it was not shut down cleanly.
  var isRecovering: Bool { phases.withLock { $0.isRecovering } }
  /// Whether the server has logged that it accepts connections.
  var isOpen: Bool { phases.withLock { $0.isOpen } }
  /// Returns the child of `server` that writes the end-of-recovery checkpoint, once that has started.
  func endOfRecovery(below server: pid_t) -> pid_t? {
    // The PID is verified, because a user who can change the log prefix could name any process on this machine.
    checkpointer.withLock { $0 }.flatMap { ProcessTree.parent(of: $0) == server ? $0 : nil }
  }
  func add(_ line: String) {
    // "2026-12-20 06:35:49.021 UTC [31736] checkpointer LOG:  checkpoint starting: end-of-recovery immediate wait"
    if line.contains("checkpoint starting: end-of-recovery"), let start = line.firstIndex(of: "[") {
      checkpointer.withLock { $0 = pid_t(line[line.index(after: start)...].prefix { $0.isNumber }) }
    }
    // "2026-12-20 06:35:49.021 UTC [31736] startup LOG:  consistent recovery state reached at 0/1A2B3C4D"
    if line.contains("] startup LOG:  consistent recovery state reached") {
      consistency.withLock { $0 = $0 ?? SystemClock.now }
    }
    if line.contains("] startup LOG:  database system was interrupted")
      || line.contains("] startup LOG:  database system was not properly shut down")
    {
      phases.withLock { $0.isRecovering = true }
    }
    if line.contains("] postmaster LOG:  database system is ready") { phases.withLock { $0.isOpen = true } }
    // All phases of startup log lines like "redo in progress, elapsed time: 10.00 s, current LSN: 0/1A2B3C4D".
    if line.contains("elapsed time: ") { progress.withLock { $0 = SystemClock.now } }
    kept.withLock { lines in
      if lines.count == count { lines.removeFirst() }
      lines.append(line)
    }
  }
}

/// The parsed contents of `postmaster.pid`.
struct PostmasterFile: Hashable, Sendable {
  let pid: Int32
  let segment: Int32?
  let isReady: Bool

  init?(_ text: String) {
    let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
    guard let first = lines.first, let pid = Int32(first) else { return nil }
    self.pid = pid
    // Line 7 has the key and the ID of the System V segment. Line 8 is "starting", "stopping", "ready" or "standby",
    // padded with spaces.
    segment = lines.count > 6 ? lines[6].split(separator: " ").last.flatMap { Int32($0) } : nil
    isReady = lines.count > 7 && lines[7].hasPrefix("ready")
  }
}

/// The parsed output of `pg_controldata`.
struct ControlData: Sendable {
  private let fields: [String: String]

  init(of directory: String, by installation: PostgreSQLInstallation, _ owner: ServiceUser?) throws(ServerError) {
    let lines = try ChildProcess.run(
      Program(path: installation.program("pg_controldata"), arguments: ["-D", directory], user: owner),
      milliseconds: 20_000)
    var fields: [String: String] = [:]
    for line in lines {
      let parts = line.split(separator: ":", maxSplits: 1)
      guard parts.count == 2 else { continue }
      fields[String(parts[0])] = String(parts[1].drop { $0 == " " })
    }
    self.fields = fields
  }
  subscript(name: String) -> String? { fields[name] }

  /// The primary's parameter values that a standby must match or exceed.
  var minima: [String: Int] {
    let names = [
      "max_connections": "max_connections setting", "max_worker_processes": "max_worker_processes setting",
      "max_wal_senders": "max_wal_senders setting", "max_prepared_transactions": "max_prepared_xacts setting",
      "max_locks_per_transaction": "max_locks_per_xact setting",
    ]
    return names.compactMapValues { fields[$0].flatMap { Int($0) } }
  }
}
