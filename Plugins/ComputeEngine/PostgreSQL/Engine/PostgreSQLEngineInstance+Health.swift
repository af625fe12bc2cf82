import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem
import BorealisVolumeHost

// Health checks, and the replay progress of readers.
extension PostgreSQLEngineInstance {
  /// Checks that the server responds to a query on an internal connection, and that the volume is not fenced.
  ///
  /// A reader that cannot continue replay is terminated, and the method throws `.terminated`. The cluster then restarts
  /// the reader at a new read point.
  package func checkHealth(timeoutMilliseconds: UInt64) async throws(EngineError) {
    let begin = SystemClock.now
    let (attachment, isTerminated, isChanging, isIsolated, staleness) = state.withLock {
      ($0.attachment, $0.isTerminated, $0.own.isChanging, $0.isIsolated, $0.own.staleness)
    }
    if isChanging { throw EngineError(.unresponsive, identifier, "the instance is switching to different storage") }
    guard let attachment, !isTerminated else { throw state.ended }
    try state.checkNotFenced(attachment.database.storage)
    if let staleness = stallReason(attachment.database) { throw end(attachment, staleness) }
    guard attachment.database.server.isRunning else {
      let excerpt = attachment.database.server.logExcerpt
      terminate(ifStill: attachment)
      throw EngineError(.terminated, identifier, "the server has exited\(excerpt)")
    }
    let isReader = attachment.database.storage.role == .reader
    // The postmaster is probed in parallel, because existing connections keep working when it hangs.
    async let closed = attachment.database.acceptProbe.acceptProblem(
      within: timeoutMilliseconds, validFor: costlyCheckPause)
    let answered = await withTimeout(milliseconds: timeoutMilliseconds) { [self] in
      await runHealthQuery(attachment, timeoutMilliseconds, isIsolated: isIsolated, wasStale: staleness != nil)
    }
    let acceptProblem = await closed
    if self.isTerminated { throw state.ended }
    try state.checkNotFenced(attachment.database.storage)
    guard answered == true, acceptProblem == nil else {
      // This process may have raised its CPU priority. A side effect of that, which `ProcessorShare` describes, can
      // cause a timeout, so the priority is reset.
      if answered == nil, !isIsolated { ProcessorShare.own.reset() }
      let problem = answered == true ? acceptProblem : nil
      throw EngineError(
        .unresponsive, identifier, problem ?? "the server did not respond within \(timeoutMilliseconds) ms")
    }
    try checkSlots(attachment.database.server)
    if let nice = engine.options.sessionNice { ProcessorShare.own.set(nice) }
    guard !isReader else {
      if let staleness, state.withLock({ $0.own.staleness != nil }) { throw end(attachment, staleness) }
      return
    }
    guard attachment.database.server.configuration.source == nil else { return }
    attachment.database.limit?.recheck()
    adjustCommitDelay(of: attachment.database)
    // The writer has passed the health check. `checkRole` only uses the remaining time, and cannot fail the check.
    let rest = timeoutMilliseconds - min(timeoutMilliseconds, SystemClock.now.nanoseconds(since: begin) / 1_000_000)
    _ = await withTimeout(milliseconds: rest) { [self] in await checkRole(attachment.database.server, rest) }
  }
  /// The milliseconds between checks of the postmaster and of the readers' role; a service runs many servers.
  private var costlyCheckPause: UInt64 { engine.access.current.isBehindGateways ? 5000 : 1000 }
  /// Runs the health query, records its results, and returns whether the server responds in the expected role.
  private func runHealthQuery(
    _ attachment: Attachment, _ timeoutMilliseconds: UInt64, isIsolated: Bool, wasStale: Bool
  ) async -> Bool {
    // An injected fault (`EngineFault.isolate`) makes the instance appear unreachable.
    if isIsolated {
      try? await Task.sleep(for: .milliseconds(timeoutMilliseconds))
      return false
    }
    if respondedRecently { return true }
    let isStandby: Bool =
      attachment.database.storage.role == .reader || attachment.database.server.configuration.source != nil
    let snapshot: String? = state.withLock { $0.own.commits.position }
    let query = isStandby ? Self.healthQuery : Self.healthQuery(countingSince: snapshot)
    let rows: [SQLRow]
    do throws(SQLError) { rows = try await runQuery(query, timeoutMilliseconds) } catch {
      // A server that returns an error, for example for exhausted connection slots, a dropped database or a locked
      // catalog, is considered alive.
      return error.isAnswer
    }
    guard let row = rows.first, let inRecovery: Bool = try? row.get(0), let others: Int = try? row.get(1),
      let active: Int = try? row.get(2)
    else { return false }
    let now = SystemClock.now.nanoseconds
    state.withLock { state in
      state.own.otherConnections = others
      if active > 0 { state.statistics.lastUse = now }
      state.own.replay.note(
        end: try? row.get(3), replayed: (try? row.get(6)) ?? 0, lastCommit: (try? row.get(4)) ?? 0)
      // `staleness` is set when the server's log reports that replay has stopped. Clients can put text into that log,
      // so the report is dropped unless the query confirms it.
      if wasStale, (try? row.get(5, as: Bool.self)) != true { state.own.staleness = nil }
    }
    countCommits(row, since: snapshot, on: attachment)
    return inRecovery == isStandby
  }
  /// Checks at most once per second that the readers' database role (`ClusterRole`) has the expected attributes and
  /// password, and repairs the role otherwise.
  ///
  /// A user may have dropped the role or restored the roles of another cluster. The repair runs in the background,
  /// because its commit blocks while there is no write quorum.
  func checkRole(_ server: PostgreSQLServer, _ timeoutMilliseconds: UInt64) async {
    let isDue = state.withLock { state in
      let now = SystemClock.now
      guard !state.own.isRepairingRole, now >= state.own.roleCheckableAt else { return false }
      state.own.roleCheckableAt = now.advanced(byMilliseconds: costlyCheckPause)
      return true
    }
    guard isDue, let rows = try? await runQuery(ClusterRole.verifierQuery, timeoutMilliseconds) else { return }
    if let names = try? await runQuery(Self.databaseQuery, timeoutMilliseconds) {
      engine.hints.note(databases: names.compactMap { try? $0.get(0, as: String.self) }, of: cluster)
    }
    if let known = engine.hints.verifier(of: cluster), rows.first?[0] == .text(known) { return }
    state.withLock { $0.own.isRepairingRole = true }
    Task { [weak self, engine, cluster, identifier] in
      var failure: SQLError?
      do {
        let session = try await SessionThread.connect(
          server.ownTarget(for: .role), instance: identifier.name, timeoutMilliseconds: Self.attemptMilliseconds)
        defer { session.close() }
        try await session.perform { try engine.makeRole(of: cluster, on: $0) }
      } catch { failure = error as? SQLError }
      self?.finishRoleRepair(on: server, failure: failure)
    }
  }
  /// Allows the next repair, and logs a failure unless it is transient or the previous repair failed in the same way.
  private func finishRoleRepair(on server: PostgreSQLServer, failure: SQLError?) {
    // Only the message is logged, because the statement contains the password's verifier.
    let problem = failure.flatMap { $0.isRetryable || $0.code == .connectionLost ? nil : $0.message }
    let previous = state.withLock { state in
      state.own.isRepairingRole = false
      return exchange(&state.own.roleProblem, with: problem)
    }
    guard let problem, problem != previous else { return }
    server.configuration.onLog(
      "[\(getpid())] borealis WARNING:  could not repair the role \(ClusterRole.name), which readers need: \(problem)")
  }
  /// Selects the fallback databases that are used if `postgres` and `template1` refuse connections.
  static let databaseQuery = """
    select datname from pg_database where datallowconn and datname not in ('postgres', 'template1') order by oid limit 4
    """
  /// Terminates a reader that cannot continue replay, and returns the error for its health check.
  private func end(_ attachment: Attachment, _ staleness: String) -> EngineError {
    terminate(ifStill: attachment)
    return EngineError(.terminated, identifier, "\(staleness); the reader restarts at a new read point")
  }
  private func stallReason(_ database: ServedDatabase) -> String? {
    if database.hasLostReadPoint {
      return "the reader's read point expired because too much was written since it last advanced"
    }
    let held = database.maintenance?.heldMilliseconds ?? 0
    guard held > engine.options.readPointMillisecondsMax else { return nil }
    return "the reader's read point has not advanced toward the writer for \(held / 1000) s"
  }
  /// The query of a health check.
  ///
  /// Columns 0 to 2 are whether the server is in recovery, the number of external clients, and the number of those that
  /// are not idle. Columns 3 to 6 apply to readers: the end of the WAL that the writer has announced, the time of the
  /// last replayed commit in microseconds since 1970, whether replay is paused or streaming has stopped, and the replay
  /// position.
  ///
  /// The query avoids the view `pg_stat_activity`, which joins two catalogs that users can lock.
  static let healthQuery = """
    select pg_is_in_recovery(), count(*), count(*) filter (where state <> 'idle'),
      (select (latest_end_lsn - '0/0')::bigint from pg_stat_wal_receiver),
      (extract(epoch from pg_last_xact_replay_timestamp()) * 1000000)::bigint,
      case when pg_is_in_recovery() then pg_is_wal_replay_paused()
        or not exists (select from pg_stat_wal_receiver where status = 'streaming') end,
      (pg_last_wal_replay_lsn() - '0/0')::bigint
    from pg_stat_get_activity(null)
    where \(OwnConnection.isOther)
    """
  /// Polls for up to 50 ms, and terminates each external client's backend that is between two transactions.
  ///
  /// The loop runs in the server, because a busy client is idle for only a fraction of a millisecond at a time.
  private static let endBetweenTransactions = """
    do $$
    declare
      finish timestamptz := clock_timestamp() + interval '50 ms';
    begin
      loop
        perform pg_stat_clear_snapshot();
        perform pg_terminate_backend(pid) from pg_stat_get_activity(null)
        where \(OwnConnection.isOther) and xact_start is null;
        perform pg_stat_clear_snapshot();
        exit when clock_timestamp() > finish or not exists (
          select from pg_stat_get_activity(null) where \(OwnConnection.isOther));
      end loop;
    end
    $$
    """
  /// Selects true for each external client that is in a transaction, and terminates the others.
  private static let drainQuery = """
    select case when xact_start is null then not pg_terminate_backend(pid) else true end from pg_stat_get_activity(null)
    where \(OwnConnection.isOther)
    """

