import BorealisComputeEngine
import BorealisEndpointResolver
import BorealisSystem

/// Runs the write transactions of one endpoint as tentative transactions, and commits each exactly once.
///
/// The caller's closure runs on a reader of this process, and a *record* (`TransactionRecord`) collects its statements
/// and their results. The writer replays the record, and reports a *conflict* if the results differ. Each attempt also
/// writes a *ticket* (`CommitTicket`) to the database, which shows after a lost connection whether the attempt has
/// committed.
final class OptimisticWriter: Sendable {
  /// The outcome of an attempt to commit on the writer.
  enum Verdict {
    case accepted, conflict
    /// The attempt was lost with its connection, and has certainly not been committed.
    case lost(SQLError)
  }
  /// The number of conflicts after which a transaction runs directly on the writer, and the number of lost connections
  /// after which it fails.
  static let (attemptsMax, lossesMax) = (3, 20)
  /// The timeout for resolving an unknown outcome, for example while the cluster has no writer.
  private static let outcomeTimeout = Duration.seconds(600)
  private static let outcomeTimeoutAfterCancellation = Duration.seconds(1)

  /// An endpoint that runs statements directly on the writer.
  let writer: ClusterEndpoint
  /// The endpoint that pools the connections to the local reader.
  let local: ClusterEndpoint
  private let skipsValidation: Bool

  init(writer: ClusterEndpoint, local: ClusterEndpoint, _ settings: MultipleWriters) {
    (self.writer, self.local, skipsValidation) = (writer, local, settings.skipsValidation)
  }

  /// Returns whether a text is one statement that changes rows and can run as a tentative transaction of its own.
  ///
  /// A statement that calls a machine learning model is excluded, because its replay would wait for the model while
  /// holding the write lock.
  static func changesRows(_ sql: String) -> Bool {
    guard ["insert", "update", "delete", "replace"].contains(StatementKind.firstWord(of: sql)) else { return false }
    let text = sql.lowercased()
    return StatementKind(sql).isWhole && !["ml_embed", "ml_predict", "ml_sentiment"].contains { text.contains($0) }
  }
  /// Repeats `body`, which must change nothing, when its connection is lost.
  static func repeating<T, Failure>(_ body: () async throws(Failure) -> T) async throws(Failure) -> T {
    for _ in 1..<lossesMax {
      do { return try await body() } catch {
        guard let failure = error as? SQLError, failure.code == .connectionLost, !Task.isCancelled else { throw error }
      }
    }
    return try await body()
  }

  func transaction<T: Sendable>(_ body: @escaping @Sendable (any SQLSession) throws -> T) async throws -> T {
    for _ in 0..<Self.attemptsMax {
      guard let (record, result) = await runTentatively(body) else { break }
      // The closure may have thrown only because it read stale data. The writer therefore replays the record in that
      // case too, without committing, and a conflict causes a retry.
      let commits = if case .success = result { true } else { false }
      if !commits, record.isEmpty { return try result.get() }
      let send = { [writer] (request: SQLValue) async throws(SQLError) in
        try await writer.rows(TransactionRecord.statement, values: [request])
      }
      if try await validate(record, commits: commits, send) { return try result.get() }
    }
    return try await runLocked(body)
  }

  /// Returns the record and the result of the closure, or nil if the transaction has to run on the writer.
  private func runTentatively<T: Sendable>(_ body: @escaping @Sendable (any SQLSession) throws -> T) async
    -> (TransactionRecord, Result<T, any Error>)?
  {
    guard let pooled = await local.lendTentative() else { return nil }
    defer { local.release(pooled) }
    CallerCounters.current?.rewind()
    let ran = Guarded<(TransactionRecord, Result<T, any Error>)?>(nil)
    // The transaction always throws, in order to roll back. If it fails before `body` has run, or the record becomes
    // too large, `ran` stays nil.
    _ = try? await pooled.connection.transaction(.write) { [skipsValidation] session in
      try CommitTicket.tentative.claim(in: session)
      let recording = RecordingSession(session, skipsValidation: skipsValidation)
      let result = Result { try body(recording) }
      if let record = recording.record { ran.withLock { $0 = (record, result) } }
      throw CancellationError()
    }
    return ran.withLock { $0 }
  }

  /// Sends a record to the writer for replay, and returns whether the results were the same.
  func validate(_ record: TransactionRecord, commits: Bool, _ send: (SQLValue) async throws(SQLError) -> [SQLRow])
    async throws(SQLError) -> Bool
  {
    try await attempting { ticket async throws(SQLError) in
      do throws(SQLError) {
        return try await send(record.request(ticket, commits: commits)).first?[0] == 1 ? .accepted : .conflict
      } catch {
        // A writer of an earlier release rejects the replay as invalid SQL. Reporting a conflict makes the transaction
        // fall back to running on the writer.
        if error.code == .statement, !error.isOutcomeUnknown { return .conflict }
        return try await verdict(after: error, of: ticket)
      }
    }
  }

