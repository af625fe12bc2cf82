import BorealisClusterModel
import BorealisCore

/// A parameter of a server, with the reason for its value.
struct ServerParameter: Sendable {
  /// Where it is set.
  enum Place: Sendable {
    /// In the server's file; `ALTER SYSTEM`, roles and databases may set it otherwise.
    case file
    /// On the command line, above everything that SQL can set for the whole server: what the cluster promises or relies
    /// on.
    ///
    /// A session, a role or a database may still have another value, where PostgreSQL lets them choose.
    case commandLine
  }
  let name: String
  let value: String
  let reason: String
  var place = Place.file
}

/// What the parameters of a server depend on.
struct ServerSettings: Sendable {
  /// The major version.
  var version: Int
  /// The most that the instance may use.
  var capacity: InstanceCapacity
  /// Whether what it writes is thrown away when it ends.
  var isTransient = false
  /// What one copy of the volume may take on the disks; nil: not known, and there is enough.
  var room: ByteCount?
  /// Whether it may find tablespaces within the data directory.
  var mayHaveOwnTablespaces = false
  /// The least that a standby must have, by parameter: what the writer had, by its control file.
  var minima: [String: Int] = [:]
  /// How often a server that recovers says in its log how far it is, in milliseconds.
  var progressMilliseconds = 10_000
  /// The least that the instance may have; nil: it has one size.
  var least: InstanceCapacity?

  var bounds: ClosedRange<InstanceCapacity> { (least ?? capacity)...capacity }
}

extension ClosedRange<InstanceCapacity> {
  /// MiB of `shared_buffers`, which cannot change while a server runs: a quarter of the least size, and 128 MiB to 1
  /// GiB where the size changes.
  var sharedMebibytes: Int {
    let quarter = Int(clamping: lowerBound.memory.value >> 22)
    return lowerBound == upperBound ? Swift.max(16, quarter) : Swift.min(1024, Swift.max(128, quarter))
  }
}

extension ServerParameter {
  /// Connections that only the cluster itself may use: health checks, standbys that ask for the writer's position,
  /// repairs.
  static let reservedConnections = 5

  /// Locks that a server has with PostgreSQL's own defaults: 64 for each of 100 connections.
  private static let stockLocks = 6400

  /// The parameters that every server of a cluster gets, in the order of the file.
  static func table(_ settings: ServerSettings) -> [ServerParameter] {
    durability(settings) + damage + volume + log(settings) + tablespaces(settings) + replication + streaming(settings)
      + memory(settings) + operation(settings) + access(settings) + language
  }

  private static func durability(_ settings: ServerSettings) -> [ServerParameter] {
    // Before it replays, version 13 syncs every file of the database, one by one, and cannot be told to do otherwise.
    let syncs = settings.version >= 14 || !settings.isTransient
    var all = [
      ServerParameter(
        name: "fsync", value: syncs ? "on" : "off",
        reason: syncs
          ? "a commit is acknowledged when the volume has it on a write quorum"
          : "what it writes is thrown away when it ends",
        place: .commandLine),
      ServerParameter(
        name: "synchronous_commit", value: "on", reason: "as fsync; a session or role may still choose less for itself",
        place: .commandLine),
      ServerParameter(
        name: "wal_sync_method", value: "fdatasync",
        reason: "one flush for all that is waiting; the O_SYNC kinds flush with every write", place: .commandLine),
      ServerParameter(
        name: "full_page_writes", value: "off",
        reason: "a page arrives at the volume whole and is applied whole: none is ever torn"),
      ServerParameter(
        name: "restart_after_crash", value: "off",
        reason: "whether and where the server goes on is the cluster's decision: it may have been fenced",
        place: .commandLine),
    ]
    if settings.version >= 14 {
      all.append(
        ServerParameter(
          name: "recovery_init_sync_method", value: "syncfs",
          reason:
            "after a crash the volume holds a durable prefix of what was written: there is nothing to sync file by file"
        ))
    }
    return all
  }

  /// What keeps damage from being served, or replayed, as data.
  private static let damage = [
    ServerParameter(
      name: "data_sync_retry", value: "off",
      reason: "a write that has failed once must not be taken for durable: the server ends, and the next one recovers",
      place: .commandLine),
    ServerParameter(
      name: "zero_damaged_pages", value: "off", reason: "damaged rows would vanish without a word", place: .commandLine),
    ServerParameter(
      name: "ignore_checksum_failure", value: "off", reason: "damage would be served as data", place: .commandLine),
    ServerParameter(
      name: "ignore_invalid_pages", value: "off", reason: "damage would be replayed as data", place: .commandLine),
    ServerParameter(
      name: "allow_system_table_mods", value: "off", reason: "the catalog could be broken for every instance",
      place: .commandLine),
  ]

