#if MySQL
  import BorealisComputeEngine

  /// The option files of an exported database.
  ///
  /// They have the user's parameters, and those of the cluster on which applications or the data depend. All variables
  /// that suit only the volume, such as `innodb_doublewrite`, are left at the server's defaults.
  struct ExportedOptions {
    private static let socket: String = "mysql.sock"
    /// The cluster's defaults that applications can notice.
    private static let keptDefaults: Set<String> = [
      "character_set_server", "collation_server", "log_bin_trust_function_creators", "local_infile",
      "max_allowed_packet",
    ]

    private let directory: String
    private var values: [String: String]

    init(
      _ settings: ServerSettings, directory: String, serverID: UInt32, owner: String?, parameters: [String: String],
      overrides: [String: String]
    ) {
      self.directory = directory
      var all: [String: String] = settings.defaults.filter { Self.keptDefaults.contains($0.key) }
      if overrides["character_set_server"] ?? parameters["character_set_server"] != nil {
        all["collation_server"] = nil
      }
      func set(_ changes: [String: String]) {
        for (name, value) in changes { all[name == "time_zone" ? "default_time_zone" : settings.name(name)] = value }
      }
      // The export has no certificate, without which MariaDB would refuse all TCP clients.
      set(parameters.filter { settings.flavor == .mysql || $0.key != "require_secure_transport" })
      set([
        "datadir": directory, "socket": Self.socket, "bind_address": "127.0.0.1", "skip_name_resolve": "ON",
        "lower_case_table_names": "0", "server_id": "\(serverID)", "log_bin": "binlog", "binlog_format": "ROW",
        "sync_binlog": "1", "binlog_expire_logs_seconds": "2592000", "relay_log": "relay", "event_scheduler": "OFF",
        "skip_replica_start": "ON",
      ])
      if settings.flavor == .mysql {
        set(["gtid_mode": "ON", "enforce_gtid_consistency": "ON", "partial_revokes": "ON"])
        set(["relay_log_recovery": "ON", "loose_mysqlx": "OFF"])
      } else {
        set(["gtid_domain_id": "\(serverID)"])
      }
      if let owner { set(["user": owner]) }
      set(overrides)
      if all.keys.contains(where: { $0.hasPrefix("server_audit") }) { all["plugin_load_add"] = "server_audit.so" }
      values = all
    }

    /// The contents of `my.cnf`.
    var serverText: String {
      "# Written by `borealis export`. Change datadir if you move or copy this directory.\n"
        + Self.section("mysqld", values)
    }
    /// Returns the contents of `client.cnf`, with which the administrator logs in.
    func clientText(user: String, password: String) -> String {
      let socket: String = values["socket"] ?? Self.socket
      let path: String = socket.hasPrefix("/") ? socket : "\(directory)/\(socket)"
      return Self.section("client", ["user": user, "password": password, "socket": path])
    }
    private static func section(_ name: String, _ values: [String: String]) -> String {
      "[\(name)]\n" + values.sorted(by: <).map { "\($0.key) = \"\($0.value.escaping("\\\"", with: "\\"))\"\n" }.joined()
    }
  }
#endif
