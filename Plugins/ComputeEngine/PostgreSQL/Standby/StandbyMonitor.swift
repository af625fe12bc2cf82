import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// Queries the source and a standby's server every second, and carries out the decisions of a `StandbyWatch`.
struct StandbyMonitor {
  private static let pauseMilliseconds: UInt64 = 1000
  private static let sourceQuery: String = """
    SELECT pg_is_in_recovery(), current_setting('synchronous_standby_names'),
      CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END,
      current_setting('server_version')
    """
  private static let localQuery: String = """
    SELECT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'),
      (pg_last_wal_replay_lsn() - '0/0')::bigint,
      (extract(epoch FROM clock_timestamp() - pg_last_xact_replay_timestamp()) * 1000)::float8, pg_is_wal_replay_paused()
    """

  private let starter: ServerStarter
  private let source: StandbySource
  private let limit: GrowthLimit?
  private var watch: StandbyWatch
  private var (remote, local): (SourceSession?, PQSession?)
  private var hasListedRoles: Bool = false

  /// Monitors a server that has just been launched, until it ends.
  static func start(_ starter: ServerStarter, following source: StandbySource, on server: PostgreSQLServer) {
    _ = WorkerThread("standby") { [weak server] in
      var monitor: StandbyMonitor = StandbyMonitor(starter, source)
      while server.map({ monitor.continues(on: $0) }) == true { ThreadSignal().wait(milliseconds: pauseMilliseconds) }
    }
  }
  private init(_ starter: ServerStarter, _ source: StandbySource) {
    (self.starter, self.source, watch) = (starter, source, StandbyWatch(title: source.title))
    limit = GrowthLimit(starter.engine.options)
    limit?.begin()
  }

  private mutating func continues(on server: PostgreSQLServer) -> Bool {
    guard server.isRunning else { return false }
    var seen: StandbyWatch.Observation
    // The source is asked first, so that the WAL that it writes meanwhile does not count as lag.
    do throws(SQLError) { seen = .init(source: .success(try askSource())) } catch {
      (seen, remote) = (.init(source: .failure(error)), nil)
    }
    seen.log = server.replication.standbyLog.withLock { $0 }
    seen.isShortOfSpace = limit?.refusesGrowth == true
    seen.hasTablespace = starter.engine.tablespacePosition.withLock { $0 != nil }
    // A failure means that the server is starting or busy, and the status then shows no lag.
    seen.local = try? ask(server, seen.log)
    let before: StandbySource.Host? = watch.upstream
    let state: ExternalReplication = watch.observe(seen, at: SystemClock.now)
    if watch.upstream != before { server.replication.standbyLog.withLock { $0.finalError = nil } }
    do throws(ServerError) { try server.stream(from: watch.upstream) } catch {
      server.configuration.onLog("[\(getpid())] borealis WARNING:  the standby restarts, because \(error)")
      server.beginStop()
    }
    server.replication.standby.withLock { [watch] in $0 = watch }
    for event in server.replication.watch.withLock({ $0.observe([state], at: SystemClock.now) }) {
      starter.onEvent(event)
    }
    return true
  }

  private mutating func askSource() throws(SQLError) -> StandbyWatch.Source {
    let session: SourceSession = if let remote { remote } else { try SourceSession.connect(to: source) }
    if remote == nil, let slot = source.slot, try session.ensureSlot(slot) {
      let text: String = "created the replication slot \(slot) on \(session.host); drop it on any former primary"
      starter.onEvent(EventNotice(.standbySlotCreated, text))
    }
    remote = session
    guard let row = try session.rows(Self.sourceQuery).first, let position = WALPosition.parse(row[2]),
      row[0] == "f" || source.hosts.count == 1
    else { throw SQLError(.unavailable, "\(session.host) is a standby") }
    do { if let version = MinorVersion(row[3]) { try starter.engine.noteSource(version, of: starter.cluster) } } catch {
      throw SQLError(.unavailable, "its version could not be recorded: \(error)")
    }
    return StandbyWatch.Source(host: session.host, position: position, synchronousNames: row[1])
  }
  private mutating func ask(_ server: PostgreSQLServer, _ log: StandbyLog) throws(SQLError) -> StandbyWatch.Local? {
    guard server.isReady == true else { return nil }
    // The connection stays open, because clients can take all others. It has a lock timeout.
    let session: PQSession =
      if let local, !local.isLost { local } else { try PQSession(server.ownTarget(for: .health)) }
    local = session
    guard let row = try session.query(Self.localQuery, parameters: []).first else { return nil }
    if log.needsRestart, try row.get(3) {
      starter.onEvent(EventNotice(.standbyRestarting, "the standby restarts, because the source has raised a limit"))
      server.beginStop()
    }
    if !hasListedRoles {
      let query: String = "SELECT rolname::text FROM pg_authid WHERE \(SourceSurvey.hasMD5Password)"
      let names: [String] = try session.query(query, parameters: []).map { row throws(SQLError) in try row.get(0) }
      if !names.isEmpty { starter.onEvent(EventNotice(.standbyRolesLockedOut, SourceSurvey.note(onMD5Roles: names))) }
      hasListedRoles = true
    }
    let replayed: Int = try row.get(1)
    return try .init(isStreaming: row.get(0), replayed: UInt64(clamping: replayed), commitAgeMilliseconds: row.get(2))
  }
}
