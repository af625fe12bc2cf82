import BorealisClusterModel
import BorealisCore
import BorealisKeepalive

/// A parameter of a server, with the reason for its value.
struct ServerParameter: Equatable, Sendable {
  /// Where a parameter is set, which determines what can override it.
  enum Place: Sendable {
    /// The parameter is in `postgresql.conf`, and `ALTER SYSTEM`, roles and databases can override it.
    case file
    /// The parameter is on the command line, which overrides `ALTER SYSTEM`, because the cluster depends on its value.
    ///
    /// A session, a role or a database can still override it if the parameter's context allows that.
    case commandLine
  }
  let name: String
  let value: String
  let reason: String
  var place = Place.file
}

/// The inputs from which a server's parameters are derived.
struct ServerSettings: Sendable {
  /// The major version.
  var version: Int
  /// The maximum capacity of the instance.
  var capacity: InstanceCapacity
  /// Whether the server's writes are discarded when it exits.
  var isTransient = false
  /// The disk capacity for one copy of the volume, or nil if it is unknown and assumed to be sufficient.
  var diskCapacity: ByteCount?
  /// Whether the database may have in-place tablespaces, which are stored inside the data directory.
  var mayHaveOwnTablespaces = false
  /// The minimum parameter values for a reader's server, from the writer's control file.
  var minima: [String: Int] = [:]
  /// The adopted limits, to which the cluster's own values are raised.
  var adoptedLimits: [String: Int] = [:]
  /// The interval at which a recovering server logs its progress.
  var progressMilliseconds = 10_000
  /// The minimum capacity of the instance, or nil if its size is fixed.
  var least: InstanceCapacity?
  /// The bytes of `shared_buffers` that were granted from a memory budget shared with other servers, or nil without
  /// such a budget.
  var grantedBuffers: UInt64?
  /// Whether the number of parallel workers follows the processors of the instance.
  var hasParallelQuery = false
  /// The parameter with which the server finds the extension `aws_ml`, if the cluster has machine learning models.
  var extensionPath: ServerParameter?

  var bounds: ClosedRange<InstanceCapacity> { (least ?? capacity)...capacity }
  var sharedMebibytes: Int { grantedBuffers.map { Int($0 >> 20) } ?? bounds.sharedMebibytes }
}

extension ClosedRange<InstanceCapacity> {
  /// The size of `shared_buffers` in MiB, before any memory budget is applied.
  ///
  /// The size cannot change while a server runs, so it depends on the minimum capacity. It is a quarter of that memory,
  /// and at least 16 MiB. For an instance that scales, that quarter is clamped to the range from 128 MiB to 1 GiB.
  var sharedMebibytes: Int {
    let quarter = Int(clamping: lowerBound.memory.value >> 22)
    return lowerBound == upperBound ? Swift.max(16, quarter) : Swift.min(1024, Swift.max(128, quarter))
  }
}

extension ServerParameter {
  /// The connection slots that are reserved for the cluster's own connections, such as those of health checks.
  static let reservedConnections = 5

  /// The size of the lock table with PostgreSQL's defaults of 64 locks for each of 100 connections.
  private static let stockLocks = 6400

  /// The parameters that every server of a cluster gets, in the order in which they are written.
  static func table(_ settings: ServerSettings) -> [ServerParameter] {
    let all: [ServerParameter] =
      durability(settings) + damage + volume + log(settings) + tablespaces(settings) + replication + streaming(settings)
      + memory(settings) + features(settings) + operation(settings) + access(settings) + keepalives + language
    return (all + origins(settings)).map { own in
      guard let limit = settings.adoptedLimits[own.name], Int(own.value) ?? .max < limit else { return own }
      return ServerParameter(name: own.name, value: "\(limit)", reason: AdoptedParameters.reason, place: own.place)
    }
  }

  /// Returns the limit of the replication origins, for the versions in which it is not that of the slots.
  private static func origins(_ settings: ServerSettings) -> [ServerParameter] {
    guard settings.version >= 18 else { return [] }
    let name: String = DataRequirements.originLimit(version: settings.version)
    return [ServerParameter(name: name, value: "10", reason: "the PostgreSQL default")]
  }
  private static func features(_ settings: ServerSettings) -> [ServerParameter] {
    let path = [settings.extensionPath].compactMap(\.self)
    guard settings.hasParallelQuery else {
      return [ServerParameter(name: "max_worker_processes", value: "8", reason: "the PostgreSQL default")] + path
    }
    // A query needs one worker fewer than there are processors, because its leader process also does work.
    let processors = Int(settings.capacity.processors.rounded(.up))
    let values = [
      ("max_worker_processes", processors + 8), ("max_parallel_workers", processors),
      ("max_parallel_workers_per_gather", processors - 1), ("max_parallel_maintenance_workers", processors - 1),
    ]
    return values.map { ServerParameter(name: $0, value: "\($1)", reason: "follows the instance's processors") } + path
  }

