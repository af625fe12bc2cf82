/// Translates the parameters that Amazon Aurora accepts, but that the installed servers lack or do not let users set.
enum AuroraParameters {
  private static let (on, off): (Set<String>, Set<String>) = (["1", "on", "true"], ["0", "off", "false"])
  /// The values that are accepted but not passed to the server, by RDS engine name and parameter.
  ///
  /// These values describe what a cluster does anyway, except for `rds.logical_replication`, which is mapped to
  /// `wal_level`.
  private static let inEffect: [String: [String: Set<String>]] = [
    "aurora-postgresql": [
      "ssl": on, "rds.logical_replication": on.union(off), "cron.use_background_workers": on,
      "cron.enable_superuser_jobs": off,
    ],
    "aurora-mysql": [
      "binlog_format": ["row"], "log_output": ["file"], "general_log": off, "aurora_parallel_query": off,
      "lower_case_table_names": ["0"], "character_set_client": ["utf8mb4"], "character_set_connection": ["utf8mb4"],
      "character_set_database": ["utf8mb4"], "character_set_results": ["utf8mb4"],
    ],
  ]

  /// Returns the parameters of a parameter group as the server gets them.
  static func translated(_ parameters: [String: String], for engine: String) -> [String: String] {
    let known = inEffect[InstalledEngine.rdsName(of: engine)] ?? [:]
    var result = parameters.filter { known[$0.key]?.contains($0.value.lowercased()) != true }
    if engine == "postgresql", on.contains(parameters["rds.logical_replication"]?.lowercased() ?? "") {
      result["wal_level"] = "logical"
    }
    return result
  }
}
