import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

/// A server to start for an instance.
struct ServerOrder: Sendable {
  let engine: PostgreSQLEngine
  let cluster: String
  let instance: InstanceIdentifier
  let bounds: ClosedRange<InstanceCapacity>
  let onLog: @Sendable (String) -> Void
  let onWait: @Sendable (String) -> Void

  /// How long a reader waits for a checkpoint before it starts from the last one, in milliseconds.
  private static let checkpointMilliseconds: UInt64 = 8000
  /// Threads of a mount: a server that recovers asks for many pages at once.
  ///
  /// With more, each request wakes another thread; with 40, the checkpoint that ends a recovery took most of its time
  /// for that.
  private static let mountThreads = 8
  /// How far behind its writer a reader of the volume may be, in milliseconds.
  private static let lagMilliseconds: UInt64 = 20

  /// Has the writer write a checkpoint, so that a reader whose view is taken now has next to nothing to replay, and
  /// reads next to nothing.
  ///
  /// Only time is lost where it fails, or is not in the view yet: the reader then starts from the one before.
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
    ).orElse(engine.directories.databases(of: cluster), version: engine.directories.version(of: cluster))
  }
  /// What moves a reader's view; nil for a writer.
  func upkeep(
    _ storage: EngineStorage, _ files: VolumeFileSystem, _ overlay: OverlaySpace?, _ server: PostgreSQLServer
  ) -> ViewUpkeep? {
    guard case .reader(let reader, .some(let writer)) = storage, let overlay else { return nil }
    return ViewUpkeep(
      reader, files, overlay, server,
      writer: target(writer, server.configuration.login, .view), instance, engine.options)
  }
  private var security: ConnectionTarget.Security {
    switch engine.options.encryption {
    case .none: .plain
    case .ownAuthority: .verified(authority: engine.authorityFile(of: cluster))
    }
  }

  /// Creates the database on a mount of its own, because `initdb` does not run under the servers' user ID.
  func initialize(_ files: VolumeFileSystem, in directory: String, _ account: ServerAccount?, _ limit: GrowthLimit?)
    throws
  {
    let (options, password) = (engine.options, try engine.directories.password(of: cluster))
    try checkRoom()
    onWait("initdb to create the database")
    // Other servers may run under the account that `initdb` uses.
    try account?.restrict(directory)
    defer { chmod(directory, 0o711) }
    let mount = try self.mount(files, in: directory, account.map { $0.mapping(to: $0.initializer) }, limit) { false }
    defer {
      do throws(MountError) { try mount.unmount(timeoutMilliseconds: 1000) } catch { mount.abort() }
    }
    try PostgreSQLServer.initialize(
      at: "\(mount.path)/\(ServedDatabase.folder)", superuser: options.superuser, password: password.text,
      workDirectory: directory + "/initdb", serviceUser: account?.named.name ?? options.serviceUser,
      group: account?.user.group, places: options.places)
  }

  /// Mounts the files in the directory of a life of the instance.
  func mount(
    _ files: VolumeFileSystem, in directory: String, _ owners: OwnerMapping?, _ limit: GrowthLimit?,
    refusesLinks: @escaping @Sendable () -> Bool
  ) throws -> any MountedFileSystem {
    let path = directory + "/data-mount"
    if !SystemFiles.exists(path) || SystemFiles.names(in: path).isEmpty {
      // Left as it is where something is mounted there: that is the mounter's to clean away.
      try? SystemFiles.makeDirectory(path, mode: 0o755)
    }
    var options = MountOptions()
    options.source = "borealis:\(cluster)"
    options.allowsOtherUsers = owners != nil
    options.ownerMapping = owners
    options.wholeBlocks = DataLayout.wholeBlocks
    options.threads = Self.mountThreads
    options.refusesLinks = refusesLinks
    // A reader's, too: they need no room in its overlay.
    var scratch = ScratchFiles(on: directory, limit: engine.options.temporaryLimit, DataLayout.scratch)
    if let room = GrowthLimit(engine.options, promised: limit?.promised) {
      room.begin()
      scratch.refusesGrowth = { room.refusesGrowth }
    }
    options.scratch = scratch
    if let limit {
      options.capacity = engine.options.freeSpace
      options.refusesGrowth = { limit.refusesGrowth }
      options.promised = limit.promised
    }
    return try engine.mounter.mount(files, at: path, options: options)
  }

  /// Starts the server; `isNew` says that the database has just been created.
  func startServer(
    _ storage: EngineStorage, _ files: VolumeFileSystem, on mount: any MountedFileSystem, in path: String, isNew: Bool,
    _ account: ServerAccount?
  ) throws -> (PostgreSQLServer, ServerCertificates?) {
    let options = engine.options
    let data = "\(mount.path)/\(ServedDatabase.folder)"
    let password = try engine.directories.password(of: cluster)
    if let warning = account?.warning { onLog("[\(getpid())] borealis WARNING:  \(warning)") }
    var certificates: ServerCertificates?
    let fixed = options.addresses[instance]
    var last: PostgreSQLError?
    // Between the look for a free port and the server's own use of it somebody else may take it.
    var taken: [EngineAddress] = []
    for _ in 0..<max(3, options.ports?.count ?? 0) {
      let address = try fixed ?? engine.directories.address(of: cluster, instance, options, taken: taken)
      taken.append(address)
      if case .ownAuthority = options.encryption {
        certificates = try engine.certificates(of: cluster, instance, at: address, account)
      }
      var configuration = ServerConfiguration(
        instance, dataDirectory: data, runDirectory: path, address: address, password: password.text)
      configuration.certificates = certificates
      configuration.account = account
      try complete(&configuration, storage, files, on: mount, isNew: isNew)
      do throws(PostgreSQLError) {
        let server = try PostgreSQLServer(configuration, startMilliseconds: options.startMilliseconds) {
          !storage.hasEnded
        }
        engine.directories.note(version: server.installation.version, of: cluster)
        if isNew || password.isNew, case .writer = storage {
          try setPasswords(server, superuser: isNew || password.text.isEmpty ? nil : password.text)
          engine.directories.passwordIsSet(of: cluster)
        }
        engine.parameters.add(server)
        return (server, certificates)
      } catch {
        last = error
        guard fixed == nil, error.detail.contains("could not bind"), error.detail.contains("Address already in use")
        else {
          throw error
        }
      }
    }
    throw last ?? PostgreSQLError(.notStarted, "instance \(instance)", "no free port is available")
  }
  /// Fills in what the options, the volume's files and the instance's role say of a server.
  private func complete(
    _ configuration: inout ServerConfiguration, _ storage: EngineStorage, _ files: VolumeFileSystem,
    on mount: any MountedFileSystem, isNew: Bool
  ) throws {
    let options = engine.options
    configuration.bounds = bounds
    configuration.superuser = options.superuser
    configuration.streamingLogin = (ClusterRole.name, try engine.directories.clusterPassword(of: cluster))
    configuration.encryptsLocally = options.encryptsLocally
    configuration.parameters = engine.parameters.current
    if !isNew, case .writer = storage { configuration.requirements = try DataRequirements(files) }
    configuration.room = options.freeSpace?().total
    configuration.serviceUser = options.serviceUser
    configuration.places = options.places
    configuration.onLog = onLog
    configuration.onWait = onWait
    configuration.hasOwnTablespaces = try !isNew && files.hasOwnTablespaces()
    configuration.databases = { [engine, cluster] in engine.directories.databases(of: cluster) }
    configuration.mountThreads = { [weak mount] in mount?.threads ?? [] }
    configuration.readData = { name in
      let file = try? files.file(at: "/\(ServedDatabase.folder)/\(name)")
      return file.flatMap { try? files.read($0, at: 0, count: 4096) }.map { String(decoding: $0, as: UTF8.self) }
    }
    if case .reader(_, let writer) = storage {
      guard let writer else {
        throw PostgreSQLError(
          .notStarted, "reader \(instance)", "the writer has not reported an address for streaming replication")
      }
      configuration.role = .standby(of: writer, authority: configuration.certificates?.authority)
      // All that it writes is in its overlay.
      configuration.isTransient = true
    }
  }
  /// What one copy of a new database takes, with its log and what the storage nodes reserve, in MiB.
  private static let newDatabaseMebibytes: UInt64 = 128

  /// Refuses a new database where it would not fit: the first flush would wait for room without a word.
  private func checkRoom() throws(PostgreSQLError) {
    guard let free = engine.options.freeSpace.map({ $0().free.value >> 20 }), free < Self.newDatabaseMebibytes else {
      return
    }
    throw PostgreSQLError(
      .notStarted, "the database of \(cluster)",
      "a new database needs \(Self.newDatabaseMebibytes) MiB per copy, but only \(free) MiB is available; "
        + "free up disk space, or choose another directory")
  }
  /// Makes the cluster's own role in a new database, before there are readers.
  ///
  /// - Parameter superuser: the superuser's password, where the database came from elsewhere and has another one; else
  ///   nil.
  private func setPasswords(_ server: PostgreSQLServer, superuser: String?) throws(PostgreSQLError) {
    do throws(SQLError) {
      let session = try PQSession(server.ownTarget(for: .role))
      defer { session.close() }
      try engine.makeRole(of: cluster, on: session)
      if let superuser {
        let name = engine.options.superuser
        let verifier = try session.verifier(of: superuser, for: name)
        _ = try session.execute(
          "ALTER ROLE \"\(name.replacing("\"", with: "\"\""))\" PASSWORD '\(verifier)'", parameters: [])
      }
    } catch {
      server.terminate()
      throw PostgreSQLError(.notStarted, "the roles of \(cluster)", "could not set their passwords: \(error)")
    }
  }

  /// An error in the terms of the seam.
  func error(_ error: any Error, _ storage: EngineStorage) -> EngineError {
    if case .writer(let volume) = storage, volume.isFenced {
      return EngineError(.fenced, instance, "another writer has opened the volume: \(error)")
    }
    switch error {
    case let error as EngineError: return error
    case let error as FileSystemError:
      return EngineError(
        error.volumeError == nil ? .unusableStorage : .volume, instance, "could not access the volume's files: \(error)"
      )
    case let error as PostgreSQLError:
      return EngineError(error.code == .unusableData ? .unusableStorage : .cannotStart, instance, "\(error)")
    default: return EngineError(.cannotStart, instance, "\(error)")
    }
  }
}
