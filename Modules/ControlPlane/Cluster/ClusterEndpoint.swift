import BorealisClusterModel
public import BorealisComputeEngine
public import BorealisCore
public import BorealisEndpointResolver
import BorealisSystem
import Synchronization

/// One of a cluster's endpoints, to connect to or to run statements on.
///
/// Statements run here use connections that the endpoint keeps; each is balanced by itself. While nobody can be
/// connected to, as during a failover, they wait (`connectTimeoutMilliseconds`). A statement that was sent is never
/// sent again by itself: its error says whether that is safe (`isRetryable`).
///
/// What is read here shows what was committed through the same cluster's endpoints before: a reader that is some
/// milliseconds behind is waited for (`Consistency.session`).
public final class ClusterEndpoint: Sendable {
  /// What a statement on a reader shows at least.
  public enum Consistency: Sendable {
    /// What this program was told to be committed, through endpoints of this `Cluster`; a reader that is behind is
    /// waited for, for a second at a time, until the time to connect is over: then the statement fails with
    /// `.unavailable`. Connections of `connect()` wait for nothing.
    case session
    /// What the reader happens to show.
    case eventual
  }
  /// What a statement on a reader shows where the writer may be far away.
  public enum GlobalConsistency: Sendable {
    /// All that anybody had committed when it began; it asks the writer first, and fails where that is out of reach.
    case global
  }
  private static let visibleMilliseconds: UInt64 = 1000
  /// Connections kept for each instance while nobody uses them.
  static let idleMax = 16

  /// Which endpoint.
  public let endpoint: Endpoint
  /// How long a call waits for an instance that can be connected to.
  public let connectTimeoutMilliseconds: UInt64
  let directory: EndpointDirectory
  let zone: ZoneID?
  private let consistency: Consistency
  /// The writer's endpoint, where each statement asks how far that is.
  private let latest: ClusterEndpoint?
  private let statementTimeout: Duration?
  /// A connection, and the engine that it is to: an instance that was started again has another one under its name.
  private struct Lent {
    let connection: any SQLConnection
    let engine: any EngineInstance
    let kept: KeptConnections
  }
  private let idle = Mutex<[Lent]>([])

  init(
    _ endpoint: Endpoint, _ directory: EndpointDirectory, from zone: ZoneID? = nil, timeout: UInt64 = 10_000,
    _ consistency: Consistency = .session, latest: ClusterEndpoint? = nil, statementTimeout: Duration? = nil
  ) {
    self.latest = latest
    self.statementTimeout = statementTimeout
    self.endpoint = endpoint
    self.consistency = consistency
    self.directory = directory
    self.zone = zone
    connectTimeoutMilliseconds = timeout
  }
  deinit {
    for lent in idle.withLock({ $0 }) {
      lent.kept.add(-1)
      lent.connection.close()
    }
  }

  /// The same endpoint for those who connect from a zone, with another time limit, or another consistency.
  public func with(
    zone: ZoneID? = nil, connectTimeoutMilliseconds: UInt64? = nil, consistency: Consistency? = nil
  ) -> ClusterEndpoint {
    let timeout = connectTimeoutMilliseconds ?? self.connectTimeoutMilliseconds
    return ClusterEndpoint(
      endpoint, directory, from: zone ?? self.zone, timeout: timeout, consistency ?? self.consistency,
      latest: consistency == nil ? latest(within: timeout) : nil, statementTimeout: statementTimeout)
  }
  /// The same endpoint for those who have to see the commits of all programs and Regions.
  @_disfavoredOverload
  public func with(consistency: GlobalConsistency) -> ClusterEndpoint {
    ClusterEndpoint(
      endpoint, directory, from: zone, timeout: connectTimeoutMilliseconds, .session,
      latest: ClusterEndpoint(.cluster, directory, timeout: connectTimeoutMilliseconds),
      statementTimeout: statementTimeout)
  }
  func with(timeout: UInt64, statementTimeout: Duration) -> ClusterEndpoint {
    ClusterEndpoint(
      endpoint, directory, from: zone, timeout: timeout, consistency, latest: latest(within: timeout),
      statementTimeout: statementTimeout)
  }
  /// `latest` with a time limit; it keeps its connections where that is the same.
  private func latest(within timeout: UInt64) -> ClusterEndpoint? {
    latest.map { $0.connectTimeoutMilliseconds == timeout ? $0 : $0.with(connectTimeoutMilliseconds: timeout) }
  }
  /// The instances that it leads to now.
  public var members: [EndpointMember] { directory.members(of: endpoint) }

