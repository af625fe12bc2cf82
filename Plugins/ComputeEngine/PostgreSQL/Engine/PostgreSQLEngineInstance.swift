public import BorealisClusterModel
public import BorealisComputeEngine
public import BorealisCore
public import BorealisFileSystem
import BorealisSystem
import BorealisVolumeHost

/// An instance of PostgreSQL: a server of its own on a mount of the volume, or on a private view of it.
public final class PostgreSQLEngineInstance: EngineInstance {
  /// What an instance works on; replaced as a whole by `attach`.
  struct Attachment: EngineAttachment {
    let database: ServedDatabase
    let generation: AttachmentGeneration
  }
  /// What the instance keeps about its server, beside what `InstanceState` keeps for every engine.
  struct ServerState: ServerInstanceState {
    var role = InstanceRole.reader
    /// Where it listens; kept while it is given other storage.
    var address: EngineAddress?
    /// Whether `attach` is replacing the server.
    var isChanging = false
    /// Why a reader has to begin at a fresh read point.
    var staleness: String?
    /// Clients' connections that are not this process's, at the last health check.
    var otherConnections = 0
    /// The commits of all clients, as of the last health check.
    var commits = CommitCounter()
    /// The connection of health checks; it stays where an answer is late, since clients may have taken all others.
    var probe: SessionThread?
    /// When a server without that connection is to be asked next, and what it is being asked now.
    var askableAt = Instant.zero
    var question: BriefQuestion?
    /// The attempt to open `probe` that is in progress.
    var attempt: ProbeAttempt?
    /// Whether the cluster's own connections are the reason for which the server refuses clients.
    var slots = SlotWatch()
    /// Since when autovacuum alone has kept the cluster from pausing.
    var vacuumingSince: Instant?
    /// The longest time for which it may do so.
    var vacuumLimit = Duration.seconds(3600)
    /// A writer's connection for the checkpoints of a handover: clients may have taken all others.
    var reserve: SessionThread?
    /// Whether the cluster's own role is being made what it has to be, and when it is to be looked at next.
    var isMendingRole = false
    var roleCheckableAt = Instant.zero
    /// Whether this reader's writer is being asked to end a record of its log.
    var isEndingRecord = false
    /// The volume's LSN up to which a reader was found to show all that was acknowledged.
    var visible = LSN.zero
    /// What a reader was last seen to show.
    var replay = ReplayState()

    /// Takes the instance's own connections away; the caller closes them.
    mutating func takeOwnSessions() -> [SessionThread] {
      defer { (probe, reserve) = (nil, nil) }
      return [probe, reserve].compactMap(\.self)
    }
  }
  /// The instance's name.
  public let identifier: InstanceIdentifier
  let engine: PostgreSQLEngine
  let cluster: String
  /// The cluster's log.
  let onLog: @Sendable (LogLevel, String) -> Void
  /// Tells the cluster what a start waits for.
  let onWait: @Sendable (String) -> Void
  /// Reports that the server was killed during its shutdown.
  let onKill: @Sendable (String) -> Void
  let resources: InstanceResources?
  let features: EngineFeatures
  let state: InstanceState<Attachment, ServerState>

  init(engine: PostgreSQLEngine, _ start: InstanceStart) {
    self.engine = engine
    identifier = start.instance
    cluster = start.cluster
    onLog = start.onLog
    (onWait, resources, features) = (start.onWait, start.resources, start.features)
    onKill = { [onEvent = start.onEvent] in onEvent("instanceKilled", .warning, $0) }
    state = InstanceState(start, own: ServerState())
  }
  deinit { terminate() }

  // MARK: What it is

  /// What it does now.
  public var role: InstanceRole { state.withLock { $0.own.role } }
  /// Where clients connect to; the same for as long as the instance has its name, where the port is free.
  public var address: EngineAddress? { state.withLock { $0.own.address } }
  /// What it has done; commits and connections are those of all clients, as of the last health check.
  public var statistics: EngineStatistics {
    state.withLock { state in
      var all = state.statistics
      all.connections += state.own.otherConnections
      state.own.commits.describe(in: &all)
      return all
    }
  }
  /// What the server has asked of its mount; nil when the instance has ended.
  public var mountStatistics: MountStatistics? { attachment()?.database.mount.statistics }
  /// A reader's own changes to its view; nil for a writer.
  public var overlayStatistics: OverlaySpace.Statistics? { attachment()?.database.overlay?.statistics }
  /// What was done to keep a reader's view near its writer; nil for a writer.
  public var viewStatistics: ViewStatistics? { attachment()?.database.upkeep?.statistics }
  /// The LSN of the volume at which a reader's view is: what storage keeps for it; nil for a writer.
  public var readPoint: LSN? { attachment()?.database.readPoint }
  /// The last lines of the server's log.
  public var lastLogLines: [String] { attachment()?.database.server.lastLines ?? [] }
  /// What libpq is told to connect as the superuser, without the password: `psql "…"`.
  ///
  /// nil when the instance has ended.
  public var connectionString: String? {
    guard let database = attachment()?.database, let address else { return nil }
    let security =
      database.certificates == nil
      ? "sslmode=disable"
      : "sslmode=verify-full sslrootcert=\(ConnectionTarget.quoted(engine.authorityFile(of: cluster)))"
    return "host=\(address.host) port=\(address.port) user=\(engine.options.superuser) dbname=postgres \(security)"
  }