  static let noPageImages: ServerParameter = ServerParameter(
    name: "full_page_writes", value: "off",
    reason: "the volume applies each page write atomically, so torn pages cannot occur")
  static let pageImages: ServerParameter = ServerParameter(
    name: "full_page_writes", value: "on", reason: "the WAL is replayed outside the cluster, where a page can be torn")

  private static func durability(_ settings: ServerSettings) -> [ServerParameter] {
    // Unless `fsync` is off, version 13 syncs every file of the database individually before WAL replay. A server whose
    // writes are discarded needs no durability, so it turns `fsync` off to start sooner.
    let syncs = settings.version >= 14 || !settings.isTransient
    var all = [
      ServerParameter(
        name: "fsync", value: syncs ? "on" : "off",
        reason: syncs
          ? "a commit is acknowledged only after a write quorum has stored it"
          : "this server's writes are discarded when it stops",
        place: .commandLine),
      ServerParameter(
        name: "synchronous_commit", value: "on",
        reason: "commits wait for the write quorum; a session or role may still choose a weaker setting",
        place: .commandLine),
      ServerParameter(
        name: "wal_sync_method", value: "fdatasync",
        reason: "one flush covers all pending writes, whereas the O_SYNC methods flush on every write",
        place: .commandLine),
      noPageImages,
      ServerParameter(
        name: "restart_after_crash", value: "off",
        reason: "the cluster handles restarts and failover, because the server may have been fenced",
        place: .commandLine),
    ]
    if settings.version >= 14 {
      all.append(
        ServerParameter(
          name: "recovery_init_sync_method", value: "syncfs",
          reason:
            "after a crash the volume holds a durable prefix of the writes, so files need no individual fsync"
        ))
    }
    return all
  }

  /// The parameters that prevent corrupt data from being served or replayed.
  private static let damage = [
    ServerParameter(
      name: "data_sync_retry", value: "off",
      reason: "a failed write must not be treated as durable; the server exits, and its successor recovers",
      place: .commandLine),
    ServerParameter(
      name: "zero_damaged_pages", value: "off", reason: "damaged rows would otherwise be discarded silently",
      place: .commandLine),
    ServerParameter(
      name: "ignore_checksum_failure", value: "off", reason: "corrupt pages would otherwise be returned as valid data",
      place: .commandLine),
    ServerParameter(
      name: "ignore_invalid_pages", value: "off", reason: "invalid pages would otherwise be ignored during WAL replay",
      place: .commandLine),
    ServerParameter(
      name: "allow_system_table_mods", value: "off",
      reason: "the system catalogs could otherwise be corrupted for every instance",
      place: .commandLine),
  ]

  private static let volume = [
    ServerParameter(
      name: "wal_init_zero", value: "off",
      reason:
        "the volume does not preallocate blocks, so zero-filling would add replication traffic and reserve nothing",
      place: .commandLine),
    ServerParameter(
      name: "wal_recycle", value: "off",
      reason: "new files are cheap on the volume, whereas each page of a recycled file costs a read and a comparison"),
    ServerParameter(
      name: "checkpoint_timeout", value: "30s",
      reason: "checkpoints are cheap without full-page images, and frequent ones shorten WAL replay at failover"),
    ServerParameter(
      name: "checkpoint_completion_target", value: "0.3",
      reason: "spreads a checkpoint over 9 s, which limits both commit latency and WAL replay at failover"),
    ServerParameter(
      name: "maintenance_io_concurrency", value: "32",
      reason: "recovery prefetches pages, which the storage nodes read concurrently"),
    ServerParameter(
      name: "min_wal_size", value: "80MB", reason: "WAL files are not recycled, so none are kept for reuse"),
    ServerParameter(
      name: "checkpoint_flush_after", value: "0",
      reason: "written pages are already being sent to the volume, so there is no kernel cache to flush"),
    ServerParameter(name: "bgwriter_flush_after", value: "0", reason: "see checkpoint_flush_after"),
    ServerParameter(name: "backend_flush_after", value: "0", reason: "see checkpoint_flush_after"),
  ]