  private static let volume = [
    ServerParameter(
      name: "wal_init_zero", value: "off",
      reason: "the volume keeps no blocks for a file: zeros would be written, sent six times, and reserve nothing",
      place: .commandLine),
    ServerParameter(
      name: "wal_recycle", value: "off",
      reason: "a new file costs nothing on the volume; a recycled one has old pages, which cost a read and a diff each"),
    ServerParameter(
      name: "checkpoint_timeout", value: "30s",
      reason: "checkpoints are cheap without full-page images, and a failover replays what came after the last one"),
    ServerParameter(
      name: "checkpoint_completion_target", value: "0.3",
      reason: "spread, so that commits do not feel them, but done in 9 s: until then, a failover replays more"),
    ServerParameter(
      name: "maintenance_io_concurrency", value: "32",
      reason: "pages that a recovery asks for ahead of their use: storage nodes read many at once"),
    ServerParameter(name: "min_wal_size", value: "80MB", reason: "nothing is recycled, so nothing is kept for it"),
    ServerParameter(
      name: "checkpoint_flush_after", value: "0",
      reason: "written pages are on their way to the volume already: no cache of the kernel has to be emptied"),
    ServerParameter(name: "bgwriter_flush_after", value: "0", reason: "as checkpoint_flush_after"),
    ServerParameter(name: "backend_flush_after", value: "0", reason: "as checkpoint_flush_after"),
  ]

  /// How much log there may be: with a full disk every commit would wait, so what keeps log is bounded by the room.
  private static func log(_ settings: ServerSettings) -> [ServerParameter] {
    let room = LogRoom(settings.room)
    return [
      ServerParameter(
        name: "max_wal_size", value: room.checkpoints,
        reason: "the most that a failover has to replay, whatever the load, and what disks keep free for the log",
        place: .commandLine),
      ServerParameter(
        name: "wal_keep_size", value: room.readers,
        reason: "what a reader may miss before it has to begin at a fresh read point", place: .commandLine),
      ServerParameter(
        name: "max_slot_wal_keep_size", value: room.slots,
        reason: "a replication slot that nobody reads must not fill the disks; one that is further behind is lost",
        place: .commandLine),
    ]
  }
  private static func tablespaces(_ settings: ServerSettings) -> [ServerParameter] {
    guard settings.mayHaveOwnTablespaces else { return [] }
    return [
      ServerParameter(
        name: "allow_in_place_tablespaces", value: "on",
        reason: "a tablespace within the data directory is on the volume; a standby that finds one would end otherwise",
        place: .commandLine)
    ]
  }

  private static let replication = [
    ServerParameter(name: "wal_level", value: "replica", reason: "readers replay it", place: .commandLine),
    ServerParameter(name: "hot_standby", value: "on", reason: "readers answer queries", place: .commandLine),
    ServerParameter(
      name: "max_wal_senders", value: "32",
      reason: "fifteen readers, each twice while it comes back, and room for backups", place: .commandLine),
    ServerParameter(
      name: "max_replication_slots", value: "16",
      reason: "for logical replication; readers need none: one that fell too far behind begins at a fresh read point"),
    ServerParameter(
      name: "hot_standby_feedback", value: "on",
      reason: "queries of readers are not cancelled by vacuum on the writer, which keeps the rows for them instead"),
    ServerParameter(
      name: "wal_receiver_status_interval", value: "1s",
      reason: "the writer's view of its readers is a second old at most"),
    ServerParameter(
      name: "wal_retrieve_retry_interval", value: "100ms", reason: "a reader finds a writer that comes back at once"),
    ServerParameter(name: "wal_receiver_timeout", value: "10s", reason: "a connection that died is noticed"),
    ServerParameter(name: "wal_sender_timeout", value: "10s", reason: "as wal_receiver_timeout"),
  ]

  /// What would keep readers from following their writer: it is in their files, too, since those are the volume's.
  private static func streaming(_ settings: ServerSettings) -> [ServerParameter] {
    let why = "a reader begins at a read point of the volume, and follows its writer from there"
    var all = [
      "primary_slot_name", "restore_command", "recovery_target", "recovery_target_name", "recovery_target_time",
      "recovery_target_xid", "recovery_target_lsn",
    ].map { ServerParameter(name: $0, value: "", reason: why, place: .commandLine) }
    if settings.version < 16 {
      all.append(
        ServerParameter(
          name: "promote_trigger_file", value: "", reason: "the cluster promotes instances", place: .commandLine))
    }
    all += [
      ServerParameter(name: "recovery_target_timeline", value: "latest", reason: why, place: .commandLine),
      ServerParameter(
        name: "recovery_min_apply_delay", value: "0", reason: "a reader shows what was committed a moment later",
        place: .commandLine),
      ServerParameter(
        name: "wal_receiver_create_temp_slot", value: "off",
        reason: "a slot would keep log without a limit for a reader that hangs", place: .commandLine),
    ]
    return all
  }

