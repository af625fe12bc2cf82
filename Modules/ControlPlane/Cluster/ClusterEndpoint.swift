import BorealisClusterModel
public import BorealisComputeEngine
public import BorealisCore
public import BorealisEndpointResolver
import BorealisSystem
import Synchronization

/// An endpoint of a cluster, on which an application runs statements or opens connections.
///
/// Statements use a connection pool of the endpoint, and each statement is load-balanced separately. While no instance
/// is available, as during a failover, a call waits for up to `connectTimeoutMilliseconds` and then throws
/// `.unavailable`. A statement that was sent is not repeated automatically, unless the cluster has `MultipleWriters`,
/// the feature that enables tentative transactions. `SQLError.isRetryable` reports whether the caller can safely repeat
/// a statement.
///
/// Calls share no session. Settings, temporary tables and session locks end with the call or the `transaction` that
/// made them, and a call that leaves a transaction open fails with `.invalidArgument`. Use `with(setup:)` for settings
/// that every call needs, and `connect()` for a session of your own. Only the built-in engines' own connections can be
/// reset. Those of a custom or wrapping engine, or to a host of an earlier release, keep their settings between calls
/// unless the endpoint has a setup.
///
/// By default, a read sees every commit that was made earlier through the endpoints of the same `Cluster` value (see
/// `Consistency.session`).
public final class ClusterEndpoint: Sendable {
  /// The commits that a statement on a reader is guaranteed to see.
  public enum Consistency: Sendable {
    /// All commits that were acknowledged through the endpoints of this `Cluster` value (read-your-writes).
    ///
    /// A statement waits up to one second for a lagging reader, and then chooses an instance again. It fails with
    /// `.unavailable` if it finds none with those commits within the connect timeout. Connections from `connect()` do
    /// not wait.
    case session
    /// The commits that the reader has applied so far, without waiting.
    case eventual
  }
  /// The consistency of a read when the writer may be in another process or Region.
  public enum GlobalConsistency: Sendable {
    /// All commits that any client made before the statement began.
    ///
    /// Each statement costs a round trip to the writer, and fails if no writer is available.
    case global
  }
  private static let visibleMilliseconds: UInt64 = 1000
  /// The maximum number of idle connections that the pool keeps for each instance.
  static let idleMax = 16

  /// The name and the type of the endpoint.
  public let endpoint: Endpoint
  /// The time that a call waits for an available instance, in milliseconds; the default is 10,000.
  public let connectTimeoutMilliseconds: UInt64
  let directory: EndpointDirectory
  let zone: ZoneID?
  private let consistency: Consistency
  /// The writer endpoint that is asked for its current LSN before each statement; set only for global consistency.
  private let latest: ClusterEndpoint?
  let statementTimeout: Duration?
  private let setup: [String]
  /// A connection of the pool.
  ///
  /// It is reused only for the same `engine` object, because a restarted instance keeps its name but has a new engine.
  struct PooledConnection {
    let connection: any SQLConnection
    let engine: any EngineInstance
    /// The engine's count of idle pooled connections, which do not prevent a pause.
    let kept: IdleConnectionCount
    var isReusable = true

    /// Throws if a call has left a transaction open, which `release` then rolls back.
    func checkTransactionEnded(after sql: String) throws(SQLError) {
      guard connection.isInTransaction else { return }
      throw SQLError(
        .invalidArgument,
        "the call left a transaction open, which was rolled back because calls on an endpoint share no connection; "
          + "use `transaction { }`, or a connection from `connect()`", sql: sql, instance: connection.instance.name
      ).after(partialCommit: StatementWords.mayHaveCommitted(sql, isInTransaction: false))
    }
  }
  private let idle = Mutex<[PooledConnection]>([])
  /// Runs the write transactions if the cluster has `MultipleWriters`.
  private let optimistic: OptimisticWriter?

