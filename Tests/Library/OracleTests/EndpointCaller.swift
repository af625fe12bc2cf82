import Borealis
import BorealisTestSupport
import Synchronization

/// Makes a caller's calls on an endpoint, as an application would, and injects their faults.
struct EndpointCaller: Sendable {
  /// What the caller has seen of a call.
  struct Observation: Sendable {
    var result: Result<Rows, any Error>
    /// Whether a call or a read went on waiting for the write quorum despite its timeout or its cancellation.
    var hasOutwaited: Bool = false
    /// The contents that a later call has shown before the write quorum returned.
    var earlyContents: Rows?
    /// Whether a query has had an unknown outcome while a fault was waiting for a commit.
    var hasHitQuery: Bool = false
  }
  /// How long a call may outlast its timeout; only a call that hangs needs that long.
  private static let patience: Double = 60

  let cluster: Cluster
  let endpoint: ClusterEndpoint
  let tables: Tables

  func run(_ call: Call) async throws -> Observation {
    switch call.fault {
    case nil: return Observation(result: await run(call.form, on: endpoint))
    case .timeout(let limit): return Observation(result: await run(call.form, on: limited(to: limit)))
    case .cancellation(let delay): return Observation(result: await run(call.form, cancelledAfter: delay))
    case .kill(let delay):
      async let result: Result<Rows, any Error> = run(call.form, on: endpoint)
      try await Task.sleep(for: delay)
      try await inject { try await cluster.chaos.killWriter() }
      return Observation(result: await result)
    case .killDuringCommit:
      try await inject { try await cluster.chaos.killWriterDuringNextCommit() }
      var hasHitQuery: Bool = false
      do throws(SQLError) { _ = try await endpoint.rows(tables.contents) } catch {
        hasHitQuery = error.isOutcomeUnknown
      }
      return Observation(result: await run(call.form, on: endpoint), hasHitQuery: hasHitQuery)
    case .plannedFailover:
      async let result: Result<Rows, any Error> = run(call.form, on: endpoint)
      try await inject { try await cluster.failover() }
      return Observation(result: await result)
    case .lostQuorum(let isCancelled): return try await runWithoutQuorum(call.form, isCancelled: isCancelled)
    }
  }
  /// Repeats a fault for as long as the cluster refuses it, because an instance may still be restarting.
  private func inject<Value>(_ fault: () async throws -> Value) async throws {
    try await eventually("the cluster accepts the fault") {
      _ = try await fault()
      return true
    }
  }
  private func limited(to limit: Duration) -> ClusterEndpoint { endpoint.with(statementTimeout: limit) }

  private func runWithoutQuorum(_ form: Call.Form, isCancelled: Bool) async throws -> Observation {
    let limit: Duration = .milliseconds(500)
    let brief: ClusterEndpoint = endpoint.with(connectTimeout: limit, statementTimeout: limit)
    // The call gets an open connection, so that it usually reaches its commit.
    _ = try? await (isCancelled ? endpoint : brief).rows(tables.contents)
    let nodes: [NodeID] = cluster.fleet.topology.map(\.node).dropLast(3)
    for node in nodes { try await cluster.chaos.stopNode(node) }
    let hasEnded: Flag = Flag()
    let task: Task<Observation, Never> = Task {
      defer { hasEnded.isOn = true }
      let result = isCancelled ? await run(form, cancelledAfter: limit) : await run(form, on: brief)
      return Observation(result: result, earlyContents: try? await brief.rows(tables.contents).map(\.values))
    }
    let isInTime: Bool = (try? await waitUntil(seconds: Self.patience) { hasEnded.isOn }) != nil
    for node in nodes { try await cluster.chaos.startNode(node) }
    var observation: Observation = await task.value
    observation.hasOutwaited = !isInTime
    return observation
  }

  private func run(_ form: Call.Form, cancelledAfter delay: Duration) async -> Result<Rows, any Error> {
    let task: Task<Result<Rows, any Error>, Never> = Task { await run(form, on: endpoint) }
    try? await Task.sleep(for: delay)
    task.cancel()
    return await task.value
  }
  private func run(_ form: Call.Form, on endpoint: ClusterEndpoint) async -> Result<Rows, any Error> {
    do { return .success(try await rows(of: form, on: endpoint)) } catch { return .failure(error) }
  }
  private func rows(of form: Call.Form, on endpoint: ClusterEndpoint) async throws -> Rows {
    switch form {
    case .single(let statement):
      if statement.isQuery { return try await endpoint.rows(statement.sql, parameters: statement.values).map(\.values) }
      return [[try await endpoint.execute(statement.sql, parameters: statement.values).sqlValue]]
    case .script(let statements):
      return [
        [try await endpoint.execute(statements.map(tables.dialect.withLiterals).joined(separator: "; ")).sqlValue]
      ]
    case .stream(let statement, let taking):
      var rows: Rows = []
      for try await row in endpoint.query(statement.sql, parameters: statement.values).prefix(taking) {
        rows.append(row.values)
      }
      return rows
    case .transaction(let kind, let statements, let ending):
      return try await transaction(kind, statements, ending, on: endpoint)
    }
  }

  private func transaction(
    _ kind: TransactionKind, _ statements: [Statement], _ ending: Call.Ending, on endpoint: ClusterEndpoint
  ) async throws -> Rows {
    let (hasDeadlocked, running): (Flag, RunningTask) = (Flag(), RunningTask())
    let body: @Sendable (any SQLSession) throws -> Rows = { [dialect = tables.dialect] session in
      var rows: Rows = []
      for (index, statement) in statements.enumerated() {
        if ending == .cancel(before: index) { try running.cancel() }
        rows +=
          statement.isQuery
          ? try session.query(statement.sql, parameters: statement.values).map(\.values)
          : [[try session.execute(statement.sql, parameters: statement.values).sqlValue]]
      }
      if ending == .abort { throw Call.OwnError() }
      guard ending == .deadlockOnce, !hasDeadlocked.isOn else { return rows }
      hasDeadlocked.isOn = true
      if let deadlock = dialect.deadlock { try session.execute(deadlock.sql) }
      throw SQLError(.busy, "the test has simulated a deadlock")
    }
    if ending == .deadlockOnce { return try await endpoint.transaction(maxAttempts: 3, kind, body) }
    guard case .cancel = ending else { return try await endpoint.transaction(kind, body) }
    let task: Task<Rows, any Error> = Task { try await endpoint.transaction(kind, body) }
    running.task.withLock { $0 = task }
    return try await task.value
  }

  /// Lets the closure of a transaction cancel the task that waits for it.
  private final class RunningTask: Sendable {
    let task: Mutex<Task<Rows, any Error>?> = Mutex(nil)

    func cancel() throws {
      try blockUntil("the task is known") { task.withLock { $0 != nil } }
      task.withLock { $0 }?.cancel()
    }
  }
}
