import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// A connection of libpq to an instance, with a thread of its own; `InstanceConnection` keeps its books.
final class PostgreSQLConnection: InstanceConnection {
  typealias Attachment = PostgreSQLEngineInstance.Attachment
  typealias Session = PQSession
  static let keepsClosedThread = false
  /// How long a connection waits for an instance that is given other storage, in milliseconds.
  private static let changeMilliseconds: UInt64 = 30_000

  private let owner: PostgreSQLEngineInstance
  let state = ConnectionState<SessionThread>()
  var instanceState: InstanceState<Attachment, PostgreSQLEngineInstance.ServerState> { owner.state }

  init(_ owner: PostgreSQLEngineInstance) { self.owner = owner }
  deinit { close() }

  func settledAttachment() async -> Attachment? {
    let deadline = SystemClock.now.advanced(byMilliseconds: Self.changeMilliseconds)
    while instanceState.withLock({ $0.own.isChanging && !$0.isTerminated }), SystemClock.now < deadline {
      try? await Task.sleep(for: .milliseconds(2))
    }
    return instanceState.attachment
  }
  func makeThread(on attachment: Attachment) async throws(SQLError) -> SessionThread {
    try await SessionThread.connect(
      attachment.database.server.ownTarget(), instance: instance.name, onCommitSent: { [owner] in owner.commitSent() })
  }
  /// Does nothing, since `end` cuts the socket, and with it the statement.
  func interrupt(_ thread: SessionThread) {}
  func end(_ thread: SessionThread) { thread.close() }

  func run<T: Sendable>(
    _ sql: String?, isQuery: Bool, _ body: @escaping @Sendable (PQSession) throws -> T
  ) async throws -> T {
    let wasIn = isInTransaction
    try begin(sql, wasIn: wasIn)
    let began = SystemClock.now.nanoseconds
    let (result, isIn, isGone): (Result<T, any Error>, Bool, Bool)
    do {
      let thread = try await current()
      (result, isIn, isGone) = try await thread.perform { session in
        (Result { try body(session) }, session.isInTransaction, session.isLost)
      }
    } catch { (result, isIn, isGone) = (.failure(error), false, false) }
    let failed = if case .failure = result { true } else { false }
    let took = isQuery || failed || isIn ? nil : SystemClock.now.nanoseconds - began
    settle(wasIn: wasIn, isIn: isIn, isQuery: isQuery, failed: failed, commitNanoseconds: took)
    let isEnded = owner.isTerminated
    if isGone || isEnded { close() }
    do {
      let value = try result.get()
      // After `terminate` nothing is acknowledged, whatever the server had answered.
      guard isEnded, owner.role == .writer else { return value }
      throw lost("the instance has stopped", sql, isOutcomeUnknown: true)
    } catch let error as SQLError { throw told(error, isEnded) }
  }
  /// An error as the caller is to see it: that the instance has ended is the reason for all others.
  func told(_ error: SQLError, _ isEnded: Bool) -> SQLError {
    guard isEnded, error.code != .connectionLost else { return error }
    return SQLError(
      .connectionLost, "the instance has stopped: \(error.message)", engineCode: error.engineCode, sql: error.sql,
      instance: instance.name, isOutcomeUnknown: error.isOutcomeUnknown)
  }

  func execute(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> Int {
    try await runStatement(sql, isQuery: false) { try $0.execute(sql, parameters: parameters) }
  }
  func rows(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> [SQLRow] {
    try await runStatement(sql, isQuery: true) { try $0.query(sql, parameters: parameters) }
  }
  func source(of sql: String, parameters: [SQLValue]) async throws(SQLError) -> any SQLRowSource {
    let wasIn = isInTransaction
    try begin(sql, wasIn: wasIn)
    let feed = try await currentForQuery(wasIn: wasIn).feed(sql, parameters: parameters) { [self] isIn, error in
      settle(wasIn: wasIn, isIn: isIn, isQuery: true, failed: error != nil)
      let isEnded = owner.isTerminated
      if isEnded { close() }
      return error.map { told($0, isEnded) }
    }
    return Source(feed)
  }
  func transaction<T: Sendable>(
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
