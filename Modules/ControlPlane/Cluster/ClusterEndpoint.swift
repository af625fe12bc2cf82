import BorealisClusterModel
public import BorealisComputeEngine
public import BorealisCore
public import BorealisEndpointResolver
import BorealisSystem
import Synchronization

/// An endpoint of a cluster, on which an application runs statements or opens connections.
///
/// Statements use a connection pool of the cluster, and each statement is load-balanced separately. While no instance
/// is available, as during a failover, a call waits for up to `connectTimeoutMilliseconds` and then throws
/// `.unavailable`. A statement that was sent is not repeated automatically, unless the cluster has `MultipleWriters`,
/// the feature that enables tentative transactions. `SQLError.isRetryable` reports whether the caller can safely repeat
/// a statement.
///
/// Calls share no session. Settings, temporary tables and session locks end with the script or the `transaction` that
/// made them. A call that leaves a transaction open, or that only changes the session, fails with `.invalidArgument`.
/// Use `with(setup:)` for settings that every call needs, and `connect()` for a session of your own. There are three
/// exceptions:
///
/// - The endpoint keeps these settings for its later calls, and warns once: SQLite's `foreign_keys = ON` and
///   `busy_timeout`; PostgreSQL's `statement_timeout`, `lock_timeout` and `idle_in_transaction_session_timeout`; and
///   MySQL's `innodb_lock_wait_timeout`, `lock_wait_timeout`, `max_execution_time` and `max_statement_time`.
/// - A setting that only affects speed or diagnostics, such as `cache_size` or `work_mem`, succeeds with a warning.
/// - A setting to the value that it already has succeeds.
///
/// SQLite's `last_insert_rowid()`, `changes()` and `total_changes()` describe the calls of the current task. Similar
/// functions of the other engines, such as `lastval()` and `LAST_INSERT_ID()`, throw unless they follow their statement
/// in one script or transaction. The calls on a custom engine are not examined, and its connections keep their settings
/// unless the endpoint has a setup.
///
/// By default, a read sees every commit that was made earlier through the endpoints of the same `Cluster` value, or on
/// their connections (see `Consistency.session`).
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
  typealias Body<T> = @Sendable (any SQLSession) throws -> T
  /// The use of a connection that is requested.
  enum Purpose {
    case call
    /// The caller of `connect()` gets the connection.
    case own
    /// The connection starts like that of a call, but is not reset, and shows what a statement changes.
    case probe
  }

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
  let lone: LoneSettings
  /// The statements that prepare the session of a pooled call.
  var pooledSetup: [String] { setup + lone.statements }
  /// Whether the endpoint works for another one, which has already checked its calls and applied `MultipleWriters`.
  let isPlain: Bool
  /// A connection of the pool.
  struct PooledConnection {
    let connection: any SQLConnection
    let engine: any EngineInstance
    /// The pool to which the connection returns, which belongs to `engine`.
    let idle: IdleConnections
    let key: IdleConnections.Key
    /// Whether the connection itself restores its setup after each call.
    var isResettable = true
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
  /// Runs the write transactions if the cluster has `MultipleWriters`.
  private let optimistic: OptimisticWriter?

  /// Creates an endpoint; with `isPlain`, it runs statements directly even if the cluster has `MultipleWriters`.
  init(
    _ endpoint: Endpoint, _ directory: EndpointDirectory, from zone: ZoneID? = nil, timeout: UInt64 = 10_000,
    _ consistency: Consistency = .session, latest: ClusterEndpoint? = nil, statementTimeout: Duration? = nil,
    setup: [String] = [], lone: LoneSettings = LoneSettings(), isPlain: Bool = false
  ) {
    func plain(_ endpoint: Endpoint) -> ClusterEndpoint {
      ClusterEndpoint(endpoint, directory, from: zone, timeout: timeout, setup: setup, lone: lone, isPlain: true)
    }
    let takesWrites = if case .instance = endpoint { true } else { endpoint == .cluster }
    optimistic = (isPlain || !takesWrites ? nil : directory.multipleWriters).map {
      OptimisticWriter(writer: plain(.cluster), local: plain(endpoint), $0)
    }
    self.latest = latest
    self.setup = setup
    self.lone = lone
    self.isPlain = isPlain
    self.statementTimeout = statementTimeout
    self.endpoint = endpoint
    self.consistency = consistency
    self.directory = directory
    self.zone = zone
    connectTimeoutMilliseconds = timeout
  }

  /// Returns this endpoint with another client zone, connect timeout or consistency.
  ///
  /// A nil argument keeps the current value.
  public func with(
    zone: ZoneID? = nil, connectTimeoutMilliseconds: UInt64? = nil, consistency: Consistency? = nil
  ) -> ClusterEndpoint {
    let timeout = connectTimeoutMilliseconds ?? self.connectTimeoutMilliseconds
    return ClusterEndpoint(
      endpoint, directory, from: zone ?? self.zone, timeout: timeout, consistency ?? self.consistency,
      latest: consistency == nil ? latest(within: timeout) : nil, statementTimeout: statementTimeout, setup: setup,
      lone: lone.copy())
  }
  /// Returns this endpoint with reads that see the commits of all processes and Regions.
  @_disfavoredOverload
  public func with(consistency: GlobalConsistency) -> ClusterEndpoint {
    ClusterEndpoint(
      endpoint, directory, from: zone, timeout: connectTimeoutMilliseconds, .session,
      latest: ClusterEndpoint(.cluster, directory, timeout: connectTimeoutMilliseconds),
      statementTimeout: statementTimeout, setup: setup, lone: lone.copy())
  }
  /// Returns this endpoint with statements that prepare every connection.
  ///
  ///     let writer = cluster.writer.with(setup: ["PRAGMA foreign_keys = ON"])
  ///
  /// The statements replace any earlier setup, and any settings that this endpoint has kept from calls. They also apply
  /// after a failover, and to connections from `connect()`. They run again whenever a session is reset, which
  /// PostgreSQL and MySQL do after each call, so they should change only the session. If one fails, the call that
  /// needed the connection throws its error. A connection that cannot be reset is used for only one call.
  public func with(setup: [String]) -> ClusterEndpoint {
    ClusterEndpoint(
      endpoint, directory, from: zone, timeout: connectTimeoutMilliseconds, consistency, latest: latest,
      statementTimeout: statementTimeout, setup: setup)
  }
  func with(timeout: UInt64, statementTimeout: Duration) -> ClusterEndpoint {
    ClusterEndpoint(
      endpoint, directory, from: zone, timeout: timeout, consistency, latest: latest(within: timeout),
      statementTimeout: statementTimeout, setup: setup, lone: lone.copy())
  }
  /// This endpoint without the settings that its callers have made, for the statements of Borealis itself.
  package var withoutLoneSettings: ClusterEndpoint {
    guard directory.dialect != nil else { return self }
    return ClusterEndpoint(
      endpoint, directory, from: zone, timeout: connectTimeoutMilliseconds, consistency, latest: latest,
      statementTimeout: statementTimeout, setup: setup, isPlain: isPlain)
  }
  /// Returns `latest` with `timeout` as its connect timeout.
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
    let connection = try await acquire(for: .own).connection
    guard optimistic != nil, endpoint == .cluster, directory.tentativeReader(for: endpoint) != nil,
      let optimistic = withoutLoneSettings.optimistic
    else { return connection }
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
    try await checked(sql, values) { () async throws(SQLError) in try await executeUnchecked(sql, values: values) }
  }
  private func executeUnchecked(_ sql: String, values: [SQLValue]) async throws(SQLError) -> Int {
    if let changed = try await exactlyOnce(sql, { try $0.execute(sql, parameters: values) }) { return changed }
    let pooled = try await acquire(toRun: sql)
    defer { release(pooled) }
    let changed = try await withStatementTimeout(statementTimeout) { () async throws(SQLError) in
      try await pooled.connection.execute(sql, parameters: values)
    }
    directory.noteAcknowledged(by: pooled.engine)
    try pooled.checkTransactionEnded(after: sql)
    return changed
  }
  /// Runs one statement and returns all its rows, which are held in memory.
  public func rows(_ sql: String, _ parameters: any SQLConvertible...) async throws(SQLError) -> [SQLRow] {
    try await rows(sql, values: parameters.map(\.sqlValue))
  }
  func rows(_ sql: String, values: [SQLValue]) async throws(SQLError) -> [SQLRow] {
    try await checked(sql, values) { () async throws(SQLError) in try await rowsUnchecked(sql, values: values) }
  }
  private func rowsUnchecked(_ sql: String, values: [SQLValue]) async throws(SQLError) -> [SQLRow] {
    if let rows = try await exactlyOnce(sql, { try $0.query(sql, parameters: values) }) { return rows }
    // With `MultipleWriters`, a SELECT is repeated if its connection is lost, because it changes nothing.
    guard optimistic != nil, StatementKind.firstWord(of: sql) == "select", StatementKind(sql).isWhole else {
      return try await rowsOnce(sql, values: values)
    }
    return try await OptimisticWriter.repeating { () async throws(SQLError) in try await rowsOnce(sql, values: values) }
  }
  private func rowsOnce(_ sql: String, values: [SQLValue]) async throws(SQLError) -> [SQLRow] {
    let pooled = try await acquire(toRun: sql)
    defer { release(pooled) }
    let rows = try await withStatementTimeout(statementTimeout) { () async throws(SQLError) in
      try await pooled.connection.rows(sql, parameters: values)
    }
    // A query can also commit changes, through `INSERT … RETURNING` or a function that writes.
    directory.noteAcknowledged(by: pooled.engine)
    try pooled.checkTransactionEnded(after: sql)
    return rows
  }
  /// Returns the rows of a statement as a stream; the statement runs, and can fail, when the iteration starts.
  public func query(_ sql: String, _ parameters: any SQLConvertible...) -> SQLRows {
    query(sql, values: parameters.map(\.sqlValue))
  }
  func query(_ sql: String, values: [SQLValue]) -> SQLRows {
    SQLRows { () async throws(SQLError) in
      try await self.checked(sql, values) { () async throws(SQLError) in try await self.source(of: sql, values: values)
      }
    }
  }
  private func source(of sql: String, values: [SQLValue]) async throws(SQLError) -> any SQLRowSource {
    if isLoadedAtOnce(sql) { return LoadedRows(try await rowsOnce(sql, values: values)) }
    let pooled = try await acquire(toRun: sql)
    do throws(SQLError) {
      let source = try await pooled.connection.source(of: sql, parameters: values)
      return PooledRowSource(source, of: sql, on: pooled, from: self)
    } catch {
      release(pooled)
      throw error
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
    try await checked(kind, body) { try await transactionUnchecked(kind, $0) }
  }
  private func transactionUnchecked<T: Sendable>(_ kind: TransactionKind, _ body: @escaping Body<T>) async throws -> T {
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
    do { return try await transactionUnchecked(.write, body) } catch {
      throw error as? SQLError ?? SQLError(.engine, "\(error)", sql: sql)
    }
  }
  private func transactionOnce<T: Sendable>(
    _ kind: TransactionKind, _ body: @escaping @Sendable (any SQLSession) throws -> T
  ) async throws -> T {
    let pooled = try await acquire(for: .call)
    let use = Guarded(pooled.newUse(directory.dialect))
    defer { if use.withLock({ $0?.mayLeaveState }) == true { pooled.connection.close() } else { release(pooled) } }
    let inspected: Body<T> = pooled.inspecting(body, use)
    let result = try await limited { try await pooled.connection.transaction(kind, inspected) }
    if kind == .write { directory.noteAcknowledged(by: pooled.engine) }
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

  // MARK: Connections

  private func acquire(toRun sql: String) async throws(SQLError) -> PooledConnection {
    var pooled = try await acquire(for: .call)
    do throws(SQLError) { try pooled.inspect(sql, directory.dialect) } catch {
      release(pooled)
      throw error
    }
    return pooled
  }
  func acquire(for purpose: Purpose) async throws(SQLError) -> PooledConnection {
    let reuse: Bool = purpose == .call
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
          do throws(SQLError) {
            return try await connection(to: entry, for: purpose)
          } catch {
            // Retry if the instance has failed, because the cluster will soon notice that and replace the instance. A
            // pooled call also retries at the connection limit, because concurrent statements will return their
            // connections to the pool.
            let waitsForPlace: Bool = purpose != .own && error.code == .tooManyConnections
            guard error.code == .connectionLost || error.code == .unavailable || waitsForPlace else { throw error }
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
            + (directory.reasonForNoWriter.map { ". \($0)" } ?? "")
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
    guard let entry = directory.tentativeReader(for: endpoint), await isFresh(entry, true) else { return nil }
    return try? await connection(to: entry, for: .call, isTentative: true)
  }
  /// Takes a connection to an instance from the pool, or opens one.
  private func connection(to entry: EndpointDirectory.Entry, for purpose: Purpose, isTentative: Bool = false)
    async throws(SQLError) -> PooledConnection
  {
    let key = IdleConnections.Key(
      setup: purpose == .own ? setup : pooledSetup, isTentative: isTentative,
      owner: directory.dialect == nil ? lone.owner : nil)
    if purpose == .call, let item = entry.idle.take(key) {
      return PooledConnection(
        connection: item.connection, engine: entry.engine, idle: entry.idle, key: key, isResettable: item.isResettable)
    }
    let new = try await entry.idle.makingSpace { () async throws(SQLError) -> any SQLConnection in
      guard isTentative, let engine = entry.engine as? any TentativeEngineInstance else {
        return try await entry.engine.connect()
      }
      return try await engine.connectTentatively()
    }
    let isAdopted: Bool = try await prepare(new, SessionSetup(key.setup, isPooled: purpose == .call))
    if purpose == .own, entry.role == .writer { directory.addOwn(new, to: entry.engine) }
    return PooledConnection(
      connection: new, engine: entry.engine, idle: entry.idle, key: key, isResettable: isAdopted,
      isReusable: isAdopted || setup.isEmpty)
  }
  /// Applies a setup to a new connection, and closes the connection if that fails.
  ///
  /// - Returns: Whether the connection maintains the setup itself.
  private func prepare(_ connection: any SQLConnection, _ setup: SessionSetup) async throws(SQLError) -> Bool {
    guard setup.isPooled || !setup.statements.isEmpty else { return false }
    do throws(SQLError) {
      if try await (connection as? any PreparableConnection)?.adopt(setup) == true { return true }
      try await CallerCounters.using(nil) { () async throws(SQLError) in
        for sql in setup.statements { try await connection.execute(sql) }
      }
      if connection.isInTransaction { throw SessionSetup.openTransaction }
    } catch {
      connection.close()
      throw error.notingCancellation
    }
    return false
  }
  /// Returns whether an instance has the commits that the consistency level requires, after waiting briefly for them.
  ///
  /// `reuse` is false for `connect()`, which has no such requirement.
  private func isFresh(_ entry: EndpointDirectory.Entry, _ reuse: Bool) async -> Bool {
    guard reuse, consistency == .session, entry.role == .reader else { return true }
    directory.noteOwnCommits()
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
  func release(_ pooled: PooledConnection) {
    guard pooled.isReusable, pooled.connection.isUsable, !pooled.connection.isInTransaction else {
      return pooled.connection.close()
    }
    pooled.idle.add(
      IdleConnections.Item(connection: pooled.connection, key: pooled.key, isResettable: pooled.isResettable))
  }
}
