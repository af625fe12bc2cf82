import BorealisComputeEngine

/// A user's subscription, as the catalog and the statistics show it.
struct ListedSubscription {
  let oid: Int
  let name: String
  let database: String
  let isEnabled: Bool
  let hasSlot: Bool
  /// Whether `max_logical_replication_workers` allows any worker, which it does not in a clone or a restore.
  let mayRun: Bool
  var sample: SubscriptionWatch.Sample

  func replication(_ state: ExternalReplication.State, _ problem: String? = nil) -> ExternalReplication {
    ExternalReplication(.subscription, name: name, database: database, state: state, problem: problem)
  }
}

// The queries for replication with outside servers. They omit that of readers and of blue/green deployments.
extension PQSession {
  /// Returns the permanent replication slots.
  func replicationSlots() throws(SQLError) -> [ExternalReplication] {
    let sql: String = """
      SELECT slot_name::text, database::text, active, wal_status IS NOT DISTINCT FROM 'lost' FROM pg_replication_slots
      WHERE NOT temporary AND NOT starts_with(slot_name::text, '\(BlueGreenServer.name)_') ORDER BY slot_name
      """
    return try query(sql, parameters: []).map { row throws(SQLError) in
      var slot: ExternalReplication = try ExternalReplication(
        .slot, name: row.get(0), database: row.get(1, as: String?.self), state: row.get(2) ? .running : .idle)
      if try row.get(3) {
        slot.state = .failed
        slot.problem =
          "the slot is invalid, because the database was rewound or the consumer fell behind by more than "
          + "max_slot_wal_keep_size; drop it with pg_drop_replication_slot, and give the consumer a new copy of the data"
      }
      return slot
    }
  }
  /// Returns the clients that stream the WAL without a permanent slot.
  func slotlessReplicas() throws(SQLError) -> [ExternalReplication] {
    let sql: String = """
      SELECT DISTINCT concat_ws(' at ', nullif(application_name, ''), coalesce(host(client_addr), 'localhost'))
      FROM pg_stat_replication r
      WHERE state IN ('catchup', 'streaming') AND usename <> '\(ClusterRole.name)'
        AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = r.pid AND NOT temporary) ORDER BY 1
      """
    return try query(sql, parameters: []).map { row throws(SQLError) in
      ExternalReplication(.replica, name: try row.get(0), state: .running)
    }
  }
  /// Returns the subscriptions of all databases; their `copyErrors` are 0 before version 15.
  func subscriptions(version: Int) throws(SQLError) -> [ListedSubscription] {
    let isLeader: String = version >= 16 ? "w.leader_pid IS NULL" : "true"
    let errors: String =
      version >= 15 ? "(SELECT sync_error_count FROM pg_stat_subscription_stats WHERE subid = s.oid)" : "0"
    let sql: String = """
      SELECT s.oid::bigint, s.subname::text, datname::text, subenabled, subslotname IS NOT NULL,
        current_setting('max_logical_replication_workers')::int > 0, w.pid,
        coalesce(extract(epoch FROM clock_timestamp() - backend_start) * 1000, 0)::bigint,
        coalesce((SELECT remote_lsn - '0/0' FROM pg_replication_origin_status WHERE external_id = 'pg_' || s.oid), 0)::bigint,
        coalesce(w.latest_end_lsn - '0/0', 0)::bigint,
        EXISTS (SELECT FROM pg_stat_subscription WHERE subid = s.oid AND relid IS NOT NULL), coalesce(\(errors), 0)
      FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid
        LEFT JOIN pg_stat_subscription w
          ON w.subid = s.oid AND w.relid IS NULL AND w.received_lsn IS NOT NULL AND \(isLeader)
        LEFT JOIN pg_stat_get_activity(NULL) a ON a.pid = w.pid
      WHERE s.subname <> '\(BlueGreenServer.name)' ORDER BY datname, s.subname
      """
    return try query(sql, parameters: []).map { row throws(SQLError) in
      let (pid, age): (Int?, Int) = (try row.get(6), try row.get(7))
      let sample: SubscriptionWatch.Sample = try SubscriptionWatch.Sample(
        worker: pid.map { ($0, UInt64(clamping: age)) }, applied: row.get(8), announced: row.get(9),
        isCopying: row.get(10), copyErrors: row.get(11))
      return try ListedSubscription(
        oid: row.get(0), name: row.get(1), database: row.get(2), isEnabled: row.get(3), hasSlot: row.get(4),
        mayRun: row.get(5), sample: sample)
    }
  }
}
