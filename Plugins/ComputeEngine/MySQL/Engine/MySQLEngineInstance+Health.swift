#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisCore
  import BorealisDatabaseServer
  import BorealisFileSystem
  import BorealisSystem

  // Health checks, measurements and replica lag.
  extension MySQLEngineInstance {
    /// The SQL condition that a row of `processlist` is an external client.
    ///
    /// The host `localhost` is excluded because it denotes the Unix socket, which only this process can use.
    static let isOtherClient =
      "host <> 'localhost' AND user NOT IN ('\(Accounts.clusterUser)', 'system user', 'event_scheduler')"
    private static func healthQuery(_ flavor: MySQLFlavor) -> String {
      """
      SELECT @@GLOBAL.sync_binlog, COUNT(*), \
      COALESCE(SUM(command NOT IN ('Sleep', 'Binlog Dump', 'Binlog Dump GTID')), 0), \(flavor.commitColumns) \
      FROM information_schema.processlist WHERE \(isOtherClient)
      """
    }

    static func openProbe(_ server: MySQLServer) async throws(SQLError) -> SessionThread {
      try await SessionThread.start(cancellation: "", cancel: {}) { cutter throws(SQLError) in
        let session = try MySQLSession(server.target(), cutter: cutter)
        try session.execute(KeptConnection.preamble)
        return session
      }
    }

    func checkHealth(timeoutMilliseconds: UInt64) async throws(EngineError) {
      let (attachment, isChanging, isIsolated) = state.withLock { ($0.attachment, $0.own.isChanging, $0.isIsolated) }
      let name = context.instance
      if isChanging { throw EngineError(.unresponsive, name, "the instance is switching to different storage") }
      guard let attachment, !state.isTerminated else { throw state.ended }
      let database = attachment.database
      try state.checkNotFenced(database.storage)
      let isExpired = database.replica?.view.isExpired == true
      if isExpired || !database.server.isRunning || !database.mount.isMounted, terminate(ifStill: attachment) {
        let reason =
          isExpired ? "the reader's read point has expired" : "the server has exited\(database.server.logExcerpt)"
        throw EngineError(.terminated, name, reason)
      }
      let isAnswered = await withTimeout(milliseconds: timeoutMilliseconds) { [self] in
        // An instance with the injected fault `EngineFault.isolate` acts as if its server did not respond.
        guard isIsolated else { return await runHealthQuery(attachment) }
        try? await Task.sleep(for: .milliseconds(timeoutMilliseconds))
        return false
      }
      if state.isTerminated { throw state.ended }
      try state.checkNotFenced(database.storage)
      guard isAnswered == true || !isIsolated && database.replica?.conflicts.isResolving == true else {
        throw EngineError(.unresponsive, name, "the server did not respond within \(timeoutMilliseconds) ms")
      }
      database.limit?.recheck()
      if let verdict = attachment.comparison?.verdict ?? database.replica?.condition.verdict {
        beginReplacement(of: attachment, verdict)
      }
    }
    /// Runs the health query, records its results, and returns whether the server responded.
    private func runHealthQuery(_ attachment: Attachment) async -> Bool {
      let (server, query) = (attachment.database.server, Self.healthQuery(engine.options.flavor))
      var probe = state.withLock { $0.attachment?.generation == attachment.generation ? $0.own.probe : nil }
      for _ in 0..<2 {
        do {
          let thread = if let probe { probe } else { try await Self.openProbe(server) }
          state.withLock { if $0.attachment?.generation == attachment.generation { $0.own.probe = thread } }
          guard let row = try await thread.perform({ try $0.query(query) }).first else { return false }
          let (others, active): (Int, Int) = (try row.get(1), try row.get(2))
          state.withLock { state in
            state.own.otherConnections = others
            if active > 0 { state.statistics.lastUse = SystemClock.now.nanoseconds }
          }
          countCommits(row, on: attachment)
          // The writer needs `sync_binlog = 1`. Only tests set `overrides`, to run without such mandatory values.
          if attachment.database.replica == nil, row[0] != 1, engine.options.overrides.isEmpty {
            context.warn("sync_binlog was changed to \(row[0]), which can lose commits; it is set to 1 again")
            _ = try await thread.perform { try $0.execute("SET GLOBAL sync_binlog = 1") }
          }
          return true
        } catch {
          // An error response shows that the server is alive. If `sync_binlog` could not be set, the next check warns
          // and tries again.
          if (error as? SQLError)?.isAnswer == true { return true }
          probe = nil
        }
      }
      return false
    }

    func measure() async -> EngineUsage {
      guard let database else { return EngineUsage() }
      return await onThread {
        database.meter.withLock {
          let usage = $0.measure(database.server.pid, mountThreads: database.mount.threads, sharedBytes: 0)
          return database.server.comparisonCost.withLock { $0.deducted(from: usage, now: SystemClock.now) }
        }
      }
    }
    /// Returns whether a client, a scheduled event or replication with an external server is active, or true on an
    /// error.
    ///
    /// Any of these keeps an idle serverless cluster from pausing.
    func hasOtherClients() async -> Bool {
      guard let database else { return false }
      // `retiring` is a reader's previous server, which is kept only while it still has clients.
      guard state.withLock({ $0.own.retiring == nil }) else { return true }
      let isWriter = database.replica == nil
      let query = """
        SELECT COUNT(*) FROM information_schema.processlist WHERE \(Self.isOtherClient) \
        OR command = 'Connect' AND user <> '\(Accounts.clusterUser)' AND user <> 'system user' \
        OR \(isWriter) AND user = 'system user' AND command <> 'Daemon'
        """
      return await onThread { (try? database.server.admin.query(query))?.first?[0] != 0 }
    }

    /// Waits until this instance has applied everything that the writer has committed so far.
    ///
    /// That includes all commits up to `lsn`, so the argument is not used.
    func waitUntilVisible(_ lsn: LSN, timeoutMilliseconds: UInt64) async -> Bool {
      guard let attachment = state.attachment else { return false }
      guard let replica = attachment.database.replica else { return true }
      let isVisible = await withTimeout(milliseconds: timeoutMilliseconds) {
        await onThread {
          (try? replica.writerPosition()).map { replica.wait(for: $0, milliseconds: timeoutMilliseconds) } ?? false
        }
      }
      return isVisible == true
    }
  }
#endif
