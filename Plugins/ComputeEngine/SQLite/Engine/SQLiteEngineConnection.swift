import BorealisClusterModel
import BorealisComputeEngine
import BorealisVolume
import CBorealisSQLite
import Synchronization

/// A connection to a SQLite instance, whose lifecycle and statistics `InstanceConnection` manages.
final class SQLiteEngineConnection: InstanceConnection, SQLBatchConnection, ConfinableConnection {
  typealias Session = SQLiteSession
  /// Keeps the connection's thread after `close`, so that each further `close` interrupts it again.
  ///
  /// One interrupt may not suffice, because it does not affect a statement that has not started yet.
  static let keepsClosedThread = true

  private let owner: SQLiteEngineInstance
  private let isTentative: Bool
  private let progress = Mutex<String?>(nil)
  private let isConfined = Atomic(false)
  let state = ConnectionState<SQLiteConnection>()
  var instanceState: InstanceState<SQLiteEngineInstance.Attachment, Void> { owner.state }

  init(_ owner: SQLiteEngineInstance, isTentative: Bool) { (self.owner, self.isTentative) = (owner, isTentative) }
  deinit { close() }

  func settledAttachment() async -> SQLiteEngineInstance.Attachment? { owner.state.attachment }
  func makeThread(on attachment: SQLiteEngineInstance.Attachment) async throws(SQLError) -> SQLiteConnection {
    let thread: SQLiteConnection
    do throws(SQLiteError) {
      thread = try await SQLiteConnection(
        attachment.vfs, owner.engine.path, busyTimeoutMilliseconds: owner.engine.busyTimeoutMilliseconds,
        account: owner.threads, isTentative: isTentative
      ) { [weak self, log = owner.log, features = owner.features, counts = owner.parallelQuery, isTentative] in
        $0.onProgress { text in self?.progress.withLock { $0 = text } }
        // A tentative transaction needs no log, because the writer logs and audits its statements when it replays them.
        if !isTentative { $0.log = log }
        $0.counters.install(on: $0.handle)
        $0.enable(features, counts: counts, isInterrupted: $1)
      }
    } catch { throw SQLError(error, instance, isEnded: owner.isTerminated) }
    // A new session is opened whenever the instance's attachment is replaced, so the restrictions of an earlier call of
    // `confine` must be applied to it again.
    if isConfined.load(ordering: .acquiring) { try await confine(thread) }
    return thread
  }
  /// Prepares a session; SQLite cannot reset one, so a pooled session is replaced after a caller has changed it.
  func apply(_ setup: SessionSetup, to thread: SQLiteConnection) async throws(SQLError) {
    let expire: @Sendable () -> Void = { [weak state] in state?.expireSession() }
    do {
      try await thread.perform { session in
        for sql in setup.statements { try session.executeOnce(sql) }
        guard session.isAutocommit else { throw SessionSetup.openTransaction }
        guard setup.isPooled else { return }
        session.authorizer.onSessionChange = expire
        _ = session.authorizer.install(on: session.handle)
      }
    } catch let error as SQLiteError { throw SQLError(error, instance, isEnded: owner.isTerminated) } catch {
      throw error as? SQLError ?? lost("\(error)")
    }
  }
  /// Permanently denies this connection access to the machine's files, native code and process-wide settings.
  func confine() async throws(SQLError) {
    isConfined.store(true, ordering: .releasing)
    try await confine(current())
  }
  private func confine(_ thread: SQLiteConnection) async throws(SQLError) {
    do { try await thread.perform { try $0.confine() } } catch {
      throw SQLError(.connectionLost, "\(error)", instance: instance.name)
    }
  }
  func takeProgress() -> String? { progress.withLock { $0.take() } }
  /// Interrupts the statement of a closed connection, whose result is unneeded and which may hold the write lock.
  func interrupt(_ thread: SQLiteConnection) { thread.interrupt() }
  func end(_ thread: SQLiteConnection) { thread.close() }

  func run<T: Sendable>(
    _ sql: String?, isQuery: Bool, _ body: @escaping @Sendable (SQLiteSession) throws -> T
  ) async throws -> T {
    let wasIn = isInTransaction
    if !wasIn { await owner.waitWhileFenced() }
    try begin(sql, wasIn: wasIn)
    let outcome: Result<(T, Bool), any Error>
    do {
      let connection = try await current()
      let value = try await connection.perform { [caller = CallerCounters.current] session in
        session.counters.caller = caller
        defer { session.counters.caller = nil }
        let result = Result { try body(session) }
        return (result, !session.isAutocommit)
      }
      outcome = value.0.map { ($0, value.1) }
      settle(wasIn: wasIn, isIn: value.1, isQuery: isQuery, failed: (try? value.0.get()) == nil)
    } catch {
      outcome = .failure(error)
      settle(wasIn: wasIn, isIn: wasIn, isQuery: isQuery, failed: true)
    }
    do { return try outcome.get().0 } catch let error as SQLiteError {
      let isEnded = owner.isTerminated
      // Fencing closes the connection only on the writer. On a reader it stays open, because the reader will be
      // attached to the new writer's stream.
      if isEnded || error.isFenced && owner.role == .writer { close() }
      throw SQLError(error, instance, isEnded: isEnded).notingCancellation
    } catch let error as SQLError { throw error.notingCancellation }
  }

