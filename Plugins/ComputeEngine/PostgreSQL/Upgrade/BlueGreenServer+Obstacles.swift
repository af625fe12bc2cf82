import BorealisComputeEngine
import BorealisSystem

// Detecting the objects and settings of a server that logical replication does not support.
extension BlueGreenServer {
  /// Returns why logical replication could not carry all changes of this server.
  ///
  /// `isSetUp` is whether the blue/green deployment already exists. Its own replication slots are then allowed, and
  /// every database must have the deployment's publication.
  package func obstacles(isSetUp: Bool) throws(SQLError) -> [String] {
    var found = try client.texts(
      """
      SELECT 'wal_level must be logical; run `borealis parameters DIRECTORY set wal_level=logical` and `borealis patch '
        || 'DIRECTORY`' WHERE current_setting('wal_level') <> 'logical'
      UNION ALL SELECT format('%s must be at least %s; set it with `borealis parameters`, and run `borealis patch`',
          name, \(databases.count) + spare)
        FROM (VALUES ('max_logical_replication_workers', 0), ('max_replication_slots', 0), ('max_worker_processes', 1))
          AS needs (name, spare) WHERE current_setting(name)::int < \(databases.count) + spare
      UNION ALL SELECT format('the subscription %I would not be replicated; drop it', subname)
        FROM pg_subscription WHERE subname <> '\(Self.name)'
      UNION ALL SELECT format('the replication slot %I would stay behind; drop it', slot_name)
        FROM pg_replication_slots WHERE NOT temporary AND NOT (\(isSetUp) AND starts_with(slot_name::text, '\(Self.name)_'))
      UNION ALL SELECT format('the prepared transaction %L must be committed or rolled back', gid) FROM pg_prepared_xacts
      UNION ALL SELECT format('the database %I cannot be replicated; run ALTER DATABASE %1$I ALLOW_CONNECTIONS true',
          datname) FROM pg_database WHERE NOT datallowconn AND datname !~ '^template[01]$'
      """)
    for database in databases {
      // A job is no client, so it could write while a switch holds the clients back.
      if !isSetUp, try hasActiveJobs(in: database) {
        found.append(
          "in database \(database), the jobs of pg_cron could write during the switch; deactivate them with cron.alter_job "
            + "until the switchover")
      }
      if isSetUp, try !Self.isPublished(database, client) {
        found.append(
          "the database \(database) is not replicated, because it was not part of the deployment at its creation; drop "
            + "it, or create a new deployment")
      } else {
        found += try obstaclesInTables(of: database).map { "in database \(database), \($0)" }
      }
    }
    return found
  }
  static func isPublished(_ database: String?, _ client: AdminClient) throws(SQLError) -> Bool {
    try !client.run("SELECT FROM pg_publication WHERE pubname = '\(name)'", in: database).isEmpty
  }

  /// Returns whether the server has a library that may run scheduled jobs, and lets it.
  package func mayRunJobs() throws(SQLError) -> Bool {
    guard try !ScheduledJobs.areOff(client.setting(ScheduledJobs.parameter)) else { return false }
    return try ScheduledJobs.mayExist(in: client.setting("shared_preload_libraries") ?? "")
  }
  /// Returns the settings that say where the server archives its WAL, or nil if it does not archive.
  package func archiveSettings() throws(SQLError) -> [String]? {
    guard try client.setting("archive_mode") != "off" else { return nil }
    return try client.texts(
      """
      SELECT name || '=' || setting FROM pg_settings
      WHERE (name IN ('archive_command', 'archive_library') OR name LIKE '%archive%.%') AND setting <> '' ORDER BY name
      """)
  }

  private func hasActiveJobs(in database: String) throws(SQLError) -> Bool {
    // A user's view of that name must not run with the privileges of this connection.
    let table = """
      SELECT FROM pg_class c, pg_extension WHERE c.oid = to_regclass('cron.job') AND relkind = 'r' AND extname = 'pg_cron'
      """
    guard try !client.run(table, in: database).isEmpty else { return false }
    return try !client.run("SELECT FROM ONLY cron.job WHERE active LIMIT 1", in: database).isEmpty
  }
}