  /// Creates an endpoint; with `isPlain`, it runs statements directly even if the cluster has `MultipleWriters`.
  init(
    _ endpoint: Endpoint, _ directory: EndpointDirectory, from zone: ZoneID? = nil, timeout: UInt64 = 10_000,
    _ consistency: Consistency = .session, latest: ClusterEndpoint? = nil, statementTimeout: Duration? = nil,
    setup: [String] = [], isPlain: Bool = false
  ) {
    func plain(_ endpoint: Endpoint) -> ClusterEndpoint {
      ClusterEndpoint(endpoint, directory, from: zone, timeout: timeout, setup: setup, isPlain: true)
    }
    let takesWrites = if case .instance = endpoint { true } else { endpoint == .cluster }
    optimistic = (isPlain || !takesWrites ? nil : directory.multipleWriters).map {
      OptimisticWriter(writer: plain(.cluster), local: plain(endpoint), $0)
    }
    self.latest = latest
    self.setup = setup
    self.statementTimeout = statementTimeout
    self.endpoint = endpoint
    self.consistency = consistency
    self.directory = directory
    self.zone = zone
    connectTimeoutMilliseconds = timeout
  }
  deinit {
    for pooled in idle.withLock({ $0 }) {
      pooled.kept.add(-1)
      pooled.connection.close()
    }
  }

  /// Returns this endpoint with another client zone, connect timeout or consistency, and its own connection pool.
  ///
  /// A nil argument keeps the current value.
  public func with(
    zone: ZoneID? = nil, connectTimeoutMilliseconds: UInt64? = nil, consistency: Consistency? = nil
  ) -> ClusterEndpoint {
    let timeout = connectTimeoutMilliseconds ?? self.connectTimeoutMilliseconds
    return ClusterEndpoint(
      endpoint, directory, from: zone ?? self.zone, timeout: timeout, consistency ?? self.consistency,
      latest: consistency == nil ? latest(within: timeout) : nil, statementTimeout: statementTimeout, setup: setup)
  }
  /// Returns this endpoint with reads that see the commits of all processes and Regions.
  @_disfavoredOverload
  public func with(consistency: GlobalConsistency) -> ClusterEndpoint {
    ClusterEndpoint(
      endpoint, directory, from: zone, timeout: connectTimeoutMilliseconds, .session,
      latest: ClusterEndpoint(.cluster, directory, timeout: connectTimeoutMilliseconds),
      statementTimeout: statementTimeout, setup: setup)
  }
  /// Returns this endpoint with statements that prepare every connection, and its own connection pool.
  ///
  ///     let writer = cluster.writer.with(setup: ["PRAGMA foreign_keys = ON"])
  ///
  /// The statements replace any earlier setup. They also apply after a failover, and to connections from `connect()`.
  /// They run again whenever a session is reset, which PostgreSQL and MySQL do after each call, so they should change
  /// only the session. If one fails, the call that needed the connection throws its error. A connection that cannot be
  /// reset is used for only one call.
  public func with(setup: [String]) -> ClusterEndpoint {
    ClusterEndpoint(
      endpoint, directory, from: zone, timeout: connectTimeoutMilliseconds, consistency, latest: latest,
      statementTimeout: statementTimeout, setup: setup)
  }
  func with(timeout: UInt64, statementTimeout: Duration) -> ClusterEndpoint {
    ClusterEndpoint(
      endpoint, directory, from: zone, timeout: timeout, consistency, latest: latest(within: timeout),
      statementTimeout: statementTimeout, setup: setup)
  }
  /// Returns `latest` with `timeout` as its connect timeout, and reuses its connection pool if the timeout is
  /// unchanged.
  private func latest(within timeout: UInt64) -> ClusterEndpoint? {
    latest.map { $0.connectTimeoutMilliseconds == timeout ? $0 : $0.with(connectTimeoutMilliseconds: timeout) }
  }
  /// The instances to which the endpoint currently routes.
  public var members: [EndpointMember] { directory.members(of: endpoint) }

  /// Whether the cluster is paused or resuming, which defers connect timeouts for up to a minute.
  package var isWaking: Bool { directory.isWaking }

  /// The engine of the instance that a new connection would use, or nil if no instance is available.
  ///
  /// Use it for features of an engine other than connections. Read the property again after a failover.
  public var currentEngine: (any EngineInstance)? { directory.choose(endpoint, from: zone)?.engine }

