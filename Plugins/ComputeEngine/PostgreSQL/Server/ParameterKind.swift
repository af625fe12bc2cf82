/// What a parameter means to an application that moves from one server to another.
///
/// Only the exceptions are listed, so a parameter of a later version or of an extension counts as `behavior`, and is
/// compared. The categories of `pg_settings` are of no use, because they are translated and differ between versions.
enum ParameterKind: Equatable, Sendable {
  /// It can change what a statement means, returns or may do, or whether a feature works.
  case behavior
  /// It changes plans, memory, maintenance, statistics or what is logged, but no result.
  case tuning
  /// A server needs at least the value of the one whose WAL it replays.
  case limit
  /// It names libraries that the server loads.
  case library
  /// It concerns durability, or the server's machine, files, commands, network or standbys.
  case machine
  /// It describes one connection or transaction, or it cannot be set.
  case session

  /// Classifies a parameter by its name, in any case, and by its `context` in `pg_settings`.
  init(_ name: String, context: String) {
    let name: String = name.lowercased()
    func matches(_ pattern: String) -> Bool {
      if pattern.hasPrefix("*") { return name.hasSuffix(pattern.dropFirst()) }
      return pattern.hasSuffix("*") ? name.hasPrefix(pattern.dropLast()) : name == pattern
    }
    if context == "internal" {
      self = .session
    } else {
      // An extension's name may begin like a parameter of the server.
      let rules: [Rule] = name.contains(".") ? Self.extensionRules : Self.rules
      self = rules.first { $0.patterns.contains(where: matches) }?.kind ?? .behavior
    }
  }

  private struct Rule {
    let kind: ParameterKind
    let patterns: [String]
    init(_ kind: ParameterKind, _ text: String) {
      (self.kind, patterns) = (kind, text.split(whereSeparator: \.isWhitespace).map(String.init))
    }
  }
  /// The first rule that matches applies.
  private static let rules: [Rule] = [
    Rule(.behavior, "search_path track_commit_timestamp wal_level"),
    Rule(.tuning, "temp_buffers"),
    Rule(.library, "*_preload_libraries"),
    Rule(
      .session,
      """
      application_name client_encoding transaction_deferrable transaction_isolation transaction_read_only tcp_*
      """),
    Rule(
      .limit,
      """
      max_active_replication_origins max_connections max_locks_per_transaction max_prepared_transactions
      max_replication_slots max_wal_senders max_worker_processes
      """),
    Rule(
      .machine,
      """
      *_buffers *_command *_destdir *_directories *_directory *_file *_flush_after *_io_concurrency *_libraries *_path
      *_tablespace *_tablespaces allow_alter_system allow_in_place_tablespaces allow_system_table_mods archive_*
      authentication_timeout autovacuum_worker_slots bgwriter_* bonjour* checkpoint_* client_connection_check_interval
      cluster_name commit_delay commit_siblings data_sync_retry debug_io_direct dynamic_shared_memory_type
      effective_cache_size event_source file_* fsync full_page_writes gss_* hot_standby* huge_page* ignore_* io_*
      jit_provider krb_* lc_messages listen_addresses log_checkpoints log_destination log_file* log_hostname
      log_line_prefix log_min_messages log_replication_commands log_rotation_* log_startup_progress_interval
      log_timezone log_truncate_on_rotation logging_collector max_files_per_process max_slot_wal_keep_size
      max_stack_depth max_standby_* max_wal_size min_dynamic_shared_memory min_wal_size password_encryption port
      pre_auth_delay primary_* recovery_* remove_temp_files_after_crash restart_after_crash send_abort_*
      shared_memory_type ssl* summarize_wal superuser_reserved_connections sync_replication_slots
      synchronized_standby_slots synchronous_* syslog_* unix_socket_* update_process_title vacuum_defer_cleanup_age
      wal_* zero_damaged_pages
      """),
    Rule(
      .tuning,
      """
      *_collapse_limit *_cost *_work_mem autovacuum* backtrace_functions compute_query_id constraint_exclusion
      cursor_tuple_fraction deadlock_timeout debug_* default_statistics_target default_toast_compression enable_*
      force_parallel_mode geqo* gin_pending_list_limit hash_mem_multiplier jit* log_* max_parallel_* max_pred_locks_*
      max_sync_workers_per_subscription min_parallel_* parallel_leader_participation plan_cache_mode
      recursive_worktable_factor stats_fetch_consistency synchronize_seqscans trace_* track_* vacuum_* work_mem
      """),
  ]
  private static let extensionRules: [Rule] = [
    Rule(.machine, "borealis.*"), Rule(.tuning, "auto_explain.* pg_prewarm.* pg_stat_statements.*"),
  ]
}