  /// Whether the cluster is paused or wakes: time limits for connecting begin when that is over, or after a minute.
  package var isWaking: Bool { directory.isWaking }

  /// The engine of an instance that it leads to now, chosen as for a connection; nil while there is none.
  ///
  /// For what an engine offers besides connections. It is the instance's of now: ask again after a failover.
  public var currentEngine: (any EngineInstance)? { directory.choose(endpoint, from: zone)?.engine }

  /// A new connection, to be closed by the caller; balanced over the endpoint's instances.
  ///
  /// - Throws: `.unavailable` where no instance could be connected to in time, `.tooManyConnections`.
  public func connect() async throws(SQLError) -> any SQLConnection {
    try await acquire(reuse: false).connection
  }

  /// Runs statements and throws rows away; returns, when they are durable, the rows changed by the last one.
  @discardableResult
  public func execute(_ sql: String, _ parameters: any SQLConvertible...) async throws(SQLError) -> Int {
    try await execute(sql, values: parameters.map(\.sqlValue))
  }
  func execute(_ sql: String, values: [SQLValue]) async throws(SQLError) -> Int {
    let lent = try await acquire(reuse: true)
    defer { release(lent) }
    let changed = try await withStatementTimeout(statementTimeout) { () async throws(SQLError) in
      try await lent.connection.execute(sql, parameters: values)
    }
    noteAcknowledged(by: lent.engine)
    return changed
  }
  /// Runs a statement and gives all its rows.
  public func rows(_ sql: String, _ parameters: any SQLConvertible...) async throws(SQLError) -> [SQLRow] {
    try await rows(sql, values: parameters.map(\.sqlValue))
  }
  func rows(_ sql: String, values: [SQLValue]) async throws(SQLError) -> [SQLRow] {
    let lent = try await acquire(reuse: true)
    defer { release(lent) }
    let rows = try await withStatementTimeout(statementTimeout) { () async throws(SQLError) in
      try await lent.connection.rows(sql, parameters: values)
    }
    // `INSERT … RETURNING`, and functions that write.
    noteAcknowledged(by: lent.engine)
    return rows
  }
  /// Runs a statement when its rows are asked for, and gives them as they are found.
  public func query(_ sql: String, _ parameters: any SQLConvertible...) -> SQLRows {
    query(sql, values: parameters.map(\.sqlValue))
  }
  func query(_ sql: String, values: [SQLValue]) -> SQLRows {
    SQLRows { () async throws(SQLError) in
      let lent = try await self.acquire(reuse: true)
      do throws(SQLError) {
        return LentSource(try await lent.connection.source(of: sql, parameters: values), self.statementTimeout) {
          self.noteAcknowledged(by: lent.engine)
          self.release(lent)
        }
      } catch {
        self.release(lent)
        throw error
      }
    }
  }
  /// Runs `body` as one transaction on one connection: all of it is committed, or, where it throws, nothing.
  ///
  /// `body` runs on the connection's thread, once at most.
  public func transaction<T: Sendable>(
    _ kind: TransactionKind = .write, _ body: @escaping @Sendable (any SQLSession) throws -> T
  ) async throws -> T {
    let lent = try await acquire(reuse: true)
    defer { release(lent) }
    let result = try await limited { try await lent.connection.transaction(kind, body) }
    if kind == .write { noteAcknowledged(by: lent.engine) }
    return result
  }
  /// Runs a transaction within the time limit; what `body` throws is thrown.
  private func limited<T: Sendable>(_ run: @escaping @Sendable () async throws -> T) async throws -> T {
    let result = try await withStatementTimeout(statementTimeout) { () async throws(SQLError) -> Result<T, any Error> in
      do { return .success(try await run()) } catch let error as SQLError { throw error } catch {
        return .failure(error)
      }
    }
    return try result.get()
  }
  /// What was committed is at or below where its instance is now.
  private func noteAcknowledged(by engine: any EngineInstance) {
    guard engine.role == .writer, let position = engine.position else { return }
    directory.noteAcknowledged(position)
  }

  // MARK: Connections