  func execute(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> Int {
    try await runStatement(sql, isQuery: false) { try $0.execute(sql, parameters: parameters) }
  }
  func execute(batch: [String]) async -> (done: Int, failure: SQLError?) {
    let (name, owner) = (instance, owner)
    do {
      return try await run(nil, isQuery: false) { session in
        for (done, sql) in batch.enumerated() {
          do throws(SQLiteError) {
            // A statement that repeats its predecessor is likely to occur again, so its prepared form is cached.
            // `executeOnce` keeps all other statements of the batch out of the cache.
            if done > 0, batch[done - 1] == sql { try session.execute(sql) } else { try session.executeOnce(sql) }
          } catch {
            return (done, SQLError(error, name, isEnded: owner.isTerminated))
          }
        }
        return (batch.count, nil)
      }
    } catch { return (0, error as? SQLError ?? SQLError(.engine, "\(error)", instance: name.name)) }
  }
  func rows(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> [SQLRow] {
    // `TransactionRecord.statement` is not real SQL. It asks the writer to replay the tentative transaction that is
    // encoded in the parameter.
    guard sql == TransactionRecord.statement, case .blob(let request)? = parameters.first else {
      return try await runStatement(sql, isQuery: true) { try $0.query(sql, parameters: parameters) }
    }
    return try await runStatement(sql, isQuery: false) { [instance] session in
      [SQLRow(columns: ["matches"], values: [.integer(try session.replay(request, on: instance) ? 1 : 0)])]
    }
  }
  func source(of sql: String, parameters: [SQLValue]) async throws(SQLError) -> any SQLRowSource {
    guard instanceState.begin(isInTransaction: isInTransaction) else { throw refusal(of: sql) }
    let wasIn = isInTransaction
    let thread = try await currentForQuery(wasIn: wasIn)
    let feed = thread.feed(sql, parameters: parameters, caller: CallerCounters.current) { [self] isIn, failed in
      settle(wasIn: wasIn, isIn: isIn, isQuery: true, failed: failed)
    }
    return Source(self, feed)
  }
  func transaction<T: Sendable>(
    _ kind: TransactionKind, _ body: @escaping @Sendable (any SQLSession) throws -> T
  ) async throws -> T {
    let name = instance
    return try await run(nil, isQuery: kind == .read) { session in
      try session.transaction(kind == .read ? .read : .write) {
        try body(EngineSession(session: session, instance: name))
      }
    }
  }

  private final class Source: SQLRowSource {
    private let connection: SQLiteEngineConnection
    private let feed: RowFeed<SQLRow, SQLiteError>

    init(_ connection: SQLiteEngineConnection, _ feed: RowFeed<SQLRow, SQLiteError>) {
      self.connection = connection
      self.feed = feed
    }
    func next() async throws(SQLError) -> [SQLRow] {
      do throws(SQLiteError) { return try await feed.next() } catch {
        throw SQLError(error, connection.instance, isEnded: connection.owner.isTerminated)
      }
    }
  }
}

/// Adapts a `SQLiteSession` to the engine-independent `SQLSession` protocol.
struct EngineSession: SQLSession {
  let session: SQLiteSession
  let instance: InstanceIdentifier

  func execute(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> Int {
    do throws(SQLiteError) { return try session.execute(sql, parameters: parameters) } catch {
      throw SQLError(error, instance, isEnded: false)
    }
  }
  func query(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> [SQLRow] {
    do throws(SQLiteError) { return try session.query(sql, parameters: parameters) } catch {
      throw SQLError(error, instance, isEnded: false)
    }
  }
}

extension SQLError {
  /// SQLite's error in the terms that all engines share.
  init(_ error: SQLiteError, _ instance: InstanceIdentifier, isEnded: Bool) {
    let code: Code =
      if isEnded || error.isFenced || error.volumeError?.code == .closed {
        .connectionLost
      } else {
        switch error.code {
        case SQLITE_BUSY, SQLITE_LOCKED: .busy
        case SQLITE_READONLY: .readOnly
        case SQLITE_CONSTRAINT: .constraint
        case SQLITE_FULL, SQLITE_TOOBIG: .full
        case SQLITE_MISMATCH: .mismatch
        case SQLITE_RANGE, SQLITE_MISUSE: .invalidArgument
        case SQLITE_ERROR, SQLITE_SCHEMA: .statement
        default: .engine
        }
      }
    var message = error.message
    if error.isFenced, !error.isOutcomeUnknown {
      // SQLite's message reports a disk error, and the volume's advice is meant for operators instead of clients.
      message = "the transaction was aborted because another instance has become the writer; retry the transaction"
    } else if error.volumeError?.code == .closed {
      message = "the instance has stopped, or has changed its role or its writer; connect again"
    } else if let cause = error.isFenced ? "another instance has become the writer" : error.cause {
      message += " (\(cause))"
    }
    self.init(
      code, message, engineCode: SQLiteErrorCode.name(error.extendedCode), sql: error.sql, instance: instance.name,
      isOutcomeUnknown: error.isOutcomeUnknown)
  }
}
