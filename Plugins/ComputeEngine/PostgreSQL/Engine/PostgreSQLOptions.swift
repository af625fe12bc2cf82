public import BorealisClusterModel
public import BorealisComputeEngine
public import BorealisCore
public import BorealisFileSystem

/// The options of the PostgreSQL engine.
public struct PostgreSQLOptions: Sendable {
  /// The TLS mode of network connections.
  public enum Encryption: Sendable {
    /// The cluster creates its own certificate authority and certificates, and remote clients must use TLS.
    case ownAuthority
    /// TLS is disabled.
    ///
    /// Data is sent in plain text, and a process that takes over the address of a former writer can obtain the password
    /// with which readers log in to the writer.
    case none
  }
  /// The superuser's name.
  public var superuser = "postgres"
  /// Server parameters that override the cluster's defaults, such as `["work_mem": "64MB"]`.
  ///
  /// Values that could lose acknowledged commits are refused.
  public var parameters: [String: String] = [:]
  /// The local address on which instances listen unless `addresses` has an entry for them.
  ///
  /// Each instance gets a free port and keeps it across restarts.
  public var host = "127.0.0.1"
  /// The range of ports for the instances on `host`, so that a firewall rule can cover them; nil allows any port.
  public var ports: ClosedRange<UInt16>?
  /// Whether each instance gets its own address in 127.0.0.0/8, with port 5432.
  ///
  /// Clients then need only an instance's DNS name (see `NameServer`). Linux provides these addresses; where they are
  /// unavailable, `host` is used.
  public var hasAddressForEach = false
  /// The listening addresses of individual instances.
  public var addresses: [InstanceIdentifier: EngineAddress] = [:]
  /// The TLS mode of network connections.
  public var encryption = Encryption.ownAuthority
  /// Whether local clients must also use TLS.
  ///
  /// Set this if a proxy, such as an `EndpointRouter` that listens on a network address, forwards remote clients,
  /// because the server sees them as local.
  public var encryptsLocally = false
  /// The DNS domain that `NameServer` serves for the cluster.
  ///
  /// Certificates include the names of the endpoints and of the instance in this domain.
  public var domain = "cluster.local"
  /// Additional names and addresses for every instance's certificate, such as those of a machine that runs a proxy.
  public var serverNames: [String] = []
  /// The limit for one reader's private changes in memory.
  ///
  /// Further changes go to a local file of up to `temporaryLimit`, and at most half of the free disk space. A reader
  /// that fills both the memory and the file restarts at a new read point.
  public var overlayLimit = ByteCount.gibibytes(1)
  /// Returns the size and the free space of the storage nodes' disks, divided by the number of copies; must not block.
  ///
  /// `df` shows this value for the mount, and `reserve` is compared with it. If it is nil, the cluster measures the
  /// disks of storage in files or on other machines. With other storage, all commits then wait once it is full.
  public var freeSpace: (@Sendable () -> MountCapacity)?
  /// The part of `freeSpace` that is reserved for the WAL.
  ///
  /// When less is free, statements that extend a table or index fail with "No space left on device", while commits,
  /// checkpoints and operations that free space continue.
  ///
  /// The reserve is limited to one sixteenth of the capacity, and `max_wal_size` and `wal_keep_size` are set to fit in
  /// it. Another sixteenth is reserved for replication slots (`max_slot_wal_keep_size`), and 48 MiB as working space
  /// for the storage nodes. Space by which the server has extended a file does not count as free, even if the server
  /// has not written those pages yet.
  public var reserve = ByteCount.gibibytes(1)
  /// The limit on the local disk space for one instance's temporary files, or nil for half of the disk.
  ///
  /// Temporary files hold sorts, hash tables and decoded transactions that do not fit in memory, and are not on the
  /// volume. A statement fails with "No space left on device" if it exceeds the limit, or while free space is too low
  /// for tables to grow.
  public var temporaryLimit: ByteCount?
  /// The interval in milliseconds at which a reader advances its read point and drops unneeded pages from its overlay.
  ///
  /// The reader does so sooner if the overlay holds half of `overlayLimit`, or if more than 32 MiB of log records have
  /// been written since its read point. That amount is lower if the storage nodes have small logs.
  public var trimMilliseconds: UInt64 = 10_000
  /// The maximum time in milliseconds that a reader's read point may stay behind an active writer.
  ///
  /// A read point holds back garbage collection, so a reader whose replay stalls for this long restarts at a new one.
  public var readPointMillisecondsMax: UInt64 = 600_000
  /// The nice value of this process's session relative to those of the servers, from -20 to 19, or nil for no change.
  ///
  /// Linux gives each session, in the sense of `setsid`, an equal CPU share. Each server connection is a separate
  /// session, while the storage nodes, on which all connections depend, share the session of this process. A negative
  /// value has no effect without root privileges or `RLIMIT_NICE`. The value applies to everything in the session,
  /// including the shell that started this process.
  ///
  /// With a negative value, Linux can delay threads for up to a second if other programs are busy in the same session.
  /// Such a delay can make a server's health check time out, so after such a timeout the value is 0 for ten minutes.
  public var sessionNice: Int? = -5
  /// The account that runs the servers if this process runs as root, because PostgreSQL refuses to run as root.
  ///
  /// Unless you assign this property, each cluster's servers run under a numeric user ID of their own, which isolates
  /// them from all other servers on the machine, and the default account, `postgres`, only runs `initdb`. Clusters to
  /// which you assign the same account are not isolated from each other. The account needs a private group, because
  /// that group can read the servers' keys.
  public var serviceUser = "postgres" { didSet { hasServiceUser = true } }
  /// Whether `serviceUser` was assigned.
  package private(set) var hasServiceUser = false
  /// Returns whether the cluster is part of a blue/green deployment.
  ///
  /// If it is not, a new writer drops any replication slots and other objects that a deployment has left in its data.
  package var isInDeployment: @Sendable () -> Bool = { false }
  /// Whether a new database gets the locale en_US.UTF-8 instead of C.UTF-8, unless a parameter names its locale.
  package var sortsAsAurora = false
  /// Returns this machine's version of en_US.UTF-8, or nil if it lacks that locale; blocks.
  var collationVersion: @Sendable () throws -> String? = { try Collation.installedVersion() }
  /// The time without progress after which a writer that is shutting down is killed.
  ///
  /// A shutdown that makes progress may take any time. If the shutdown is for the pause of an idle serverless cluster,
  /// the timeout applies only while a client or a management operation is waiting for the instance.
  public var stopTimeout = Duration.seconds(60)
  /// The major version with which a new database is created, or nil for the newest one that is installed.
  public var majorVersion: Int?
  /// The directories that are searched for a PostgreSQL installation.
  public var places = PostgreSQLInstallation.places
  /// The time in milliseconds after which a starting server that makes no progress is terminated.
  ///
  /// While it makes progress, a writer may take any time, and a reader up to five times `startMilliseconds`. On Linux,
  /// the kernel reports whether the server is making progress. Other systems rely on the messages that PostgreSQL 15 or
  /// later logs during recovery. With an older version on such a system, this is the timeout for the whole start.
  public var startMilliseconds: UInt64 = 60_000
  /// Called on the engine's threads with each line of each server's log, and must return promptly.
  ///
  /// The lines are also written to `DIRECTORY/CLUSTER/INSTANCE/log`.
  public var onLog: @Sendable (InstanceIdentifier, String) -> Void = { _, _ in }

  /// Creates the default options.
  public init() {}
}
