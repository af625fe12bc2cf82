import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem

/// The real `StandbyWorld`: the connections to the source and to the standby's server, and the volume; all calls block.
final class StandbyConnections: StandbyWorld {
  private static let sourceQuery: String = """
    SELECT CASE WHEN NOT pg_is_in_recovery() THEN left(pg_walfile_name(pg_current_wal_flush_lsn()), 8) END,
      CASE WHEN pg_is_in_recovery() THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
        ELSE pg_current_wal_flush_lsn() END,
      current_setting('synchronous_standby_names')
    """
  private static let replayQuery: String = """
    SELECT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'),
      EXISTS (SELECT FROM pg_stat_get_activity(NULL) WHERE backend_type = 'startup'
        AND wait_event IN ('RecoveryWalStream', 'RecoveryRetrieveRetryInterval')),
      coalesce(pg_last_wal_receive_lsn() - '0/0', 0)::bigint, (pg_last_wal_replay_lsn() - '0/0')::bigint,
      (extract(epoch FROM clock_timestamp() - pg_last_xact_replay_timestamp()) * 1000)::float8
    """
  /// A record begins with the low byte of its length, which is below 256 for a checkpoint.
  private static let checkpointQuery: String = """
    SELECT timeline_id::bigint, (checkpoint_lsn - '0/0')::bigint, (redo_lsn - '0/0')::bigint,
      get_byte(head, 0), extract(epoch FROM clock_timestamp() - checkpoint_time)::bigint
    FROM pg_control_checkpoint(),
      pg_read_binary_file('pg_wal/' || redo_wal_file, ((redo_lsn - '0/0') % \(WALPosition.segmentBytes))::bigint, 1) head
    """
  /// Keeps the monitor of a server that has ended from replacing the memory that its successor has loaded.
  private static let memoryLock: Guarded<Void> = Guarded(())

  private let starter: ServerStarter
  private let source: StandbySource
  private let files: VolumeFileSystem
  /// The server owns this object, and the callers keep the server.
  private unowned let server: PostgreSQLServer
  private let limit: GrowthLimit?
  /// The connection to the server that the standby follows, and its number.
  private var remote: (session: SourceSession, number: Int)?
  private var connectionCount: Int = 0
  private var local: PQSession?
  private var upstream: StandbySource.Host?
  /// The segments of the last result of `receivedWAL`.
  private var segments: [WALSegment] = []
  private var hasListedRoles: Bool = false
  private var settings: SourceSettingsWatch = SourceSettingsWatch()

  init(
    _ starter: ServerStarter, _ source: StandbySource, _ files: VolumeFileSystem, _ server: PostgreSQLServer,
    _ limit: GrowthLimit?
  ) {
    (self.starter, self.source, self.files, self.limit) = (starter, source, files, limit)
    self.server = server
  }

  var now: Instant { SystemClock.now }
  var log: StandbyLog { server.replication.standbyLog.withLock { $0 } }
  var isShortOfSpace: Bool { limit?.refusesGrowth == true }
  var deadEnd: String? { starter.engine.replay.end?.reason }

  // MARK: The source

  func ask(_ host: StandbySource.Host) -> SourceAnswer {
    let kept: (session: SourceSession, number: Int)? = remote?.session.host == host ? remote.take() : nil
    do throws(SQLError) {
      if kept == nil { connectionCount += 1 }
      let (session, number): (SourceSession, Int) = if let kept { kept } else { (try connect(host), connectionCount) }
      guard let row = try session.rows(Self.sourceQuery).first, let position = WALPosition.parse(row[1]) else {
        throw SQLError(.engine, "\(host) has not reported its position")
      }
      let found: SourceAnswer.Server = SourceAnswer.Server(
        connection: number, timeline: UInt64(row[0], radix: 16), position: position, synchronousNames: row[2])
      if found.isPrimary || source.hosts.count == 1 { remote = (session, number) }
      return .server(found)
    } catch {
      let reason: String = String(error.message.prefix { $0 != "\n" })
      // The states of the class 57P are those of a start, a shutdown and a crash.
      if kept != nil || error.code == .connectionLost || error.state?.hasPrefix("57P") == true {
        return .changing(reason)
      }
      return error.isAnswer || error.code != .unavailable ? .refusing(reason) : .silent(reason)
    }
  }
  private func connect(_ host: StandbySource.Host) throws(SQLError) -> SourceSession {
    let session: SourceSession = try SourceSession(source, host)
    // If the source withholds its identifier, the comparison of the WAL still notices another database.
    guard
      let theirs = try? session.texts("SELECT system_identifier FROM pg_control_system()").first.flatMap(Int64.init),
      let own = try? files.head(of: "/\(ServedDatabase.folder)/\(ControlFile.path)", count: 8), own.count == 8,
      own.withUnsafeBytes({ $0.loadUnaligned(as: Int64.self) }) != theirs
    else { return session }
    throw SQLError(.engine, "\(host) has another database than this standby, because their system identifiers differ")
  }

