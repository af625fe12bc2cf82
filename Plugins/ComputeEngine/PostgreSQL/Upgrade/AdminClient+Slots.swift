import BorealisComputeEngine
import BorealisSystem

// The checks that `pg_upgrade` makes for logical slots, which a rehearsal cannot make because its clone has none.
extension AdminClient {
  private static let (probe, allowedPlugins): (String, String) = ("borealis_upgrade_probe", "output_plugin_libraries")
  private static let slotQuery: String = """
    SELECT slot_name::text, database::text, plugin::text, NOT active AND confirmed_flush_lsn < pg_current_wal_flush_lsn()
    FROM pg_replication_slots s
    WHERE NOT temporary AND slot_type = 'logical' AND NOT (\(isInvalidSlot)) ORDER BY 1
    """
  /// The condition that the row `s` of `pg_replication_slots` is invalid; versions before 17 lack the second column.
  static let isInvalidSlot: String =
    "wal_status IS NOT DISTINCT FROM 'lost' OR to_jsonb(s)->>'invalidation_reason' IS NOT NULL"

  /// Returns why `pg_upgrade` would refuse the logical slots, which it keeps from version 17 on.
  ///
  /// A slot that is in use is no obstacle, because the shutdown waits until its consumer has received everything.
  package func obstaclesInSlots(toUpgradeTo target: PostgreSQLInstallation, parameters: [String: String])
    throws(SQLError) -> [String]
  {
    guard try majorVersion() >= 17 else { return [] }
    var obstacles: [String] = []
    for row in try run(Self.slotQuery) {
      let (slot, database, plugin): (String, String, String) = try (row.get(0), row.get(1), row.get(2))
      var problem: String? = Self.problem(of: plugin, in: target, parameters)
      if problem == nil, try row.get(3) { problem = try unreadChanges(of: slot, in: database) }
      if let problem { obstacles.append("the replication slot \(slot) \(problem), or drop the slot") }
    }
    return obstacles
  }

  /// Decodes a temporary copy of a slot, because WAL without a transaction of its database needs no consumer.
  private func unreadChanges(of slot: String, in database: String) throws(SQLError) -> String? {
    let remedy: String = "let its consumer stay connected or read everything"
    defer { close(database) }
    do throws(SQLError) {
      let copy: String = "\(Self.probe)_\(UInt32.random(in: 0 ... .max))"
      try run("SET statement_timeout = '1min'", in: database)
      try run("SELECT FROM pg_copy_logical_replication_slot($1, $2, true, 'test_decoding')", slot, copy, in: database)
      let found: [SQLRow] = try run(
        "SELECT FROM pg_logical_slot_peek_binary_changes($1, NULL, 1) LIMIT 1", copy, in: database)
      try run("SELECT FROM pg_drop_replication_slot($1)", copy, in: database)
      return found.isEmpty ? nil : "has changes that its consumer has not received; \(remedy)"
    } catch {
      guard error.isAnswer else { throw error }
      return "is behind, and its WAL could not be examined (\(error.message)); \(remedy)"
    }
  }

  /// Returns why the new version could not load an output plugin; a program that gives no answer reveals nothing.
  private static func problem(of plugin: String, in target: PostgreSQLInstallation, _ parameters: [String: String])
    -> String?
  {
    func ask(_ name: String, _ arguments: [String]) -> String? {
      try? ChildProcess.run(Program(path: target.program(name), arguments: arguments), milliseconds: 20_000).last
    }
    if let folder = ask("pg_config", ["--pkglibdir"]), !PostgreSQLInstallation.hasLibrary(plugin, in: folder) {
      return "uses the plugin \(plugin), which PostgreSQL \(target.version) lacks; install it"
    }
    let arguments: [String] = [
      "-C", allowedPlugins, "-D", "/", "-c", "config_file=/dev/null", "-c", "log_min_messages=panic",
    ]
    guard let usual = ask("postgres", arguments),
      !(parameters[allowedPlugins] ?? usual).split(whereSeparator: ", \"".contains).contains(plugin[...])
    else { return nil }
    return "uses the plugin \(plugin), which PostgreSQL \(target.fullVersion) does not allow; add it to "
      + "\(allowedPlugins) with `borealis parameters`"
  }
}
