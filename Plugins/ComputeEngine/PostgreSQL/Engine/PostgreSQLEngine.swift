public import BorealisComputeEngine
public import BorealisFileSystem
import BorealisClusterModel
import BorealisSystem

/// A compute engine that runs the installed, unmodified PostgreSQL server on mounts of the volume.
///
///     let engine = try PostgreSQLEngine(at: "/var/lib/borealis", mounter: FUSEMounter())
///
/// Versions 13 to 18 are found in the locations that Debian, the PostgreSQL project's packages and Homebrew use.
public struct PostgreSQLEngine: ComputeEngine {
  /// The directory in which each cluster has a subdirectory for its secrets and its instances.
  public let directory: String
  /// The options of the engine.
  public private(set) var options: PostgreSQLOptions {
    get {
      var options: PostgreSQLOptions = givenOptions
      if let name = renamedSuperuser.withLock({ $0 }) { options.superuser = name }
      return options
    }
    set { givenOptions = newValue }
  }
  private var givenOptions: PostgreSQLOptions
  /// The name that the source of a standby cluster has given its first superuser, once the recovery has ended.
  let renamedSuperuser: Guarded<String?> = Guarded(nil)
  /// Stores that name durably for later processes; without it, the engine keeps the name in its options.
  package let saveSuperuser: Callback<@Sendable (String) throws -> Void> = Callback()
  package let mounter: any FileSystemMounter
  package let directories: ServerDirectories
  let hints: ConnectionHints
  /// The collation versions of the volume and of this machine at the last start of a server, by cluster.
  let collations = Guarded<[String: (record: CollationRecord?, installed: String?)]>([:])
  let versions: Guarded<KnownVersions> = Guarded(KnownVersions())
  /// The replication with outside servers that a writer of this process has reported last, by cluster.
  let lastReplication: Guarded<[String: [ExternalReplication]]> = Guarded([:])
  /// What the writer follows, for as long as the cluster is a standby cluster.
  package let standby: Guarded<StandbyMode?> = Guarded(nil)
  /// The replay of a standby cluster's servers, which stops before a record at which one of them has failed.
  let replay: Replay = Replay()
  let standbyStarts: Guarded<StandbyStarts> = Guarded(StandbyStarts())
  /// The parameters of the servers, which start as `options.parameters` and can change while they run.
  package let parameters: LiveParameters
  package let liveNames = LiveNames()
  package let access: LiveAccess

  /// Creates the engine without accessing the disk.
  ///
  /// - Parameters:
  ///   - directory: An absolute local path, which is created if necessary. It holds the superuser's password and the
  ///     certificate authority, but no database contents.
  ///   - mounter: Exposes the volume's files to the servers.
  ///   - options: The options of the engine.
  /// - Throws: `.refusedParameter`, with the name and the reason, for a parameter that cannot be set; `.file` if
  ///   `directory` is not absolute.
  public init(
    at directory: String, mounter: any FileSystemMounter, options: PostgreSQLOptions = PostgreSQLOptions()
  ) throws(ServerError) {
    parameters = try LiveParameters(options.parameters, check: ServerParameter.check)
    access = LiveAccess(parameters: options.parameters)
    guard options.superuser != ClusterRole.name else {
      throw ServerError(
        .refusedParameter, "superuser",
        "the role name '\(ClusterRole.name)' is reserved for the cluster; choose another name")
    }
    guard directory.hasPrefix("/") else {
      throw ServerError(
        .file, directory, "the path must be absolute, because the servers run in a different working directory")
    }
    self.directory = directory
    self.mounter = mounter
    givenOptions = options
    directories = EngineDirectories(directory)
    hints = ConnectionHints(directories)
  }
  /// The name of the engine, `postgresql`.
  public var name: String { "postgresql" }