  private static func memory(_ settings: ServerSettings) -> [ServerParameter] {
    let mebibytes = Int(clamping: settings.capacity.memory.value >> 20)
    let connections = settings.bounds.connectionsMax + reservedConnections
    return [
      ServerParameter(
        name: "shared_buffers", value: "\(settings.bounds.sharedMebibytes)MB",
        reason: "a quarter of the least memory: three quarters are the cache of the volume"),
      ServerParameter(
        name: "effective_cache_size", value: "\(max(16, mebibytes / 4 * 3))MB",
        reason: "what the volume's cache holds for it"),
      ServerParameter(
        name: "maintenance_work_mem", value: "\(min(2048, max(16, mebibytes / 16)))MB",
        reason: "vacuum and index builds: a sixteenth of the memory"),
      ServerParameter(
        name: "autovacuum_naptime", value: "15s",
        reason: "small tables that change all the time are cleaned, and read by index, before they grow much"
      ),
      ServerParameter(
        name: "max_connections", value: "\(connections)",
        reason: "by the instance's class, and \(reservedConnections) for the cluster"),
      ServerParameter(
        name: "superuser_reserved_connections", value: "\(reservedConnections)",
        reason: "the cluster can look and act when clients have all others", place: .commandLine),
      ServerParameter(
        name: "dynamic_shared_memory_type", value: "posix",
        reason: "what processes share is in memory: the other kinds would be on the volume, or left behind",
        place: .commandLine),
      ServerParameter(name: "max_worker_processes", value: "8", reason: "the default"),
      ServerParameter(
        name: "max_locks_per_transaction", value: "\(max(64, (stockLocks + connections - 1) / connections))",
        reason: "as many locks in all as any server has, whatever the class: pg_dump takes one for each table"),
      ServerParameter(name: "max_prepared_transactions", value: "0", reason: "the default: none"),
    ]
  }

  private static func operation(_ settings: ServerSettings) -> [ServerParameter] {
    // Version 13 notices when it has something to send.
    let checks = ServerParameter(
      name: "client_connection_check_interval", value: "1s",
      reason: "a statement whose client is gone ends, and with it the locks that it holds")
    let progress = ServerParameter(
      name: "log_startup_progress_interval", value: "\(settings.progressMilliseconds)ms",
      reason: "a recovery that goes on is told from one that hangs", place: .commandLine)
    return operation + (settings.version >= 14 ? [checks] : []) + (settings.version >= 15 ? [progress] : [])
  }
  private static let operation = [
    ServerParameter(
      name: "logging_collector", value: "off", reason: "the cluster keeps the log", place: .commandLine),
    ServerParameter(name: "log_destination", value: "stderr", reason: "as logging_collector", place: .commandLine),
    ServerParameter(
      name: "log_line_prefix", value: "%m [%p] %b ",
      reason: "when, and which process; names of users could hold a whole line, and the cluster reads some",
      place: .commandLine),
    ServerParameter(
      name: "log_checkpoints", value: "on",
      reason: "a failover's time depends on them, and the cluster reads how far it is",
      place: .commandLine),
    ServerParameter(
      name: "log_min_messages", value: "warning", reason: "the cluster reads what is below 'fatal'", place: .commandLine
    ),
    ServerParameter(
      name: "update_process_title", value: "on", reason: "it tells who waits for a lock from who hangs",
      place: .commandLine),
    ServerParameter(
      name: "track_activities", value: "on",
      reason: "a planned failover waits for the transactions that the server knows of", place: .commandLine),
    ServerParameter(
      name: "huge_pages", value: "off", reason: "several servers share a machine, and none takes them from another"),
  ]

  /// What would keep the cluster, or everybody, from connecting.
  private static func access(_ settings: ServerSettings) -> [ServerParameter] {
    var all = [
      ServerParameter(
        name: "password_encryption", value: "scram-sha-256", reason: "servers take no other kind", place: .commandLine),
      ServerParameter(
        name: "log_hostname", value: "off", reason: "each new connection would wait for a name server",
        place: .commandLine),
      ServerParameter(
        name: "pre_auth_delay", value: "0", reason: "each new connection would wait for it", place: .commandLine),
      ServerParameter(
        name: "unix_socket_group", value: "", reason: "the socket is for its owner alone", place: .commandLine),
    ]
    if settings.version < 17 {
      all.append(
        ServerParameter(
          name: "db_user_namespace", value: "off", reason: "no role could log in under its name", place: .commandLine))
    }
    return all
  }

  private static let language = [
    ServerParameter(
      name: "lc_messages", value: "C", reason: "the cluster reads some lines of the log", place: .commandLine),
    ServerParameter(name: "timezone", value: "UTC", reason: "instances run on any machine and show the same times"),
    ServerParameter(name: "log_timezone", value: "UTC", reason: "as timezone"),
    ServerParameter(
      name: "default_text_search_config", value: "pg_catalog.english", reason: "what initdb chooses for most people"),
  ]
}
