#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisFileSystem

  extension MySQLEngineInstance: ActivityReportingEngineInstance {
    /// Lists the threads that are running a statement, with their thread state as the wait event.
    ///
    /// Thread states do not distinguish computation from page reads, so every state that is not a known wait counts as
    /// CPU.
    private static let activityQuery = """
      SELECT CASE WHEN state LIKE '%commit%' OR state = 'query end' THEN 'IO' \
      WHEN state LIKE 'Waiting for %lock%' OR state = 'User lock' THEN 'Lock' \
      WHEN state IN ('Sending to client', 'Receiving from client', 'Writing to net', 'Reading from net') THEN 'Client' \
      WHEN state = 'User sleep' THEN 'Timeout' WHEN state LIKE 'Waiting %' THEN 'Wait' \
      ELSE '\(ActiveSession.cpu)' END, state, LEFT(info, 4096), user, db, '', \
      IF(host = 'localhost', '', LEFT(host, CHAR_LENGTH(host) - LOCATE(':', REVERSE(host)))) \
      FROM information_schema.processlist WHERE command IN ('Query', 'Execute') AND info IS NOT NULL \
      AND user NOT IN ('\(Accounts.clusterUser)', 'system user') AND id <> CONNECTION_ID()
      """

    /// Samples the sessions on the health check connection, so that sampling never takes a connection from the clients.
    func activity(slowQueryTime: Duration) async -> EngineActivity? {
      guard let database, let probe = state.withLock({ $0.own.probe }),
        let rows = try? await probe.perform({ try $0.query(Self.activityQuery) })
      else { return nil }
      return EngineActivity(rows: rows, mount: database.mount) { $0.waitType == "IO" }
    }
  }
#endif
