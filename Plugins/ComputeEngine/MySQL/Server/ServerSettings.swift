#if MySQL
  import BorealisClusterModel
  import BorealisCore
  import BorealisDatabaseServer
  import BorealisSystem

  /// The system variables of a server; Plugins/ComputeEngine/MySQL.md gives the reasons for them.
  struct ServerSettings: Sendable {
    let flavor: MySQLFlavor
    let isReader: Bool
    let bounds: ClosedRange<InstanceCapacity>

    /// The values that are passed on the command line, where they override everything else.
    var fixed: [String: String] {
      // MySQL syncs only the binary log, which on the volume also makes all earlier writes durable. MariaDB does not
      // recover a prepared XA transaction from the binary log, so its writer must flush InnoDB's redo log at every
      // commit.
      let redoFlush = isReader ? "0" : flavor == .mariadb ? "1" : "2"
      var all = [
        "sync_binlog": isReader ? "0" : "1", "innodb_flush_log_at_trx_commit": redoFlush,
        "innodb_doublewrite": "OFF", "innodb_flush_method": "O_DIRECT_NO_FSYNC", "innodb_use_native_aio": "OFF",
        "log_bin": "binlog", "binlog_format": "ROW", "max_binlog_size": "32M", "binlog_expire_logs_seconds": "0",
        "skip_name_resolve": "ON", "host_cache_size": "0", "log_output": "FILE", "general_log": "OFF",
        "read_only": isReader ? "ON" : "OFF",
      ]
      let own =
        flavor == .mysql
        ? [
          "gtid_mode": "ON", "enforce_gtid_consistency": "ON", "binlog_error_action": "ABORT_SERVER",
          "persisted_globals_load": "OFF", "disabled_storage_engines": "MyISAM,MRG_MYISAM,MEMORY,ARCHIVE,CSV",
          "partial_revokes": "ON", "loose_mysqlx": "OFF", "auto_generate_certs": "OFF", "secure_file_priv": "NULL",
          "innodb_use_fdatasync": "ON", "innodb_extend_and_initialize": "OFF", "innodb_buffer_pool_instances": "1",
          "innodb_buffer_pool_chunk_size": "\(chunkBytes)", "replica_preserve_commit_order": "ON",
          "log_replica_updates": isReader ? "OFF" : "ON", "plugin_load_add": "rewriter.so",
        ]
        : [
          "enforce_storage_engine": "InnoDB", "log_slave_updates": isReader ? "OFF" : "ON",
          "loose_innodb_log_file_mmap": "OFF", "innodb_log_file_size": "64M",
        ]
      all.merge(own) { $1 }
      guard isReader else { return all }
      let reader = ["event_scheduler": "OFF", name("skip_replica_start"): "ON", "relay_log_space_limit": "256M"]
      all.merge(reader) { $1 }
      // A reader runs each `ALTER TABLE` again, so a column default such as `UUID()` would give it other values than
      // the writer has. `AlterationGuard` stops the reader before it rebuilds a table in that way. The guard notices a
      // rebuild by the table's new file, so each table needs a file of its own.
      all["innodb_file_per_table"] = "ON"
      // The guard reads the statement from the process list, which the Performance Schema would cut at 1,024 bytes.
      if flavor == .mysql { all["performance_schema_show_processlist"] = "OFF" }
      // The rows of the writer's triggers are in the binary log, so a reader must not run the triggers again.
      if flavor == .mariadb, ReaderGuards.areOn { all["slave_run_triggers_for_rbr"] = "NO" }
      for name in ["sync_relay_log", "sync_relay_log_info", "sync_master_info"] { all["loose_" + name] = "0" }
      return all
    }

    /// The values that apply unless the user's parameters override them.
    var defaults: [String: String] {
      let workers = "\(max(2, min(8, Int(bounds.upperBound.processors))))"
      let shared = [
        "character_set_server": "utf8mb4", "log_bin_trust_function_creators": "ON", "slow_query_log": "ON",
        "max_connections": "\(bounds.connectionsMax + Self.furtherClients)", "local_infile": "ON",
        "max_user_connections": "\(bounds.connectionsMax)",
        "max_allowed_packet": "64M", "performance_schema": "OFF", name("replica_net_timeout"): "10",
      ]
      let own =
        flavor == .mysql
        ? [
          "innodb_redo_log_capacity": "128M", "innodb_log_writer_threads": "OFF", "replica_parallel_workers": workers,
          "collation_server": "utf8mb4_0900_ai_ci", "loose_binlog_transaction_dependency_tracking": "WRITESET",
          // These warnings concern the cluster's own settings and statements, and would appear at every start.
          "log_error_suppression_list": "MY-000067,MY-010235,MY-010897,MY-011068,MY-011070,MY-015010,MY-015011",
        ]
        : ["slave_parallel_threads": workers, "log_warnings": "1"]
      return shared.merging(own) { $1 }
    }
    /// The connections that other accounts can still open when one account has reached its limit.
    private static let furtherClients: Int = 36
    /// The connections that are added to `max_connections`, and that the access library keeps clients from using.
    ///
    /// The cluster's account needs ten for the instance, and on the writer six for each of 15 readers. The library
    /// uses the others for logins in progress, and for a few sessions of the master user on the Unix socket.
    static let reservedConnections = 160
    /// The lowest `innodb_lock_wait_timeout` of a reader, with which replication outlasts the sessions that block it.
    private static let readerLockSeconds = 30

    /// Translates MySQL's name of a variable to the name that this server, MySQL or MariaDB, uses.
    func name(_ name: String) -> String {
      flavor == .mariadb && ["skip_replica_start", "replica_net_timeout"].contains(name)
        ? name.replacing("replica", with: "slave") : name
    }
    /// Returns the values of the configuration file for the user's parameters.
    func configured(_ parameters: [String: String]) -> [String: String] {
      var all = defaults
      // The default collation is valid only for the default character set.
      if parameters["character_set_server"] != nil { all["collation_server"] = nil }
      if parameters["max_connections"] != nil { all["max_user_connections"] = nil }
      for (key, value) in parameters { all[name(key)] = value }
      // Any other value is left to the server, which reports that it is invalid.
      if let clients = all["max_connections"].flatMap({ Int(MySQLServer.literal($0)) }), (1...100_000).contains(clients)
      {
        all["max_connections"] = "\(min(100_000, clients + Self.reservedConnections))"
        // Without the access library, this at least keeps a single account from using the reserved connections.
        all["max_user_connections"] = all["max_user_connections"] ?? "\(clients)"
      }
      if isReader, let seconds = all["innodb_lock_wait_timeout"].flatMap({ Int($0) }) {
        all["innodb_lock_wait_timeout"] = "\(max(seconds, Self.readerLockSeconds))"
      }
      // The cluster sets this variable itself from `AccessRules`, which combine the user's value with other reasons to
      // require TLS, such as IAM authentication.
      all["require_secure_transport"] = nil
      // With `YES`, a MariaDB reader would repeat DDL at its own time instead of the writer's.
      if isReader, ReaderGuards.areOn, ["YES", "3"].contains(all["secure_timestamp"]?.uppercased()) {
        all["secure_timestamp"] = "REPLICATION"
      }
      return all.filter { fixed[$0.key] == nil }
    }

    /// Returns the options with which a reader shows `BlockerQuery` who holds which lock.
    ///
    /// That needs the Performance Schema. Unless the user has enabled it, everything else in it gets no memory.
    func lockInstrumentation(_ parameters: [String: String]) -> [String] {
      let isEnabled = ["on", "1", "true"].contains(parameters["performance_schema"]?.lowercased() ?? "")
      guard isReader, !isEnabled else { return [] }
      let histories = ["stages", "statements", "transactions", "waits"].flatMap {
        ["events_\($0)_history_size", "events_\($0)_history_long_size"]
      }
      let instruments = ["cond", "file", "mutex", "rwlock", "socket"].flatMap {
        ["max_\($0)_classes", "max_\($0)_instances"]
      }
      let others = [
        "accounts_size", "digests_size", "hosts_size", "users_size", "session_connect_attrs_size", "max_digest_length",
        "max_file_handles", "max_index_stat", "max_memory_classes", "max_prepared_statements_instances",
        "max_program_instances", "max_sql_text_length", "max_statement_classes",
      ]
      let unused = histories + instruments + others + (flavor == .mysql ? ["error_size", "max_stage_classes"] : [])
      return ["--performance_schema=ON"] + unused.map { "--loose_performance_schema_\($0)=0" }
    }

    /// The step in which the buffer pool is resized.
    private var chunkBytes: UInt64 { max(32, Self.share(of: bounds.upperBound) >> 29) << 20 }
    private static func share(of capacity: InstanceCapacity) -> UInt64 {
      min(capacity.memory.value / 2, SystemInfo.memoryBytes / 4)
    }
    /// Returns the size of the buffer pool, which is a multiple of `chunkBytes` and at least twice that value.
    ///
    /// It requests half of the instance's memory, but at most a quarter of the machine's. `granted` returns how much of
    /// that request the server may use.
    func bufferPoolBytes(for capacity: InstanceCapacity, granted: (UInt64) -> UInt64 = { $0 }) -> UInt64 {
      max(2, granted(Self.share(of: capacity)) / chunkBytes) * chunkBytes
    }
  }

  // The parameters that users may not set. A name that ends in `*` stands for all names with that beginning.
  extension ServerSettings {
    private static let refusals: [(reason: String, names: String)] = [
      (
        "acknowledged commits could be lost, or damage could stay hidden",
        """
        sync_binlog innodb_flush_log_at_trx_commit innodb_doublewrite* innodb_flush_method innodb_force_* \
        binlog_error_action persisted_globals_load disabled_storage_engines enforce_storage_engine innodb_fast_shutdown \
        default_storage_engine storage_engine innodb_log_file_* innodb_data_file_* innodb_use_* innodb_page_size \
        innodb_checksum_algorithm innodb_validate_tablespace_paths innodb_extend_and_initialize binlog_storage_engine
        """
      ),
      (
        "readers depend on the binary log and on their replication settings",
        """
        log_bin log_bin_basename log_bin_index sql_log_bin binlog_format binlog_do_db binlog_ignore_db gtid_* server_id* \
        enforce_gtid_consistency log_replica_updates log_slave_updates replicate_* relay_log* replica_skip_errors \
        slave_skip_errors replica_preserve_commit_order slave_preserve_commit_order replica_exec_mode slave_exec_mode \
        read_only super_read_only innodb_read_only offline_mode init_replica init_slave binlog_order_commits \
        sql_replica_skip_counter sql_slave_skip_counter rpl_semi_sync_* wsrep_* group_replication_* master_info_* \
        transaction_read_only tx_read_only
        """
      ),
      (
        "use CALL mysql.rds_set_configuration('binlog retention hours', N)",
        "binlog_expire_logs_* expire_logs_days max_binlog_size max_binlog_total_size binlog_space_limit"
      ),
      (
        "it follows the instance's size",
        "innodb_buffer_pool_size* innodb_buffer_pool_chunk_size innodb_dedicated_server"
      ),
      ("it is fixed when the database is created", "lower_case_table_names"),
      (
        "the cluster manages files, addresses, accounts and TLS",
        """
        basedir datadir tmpdir socket port bind_address pid_file user chroot init_file log_error log_error_services \
        log_output general_log* slow_query_log_file log_slow_query_file secure_file_priv plugin* early_plugin_load ssl* \
        auto_generate_certs admin_* extra_port mysqlx* host_cache_size partial_revokes \
        innodb_directories innodb_data_home_dir innodb_log_group_home_dir innodb_undo_directory innodb_temp_data_* \
        innodb_temp_tablespaces_dir innodb_tmpdir innodb_buffer_pool_filename innodb_buffer_pool_instances aria_log_* \
        mandatory_roles rewriter* defaults_* daemonize initialize* bootstrap upgrade help version* core_file \
        server_audit_file_* server_audit_output_type server_audit_excl_users
        """
      ),
      (
        "this is no name of a system variable that can be set here",
        "loose_* skip_* enable_* disable_* maximum_* autoset_*"
      ),
    ]
    private static let exceptions = ["skip_replica_start", "skip_show_database"]

    /// Throws `.refusedParameter` if a user may not set a parameter to a value.
    static func check(_ name: String, _ value: String) throws(ServerError) {
      guard name.first?.isLetter == true,
        name.utf8.allSatisfy({ $0 == 95 || (97...122).contains($0) || (48...57).contains($0) })
      else {
        throw ServerError(
          .refusedParameter, "'\(name)'", "invalid parameter name; use a name such as 'long_query_time'")
      }
      guard !value.utf8.contains(where: { $0 < 32 || $0 == 127 }) else {
        throw ServerError(.refusedParameter, name, "the value contains a control character; remove it")
      }
      for (reason, names) in refusals where !exceptions.contains(name) {
        guard
          names.split(separator: " ").contains(where: { $0 == name || $0.last == "*" && name.hasPrefix($0.dropLast()) })
        else { continue }
        throw ServerError(.refusedParameter, name, "this parameter cannot be set (\(reason)); remove it")
      }
    }
  }
#endif
