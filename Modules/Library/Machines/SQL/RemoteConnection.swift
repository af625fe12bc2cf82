import Borealis
import BorealisSystem

/// A SQL connection to an instance on another host.
///
/// Each *step*, such as a statement, a fetch of more rows or a commit, is one call to that host's `SQLService`. If a
/// reply does not arrive, the connection is closed, and the error says whether a commit may have happened.
final class RemoteConnection: SQLBatchConnection, PreparableConnection {
  private struct State: Sendable {
    var isClosed = false
    var isInTransaction = false
    /// The last number that was assigned to a result set or a transaction.
    var lastNumber: UInt64 = 0
    /// The engine's last message about the progress of a long statement; `isAsking` is set while the next is requested.
    var progress: String?
    var isAsking = false
  }
  private let remote: RemoteInstance
  private let session: UInt64
  private let state = Guarded(State())
  private let turns = AsyncMutex()

  init(to remote: RemoteInstance, session: UInt64) { (self.remote, self.session) = (remote, session) }
  deinit { close() }

  var instance: InstanceIdentifier { remote.name }
  var isUsable: Bool { !state.withLock { $0.isClosed } && !remote.hasEnded }
  var isInTransaction: Bool { state.withLock { $0.isInTransaction } }
  /// Returns the result of the previous progress request, and starts the next request without waiting for its reply.
  func takeProgress() -> String? {
    let (text, asks) = state.withLock { state in
      let asks = turns.isBusy && !state.isAsking
      if asks { state.isAsking = true }
      return (state.progress.take(), asks)
    }
    guard asks else { return text }
    let bytes = SQLCall(step: .progress, session: session).encoded
    Task { [self] in
      let answer = try? await remote.rpc.call(remote.host, .sql, bytes: bytes)
      let message: String? = try? answer.flatMap { SQLReply($0, of: instance, to: nil) }?.rows.first?.get(0)
      state.withLock { ($0.progress, $0.isAsking) = (turns.isBusy ? message : nil, false) }
    }
    return text
  }

  func open() async throws(SQLError) {
    do { _ = try await call(.open, number: remote.run, [remote.name.name]) } catch {
      close()
      throw error
    }
  }
  func adopt(_ setup: SessionSetup) async throws(SQLError) -> Bool {
    let reply = try await reply(to: SQLCall(setup, session: session), mayCommit: false)
    if let failure = reply.failure { throw failure }
    return reply.count == 1
  }
  func close() {
    let wasClosed = state.withLock { state in
      defer { (state.isClosed, state.isInTransaction) = (true, false) }
      return state.isClosed
    }
    guard !wasClosed else { return }
    remote.forget(session: session)
    post(.close)
  }

  // MARK: Statements

