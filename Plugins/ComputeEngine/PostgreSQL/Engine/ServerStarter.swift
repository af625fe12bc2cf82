import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

/// The inputs and the steps for starting the server of an instance.
struct ServerStarter: Sendable {
  let engine: PostgreSQLEngine
  let cluster: String
  let instance: InstanceIdentifier
  let bounds: ClosedRange<InstanceCapacity>
  let onLog: @Sendable (String) -> Void
  let onWait: @Sendable (String) -> Void
  var resources: InstanceResources?
  var features = EngineFeatures()
  var onEvent: @Sendable (EventNotice) -> Void = { _ in }

  /// How long a starting reader waits for the checkpoint that `prepareWriter` requests, in milliseconds.
  private static let checkpointMilliseconds: UInt64 = 8000
  /// The time that is allowed for the checkpoint's writes to reach this reader in the volume's stream, in milliseconds.
  private static let lagMilliseconds: UInt64 = 20

  /// Requests a checkpoint on the writer, so that a reader that starts now has little to read and replay.
  ///
  /// This is only an optimization. If the checkpoint fails or is not yet in the view, the reader starts from the
  /// previous one.
  func prepareWriter(_ storage: EngineStorage) {
    guard case .reader(_, .some(let writer)) = storage,
      let password = try? engine.directories.clusterPassword(of: cluster)
    else { return }
    PQSession.checkpoint(
      target(writer, (ClusterRole.name, password), .checkpoint), instance,
      timeoutMilliseconds: Self.checkpointMilliseconds
    ) { !storage.hasEnded }
    ThreadSignal().wait(milliseconds: Self.lagMilliseconds)
  }
  private func target(
    _ writer: EngineAddress, _ login: (user: String, password: String), _ use: OwnConnection
  ) -> ConnectionTarget {
    ConnectionTarget(
      host: writer.host, port: writer.port, user: login.user, password: login.password, security: security,
      application: use.rawValue
    ).orElse(engine.hints.databases(of: cluster), version: engine.hints.version(of: cluster))
  }
  /// Creates the worker that moves a reader's view to newer read points, or returns nil for a writer.
  func maintenance(
    _ storage: EngineStorage, _ files: VolumeFileSystem, _ overlay: OverlaySpace?, _ server: PostgreSQLServer
  ) -> ViewMaintenance? {
    guard case .reader(let reader, .some(let writer)) = storage, let overlay else { return nil }
    return ViewMaintenance(
      reader, files, overlay, server,
      writer: target(writer, server.configuration.login, .view), instance, engine.options)
  }
  private var security: ConnectionTarget.Security {
    switch engine.options.encryption {
    case .none: .plain
    case .ownAuthority: .verified(authority: engine.authorityFile(of: cluster))
    }
  }

  /// Creates the database.
  func initialize(_ files: VolumeFileSystem, in directory: String, _ account: ServerAccount?, _ limit: GrowthLimit?)
    throws
  {
    let (options, password) = (engine.options, try engine.directories.password(of: cluster))
    let places = try options.majorVersion.map {
      [try PostgreSQLInstallation.find(version: $0, in: options.places).directory]
    }
    if let reason = try engine.reasonToYield(newDatabaseOf: .find(in: places ?? options.places)) {
      throw ServerError(.notInstalled, "the writer of \(cluster)", reason)
    }
    let locale = try chooseLocale(files)
    onWait("initdb to create the database")
    try withInitializerMount(files, in: directory, account, limit) { mount in
      try initialize(
        at: "\(mount)/\(ServedDatabase.folder)", password: password.text, in: directory, account,
        places: places ?? options.places, locale: locale)
    }
  }
  func initialize(
    at path: String, password: String, in directory: String, _ account: ServerAccount?, places: [String], locale: String
  )
    throws(ServerError)
  {
    try PostgreSQLServer.initialize(
      at: path, superuser: engine.options.superuser, password: password, workDirectory: directory + "/initdb",
      serviceUser: account?.named.name ?? engine.options.serviceUser, group: account?.user.group, places: places,
      locale: locale)
  }
  /// Calls `body` with the path of a mount for `initdb` and `pg_upgrade`.
  ///
  /// These programs need an OS account with a name, which the numeric user ID of the cluster's servers lacks. They
  /// therefore run with the user ID of a named account and with the cluster's own group ID.
  func withInitializerMount(
    _ files: VolumeFileSystem, in directory: String, _ account: ServerAccount?, _ limit: GrowthLimit?,
    _ body: (String) throws -> Void
  ) throws {
    try engine.checkFreeSpace(of: cluster, mebibytes: Self.newDatabaseMebibytes)
    // Other servers on this machine may run under the same named account, but they lack the cluster's group ID. To keep
    // those servers out while the mount exists, the directory is restricted to that group and this process's user.
    try account?.restrict(directory)
    defer { chmod(directory, 0o711) }
    let mount = try self.mount(files, in: directory, account.map { $0.mapping(to: $0.initializer) }, limit) { false }
    defer {
      do throws(MountError) { try mount.unmount(timeoutMilliseconds: 1000) } catch { mount.abort() }
    }
    try body(mount.path)
  }

