import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem
import BorealisVolumeHost

/// An instance that runs one PostgreSQL server, on a mount of the volume (writer) or of a private view of it (reader).
package final class PostgreSQLEngineInstance: EngineInstance {
  /// The running server and its storage, which `attach` replaces together when the role or the writer changes.
  struct Attachment: EngineAttachment {
    let database: ServedDatabase
    let generation: AttachmentGeneration
  }
  /// The PostgreSQL-specific part of `InstanceState`.
  struct ServerState: ServerInstanceState {
    var role = InstanceRole.reader
    /// The listening address, which stays set while `attach` replaces the server.
    var address: EngineAddress?
    /// Whether `attach` is replacing the server.
    var isChanging = false
    /// The reason why a reader must restart at a new read point.
    var staleness: String?
    /// The number of external client connections at the last health check.
    var otherConnections = 0
    /// The commits of all clients, as of the last health check.
    var commits = CommitCounter()
    /// The health check connection.
    ///
    /// It stays open when a health check times out, because clients may use up `max_connections` and prevent a new
    /// connection.
    var probe: SessionThread?
    /// The earliest time of the next health query while `probe` is nil.
    var nextQueryAt = Instant.zero
    var oneShotQuery: OneShotQuery?
    /// The attempt to open `probe` that is in progress.
    var attempt: ProbeAttempt?
    /// Detects that the server refuses clients because the cluster's own connections are stuck in their startup.
    var slots = SlotWatch()
    /// Since when autovacuum has been the only activity that keeps the idle instance from pausing.
    var vacuumingSince: Instant?
    /// The longest time for which autovacuum may delay a pause.
    var vacuumLimit = Duration.seconds(3600)
    /// A writer's connection to its own server, which is reserved for the checkpoints of a planned failover.
    ///
    /// It is opened in advance, because clients may have used up `max_connections` by then. Health checks also use it
    /// if the server has no connection slot left for `probe`.
    var reserve: SessionThread?
    /// Whether the cluster's own database role, `borealisadmin`, is being created again or having its attributes reset.
    var isRepairingRole = false
    /// The error of the last repair of that role, which is kept so that the same error is not logged repeatedly.
    var roleProblem: String?
    var roleCheckableAt = Instant.zero
    /// Whether this reader is currently asking the writer to flush its WAL up to the end of a record.
    ///
    /// Unless a commit is waiting, PostgreSQL flushes only whole WAL pages, so the flushed WAL can end inside a record.
    /// The reader cannot replay a partial record, and would otherwise stay behind until the next commit.
    var isEndingRecord = false
    /// The volume LSN up to which all acknowledged commits are known to be visible on this reader.
    var visible = LSN.zero
    /// A reader's replay progress at the last health check.
    var replay = ReplayState()

    /// Removes and returns the internal connections, which the caller must close.
    mutating func takeOwnSessions() -> [SessionThread] {
      defer { (probe, reserve) = (nil, nil) }
      return [probe, reserve].compactMap(\.self)
    }
  }
  /// The instance's name.
  package let identifier: InstanceIdentifier
  let engine: PostgreSQLEngine
  let cluster: String
  /// The cluster's log.
  let onLog: @Sendable (LogLevel, String) -> Void
  /// Reports what a start or a shutdown is waiting for.
  let onWait: @Sendable (String) -> Void
  /// Reports that the server was killed during its shutdown.
  let onKill: @Sendable (String) -> Void
  let onEvent: @Sendable (EventNotice) -> Void
  let resources: InstanceResources?
  let features: EngineFeatures
  let state: InstanceState<Attachment, ServerState>

  init(engine: PostgreSQLEngine, _ start: InstanceStart) {
    self.engine = engine
    identifier = start.instance
    cluster = start.cluster
    (onLog, onEvent) = (start.onLog, start.onEvent)
    (onWait, resources, features) = (start.onWait, start.resources, start.features)
    onKill = { [onEvent = start.onEvent] in onEvent(EventNotice(.instanceKilled, $0)) }
    state = InstanceState(start, own: ServerState())
  }
  deinit { terminate() }

  // MARK: Properties

  /// The current role.
  package var role: InstanceRole { state.withLock { $0.own.role } }
  /// The address for clients, which stays the same for an instance name as long as the port is available.
  package var address: EngineAddress? { state.withLock { $0.own.address } }
  /// The instance's counters, in which commits and connections cover all clients as of the last health check.
  package var statistics: EngineStatistics {
    state.withLock { state in
      var all = state.statistics
      all.connections += state.own.otherConnections
      state.own.commits.describe(in: &all)
      return all
    }
  }
  /// The counters of the overlay that holds a reader's private changes, or nil for a writer.
  package var overlayStatistics: OverlaySpace.Statistics? { attachment()?.database.overlay?.statistics }
  /// The counters for the maintenance of a reader's view, or nil for a writer.
  package var viewStatistics: ViewStatistics? { attachment()?.database.maintenance?.statistics }
  /// The read point of a reader's view, whose page versions storage retains, or nil for a writer.
  package var readPoint: LSN? { attachment()?.database.readPoint }
  /// The superuser's libpq connection string without the password, or nil after termination.
  package var connectionString: String? {
    guard let database = attachment()?.database, let address else { return nil }
    let security =
      database.certificates == nil
      ? "sslmode=disable"
      : "sslmode=verify-full sslrootcert=\(ConnectionTarget.quoted(engine.authorityFile(of: cluster)))"
    return "host=\(address.host) port=\(address.port) user=\(engine.options.superuser) dbname=postgres \(security)"
  }

  /// The volume's VDL for the writer, or nil for a reader.
  ///
  /// A reader's progress is a WAL position, which is unrelated to volume LSNs.
  package var position: LSN? {
    guard case .writer(let volume) = attachment()?.database.storage else { return nil }
    return volume.vdl
  }

  /// Returns the current server and storage, or nil after termination.
  func attachment() -> Attachment? { state.attachment }
  var isTerminated: Bool { state.isTerminated }

  /// Connects as the superuser to the database `postgres`, or to another one if `postgres` does not exist.
  package func connect() async throws(SQLError) -> any SQLConnection {
    try await ServerConnection(to: self, state) { [identifier] attachment, onCommitSent throws(SQLError) in
      try await SessionThread.connect(
        attachment.database.server.ownTarget(), instance: identifier.name, onCommitSent: onCommitSent)
    }
  }

  // MARK: Failover and termination

  /// Runs up to three checkpoints, until one takes at most 500 ms.
  ///
  /// This shortens the failover, because the next writer must replay and write out all changes since the start of the
  /// last checkpoint before it accepts connections.
  package func prepareHandover() async {
    for _ in 0..<3 {
      let begin = SystemClock.now
      guard await writeCheckpoint(), SystemClock.now.nanoseconds(since: begin) > 500_000_000 else { return }
    }
  }
  /// Runs a checkpoint on the reserved connection, which is reopened if lost, and returns whether it finished in time.
  func writeCheckpoint() async -> Bool {
    for _ in 0..<2 {
      if state.withLock({ $0.own.reserve == nil }), let server = attachment()?.database.server {
        await reserveSession(server, anywhere: true)
      }
      guard let session = state.withLock({ $0.own.reserve }) else { return false }
      let isWritten = await withTimeout(milliseconds: 10_000) {
        (try? await session.perform { try $0.execute("CHECKPOINT", parameters: []) }) != nil
      }
      if isWritten == true { return true }
      state.withLock { if $0.own.reserve === session { $0.own.reserve = nil } }
      session.close()
      if isWritten == nil { return false }
    }
    return false
  }
  /// Stops admitting transactions from this process, and waits for the open transactions of all clients.
  package func drain(timeoutMilliseconds: UInt64) async -> Bool {
    let deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    guard await state.drain(until: deadline) else { return false }
    while !isTerminated {
      // If the server does not answer this query, the drain fails, because waiting for a hung server would only delay
      // the failover further.
      let isBusy = await withTimeout(milliseconds: timeoutMilliseconds + 1000) { await self.othersAreBusy() }
      if isBusy == false { return true }
      if isBusy == nil { dropProbe() }
      if isBusy == nil || SystemClock.now >= deadline { return false }
      try? await Task.sleep(for: .milliseconds(5))
    }
    return true
  }
  /// Shuts the server down gracefully.
  ///
  /// The shutdown checkpoint writes the dirty buffers, so that the next writer need not rebuild them from the WAL.
  package func finishHandover(timeoutMilliseconds: UInt64) async {
    guard let server = attachment()?.database.server else { return }
    let wasWriting = role == .writer && server.isRunning
    let isClean = await onThread { server.stop(milliseconds: timeoutMilliseconds) }
    if wasWriting, !isClean { reportKill("it did not shut down within the \(timeoutMilliseconds) ms of a failover") }
  }

  /// Kills all server processes and aborts the mount, so that no further commit is acknowledged.
  package func terminate() {
    let (attachment, own) = end()
    // The processes are killed first, so that they cannot acknowledge another commit.
    attachment?.database.terminate()
    attachment?.database.storage.close()
    for session in own {
      session.cutter.cut()
      session.close()
    }
  }
  func end() -> (Attachment?, [SessionThread]) {
    state.withLock { state in
      defer {
        state.isTerminated = true
        state.attachment = nil
      }
      return (state.isTerminated ? nil : state.attachment, state.own.takeOwnSessions())
    }
  }
  /// Injects a fault.
  ///
  /// If the fault is to occur at the next commit, only a commit on a connection of this process triggers it.
  package func inject(_ fault: EngineFault) { state.withLock { $0.inject(fault) } }

  /// Sets both capacity bounds to `capacity` if it is outside them, which indicates a change of the instance class.
  ///
  /// The bounds are the instance's minimum and maximum capacity. The server's settings are derived from them, so a
  /// capacity within the bounds needs no change of the server.
  package func resize(to capacity: InstanceCapacity) async { state.withLock { $0.resize(to: capacity) } }
  /// Sets the capacity bounds.
  ///
  /// The connection limit for this process changes immediately. The server's memory and connection limit change at its
  /// next start.
  package func setBounds(_ bounds: ClosedRange<InstanceCapacity>) { state.withLock { $0.bounds = bounds } }
}
