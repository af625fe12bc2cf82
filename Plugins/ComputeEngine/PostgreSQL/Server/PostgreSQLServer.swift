import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import Synchronization
import BorealisSystem

/// One run of a PostgreSQL server on a data directory, from its start to its end.
///
/// All methods but `terminate` block for as long as the server takes: they are for threads, not for tasks.
package final class PostgreSQLServer: Sendable {
  /// Lines of the log kept for the error that tells of its end.
  private static let linesKept = 12

  /// How it was started.
  package let configuration: ServerConfiguration
  /// The program that runs.
  package let installation: PostgreSQLInstallation
  /// Parameters that stand above `ALTER SYSTEM`.
  let promised: [ServerParameter]
  /// The inputs from which its parameters were derived.
  let settings: ServerSettings
  private let files: ServerFiles
  private let process: ChildProcess
  private let models: ModelSocket?
  private let log: LastLines
  /// What was found of its processes when they were measured last.
  let meter = Mutex(ServerMeter())
  private let leftovers: LeftoversOnEnd

  /// Whether the process is there.
  package var isRunning: Bool { process.ending == nil }
  /// Is called when the server has exited, just before `isRunning` shows that.
  let onExit = Callback<@Sendable () -> Void>()
  /// The postmaster's number.
  package var pid: Int32 { process.pid }
  /// The last lines of its log, the newest last.
  package var lastLines: [String] { log.lines }
  /// Where its socket is; the port is that of its address.
  package var socketDirectory: String { files.socketDirectory }

  /// Starts a server; returns when it takes connections, read-only ones where it is a standby.
  ///
  /// - Parameters:
  ///   - configuration: how it runs.
  ///   - startMilliseconds: the longest that it may do nothing: one that goes on, however slowly, is waited for, a
  ///     standby up to five times as long. One that has replayed enough waits for transactions of its primary, for as
  ///     long as they take (`onWait`).
  ///   - isWanted: false: nobody needs it any more, and it is ended.
  /// - Throws: `.notInstalled`, `.refusedParameter`, `.file`, `.unusableData`; `.notStarted` or `.timedOut` with the
  ///   last lines of its log, when nothing of it runs any more.
  package init(
    _ configuration: ServerConfiguration, startMilliseconds: UInt64 = 60_000,
    isWanted: @Sendable () -> Bool = { true }
  ) throws(PostgreSQLError) {
    let data = configuration.dataDirectory
    guard let version = Int(configuration.dataFile("PG_VERSION").prefix { $0.isNumber }) else {
      throw PostgreSQLError(.unusableData, data, "not a PostgreSQL data directory: the file PG_VERSION is missing")
    }
    let owner: ServiceUser? =
      if let account = configuration.account { account.user } else { try ServiceUser.needed(configuration.serviceUser) }
    self.configuration = configuration
    installation = try PostgreSQLInstallation.find(version: version, in: configuration.places)
    files = try ServerFiles(configuration, owner: owner)
    var settings = ServerSettings(
      version: version, capacity: configuration.bounds.upperBound, isTransient: configuration.isTransient,
      room: configuration.room)
    settings.least = configuration.bounds.lowerBound
    settings.grantedBuffers = configuration.resources?.reserveBuffers(UInt64(settings.bounds.sharedMebibytes) << 20)
    // Version 15 has the parameter that allows them from its beginning on; older ones got it later, and where there is
    // one, they have it.
    settings.mayHaveOwnTablespaces =
      configuration.hasOwnTablespaces || configuration.role != .primary && version >= 15
    settings.progressMilliseconds = configuration.progressMilliseconds
    settings.hasParallelQuery = configuration.features.hasParallelQuery
    let hasModels = !configuration.features.models.isEmpty
    if hasModels { settings.extensionPath = ModelExtension.parameter(of: installation, in: files.directory) }
    if configuration.role != .primary {
      settings.minima = try ControlData(of: data, by: installation, owner).minima
    }
    self.settings = settings
    let parameters = try Self.parameters(configuration, installation, settings, files)
    promised = parameters.filter { $0.place == .commandLine }
    ServerFiles.removeLeftovers(notedIn: files.directory)
    try files.write(parameters, hasLDAP: configuration.access.loginPort != nil && installation.hasLDAP)
    if hasModels { try ModelExtension.write(for: installation, in: files.directory) }
    models = hasModels ? try ModelSocket(configuration.features.models, in: files.directory, owner: owner) : nil
    let log = LastLines(Self.linesKept)
    self.log = log
    let leftovers = LeftoversOnEnd()
    self.leftovers = leftovers
    let (onLog, files) = (configuration.onLog, files)
    var program = Program(
      path: installation.program("postgres"), arguments: files.arguments(parameters), user: owner,
      directory: files.directory)
    // It ends its backends at once. Were it killed itself, those that wait for a lock of another one would wait for
    // ever.
    (program.signalAtDeath, program.group) = (SIGQUIT, configuration.resources?.group)
    program.environment = MemoryScore.environmentOfServers + (try files.prepareManaged(version: version))
    if hasModels { program.environment += ["\(ModelSocket.variable)=\(files.directory)"] }
    // Without an account, libpq has no default user name for dblink and for the programs that the server runs.
    if let account = configuration.account, account.isPrivate {
      program.environment += ["PGUSER=\(account.named.name)"]
    }
    process = try ChildProcess(
      program,
      onLine: { line in
        log.add(line)
        onLog(line)
      },
      onEnd: { [onExit] _, _ in
        // Somebody may have killed it alone.
        ProcessTree.killOrphans(below: data)
        leftovers.remove()
        unlink(files.leftovers)
        files.removeElsewhere()
        onExit.current?()
      })
    try waitForConnections(startMilliseconds, isWanted)
  }
  deinit { terminate() }

  /// Returns the parameters with which a server starts.
  private static func parameters(
    _ configuration: ServerConfiguration, _ installation: PostgreSQLInstallation, _ settings: ServerSettings,
    _ files: ServerFiles
  ) throws(PostgreSQLError) -> [ServerParameter] {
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
  func reload(_ parameters: [ServerParameter]) throws(PostgreSQLError) {
    try files.writeSettings(parameters)
    process.signal(SIGHUP)
  }
  package func apply(_ rules: AccessRules) throws(PostgreSQLError) {
    try files.writeClientRules(rules, hasLDAP: rules.loginPort != nil && installation.hasLDAP)
    process.signal(SIGHUP)
  }
  /// Has the server read its certificate again; open connections are not affected.
  package func reloadCertificate() { process.signal(SIGHUP) }

  /// How long a start may take before it is told what it waits for.
  private static let quietMilliseconds: UInt64 = 3000
  /// Of such a transaction its primary does not tell which others belong to it: a standby lets nobody in before it is
  /// over.
  private static let savepoints =
    "transactions on the writer with more than 64 subtransactions (savepoints or EXCEPTION blocks) to finish"

  /// How often a standby has the time of a start: one whose writer sends nothing looks for log again and again.
  private static let standbyPatience: UInt64 = 5

  private func waitForConnections(_ milliseconds: UInt64, _ isWanted: () -> Bool) throws(PostgreSQLError) {
    let pause = ThreadSignal()
    let begin = SystemClock.now
    // One process writes page after page then, and nobody else is at work: the clients wait for its end.
    var together: OneProcessor?
    var written = (bytes: UInt64(0), at: begin)
    var (hasTold, nextCheck) = (false, begin)
    var progress = StartProgress(of: pid, named: configuration.instance.name, begin)
    let standbyEnd = begin.advanced(byMilliseconds: (Self.standbyPatience - 1) * milliseconds)
    while true {
      if let writer = log.endOfRecovery(below: pid) {
        if together == nil { together = OneProcessor(for: configuration.mountThreads() + [writer], owner: pid) }
        // It says nothing until it is done.
        let bytes = ProcessTree.bytesWritten(by: writer) ?? 0
        if bytes != written.bytes { written = (bytes, SystemClock.now) }
      }
      let status = PostmasterFile(configuration.dataFile("postmaster.pid"))
      // A file of an earlier server may still be there.
      if let status, status.pid == pid, status.isReady {
        let found = SharedLeftovers(of: pid, segment: status.segment)
        leftovers.set(found)
        // For the next start, should this process be killed as well.
        try SystemFiles.write(found.text, to: files.leftovers, mode: 0o600)
        return
      }
      if let ending = process.ending {
        // Its last lines may still be on their way.
        _ = process.waitForEnd(milliseconds: 200)
        throw PostgreSQLError(.notStarted, "server of \(configuration.instance)", "\(ending)\(lastWords)")
      }
      progress.look(SystemClock.now)
      let lastSign =
        configuration.role == .primary ? max(written.at, log.progressAt, progress.at) : min(progress.at, standbyEnd)
      let isWanted = isWanted()
      let consistentAt = configuration.role == .primary ? nil : log.consistentAt
      let quietUntil = (consistentAt ?? begin).advanced(byMilliseconds: Self.quietMilliseconds)
      if !hasTold, SystemClock.now >= max(quietUntil, nextCheck) {
        let reason = reasonForDelay()
        if let reason { configuration.onWait(reason) }
        (hasTold, nextCheck) = (reason != nil, SystemClock.now.advanced(byMilliseconds: 1000))
      }
      if isWanted, consistentAt != nil {
        pause.wait(milliseconds: 10)
        continue
      }
      guard isWanted, SystemClock.now < lastSign.advanced(byMilliseconds: milliseconds) else {
        terminate()
        _ = process.waitForEnd(milliseconds: 2000)
        throw PostgreSQLError(
          .timedOut, "server of \(configuration.instance)",
          isWanted
            ? "did not accept connections and made no progress for \(milliseconds) ms, so it was "
              + "terminated\(lastWords)"
            : "was terminated before it accepted connections, because its writer failed or the cluster was stopped")
      }
      pause.wait(milliseconds: 2)
    }
  }
  /// Returns what a slow start is waiting for, or nil if there is no evidence of more than a slow machine.
  private func reasonForDelay() -> String? {
    guard configuration.role != .primary else { return log.isRecovering ? "crash recovery to finish" : nil }
    guard log.consistentAt != nil, !log.isOpen else { return nil }
    do throws(SQLError) { try PQSession(ownTarget(for: .health), timeoutMilliseconds: 1000).close() } catch {
      if error.state == SQLState.notThere, !log.isOpen { return Self.savepoints }
    }
    return nil
  }
  /// The end of its log, for an error.
  package var lastWords: String {
    let lines = lastLines
    return lines.isEmpty ? "; its log is empty" : ":" + lines.map { "\n  " + $0 }.joined()
  }

  /// Requests a fast shutdown and returns immediately.
  func beginStop() { process.signal(SIGINT) }
  /// Ends it in good order: transactions are rolled back, connections closed, a checkpoint is written.
  ///
  /// - Returns: whether that was done in time; else it was ended at once, and recovers when it is started again.
  @discardableResult
  package func stop(milliseconds: UInt64 = 10_000) -> Bool {
    guard process.signal(SIGINT) else { return process.ending == .exited(0) }
    if let ending = process.waitForEnd(milliseconds: milliseconds) { return ending == .exited(0) }
    terminate()
    _ = process.waitForEnd(milliseconds: 2000)
    return false
  }
  /// Ends it and all its processes at once, as a loss of power would; does not wait for their end.
  package func terminate() {
    _ = process.whileThere { pid in
      leftovers.setUnlessKnown(SharedLeftovers(of: pid, segment: nil))
      ProcessTree.kill(pid)
    }
  }
  /// Blocks until the process is gone, or the time is over; whether it is.
  @discardableResult
  package func waitForEnd(milliseconds: UInt64) -> Bool { process.waitForEnd(milliseconds: milliseconds) != nil }

  /// Where a connection of the cluster itself leads: through the socket, as the superuser, without a password.
  package func ownTarget(
    database: String = PostgreSQLServer.ownDatabase, for use: OwnConnection = .session
  ) -> ConnectionTarget {
    var target = ConnectionTarget(
      host: files.socketDirectory, port: configuration.address.port, user: configuration.superuser,
      database: database, application: use.rawValue)
    target.version = installation.version
    if use != .session { target.otherUsers = [ClusterRole.name] }
    if use == .session, database == Self.ownDatabase { target.otherDatabases = ["template1"] }
    return use.isLasting ? target : target.orElse(configuration.databases(), version: target.version)
  }
  /// Where the cluster's own connections are, as long as users leave it there.
  package static let ownDatabase = "postgres"
  /// Whether it says that it takes connections; nil: it says nothing.
  var isReady: Bool? { PostmasterFile(configuration.dataFile("postmaster.pid"))?.isReady }

  /// Asks the server, on a connection made for it, whether it replays another's log; blocks up to the time limit.
  ///
  /// - Throws: as a connection does.
  package func isInRecovery(milliseconds: UInt64) throws(SQLError) -> Bool {
    let session = try PQSession(ownTarget(for: .health), timeoutMilliseconds: milliseconds)
    defer { session.close() }
    let rows = try session.query("select pg_is_in_recovery()", parameters: [])
    return rows.first?.values.first == .integer(1)
  }
}

/// What the end of a server is to clean away, once it is known.
private final class LeftoversOnEnd: Sendable {
  private let known = Mutex<SharedLeftovers?>(nil)
  func set(_ leftovers: SharedLeftovers) { known.withLock { $0 = leftovers } }
  /// Of a server that is killed before it was ready.
  func setUnlessKnown(_ leftovers: @autoclosure () -> SharedLeftovers) {
    known.withLock { if $0 == nil { $0 = leftovers() } }
  }
  func remove() { known.withLock { $0 }?.remove() }
}

/// The last lines of a log.
final class LastLines: Sendable {
  private let count: Int
  private let kept = Mutex<[String]>([])
  private let progress = Mutex(Instant.zero)
  private let checkpointer = Mutex<pid_t?>(nil)
  private let consistency = Mutex<Instant?>(nil)
  private let phases = Mutex((isRecovering: false, isOpen: false))

  init(_ count: Int) { self.count = count }
  var lines: [String] { kept.withLock { $0 } }
  /// When a server that starts last said how far it is; zero: it did not.
  var progressAt: Instant { progress.withLock { $0 } }
  /// When a standby said that it has replayed as much as it needs; nil: it has not.
  var consistentAt: Instant? { consistency.withLock { $0 } }
  /// Whether the server has logged that it was not shut down cleanly.
  var isRecovering: Bool { phases.withLock { $0.isRecovering } }
  /// Whether the server has logged that it accepts connections.
  var isOpen: Bool { phases.withLock { $0.isOpen } }
  /// The process of `server` that writes the checkpoint by which a recovery ends, once it has begun.
  func endOfRecovery(below server: pid_t) -> pid_t? {
    // What stands in a log is not to be believed: who may change its prefix could name any process of this machine.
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
    // "redo in progress, elapsed time: 10.00 s, current LSN: 0/1A2B3C4D", and the same of its other steps.
    if line.contains("elapsed time: ") { progress.withLock { $0 = SystemClock.now } }
    kept.withLock { lines in
      if lines.count == count { lines.removeFirst() }
      lines.append(line)
    }
  }
}

/// What a postmaster tells in `postmaster.pid`.
struct PostmasterFile: Hashable, Sendable {
  let pid: Int32
  let segment: Int32?
  let isReady: Bool

  init?(_ text: String) {
    let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
    guard let first = lines.first, let pid = Int32(first) else { return nil }
    self.pid = pid
    // Line 7: key and number of the segment; line 8: "starting", "stopping", "ready" or "standby", with spaces after
    // it.
    segment = lines.count > 6 ? lines[6].split(separator: " ").last.flatMap { Int32($0) } : nil
    isReady = lines.count > 7 && lines[7].hasPrefix("ready")
  }
}

/// What `pg_controldata` tells of a data directory.
struct ControlData: Sendable {
  private let fields: [String: String]

  init(of directory: String, by installation: PostgreSQLInstallation, _ owner: ServiceUser?) throws(PostgreSQLError) {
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

  /// What no standby of it may be below.
  var minima: [String: Int] {
    let names = [
      "max_connections": "max_connections setting", "max_worker_processes": "max_worker_processes setting",
      "max_wal_senders": "max_wal_senders setting", "max_prepared_transactions": "max_prepared_xacts setting",
      "max_locks_per_transaction": "max_locks_per_xact setting",
    ]
    return names.compactMapValues { fields[$0].flatMap { Int($0) } }
  }
}