  /// Whether a writer accesses its tables and its WAL through shared memory, which `BOREALIS_SHARED_IO=off` disables.
  ///
  /// Without the library, or with io_uring, which bypasses it, every read would be a request to the mount. With strict
  /// overcommit, the shared cache would count toward the commit limit, and reaching that limit would raise SIGBUS.
  var sharesMemory: Bool {
    getenv("BOREALIS_SHARED_IO").map { String(cString: $0) } != "off" && AccessLibrary.path != nil
      && engine.parameters.current["io_method"]?.lowercased() != "io_uring" && !SystemInfo.hasStrictOvercommit
  }
  /// Mounts the files below `directory`, which is the local working directory of the server.
  func mount(
    _ files: VolumeFileSystem, in directory: String, _ owners: OwnerMapping?, _ limit: GrowthLimit?,
    sharesMemory: Bool = false,
    refusesLinks: @escaping @Sendable () -> Bool, prefetches: @escaping @Sendable () -> Bool = { false }
  ) throws -> any MountedFileSystem {
    try engine.mount(files, of: cluster, in: directory, owners, limit) { options in
      options.wholeBlocks = DataLayout.wholeBlocks
      if sharesMemory { options.sharedFiles = DataLayout.sharedFiles }
      options.onSharedFailure = { [onLog] cause in
        onLog(
          "[\(getpid())] borealis WARNING:  all file access fails until the instance is restarted, because \(cause)")
      }
      (options.refusesLinks, options.prefetches) = (refusesLinks, prefetches)
      // Temporary files stay on the local disk, so that they take no space on the volume or in a reader's overlay.
      var scratch = ScratchFiles(on: directory, limit: engine.options.temporaryLimit, DataLayout.scratch)
      if let growthLimit = GrowthLimit(engine.options, promised: limit?.promised) {
        growthLimit.begin()
        scratch.refusesGrowth = { growthLimit.refusesGrowth }
      }
      options.scratch = scratch
    }
  }

