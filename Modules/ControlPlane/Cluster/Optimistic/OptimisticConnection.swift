import BorealisClusterModel
import BorealisComputeEngine
import BorealisSystem

/// A connection to a remote SQLite writer on which a plain `BEGIN` starts a tentative transaction on a local reader.
///
/// The statements and their results are collected in a `TransactionRecord`, which the writer replays at `COMMIT`. If
/// the results differ, the commit fails with `.busy`. It is not retried here, because the client may have chosen its
/// statements based on the earlier results. If the reader cannot run a statement, the transaction moves to the writer
/// and takes SQLite's write lock there.
final class OptimisticConnection: SQLBatchConnection {
  private typealias Reply = (changes: Int, rows: [SQLRow])
  private struct State: Sendable {
    var writer: any SQLConnection
    var open: (pooled: ClusterEndpoint.PooledConnection, record: TransactionRecord)?
    /// Whether the writer's connection may have settings, temporary tables or attached databases, which a reader lacks.
    ///
    /// Once it is true, this connection begins no more tentative transactions.
    var hasState = false
    var isClosed = false
  }
  private static let conflict = SQLError(
    .busy, "the transaction was rolled back, because another one has changed what it has read; retry it",
    engineCode: "SQLITE_BUSY (5)")

  private let optimistic: OptimisticWriter
  private let state: Guarded<State>
  private let turns = AsyncMutex()

  init(_ writer: any SQLConnection, _ optimistic: OptimisticWriter) {
    (self.optimistic, state) = (optimistic, Guarded(State(writer: writer)))
  }
  deinit { close() }

  private var writer: any SQLConnection { state.withLock { $0.writer } }
  private var isOpen: Bool { state.withLock { $0.open != nil } }
  var instance: InstanceIdentifier { writer.instance }
  var isUsable: Bool {
    let isUsable = isOpen || writer.isUsable || turns.isBusy
    return state.withLock { state in
      state.isClosed = state.isClosed || !isUsable
      return !state.isClosed
    }
  }
  var isInTransaction: Bool { isOpen || writer.isInTransaction }
  func takeProgress() -> String? { (writer as? any SQLBatchConnection)?.takeProgress() }
  func close() {
    let open = state.withLock { state in
      state.isClosed = true
      return state.open.take()
    }
    open?.pooled.connection.close()
    writer.close()
  }

