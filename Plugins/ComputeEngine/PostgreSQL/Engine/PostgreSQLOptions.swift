public import BorealisClusterModel
public import BorealisComputeEngine
public import BorealisCore
public import BorealisFileSystem

/// How PostgreSQL runs as a cluster's engine.
public struct PostgreSQLOptions: Sendable {
  /// Whether connections over the network are encrypted.
  public enum Encryption: Sendable {
    /// An authority and certificates are made for the cluster; from other machines nobody connects without.
    case ownAuthority
    /// Not at all: data is sent in the open, and whoever takes the address of a writer that is gone can ask its readers
    /// for their password.
    case none
  }
  /// The superuser's name.
  public var superuser = "postgres"
  /// Parameters of the servers, in place of the cluster's own: `["work_mem": "64MB"]`.
  ///
  /// Those without which acknowledged commits could be lost are refused.
  public var parameters: [String: String] = [:]
  /// Where instances listen that `addresses` does not name: an address of this machine.
  ///
  /// Each gets a free port, and keeps it over restarts.
  public var host = "127.0.0.1"
  /// Whether each instance gets an address of its own in 127.0.0.0/8, with the port 5432.
  ///
  /// Then its name is all that clients need (`NameServer`). Linux has these addresses; where they cannot be had, `host`
  /// is used.
  public var hasAddressForEach = false
  /// Where certain instances listen.
  public var addresses: [InstanceIdentifier: EngineAddress] = [:]
  /// How connections over the network are secured.
  public var encryption = Encryption.ownAuthority
  /// Whether clients on this machine have to encrypt, too.
  ///
  /// To be set where a relay, such as `EndpointRouter` with a route on an address of the network, brings clients of
  /// other machines: the server takes them for this machine's.
  public var encryptsLocally = false
  /// The domain under which `NameServer` answers for the cluster: certificates have the names of the endpoints there,
  /// and the instance's own.
  public var domain = "cluster.local"
  /// More names and addresses that clients may call every instance by: those of the machine on which a relay listens.
  public var serverNames: [String] = []
  /// The most memory that the private changes of one reader may take; a reader that needs more is started again at a
  /// fresh read point.
  public var overlayLimit = ByteCount.gibibytes(1)
  /// The room that the storage nodes' disks have for the database, copies already divided by; must not block.
  ///
  /// What `df` shows on the mount, and what `reserve` is compared with. Nil: not known, and there is always some. Then
  /// nobody is told "No space left on device", and once the disks are full all commits wait. So give it where nodes
  /// keep their data in files, as `borealis up` does: for six copies on one disk, a sixth of what that disk has.
  public var freeSpace: (@Sendable () -> MountCapacity)?
  /// The former name of `freeSpace`.
  @available(*, deprecated, renamed: "freeSpace")
  public var room: (@Sendable () -> MountCapacity)? {
    get { freeSpace }
    set { freeSpace = newValue }
  }
  /// Of `freeSpace`, what tables and indexes leave for the log: where less is free, who makes a table grow gets PostgreSQL's
  /// error "No space left on device", while commits, checkpoints and what makes room go on.
  ///
  /// At most a sixteenth of all the room: `max_wal_size` and `wal_keep_size` are set so that they fit into it. Another
  /// sixteenth is left for what replication slots keep (`max_slot_wal_keep_size`), and 48 MiB for the storage nodes'
  /// own work. Room that tables were granted and have not filled yet does not count as free.
  public var reserve = ByteCount.gibibytes(1)
  /// The most bytes that the temporary files of one instance may take of its machine's disk; nil: half of it.
  ///
  /// Those are what a server has no memory for: sorts, hash tables, long transactions that a replication slot decodes.
  /// They are not on the volume. Beyond it, and while tables may not grow for want of room, the statement fails with
  /// "No space left on device".
  public var temporaryLimit: ByteCount?
  /// How often a reader's view is moved to a newer read point and its overlay trimmed, in milliseconds; more often when
  /// the overlay is half full, or much was written since.
  public var trimMilliseconds: UInt64 = 10_000
  /// The longest that a reader's view may stay behind a writer that goes on, in milliseconds.
  ///
  /// Its read point holds back storage's garbage collection. A reader whose replay stands still for so long is started
  /// again at a fresh one.
  public var readPointMillisecondsMax: UInt64 = 600_000
  /// The nice value of this process's session beside those of the servers, -20 to 19; nil leaves it as it is.
  ///
  /// Linux gives each session the same share of the processors, and each connection of a server is a session of its
  /// own; storage, which all of them wait for, is in this one. Below 0 only root, or who has `RLIMIT_NICE`, may go;
  /// else this has no effect. It counts for all that runs in the session, as the shell that started this process; so it
  /// is given back for ten minutes when a server gives no answer.
  public var sessionNice: Int? = -5
  /// As whom servers run where this process is root's: PostgreSQL refuses to run as root.
  ///
  /// Its group has to be its own: that may read the servers' keys.
  public var serviceUser = "postgres"
  /// Directories in which a server is looked for.
  public var places = PostgreSQLInstallation.places
  /// The longest that a server which starts may do nothing before it is ended, in milliseconds.
  ///
  /// One that goes on, however slowly, is waited for: a writer without a limit, a reader up to five times as long.
  /// Linux tells whether it does; elsewhere the log of a recovery says so from PostgreSQL 15 on, and else this is the
  /// limit of the whole start.
  public var startMilliseconds: UInt64 = 60_000
  /// Called with every line of every server's log, on threads of the engine; must not block for long.
  ///
  /// The lines are in a file for each instance besides, `DIRECTORY/CLUSTER/INSTANCE/log`.
  public var onLog: @Sendable (InstanceIdentifier, String) -> Void = { _, _ in }

  /// The defaults.
  public init() {}
}
