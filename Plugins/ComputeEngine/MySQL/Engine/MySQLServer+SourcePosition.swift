#if MySQL
  import BorealisComputeEngine

  extension MySQLInstallation {
    /// Whether the cluster recovers the position in an external source's log, instead of `relay_log_recovery`.
    ///
    /// Replication in MySQL 9 can no longer run without workers. With them, the server's own recovery applies a
    /// transaction that the user has skipped, and fails for good if it cannot.
    var needsSourceRecovery: Bool { flavor == .mysql && version[0] >= 9 }
  }

  extension MySQLServer {
    /// The view that keeps the position while the server has none.
    private static let positionView: String = "mysql.rds_borealis_position"

    /// Discards the relay log, and continues after the last transaction of the source that was applied; blocks.
    ///
    /// The only worker stores its position with each commit, and the coordinator stores its own at intervals.
    func recoverSourcePosition(_ session: MySQLSession) throws(SQLError) {
      guard configuration.installation.needsSourceRecovery else { return }
      let positions: String = ["slave_relay_log_info", "slave_worker_info"].map {
        "SELECT Master_log_name AS file, Master_log_pos AS place FROM mysql.\($0) WHERE Channel_name = ''"
      }.joined(separator: " UNION ALL ")
      var found: SQLRow? = try session.query(
        "SELECT * FROM (\(positions)) p WHERE file <> '' ORDER BY LENGTH(file) DESC, file DESC, place DESC LIMIT 1"
      ).first
      if found == nil { found = try session.rowsIfExists("SELECT file, place FROM \(Self.positionView)")?.first }
      guard let found else { return }
      let (file, place): (String, String) = (BoundStatement.quoted("\(found[0])"), "\(found[1])")
      for statement in [
        "CREATE OR REPLACE SQL SECURITY INVOKER VIEW \(Self.positionView) AS SELECT \(file) AS file, \(place) AS place",
        "FLUSH LOCAL ENGINE LOGS", "RESET REPLICA",
        """
        CHANGE REPLICATION SOURCE TO SOURCE_LOG_FILE = \(file), SOURCE_LOG_POS = \(place), \
        ASSIGN_GTIDS_TO_ANONYMOUS_TRANSACTIONS = LOCAL
        """, "DROP VIEW \(Self.positionView)",
      ] { try session.execute(statement) }
    }
  }
#endif
