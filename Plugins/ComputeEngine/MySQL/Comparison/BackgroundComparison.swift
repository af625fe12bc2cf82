#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisCore
  import BorealisDatabaseServer
  import BorealisSystem

  /// Compares the tables of a reader's server with the writer's on a thread, for as long as the server is in use.
  final class BackgroundComparison: Sendable {
    /// What an engine remembers about the comparisons of an instance, across its servers and its restarts.
    struct History: Sendable {
      /// The tables because of which a server has been replaced.
      var replaced: Set<TableName> = []
      /// The tables for which an event has said that they are not compared.
      var omitted: Set<TableName> = []
    }
    fileprivate struct State: Sendable {
      var isEnded: Bool = false
      var differences: [String] = []
      var verdict: ReaderCondition.Verdict?
    }
    /// Tests that have to see differences themselves set `BOREALIS_READER_COMPARISON=off`.
    private static let isOn: Bool = getenv("BOREALIS_READER_COMPARISON").map { String(cString: $0) } != "off"

    private let state: Guarded<State> = Guarded(State())
    private let signal: ThreadSignal = ThreadSignal()

    /// Starts the comparison, or returns nil for the server of a writer.
    init?(_ database: ServedDatabase, of engine: MySQLEngine, _ context: InstanceContext) {
      guard Self.isOn, let replica = database.replica, case .reader(_, let address?) = database.storage,
        let authority = database.server.certificates?.authority
      else { return nil }
      let writer: MySQLTarget.Place = .network(address, authority: authority)
      _ = WorkerThread("comparison") { [state, signal, server = database.server, storage = database.storage] in
        let worker: ComparisonWorker = ComparisonWorker(server, writer: writer, engine, context, state) {
          !storage.hasEnded && replica.condition.replicationError == nil
        }
        while let pause = worker.step() { signal.wait(milliseconds: UInt64(pause * 1000)) }
      }
    }
    deinit { end() }
    func end() {
      state.withLock { $0.isEnded = true }
      signal.raise()
    }

    /// One message for each table that is known to differ.
    var differences: [String] { state.withLock { $0.differences } }
    /// The reason why the server has to be replaced, if a difference is one.
    var verdict: ReaderCondition.Verdict? { state.withLock { $0.verdict } }
  }

  /// Carries out a `ComparisonSchedule` at its `ComparisonPace`, and reports the results.
  private final class ComparisonWorker {
    /// The time after which a server ends a statement, which is also the longest that DDL waits for one.
    private static let statementMilliseconds: Int = 2000
    /// The number of tables for which an event says that they are not compared.
    private static let omittedMax: Int = 20

    private let server: MySQLServer
    private let engine: MySQLEngine
    private let context: InstanceContext
    private let state: Guarded<BackgroundComparison.State>
    /// Whether the reader still follows the writer with which it is compared.
    private let isFollowing: () -> Bool
    /// The costs of the servers; that of a writer in another process is not known to its instance.
    private var costs: [ComparisonSessions.Side: Guarded<ComparisonCost>]
    /// The capacities of a writer in this process.
    private var writerBounds: ClosedRange<InstanceCapacity>?
    private let comparer: TableComparer
    private var schedule: ComparisonSchedule
    private var survey: TableSurvey
    private var pace: (value: ComparisonPace, until: Instant) = (ComparisonPace(poolBytes: 0), .zero)
    /// When the comparison last advanced or had nothing to do, or nil if an event has reported that it does neither.
    private var progressAt: Instant? = SystemClock.now
    /// When the sessions are closed, so that the next ones have the current parameters.
    private var reconnectAt: Instant = .zero
    private var historyKey: String { "\(context.cluster)/\(context.instance)" }

    init(
      _ server: MySQLServer, writer: MySQLTarget.Place, _ engine: MySQLEngine, _ context: InstanceContext,
      _ state: Guarded<BackgroundComparison.State>,
      isFollowing: @escaping () -> Bool
    ) {
      (self.server, self.engine, self.context, self.state) = (server, engine, context, state)
      (self.isFollowing, costs) = (isFollowing, [.reader: server.comparisonCost])
      if case .network(let address, _) = writer {
        let local: MySQLServer? = engine.servers.first { $0.address == address && $0.isRunning }
        (costs[.writer], writerBounds) = (local?.comparisonCost, local?.configuration.settings.bounds)
      }
      let sessions: ComparisonSessions = ComparisonSessions(
        isMariaDB: server.flavor == .mariadb, statementMilliseconds: Self.statementMilliseconds
      ) { side in
        var target: MySQLTarget = server.target()
        (target.place, target.timeoutSeconds) = (side == .writer ? writer : target.place, 10)
        let session: MySQLSession = try MySQLSession(target, connectSeconds: 3)
        // This keeps the statements out of the slow query log.
        try session.execute("SET min_examined_row_limit = 4294967295")
        return { try session.query($0).map(\.values) }
      }
      sessions.onWork = { [costs] side, isRunning in
        costs[side]?.withLock { $0.note(isRunning: isRunning, now: SystemClock.now) }
      }
      comparer = TableComparer(sessions)
      let history = engine.comparisonHistories.withLock { $0["\(context.cluster)/\(context.instance)"] }
      schedule = ComparisonSchedule(replaced: history?.replaced ?? [], now: SystemClock.now)
      survey = TableSurvey(
        positionQuery: server.flavor.appliedPosition, since: SystemClock.wallClock / 1_000_000_000 - 60)
    }

    /// Works for a moment, and returns the seconds until the next call, or nil if there is to be none.
    func step() -> Double? {
      var pause: Double = 0
      if SystemClock.now >= reconnectAt {
        reconnectAt = SystemClock.now.advanced(byMilliseconds: 60_000)
        comparer.sessions.close()
      }
      do {
        while pause == 0, comparer.sessions.seconds < pace.value.stepSeconds {
          guard state.withLock({ !$0.isEnded && $0.verdict == nil }), server.isRunning else { return nil }
          pause = try work()
        }
      } catch {
        comparer.sessions.close()
        pause = 2
        if let since = progressAt, SystemClock.now >= since.advanced(byMilliseconds: 600_000) {
          progressAt = nil
          let reason: String = (error as? SQLError)?.message ?? "\(error)"
          post(
            EventNotice(
              .readerNotCompared, "\(context.instance) has not been compared for 10 minutes: \(reason)", level: .warning
            ))
        }
      }
      let (writer, reader): (ComparisonWork, ComparisonWork) = comparer.sessions.endStep()
      for (side, work) in [(ComparisonSessions.Side.writer, writer), (.reader, reader)] {
        costs[side]?.withLock { [pool = pace.value.poolBytes] in
          $0.note(readBytes: work.bytes, poolBytes: pool, now: SystemClock.now)
        }
      }
      return max(pause, pace.value.pauseSeconds(writer: writer, reader: reader))
    }
    /// Performs one step of the next job, and returns the seconds that have to pass before another one.
    private func work() throws -> Double {
      let (now, before): (Instant, Double) = (SystemClock.now, comparer.sessions.seconds)
      guard let job = schedule.next(now: now) else {
        progressAt = now
        return 0.001 + Double(schedule.dueAt.nanoseconds(since: min(now, schedule.dueAt))) / 1e9
      }
      guard case .compare(let name) = job else {
        defer { schedule.spend(seconds: comparer.sessions.seconds - before) }
        let dropped: [TableName] = try survey.advance(&schedule, comparer)
        for name in dropped { comparer.forget(name) }
        if !dropped.isEmpty { publish() }
        return 0
      }
      var outcome: TableScan.Outcome?
      do {
        defer { schedule.spend(seconds: comparer.sessions.seconds - before) }
        if now >= pace.until { try adjustPace(now: now) }
        outcome = try comparer.advance(name, mayLockBusyRows: schedule.mayLockBusyRows(now: now))
      }
      progressAt = now
      if let outcome { try finish(name, outcome) }
      guard comparer.hasLocked else { return 0 }
      schedule.noteLock(now: now)
      return TableComparer.lockPauseSeconds
    }
    private func adjustPace(now: Instant) throws {
      var new: ComparisonPace = try comparer.sessions.pace(replicationUser: Accounts.clusterUser)
      let bounds: ClosedRange<InstanceCapacity> = server.configuration.settings.bounds
      new.isServerless = bounds.lowerBound != bounds.upperBound
      new.isWriterServerless = writerBounds.map { $0.lowerBound != $0.upperBound } ?? true
      pace = (new, now.advanced(byMilliseconds: 10_000))
      (comparer.stepSeconds, comparer.wholeBytesMax) = (new.stepSeconds, new.wholeBytesMax)
    }

    // MARK: Results

    private func finish(_ name: TableName, _ outcome: TableScan.Outcome) throws {
      guard isFollowing() else { throw ComparisonSessions.Failure(description: "its replication has stopped") }
      let effect: ComparisonSchedule.Effect? = schedule.finish(name, outcome, now: SystemClock.now)
      guard let effect else { return }
      if effect == .replace {
        engine.comparisonHistories.withLock { $0[historyKey, default: .init()].replaced = schedule.replaced }
      }
      publish(replacingFor: effect == .replace ? name : nil)
      switch effect {
      case .replace, .reportLasting:
        post(EventNotice(.readerDiffers, message(for: name, isLasting: effect != .replace)))
      case .reportEqual: post(EventNotice(.readerMatches, "table \(name) on \(context.instance) no longer differs"))
      case .reportIncomplete(let reason):
        let isNew: Bool = engine.comparisonHistories.withLock { histories in
          histories[historyKey]?.omitted.count ?? 0 < Self.omittedMax
            && histories[historyKey, default: .init()].omitted.insert(name).inserted
        }
        guard isNew else { return }
        post(
          EventNotice(
            .readerNotCompared,
            "table \(name) on \(context.instance) was not completely compared with the writer, because \(reason); "
              + "run `borealis check --compare-readers` to compare it", level: .info))
      }
    }
    private func publish(replacingFor replacing: TableName? = nil) {
      let differences: [String] = schedule.differences.keys.sorted().map {
        message(for: $0, isLasting: $0 != replacing)
      }
      state.withLock { state in
        state.differences = differences
        state.verdict = replacing.map { .init(reason: "its table \($0) differed from the writer's", isUrgent: true) }
      }
    }
    private func message(for name: TableName, isLasting: Bool) -> String {
      let finding: String =
        "table \(name) on \(context.instance) differs from the writer in \(schedule.differences[name] ?? "its rows")"
      guard isLasting else { return finding + ", so the reader leaves the shared endpoints until it has a new server" }
      return finding + ", although the reader has had a new server for that reason; it stays out of the shared "
        + "endpoints until the table is equal or you run `borealis reboot` for the reader"
    }
    private func post(_ notice: EventNotice) {
      if !state.withLock({ $0.isEnded }) { context.onEvent(notice) }
    }
  }

  extension MySQLEngineInstance {
    var differences: [String] { state.attachment?.comparison?.differences ?? [] }
  }
#endif
