import BorealisComputeEngine
import BorealisSystem

// Gives a pooled call the result that it would have on a connection of the caller's own, or refuses the call.
extension ClusterEndpoint {
  /// Runs a call that consists of `sql`.
  func checked<T>(_ sql: String, _ values: [SQLValue], _ run: () async throws(SQLError) -> T) async throws(SQLError)
    -> T
  {
    guard !isPlain, let dialect = directory.dialect else { return try await run() }
    let script = SessionScript(sql, dialect)
    var use: SessionUse = newUse(dialect)
    try use.add(script, sql)
    let unused: [SessionStatement] = script.unusedChanges
    try await requireEffect(of: unused, hasParameters: !values.isEmpty, in: sql)
    let result: T = try await withCounters(isChanging: script.setsMemory, run)
    for statement in unused { settle(statement) }
    if dialect == .sqlite { warnOfForeignKeys(in: script) }
    return result
  }
  /// Runs a transaction by passing a checked form of `body` to `run`.
  func checked<T: Sendable>(
    _ kind: TransactionKind, _ body: @escaping Body<T>, _ run: (@escaping Body<T>) async throws -> T
  ) async throws -> T {
    guard !isPlain, let dialect = directory.dialect else { return try await run(body) }
    let initial: SessionUse = newUse(dialect)
    let observed: Body<T> = { session in
      var use: SessionUse = initial
      let result: T = try body(
        ObservedSession(session: session) { sql throws(SQLError) in try use.add(SessionScript(sql, dialect), sql) })
      try use.checkHasEffect()
      return result
    }
    return try await withCounters(isChanging: kind == .write) { try await run(observed) }
  }
  /// Whether a stream has to run to its end at once, because `checked` has to see its effect or its error.
  func isLoadedAtOnce(_ sql: String) -> Bool {
    guard let dialect = directory.dialect else { return false }
    let script = SessionScript(sql, dialect)
    return !script.unusedChanges.isEmpty || dialect == .sqlite && script.setsMemory
      || dialect == .postgresql && script.statements.contains { !$0.reads.isEmpty }
  }

  private func newUse(_ dialect: SQLDialect) -> SessionUse {
    var use = SessionUse(dialect)
    switch dialect {
    case .sqlite:
      let counters: SessionCounters = directory.counters.current
      if counters.lastRowID != nil { use.known.insert(.key) }
      if counters.changes != nil { use.known.insert(.count) }
    // The server itself refuses a value that the session lacks.
    case .postgresql: use.known = .key
    case .mysql: break
    }
    return use
  }
  /// Runs a call with the calling task's counters, and keeps their new values if the call can change them.
  private func withCounters<T, Failure>(isChanging: Bool, _ run: () async throws(Failure) -> T) async throws(Failure)
    -> T
  {
    guard directory.dialect == .sqlite else {
      do throws(Failure) { return try await run() } catch {
        guard let failure = error as? SQLError, let better = explained(failure) else { throw error }
        throw better as? Failure ?? error
      }
    }
    let caller = CallerCounters(directory.counters.current)
    defer { if isChanging { directory.counters.current = caller.values } }
    do throws(Failure) { return try await CallerCounters.using(caller, run) } catch {
      let failure = error as? SQLError
      if failure?.code == .connectionLost { caller.rewind() }
      if failure?.isOutcomeUnknown == true { caller.values = SessionCounters() }
      throw error
    }
  }
  /// Adds the remedy to PostgreSQL's error for a sequence value that the session lacks; returns nil for other errors.
  private func explained(_ error: SQLError) -> SQLError? {
    guard error.engineCode.hasSuffix("55000"), error.message.contains("currval") || error.message.contains("lastval")
    else { return nil }
    return SQLError(
      error.code, error.message + "; " + SessionUse.explanation(.key, .postgresql), engineCode: error.engineCode,
      sql: error.sql, instance: error.instance, isOutcomeUnknown: error.isOutcomeUnknown, isFinal: error.isFinal)
  }