  /// Disconnects the external clients that are between transactions, and returns whether any may still be in one.
  ///
  /// Clients that stayed connected would start new transactions, so draining would never finish.
  func othersAreBusy() async -> Bool {
    // This fails if PL/pgSQL was dropped, which only makes draining slower.
    _ = try? await runQuery(PostgreSQLEngineInstance.endBetweenTransactions, 1000)
    guard let rows = try? await runQuery(PostgreSQLEngineInstance.drainQuery, 1000) else {
      // Without a result, clients are assumed to be in a transaction unless the server has ended. The caller repeats
      // this call, so the delay keeps failed queries from flooding the server's log.
      guard !hasEnded else { return false }
      try? await Task.sleep(for: .milliseconds(100))
      return true
    }
    return rows.contains { (try? $0.get(0, as: Bool.self)) ?? false }
  }

  /// Terminates the instance, unless `attachment` has been or is being replaced.
  private func terminate(ifStill attachment: Attachment) {
    let isSame = state.withLock { !$0.own.isChanging && $0.attachment?.generation == attachment.generation }
    if isSame { terminate() }
  }
  /// The replica lag as of the last health check, or nil for a writer.
  package var lagMilliseconds: Double? {
    state.withLock { $0.own.role == .reader ? $0.own.replay.lagMilliseconds(SystemClock.wallClock) : nil }
  }

