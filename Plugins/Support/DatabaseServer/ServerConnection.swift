import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// The engine-specific part of a database server's `InstanceState`.
package protocol ServerInstanceState: Sendable {
  var role: InstanceRole { get }
  /// Whether the instance is replacing its attachment, and with it its server.
  var isChanging: Bool { get }
}

/// A function that a session calls after sending a statement that may commit, so that an injected fault can hit it.
///
/// `mayWrite` examines the statement more closely, which takes time.
package typealias CommitObserver = @Sendable (_ mayWrite: () -> Bool) -> Void

/// A SQL connection from this process to a database server.
///
/// The methods `begin` and `settle`, which come from `InstanceConnection`, count this connection's statements and
/// transactions.
package final class ServerConnection<
  Attachment: EngineAttachment, Own: ServerInstanceState, Session: ServerSession & SendableMetatype
>: InstanceConnection {
  package typealias Thread = ServerSessionThread<Session>
  /// Opens a session on a server.
  package typealias Opener = @Sendable (Attachment, @escaping CommitObserver) async throws(SQLError) -> Thread

  package static var keepsClosedThread: Bool { false }
  /// How long a connection waits for an instance to finish replacing its attachment, in milliseconds.
  private static var changeMilliseconds: UInt64 { 30_000 }

  package let state = ConnectionState<Thread>()
  package let instanceState: InstanceState<Attachment, Own>
  private let owner: any EngineInstance
  private let opener: Opener

  /// Connects to `owner`, whose state is `instanceState`.
  package init(
    to owner: any EngineInstance, _ instanceState: InstanceState<Attachment, Own>, opener: @escaping Opener
  ) async throws(SQLError) {
    try instanceState.admitConnection()
    self.owner = owner
    self.instanceState = instanceState
    self.opener = opener
    do throws(SQLError) { try await open() } catch { throw callerError(error, instanceState.isTerminated) }
  }
  deinit { close() }

  package func settledAttachment() async -> Attachment? {
    let deadline = SystemClock.now.advanced(byMilliseconds: Self.changeMilliseconds)
    while instanceState.withLock({ $0.own.isChanging && !$0.isTerminated }), SystemClock.now < deadline,
      !Task.isCancelled
    {
      try? await Task.sleep(for: .milliseconds(2))
    }
    return instanceState.attachment
  }
  package func makeThread(on attachment: Attachment) async throws(SQLError) -> Thread {
    do throws(SQLError) {
      return try await opener(attachment) { [owner, instanceState] mayWrite in
        // `isArmed` means that the injected fault `terminateDuringNextCommit` is pending.
        guard instanceState.withLock({ $0.isArmed }), mayWrite() else { return }
        if instanceState.withLock({ exchange(&$0.isArmed, with: false) }) { owner.terminate() }
      }
    } catch {
      if error.code == .connectionLost { close() }
      throw error
    }
  }
  package func apply(_ setup: SessionSetup, to thread: Thread) async throws(SQLError) {
    do { try await thread.perform { try $0.prepare(setup) } } catch {
      throw callerError(error as? SQLError ?? lost("\(error)"), instanceState.isTerminated)
    }
  }
  /// Removes what a call has left in a pooled session, or has the session replaced if that fails.
  private func cleanUp(_ session: Session) {
    guard let setup = state.setup, setup.isPooled, !session.isInTransaction, !session.restore(setup) else { return }
    session.close()
    state.expireSession()
  }
  /// Does nothing, because `end` closes the socket, which ends the statement.
  package func interrupt(_ thread: Thread) {}
  package func end(_ thread: Thread) { thread.close() }

  package func run<T: Sendable>(
    _ sql: String?, isQuery: Bool, _ body: @escaping @Sendable (Session) throws -> T
  ) async throws -> T {
    let wasIn = isInTransaction
    try begin(sql, wasIn: wasIn)
    let began = SystemClock.now.nanoseconds
    let (result, isIn, isGone, ended): (Result<T, any Error>, Bool, Bool, UInt64)
    do {
      let thread = try await current()
      (result, isIn, isGone, ended) = try await thread.perform { [self] session in
        defer { cleanUp(session) }
        return (Result { try body(session) }, session.isInTransaction, session.isLost, SystemClock.now.nanoseconds)
      }
    } catch { (result, isIn, isGone, ended) = (.failure(error), wasIn, false, began) }
    let failed = if case .failure = result { true } else { false }
    let took = isQuery || failed || isIn ? nil : ended - began
    settle(wasIn: wasIn, isIn: isIn, isQuery: isQuery, failed: failed, commitNanoseconds: took)
    let isEnded = instanceState.isTerminated
    if isGone || isEnded { close() }
    do {
      let value = try result.get()
      // A terminated writer must behave like a crashed one, so it acknowledges nothing, even if its server has
      // answered.
      guard isEnded, owner.role == .writer else { return value }
      throw lost("the instance has stopped", sql, isOutcomeUnknown: true)
    } catch let error as SQLError { throw callerError(error, isEnded).notingCancellation }
  }
  /// Returns the error for the caller; if the instance has ended, every error becomes `.connectionLost`.
  private func callerError(_ error: SQLError, _ isEnded: Bool) -> SQLError {
    guard isEnded, error.code != .connectionLost else { return error }
    return SQLError(
      .connectionLost, "the instance has stopped: \(error.message)", engineCode: error.engineCode, sql: error.sql,
      instance: instance.name, isOutcomeUnknown: error.isOutcomeUnknown)
  }

  package func execute(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> Int {
    try await call(sql, parameters, isQuery: false) { session throws(SQLError) in
      try session.execute(sql, parameters: parameters)
    }
  }
  package func rows(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> [SQLRow] {
    try await call(sql, parameters, isQuery: true) { session throws(SQLError) in
      try session.query(sql, parameters: parameters)
    }
  }
  private func call<T: Sendable>(
    _ sql: String, _ parameters: [SQLValue], isQuery: Bool, _ body: @escaping @Sendable (Session) throws(SQLError) -> T
  ) async throws(SQLError) -> T {
    try await runStatement(sql, isQuery: isQuery) { [self] session in
      // A pending fault must know whether a query writes through a function.
      if instanceState.withLock({ $0.isArmed }), StatementWords.onlyReads(sql, session.dialect) {
        _ = session.use(by: sql)
      }
      guard isPooled else { return try body(session) }
      return try session.refusingSessionChanges(of: sql, parameters: parameters) { () throws(SQLError) in
        try body(session)
      }
    }
  }
  private var isPooled: Bool { state.setup?.isPooled == true }
  package func source(of sql: String, parameters: [SQLValue]) async throws(SQLError) -> any SQLRowSource {
    let wasIn = isInTransaction
    try begin(sql, wasIn: wasIn)
    let thread = try await currentForQuery(wasIn: wasIn)
    let feed = thread.feed(sql, isPooled: isPooled, cleanUp: cleanUp, parameters: parameters) { [self] isIn, error in
      settle(wasIn: wasIn, isIn: isIn, isQuery: true, failed: error != nil)
      let isEnded = instanceState.isTerminated
      if isEnded { close() }
      return error.map { callerError($0, isEnded) }
    }
    return Source(feed)
  }
  package func transaction<T: Sendable>(
    _ kind: TransactionKind, _ body: @escaping @Sendable (any SQLSession) throws -> T
  ) async throws -> T {
    try await run(nil, isQuery: kind == .read) { session in try session.transaction(kind, body) }
  }

  private final class Source: SQLRowSource {
    private let feed: RowFeed<SQLRow, SQLError>
    init(_ feed: RowFeed<SQLRow, SQLError>) { self.feed = feed }
    func next() async throws(SQLError) -> [SQLRow] { try await feed.next() }
  }
}
