import BorealisClusterModel
public import BorealisComputeEngine
public import BorealisCore
import BorealisSystem
import BorealisVolumeHost

// Signs of life, and what a reader has replayed.
extension PostgreSQLEngineInstance {
  /// Runs a statement of its own on the server, on a connection of its own, and looks whether the volume was taken.
  ///
  /// A reader that cannot go on from where it is ends here, with `.terminated`: started again, it begins at a fresh
  /// read point.
  public func checkHealth(timeoutMilliseconds: UInt64) async throws(EngineError) {
    let begin = SystemClock.now
    let (attachment, isTerminated, isChanging, isIsolated, staleness) = state.withLock {
      ($0.attachment, $0.isTerminated, $0.own.isChanging, $0.isIsolated, $0.own.staleness)
    }
    if isChanging { throw EngineError(.unresponsive, identifier, "the instance is switching to different storage") }
    guard let attachment, !isTerminated else { throw state.ended }
    try state.checkNotFenced(attachment.database.storage)
    if let staleness = standstill(attachment.database) { throw end(attachment, staleness) }
    guard attachment.database.server.isRunning else {
      let words = attachment.database.server.lastWords
      terminate(ifStill: attachment)
      throw EngineError(.terminated, identifier, "the server has exited\(words)")
    }
    let isReader = attachment.database.storage.role == .reader
    // Beside the question: clients that are there already, as that connection is, see nothing of a first process that
    // hangs.
    async let closed = attachment.database.door.trouble(within: timeoutMilliseconds)
    let answered = await withTimeLimit(milliseconds: timeoutMilliseconds) { [self] in
      await look(attachment, timeoutMilliseconds, isIsolated: isIsolated, wasStale: staleness != nil)
    }
    let trouble = await closed
    if self.isTerminated { throw state.ended }
    try state.checkNotFenced(attachment.database.storage)
    guard answered == true, trouble == nil else {
      // Its time was over, and no drill's doing.
      if answered == nil, !isIsolated { ProcessorShare.own.giveBack() }
      let silence = answered == true ? trouble : nil
      throw EngineError(
        .unresponsive, identifier, silence ?? "the server did not respond within \(timeoutMilliseconds) ms")
    }
    try checkSlots(attachment.database.server)
    if let nice = engine.options.sessionNice { ProcessorShare.own.set(nice) }
    guard !isReader else {
      if let staleness, state.withLock({ $0.own.staleness != nil }) { throw end(attachment, staleness) }
      return
    }
    attachment.database.limit?.lookAgain()
    // It has answered: whatever becomes of this is no sign of its end.
    let rest = timeoutMilliseconds - min(timeoutMilliseconds, SystemClock.now.nanoseconds(since: begin) / 1_000_000)
    _ = await withTimeLimit(milliseconds: rest) { [self] in await checkRole(attachment.database.server, rest) }
  }
  /// Whether the server answers, and does what it is to do; notes what it says.
  private func look(
    _ attachment: Attachment, _ timeoutMilliseconds: UInt64, isIsolated: Bool, wasStale: Bool
  ) async -> Bool {
    if isIsolated {
      try? await Task.sleep(for: .milliseconds(timeoutMilliseconds))
      return false
    }
    if hasAnsweredLately { return true }
    let (isReader, snapshot) = (attachment.database.storage.role == .reader, state.withLock { $0.own.commits.position })
    let query = isReader ? Self.healthQuery : Self.healthQuery(countingSince: snapshot)
    let rows: [SQLRow]
    do throws(SQLError) { rows = try await ask(query, timeoutMilliseconds) } catch {
      // All connections are taken, a database is dropped, a catalog locked: a server that refuses works.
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
      // Lines of the log said so before, and clients have a hand in them: what the server does counts.
      if wasStale, (try? row.get(5, as: Bool.self)) != true { state.own.staleness = nil }
    }
    countCommits(row, since: snapshot, on: attachment)
    return inRecovery == isReader
  }
  /// Looks once a second whether readers can log in, and makes the cluster's own role again what it has to be.
  ///
  /// Somebody may have loaded the roles of another cluster, or dropped it. Nobody waits for the change: without a
  /// quorum no commit ends.
  func checkRole(_ server: PostgreSQLServer, _ timeoutMilliseconds: UInt64) async {
    let isDue = state.withLock { state in
      let now = SystemClock.now
      guard !state.own.isMendingRole, now >= state.own.roleCheckableAt else { return false }
      state.own.roleCheckableAt = now.advanced(byMilliseconds: 1000)
      return true
    }
    guard isDue, let rows = try? await ask(ClusterRole.verifierQuery, timeoutMilliseconds) else { return }
    if let names = try? await ask(Self.databaseQuery, timeoutMilliseconds) {
      engine.notes.note(databases: names.compactMap { try? $0.get(0, as: String.self) }, of: cluster)
    }
    if let known = engine.notes.verifier(of: cluster), rows.first?[0] == .text(known) { return }
    state.withLock { $0.own.isMendingRole = true }
    Task { [weak self, engine, cluster, identifier] in
      let session = try? await SessionThread.connect(
        server.ownTarget(for: .role), instance: identifier.name, timeoutMilliseconds: Self.attemptMilliseconds)
      _ = try? await session?.perform { try engine.makeRole(of: cluster, on: $0) }
      session?.close()
      self?.state.withLock { $0.own.isMendingRole = false }
    }
  }
  /// Databases that let in, for when `postgres` and `template1` do not.
  private static let databaseQuery = """
    select datname from pg_database where datallowconn and datname not in ('postgres', 'template1') order by oid limit 4
    """
  /// Ends a reader that cannot go on from where it is; what its health check says.
  private func end(_ attachment: Attachment, _ staleness: String) -> EngineError {
    terminate(ifStill: attachment)
    return EngineError(.terminated, identifier, "\(staleness); the reader restarts at a new read point")
  }
  private func standstill(_ database: ServedDatabase) -> String? {
    if database.hasLostReadPoint {
      return "the reader's read point expired because too much was written since it last advanced"
    }
    let held = database.upkeep?.heldMilliseconds ?? 0
    guard held > engine.options.readPointMillisecondsMax else { return nil }
    return "the reader's read point has not advanced toward the writer for \(held / 1000) s"
  }
  /// What a health check wants to know.
  ///
  /// Whether it replays; clients that are not of this process, and those of them that do something. Of a reader,
  /// the end of the WAL that its writer has announced, when the last commit that it shows was made, in microseconds
  /// since 1970, whether it does not go on, and how far it has replayed.
  ///
  /// Of the view `pg_stat_activity` only the function beneath: the view needs two catalogs, and waits where somebody
  /// has locked them.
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
  /// Ends each client's connection when it is between two transactions, for 50 ms at most.
  ///
  /// Under load that moment is a fraction of a millisecond: the server itself has to look, again and again.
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
  /// True for each client that is in a transaction; ends the others.
  private static let drainQuery = """
    select case when xact_start is null then not pg_terminate_backend(pid) else true end from pg_stat_get_activity(null)
    where \(OwnConnection.isOther)
    """

