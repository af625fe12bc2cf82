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
    private let hasSkipped: Guarded<Bool> = Guarded(false)
    private let signal: ThreadSignal = ThreadSignal()

    init(_ server: MySQLServer, _ starter: ServerStarter) {
      self.server = server
      (engine, context, connection) = (starter.engine, starter.start, KeptConnection(server.target()))
      _ = WorkerThread("replication watch") { [self] in
        var (failures, change): (FailureFilter, SourceRecord?) = (FailureFilter(), nil)
        // A backlog has many transactions of RDS, so the writer is queried often for a while after each one.
        var quickPolls: Int = 0
        repeat {
          quickPolls = max(0, quickPolls - 1)
          if let message = failures.run({ () throws(SQLError) in if try poll(&change) { quickPolls = 20 } }) {
            context.warn("the replication with external servers could not be checked: \(message)")
          }
        } while !signal.wait(milliseconds: change != nil ? 500 : quickPolls > 0 ? 100 : 2000)
      }
    }
    func end() {
      signal.raise()
      connection.close()
    }
    var replication: [ExternalReplication]? { watch.withLock { $0.replication(at: SystemClock.now) } }

    /// Queries the writer, posts the events that follow, and returns whether it has skipped a transaction.
    ///
    /// `change` is the record that the previous call found, if it differed from the stored one. A change is stored only
    /// when it is found twice, because a procedure changes the threads and the record one after the other.
    private func poll(_ change: inout SourceRecord?) throws(SQLError) -> Bool {
      let previous: SourceRecord? = exchange(&change, with: nil)
      var found: [ExternalReplication] = []
      if let status = SourceStatus(try connection.query(SourceStatus.query)) {
        var stored: SourceRecord = try storedRecord()
        if stored == .running, try skipTransactionOfRDS(status) { return true }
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
      return false
    }
    private func storedRecord() throws(SQLError) -> SourceRecord {
      try connection.query(SourceRecord.query).first.map(SourceRecord.init) ?? .stopped
    }
    /// Skips the transaction at which MariaDB has failed if it is an `RDSTransaction`, and returns whether it was.
    private func skipTransactionOfRDS(_ status: SourceStatus) throws(SQLError) -> Bool {
      guard server.flavor == .mariadb, !status.isApplying, status.applierError != 0, status.receiver != .stopped else {
        return false
      }
      let applied: String = "\(try connection.query(server.flavor.appliedPosition).first?[0] ?? .null)"
      guard RDSTransaction.isNext(in: try relayEvents(of: status), after: applied) else { return false }
      try connection.query("SET GLOBAL sql_slave_skip_counter = 1; START REPLICA SQL_THREAD")
      // The user may be stopping the replication at the same time.
      if try storedRecord() != .running { try connection.query("STOP REPLICA; SET GLOBAL sql_slave_skip_counter = 0") }
      guard !hasSkipped.withLock({ exchange(&$0, with: true) }) else { return true }
      context.onEvent(
        EventNotice(
          .externalReplicationFiltered, "replication leaves out the source's changes of the tables mysql.rds_*"))
      return true
    }
    /// Returns the first events that may not have been applied, as far as they can be read.
    private func relayEvents(of status: SourceStatus) throws(SQLError) -> [RDSTransaction.Event] {
      var events: [RDSTransaction.Event] = []
      var (file, position): (String, UInt64) = (status.relayFile, status.relayPosition)
      // Each connection to the source and each of its files begins another relay log.
      for _ in 0..<10 {
        let query: String = "SHOW RELAYLOG EVENTS IN \(BoundStatement.quoted(file)) FROM \(position) LIMIT 200"
        do throws(SQLError) {
          events += try connection.query(query).map { RDSTransaction.Event(type: "\($0[2])", info: "\($0[5])") }
        } catch {
          guard error.isAnswer else { throw error }
          break
        }
        guard let last = events.last, last.type == "Rotate", last.info.hasPrefix("relay.") else { break }
        (file, position) = (String(last.info.prefix { $0 != ";" }), 4)
      }
      return events
    }
  }

  extension MySQLEngineInstance: ExternallyReplicatingEngineInstance {
    var externalReplication: [ExternalReplication]? { database?.monitor?.replication }
  }
#endif
