import BorealisComputeEngine
import BorealisDatabaseServer
import BorealisFileSystem

extension PostgreSQLEngineInstance: ActivityReportingEngineInstance {
  /// Lists the clients and the workers that are running a statement.
  ///
  /// If a user has locked `pg_database`, the query fails after its connection's `lock_timeout`, and `activity` returns
  /// nil.
  private static let activityQuery = """
    select coalesce(wait_event_type, '\(ActiveSession.cpu)'), coalesce(wait_event, '\(ActiveSession.cpu)'), query,
      coalesce(pg_get_userbyid(usesysid)::text, ''),
      coalesce((select datname::text from pg_database where oid = datid), ''), application_name,
      coalesce(host(client_addr), '')
    from pg_stat_get_activity(null)
    where state in ('active', 'fastpath function call') and (\(OwnConnection.isOther)
      or application_name = '\(OwnConnection.session.rawValue)' or backend_type not in ('client backend', 'walsender'))
    """
  /// The wait events of a commit, in lower case because their capitalization depends on the PostgreSQL version.
  private static let commitWaits: Set = ["walsync", "walwrite", "syncrep"]

  /// Samples the active sessions, reusing the health checks' connection so that no further connection slot is needed.
  package func activity(slowQueryTime: Duration) async -> EngineActivity? {
    guard let database = attachment()?.database, let probe = state.withLock({ $0.own.probe }),
      let rows = try? await probe.perform({ try $0.query(Self.activityQuery, preparedAs: "borealis_activity") })
    else { return nil }
    return EngineActivity(rows: rows, mount: database.mount) { Self.commitWaits.contains($0.waitEvent.lowercased()) }
  }
}