  // MARK: Read-after-write consistency

  /// Waits until all commits that the writer acknowledged before this call are visible, and returns whether they are.
  ///
  /// Volume LSNs are unrelated to WAL positions. A reader therefore queries the writer's WAL flush position and waits
  /// until it has replayed that far. That includes the commits up to `lsn`, which must be a volume LSN that the writer
  /// reached before this call.
  package func waitUntilVisible(_ lsn: LSN, timeoutMilliseconds: UInt64) async -> Bool {
    guard let attachment = attachment() else { return false }
    let database = attachment.database
    guard case .standby(let writer, let authority) = database.server.configuration.role else { return true }
    // No query is needed if an earlier call has already found `lsn` to be visible.
    if lsn > .zero, state.withLock({ $0.own.visible >= lsn }) { return true }
    let deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    let target = ConnectionTarget(
      host: writer.host, port: writer.port, user: database.server.configuration.login.user,
      password: database.server.configuration.login.password,
      security: authority.map { .verified(authority: $0) } ?? .plain, application: OwnConnection.position.rawValue
    ).orElse(engine.hints.databases(of: cluster), version: database.server.installation.version)
    let (own, name) = (database.server.ownTarget(for: .position), identifier.name)
    let (isVisible, showsAll) = await onThread { () -> (Bool, Bool) in
      do throws(SQLError) {
        let primary = try PQSession(target, instance: name, timeoutMilliseconds: timeoutMilliseconds)
        let rows = try primary.query(
          "select pg_current_wal_flush_lsn()::text, pg_current_wal_insert_lsn()::text", parameters: [])
        // This frees the writer's connection slot before the wait.
        primary.close()
        guard let positions = rows.first?.values, !positions.contains(.null) else { return (false, false) }
        let standby = try PQSession(own, instance: name, timeoutMilliseconds: timeoutMilliseconds)
        defer { standby.close() }
        let pause = ThreadSignal()
        var isEnding = false
        let flushRequestAt = SystemClock.now.advanced(byMilliseconds: Self.flushDelayMilliseconds)
        while true {
          let rows = try standby.query(
            "select pg_last_wal_replay_lsn() >= $1::pg_lsn, pg_last_wal_replay_lsn() >= $2::pg_lsn",
            parameters: positions)
          if rows.first?[0] == .integer(1) { return (true, rows.first?[1] == .integer(1)) }
          if SystemClock.now >= deadline { return (false, false) }
          if !isEnding, SystemClock.now >= flushRequestAt {
            isEnding = self.endRecord(target)
          }
          pause.wait(milliseconds: 1)
        }
      } catch { return (false, false) }
    }
    state.withLock { state in
      // Later calls for `lsn` can skip the wait only if replay has reached the writer's WAL insert position. The flush
      // position is not enough, because a commit beyond it may already be on the volume, and may be acknowledged later
      // without a change of the volume's LSN.
      if showsAll, state.attachment?.generation == attachment.generation {
        state.own.visible = max(state.own.visible, lsn)
      }
    }
    return isVisible
  }
  /// How long to wait for replay before making the writer flush its WAL to a record boundary.
  private static let flushDelayMilliseconds: UInt64 = 20
  /// Makes the writer flush its WAL to a record boundary, in the background.
  ///
  /// Unless a commit is waiting, PostgreSQL flushes only whole WAL pages, so the flush position can lie inside a record
  /// of an open transaction. A standby cannot replay a partial record, and would stay behind until the next commit.
  /// This method therefore commits an empty logical message on the writer.
  ///
  /// - Returns: False if such a request is already in progress.
  private func endRecord(_ writer: ConnectionTarget) -> Bool {
    let isFirst = state.withLock { state in
      defer { state.own.isEndingRecord = true }
      return !state.own.isEndingRecord
    }
    guard isFirst else { return false }
    Task { [weak self, identifier] in
      let session = try? await SessionThread.connect(
        writer, instance: identifier.name, timeoutMilliseconds: Self.attemptMilliseconds)
      _ = try? await session?.perform {
        try $0.execute(
          "set synchronous_commit = off; select pg_logical_emit_message(true, 'borealis', '')", parameters: [])
      }
      session?.close()
      self?.state.withLock { $0.own.isEndingRecord = false }
    }
    return true
  }
}

extension PostgreSQLEngineInstance: EndReportingEngineInstance, ProcessEngineInstance {
  package var hasEnded: Bool { state.attachment?.database.server.isRunning != true }
  package func whenEnded(_ body: @escaping @Sendable () -> Void) {
    state.attachment?.database.server.onExit.current = body
  }
}

extension PostgreSQLEngineInstance {
  /// Why a reader should restart soon, or nil if it need not.
  package var restartReason: String? { state.attachment?.database.maintenance?.restartReason }
}