  // MARK: Changes of the session

  /// Throws unless later calls will behave as if they ran in the session that `changes` leave.
  private func requireEffect(of changes: [SessionStatement], hasParameters: Bool, in sql: String) async throws(SQLError)
  {
    let isImpossible: Bool = changes.contains { change in
      switch change.effect {
      case .ordinary, .neutral, .tuning: false
      case .lone: hasParameters
      case .discarding: !pooledSetup.isEmpty
      case .state: hasParameters || change.probe == nil
      }
    }
    if isImpossible { throw SessionUse.refusal(of: sql) }
    guard changes.contains(where: { $0.effect == .state }) else { return }
    // A statement that sets the value that pooled sessions already have needs no further effect.
    let connection: any SQLConnection = try await acquire(for: .probe).connection
    defer { connection.close() }
    try await withStatementTimeout(statementTimeout) { () async throws(SQLError) in
      for change in changes where change.effect == .state || change.effect == .lone {
        guard change.effect == .state, let probe = change.probe else {
          try await connection.execute(change.text)
          continue
        }
        let before: [SQLRow] = try await connection.rows(probe)
        try await connection.execute(change.text)
        guard !before.isEmpty, try await connection.rows(probe) == before else { throw SessionUse.refusal(of: sql) }
      }
    }
  }
  /// Keeps a setting for later calls, or warns that it has ended.
  private func settle(_ change: SessionStatement) {
    if change.effect == .lone {
      lone.set(change.name, by: change.text)
      directory.warnOnce(
        "a call has set `\(change.name)`, which now applies to the pooled calls of all users of that endpoint value, "
          + "but not to other endpoints or to `connect()`; use `with(setup:)` instead")
    } else if change.effect == .tuning {
      directory.warnOnce(
        "a call has set `\(change.name)`, but a setting of the session ends with its call; use `with(setup:)` to "
          + "apply it to every call")
    }
  }
  /// Warns of a script that leaves foreign keys on, as schemas and migrations often do, if later calls lack them.
  private func warnOfForeignKeys(in script: SessionScript) {
    guard script.statements.last(where: { $0.name == "foreign_keys" })?.effect == .lone,
      !pooledSetup.contains(where: { $0.lowercased().contains("foreign_keys") })
    else { return }
    directory.warnOnce(
      "a script has turned `foreign_keys` on, which ends with its call, so later calls do not enforce foreign keys; "
        + "use `with(setup:)` to apply it to every call")
  }
}

// A connection that cannot be reset, such as a wrapper, is closed after a call that may have changed its session.
extension ClusterEndpoint.PooledConnection {
  /// Notes the text of a call, or throws if it would read what another caller has left in the session.
  mutating func inspect(_ sql: String, _ dialect: SQLDialect?) throws(SQLError) {
    guard var use = newUse(dialect) else { return }
    try use.add(SessionScript(sql, use.dialect), sql)
    if use.mayLeaveState { isReusable = false }
  }
  /// Returns the body of a transaction in a form that adds its statements to `use`, unless that is nil.
  func inspecting<T: Sendable>(_ body: @escaping ClusterEndpoint.Body<T>, _ use: Guarded<SessionUse?>)
    -> ClusterEndpoint.Body<T>
  {
    guard let dialect = use.withLock({ $0?.dialect }) else { return body }
    return { session in
      try body(
        ObservedSession(session: session) { sql throws(SQLError) in
          let script = SessionScript(sql, dialect)
          try use.withLock { use throws(SQLError) -> Void in try use?.add(script, sql) }
        })
    }
  }
  /// Returns nil if the connection needs no inspection, or if its dialect is unknown.
  func newUse(_ dialect: SQLDialect?) -> SessionUse? {
    guard !isResettable, let dialect else { return nil }
    var use = SessionUse(dialect)
    // For the other engines, `checked` has already refused what the caller cannot know.
    use.known = dialect == .postgresql ? [] : [.key, .count]
    return use
  }
}