  /// Returns the WAL limits, which depend on the disk capacity because a full disk would block every commit.
  private static func log(_ settings: ServerSettings) -> [ServerParameter] {
    let limits = WALLimits(settings.diskCapacity)
    return [
      ServerParameter(
        name: "max_wal_size", value: limits.checkpoints,
        reason: "limits WAL replay at failover under any load, and fits in the disk space reserved for the WAL",
        place: .commandLine),
      ServerParameter(
        name: "wal_keep_size", value: limits.readers,
        reason: "how far a reader may lag before it must restart at a new read point", place: .commandLine),
      ServerParameter(
        name: "max_slot_wal_keep_size", value: limits.slots,
        reason: "an inactive replication slot must not fill the disks; a slot that lags further is invalidated",
        place: .commandLine),
    ]
  }
  private static func tablespaces(_ settings: ServerSettings) -> [ServerParameter] {
    guard settings.mayHaveOwnTablespaces else { return [] }
    return [
      ServerParameter(
        name: "allow_in_place_tablespaces", value: "on",
        reason:
          "a tablespace inside the data directory is on the volume; without this setting a standby would exit on it",
        place: .commandLine)
    ]
  }

  private static let replication = [
    ServerParameter(name: "wal_level", value: "replica", reason: "readers replay the WAL", place: .commandLine),
    ServerParameter(name: "hot_standby", value: "on", reason: "readers serve queries", place: .commandLine),
    ServerParameter(
      name: "max_wal_senders", value: "32",
      reason: "allows two connections for each of 15 readers during restarts, plus backups", place: .commandLine),
    ServerParameter(
      name: "max_replication_slots", value: "16",
      reason: "for logical replication; readers use no slots, and restart at a new read point if they lag too far"),
    ServerParameter(
      name: "hot_standby_feedback", value: "on",
      reason: "vacuum on the writer keeps the rows that queries on readers need, so those queries are not cancelled"),
    ServerParameter(
      name: "wal_receiver_status_interval", value: "1s",
      reason: "the writer's information about its readers is at most one second old"),
    ServerParameter(
      name: "wal_retrieve_retry_interval", value: "100ms",
      reason: "a reader reconnects promptly when the writer returns"),
  ]

  /// Returns the parameters of a reader's replication, and overrides for those that could stop it.
  ///
  /// Without the overrides, readers would inherit a value that a user sets on the writer with `ALTER SYSTEM`, because
  /// that value is stored on the volume.
  private static func streaming(_ settings: ServerSettings) -> [ServerParameter] {
    let why = "a reader starts from a read point of the volume and streams from the writer from there"
    var all = [
      "primary_slot_name", "restore_command", "recovery_target", "recovery_target_name", "recovery_target_time",
      "recovery_target_xid", "recovery_target_lsn",
    ].map { ServerParameter(name: $0, value: "", reason: why, place: .commandLine) }
    // A writer keeps the default for its subscriptions, whose publisher can be silent for 30 s while it decodes.
    if settings.isTransient {
      all.append(
        ServerParameter(name: "wal_receiver_timeout", value: "10s", reason: "detects broken replication connections"))
    }
    if settings.version < 16 {
      all.append(
        ServerParameter(
          name: "promote_trigger_file", value: "", reason: "the cluster promotes instances", place: .commandLine))
    }
    all += [
      ServerParameter(name: "recovery_target_timeline", value: "latest", reason: why, place: .commandLine),
      ServerParameter(
        name: "recovery_min_apply_delay", value: "0", reason: "readers apply commits without delay",
        place: .commandLine),
      ServerParameter(
        name: "wal_receiver_create_temp_slot", value: "off",
        reason: "a slot would retain WAL indefinitely for an unresponsive reader", place: .commandLine),
    ]
    return all
  }

  private static func memory(_ settings: ServerSettings) -> [ServerParameter] {
    let mebibytes = Int(clamping: settings.capacity.memory.value >> 20)
    let connections = settings.bounds.connectionsMax + reservedConnections
    return [
      ServerParameter(
        name: "shared_buffers", value: "\(settings.sharedMebibytes)MB",
        reason: "one quarter of the minimum instance memory; the remainder is the volume's page cache"),
      ServerParameter(
        name: "effective_cache_size", value: "\(max(16, mebibytes / 4 * 3))MB",
        reason: "the size of the volume's page cache"),
      ServerParameter(
        name: "maintenance_work_mem", value: "\(min(2048, max(16, min(64, mebibytes / 4), mebibytes / 16)))MB",
        reason: "one sixteenth of the instance memory, but up to a quarter for the 64 MB of a parallel index build"),
      ServerParameter(
        name: "autovacuum_naptime", value: "15s",
        reason: "small, frequently updated tables are vacuumed and analyzed before they grow much"
      ),
      ServerParameter(
        name: "max_connections", value: "\(connections)",
        reason: "determined by the instance class, plus \(reservedConnections) for the cluster"),
      ServerParameter(
        name: "superuser_reserved_connections", value: "\(reservedConnections)",
        reason: "the cluster can still monitor and manage the server when clients use all other connections",
        place: .commandLine),
      ServerParameter(
        name: "dynamic_shared_memory_type", value: "posix",
        reason: "keeps shared segments in memory; the other types would be stored on the volume or leak after a crash",
        place: .commandLine),
      ServerParameter(
        name: "max_locks_per_transaction", value: "\(max(64, (stockLocks + connections - 1) / connections))",
        reason: "keeps the lock table large enough on every instance class, because pg_dump locks each table"),
      ServerParameter(
        name: "max_prepared_transactions", value: "0",
        reason: "the PostgreSQL default, which disables prepared transactions"),
    ]
  }