  /// Starts the server; `isNew` says that the database has just been created.
  func startServer(
    _ storage: EngineStorage, _ files: VolumeFileSystem, on mount: any MountedFileSystem, in path: String, isNew: Bool,
    _ account: ServerAccount?, recovery: ServerConfiguration.Recovery?
  ) throws -> (PostgreSQLServer, ServerCertificates?) {
    let options = engine.options
    let data = "\(mount.path)/\(ServedDatabase.folder)"
    let password = try engine.directories.password(of: cluster)
    var recovery: ServerConfiguration.Recovery? = recovery
    let isFollowing: Bool = if case .following = recovery { true } else { false }
    if isFollowing {
      try checkCollationOfStandby(files)
      try delayRestart(on: storage)
    }
    var (collation, newVersion) = try checkCollation(files, isWriter: storage.role == .writer)
    try checkVersion(files, writes: storage.role == .writer && !isFollowing)
    if let warning = account?.warning { onLog("[\(getpid())] borealis WARNING:  \(warning)") }
    let isQuiet: Bool = try engine.settleCopy(of: cluster, on: storage, files, features)
    var rewind: RewindHandler? = try RewindHandler(self, storage, files)
    return try engine.withAddress(of: cluster, instance) { error in
      error.detail.contains("could not bind") && error.detail.contains("Address already in use")
    } start: { address in
      var configuration = ServerConfiguration(
        instance, dataDirectory: data, runDirectory: path, address: address, password: password.text)
      if case .ownAuthority = options.encryption {
        configuration.certificates = try engine.certificates(of: cluster, instance, at: address, account)
      }
      configuration.account = account
      try complete(&configuration, storage, files, on: mount, isNew: isNew)
      if isQuiet { configuration.overrides.merge(ScheduledJobs.quietSettings) { $1 } }
      if case .following(let source) = recovery {
        let server: PostgreSQLServer = try follow(source, configuration, files, on: storage)
        register(server)
        return (server, configuration.certificates)
      }
      if recovery != nil { try endRecovery(before: &configuration, files, on: storage) }
      recovery = nil
      try rewind?.run(before: &configuration)
      if let version = newVersion, let old = collation {
        collation = try rebuildIndexes(for: version, after: old, configuration, files, on: storage)
        newVersion = nil
      }
      if let collation { configuration.restrict(as: collation) }
      configuration.overrides[RewindHandler.positionSetting] = rewind?.position
      if storage.role == .writer { configuration.overrides[VersionRecord.setting] = "on" }
      // A writer whose database may still have an outdated password refuses clients until `setPasswords` has run.
      configuration.access.isClosed = password.isNew && storage.role == .writer
      let server = try launch(configuration, on: storage)
      if isNew || password.isNew, case .writer = storage {
        try setPasswords(server, superuser: isNew || password.text.isEmpty ? nil : password.text)
        do throws(SystemError) { try engine.directories.passwordIsSet(of: cluster) } catch { throw ServerError(error) }
        try server.apply(engine.access.current)
      }
      register(server)
      if let collation { IndexWatch.start(self, on: server, files, collation) }
      if let rewind { ReplicationMonitor.start(self, on: server, files, ended: rewind.record.ended) }
      return (server, configuration.certificates)
    }
  }
  private func register(_ server: PostgreSQLServer) {
    engine.hints.note(version: server.installation.version, of: cluster)
    engine.parameters.add(server)
    engine.monitorClients(of: server) { try $0.endSession(ofClient: $1) }
  }
  /// Starts a server, and retries with a higher `max_prepared_transactions` if a writer's WAL replay exceeds it.
  ///
  /// Transactions that were prepared after the last checkpoint are only in the WAL, so the required value is not known
  /// in advance. The retry uses the value in the control file, with which the WAL was written.
  func launch(_ configuration: ServerConfiguration, on storage: EngineStorage) throws(ServerError)
    -> PostgreSQLServer
  {
    let timeout = engine.options.startMilliseconds
    do {
      return try PostgreSQLServer(configuration, startMilliseconds: timeout) { !storage.hasEnded }
    } catch {
      guard storage.role == .writer, error.detail.contains("maximum number of prepared transactions reached"),
        let version = Int(configuration.dataFile("PG_VERSION").prefix(while: \.isNumber))
      else { throw error }
      let installation = try PostgreSQLInstallation.find(version: version, in: configuration.places)
      let control = try ControlData(of: configuration.dataDirectory, by: installation, configuration.account?.user)
      var raised = configuration
      raised.requirements.preparedTransactions = control.minima["max_prepared_transactions"] ?? 0
      return try PostgreSQLServer(raised, startMilliseconds: timeout) { !storage.hasEnded }
    }
  }
  /// Fills in the configuration from the options, the volume's files and the instance's role.
  private func complete(
    _ configuration: inout ServerConfiguration, _ storage: EngineStorage, _ files: VolumeFileSystem,
    on mount: any MountedFileSystem, isNew: Bool
  ) throws {
    let options = engine.options
    (configuration.bounds, configuration.resources, configuration.features) = (bounds, resources, features)
    configuration.superuser = options.superuser
    configuration.streamingLogin = (ClusterRole.name, try engine.directories.clusterPassword(of: cluster))
    configuration.encryptsLocally = options.encryptsLocally
    (configuration.access, configuration.secrets) = (engine.access.current, engine.directories.folder(of: cluster))
    configuration.parameters = engine.parameters.current
    configuration.adopted = try AdoptedParameters(files)
    if !isNew { configuration.requirements = try DataRequirements(files) }
    configuration.diskCapacity = options.freeSpace?().total
    configuration.serviceUser = options.serviceUser
    configuration.places = options.places
    configuration.onLog = onLog
    configuration.onWait = onWait
    configuration.hasOwnTablespaces = try !isNew && files.hasOwnTablespaces()
    configuration.databases = { [engine, cluster] in engine.hints.databases(of: cluster) }
    configuration.mountThreads = { [weak mount] in mount?.threads ?? [] }
    configuration.mountBytesWritten = { [weak mount] in mount?.statistics.bytesWritten ?? 0 }
    configuration.sharedDescriptors = { [weak mount] in (mount as? any MemorySharingMount)?.sharedDescriptors ?? [] }
    resources?.setReplacesKernelCache(!configuration.sharedDescriptors().isEmpty)
    configuration.readData = { name in
      let file = try? files.file(at: "/\(ServedDatabase.folder)/\(name)")
      return file.flatMap { try? files.read($0, at: 0, count: 4096) }.map { String(decoding: $0, as: UTF8.self) }
    }
    if case .writer = storage {
      configuration.logsPageImages = try PageImages.areNeeded(by: configuration, on: files)
      configuration.onLaunch = { PageImages.awaitBaseBackup(of: $0, files) }
    }
    if case .reader(_, let writer) = storage {
      guard let writer else {
        throw ServerError(
          .notStarted, "reader \(instance)", "the writer has not reported an address for streaming replication")
      }
      configuration.role = .standby(of: writer, authority: configuration.certificates?.authority)
      // A reader writes only to its overlay, which is discarded when the server exits.
      configuration.isTransient = true
    }
  }
  /// The free space in MiB that each copy of a new database needs.
  ///
  /// It includes the WAL, and the disk space that is kept free for the storage nodes' own use.
  private static let newDatabaseMebibytes: UInt64 = 128

