// The validation of the user's parameters.
extension ServerParameter {
  /// The parameters that users cannot set, with the reasons.
  private static let managed: [String: String] = [
    "data_directory": "the cluster mounts the data directory", "config_file": "the cluster generates this file",
    "hba_file": "the cluster generates this file",
    "ident_file": "the cluster generates this file", "external_pid_file": "the cluster tracks the server process",
    "listen_addresses": "set the address in the engine options", "port": "set the address in the engine options",
    "unix_socket_directories": "each instance has its own socket directory",
    "ssl": "configure TLS in the engine options",
    "ssl_cert_file": "the cluster generates this file", "ssl_key_file": "the cluster generates this file",
    "ssl_ca_file": "the cluster generates this file",
    "cluster_name": "it is set to the instance name", "primary_conninfo": "the cluster connects readers to the writer",
    "primary_slot_name": "readers do not use replication slots",
    "restore_command": "readers start from a read point of the volume",
    "recovery_target": "use point-in-time recovery of the cluster instead",
    "recovery_target_time": "use point-in-time recovery of the cluster instead",
    "recovery_target_lsn": "use point-in-time recovery of the cluster instead",
    "recovery_target_xid": "use point-in-time recovery of the cluster instead",
    "recovery_target_name": "use point-in-time recovery of the cluster instead",
    "promote_trigger_file": "the cluster promotes instances",
    "logging_collector": "the cluster collects the server log",
    "log_destination": "the cluster collects the server log", "lc_messages": "the cluster parses the server log",
    "log_line_prefix": "the cluster parses the server log",
    "log_startup_progress_interval": "the cluster parses the server log",
    "restart_after_crash": "the cluster handles restarts and failover",
    "superuser_reserved_connections": "the cluster reserves connections for itself",
  ]
  /// The parameters that are limited to values that keep commits durable, corruption visible and readers working.
  private static let constrained: [(name: String, allowed: [String], reason: String)] = [
    ("fsync", on, "acknowledged commits could be lost"),
    ("synchronous_commit", on + ["local", "remote_write", "remote_apply"], "acknowledged commits could be lost"),
    ("data_sync_retry", off, "a failed write could be treated as durable"),
    ("zero_damaged_pages", off, "damaged rows would be discarded silently"),
    ("ignore_checksum_failure", off, "corrupt pages would be returned as valid data"),
    ("ignore_invalid_pages", off, "invalid pages would be ignored during WAL replay"),
    ("wal_level", ["replica", "logical"], "readers could not replay the WAL"),
    ("hot_standby", on, "readers could not serve queries"),
    ("wal_sync_method", ["fdatasync", "fsync", "open_datasync", "open_sync"], "commits would not wait for the volume"),
    ("allow_system_table_mods", off, "the system catalogs could be corrupted for every instance"),
    (
      "log_min_messages", ["warning", "notice", "info"] + (1...5).map { "debug\($0)" },
      "the cluster parses the server log"
    ),
    ("log_checkpoints", on, "the cluster parses the server log"),
    (
      "password_encryption", ["scram-sha-256"],
      "the servers accept only SCRAM authentication, so the role could not log in"
    ),
  ]
  /// The minimum values of parameters that users may raise.
  private static let least: [(name: String, value: Int, reason: String)] = [
    (
      "max_wal_senders", 16,
      "up to 15 readers stream from the writer, and a replacement may connect before the old reader disconnects"
    )
  ]
  /// The names of all parameters that users cannot set freely.
  static var restricted: Set<String> {
    Set(managed.keys).union(constrained.map(\.name)).union(least.map(\.name))
  }
  static let usersReason: String = "set by the user"
  private static let on = ["on", "true", "yes", "1"]
  private static let off = ["off", "false", "no", "0"]

  /// Returns whether `name` has the syntax of a parameter name, such as `work_mem` or `pg_stat_statements.max`.
  private static func isName(_ name: String) -> Bool {
    guard let first = name.utf8.first, first == 95 || (97...122).contains(first) else { return false }
    return name.utf8.allSatisfy { $0 == 95 || $0 == 46 || (97...122).contains($0) || (48...57).contains($0) }
  }

  /// Returns the cluster's parameters, overridden by those of the user.
  ///
  /// - Throws: `.refusedParameter`, with the name of the parameter and the reason.
  static func table(
    _ settings: ServerSettings, user: [String: String]
  ) throws(ServerError) -> [ServerParameter] {
    var all = table(settings)
    for (name, value) in user.sorted(by: { $0.key < $1.key }) {
      try check(name, value)
      var chosen = ServerParameter(name: name, value: value, reason: usersReason)
      if name == ScheduledJobs.parameter {
        // Schedulers do not start during recovery, so a reader need not restart when the value changes.
        if settings.isTransient { continue }
        chosen.place = .commandLine
      }
      guard let i = all.firstIndex(where: { $0.name == name }) else {
        all.append(chosen)
        continue
      }
      chosen.place = all[i].place
      all[i] = chosen
    }
    if user["pgaudit.log"] != nil, user["log_connections"] == nil {
      all.append(
        ServerParameter(name: "log_connections", value: "on", reason: "the lines of pgaudit do not name their user"))
    }
    if settings.isTransient, settings.version >= 17 {
      // `isTransient` is set for readers. A reader empties WAL files once they are replayed, without waiting for
      // PostgreSQL's WAL summarizer to read them, so the summarizer must not run.
      all.removeAll { $0.name == "summarize_wal" }
      all.append(
        ServerParameter(
          name: "summarize_wal", value: "off", reason: "incremental backups are not taken from a reader",
          place: .commandLine))
    }
    for i in all.indices {
      guard let least = settings.minima[all[i].name] else { continue }
      // A standby must not use a lower value than the running writer (`minima`). A lower value from `ALTER SYSTEM`
      // reaches the reader through the volume even before the writer has restarted with it. The parameter is therefore
      // put on the command line, which overrides `ALTER SYSTEM`.
      all[i].place = .commandLine
      guard let number = Int(all[i].value), number < least else { continue }
      all[i] = ServerParameter(
        name: all[i].name, value: "\(least)",
        reason: "matches the writer, because a standby must not use a lower value",
        place: .commandLine)
    }
    return all
  }
  /// Throws `.refusedParameter` if a user may not set a parameter to a value.
  static func check(_ name: String, _ value: String) throws(ServerError) {
    guard isName(name) else {
      throw ServerError(.refusedParameter, "'\(name)'", "invalid parameter name; use a name such as 'work_mem'")
    }
    guard !value.utf8.contains(where: { $0 < 32 || $0 == 127 }) else {
      throw ServerError(.refusedParameter, name, "the value contains a control character; remove it")
    }
    try Collation.check(name, value)
    if let reason = managed[name] {
      throw ServerError(
        .refusedParameter, name, "this parameter is managed by the cluster (\(reason)); remove it from the parameters")
    }
    if let rule = constrained.first(where: { $0.name == name }), !rule.allowed.contains(value.lowercased()) {
      throw ServerError(
        .refusedParameter, name, "cannot be set to '\(value)' because \(rule.reason); use \(rule.allowed[0])")
    }
    if let rule = least.first(where: { $0.name == name }), let number = Int(value), number < rule.value {
      throw ServerError(
        .refusedParameter, name, "cannot be set below \(rule.value) because \(rule.reason)")
    }
  }
}
