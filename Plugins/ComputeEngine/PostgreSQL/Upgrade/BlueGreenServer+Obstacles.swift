import BorealisComputeEngine
import BorealisSystem

// Detecting the objects and settings of a server that logical replication does not support.
extension BlueGreenServer {
  /// The SQL condition that the row `i` of `pg_index` is the replica identity or the primary key of the table `c`.
  private static let isKey = """
    i.indrelid = c.oid AND i.indimmediate AND CASE relreplident WHEN 'i' THEN i.indisreplident ELSE i.indisprimary END
    """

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
      // The copy accepts writes between its first start and the beginning of the replication.
      if !isSetUp, try hasActiveJobs(in: database) {
        found.append(
          "in database \(database), the jobs of pg_cron would run on both clusters; deactivate them with cron.alter_job "
            + "until the switchover")
      }
      if isSetUp, try !Self.isPublished(database, client) {
        found.append(
          "the database \(database) is not replicated, because it was not part of the deployment at its creation; drop "
            + "it, or create a new deployment")
      } else {
        found += try (obstacles(in: database) + tablesWithoutIdentity(in: database)).map {
          "in database \(database), \($0)"
        }
      }
    }
    return found
  }
  static func isPublished(_ database: String?, _ client: AdminClient) throws(SQLError) -> Bool {
    try !client.run("SELECT FROM pg_publication WHERE pubname = '\(name)'", in: database).isEmpty
  }

  private func hasActiveJobs(in database: String) throws(SQLError) -> Bool {
    // A user's view of that name must not run with the privileges of this connection.
    let table = """
      SELECT FROM pg_class c, pg_extension WHERE c.oid = to_regclass('cron.job') AND relkind = 'r' AND extname = 'pg_cron'
      """
    guard try !client.run(table, in: database).isEmpty else { return false }
    return try !client.run("SELECT FROM ONLY cron.job WHERE active LIMIT 1", in: database).isEmpty
  }
  private func obstacles(in database: String) throws(SQLError) -> [String] {
    try client.texts(
      """
      WITH tables AS (SELECT c.oid, relpersistence, relreplident FROM \(Self.userRelations) AND relkind = 'r')
      SELECT format('the table %s is unlogged; run ALTER TABLE %1$s SET LOGGED', oid::regclass)
        FROM tables WHERE relpersistence = 'u'
      UNION ALL SELECT format('the index %s was not rebuilt after an upgrade of the operating system; rebuild or drop it',
          indexrelid::regclass) FROM pg_index WHERE \(AdminClient.isDisabled)
      UNION ALL SELECT format('the replica identity of the table %s includes the generated column %I, which is not '
          || 'replicated; give it a primary key without that column, and REPLICA IDENTITY DEFAULT', c.oid::regclass, attname)
        FROM tables c JOIN pg_attribute ON attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped
        WHERE relreplident = 'f' OR EXISTS (SELECT FROM pg_index i WHERE \(Self.isKey) AND attnum = ANY (i.indkey))
      UNION ALL SELECT format('the trigger %I of the table %s would fire on the standby too; run ALTER TABLE %2$s '
          || 'ENABLE TRIGGER %1$I', tgname, tgrelid::regclass)
        FROM pg_trigger JOIN tables ON tables.oid = tgrelid WHERE tgenabled IN ('A', 'R')
      UNION ALL SELECT 'large objects are not replicated; store them as bytea'
        WHERE EXISTS (SELECT FROM pg_largeobject_metadata)
      ORDER BY 1 LIMIT 20
      """, in: database)
  }
  /// Describes the tables whose rows a subscriber could not find for an `UPDATE` or a `DELETE`.
  private func tablesWithoutIdentity(in database: String) throws(SQLError) -> [String] {
    let tables = try client.run(
      """
      SELECT c.oid::regclass::text, relreplident::text,
        (SELECT count(*) FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped)
      FROM \(Self.userRelations) AND relkind = 'r'
        AND (relreplident = 'n' OR NOT EXISTS (SELECT FROM pg_index i WHERE \(Self.isKey))) ORDER BY 1
      """, in: database)
    var found: [String] = []
    for row in tables where found.count < 20 {
      let (table, isFull) = (try row.get(0, as: String.self), try row.get(1, as: String.self) == "f")
      var isComparable = true
      // Without a key, the subscriber compares all columns, with the operators that DISTINCT uses. This query fails
      // with SQLSTATE 42883 if a column's type has no such operator.
      do throws(SQLError) { try client.run("SELECT DISTINCT *, 0 FROM ONLY \(table) LIMIT 0", in: database) } catch {
        guard error.state == "42883" else { throw error }
        isComparable = false
      }
      if !isComparable {
        found.append(
          "the table \(table) needs a primary key as its replica identity, because it has a column whose type has no "
            + "equality operator, such as json")
      } else if !isFull {
        let other = try row.get(2, as: Int.self) == 0 ? ", or run ALTER TABLE \(table) REPLICA IDENTITY FULL" : ""
        found.append("the table \(table) has no replica identity; give it a primary key\(other)")
      }
    }
    return found
  }
}