  /// Opens a connection to one of the endpoint's instances; the caller must close it.
  ///
  /// - Throws: `.unavailable` if no instance accepted a connection within the connect timeout, and
  ///   `.tooManyConnections` if the instance has reached its limit.
  public func connect() async throws(SQLError) -> any SQLConnection {
    let connection = try await acquire(reuse: false).connection
    guard let optimistic, endpoint == .cluster, directory.tentativeReader(for: endpoint) != nil else {
      return connection
    }
    return OptimisticConnection(connection, optimistic)
  }

  /// Runs one or more statements and discards their rows; the parameters are `$1`, `$2`, … of the first statement.
  ///
  /// - Returns: The number of rows that the last statement changed, once the changes are durable.
  /// - Throws: `SQLError`. If its `isOutcomeUnknown` is true, the changes may have been committed.
  @discardableResult
  public func execute(_ sql: String, _ parameters: any SQLConvertible...) async throws(SQLError) -> Int {
    try await execute(sql, values: parameters.map(\.sqlValue))
  }
  func execute(_ sql: String, values: [SQLValue]) async throws(SQLError) -> Int {
    if let changed = try await exactlyOnce(sql, { try $0.execute(sql, parameters: values) }) { return changed }
    let pooled = try await acquire(reuse: true)
    defer { release(pooled) }
    let changed = try await withStatementTimeout(statementTimeout) { () async throws(SQLError) in
      try await pooled.connection.execute(sql, parameters: values)
    }
    noteAcknowledged(by: pooled.engine)
    try pooled.checkTransactionEnded(after: sql)
    return changed
  }
  /// Runs one statement and returns all its rows, which are held in memory.
  public func rows(_ sql: String, _ parameters: any SQLConvertible...) async throws(SQLError) -> [SQLRow] {
    try await rows(sql, values: parameters.map(\.sqlValue))
  }
  func rows(_ sql: String, values: [SQLValue]) async throws(SQLError) -> [SQLRow] {
    if let rows = try await exactlyOnce(sql, { try $0.query(sql, parameters: values) }) { return rows }
    // With `MultipleWriters`, a SELECT is repeated if its connection is lost, because it changes nothing.
    guard optimistic != nil, StatementKind.firstWord(of: sql) == "select", StatementKind(sql).isWhole else {
      return try await rowsOnce(sql, values: values)
    }
    return try await OptimisticWriter.repeating { () async throws(SQLError) in try await rowsOnce(sql, values: values) }
  }
  private func rowsOnce(_ sql: String, values: [SQLValue]) async throws(SQLError) -> [SQLRow] {
    let pooled = try await acquire(reuse: true)
    defer { release(pooled) }
    let rows = try await withStatementTimeout(statementTimeout) { () async throws(SQLError) in
      try await pooled.connection.rows(sql, parameters: values)
    }
    // A query can also commit changes, through `INSERT … RETURNING` or a function that writes.
    noteAcknowledged(by: pooled.engine)
    try pooled.checkTransactionEnded(after: sql)
    return rows
  }
  /// Returns the rows of a statement as a stream; the statement runs, and can fail, when the iteration starts.
  public func query(_ sql: String, _ parameters: any SQLConvertible...) -> SQLRows {
    query(sql, values: parameters.map(\.sqlValue))
  }
  func query(_ sql: String, values: [SQLValue]) -> SQLRows {
    SQLRows { () async throws(SQLError) in
      let pooled = try await self.acquire(reuse: true)
      do throws(SQLError) {
        let source = try await pooled.connection.source(of: sql, parameters: values)
        return PooledRowSource(source, of: sql, on: pooled, from: self)
      } catch {
        self.release(pooled)
        throw error
      }
    }
  }
  /// Runs `body` as one transaction, and returns its result once the commit is durable.
  ///
  /// `body` runs on the connection's thread, where it may block. It runs at most once, unless the cluster has
  /// `MultipleWriters`, which can repeat a transaction after a conflict or a lost connection.
  ///
  /// - Throws: The error of `body`, after a rollback, or `SQLError`. If `isOutcomeUnknown` is true, the transaction may
  ///   have been committed as a whole, or `body` may have committed a part of it, as DDL does in MySQL.
  public func transaction<T: Sendable>(
    _ kind: TransactionKind = .write, _ body: @escaping @Sendable (any SQLSession) throws -> T
  ) async throws -> T {
    guard let optimistic else { return try await transactionOnce(kind, body) }
    guard kind == .write else { return try await OptimisticWriter.repeating { try await transactionOnce(kind, body) } }
    return try await limited { try await optimistic.transaction(body) }
  }
  /// Runs an INSERT, UPDATE or similar statement as a tentative transaction.
  ///
  /// It returns nil for any other statement and without `MultipleWriters`, in which case the caller runs the statement.
  private func exactlyOnce<T: Sendable>(_ sql: String, _ body: @escaping @Sendable (any SQLSession) throws -> T)
    async throws(SQLError) -> T?
  {
    guard optimistic != nil, OptimisticWriter.changesRows(sql) else { return nil }
    do { return try await transaction(.write, body) } catch {
      throw error as? SQLError ?? SQLError(.engine, "\(error)", sql: sql)
    }
  }
  private func transactionOnce<T: Sendable>(
    _ kind: TransactionKind, _ body: @escaping @Sendable (any SQLSession) throws -> T
  ) async throws -> T {
    let pooled = try await acquire(reuse: true)
    defer { release(pooled) }
    let result = try await limited { try await pooled.connection.transaction(kind, body) }
    if kind == .write { noteAcknowledged(by: pooled.engine) }
    return result
  }
  /// Runs a transaction with the statement timeout, and rethrows its errors unchanged.
  private func limited<T: Sendable>(_ run: @escaping @Sendable () async throws -> T) async throws -> T {
    let result = try await withStatementTimeout(statementTimeout) { () async throws(SQLError) -> Result<T, any Error> in
      do { return .success(try await run()) } catch let error as SQLError { throw error } catch {
        return .failure(error)
      }
    }
    return try result.get()
  }
  /// Records the writer's current LSN, which covers all commits so far, so that later reads can wait for it.
  func noteAcknowledged(by engine: any EngineInstance) {
    guard engine.role == .writer, let position = engine.position else { return }
    directory.noteAcknowledged(position)
  }

