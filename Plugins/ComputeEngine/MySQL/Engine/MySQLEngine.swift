#if MySQL
  public import BorealisComputeEngine
  @_exported public import BorealisDatabaseServer
  public import BorealisFileSystem
  import BorealisSystem

  /// A compute engine that runs the installed, unmodified MySQL or MariaDB server on mounts of the volume.
  ///
  ///     let engine = try MySQLEngine(at: "/var/lib/borealis", mounter: FUSEMounter())
  ///
  /// The connections that a program opens through the Swift API log in as the master user and start in
  /// `MySQLOptions.database`. They have `ANSI_QUOTES` in their SQL mode, so that double quotes enclose a name as they
  /// do with the other engines.
  public struct MySQLEngine: ComputeEngine {
    /// The directory in which each cluster has a subdirectory for its secrets and its instances.
    public let directory: String
    /// The options of the engine.
    public private(set) var options: MySQLOptions
    package let mounter: any FileSystemMounter
    package let directories: ServerDirectories
    package let parameters: LiveParameters
    package let liveNames = LiveNames()
    package let access: LiveAccess
    /// Whether a reader is replacing its server with one that runs on a view at a newer read point.
    ///
    /// A reader does so, for example, when its overlay has grown too large. It runs two servers during the replacement,
    /// and this flag makes the other readers of this engine postpone their own replacements.
    let isReplacing = Guarded(false)
    /// For each cluster, the external replication of its last writer in this process, which an event names after a
    /// backtrack.
    let lastReplication: Guarded<[String: [ExternalReplication]]> = Guarded([:])
    /// What the comparisons of readers with their writers have led to, by cluster and instance.
    let comparisonHistories: Guarded<[String: BackgroundComparison.History]> = Guarded([:])

    /// Creates the engine without accessing the disk.
    ///
    /// - Parameters:
    ///   - directory: An absolute local path, which is created if necessary. It holds the master user's password, the
    ///     certificate authority, logs, and the private pages of readers.
    ///   - mounter: Exposes the volume's files to the servers.
    ///   - options: The options of the engine.
    /// - Throws: `.refusedParameter` for a parameter or a name that cannot be used; `.file` if `directory` is relative.
    public init(at directory: String, mounter: any FileSystemMounter, options: MySQLOptions = MySQLOptions())
      throws(ServerError)
    {
      parameters = try LiveParameters(options.parameters, check: ServerSettings.check)
      access = LiveAccess(parameters: options.parameters)
      for (option, name, limit) in [("superuser", options.superuser, 32), ("database", options.database, 64)] {
        guard (1...limit).contains(name.count),
          name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber) || $0 == "_" }),
          ![Accounts.clusterUser, "mysql", "sys"].contains(name.lowercased())
        else {
          throw ServerError(
            .refusedParameter, option,
            "use 1 to \(limit) letters, digits and underscores, and none of \(Accounts.clusterUser), mysql and sys"
          )
        }
      }
      guard directory.hasPrefix("/") else {
        throw ServerError(
          .file, directory, "the path must be absolute, because the servers run in a different working directory")
      }
      (self.directory, self.mounter, self.options) = (directory, mounter, options)
      directories = ServerDirectories(directory, leftovers: ServerDirectories.Leftovers())
    }
    /// The name of the engine, `mysql` or `mariadb`.
    public var name: String { options.flavor.name }

    /// Starts an instance; the first writer creates the file system and the database.
    public func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
      var engine: MySQLEngine = self
      engine.options.freeSpace = options.freeSpace(for: start)
      let instance = MySQLEngineInstance(engine: engine, start)
      try await instance.attach(start.storage)
      return instance
    }
    /// Returns the path of the file with the password of a cluster's master user; only the file's owner can read it.
    public func passwordFile(of cluster: String) -> String {
      directories.secrets(of: cluster) + "/" + ServerSecrets.passwordName
    }
    /// Returns the master user's password, or nil before the first start; blocks.
    ///
    /// The result is plain text, even if the file at `passwordFile(of:)` is encrypted.
    public func password(of cluster: String) throws(ServerError) -> String? { try storedPassword(of: cluster) }
    /// Returns the path of a cluster's CA certificate, for clients that verify the server.
    public func authorityFile(of cluster: String) -> String { directories.secrets(of: cluster) + "/ca.crt" }
    /// Returns the path of a cluster's CA certificate.
    public func certificateAuthority(of cluster: String) -> String? { authorityFile(of: cluster) }

    /// Throws `.refusedParameter` if a user may not set a parameter to a value.
    package static func check(parameter name: String, _ value: String) throws(ServerError) {
      try ServerSettings.check(name, value)
    }
    func accounts(of cluster: String) throws(ServerError) -> Accounts {
      Accounts(
        flavor: options.flavor, master: options.superuser, clusterPassword: try directories.clusterPassword(of: cluster)
      )
    }
  }

  extension MySQLEngine: DatabaseServerEngine, EncryptingEngine {
    package var exemptsLocalClients: Bool {
      options.host.hasPrefix("127.") && !options.encryptsLocally && !access.current.requiresTLS
    }
    package var serverOptions: any ServerOptions { options }
    /// The servers that are running.
    var servers: [MySQLServer] { parameters.servers.compactMap { $0 as? MySQLServer } }

    package func passwordChange(to wanted: String?) throws(SQLError) -> (password: String, statement: String) {
      guard let server = servers.first else {
        throw SQLError(.engine, "no server is running in this directory; `borealis status` shows why")
      }
      let password = wanted ?? ServerDirectories.randomPassword()
      let session = try MySQLSession(server.target())
      // The statement is for `alterMasterUser`, whose session treats a backslash as an escape character.
      var secret = BoundStatement.quoted(password)
      // MariaDB is given the hash, because unlike MySQL it would write the plain password to its logs.
      if options.flavor == .mariadb, let row = try session.query("SELECT PASSWORD($1)", password).first {
        secret = "PASSWORD '\(try row.get(0, as: String.self))'"
      }
      return (password, "ALTER USER '\(options.superuser)'@'%' IDENTIFIED BY \(secret)")
    }
    package func accepts(password: String, at address: EngineAddress, of cluster: String) -> Bool? {
      let place = MySQLTarget.Place.network(address, authority: authorityFile(of: cluster))
      do throws(SQLError) {
        try MySQLSession(MySQLTarget(place: place, user: options.superuser, password: password)).close()
      } catch { return error.has(ServerFailure.accessDenied) ? false : nil }
      return true
    }
  }
#else
  /// A placeholder for the type that the package trait `MySQL` enables.
  @available(*, unavailable, message: "add traits: [\"MySQL\"] to the .package line of borealis")
  public enum MySQLEngine {}
#endif