  /// Creates the role `borealisadmin` and sets the passwords of a new or restored database, before readers start.
  ///
  /// - Parameter superuser: The superuser's new password, which a restored database needs, or nil to leave it
  ///   unchanged.
  private func setPasswords(_ server: PostgreSQLServer, superuser: String?) throws(ServerError) {
    let kept = try engine.directories.keptLogins(of: cluster)
    do throws(SQLError) {
      let session = try PQSession(server.ownTarget(for: .role))
      defer { session.close() }
      // The statements contain password hashes, which belong in no log.
      let settings = [
        "search_path = pg_catalog, pg_temp", "statement_timeout = 0", "log_statement = none", "pgaudit.log = none",
        "log_min_duration_statement = -1",
      ]
      _ = try session.execute(settings.map { "SET \($0);" }.joined(), parameters: [])
      try engine.makeRole(of: cluster, on: session)
      // After a backtrack, these statements restore the passwords that were current before it.
      if let kept { _ = try session.execute(kept, parameters: []) }
      if let superuser {
        // Unlike `ALTER ROLE`, this does not fail if the superuser has another name in the restored data.
        let name = engine.options.superuser
        _ = try session.execute(
          """
          UPDATE pg_authid SET rolpassword = $1, rolvaliduntil = CASE WHEN rolvaliduntil > now() THEN rolvaliduntil END
          WHERE rolname = $2
          """,
          parameters: [.text(try session.verifier(of: superuser, for: name)), .text(name)])
      }
    } catch {
      server.terminate()
      throw ServerError(.notStarted, "the roles of \(cluster)", "could not set their passwords: \(error)")
    }
  }
}
