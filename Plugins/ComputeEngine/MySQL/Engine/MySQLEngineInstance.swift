#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisCore
  import BorealisDatabaseServer
  import BorealisSystem
  import BorealisVolumeHost

  /// The name of an instance, and the ways in which it reports to its cluster.
  struct InstanceContext: Sendable {
    let cluster: String
    let instance: InstanceIdentifier
    let onWait: @Sendable (String) -> Void
    let onEvent: @Sendable (EventNotice) -> Void
    let resources: InstanceResources?
    let features: EngineFeatures
    /// Adds a line to the instance's error log.
    let log: @Sendable (String) -> Void

    init(_ start: InstanceStart, _ engine: MySQLEngine) {
      (cluster, instance, onWait, onEvent) = (start.cluster, start.instance, start.onWait, start.onEvent)
      (resources, features) = (start.resources, start.features)
      log = { [cluster, instance, onLog = start.onLog] line in
        engine.directories.log(line, of: cluster, instance)
        onLog(line.contains("[ERROR]") || line.contains("[Borealis]") ? .warning : .info, line)
        engine.options.onLog(instance, line)
      }
    }
    func warn(_ text: String) { log("[Warning] [Borealis] \(text)") }
  }

  /// An instance of MySQL or MariaDB: a server on a mount of the volume, or on a private view of it.
  ///
  /// A reader's server can be *replaced*, for example when its overlay has grown too large. A second server then starts
  /// on a new view and takes the new connections, while the former server keeps serving its existing ones.
  final class MySQLEngineInstance: EngineInstance {
    typealias SessionThread = ServerSessionThread<MySQLSession>

    struct Attachment: EngineAttachment {
      let database: ServedDatabase
      let generation: AttachmentGeneration
      let keepsTransactions: Bool
      /// The comparison of a reader's server with the writer.
      let comparison: BackgroundComparison?
    }
    struct ServerState: ServerInstanceState {
      var role = InstanceRole.reader
      var address: EngineAddress?
      var isChanging = false
      var capacity: InstanceCapacity
      /// The connection of health checks.
      var probe: SessionThread?
      /// The number of external client connections at the last health check.
      var otherConnections = 0
      /// The commits of all clients, as of the last health check.
      var commits = CommitCounter()
      /// The server that a reader had before its current one, for as long as the former server has clients.
      var retiring: ServedDatabase?
      /// The earliest time at which a reader's server may be replaced again.
      ///
      /// During a replacement, it is the largest `Instant`, so that no second replacement begins.
      var replaceableAt = Instant.zero
      var onEnd: (@Sendable () -> Void)?
    }
    let engine: MySQLEngine
    let context: InstanceContext
    let state: InstanceState<Attachment, ServerState>

    init(engine: MySQLEngine, _ start: InstanceStart) {
      self.engine = engine
      context = InstanceContext(start, engine)
      state = InstanceState(start, own: ServerState(capacity: start.capacity))
    }
    deinit { terminate() }

    var role: InstanceRole { state.withLock { $0.own.role } }
    var address: EngineAddress? { state.withLock { $0.own.address } }
    var database: ServedDatabase? { state.attachment?.database }
    var lagMilliseconds: Double? { database?.replica?.lagMilliseconds }
    var statistics: EngineStatistics {
      state.withLock { state in
        var all = state.statistics
        all.connections += state.own.otherConnections
        state.own.commits.describe(in: &all)
        return all
      }
    }
    var position: LSN? {
      guard case .writer(let volume) = database?.storage else { return nil }
      return volume.vdl
    }

    func connect() async throws(SQLError) -> any SQLConnection {
      // When a reader's server is replaced, the connection opens a new session and restores its SQL mode by running
      // `setMode`. A statement of the client that sets only the SQL mode replaces that value. Other session state
      // cannot be restored, so setting it makes `setMode` nil permanently.
      let setMode = Guarded<String?>("SET SESSION sql_mode = CONCAT_WS(',', NULLIF(@@sql_mode, ''), 'ANSI_QUOTES')")
      return try await ServerConnection(to: self, state) {
        [name = engine.options.database] attachment, onCommitSent throws(SQLError) in
        let (server, isReader) = (attachment.database.server, attachment.database.replica != nil)
        guard let mode = setMode.withLock({ $0 }) else {
          throw SQLError(
            .connectionLost, "the reader has a new server, which lacks the settings of this session; connect again",
            instance: server.instance.name)
        }
        let identifier = Guarded<UInt>(0)
        let cancel: @Sendable () -> Void = { [admin = server.admin] in
          _ = try? admin.query("KILL QUERY \(identifier.withLock { $0 })")
        }
        return try await SessionThread.start(cancellation: ServerFailure.cancellation, cancel: cancel) {
          cutter throws(SQLError) in
          let session = try MySQLSession(server.target(asMaster: true), cutter: cutter)
          identifier.withLock { $0 = session.identifier }
          // The SQL shell returns to the mode of the login, which `init_connect` can have set.
          session.initialization =
            MySQLSession.encodingSetup + ", autocommit = 1, @borealis_login_mode = @@sql_mode; " + mode
          try session.execute(session.initialization)
          do throws(SQLError) { try session.execute("USE `\(name)`") } catch {
            guard error.has(ServerFailure.unknownDatabase) else { throw error }
          }
          (session.isReadOnly, session.onCommitSent, session.cancel) = (isReader, onCommitSent, cancel)
          session.onSessionChange = { statement in setMode.withLock { $0 = $0 == nil ? nil : statement } }
          return session
        }
      }
    }

    /// Kills the server and starts another one on `storage`, as after a crash; the instance has ended if this throws.
    func attach(_ storage: EngineStorage) async throws(EngineError) {
      let (old, retiring, isTerminated) = state.withLock { state in
        defer { (state.own.isChanging, state.own.retiring, state.own.probe) = (!state.isTerminated, nil, nil) }
        return (state.attachment, state.own.retiring, state.isTerminated)
      }
      do throws(EngineError) {
        guard !isTerminated else { throw state.ended }
        let starter = starter(on: storage)
        let database = try await onThread(throwing: { () throws(EngineError) in
          for database in [old?.database, retiring].compactMap(\.self) {
            database.server.onExit.current = nil
            database.terminate()
            // The new server needs the port.
            database.server.waitForEnd(milliseconds: 10_000)
          }
          old?.database.storage.close()
          return try ServedDatabase(starter)
        })
        guard await adopt(database, in: old?.generation, isReplacement: false) else { throw state.ended }
      } catch {
        storage.close()
        terminate()
        state.withLock { $0.own.isChanging = false }
        throw error
      }
    }
    func starter(on storage: EngineStorage) -> ServerStarter {
      let (bounds, capacity) = state.withLock { ($0.bounds, $0.own.capacity) }
      return ServerStarter(engine: engine, start: context, storage: storage, bounds: bounds, capacity: capacity) {
        [state] in !state.isTerminated
      }
    }
    /// Directs new connections to `database`, and returns whether it did so.
    ///
    /// It kills `database` instead if the instance has ended, or if its attachment is no longer that of `generation`.
    /// `isReplacement` means that a reader's former server keeps running for its remaining clients. Such a replacement
    /// is also refused while `attach` is in progress.
    func adopt(_ database: ServedDatabase, in generation: AttachmentGeneration?, isReplacement: Bool) async -> Bool {
      // The connection for health checks is opened before clients can use up `max_connections`. If that fails, a health
      // check opens it.
      let probe = try? await Self.openProbe(database.server)
      let isAdopted = state.withLock { state in
        guard !state.isTerminated, state.attachment?.generation == generation, state.own.isChanging != isReplacement
        else { return false }
        let (role, old) = (database.storage.role, state.attachment?.database)
        state.attachment?.comparison?.end()
        state.attachment = Attachment(
          database: database,
          generation: AttachmentGeneration(after: generation, changesRole: old != nil && state.own.role != role),
          keepsTransactions: isReplacement, comparison: BackgroundComparison(database, of: engine, context))
        (state.own.role, state.own.address, state.own.probe) = (role, database.server.address, probe)
        (state.own.isChanging, state.own.retiring) = (false, isReplacement ? old : nil)
        if !isReplacement { state.isDraining = false }
        state.own.commits.restart()
        old?.server.onExit.current = nil
        database.server.onExit.current = isReplacement ? state.own.onEnd : nil
        return true
      }
      guard isAdopted else {
        database.terminate()
        return false
      }
      // If the storage is lost, the servers are killed, so that clients reconnect instead of getting I/O errors.
      let retiring = state.withLock { $0.own.retiring?.server }
      let end: @Sendable () -> Void = { [weak server = database.server, weak retiring] in
        server?.terminate()
        retiring?.terminate()
      }
      switch database.storage {
      case .writer(let volume): volume.whenLost(end)
      case .reader(let reader, _): reader.whenLost(end)
      }
      // The instance's capacity may have changed while the server was starting.
      if state.withLock({ $0.own.capacity }) != database.server.configuration.capacity { await resizeBufferPool() }
      return true
    }

    func resize(to capacity: InstanceCapacity) async {
      state.withLock { state in
        state.resize(to: capacity)
        state.own.capacity = capacity
      }
      await resizeBufferPool()
    }
    private func resizeBufferPool() async {
      guard let server = database?.server else { return }
      // The request is repeated, because MySQL refuses it while an earlier resize is in progress. It runs on a separate
      // thread, because MariaDB does not answer until the resize is complete.
      _ = WorkerThread { [state] in
        for _ in 0..<120 where server.isRunning {
          let bytes = server.configuration.reserveBufferPool(for: state.withLock { $0.own.capacity })
          let session = try? MySQLSession(server.target())
          if (try? session?.query("SELECT @@innodb_buffer_pool_size"))?.first?[0] == .integer(Int64(bytes)) { return }
          _ = try? session?.execute("SET GLOBAL innodb_buffer_pool_size = \(bytes)")
          usleep(500_000)
        }
      }
    }
    func setBounds(_ bounds: ClosedRange<InstanceCapacity>) { state.withLock { $0.bounds = bounds } }
    func inject(_ fault: EngineFault) { state.withLock { $0.inject(fault) } }
  }

  /// What benchmarks need to know about an instance of the MySQL engine.
  package protocol MySQLInstanceProbe {
    /// The size of a reader's overlay in bytes, or nil for a writer.
    var privateBytes: UInt64? { get }
    /// The process ID of the server, or nil if the instance has ended.
    var serverProcess: Int32? { get }
  }

  extension MySQLEngineInstance: MySQLInstanceProbe {
    var privateBytes: UInt64? { database?.replica?.view.privateBytes }
    var serverProcess: Int32? { database?.server.pid }
  }

  extension MySQLEngineInstance: CacheWarmingEngineInstance {
    var warmingBytes: UInt64? { database?.replica?.view.warmer.bytes }
    func warmCache(among readers: Int) {
      let wanted = InstanceResources.cacheBytes(of: state.withLock { $0.own.capacity }).value
      database?.replica?.view.warmCache(cacheBytes: min(wanted, SystemInfo.memoryBytes / 2 / UInt64(max(1, readers))))
    }
  }

  extension MySQLEngineInstance: EndReportingEngineInstance, ProcessEngineInstance {
    var hasEnded: Bool { database?.server.isRunning != true }
    func whenEnded(_ body: @escaping @Sendable () -> Void) {
      state.withLock { state in
        state.own.onEnd = body
        state.attachment?.database.server.onExit.current = body
      }
    }
  }
#endif
