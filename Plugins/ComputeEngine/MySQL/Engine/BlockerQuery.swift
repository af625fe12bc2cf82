#if MySQL
  /// A client's session on a reader whose lock replication waits for.
  struct Blocker: Equatable, Sendable {
    let session: Int64
    var user = ""
    /// What replication waits for, such as "a row lock on shop.orders".
    var lock = ""
    /// Whether replication cannot continue while the session keeps its locks.
    ///
    /// Otherwise the session only waits for a lock itself, or the server does not show which of several sessions is at
    /// fault.
    var isCertain = true
    /// The time since the session's last statement began or ended.
    var seconds = 0.0
    /// The locked record as `SPACE:PAGE:HEAP`, if MariaDB does not show which transaction has locked it.
    var record: String?
  }

  /// The SQL that finds the sessions that block the replication threads of a reader.
  struct BlockerQuery {
    let flavor: MySQLFlavor

    /// The statements that make the server record what `text` needs.
    var setup: [String] {
      let enable = "UPDATE performance_schema.setup_instruments SET enabled = 'YES' WHERE name "
      let shared = [
        enable + "LIKE 'wait/lock/%'",
        "UPDATE performance_schema.setup_objects SET enabled = 'YES' WHERE object_schema = 'mysql'",
      ]
      guard flavor == .mariadb else { return shared }
      return shared + [
        enable + "= 'stage/sql/starting'", "SET GLOBAL innodb_status_output_locks = ON",
        "UPDATE performance_schema.setup_consumers SET enabled = 'YES' WHERE name = 'events_stages_current'",
      ]
    }

    /// The query, whose rows `Blocker.init` reads, and which can return a session several times.
    var text: String {
      let waits = [metadataLocks, openTables, rowLocks] + (flavor == .mariadb ? [lockedTables] : [])
      return """
        SELECT DISTINCT client.processlist_id, client.processlist_user, wait.what, wait.is_certain, \
        client.processlist_time, wait.record FROM (\(waits.joined(separator: " UNION ALL "))) wait \
        JOIN performance_schema.threads client ON client.thread_id = wait.holder \
        WHERE client.name = 'thread/sql/one_connection'
        """
    }

    private static let isApplier = """
      (applier.name LIKE 'thread/sql/replica%' OR applier.name LIKE 'thread/sql/slave%' \
      OR applier.name = 'thread/sql/rpl_parallel_thread')
      """
    private static let wantedLocks = """
      performance_schema.metadata_locks wanted STRAIGHT_JOIN performance_schema.threads applier \
      ON wanted.lock_status = 'PENDING' AND applier.thread_id = wanted.owner_thread_id AND \(isApplier)
      """
    private static func isSameObject(_ one: String, _ other: String) -> String {
      ["type", "schema", "name"].map { "\(one).object_\($0) <=> \(other).object_\($0)" }.joined(separator: " AND ")
    }

    /// For each type of metadata lock, the granted and the requested locks behind which a request for it waits.
    private static let conflicts: [(wanted: String, granted: [String], pending: [String])] = {
      let (read, write, readOnly) = ("SHARED_READ", "SHARED_WRITE", "SHARED_READ_ONLY")
      let (upgradable, noWrite, noAccess) = ("SHARED_UPGRADABLE", "SHARED_NO_WRITE", "SHARED_NO_READ_WRITE")
      return [
        ("INTENTION_EXCLUSIVE", ["SHARED"], ["SHARED"]), ("SHARED", ["INTENTION_EXCLUSIVE"], []),
        (read, [noAccess], [noAccess]), (write, [readOnly, noWrite, noAccess], [noWrite, noAccess]),
        (upgradable, [upgradable, noWrite, noAccess], []), (readOnly, [write, noAccess], [write, noAccess]),
        (noWrite, [write, upgradable, noWrite, noAccess], []),
        (noAccess, [read, write, upgradable, readOnly, noWrite, noAccess], []),
      ]
    }()
    /// Finds the metadata locks, which include the global read lock and the backup locks.
    ///
    /// MariaDB does not show the stage of a backup, so each of a client's backup locks counts.
    private var metadataLocks: String {
      let pairs = Self.conflicts.flatMap { row in
        row.granted.map { "'\(row.wanted) \($0) GRANTED'" } + row.pending.map { "'\(row.wanted) \($0) PENDING'" }
      }
      return """
        SELECT held.owner_thread_id AS holder, CASE WHEN held.object_type IN ('GLOBAL', 'COMMIT') \
        OR held.lock_type LIKE 'BACKUP_FTWRL%' THEN 'the global read lock' \
        WHEN held.object_type LIKE 'BACKUP%' THEN 'a backup lock' \
        ELSE CONCAT('a metadata lock on ', CONCAT_WS('.', held.object_schema, held.object_name)) END AS what, \
        held.lock_status = 'GRANTED' AS is_certain, NULL AS record \
        FROM \(Self.wantedLocks) STRAIGHT_JOIN performance_schema.metadata_locks held \
        ON \(Self.isSameObject("held", "wanted")) WHERE held.lock_type = 'EXCLUSIVE' \
        OR wanted.lock_type = 'EXCLUSIVE' AND held.lock_status = 'GRANTED' \
        OR CONCAT_WS(' ', wanted.lock_type, held.lock_type, held.lock_status) IN (\(pairs.joined(separator: ", "))) \
        OR held.lock_type REGEXP '^BACKUP_(START|FLUSH|WAIT|FTWRL|BLOCK)'
        """
    }
    /// Finds MariaDB's `LOCK TABLES … READ`, which it shows as the metadata lock of an ordinary query.
    ///
    /// The difference is that the table was opened before the session's current statement began. A session's events
    /// are numbered, and they are only the starts of its statements unless the user has enabled more instruments. The
    /// other sessions are therefore suspects, unless replication merely waits behind another request.
    private var lockedTables: String {
      """
      SELECT handle.owner_thread_id, CONCAT('a table lock on ', handle.object_schema, '.', handle.object_name), \
      owner.processlist_command = 'Sleep' OR handle.owner_event_id <= (SELECT SUM(count_star) \
      FROM performance_schema.events_stages_summary_by_thread_by_event_name WHERE thread_id = owner.thread_id), NULL \
      FROM \(Self.wantedLocks) STRAIGHT_JOIN performance_schema.table_handles handle \
      ON \(Self.isSameObject("handle", "wanted")) AND handle.external_lock IS NOT NULL \
      STRAIGHT_JOIN performance_schema.threads owner ON owner.thread_id = handle.owner_thread_id \
      WHERE wanted.lock_type = 'SHARED_WRITE' AND NOT EXISTS (SELECT 1 FROM performance_schema.metadata_locks other \
      WHERE \(Self.isSameObject("other", "wanted")) AND other.lock_status = 'PENDING' AND other.lock_type = 'EXCLUSIVE')
      """
    }
    /// Finds the sessions that have a table open which replication has to flush, or to lock outside InnoDB.
    ///
    /// The table is one that the replication thread has a metadata lock on, or that its `FLUSH TABLES` covers.
    private var openTables: String {
      """
      SELECT handle.owner_thread_id, CONCAT('the closing of ', handle.object_schema, '.', handle.object_name), \
      0, NULL FROM information_schema.processlist waiting \
      STRAIGHT_JOIN performance_schema.threads applier ON applier.processlist_id = waiting.id AND \(Self.isApplier) \
      AND waiting.state IN ('Waiting for table flush', 'Waiting for table level lock') \
      STRAIGHT_JOIN performance_schema.table_handles handle \
      LEFT JOIN performance_schema.metadata_locks own \
      ON own.owner_thread_id = applier.thread_id AND own.object_type = 'TABLE' \
      WHERE IF(own.object_type IS NULL, IFNULL(waiting.info, '') NOT REGEXP 'TABLES?[[:space:]]+[^[:space:]]' \
      OR LOCATE(handle.object_name, waiting.info), \(Self.isSameObject("handle", "own")))
      """
    }
    /// Finds the locks of InnoDB, which include gap locks.
    ///
    /// MariaDB shows the ID 0 for every transaction that has only read, so all that use the table are returned.
    private var rowLocks: String {
      guard flavor == .mariadb else {
        return """
          SELECT waits.blocking_thread_id, 'a row lock', 1, NULL FROM performance_schema.data_lock_waits waits \
          STRAIGHT_JOIN performance_schema.threads applier \
          ON applier.thread_id = waits.requesting_thread_id AND \(Self.isApplier)
          """
      }
      return """
        SELECT owner.thread_id, 'a row lock', holding.trx_id <> 0 AND holding.trx_state <> 'LOCK WAIT', \
        IF(holding.trx_id = 0, CONCAT(wanted.lock_space, ':', wanted.lock_page, ':', wanted.lock_rec), NULL) \
        FROM information_schema.innodb_lock_waits waits \
        STRAIGHT_JOIN information_schema.innodb_locks wanted ON wanted.lock_id = waits.requested_lock_id \
        STRAIGHT_JOIN information_schema.innodb_trx waiting ON waiting.trx_requested_lock_id = wanted.lock_id \
        STRAIGHT_JOIN performance_schema.threads applier \
        ON applier.processlist_id = waiting.trx_mysql_thread_id AND \(Self.isApplier) \
        STRAIGHT_JOIN information_schema.innodb_trx holding \
        ON holding.trx_id = waits.blocking_trx_id AND holding.trx_lock_structs > 0 \
        STRAIGHT_JOIN performance_schema.threads owner ON owner.processlist_id = holding.trx_mysql_thread_id \
        STRAIGHT_JOIN performance_schema.metadata_locks used ON used.owner_thread_id = owner.thread_id \
        WHERE holding.trx_id <> 0 OR 1 = LOCATE(BINARY CONCAT('`', REPLACE(used.object_schema, '`', '``'), '`.`', \
        REPLACE(used.object_name, '`', '``'), '`'), BINARY wanted.lock_table)
        """
    }
  }

  extension Blocker {
    /// Reads a row of `BlockerQuery`.
    init?(_ row: [String?]) {
      guard row.count == 6, let session = row[0].flatMap({ Int64($0) }) else { return nil }
      self.init(
        session: session, user: row[1] ?? "", lock: row[2] ?? "", isCertain: row[3] == "1",
        seconds: row[4].flatMap { Double($0) } ?? 0, record: row[5])
    }

    /// Returns whether MariaDB's `SHOW ENGINE INNODB STATUS` proves that the session has no lock on `record`.
    ///
    /// The status lists only ten groups of locks for each transaction, and omits transactions if it gets too long.
    func isCleared(by status: String) -> Bool {
      guard let place = record?.split(separator: ":"), place.count == 3,
        let own = status.split(separator: "\n---TRANSACTION ").dropFirst()
          .first(where: { $0.contains(" thread id \(session), ") }),
        !own.contains("SUPPRESSING FURTHER PRINTS"), !status.contains("... truncated..."),
        status.contains("END OF INNODB MONITOR OUTPUT"), own.contains("\nTABLE LOCK ")
      else { return false }
      return !own.split(separator: "\nRECORD LOCKS ").contains { group in
        group.hasPrefix("space id \(place[0]) page no \(place[1]) ")
          && (group + " ").split(separator: "\nRecord lock, heap no ").dropFirst()
            .contains { $0.prefix(while: \.isNumber) == place[2] }
      }
    }
  }
#endif
