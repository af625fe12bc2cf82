#if MySQL
  public import BorealisClusterModel
  import BorealisComputeEngine
  public import BorealisCore
  import BorealisDatabaseServer
  public import BorealisFileSystem

  /// The options of the MySQL engine.
  public struct MySQLOptions: Sendable {
    /// Whether the servers are MySQL or MariaDB.
    public var flavor: MySQLFlavor
    /// The name of the master user, who has the privileges of Aurora's master user and no `SUPER`.
    public var superuser = "admin"
    /// The database that is created in a new cluster, and that is the default for connections from this process.
    public var database = "main"
    /// System variables that override the cluster's defaults, such as `["long_query_time": "1"]`.
    ///
    /// Those that could lose acknowledged commits or break readers are refused.
    public var parameters: [String: String] = [:]
    /// The local address on which instances listen; each gets a free port and keeps it across restarts.
    public var host = "127.0.0.1"
    /// The range from which the instances' ports are chosen, so that a firewall rule can cover them; nil allows any
    /// port.
    ///
    /// A reader needs a second port while its server is being replaced (see `viewLimit`), because both servers run
    /// then.
    public var ports: ClosedRange<UInt16>?
    /// Whether each instance gets its own address in 127.0.0.0/8, with port 3306.
    public var hasAddressForEach = false
    /// Whether clients must use TLS even if `host` is a loopback address; on any other address they always must.
    public var encryptsLocally = false
    /// The DNS domain that `NameServer` serves for the cluster, whose names the certificates include.
    public var domain = "cluster.local"
    /// Additional names and addresses for every instance's certificate.
    public var serverNames: [String] = []
    /// The size of a reader's overlay at which its server is replaced by one on a new view.
    ///
    /// If it is nil, the limit is a quarter of the database and at least 1 GiB. The limit never exceeds the larger of
    /// 128 MiB and an eighth of the free space on the local disk.
    public var viewLimit: ByteCount?
    /// The time for which a replaced server of a reader goes on serving the connections that it has.
    public var retirementTimeout = Duration.seconds(300)
    /// Returns the total and the free space of the storage nodes' disks, divided by the number of copies; must not
    /// block.
    ///
    /// When little space is free, statements that grow a table fail with "The table is full". If this property is nil,
    /// the cluster measures the disks of storage in files or on other machines. With other storage, all commits then
    /// wait once it is full.
    public var freeSpace: (@Sendable () -> MountCapacity)?
    /// The part of `freeSpace` that is reserved for the server's logs, up to one sixteenth of the disks' capacity.
    public var reserve = ByteCount.gibibytes(1)
    /// The account that runs the servers if this process runs as root.
    ///
    /// The value is used only if you assign it. Otherwise, each cluster's servers run under a numeric user ID of their
    /// own.
    public var serviceUser = "nobody" { didSet { hasServiceUser = true } }
    package private(set) var hasServiceUser = false
    /// The time without progress after which a server that is starting or shutting down is killed.
    public var progressTimeout = Duration.seconds(60)
    /// The directories that are searched for the server program.
    public var places = MySQLInstallation.places
    /// Called on the engine's threads with each line of each server's error log, and must return promptly.
    ///
    /// The lines are also written to `CLUSTER/INSTANCE/log` in the engine's directory.
    public var onLog: @Sendable (InstanceIdentifier, String) -> Void = { _, _ in }
    /// Values that override `ServerSettings.fixed`, so that tests can show what fails without those settings.
    var overrides: [String: String] = [:]

    /// Creates the default options for a family of servers.
    public init(flavor: MySQLFlavor = .mysql) { self.flavor = flavor }

    var progressMilliseconds: UInt64 { UInt64(max(0, progressTimeout / .milliseconds(1))) }
  }

  extension MySQLOptions: ServerOptions {
    package var standardPort: UInt16 { 3306 }
    /// No instance can be configured with a single fixed address, because a reader runs two servers while its server is
    /// being replaced.
    package var addresses: [InstanceIdentifier: EngineAddress] { [:] }
  }
#endif