  // MARK: Connections

  private func acquire(reuse: Bool) async throws(SQLError) -> PooledConnection {
    // For global consistency, query the writer first. That records its current LSN through `noteAcknowledged`, and
    // `isFresh` then waits until the reader has applied that LSN.
    if reuse, endpoint != .cluster { _ = try await latest?.rows("SELECT 1") }
    directory.connecting.add(1, ordering: .sequentiallyConsistent)
    defer { directory.connecting.subtract(1, ordering: .sequentiallyConsistent) }
    var deadline = SystemClock.now.advanced(byMilliseconds: connectTimeoutMilliseconds)
    var last: SQLError?
    while true {
      if directory.isOver { throw SQLError(.unavailable, "the cluster was stopped", isFinal: true) }
      // `isHeld` is true for this host's writer while the writer lease has expired.
      if let entry = directory.choose(endpoint, from: zone), !directory.isHeld(entry.instance) {
        if await isFresh(entry, reuse) {
          if reuse, let pooled = takeIdle(to: entry.engine) { return pooled }
          do throws(SQLError) {
            return try await prepare(entry.engine.connect(), to: entry, isPooled: reuse)
          } catch {
            // Retry if the instance has failed, because the cluster will soon notice that and replace the instance. A
            // pooled call also retries at the connection limit, because concurrent statements will return their
            // connections to the pool.
            guard
              error.code == .connectionLost || error.code == .unavailable || reuse && error.code == .tooManyConnections
            else { throw error }
            last = error
          }
        } else {
          last = SQLError(
            .unavailable, "\(entry.instance) lags more than one second behind the commits of this process")
        }
      }
      if isWaking { deadline = SystemClock.now.advanced(byMilliseconds: max(100, connectTimeoutMilliseconds)) }
      let isFull = last?.code == .tooManyConnections
      if SystemClock.now >= deadline {
        if isFull, let last { throw last.stopped(by: .timeout) }
        throw SQLError(
          .unavailable,
          "no instance of endpoint '\(endpoint)' accepted a connection within \(connectTimeoutMilliseconds) ms"
            + (last.map { "; the last attempt failed: \($0.message)" } ?? "")
            + (directory.isCutOff ? "; this host is cut off from the writer" : "")
        ).stopped(by: .timeout)
      }
      do { try await Task.sleep(for: .milliseconds(isFull ? 10 : 2)) } catch {
        throw SQLError(
          .unavailable, "the task was cancelled while it waited for endpoint '\(endpoint)'", isFinal: true
        ).stopped(by: .cancellation)
      }
    }
  }
  /// Returns a connection for tentative transactions to a reader of this process, or nil if none can be made.
  func lendTentative() async -> PooledConnection? {
    guard let entry = directory.tentativeReader(for: endpoint),
      let engine = entry.engine as? any TentativeEngineInstance,
      await isFresh(entry, true)
    else { return nil }
    if let pooled = takeIdle(to: engine) { return pooled }
    return try? await prepare(engine.connectTentatively(), to: entry, isPooled: true)
  }
  /// Applies the endpoint's setup to a new connection, and closes the connection if that fails.
  private func prepare(_ connection: any SQLConnection, to entry: EndpointDirectory.Entry, isPooled: Bool)
    async throws(SQLError) -> PooledConnection
  {
    var pooled = PooledConnection(connection: connection, engine: entry.engine, kept: entry.kept)
    guard isPooled || !setup.isEmpty else { return pooled }
    do throws(SQLError) {
      let preparable = connection as? any PreparableConnection
      if try await preparable?.adopt(SessionSetup(setup, isPooled: isPooled)) == true { return pooled }
      for sql in setup { try await connection.execute(sql) }
      if connection.isInTransaction { throw SessionSetup.openTransaction }
    } catch {
      connection.close()
      throw error.notingCancellation
    }
    pooled.isReusable = setup.isEmpty
    return pooled
  }
  /// Returns whether an instance has the commits that the consistency level requires, after waiting briefly for them.
  ///
  /// `reuse` is false for `connect()`, which has no such requirement.
  private func isFresh(_ entry: EndpointDirectory.Entry, _ reuse: Bool) async -> Bool {
    guard reuse, consistency == .session, entry.role == .reader else { return true }
    var lsn = directory.acknowledged
    // In a global database, commits may have gone to the primary Region by write forwarding. `forwarded` waits until
    // this Region has them, and returns an LSN of this Region's volume that includes them.
    if let forwarded = directory.forwarded {
      guard let here = await forwarded(Self.visibleMilliseconds) else { return false }
      lsn = max(lsn, here)
      // This process has committed nothing, so skip `waitUntilVisible`. In a secondary Region, that call makes a server
      // engine query the primary Region, which may be distant or unreachable.
      if lsn == .zero { return true }
    }
    return await entry.engine.waitUntilVisible(lsn, timeoutMilliseconds: Self.visibleMilliseconds)
  }
  private func takeIdle(to engine: any EngineInstance) -> PooledConnection? {
    let (found, dead) = idle.withLock { idle in
      let dead = idle.filter { !$0.connection.isUsable }
      idle.removeAll { !$0.connection.isUsable }
      let i = idle.lastIndex { $0.engine === engine }
      return (i.map { idle.remove(at: $0) }, dead)
    }
    found?.kept.add(-1)
    for pooled in dead {
      pooled.kept.add(-1)
      pooled.connection.close()
    }
    return found
  }
  func release(_ pooled: PooledConnection) {
    guard pooled.isReusable, pooled.connection.isUsable, !pooled.connection.isInTransaction else {
      return pooled.connection.close()
    }
    let isKept = idle.withLock { idle in
      guard idle.count(where: { $0.engine === pooled.engine }) < ClusterEndpoint.idleMax else { return false }
      idle.append(pooled)
      pooled.kept.add(1)
      return true
    }
    if !isKept { pooled.connection.close() }
  }
}
