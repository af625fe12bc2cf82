import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// A query that is in progress on a short-lived connection.
struct OneShotQuery: Sendable {
  let sql: String
  let server: PostgreSQLServer
  let answer: Task<Result<[SQLRow], SQLError>, Never>
}

/// An attempt to open the connection for health checks, which all checks share until it ends.
struct ProbeAttempt: Sendable {
  let server: PostgreSQLServer
  let result: Task<Result<SessionThread, SQLError>, Never>
}

// Internal queries, such as those of health checks.
extension PostgreSQLEngineInstance {
  /// The minimum interval between health checks on short-lived connections, in milliseconds.
  private static let briefMilliseconds: UInt64 = 1000
  /// The timeout of the health checks' connection attempts in milliseconds, which is deliberately too long to expire.
  ///
  /// A backend takes a connection slot before its startup, and notices a lost client only after the startup. Abandoning
  /// attempts and starting new ones would therefore use up the slots of a slow server. An attempt ends at the latest
  /// when its server exits.
  static let attemptMilliseconds: UInt64 = 86_400_000

  /// Runs an internal query on the persistent health check connection, which is called the *probe*.
  ///
  /// That connection uses the database `postgres`. If `postgres` was dropped or disallows connections, each query opens
  /// a short-lived connection to another database. A persistent connection would keep users from dropping, renaming or
  /// copying that other database.
  ///
  /// - Throws: An `SQLError` whose `isAnswer` distinguishes an error response from an unresponsive server.
  func runQuery(_ sql: String, _ timeoutMilliseconds: UInt64) async throws(SQLError) -> [SQLRow] {
    if let probe = state.withLock({ $0.own.probe }) {
      // A user may have terminated this backend, so the query is retried on a new connection.
      do throws(SQLError) { return try await runQuery(probe, sql) } catch {
        if error.code != .connectionLost { throw error }
      }
    }
    guard let attachment = attachment() else {
      throw SQLError(.connectionLost, "the instance has stopped", instance: identifier.name)
    }
    let probe: SessionThread
    do throws(SQLError) {
      guard let new = try await newProbe(attachment, timeoutMilliseconds / 2) else {
        return try await runOneShotQuery(attachment.database.server, sql, timeoutMilliseconds / 2)
      }
      probe = new
    } catch {
      // A hung server also refuses connections once waiting clients hold all slots. To distinguish a hung server from a
      // busy one, the query runs on `reserve`, the connection that a writer keeps open for planned failovers.
      guard error.code == .tooManyConnections, let reserve = state.withLock({ $0.own.reserve }),
        let rows = try? await reserve.perform({ try $0.query(sql, parameters: []) })
      else { throw error }
      return rows
    }
    return try await runQuery(probe, sql)
  }
  private func runQuery(_ probe: SessionThread, _ sql: String) async throws(SQLError) -> [SQLRow] {
    do throws(SQLError) {
      return try await typed { try await probe.perform { try $0.query(sql, parameters: []) } }
    } catch {
      // The connection remains usable after a statement error, such as a lock timeout.
      if error.code == .connectionLost || !error.isAnswer {
        state.withLock { if $0.own.probe === probe { $0.own.probe = nil } }
        probe.close()
      }
      throw error
    }
  }
  private func typed<T>(_ body: () async throws -> T) async throws(SQLError) -> T {
    do { return try await body() } catch let error as SQLError { throw error } catch {
      throw SQLError(.engine, "\(error)", instance: identifier.name)
    }
  }
  /// Opens the persistent connection, or returns nil if the caller must use a short-lived connection instead.
  ///
  /// The result is nil if the database `postgres` is known to refuse connections, or if the attempt fails or has not
  /// finished within the timeout. A failure is thrown instead if the server has no free slot or refuses connections to
  /// all databases.
  private func newProbe(_ attachment: Attachment, _ timeoutMilliseconds: UInt64) async throws(SQLError)
    -> SessionThread?
  {
    guard !engine.hints.prefersFallback(cluster) else { return nil }
    let server = attachment.database.server
    let attempt = state.withLock { state in
      if let known = state.own.attempt, known.server === server { return known.result }
      let result = Task { await self.openProbe(attachment) }
      state.own.attempt = ProbeAttempt(server: server, result: result)
      return result
    }
    switch await withTimeout(milliseconds: timeoutMilliseconds, { await attempt.value }) {
    case .success(let probe)?: return probe
    case .failure(let error)? where error.code == .tooManyConnections || error.state == SQLState.cannotConnectNow:
      throw error
    // Another database may answer even after a timeout, because connections to `postgres` hang while it is being
    // dropped.
    default: return nil
    }
  }
  private func openProbe(_ attachment: Attachment) async -> Result<SessionThread, SQLError> {
    let server = attachment.database.server
    // The attempt is cleared last, so that every check finds either the attempt or its connection.
    defer { state.withLock { if $0.own.attempt?.server === server { $0.own.attempt = nil } } }
    let new: SessionThread
    do throws(SQLError) { new = try await connectProbe(server, timeoutMilliseconds: Self.attemptMilliseconds) } catch {
      if error.isAnswer, error.code != .tooManyConnections { engine.hints.preferFallback(cluster) }
      return .failure(error)
    }
    // If the conditions below keep the connection from becoming the probe, it still serves the checks that waited for
    // it, and closes when they have released it.
    state.withLock { state in
      guard !state.isTerminated, !state.own.isChanging, state.own.probe == nil,
        state.attachment?.generation == attachment.generation
      else { return }
      state.own.probe = new
    }
    return .success(new)
  }
  /// Runs a query on a short-lived connection to the first database that accepts one.
  ///
  /// Only one such query runs at a time. If an overloaded machine delays the response beyond the timeout of a health
  /// check, the query keeps running, and later checks wait for its response instead of opening more connections.
  private func runOneShotQuery(
    _ server: PostgreSQLServer, _ sql: String, _ timeoutMilliseconds: UInt64
  ) async throws(SQLError) -> [SQLRow] {
    let deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    let answered = await withTimeout(milliseconds: timeoutMilliseconds) { () -> Result<[SQLRow], SQLError>? in
      repeat {
        let oneShotQuery = self.pendingQuery(server, orStarting: sql)
        let answer = await oneShotQuery.answer.value
        if oneShotQuery.sql == sql { return answer }
      } while SystemClock.now < deadline
      return nil
    }.flatMap(\.self)
    if case .success(let rows)? = answered { return rows }
    if case .failure(let error)? = answered, error.state != nil { throw error }
    // A lock on a system catalog or a database can block new connections to a healthy server, which must then be
    // reported as busy and not as unresponsive.
    guard await onThread({ ProcessTree.hasClientWaitingForLock(below: server.pid) }) else {
      if case .failure(let error)? = answered { throw error }
      throw SQLError(.unavailable, "no response within \(timeoutMilliseconds) ms", instance: identifier.name)
    }
    throw SQLError(
      .busy, "new connections are waiting for a lock", engineCode: SQLState.engineCode(SQLState.lockNotAvailable),
      instance: identifier.name)
  }
  /// Returns the query that is in progress on the server, and starts `sql` if there is none.
  private func pendingQuery(_ server: PostgreSQLServer, orStarting sql: String) -> OneShotQuery {
    state.withLock { state in
      if let known = state.own.oneShotQuery, known.server === server { return known }
      let oneShotQuery = OneShotQuery(sql: sql, server: server, answer: Task { await self.answer(of: server, to: sql) })
      state.own.oneShotQuery = oneShotQuery
      return oneShotQuery
    }
  }
  private func answer(of server: PostgreSQLServer, to sql: String) async -> Result<[SQLRow], SQLError> {
    let target = server.ownTarget(for: .health).orElse(
      engine.hints.databases(of: cluster).filter { $0 != PostgreSQLServer.ownDatabase },
      version: server.installation.version)
    var result: Result<[SQLRow], SQLError>
    do throws(SQLError) {
      let brief = try await SessionThread.connect(
        target, instance: identifier.name, timeoutMilliseconds: Self.attemptMilliseconds)
      defer { brief.close() }
      result = .success(try await typed { try await brief.perform { try $0.query(sql, parameters: []) } })
    } catch { result = .failure(error) }
    let isAnswer =
      switch result {
      case .success: true
      case .failure(let error): error.isAnswer
      }
    state.withLock { state in
      if state.own.oneShotQuery?.sql == sql, state.own.oneShotQuery?.server === server { state.own.oneShotQuery = nil }
      if isAnswer, state.attachment?.database.server === server {
        state.own.nextQueryAt = SystemClock.now.advanced(byMilliseconds: Self.briefMilliseconds)
      }
    }
    return result
  }
  /// Whether the health query can be skipped, because the server recently responded on a short-lived connection.
  var respondedRecently: Bool { state.withLock { $0.own.probe == nil && SystemClock.now < $0.own.nextQueryAt } }
  /// Opens the connection of health checks.
  func connectProbe(
    _ server: PostgreSQLServer, timeoutMilliseconds: UInt64 = 10_000
  ) async throws(SQLError) -> SessionThread {
    try await SessionThread.connect(
      server.ownTarget(for: .health), instance: identifier.name,
      timeoutMilliseconds: timeoutMilliseconds)
  }
  func dropProbe() {
    let probe = state.withLock { state in
      defer { state.own.probe = nil }
      return state.own.probe
    }
    probe?.close()
  }
}