  func compare(_ tail: WALTail, with host: StandbySource.Host) throws -> WALComparison {
    guard let session = remote?.session, session.host == host, segments.first?.end == tail.end else {
      throw SQLError(.connectionLost, "the connection to \(host) was lost")
    }
    let comparison: WALComparison = try WALComparison(of: segments, with: host, of: source)
    guard comparison == .same || comparison == .removed else { return comparison }
    // These statements also prove that the server which was compared has not restarted since its answer.
    if let version = try session.texts("SHOW server_version").first.flatMap({ MinorVersion($0) }) {
      try starter.engine.noteSource(version, of: starter.cluster)
    }
    if let slot = source.slot, try session.ensureSlot(slot) {
      let text: String = "created the replication slot \(slot) on \(host); drop it on any former primary"
      starter.onEvent(EventNotice(.standbySlotCreated, text))
    }
    return comparison
  }

  /// Records the settings of the server that the standby follows, and adopts them.
  func followSettings() {
    guard let session = remote?.session, session.host == upstream else { return }
    do {
      guard try settings.update(from: source, on: session, server, files) else { return }
      server.replication.standbyLog.withLock { $0.needsRestart = true }
    } catch is SQLError {
      // The next step reports the lost connection.
    } catch {
      server.configuration.onLog("[\(getpid())] borealis WARNING:  the source's parameters are not adopted: \(error)")
    }
  }

  // MARK: The standby's server

  func askServer() -> StandbyServerAnswer {
    guard server.isReady == true else { return .unavailable }
    let session: PQSession
    // The connection stays open, because clients can take all others. It has a lock timeout.
    do throws(SQLError) {
      session = if let local, !local.isLost { local } else { try PQSession(server.ownTarget(for: .health)) }
    } catch {
      return LoginFinder.isLockedOut(error) ? .refusing(error.message) : .unavailable
    }
    local = session
    // A failure means that the server is busy or stopping, and the status then shows no lag.
    return (try? replay(on: session)).map(StandbyServerAnswer.replaying) ?? .unavailable
  }
  private func replay(on session: PQSession) throws(SQLError) -> StandbyReplay? {
    if !hasListedRoles {
      for note in try LockedOutRoles.notes(session.texts) { starter.onEvent(EventNotice(.standbyRolesLockedOut, note)) }
      hasListedRoles = true
    }
    guard let row = try session.query(Self.replayQuery, parameters: []).first else { return nil }
    return try StandbyReplay(
      isStreaming: row.get(0), isWaitingForWAL: row.get(1), received: Self.number(row, 2),
      replayed: Self.number(row, 3),
      commitAgeMilliseconds: row.get(4))
  }
  func lastCheckpoint() throws -> PromotionProof.Checkpoint? {
    // A restartpoint puts the last replayed checkpoint into the control file.
    _ = try local?.execute("CHECKPOINT", parameters: [])
    guard let row = try local?.query(Self.checkpointQuery, parameters: []).first else { return nil }
    return try PromotionProof.Checkpoint(
      timeline: Self.number(row, 0), position: Self.number(row, 1), redo: Self.number(row, 2),
      length: Self.number(row, 3), ageSeconds: row.get(4))
  }
  private static func number(_ row: SQLRow, _ column: Int) throws(SQLError) -> UInt64 {
    UInt64(clamping: try row.get(column, as: Int.self))
  }

  func admit(_ host: StandbySource.Host?, mayConnect: Bool) {
    if host != exchange(&upstream, with: host) { server.replication.standbyLog.withLock { $0.finalError = nil } }
    // The run directory may already belong to the next server.
    guard server.isRunning else { return }
    do throws(ServerError) { try server.stream(from: host, mayConnect: mayConnect) } catch {
      server.configuration.onLog("[\(getpid())] borealis WARNING:  the standby restarts, because \(error)")
      server.beginStop()
    }
  }

  // MARK: The volume

  func receivedWAL() throws -> WALTail {
    segments = try WALSegment.last(on: files)
    return segments[0].tail
  }
  func loadMemory() throws -> StandbyMemory {
    try Self.memoryLock.withLock { _ in try StandbyMemory.read(from: files) }
  }
  func store(_ memory: StandbyMemory) throws {
    try Self.memoryLock.withLock { _ in
      guard server.isRunning else { throw ServerError(.notStarted, "the standby", "has stopped") }
      try memory.write(to: files)
    }
  }
}
