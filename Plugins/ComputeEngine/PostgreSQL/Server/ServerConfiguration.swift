import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// The inputs for starting a server, whose data directory may be on a mount of the volume or on any other file system.
package struct ServerConfiguration: Sendable {
  /// The replication role of a server.
  package enum Role: Hashable, Sendable {
    /// The server accepts reads and writes.
    case primary
    /// The server streams from the primary at an address, and verifies it with the CA file `authority` unless that is
    /// nil.
    case standby(of: EngineAddress, authority: String?)
  }
  /// The recovery of a writer whose database is, or has been, a standby of an outside server.
  enum Recovery: Sendable {
    case following(StandbySource)
    /// The server replays the local WAL, and then becomes a primary.
    case ending
  }
  /// The instance's name.
  package var instance: InstanceIdentifier
  /// The data directory, which `PostgreSQLServer.initialize` has created.
  package var dataDirectory: String
  /// The local directory for the instance's configuration and socket.
  package var runDirectory: String
  /// The listening address.
  package var address: EngineAddress
  /// The minimum and the maximum capacity of the instance.
  package var bounds = InstanceClass.localSmall.capacity...InstanceClass.localSmall.capacity
  /// The cgroup and the memory budget, or nil for a server that belongs to no instance.
  var resources: InstanceResources?
  var features = EngineFeatures()
  /// The replication role.
  package var role = Role.primary
  var recovery: Recovery?
  /// Whether the server begins by replaying the WAL of another one.
  var isInRecovery: Bool { role != .primary || recovery != nil }
  /// The outside server that a writer follows.
  var source: StandbySource? { if case .following(let source) = recovery { source } else { nil } }
  /// Finds the login of internal connections during that recovery.
  var finder: LoginFinder?
  /// Called as soon as the postmaster accepts signals, which is before it accepts connections.
  var onLaunch: @Sendable (PostgreSQLServer) -> Void = { _ in }
  /// Whether the data directory is discarded when the server exits.
  package var isTransient = false
  /// The superuser's name.
  package var superuser = "postgres"
  /// The superuser's password.
  package var password: String
  /// The credentials with which a standby streams from its primary, or nil for those of the superuser.
  package var streamingLogin: (user: String, password: String)?
  /// The effective credentials for connections to the primary.
  var login: (user: String, password: String) { streamingLogin ?? (superuser, password) }
  /// The server's certificates, or nil to disable TLS.
  package var certificates: ServerCertificates?
  /// Whether local TCP clients must also use TLS.
  package var encryptsLocally = false
  var access = AccessRules()
  /// The directory of the cluster's secrets.
  ///
  /// If that directory is encrypted, the server's password file, which must be plaintext, is kept in memory.
  var secrets: SecretFolder?
  /// The server parameters that the user has set.
  package var parameters: [String: String] = [:]
  /// The parameters that the database has taken from the source of a standby cluster.
  var adopted: AdoptedParameters = AdoptedParameters()
  /// The parameters that override all others, including those of `ALTER SYSTEM`, for as long as the server runs.
  var overrides: [String: String] = [:]
  /// The OIDs of the databases that admit only the master user at the start, and the reason that other clients get.
  var restriction: (reason: String, databases: [Int])?
  /// The minimum values that the data directory requires for parameters such as `max_replication_slots`.
  ///
  /// They override lower values in `parameters`.
  var requirements = DataRequirements()
  /// Whether `full_page_writes` is on from the start, unless the user has set it.
  var logsPageImages: Bool = false
  /// The disk capacity for one copy of the volume, or nil if it is unknown; it limits how much WAL the server keeps.
  package var diskCapacity: ByteCount?
  /// The value of `log_startup_progress_interval`, which version 15 and later have.
  var progressMilliseconds = 10_000
  /// The account that runs the server if this process runs as root.
  package var serviceUser = "postgres"
  /// The OS user and group of this cluster's servers, which override `serviceUser`.
  var account: ServerAccount?
  /// A function that reads a named file of the data directory; if it is nil, ordinary system calls are used.
  ///
  /// The process that serves the mount must supply a function that reads from the volume directly, because a process
  /// cannot be killed while it waits for a reply from its own FUSE mount.
  package var readData: (@Sendable (String) -> String?)?
  /// Returns the databases that internal connections try, in order.
  var databases: @Sendable () -> [String] = { [PostgreSQLServer.ownDatabase, "template1"] }
  /// Returns the threads that serve the data directory, if it is a mount.
  var mountThreads: @Sendable () -> [Int32] = { [] }
  /// Returns the bytes written to the mount, including those through shared memory, which the kernel does not count.
  var mountBytesWritten: @Sendable () -> UInt64 = { 0 }
  /// Returns the descriptors of the memory that the mount shares with the server, if there is any.
  var sharedDescriptors: @Sendable () -> [Int32] = { [] }
  /// The directories that are searched for an installation.
  package var places = PostgreSQLInstallation.places
  /// Whether the data directory has in-place tablespaces (`LOCATION ''`).
  package var hasOwnTablespaces = false
  /// Called with every line of the server's log, on a dedicated thread; must not block for long.
  package var onLog: @Sendable (String) -> Void = { _ in }
  /// Called with the reason for a slow start.
  package var onWait: @Sendable (String) -> Void = { _ in }

  /// Creates the configuration of a primary.
  package init(
    _ instance: InstanceIdentifier, dataDirectory: String, runDirectory: String, address: EngineAddress,
    password: String
  ) {
    self.instance = instance
    self.dataDirectory = dataDirectory
    self.runDirectory = runDirectory
    self.address = address
    self.password = password
  }
  func dataFile(_ name: String) -> String {
    (readData.map { $0(name) } ?? SystemFiles.text(of: dataDirectory + "/" + name)) ?? ""
  }
}