  /// Runs the closure directly on the writer, where it holds the write lock and needs no replay.
  private func runLocked<T: Sendable>(_ body: @escaping @Sendable (any SQLSession) throws -> T) async throws -> T {
    let (ran, hasEnded) = (Guarded<Result<T, any Error>?>(nil), Guarded(false))
    _ = try await attempting { ticket async throws(SQLError) in
      ran.withLock { $0 = nil }
      do {
        try await writer.transaction(.write) { session in
          try ticket.claim(in: session)
          let guarded = RecordingSession(session, isRecording: false) { hasEnded.withLock { $0 = true } }
          let result = Result { try body(guarded) }
          ran.withLock { $0 = result }
          _ = try result.get()
        }
        return .accepted
      } catch {
        if let failure = error as? SQLError {
          // If a script has ended the transaction, the ticket shows only the outcome of its first part.
          guard !hasEnded.withLock({ $0 }) else { throw failure }
          return try await verdict(after: failure, of: ticket)
        }
        ran.withLock { $0 = .failure(error) }
        return .conflict
      }
    }
    guard let result = ran.withLock({ $0 }) else {
      throw SQLError(.engine, "the transaction was committed without running")
    }
    return try result.get()
  }

  /// Repeats `attempt` with a new ticket while its verdict is `.lost`, and returns whether the last attempt was
  /// accepted.
  ///
  /// It throws after `lossesMax` lost attempts. A ticket consists of a client ID and an attempt number. The database
  /// stores only the last attempt of each client ID, so reusing an ID erases its last outcome. An ID is therefore
  /// reused only once that outcome is known.
  private func attempting(_ attempt: (CommitTicket) async throws(SQLError) -> Verdict) async throws(SQLError) -> Bool {
    var losses = 0
    while true {
      let ticket = writer.directory.tickets.withLock { $0.popLast() } ?? CommitTicket()
      var isResolved = true
      defer { if isResolved { writer.directory.tickets.withLock { $0.append(ticket.next) } } }
      let verdict: Verdict
      CallerCounters.current?.rewind()
      do { verdict = try await attempt(ticket) } catch {
        isResolved = !error.isOutcomeUnknown
        throw error
      }
      guard case .lost(let error) = verdict else { return if case .accepted = verdict { true } else { false } }
      losses += 1
      if losses == Self.lossesMax || Task.isCancelled { throw error }
    }
  }
  /// Determines the outcome of a failed attempt, or throws if the attempt must not be repeated.
  private func verdict(after error: SQLError, of ticket: CommitTicket) async throws(SQLError) -> Verdict {
    guard error.isOutcomeUnknown else {
      guard error.code == .connectionLost, !error.isFinal else { throw error }
      return .lost(error)
    }
    let deadline = ContinuousClock.now + Self.outcomeTimeout
    while true {
      // Use a separate task, so that one attempt to resolve the ticket is made even if the caller is canceled.
      let question = Task { [writer = writer.withoutLoneSettings] in
        try await writer.transaction(.write) { try ticket.resolve(in: $0) }
      }
      let answer: Result<Bool, any Error> = await withTaskCancellationHandler {
        await question.result
      } onCancel: {
        Task {
          try? await Task.sleep(for: Self.outcomeTimeoutAfterCancellation)
          question.cancel()
        }
      }
      switch answer {
      case .success(true):
        // The reply with the transaction's counters may have been lost.
        CallerCounters.current?.values = SessionCounters()
        return .accepted
      case .success(false):
        return .lost(SQLError(.connectionLost, "the writer was lost, and the transaction was not committed"))
      case .failure(let failure):
        guard let failure = failure as? SQLError, failure.isRetryable || failure.isOutcomeUnknown, .now < deadline,
          (try? await Task.sleep(for: .milliseconds(10))) != nil
        else { throw error }
      }
    }
  }
}

/// The session that is passed to the caller's closure.
///
/// It records the statements if `isRecording` is true, and rejects those that would end the transaction.
private final class RecordingSession: SQLSession {
  private let session: any SQLSession
  private let isRecording: Bool
  private let skipsValidation: Bool
  /// The record so far; nil once it has become too large, after which the closure's statements fail.
  private(set) var record: TransactionRecord? = TransactionRecord()
  /// Called before a script that ends the transaction.
  private let onEnd: () -> Void

  init(
    _ session: any SQLSession, isRecording: Bool = true, skipsValidation: Bool = false, onEnd: @escaping () -> Void = {}
  ) {
    self.onEnd = onEnd
    (self.session, self.isRecording, self.skipsValidation) = (session, isRecording, skipsValidation)
  }

  func execute(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> Int {
    try run(sql, parameters, isQuery: false).changes
  }
  func query(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> [SQLRow] {
    try run(sql, parameters, isQuery: true).rows
  }
  private func run(_ sql: String, _ parameters: [SQLValue], isQuery: Bool) throws(SQLError)
    -> (changes: Int, rows: [SQLRow])
  {
    guard ![.commit, .rollback].contains(TransactionBoundary(sql)) else {
      throw SQLError(.invalidArgument, "a closure must not end its transaction; return or throw instead", sql: sql)
    }
    if !StatementWords.isPlain(sql), StatementWords(sql, .sqlite).endsTransaction { onEnd() }
    let restart = SQLError(.busy, "the transaction is too large to be validated, and runs again on the writer")
    guard record != nil else { throw restart }
    let outcome = TransactionRecord.Outcome(of: sql, parameters, isQuery: isQuery, in: session)
    if isRecording, record?.add(sql, parameters, isQuery: isQuery, skipsValidation ? nil : outcome) != true {
      record = nil
      throw restart
    }
    return try outcome.get()
  }
}