  private func acquire(reuse: Bool) async throws(SQLError) -> Lent {
    // Its answer says how far the writer is, as that of a commit does.
    if reuse, endpoint != .cluster { _ = try await latest?.rows("SELECT 1") }
    directory.connecting.add(1, ordering: .sequentiallyConsistent)
    defer { directory.connecting.subtract(1, ordering: .sequentiallyConsistent) }
    var deadline = SystemClock.now.advanced(byMilliseconds: connectTimeoutMilliseconds)
    var last: SQLError?
    while true {
      if directory.isOver { throw SQLError(.unavailable, "the cluster was stopped", isFinal: true) }
      if let entry = directory.choose(endpoint, from: zone) {
        if await isFresh(entry, reuse) {
          if reuse, let lent = takeIdle(to: entry.engine) { return lent }
          do throws(SQLError) {
            return Lent(connection: try await entry.engine.connect(), engine: entry.engine, kept: entry.kept)
          } catch {
            // It has ended, or answers nobody, and the cluster does not know yet: another one will be there soon. Or
            // all its connections are in use, as when many statements are run at once: those are given back here.
            guard
              error.code == .connectionLost || error.code == .unavailable || reuse && error.code == .tooManyConnections
            else { throw error }
            last = error
          }
        } else {
          last = SQLError(.unavailable, "\(entry.instance) is more than a second behind what was committed here")
        }
      }
      if isWaking { deadline = SystemClock.now.advanced(byMilliseconds: max(100, connectTimeoutMilliseconds)) }
      let isFull = last?.code == .tooManyConnections
      if SystemClock.now >= deadline {
        if isFull, let last { throw last }
        throw SQLError(
          .unavailable,
          "no instance of endpoint '\(endpoint)' could be connected to within \(connectTimeoutMilliseconds) ms"
            + (last.map { "; the last try: \($0.message)" } ?? ""))
      }
      do { try await Task.sleep(for: .milliseconds(isFull ? 10 : 2)) } catch {
        throw SQLError(
          .unavailable, "the task was cancelled while it waited for endpoint '\(endpoint)'", isFinal: true)
      }
    }
  }
  /// Whether an instance shows what it must; waits for a reader that is a little behind.
  private func isFresh(_ entry: EndpointDirectory.Entry, _ reuse: Bool) async -> Bool {
    guard reuse, consistency == .session, entry.role == .reader else { return true }
    var lsn = directory.acknowledged
    if let forwarded = directory.forwarded {
      guard let here = await forwarded(Self.visibleMilliseconds) else { return false }
      lsn = max(lsn, here)
      // A server would ask the primary how far that is, which may be far away or lost.
      if lsn == .zero { return true }
    }
    return await entry.engine.waitUntilVisible(lsn, timeoutMilliseconds: Self.visibleMilliseconds)
  }
  private func takeIdle(to engine: any EngineInstance) -> Lent? {
    let (found, dead) = idle.withLock { idle in
      let dead = idle.filter { !$0.connection.isUsable }
      idle.removeAll { !$0.connection.isUsable }
      let i = idle.lastIndex { $0.engine === engine }
      return (i.map { idle.remove(at: $0) }, dead)
    }
    found?.kept.add(-1)
    for lent in dead {
      lent.kept.add(-1)
      lent.connection.close()
    }
    return found
  }
  private func release(_ lent: Lent) {
    guard lent.connection.isUsable, !lent.connection.isInTransaction else { return lent.connection.close() }
    let isKept = idle.withLock { idle in
      guard idle.count(where: { $0.engine === lent.engine }) < ClusterEndpoint.idleMax else { return false }
      idle.append(lent)
      lent.kept.add(1)
      return true
    }
    if !isKept { lent.connection.close() }
  }
}

/// Rows on a connection that goes back to where it came from when they are over, or nobody wants more.
private final class LentSource: SQLRowSource {
  private let source: any SQLRowSource
  private let done: Mutex<(@Sendable () -> Void)?>
  private let timeout: Duration?
  init(_ source: any SQLRowSource, _ timeout: Duration?, _ done: @escaping @Sendable () -> Void) {
    self.source = source
    self.timeout = timeout
    self.done = Mutex(done)
  }
  deinit { finish() }
  private func finish() {
    let done = done.withLock { done in
      defer { done = nil }
      return done
    }
    done?()
  }
  func next() async throws(SQLError) -> [SQLRow] {
    do throws(SQLError) {
      let source = source
      let rows = try await withStatementTimeout(timeout) { () async throws(SQLError) in try await source.next() }
      if rows.isEmpty { finish() }
      return rows
    } catch {
      finish()
      throw error
    }
  }
}
