#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisCore
  import BorealisDatabaseServer
  import BorealisSystem

  /// Sets up binary log replication on a reader's server, and monitors its lag and its errors on a thread.
  ///
  /// The thread asks the writer for its binary log position, and waits until the reader has applied the log up to
  /// there. The lag is therefore what a client would see, whatever holds replication up.
  final class Replica: Sendable {
    private struct State: Sendable {
      var isEnded = false
      /// The writer's positions that the reader has not applied, oldest first.
      var outstanding: [(position: SQLValue, askedAt: Instant)] = []
      /// When the writer last answered, if it does not answer now.
      var unresponsiveSince: Instant?
      /// The nanoseconds that the reader took to reach the last position, or 0 if a later poll of the writer has found
      /// nothing to apply.
      var lastDelay: UInt64 = 0
      /// The error with which replication has stopped, and when that was noticed.
      var stop: (error: String, since: Instant)?
      /// When `resets` noticed that the writer's binary log may have been reset.
      var resetAt: Instant?
      /// Whether a MariaDB reader has applied all events that it has received.
      ///
      /// A reader that lags far behind normally gets a new server. In this state, a new server would wait for the same
      /// events, so `condition` reports no backlog.
      var isWaitingForEvents = false

      var failure: (error: String, since: Instant)? { resetAt.map { ("RESET was run on the writer", $0) } ?? stop }
    }
    let view: ReaderView
    let conflicts: ConflictWatch
    private let server: MySQLServer
    private let startSeconds: Double
    private let writer: KeptConnection
    private let own: KeptConnection
    private let state = Guarded(State())
    /// It stays locked while the writer is asked, so that it gets the answers in their order.
    private let resets: Guarded<ResetWatch> = Guarded(ResetWatch())
    private let signal = ThreadSignal()

    /// Makes a server that has just started follow the writer; blocks.
    init(_ server: MySQLServer, _ view: ReaderView, _ starter: ServerStarter, startSeconds: Double) throws(ServerError)
    {
      guard case .reader(_, let address?) = starter.storage, let authority = server.certificates?.authority else {
        throw ServerError(.notStarted, "reader \(server.instance)", "the writer has not reported an address")
      }
      let password = server.configuration.accounts.clusterPassword
      writer = KeptConnection(
        MySQLTarget(
          place: .network(address, authority: authority), user: Accounts.clusterUser, password: password,
          timeoutSeconds: 3))
      try view.alterations.watch(server, writer: writer, refusesFullText: try server.chooseWorkers())
      try server.runUnlogged(BlockerQuery(flavor: server.flavor).setup)
      try server.runUnlogged(server.flavor.follow(address, password: password, authority: authority))
      // The view has the writer's old binary logs. Unless they are removed here, their pages would have to be copied
      // into the overlay to stay readable after the writer has purged them from the volume.
      do throws(SQLError) {
        if let current = try server.admin.query("SHOW BINARY LOGS").last?[0] {
          try server.admin.query("PURGE BINARY LOGS TO \(BoundStatement.quoted("\(current)"))")
        }
      } catch { starter.start.log("[Note] The reader could not purge its copy of the binary logs: \(error.message)") }
      (self.server, self.view, self.startSeconds) = (server, view, startSeconds)
      conflicts = ConflictWatch(server, starter.start) { [state] in state.withLock { $0.outstanding.first?.askedAt } }
      own = KeptConnection(server.target())
      _ = WorkerThread("replica") { [self] in run() }
    }
    func end() {
      state.withLock { $0.isEnded = true }
      signal.raise()
      for connection in [writer, own] { connection.close() }
      conflicts.end()
      view.end()
    }

    /// The replica lag; while the writer does not answer, it is at least the time since its last answer.
    var lagMilliseconds: Double {
      let now = SystemClock.now
      return state.withLock { state in
        let since = [state.outstanding.first?.askedAt, state.unresponsiveSince, state.failure?.since].compactMap(\.self)
          .min()
        return Double(max(state.lastDelay, since.map { now.nanoseconds(since: min($0, now)) } ?? 0)) / 1e6
      }
    }
    var condition: ReaderCondition {
      var condition = ReaderCondition(
        viewFailure: view.failure, privateBytes: view.privateBytes, limit: view.limit, startSeconds: startSeconds)
      state.withLock { state in
        guard state.unresponsiveSince == nil else { return }
        condition.replicationError = view.alterations.refusal ?? state.failure?.error
        guard !state.isWaitingForEvents else { return }
        guard let askedAt = state.outstanding.first?.askedAt else { return }
        let seconds = Double(SystemClock.now.nanoseconds(since: askedAt)) / 1e9
        condition.backlogSeconds = seconds - conflicts.excusedSeconds(since: askedAt)
      }
      return condition
    }

    /// Returns the position of everything that the writer has committed; blocks.
    func writerPosition() throws(SQLError) -> SQLValue {
      let result: Result<SQLValue, SQLError>? = resets.withLock(within: 10_000) { watch in
        Result { () throws(SQLError) in try askWriter(&watch) }
      }
      guard let result else { throw SQLError(.unavailable, "the writer does not respond") }
      return try result.get()
    }
    private func askWriter(_ watch: inout ResetWatch) throws(SQLError) -> SQLValue {
      let rows: [SQLRow] = try writer.query(
        "SELECT \(server.flavor.commitColumns); SHOW GLOBAL STATUS LIKE 'Com_reset'; \(SourceStatus.query)")
      guard rows.count >= 2, let count = Int("\(rows[1][1])") else {
        throw SQLError(.engine, "the writer has not reported its position")
      }
      let transactions: UInt64 = MySQLEngineInstance.lastSequenceNumber(of: "\(rows[0][0])", in: "\(rows[0][1])")
      watch.observe(
        ResetWatch.Sample(transactions: transactions, resets: count, hasSource: rows.count > 2), at: SystemClock.now)
      if let resetAt = watch.resetAt { state.withLock { $0.resetAt = resetAt } }
      return rows[0][1]
    }
    /// Blocks until the reader has applied a position, and returns false if the timeout expires first.
    func wait(for position: SQLValue, milliseconds: UInt64) -> Bool {
      guard state.withLock({ $0.failure == nil }) else { return false }
      let seconds = Double(max(1, milliseconds)) / 1000
      return (try? MySQLSession(server.target()).query(server.flavor.waitForPosition, position, seconds))?.first?[0]
        == 1
    }

    private func run() {
      var (last, checkedAt, answeredAt) = (SQLValue.null, Instant.zero, SystemClock.now)
      while !state.withLock({ $0.isEnded }) {
        let now = SystemClock.now
        let position = try? writerPosition()
        let isNew = position != nil && position != last
        if let position { (last, answeredAt) = (position, now) }
        state.withLock { state in
          state.unresponsiveSince = position == nil ? answeredAt : nil
          if isNew, state.outstanding.count < 1000 { state.outstanding.append((last, now)) }
          if state.outstanding.isEmpty { state.lastDelay = 0 }
        }
        let isCurrent = catchUp()
        if isCurrent, position != nil { view.note(appliedUpTo: now) }
        if now >= checkedAt.advanced(byMilliseconds: isCurrent && !isNew ? 5000 : 200) {
          checkedAt = now
          inspect()
          server.rotateSlowLog()
        }
        signal.wait(milliseconds: !isCurrent ? 50 : isNew ? 250 : 1000)
      }
    }
    /// Waits briefly for each outstanding position, and returns whether the reader has applied them all.
    private func catchUp() -> Bool {
      while let (position, askedAt) = state.withLock({ $0.outstanding.first }) {
        guard (try? own.query(server.flavor.waitForPosition, position, 0.2))?.first?[0] == 1 else { return false }
        state.withLock { state in
          state.outstanding.removeFirst()
          state.lastDelay = SystemClock.now.nanoseconds(since: askedAt)
        }
      }
      return true
    }

    /// Looks for an error that has stopped replication.
    private func inspect() {
      guard let rows = try? own.query("SHOW REPLICA STATUS") else { return }
      var error: String? = rows.isEmpty ? "it is not configured" : nil
      for thread in ["IO", "SQL"] {
        guard let row = rows.first, row["Replica_\(thread)_Running"] ?? row["Slave_\(thread)_Running"] == "No" else {
          continue
        }
        // Only the error number is reported, because the message may contain values of rows. The message is in the
        // server's log.
        error = "error \(row["Last_\(thread)_Errno"] ?? 0) in the \(thread) thread"
      }
      state.withLock { state in
        state.stop = error.map { ($0, state.stop?.since ?? SystemClock.now) }
        // A MariaDB writer reports a position before it is durable, and sends its events only afterwards. While the
        // volume has no write quorum, the reader therefore cannot reach that position, although it has applied all
        // events that it has received.
        state.isWaitingForEvents = rows.first?["Seconds_Behind_Master"] == 0
      }
    }
  }

  extension MySQLServer {
    /// Gives a reader with a full-text index one worker, and returns whether a first such index needs a new server.
    ///
    /// Phrase searches miss rows that were not committed in the order of their insertion, as happens with several
    /// workers. A number that the user has set stays in effect.
    fileprivate func chooseWorkers() throws(ServerError) -> Bool {
      let names: [String] =
        flavor == .mysql
        ? ["replica_parallel_workers", "slave_parallel_workers"] : ["slave_parallel_threads", "slave_parallel_workers"]
      guard names.allSatisfy({ configuration.parameters[$0] == nil }) else { return false }
      do throws(SQLError) {
        guard try hasFullTextIndex() else { return true }
        try admin.query("SET GLOBAL \(names[0]) = 1")
        return false
      } catch {
        throw ServerError(.notStarted, "server of \(instance)", "could not be set up: \(error.message)")
      }
    }
  }
#endif
