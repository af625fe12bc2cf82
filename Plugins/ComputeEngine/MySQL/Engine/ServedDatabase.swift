#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisCore
  import BorealisDatabaseServer
  import BorealisFileSystem
  import BorealisSystem
  import BorealisVolumeHost
  import Synchronization

  /// The inputs for starting the server of an instance.
  struct ServerStarter: Sendable {
    let engine: MySQLEngine
    let start: InstanceContext
    let storage: EngineStorage
    let bounds: ClosedRange<InstanceCapacity>
    let capacity: InstanceCapacity
    /// Returns false to cancel the start.
    let isWanted: @Sendable () -> Bool
  }

  /// Owns a running server, its mount of the volume or of a private view, and its maintenance threads.
  final class ServedDatabase: Sendable {
    let storage: EngineStorage
    let server: MySQLServer
    let mount: any MountedFileSystem
    /// Stops the growth of tables when the remaining free space is needed for the server's logs; nil for a reader, or
    /// if free space is unknown.
    let limit: GrowthLimit?
    /// A reader's view and its replication; nil for the writer.
    let replica: Replica?
    /// Watches a writer's replication with external servers; nil for a reader.
    let monitor: ExternalReplicationMonitor?
    let meter = Guarded(ServerMeter())
    private let maintenance: WriterMaintenance?
    private let isEnded = Atomic(false)
    private let release: @Sendable () -> Void

    /// Mounts the files and starts a server on them; blocks until the server accepts connections.
    ///
    /// If this throws, nothing runs and nothing is mounted, and the storage is still open.
    init(_ starter: ServerStarter) throws(EngineError) {
      let (engine, start, begin) = (starter.engine, starter.start, SystemClock.now)
      let path = engine.directories.claim(start.cluster, start.instance, engine.mounter)
      var mounted: (any MountedFileSystem)?
      var view: ReaderView?
      do {
        try SystemFiles.makeDirectory(path, mode: 0o711)
        let account = try engine.directories.account(of: start.cluster, engine.options, engine.mounter)
        let files: VolumeFileSystem
        switch starter.storage {
        case .writer(let volume):
          files = try VolumeFileSystem.exists(on: volume) ? .mount(volume) : .format(on: volume)
        case .reader(let reader, let writer):
          let new = try ReaderView(reader, in: path, limit: engine.options.viewLimit) {
            starter.settledReadPoint(of: reader, writer: writer)
          }
          (view, files) = (new, new.files)
        }
        let data = DataDirectory(files: files, flavor: engine.options.flavor)
        let (record, history) = try starter.prepare(data, in: path, account)
        try engine.settleCopy(of: start.cluster, on: starter.storage, files, start.features)
        let promised = PromisedSpace(pageSize: files.pageSize, reserved: files.reservedBytes)
        limit = view == nil ? GrowthLimit(engine.options, promised: promised) { start.onWait($0 ?? "") } : nil
        let scratch = try starter.temporaryFiles(in: files, on: path, account)
        let mount = try engine.mount(files, of: start.cluster, in: path, account.map { $0.mapping(to: $0.user) }, limit)
        {
          ($0.alwaysGrows, $0.scratch) = (data.isEssential, scratch)
          view?.alterations.install(in: &$0, of: data)
        }
        (mounted, self.mount) = (mount, mount)
        server = try starter.startServer(record, in: path, account)
        try server.finishLoggedXATransactions()
        if let problem = try server.takeFullTextProblem() { start.warn(problem) }
        if let view {
          try server.applyTimeZone()
          let seconds = Double(SystemClock.now.nanoseconds(since: begin)) / 1e9
          (replica, maintenance, monitor) = (try Replica(server, view, starter, startSeconds: seconds), nil, nil)
        } else {
          try starter.prepareWriter(server, data, record, history)
          (replica, maintenance) = (nil, WriterMaintenance(server, start))
          monitor = ExternalReplicationMonitor(server, starter)
        }
      } catch {
        view?.end()
        mounted?.abort()
        engine.directories.release(path)
        throw EngineError(error, starting: start.instance, on: starter.storage)
      }
      storage = starter.storage
      release = {
        SystemFiles.removeAll(path + "/local")
        engine.directories.release(path)
      }
      limit?.begin()
      engine.parameters.add(server)
      engine.monitorClients(of: server) { try $0.endSession(ofClient: $1) }
    }
    deinit { terminate() }

    /// Kills the server and removes the mount without waiting; the storage stays open.
    func terminate() {
      guard !isEnded.exchange(true, ordering: .acquiringAndReleasing) else { return }
      server.terminate()
      replica?.end()
      maintenance?.end()
      monitor?.end()
      _ = WorkerThread { [server, mount, release] in
        // Aborting the mount fails its pending requests, so that server threads that are waiting for them can exit.
        mount.abort()
        server.waitForEnd(milliseconds: 10_000)
        release()
      }
    }
    /// Stops the server; blocks.
    ///
    /// A writer's server is shut down gracefully, and is killed if the VDL does not advance for the timeout, which is
    /// at most 5 s without a write quorum. The result is whether it exited by itself. A reader's server is killed at
    /// once, and the result is whether it has exited within 10 s.
    func stop(timeoutMilliseconds: UInt64) -> Bool {
      guard case .writer(let volume) = storage, !isEnded.exchange(true, ordering: .acquiringAndReleasing) else {
        terminate()
        return server.waitForEnd(milliseconds: 10_000)
      }
      maintenance?.end()
      monitor?.end()
      server.admin.close()
      server.beginStop()
      var (progress, isClean) = ((lsn: volume.vdl, at: SystemClock.now), true)
      while isClean, !server.waitForEnd(milliseconds: 250) {
        if volume.vdl != progress.lsn { progress = (volume.vdl, SystemClock.now) }
        let timeout = volume.hasWriteQuorum ? timeoutMilliseconds : min(timeoutMilliseconds, 5000)
        isClean = SystemClock.now < progress.at.advanced(byMilliseconds: timeout)
      }
      server.terminate()
      do throws(MountError) { try mount.unmount(timeoutMilliseconds: isClean ? 5000 : 0) } catch { mount.abort() }
      server.waitForEnd(milliseconds: 10_000)
      release()
      return isClean
    }
  }

  extension ServerStarter {
    /// The disk space that one copy of a new database needs, in MiB.
    ///
    /// It includes the server's logs, and the space that a storage node needs in addition to the pages.
    private static let newDatabaseMebibytes: UInt64 = 192

    /// Creates the database if there is none, and returns its metadata with the `server_id` to use.
    ///
    /// Every reader gets a new `server_id` and `server_uuid`. A writer gets them after a restore, a clone or a
    /// backtrack, because GTIDs are derived from these IDs. With the old IDs, it would repeat the GTIDs that the
    /// original database assigned after the commit from which this one continues.
    fileprivate func prepare(_ data: DataDirectory, in path: String, _ account: ServerAccount?) throws
      -> (DatabaseRecord, WriterHistory)
    {
      let known = try data.record()
      if known == nil { try engine.checkVolume(data.files, of: start.cluster, isFreeFor: data.folder) }
      guard case .writer(let volume) = storage else {
        guard var record = known, record.setup > 0 else {
          throw ServerError(.unusableData, "the volume", "does not contain a database yet; start a writer first")
        }
        try data.removeServerUUID()
        record.serverID = .random(in: 1...UInt32.max)
        return (record, WriterHistory())
      }
      var record = try known ?? create(data, in: path + "/new", account)
      let generation = volume.inheritanceGeneration
      let isForked: Bool = record.isForked(volume: volume.access.volume.value, generation: generation)
      var history: WriterHistory = WriterHistory(hasUnusedRelayLog: data.hasOnlyFirstRelayLog)
      history.rewind = try volume.pendingRewind(witness: nil)
      // Migration: the volumes that releases up to 0.5.0 have rewound, which have no record of that. Another volume
      // that inherits nothing means a switchover.
      if history.rewind == nil, isForked, generation != nil {
        history.rewind = record.volume == volume.access.volume.value ? .backtrack : .restore
      }
      guard isForked || history.rewind != nil else { return (record, history) }
      try data.removeServerUUID()
      record.serverID = .random(in: 1...UInt32.max)
      try data.write(record)
      // `setUp` stores these fields, so that the next writer finds the fork again if this one crashes before then.
      (record.volume, record.generation) = (volume.access.volume.value, generation ?? 0)
      return (record, history)
    }
    /// Gives the server of an encrypted cluster a folder in the mount for temporary files, which are stored as
    /// encrypted scratch files.
    fileprivate func temporaryFiles(in files: VolumeFileSystem, on path: String, _ account: ServerAccount?) throws
      -> ScratchFiles?
    {
      guard engine.directories.folder(of: start.cluster).isEncrypted else { return nil }
      let name = FileName(ServerConfiguration.encryptedTemporaryFolder)
      // Any error of the lookup is taken to mean that the folder is missing. If the folder does exist, `makeDirectory`
      // throws and the start fails.
      if (try? files.lookup(name, in: .root)) == nil {
        let user = account?.named
        _ = try files.makeDirectory(
          name, in: .root, owner: FileOwner(mode: 0o700, uid: user?.user ?? geteuid(), gid: user?.group ?? getegid()))
      }
      return ScratchFiles(on: path, [ScratchFiles.Place([name, "**"])])
    }
    private func create(_ data: DataDirectory, in path: String, _ account: ServerAccount?) throws -> DatabaseRecord {
      let installation = try MySQLInstallation.find(data.flavor, in: engine.options.places)
      try engine.checkFreeSpace(of: start.cluster, mebibytes: Self.newDatabaseMebibytes)
      start.onWait("\(data.flavor.title) to create the database")
      defer { SystemFiles.removeAll(path) }
      try installation.initialize(in: path, owner: account?.user)
      let record = DatabaseRecord(series: installation.series)
      try data.create(from: "\(path)/\(data.folder)", record, owner: account?.named)
      return record
    }

    fileprivate func startServer(_ record: DatabaseRecord, in path: String, _ account: ServerAccount?) throws
      -> MySQLServer
    {
      let (options, cluster, instance) = (engine.options, start.cluster, start.instance)
      let installation = try MySQLInstallation.find(options.flavor, series: record.series, in: options.places)
      if let warning = account?.warning { start.warn(warning) }
      var overrides = settingsOfWriter().merging(options.overrides) { $1 }
      if engine.isQuietCopy(cluster) { overrides["event_scheduler"] = "OFF" }
      return try engine.withAddress(of: cluster, instance, isTaken: MySQLServer.isAddressTaken) { address in
        var configuration = ServerConfiguration(
          instance: instance, installation: installation,
          settings: ServerSettings(flavor: options.flavor, isReader: storage.role == .reader, bounds: bounds),
          accounts: try engine.accounts(of: cluster, for: storage.role), directory: path, address: address,
          serverID: record.serverID, account: account, capacity: capacity)
        configuration.certificates = try engine.certificates(of: cluster, instance, at: address, account)
        configuration.requiresTLS = options.encryptsLocally || !address.host.hasPrefix("127.")
        (configuration.parameters, configuration.overrides) = (engine.parameters.current, overrides)
        let folder = engine.directories.folder(of: cluster)
        (configuration.access, configuration.encryptedFolder) = (
          engine.access.current, folder.isEncrypted ? folder : nil
        )
        configuration.slowLogDirectory = try folder.prepared(engine.directories.home(cluster, instance) + "/slow-log")
        (configuration.onLog, configuration.resources, configuration.places) = (
          start.log, start.resources, options.places
        )
        return try MySQLServer(
          configuration, timeoutMilliseconds: options.progressMilliseconds,
          onDelay: { start.onWait("\(options.flavor.title) to recover and start") },
          isWanted: { isWanted() && !storage.hasEnded })
      }
    }

    /// Makes a writer's server, which has just started, ready for clients.
    fileprivate func prepareWriter(
      _ server: MySQLServer, _ data: DataDirectory, _ record: DatabaseRecord, _ history: WriterHistory
    ) throws {
      let replicates: Bool = try settleReplication(server, data, history)
      try setUp(server, data, record)
      if history.rewind != nil, case .writer(let volume) = storage { try volume.clearRewind() }
      try server.applyTimeZone()
      if replicates { try resumeReplication(server) }
    }
    /// Gives a new, upgraded or copied database the procedures and tables that the cluster adds, and the master user's
    /// password.
    private func setUp(_ server: MySQLServer, _ data: DataDirectory, _ record: DatabaseRecord) throws {
      let password = try engine.directories.password(of: start.cluster)
      var statements: [String] = []
      if record.setup == 0 {
        statements += [server.configuration.installation.dropInitialAccounts]
        // If the master user is named root, `dropInitialAccounts` drops the account with which it logs in through the
        // socket. That account had all privileges, and is created again with only those of a master user.
        if engine.options.superuser == "root" { statements += server.configuration.accounts.ownStatements }
        statements += ["CREATE DATABASE IF NOT EXISTS `\(engine.options.database)`"]
        if data.flavor == .mysql { statements += SystemObjects.rewriteRules + [server.resetStatement] }
      }
      if record.setup < SystemObjects.version { statements += try systemObjects(for: server) }
      if record.setup == 0 || password.isNew, !password.text.isEmpty {
        statements += server.configuration.accounts.masterStatements(password: password.text)
      }
      var version = SystemObjects.version
      do throws(ServerError) {
        if !record.hasTimeZones { try server.loadTimeZones() }
        version += 1
      } catch {
        guard error.code == .notInstalled else { throw error }
        start.warn("\(error)")
      }
      // The server does not flush its redo log for statements that bypass the binary log. The explicit flush is needed
      // because readers can get these changes only from the volume.
      try server.runUnlogged(statements + ["FLUSH LOCAL ENGINE LOGS"])
      var new = record
      new.setup = max(record.setup, version)
      if try new == data.record() { try data.files.syncAll() } else { try data.write(new) }
      if password.isNew { try engine.directories.passwordIsSet(of: start.cluster) }
    }
    private func systemObjects(for server: MySQLServer) throws(SQLError) -> [String] {
      let session: MySQLSession = try server.unloggedSession()
      let objects: SystemObjects = SystemObjects(flavor: server.flavor, retentionHours: try session.retentionHours())
      // A role or an account of this name that the user has created must not gain privileges.
      let role: String = "SELECT 1 FROM mysql.user WHERE user = '\(Accounts.superuserRole)'"
      guard server.flavor == .mysql, try session.query(role).isEmpty else { return objects.statements }
      return objects.statements + server.configuration.accounts.superuserRoleStatements
    }
  }

  extension MySQLServer {
    /// Returns whether a start has failed because another process has the port.
    static func isAddressTaken(_ error: ServerError) -> Bool { error.detail.contains("Address already in use") }
  }
#endif
