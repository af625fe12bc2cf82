import Borealis
import BorealisDatabaseServer

// Reads a `DatabaseCondition` from a server; all calls block.
extension DatabaseCondition {
  /// The columns of both queries are the fields of `Transaction`.
  ///
  /// The cluster's own connections and replication are left out. So is vacuum, which holds back no other vacuum.
  private static let postgreSQLTransaction: String = """
    SELECT extract(epoch FROM clock_timestamp() - began)::bigint, pid, name, pg_get_userbyid(owner)::text,
      (SELECT datname::text FROM pg_database WHERE oid = datid)
    FROM (
      SELECT xact_start, pid, NULL, usesysid, datid FROM pg_stat_get_activity(NULL)
      WHERE xact_start IS NOT NULL AND backend_type NOT IN ('autovacuum worker', 'walsender', 'parallel worker')
        AND (application_name NOT LIKE 'borealis %' OR application_name = 'borealis session')
        AND pid NOT IN (SELECT pid FROM pg_stat_get_progress_info('VACUUM'))
      UNION ALL SELECT prepared, NULL, quote_literal(gid), ownerid, dbid FROM pg_prepared_xact()
      WHERE NOT pg_is_in_recovery()
    ) open (began, pid, name, owner, datid) ORDER BY began LIMIT 1
    """
  /// InnoDB gives the start of a transaction in the time zone of the system, whatever `time_zone` is.
  private static let mySQLTransaction: String = """
    SELECT TIMESTAMPDIFF(SECOND, trx_started, CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')), \
    CAST(id AS SIGNED), NULL, user, db \
    FROM information_schema.innodb_trx LEFT JOIN information_schema.processlist ON id = trx_mysql_thread_id \
    WHERE IF(trx_mysql_thread_id = 0, trx_state = 'RUNNING' AND trx_rows_modified > 0, \
    user NOT IN ('borealisadmin', 'system user')) ORDER BY trx_started LIMIT 1
    """
  /// A slot without `restart_lsn` has never been used or is invalid, and retains no WAL.
  private static let slotQuery: String = """
    SELECT slot_name::text, greatest(0, pg_current_wal_lsn() - restart_lsn)::bigint,
      (SELECT nullif(setting::bigint, -1) << 20 FROM pg_settings WHERE name = 'max_slot_wal_keep_size'),
      greatest(0, age(xmin), age(catalog_xmin))
    FROM pg_get_replication_slots() WHERE NOT temporary AND NOT pg_is_in_recovery()
      AND wal_status IS DISTINCT FROM 'lost' ORDER BY 1
    """
  /// A database whose removal was interrupted has the connection limit -2, and does not count toward the wraparound.
  private static func ageQuery(_ age: String) -> String {
    """
    SELECT datname::text, \(age) FROM pg_database WHERE datconnlimit <> -2 AND NOT pg_is_in_recovery()
    ORDER BY 2 DESC, 1 LIMIT 1
    """
  }

  init(ofPostgreSQL server: any InspectableServer) throws {
    self.init()
    let ages: [String] = ["age(datfrozenxid)", "mxid_age(datminmxid)"].map(Self.ageQuery)
    let results: [[SQLRow]] = try server.inspect([Self.postgreSQLTransaction, Self.slotQuery] + ages)
    oldestTransaction = try results[0].first.map(Self.transaction)
    transactionIDs = try results[2].first.map { try Age(database: $0.get(0), ids: $0.get(1)) }
    multixactIDs = try results[3].first.map { try Age(database: $0.get(0), ids: $0.get(1)) }
    guard transactionIDs != nil else { return }
    slots = try results[1].map { row in
      let (retained, limit): (Int, Int?) = (try row.get(1), try row.get(2))
      return try Slot(
        name: row.get(0), retainedBytes: UInt64(clamping: retained), limitBytes: limit.map { UInt64(clamping: $0) },
        heldIDs: row.get(3))
    }
  }
  init(ofMySQL server: any InspectableServer) throws {
    self.init()
    oldestTransaction = try server.inspect([Self.mySQLTransaction])[0].first.map(Self.transaction)
  }

  private static func transaction(_ row: SQLRow) throws -> Transaction {
    try Transaction(
      seconds: max(0, row.get(0)), session: row.get(1), preparedAs: row.get(2), user: row.get(3), database: row.get(4))
  }
}