  /// The volume's VDL if this is the writer; nil for a reader.
  ///
  /// What a reader has replayed is counted in PostgreSQL's own LSNs, of which the volume knows nothing.
  public var position: LSN? {
    guard case .writer(let volume) = attachment()?.database.storage else { return nil }
    return volume.vdl
  }

  /// What the instance works on; nil when it has ended.
  func attachment() -> Attachment? { state.attachment }
  var isTerminated: Bool { state.isTerminated }

  /// A new connection, as the superuser, to the database `postgres`; to `template1` where that does not exist.
  public func connect() async throws(SQLError) -> any SQLConnection {
    try await ServerConnection(to: self, state) { [identifier] attachment, onCommitSent throws(SQLError) in
      try await SessionThread.connect(
        attachment.database.server.ownTarget(), instance: identifier.name, onCommitSent: onCommitSent)
    }
  }

  // MARK: Its end

  /// Writes checkpoints until one was quick, three at most: the next writer replays what came after its beginning, and
  /// writes that out before it takes connections.
  public func prepareHandover() async {
    for _ in 0..<3 {
      let begin = SystemClock.now
      guard await writeCheckpoint(), SystemClock.now.nanoseconds(since: begin) > 500_000_000 else { return }
    }
  }
  /// Writes a checkpoint on the connection that is kept for it, or on a new one where that was ended; whether it was
  /// written in time.
  func writeCheckpoint() async -> Bool {
    for _ in 0..<2 {
      if state.withLock({ $0.own.reserve == nil }), let server = attachment()?.database.server {
        await reserveSession(server, anywhere: true)
      }
      guard let session = state.withLock({ $0.own.reserve }) else { return false }
      let isWritten = await withTimeLimit(milliseconds: 10_000) {
        (try? await session.perform { try $0.execute("CHECKPOINT", parameters: []) }) != nil
      }
      if isWritten == true { return true }
      state.withLock { if $0.own.reserve === session { $0.own.reserve = nil } }
      session.close()
      if isWritten == nil { return false }
    }
    return false
  }
  /// Begins no transaction of this process any more, and waits for those under way, those of other clients too.
  public func drain(timeoutMilliseconds: UInt64) async -> Bool {
    let deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    guard await state.drain(until: deadline) else { return false }
    while !isTerminated {
      // A server that does not answer is not asked again.
      let isBusy = await withTimeLimit(milliseconds: timeoutMilliseconds + 1000) { await self.othersAreBusy() }
      if isBusy == false { return true }
      if isBusy == nil { dropProbe() }
      if isBusy == nil || SystemClock.now >= deadline { return false }
      try? await Task.sleep(for: .milliseconds(5))
    }
    return true
  }
  /// Ends the server in good order: its last checkpoint writes what is in its memory already, where the next one would
  /// read and replay.
  public func finishHandover(timeoutMilliseconds: UInt64) async {
    guard let server = attachment()?.database.server else { return }
    let wasWriting = role == .writer && server.isRunning
    let isClean = await onThread { server.stop(milliseconds: timeoutMilliseconds) }
    if wasWriting, !isClean { reportKill("it did not shut down within the \(timeoutMilliseconds) ms of a failover") }
  }

  /// Ends the server and all its processes at once, and its mount: what was not acknowledged is not.
  public func terminate() {
    let (attachment, own) = end()
    // The processes first: none of them may acknowledge anything any more.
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
  /// Plays a fault; the next commit is the next one of a connection of this process.
  public func inject(_ fault: EngineFault) { state.withLock { $0.inject(fault) } }

  /// Takes a size outside of its bounds for new bounds.
  public func resize(to capacity: InstanceCapacity) async { state.withLock { $0.resize(to: capacity) } }
  /// Has a new limit of connections for this process at once; the server's memory and its own limit with its next
  /// start.
  public func setBounds(_ bounds: ClosedRange<InstanceCapacity>) { state.withLock { $0.bounds = bounds } }
}
