#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisSystem

  /// Periodically purges a writer's binary logs, restores the cluster's accounts and rotates the slow query log.
  final class WriterMaintenance: Sendable {
    /// The bytes of the newest binary logs that are kept if the user has set no retention time.
    ///
    /// Some logs must be kept, because a starting reader replays the events that were logged since its view was opened.
    private static let keptBytes: Int64 = 256 << 20

    private let server: MySQLServer
    private let context: InstanceContext
    private let connection: KeptConnection
    private let signal = ThreadSignal()

    init(_ server: MySQLServer, _ context: InstanceContext) {
      (self.server, self.context, connection) = (server, context, KeptConnection(server.target()))
      _ = WorkerThread("writer upkeep") { [self] in
        var (purges, repairs) = (FailureFilter(), FailureFilter())
        repeat {
          if let message = purges.run(purgeLogs) { context.warn("the binary logs could not be purged: \(message)") }
          if let message = repairs.run(restoreAccounts) {
            context.warn("the cluster's accounts could not be restored: \(message)")
          }
          server.rotateSlowLog()
        } while !signal.wait(milliseconds: 5000)
      }
    }
    func end() {
      signal.raise()
      connection.close()
    }

    private func purgeLogs() throws(SQLError) {
      let logs = try connection.query("SHOW BINARY LOGS")
      var (first, bytes) = (logs.count, Int64(0))
      while first > 0, bytes < Self.keptBytes {
        first -= 1
        bytes += try logs[first].get(1)
      }
      guard first > 0 else { return }
      if let hours: Int = try connection.query(SystemObjects.retentionQuery).first?.get(0, as: Int?.self) ?? nil {
        try connection.query("PURGE BINARY LOGS BEFORE NOW() - INTERVAL \(hours) HOUR")
      } else {
        try connection.query("PURGE BINARY LOGS TO \(BoundStatement.quoted("\(logs[first][0])"))")
      }
    }
    /// Restores the two accounts with which the cluster itself logs in, if the server refuses the login of either one.
    ///
    /// They are `borealisadmin` and the master user's account for `localhost`, which a user may have changed or
    /// dropped. The statements run on `connection`, which is still logged in, and reach only the readers.
    private func restoreAccounts() throws(SQLError) {
      for asMaster in [false, true] {
        do throws(SQLError) { try MySQLSession(server.target(asMaster: asMaster)).close() } catch {
          guard error.isAnswer, error.code != .tooManyConnections else { return }
          try server.configuration.accounts.restoration.apply { sql throws(SQLError) in try connection.query(sql) }
          return context.warn("an account of the cluster could not log in (\(error.message)), so it was restored")
        }
      }
    }
  }

  /// Selects the failures of a periodic task that are logged, so that a lasting one appears only once.
  struct FailureFilter {
    private var last: String?

    /// Runs the task, and returns the message of its error unless the previous run has failed with the same one.
    ///
    /// The error of a server that does not respond is not returned, because the health checks report that failure.
    mutating func run(_ task: () throws(SQLError) -> Void) -> String? {
      do throws(SQLError) { try task() } catch {
        guard error.code != .connectionLost, error.code != .unavailable, error.message != last else { return nil }
        last = error.message
        return last
      }
      last = nil
      return nil
    }
  }

  extension MySQLServer {
    /// Starts a new slow query log after 16 MiB, and keeps the previous one.
    func rotateSlowLog() {
      var status = stat()
      guard lstat(configuration.slowLog, &status) == 0, status.st_size > 16 << 20 else { return }
      rename(configuration.slowLog, configuration.slowLog + ".1")
      _ = try? admin.query("FLUSH LOCAL SLOW LOGS")
    }
  }
#endif