  func execute(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> Int {
    try await turns.run { () async throws(SQLError) in
      if let result = try await runLocally(sql, parameters, isQuery: false) { return result.changes }
      return try await writer.execute(sql, parameters: parameters)
    }
  }
  func rows(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> [SQLRow] {
    try await turns.run { () async throws(SQLError) in
      if let result = try await runLocally(sql, parameters, isQuery: true) { return result.rows }
      return try await writer.rows(sql, parameters: parameters)
    }
  }
  func source(of sql: String, parameters: [SQLValue]) async throws(SQLError) -> any SQLRowSource {
    try await turns.run { () async throws(SQLError) -> any SQLRowSource in
      if let result = try await runLocally(sql, parameters, isQuery: true) { return LoadedRows(result.rows) }
      return try await writer.source(of: sql, parameters: parameters)
    }
  }
  func execute(batch: [String]) async -> (done: Int, failure: SQLError?) {
    for (done, sql) in batch.enumerated() {
      let rest = batch[done...]
      if !isOpen, !rest.contains(where: Self.beginsOptimistically), let batched = writer as? any SQLBatchConnection {
        state.withLock { $0.hasState = $0.hasState || rest.contains(where: Self.setsState) }
        let (count, failure) = await batched.execute(batch: Array(rest))
        return (done + count, failure)
      }
      do { _ = try await execute(sql, parameters: []) } catch { return (done, error) }
    }
    return (batch.count, nil)
  }
  func transaction<T: Sendable>(_ kind: TransactionKind, _ body: @escaping @Sendable (any SQLSession) throws -> T)
    async throws -> T
  {
    try await turns.run {
      try await takeLock()
      state.withLock { $0.hasState = true }
      return try await writer.transaction(kind, body)
    }
  }

  private static func beginsOptimistically(_ sql: String) -> Bool {
    TransactionBoundary(sql) == .begin && StatementKind(sql).isWhole
      && !["immediate", "exclusive"].contains { sql.lowercased().contains($0) }
  }
  /// Returns whether a statement may read state that earlier statements left on the writer's connection.
  ///
  /// It also returns true if the statement's text is too long for a `TransactionRecord`, because the writer has to run
  /// such a statement too.
  private static func readsState(_ sql: String) -> Bool {
    guard sql.utf8.count <= TransactionRecord.bytesMax else { return true }
    let text = sql.lowercased()
    return text.contains("last_insert_rowid") || text.contains("changes(")
  }
  private static func setsState(_ sql: String) -> Bool {
    let word = StatementKind.firstWord(of: sql)
    return word == "pragma" && sql != ParallelQueryCounts.statusStatement || word == "attach"
      || word == "create" && sql.prefix(200).lowercased().contains("temp")
  }

  /// Runs a statement that belongs to a tentative transaction, or returns nil if the writer has to run it.
  private func runLocally(_ sql: String, _ parameters: [SQLValue], isQuery: Bool) async throws(SQLError) -> Reply? {
    // This pragma only asks for the Parallel Query counts of the previous statement. In a tentative transaction it gets
    // an empty result, so that it does not move the transaction to the writer.
    guard sql != ParallelQueryCounts.statusStatement || !isOpen else { return (0, []) }
    guard let (pooled, record) = state.withLock({ $0.open }) else {
      if OptimisticWriter.changesRows(sql) { return try await runAlone(sql, parameters, isQuery: isQuery) }
      return await begin(sql) ? (0, []) : nil
    }
    if let boundary = TransactionBoundary(sql), boundary != .begin {
      await endLocally()
      if boundary == .commit, !record.isEmpty, try await !commit(record) { throw Self.conflict }
      return (0, [])
    }
    let isPlain = StatementKind(sql).isWhole && !Self.setsState(sql)
    // The SQL shell runs `SELECT changes()` after each change, which must not move the transaction to the writer. As
    // the first statement of a transaction, however, it asks about an earlier statement on the writer's connection, and
    // so must run there.
    let isLocal = !Self.readsState(sql) || sql == "SELECT changes()" && !record.isEmpty
    if isPlain, isLocal, let outcome = await Self.outcome(of: sql, parameters, isQuery: isQuery, on: pooled.connection),
      state.withLock({ $0.open?.record.add(sql, parameters, isQuery: isQuery, outcome) }) == true
    {
      return try outcome.get()
    }
    try await takeLock()
    state.withLock { $0.hasState = $0.hasState || !isPlain }
    return nil
  }
  /// Runs a statement as a tentative transaction of its own, or returns nil if the writer has to run it.
  private func runAlone(_ sql: String, _ parameters: [SQLValue], isQuery: Bool) async throws(SQLError) -> Reply? {
    for _ in 0..<OptimisticWriter.attemptsMax where !Self.readsState(sql) {
      guard await begin("BEGIN"), let pooled = state.withLock({ $0.open?.pooled }) else { return nil }
      var record = TransactionRecord()
      let outcome = await Self.outcome(of: sql, parameters, isQuery: isQuery, on: pooled.connection)
      await endLocally()
      guard let outcome, record.add(sql, parameters, isQuery: isQuery, outcome) else { return nil }
      if try await commit(record) { return try outcome.get() }
    }
    return nil
  }
  /// Returns the result of a statement, or nil if the statement fails or its rows are too large to record.
  ///
  /// After a nil result, the caller runs the statement on the writer, which reports any error.
  private static func outcome(of sql: String, _ parameters: [SQLValue], isQuery: Bool, on local: any SQLConnection)
    async
    -> TransactionRecord.Outcome?
  {
    guard isQuery else { return (try? await local.execute(sql, parameters: parameters)).map { .changes($0) } }
    var (rows, bytes) = ([SQLRow](), 0)
    let source = try? await local.source(of: sql, parameters: parameters)
    while bytes <= TransactionRecord.bytesMax, let more = try? await source?.next() {
      guard !more.isEmpty else { return .rows(rows) }
      rows += more
      bytes = more.reduce(bytes) { $0 + $1.encodedBytes }
    }
    return nil
  }

  private func begin(_ sql: String) async -> Bool {
    let isPossible = state.withLock { state in
      state.hasState = state.hasState || Self.setsState(sql)
      return !state.hasState && !state.isClosed
    }
    guard isPossible, Self.beginsOptimistically(sql), !writer.isInTransaction,
      let pooled = await optimistic.local.lendTentative()
    else { return false }
    do {
      try await pooled.connection.execute(sql)
      // Before it replays the statements, the writer stores a row that identifies the commit (`CommitTicket`). Storing
      // one here too gives the statements the same initial state in both places, such as the result of `changes()`.
      try await pooled.connection.transaction(.write) { try CommitTicket.tentative.claim(in: $0) }
    } catch {
      pooled.connection.close()
      return false
    }
    state.withLock { $0.open = (pooled, TransactionRecord()) }
    return true
  }
  private func endLocally() async {
    guard let pooled = state.withLock({ $0.open.take() })?.pooled else { return }
    // If the rollback fails, `release` closes the connection, because it is still in a transaction.
    _ = try? await pooled.connection.execute("ROLLBACK")
    optimistic.local.release(pooled)
  }
  /// Returns the writer's connection, which is replaced if a failover has ended it during the transaction.
  private func reconnected() async throws(SQLError) -> any SQLConnection {
    guard !writer.isUsable, !state.withLock({ $0.isClosed }) else { return writer }
    let new = try await optimistic.writer.connect()
    state.withLock { exchange(&$0.writer, with: new) }.close()
    return new
  }
  private func commit(_ record: TransactionRecord) async throws(SQLError) -> Bool {
    try await optimistic.validate(record, commits: true) { request async throws(SQLError) in
      try await reconnected().rows(TransactionRecord.statement, parameters: [request])
    }
  }
  /// Moves an open tentative transaction to the writer, by taking the write lock there and replaying its statements.
  private func takeLock() async throws(SQLError) {
    guard let record = state.withLock({ $0.open?.record }) else { return }
    await endLocally()
    do throws(SQLError) {
      try await reconnected().execute("BEGIN IMMEDIATE")
      guard !record.isEmpty else { return }
      let request = record.request(CommitTicket(), commits: true)
      guard try await writer.rows(TransactionRecord.statement, parameters: [request]).first?[0] == 1 else {
        throw Self.conflict
      }
    } catch {
      // Close the connection, so that the client's remaining statements cannot run in autocommit mode.
      close()
      throw error
    }
  }
}
