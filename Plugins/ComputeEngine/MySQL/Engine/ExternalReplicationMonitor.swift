#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisCore
  import BorealisDatabaseServer
  import BorealisSystem

  /// Periodically queries a writer for its external source and replicas, and keeps its `SourceRecord` current.
  final class ExternalReplicationMonitor: Sendable {
    /// Lists the clients that read the binary log, other than the cluster's readers, without their changing ports.
    private static let replicasQuery: String = """
      SELECT CONCAT(user, '@', IF(host = 'localhost', host, LEFT(host, CHAR_LENGTH(host) - LOCATE(':', REVERSE(host))))) \
      FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%' AND user <> '\(Accounts.clusterUser)' ORDER BY 1
      """

    private let server: MySQLServer
    private let engine: MySQLEngine
    private let context: InstanceContext
    private let connection: KeptConnection
    private let watch: Guarded<ExternalReplicationWatch> = Guarded(ExternalReplicationWatch())
    private let signal: ThreadSignal = ThreadSignal()

    init(_ server: MySQLServer, _ starter: ServerStarter) {
      self.server = server
      (engine, context, connection) = (starter.engine, starter.start, KeptConnection(server.target()))
      _ = WorkerThread("replication watch") { [self] in
        var (failures, change): (FailureFilter, SourceRecord?) = (FailureFilter(), nil)
        repeat {
          if let message = failures.run({ () throws(SQLError) in try poll(&change) }) {
            context.warn("the replication with external servers could not be checked: \(message)")
          }
        } while !signal.wait(milliseconds: change == nil ? 2000 : 500)
      }
    }
    func end() {
      signal.raise()
      connection.close()
    }
    var replication: [ExternalReplication]? { watch.withLock { $0.replication(at: SystemClock.now) } }

    /// Queries the writer, and posts the events that follow.
    ///
    /// `change` is the record that the previous call found, if it differed from the stored one. A change is stored only
    /// when it is found twice, because a procedure changes the threads and the record one after the other.
    private func poll(_ change: inout SourceRecord?) throws(SQLError) {
      let previous: SourceRecord? = exchange(&change, with: nil)
      var found: [ExternalReplication] = []
      if let status = SourceStatus(try connection.query(SourceStatus.query)) {
        var stored: SourceRecord = try storedRecord()
        if !status.isApplying, !status.hasFilter, stored == .running, server.takeFailureAtRDSTable() {
          return try ignoreRDSTables()
        }
        let current: SourceRecord = status.record(after: stored)
        if current != stored, current == previous, (try? connection.query(current.statement)) != nil {
          stored = current
        }
        if current != stored { change = current }
        found.append(status.replication(stored: stored))
      }
      found += try connection.query(Self.replicasQuery).map {
        ExternalReplication(.replica, name: "\($0[0])", state: .running)
      }
      engine.lastReplication.withLock { $0[context.cluster] = found }
      for event in watch.withLock({ $0.observe(found, at: SystemClock.now) }) { context.onEvent(event) }
    }
    private func storedRecord() throws(SQLError) -> SourceRecord {
      try connection.query(SourceRecord.query).first.map(SourceRecord.init) ?? .stopped
    }
    /// Gives MariaDB the filter that MySQL always has, and continues the replication.
    ///
    /// With any table filter, MariaDB also ignores `ALTER SEQUENCE`, so only a source that needs the filter gets it.
    private func ignoreRDSTables() throws(SQLError) {
      let pattern: String = BoundStatement.quoted(SystemObjects.tablePattern)
      try connection.query("STOP REPLICA; SET GLOBAL replicate_wild_ignore_table = \(pattern)")
      // The user may be stopping the replication at the same time.
      if try storedRecord() == .running { try connection.query("START REPLICA") }
      if try storedRecord() != .running { try connection.query("STOP REPLICA") }
      context.onEvent(
        EventNotice(
          .externalReplicationFiltered,
          "replication continues without the source's changes of the tables mysql.rds_*; MariaDB now also ignores the "
            + "source's ALTER SEQUENCE statements, so run those on the cluster too"))
    }
  }

  extension MySQLEngineInstance: ExternallyReplicatingEngineInstance {
    var externalReplication: [ExternalReplication]? { database?.monitor?.replication }
  }
#endif