  /// Starts an instance.
  ///
  /// The first writer creates the file system and the database.
  public func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
    if let nice = options.sessionNice { ProcessorShare.own.set(nice) }
    var engine: PostgreSQLEngine = self
    engine.options.freeSpace = options.freeSpace(for: start)
    let instance = PostgreSQLEngineInstance(engine: engine, start)
    do throws(EngineError) { try await instance.attach(start.storage) } catch {
      instance.terminate()
      throw error
    }
    return instance
  }

  /// Creates or repairs the role `borealisadmin` on a writer; blocks.
  func makeRole(of cluster: String, on session: PQSession) throws(SQLError) {
    let password: String
    do throws(ServerError) { password = try directories.clusterPassword(of: cluster) } catch {
      throw SQLError(.engine, "\(error)")
    }
    let verifier = try session.verifier(of: password, for: ClusterRole.name)
    try ClusterRole.make(verifier, on: session)
    hints.note(verifier: verifier, of: cluster)
  }
  /// Returns the path of the file with a cluster's superuser password; only the file's owner can read it.
  public func passwordFile(of cluster: String) -> String { directories.secrets(of: cluster) + "/superuser-password" }
  /// Returns the superuser's password, or nil before the first start; blocks.
  ///
  /// The result is plain text, even if the file at `passwordFile(of:)` is encrypted.
  public func password(of cluster: String) throws(ServerError) -> String? { try storedPassword(of: cluster) }
  /// Returns the path of a cluster's CA certificate, for clients that use `sslmode=verify-full`.
  public func authorityFile(of cluster: String) -> String { directories.secrets(of: cluster) + "/ca.crt" }
  /// Returns the path of a cluster's CA certificate, or nil if TLS is disabled.
  public func certificateAuthority(of cluster: String) -> String? {
    switch options.encryption {
    case .ownAuthority: authorityFile(of: cluster)
    case .none: nil
    }
  }
}

extension PostgreSQLEngine: DatabaseServerEngine, EncryptingEngine {
  package var exemptsLocalClients: Bool {
    if case .none = options.encryption { return false }
    return options.listensOnLoopback && !options.encryptsLocally && !access.current.requiresTLS
  }
  package var serverOptions: any ServerOptions { options }
  /// The servers that are running.
  var servers: [PostgreSQLServer] { parameters.servers.compactMap { $0 as? PostgreSQLServer } }

  /// Returns a password, which is generated if `wanted` is nil, and the statement that gives it to the superuser.
  ///
  /// The statement contains only a SCRAM verifier, so that the password appears in no log.
  package func passwordChange(to wanted: String?) throws(SQLError) -> (password: String, statement: String) {
    let (password, name) = (wanted ?? ServerDirectories.randomPassword(), options.superuser)
    let verifier = try verifier(of: password, for: name)
    return (password, "ALTER ROLE \(name.asSQLIdentifier) PASSWORD '\(verifier)'")
  }
  /// Returns the SCRAM verifier of a role's password; blocks.
  package func verifier(of password: String, for role: String) throws(SQLError) -> String {
    guard let server = servers.first else {
      throw SQLError(.engine, "no server is running in this directory; `borealis status` shows why")
    }
    let session = try PQSession(server.ownTarget(for: .role))
    defer { session.close() }
    return try session.verifier(of: password, for: role)
  }

  /// Returns whether the server at `address` accepts `password` for the superuser, or nil if that is unknown; blocks.
  package func accepts(password: String, at address: EngineAddress, of cluster: String) -> Bool? {
    var target = ConnectionTarget(
      host: address.host, port: address.port, user: options.superuser, password: password,
      security: certificateAuthority(of: cluster).map { .verified(authority: $0) } ?? .plain,
      application: OwnConnection.role.rawValue
    ).orElse(hints.databases(of: cluster), version: hints.version(of: cluster))
    // A server checks the password before it looks for the database, so an error about a missing database proves that
    // the password is right. No other database therefore needs to be tried.
    target.otherDatabases = []
    do throws(SQLError) { try PQSession(target).close() } catch {
      let isRejected = error.state == "28P01" || error.message.contains("LDAP authentication failed")
      return isRejected ? false : error.state == SQLState.noDatabase ? true : nil
    }
    return true
  }
}