  private static func operation(_ settings: ServerSettings) -> [ServerParameter] {
    // Version 13 lacks this parameter, and detects a disconnected client only when the server next uses the connection.
    let checks = ServerParameter(
      name: "client_connection_check_interval", value: "1s",
      reason: "cancels a statement whose client has disconnected, which releases its locks")
    let progress = ServerParameter(
      name: "log_startup_progress_interval", value: "\(settings.progressMilliseconds)ms",
      reason: "lets the cluster distinguish a slow recovery from a stalled one", place: .commandLine)
    return operation + (settings.version >= 14 ? [checks] : []) + (settings.version >= 15 ? [progress] : [])
  }
  private static let operation = [
    ServerParameter(
      name: "logging_collector", value: "off", reason: "the cluster collects the server log", place: .commandLine),
    ServerParameter(name: "log_destination", value: "stderr", reason: "see logging_collector", place: .commandLine),
    ServerParameter(
      name: "log_line_prefix", value: "%m [%p] %b ",
      reason: "the cluster parses the server log; user names are omitted because they could forge log lines",
      place: .commandLine),
    ServerParameter(
      name: "log_checkpoints", value: "on",
      reason: "failover time depends on checkpoints, and the cluster tracks their progress in the log",
      place: .commandLine),
    ServerParameter(
      name: "log_replication_commands", value: "on", reason: "a base backup turns full_page_writes on",
      place: .commandLine),
    ServerParameter(
      name: "log_min_messages", value: "warning", reason: "the cluster parses messages below the level 'fatal'",
      place: .commandLine
    ),
    ServerParameter(
      name: "update_process_title", value: "on",
      reason: "lets the cluster distinguish a process that waits for a lock from an unresponsive one",
      place: .commandLine),
    ServerParameter(
      name: "track_activities", value: "on",
      reason: "a planned failover waits for the transactions that the server reports", place: .commandLine),
    ServerParameter(
      name: "huge_pages", value: "off",
      reason: "several servers may share a machine and must not compete for huge pages"),
  ]

  /// Returns overrides for the settings that could prevent internal or client connections.
  private static func access(_ settings: ServerSettings) -> [ServerParameter] {
    var all = [
      ServerParameter(
        name: "password_encryption", value: "scram-sha-256", reason: "the servers accept only SCRAM authentication",
        place: .commandLine),
      ServerParameter(
        name: "log_hostname", value: "off", reason: "each new connection would otherwise wait for a DNS lookup",
        place: .commandLine),
      ServerParameter(
        name: "pre_auth_delay", value: "0", reason: "each new connection would otherwise be delayed",
        place: .commandLine),
      ServerParameter(
        name: "unix_socket_group", value: "", reason: "only the owner may use the socket", place: .commandLine),
    ]
    if settings.version < 17 {
      all.append(
        ServerParameter(
          name: "db_user_namespace", value: "off", reason: "roles could otherwise not log in under their own names",
          place: .commandLine))
    }
    return all
  }

  private static let keepalives: [ServerParameter] = [
    ("tcp_keepalives_idle", Keepalive.standard.idle), ("tcp_keepalives_interval", Keepalive.standard.interval),
    ("tcp_keepalives_count", Keepalive.standard.count),
  ].map { ServerParameter(name: $0, value: "\($1)", reason: "a vanished client releases its locks, as on RDS") }

  private static let language = [
    ServerParameter(
      name: "lc_messages", value: "C", reason: "the cluster parses the server log", place: .commandLine),
    ServerParameter(name: "timezone", value: "UTC", reason: "instances report the same times on every machine"),
    ServerParameter(name: "log_timezone", value: "UTC", reason: "see timezone"),
    ServerParameter(
      name: "default_text_search_config", value: "pg_catalog.english", reason: "the usual choice of initdb"),
  ]
}