  func execute(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> Int {
    try await inTurn { () async throws(SQLError) in try await call(.execute, [sql], parameters).count }
  }
  func execute(batch: [String]) async -> (done: Int, failure: SQLError?) {
    do throws(SQLError) {
      let reply = try await inTurn { () async throws(SQLError) -> SQLReply in
        try await self.reply(to: SQLCall(step: .batch, session: session, texts: batch))
      }
      return (reply.count, reply.failure)
    } catch { return (0, error) }
  }
  func rows(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> [SQLRow] {
    try await inTurn { () async throws(SQLError) in try await allRows(sql, parameters) }
  }
  private func allRows(_ sql: String, _ parameters: [SQLValue], isWithinBody: Bool = false) async throws(SQLError)
    -> [SQLRow]
  {
    let (number, mayCommit) = (nextNumber(), !isWithinBody && mayCommit([sql]))
    var reply = try await call(.rows, number: number, [sql], parameters, mayCommit: mayCommit)
    var rows = reply.rows
    while reply.hasMore {
      reply = try await more(number, mayCommit: mayCommit)
      rows += reply.rows
    }
    return rows
  }
  /// Fetches more rows of a result set.
  ///
  /// The statement has already run, so it may have committed even if the connection is lost now.
  private func more(_ number: UInt64, mayCommit: Bool) async throws(SQLError) -> SQLReply {
    do { return try await call(.more, number: number, mayCommit: mayCommit) } catch {
      guard mayCommit, error.code == .connectionLost, error.engineCode.isEmpty else { throw error }
      throw SQLError(.connectionLost, error.message, instance: instance.name, isOutcomeUnknown: true)
    }
  }
  func source(of sql: String, parameters: [SQLValue]) async throws(SQLError) -> any SQLRowSource {
    try await inTurn { () async throws(SQLError) in
      let (number, mayCommit) = (nextNumber(), mayCommit([sql]))
      _ = try await call(.source, number: number, [sql], parameters)
      return Source(self, number, mayCommit)
    }
  }
  private func nextNumber() -> UInt64 {
    state.withLock { state in
      state.lastNumber += 1
      return state.lastNumber
    }
  }

  func transaction<T: Sendable>(
    _ kind: TransactionKind, _ body: @escaping @Sendable (any SQLSession) throws -> T
  ) async throws -> T {
    let outcome: Result<T, any Error> = try await inTurn { () async throws(SQLError) in
      let (number, session) = (nextNumber(), Session(connection: self))
      return try await withTaskCancellationHandler {
        await Result(awaiting: { () async throws(SQLError) in try await run(kind, number, session, body) })
      } onCancel: {
        session.state.withLock { $0.isCancelled = true }
        post(.interrupt, number: number)
      }.get()
    }
    do { return try outcome.get() } catch let error as SQLError { throw error.notingCancellation }
  }
  private func run<T: Sendable>(
    _ kind: TransactionKind, _ number: UInt64, _ session: Session,
    _ body: @escaping @Sendable (any SQLSession) throws -> T
  )
    async throws(SQLError) -> Result<T, any Error>
  {
    _ = try await call(kind == .write ? .beginWriting : .beginReading, number: number)
    var outcome = await onThread { Result { try body(session) } }
    if Task.isCancelled, case .success = outcome {
      outcome = .failure(SQLError(.engine, "the task was cancelled", instance: instance.name, isFinal: true))
    }
    switch outcome {
    case .success:
      do { _ = try await call(.commit, mayCommit: kind == .write) } catch { outcome = .failure(error) }
    // The caller needs the body's error. If the rollback is lost, the connection closes, which also rolls back.
    case .failure: _ = try? await call(.rollback)
    }
    // The other host marks the errors of statements itself, but it may not have seen this one.
    guard kind == .write, case .failure(let error as SQLError) = outcome,
      error.engineCode.isEmpty || error.code == .connectionLost
    else { return outcome }
    return .failure(error.after(partialCommit: session.state.withLock { $0.mayHaveCommitted }))
  }

  // MARK: Calls

  private func mayCommit(_ statements: [String]) -> Bool {
    remote.role == .writer
      && StatementKind.mayCommit(statements, isInTransaction: isInTransaction, isServer: remote.address != nil)
  }
  private func call(
    _ step: SQLCall.Step, number: UInt64 = 0, _ texts: [String] = [], _ values: [SQLValue] = [], mayCommit: Bool? = nil
  ) async throws(SQLError) -> SQLReply {
    var call = SQLCall(step: step, session: session, number: number, texts: texts, values: values)
    let caller: CallerCounters? = step == .open ? nil : CallerCounters.current
    if step.beginsCall { call.counters = caller?.values }
    let reply = try await reply(to: call, mayCommit: mayCommit)
    caller?.values = reply.counters ?? SessionCounters()
    if let failure = reply.failure { throw failure.notingCancellation }
    return reply
  }
  private func reply(to call: SQLCall, mayCommit known: Bool? = nil) async throws(SQLError) -> SQLReply {
    let (statements, bytes) = (call.step == .open ? [] : call.texts, call.encoded)
    func lost(_ text: String, isUnknown: Bool) -> SQLError {
      close()
      return SQLError(
        .connectionLost, text, sql: statements.first, instance: instance.name, isOutcomeUnknown: isUnknown)
    }
    guard isUsable else { throw lost("the connection was lost; connect again", isUnknown: false) }
    guard bytes.count <= RPCMessage.bodyMax else {
      throw SQLError(
        .full, "a request of \(bytes.count >> 20) MiB is too large to send to another host; nothing was changed",
        sql: statements.first, instance: instance.name)
    }
    let answer: [UInt8]
    do throws(RPCEndpoint.Failure) {
      answer = try await remote.rpc.call(remote.host, .sql, bytes: bytes) { [weak self] in self?.isUsable ?? false }
    } catch {
      throw lost("the instance's host did not respond", isUnknown: error == .lost && (known ?? mayCommit(statements)))
    }
    guard let reply = SQLReply(answer, of: instance, to: call.step == .batch ? nil : statements.first) else {
      throw lost("the reply of the instance's host cannot be read", isUnknown: known ?? mayCommit(statements))
    }
    remote.note(reply.position)
    state.withLock { $0.isInTransaction = reply.isInTransaction && !$0.isClosed }
    if reply.failure?.code == .connectionLost { close() }
    return reply
  }
  /// Sends a step without waiting for its reply.
  ///
  /// The step may be lost. The other host still frees the connection's result sets and transaction eventually, because
  /// it closes every session that this host's reports no longer list.
  private func post(_ step: SQLCall.Step, number: UInt64 = 0) {
    let bytes = SQLCall(step: step, session: session, number: number).encoded
    Task { [rpc = remote.rpc, host = remote.host] in _ = try? await rpc.call(host, .sql, bytes: bytes) }
  }
  private func inTurn<T>(_ body: () async throws(SQLError) -> T) async throws(SQLError) -> T {
    try await turns.run { () async throws(SQLError) in
      defer { state.withLock { $0.progress = nil } }
      return try await body()
    }
  }

  /// The statements of a transaction's body, which runs on a thread of its own.
  private struct Session: SQLSession, Sendable {
    let connection: RemoteConnection
    let state = Guarded((isCancelled: false, mayHaveCommitted: false))

    /// Throws if the call has been cancelled, and otherwise notes whether the statement may commit.
    private func admit(_ sql: String) throws(SQLError) {
      guard !state.withLock({ $0.isCancelled }) else { throw .cancelled(sql, on: connection.instance.name) }
      guard connection.remote.role == .writer, StatementWords.mayHaveCommitted(sql, isInTransaction: true),
        connection.remote.address != nil || StatementWords(sql, .sqlite).endsTransaction
      else { return }
      state.withLock { $0.mayHaveCommitted = true }
    }
    func execute(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> Int {
      try admit(sql)
      return try blocking { [connection] () async throws(SQLError) in
        try await connection.call(.execute, [sql], parameters, mayCommit: false).count
      }
    }
    func query(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> [SQLRow] {
      try admit(sql)
      return try blocking { [connection] () async throws(SQLError) in
        try await connection.allRows(sql, parameters, isWithinBody: true)
      }
    }
  }

  /// Streams the rows of a statement, with one call for each batch of rows.
  private final class Source: SQLRowSource {
    private let connection: RemoteConnection
    private let number: UInt64
    private let mayCommit: Bool
    private let hasMore = Guarded(true)

    init(_ connection: RemoteConnection, _ number: UInt64, _ mayCommit: Bool) {
      (self.connection, self.number, self.mayCommit) = (connection, number, mayCommit)
    }
    /// Discards unread rows on the other host, so that the statement releases its read point.
    deinit { if hasMore.withLock({ $0 }) { connection.post(.drop, number: number) } }

    func next() async throws(SQLError) -> [SQLRow] {
      guard hasMore.withLock({ $0 }) else { return [] }
      // Clear the flag before the call, so that it stays false if the call throws, which ends the result set.
      hasMore.withLock { $0 = false }
      let reply = try await connection.inTurn { () async throws(SQLError) in
        try await connection.more(number, mayCommit: mayCommit)
      }
      hasMore.withLock { $0 = reply.hasMore }
      return reply.rows
    }
  }
}

extension Result {
  fileprivate init(awaiting body: () async throws(Failure) -> Success) async {
    do { self = .success(try await body()) } catch { self = .failure(error) }
  }
}
