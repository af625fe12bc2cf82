#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisSystem
  import BorealisVolumeHost

  /// What a writer has found on the volume before its server starts.
  struct WriterHistory {
    var rewind: Rewind?
    /// Whether the only relay log is the one that the server creates when a source is configured.
    var hasUnusedRelayLog: Bool = false
  }

  // Replication with external servers at the start of a writer. Every step can be repeated after a crash.
  extension ServerStarter {
    /// Ends the replication that must not continue, and returns whether that from the source has to be started.
    func settleReplication(_ server: MySQLServer, _ data: DataDirectory, _ history: WriterHistory) throws -> Bool {
      let session: MySQLSession = try server.unloggedSession()
      let stored: SourceRecord? = try session.rowsIfExists(SourceRecord.query)?.first.map(SourceRecord.init)
      var (record, isSourceNamed): (SourceRecord, Bool) = (.stopped, false)
      if let source = SourceStatus(try session.query(SourceStatus.query)) {
        try server.recoverSourcePosition(session)
        var decider: SourceStart = SourceStart(stored: stored, rewind: history.rewind)
        decider.skipsStart = server.configuration.parameters["skip_replica_start"].map {
          ["on", "1", "true"].contains($0.lowercased())
        }
        if engine.isQuietCopy(start.cluster) { decider.skipsStart = true }
        if stored == nil { decider.signOfStop = try adopt(source, of: server, session, history) }
        let (decided, ending) = decider.decision
        let replication: ExternalReplication = source.replication(stored: decided)
        if let ending { start.onEvent(.ended([replication], ending)) }
        if stored == nil, decided == .running {
          start.onEvent(
            EventNotice(
              .externalReplicationAdopted,
              "\(replication.title) continues, but the previous release did not record whether it was running; if you "
                + "had stopped it, call mysql.rds_stop_replication again and check the data"))
        }
        (record, isSourceNamed) = (decided, ending != nil)
      }
      if record != stored { try session.execute(record.statement) }
      if let rewind = history.rewind {
        let position: String = try server.restartBinaryLog(withEmptyFile: data.withEmptyFile)
        start.log("[Note] The binary log was started again because \(rewind.cause). It had ended at \(position).")
        try reportEnd(after: rewind, session, namingSource: !isSourceNamed)
      }
      return record == .running
    }
    /// Starts the replication from the source; a failure is recorded, and does not prevent the start of the writer.
    func resumeReplication(_ server: MySQLServer) throws {
      let session: MySQLSession = try server.unloggedSession()
      do throws(SQLError) { try session.execute("START REPLICA") } catch {
        guard error.isAnswer else { throw error }
        let problem: String = "it could not be started (\(error.message)); reset the source and configure it again"
        try session.execute(SourceRecord(.failed, problem: problem).statement)
      }
    }

    /// Takes over a source that has no record, and returns any sign that it was not running.
    ///
    /// Migration: the databases in which releases up to 0.5.0 have configured a source. The server's own files are the
    /// same after `STOP REPLICA` as after a shutdown, so the evidence is indirect.
    private func adopt(
      _ source: SourceStatus, of server: MySQLServer, _ session: MySQLSession, _ history: WriterHistory
    )
      throws -> String?
    {
      if server.flavor == .mysql {
        do throws(SQLError) { try session.execute("CHANGE REPLICATION SOURCE TO \(server.flavor.sourceRetries)") } catch
        {
          start.warn("the writer may give up on an unreachable source until it is configured again: \(error.message)")
        }
      }
      if history.hasUnusedRelayLog, server.flavor == .mysql || !source.hasLogFile {
        return "it had never received anything"
      }
      return try server.signOfCutover(session)
    }

    /// Posts the event that names the replication which a rewind has ended.
    ///
    /// The volume does not know who was connected. If the previous writer did not run in this process, a retention time
    /// is taken as the sign that there are replicas.
    private func reportEnd(after rewind: Rewind, _ session: MySQLSession, namingSource: Bool) throws {
      let last: [ExternalReplication] = engine.lastReplication.withLock { $0[start.cluster] } ?? []
      let sources: [ExternalReplication] = last.filter { $0.kind == .source && $0.state != .stopped }
      if namingSource, !sources.isEmpty {
        start.onEvent(.ended(sources, "\(rewind.cause) to a time at which this replication was not running"))
      }
      var replicas: [ExternalReplication] = last.filter { $0.kind == .replica }
      if replicas.isEmpty, try session.retentionHours() != nil {
        replicas = [ExternalReplication(.replica, name: "any external replica", state: .failed)]
      }
      guard !replicas.isEmpty else { return }
      let explanation: String =
        "\(rewind.cause), so the writer has a new binary log; a replica stops with error 1236, and has to be loaded again"
      start.onEvent(.ended(replicas, explanation))
    }
  }

  extension MySQLSession {
    /// Returns the rows of a query, or nil if its table or view does not exist.
    func rowsIfExists(_ sql: String) throws(SQLError) -> [SQLRow]? {
      do throws(SQLError) { return try query(sql) } catch {
        guard error.has(ServerFailure.unknownTable) else { throw error }
        return nil
      }
    }
    /// Returns the user's binary log retention.
    ///
    /// Migration: the databases whose system objects are those of release 0.5.0, which lack the view.
    func retentionHours() throws(SQLError) -> Int? {
      let rows: [SQLRow]? =
        if let current = try rowsIfExists("SELECT hours FROM \(SystemObjects.retentionView)") { current } else {
          try rowsIfExists(SystemObjects.retentionQuery)
        }
      return try rows?.first?.get(0, as: Int?.self) ?? nil
    }
  }
#endif