  /// Ends the connections of clients of other processes that are between two transactions; whether others are in one.
  ///
  /// They would begin the next one, and no moment would come at which nothing is under way.
  func othersAreBusy() async -> Bool {
    // Without PL/pgSQL, which somebody may have dropped, it takes longer.
    _ = try? await ask(PostgreSQLEngineInstance.endBetweenTransactions, 1000)
    guard let rows = try? await ask(PostgreSQLEngineInstance.drainQuery, 1000) else { return false }
    return rows.contains { (try? $0.get(0, as: Bool.self)) ?? false }
  }

  /// Ends the instance, unless it works on something else meanwhile.
  private func terminate(ifStill attachment: Attachment) {
    let isSame = state.withLock { !$0.own.isChanging && $0.attachment?.generation == attachment.generation }
    if isSame { terminate() }
  }
  /// The age of what a reader shows, as of its last health check; nil for a writer.
  public var lagMilliseconds: Double? {
    state.withLock { $0.own.role == .reader ? $0.own.replay.lagMilliseconds(SystemClock.wallClock) : nil }
  }

  // MARK: Reading what was written elsewhere

  /// Waits until this instance shows what its writer had acknowledged when this was called; whether it does.
  ///
  /// The volume's LSNs are none of PostgreSQL's: a reader asks its writer how far its log is durable now, which is at
  /// or beyond everything up to `lsn` if `lsn` was the writer's position before, and waits until it has replayed that.
  public func waitUntilVisible(_ lsn: LSN, timeoutMilliseconds: UInt64) async -> Bool {
    guard let attachment = attachment() else { return false }
    let database = attachment.database
    guard case .standby(let writer, let authority) = database.server.configuration.role else { return true }
    // Most reads come after no new write: they ask nobody.
    if lsn > .zero, state.withLock({ $0.own.visible >= lsn }) { return true }
    let deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    let target = ConnectionTarget(
      host: writer.host, port: writer.port, user: database.server.configuration.login.user,
      password: database.server.configuration.login.password,
      security: authority.map { .verified(authority: $0) } ?? .plain, application: OwnConnection.position.rawValue
    ).orElse(engine.notes.databases(of: cluster), version: database.server.installation.version)
    let (own, name) = (database.server.ownTarget(for: .position), identifier.name)
    let (isVisible, showsAll) = await onThread { () -> (Bool, Bool) in
      do throws(SQLError) {
        let there = try PQSession(target, instance: name, timeoutMilliseconds: timeoutMilliseconds)
        let rows = try there.query(
          "select pg_current_wal_flush_lsn()::text, pg_current_wal_insert_lsn()::text", parameters: [])
        // Its clients need the place.
        there.close()
        guard let positions = rows.first?.values, !positions.contains(.null) else { return (false, false) }
        let here = try PQSession(own, instance: name, timeoutMilliseconds: timeoutMilliseconds)
        defer { here.close() }
        let pause = ThreadSignal()
        var isEnding = false
        let patience = SystemClock.now.advanced(byMilliseconds: Self.patienceMilliseconds)
        while true {
          let rows = try here.query(
            "select pg_last_wal_replay_lsn() >= $1::pg_lsn, pg_last_wal_replay_lsn() >= $2::pg_lsn",
            parameters: positions)
          if rows.first?[0] == .integer(1) { return (true, rows.first?[1] == .integer(1)) }
          if SystemClock.now >= deadline { return (false, false) }
          if !isEnding, SystemClock.now >= patience {
            isEnding = self.endRecord(target)
          }
          pause.wait(milliseconds: 1)
        }
      } catch { return (false, false) }
    }
    state.withLock { state in
      // Of the same life: with another writer it begins anew. And of all that was in the log, not only of what the
      // server knew to be durable: a commit that the volume had already may be acknowledged at the same LSN later.
      if showsAll, state.attachment?.generation == attachment.generation {
        state.own.visible = max(state.own.visible, lsn)
      }
    }
    return isVisible
  }
  /// How long a reader is waited for before the writer is asked to end a record.
  private static let patienceMilliseconds: UInt64 = 20
  /// Has a writer write its log to the end of a record, soon; nobody waits for it.
  ///
  /// False where that is under way. A writer writes whole pages of what nobody waits for. The last record of a
  /// transaction that goes on may so be there in part, and a standby replays no part: it would be behind until somebody
  /// commits.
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

extension PostgreSQLEngineInstance: RestartRequestingEngineInstance {
  package var restartReason: String? { state.attachment?.database.upkeep?.restartReason }
}
