#if API
  import Borealis
  import BorealisAWSProtocol
  import BorealisDatabaseServer
  import BorealisSystem

  /// The use of a connection by one call of the Data API, which has a timeout.
  final class DataSession: Sendable {
    private enum Phase { case running, expired, finished }

    /// The maximum size of a call's results in bytes.
    static let resultLimit = 1 << 20

    let connection: any UserConnection
    private let dialect: SQLDialect
    private let phase = Guarded(Phase.running)

    init(_ connection: any UserConnection, dialect: SQLDialect) {
      (self.connection, self.dialect) = (connection, dialect)
    }

    private var isExpired: Bool { phase.withLock { $0 == .expired } }

    /// Runs a statement with named parameters; blocks.
    func run(_ sql: String, _ values: [String: UserParameter], limit: Int = resultLimit, describesSources: Bool = false)
      throws(AWSError) -> UserResult
    {
      let statement = try NamedStatement(
        sql, known: Set(values.keys), dialect: dialect, hasBackslashEscapes: connection.hasBackslashEscapes)
      for case (let name, .text(let text, _)) in values where dialect == .postgreSQL && text.utf8.contains(0) {
        throw .badRequest("The parameter \(name) contains a zero byte, which PostgreSQL's text cannot. Use blobValue.")
      }
      let parameters = statement.names.compactMap { values[$0] }
      let result = try send(statement.text, parameters, limit: limit, describesSources: describesSources)
      // A cancelled statement can report success without having done all its work, as MySQL's SLEEP does, so a result
      // that arrives after the cancellation is not trusted.
      guard !isExpired else { throw .timeout(Self.unknownOutcome) }
      guard !result.isTooLarge else { throw .resultTooLarge }
      return result
    }

    /// Runs a statement that begins or ends a transaction; blocks.
    func control(_ sql: String) throws(AWSError) { _ = try send(sql, [], limit: 0, describesSources: false) }

    private static let unknownOutcome =
      "The statement was cancelled too late or without confirmation, so it is unknown whether it has taken effect."

    private func send(_ sql: String, _ parameters: [UserParameter], limit: Int, describesSources: Bool)
      throws(AWSError) -> UserResult
    {
      guard !isExpired else { throw .timeout("The call was cancelled.") }
      do { return try connection.run(sql, parameters, limit: limit, describesSources: describesSources) } catch {
        guard isExpired else { throw .database(error) }
        throw .timeout(error.isOutcomeUnknown ? Self.unknownOutcome : "The statement was cancelled.")
      }
    }

    /// Runs `body` on a thread, and waits for it until `deadline`, in nanoseconds of the monotonic clock; blocks.
    ///
    /// At the deadline, the statement is canceled unless `continues` is set. If `body` is still running four seconds
    /// after the cancellation, the connection's socket is shut down.
    ///
    /// `release` is called when `body` has ended. After a cancellation, its argument `isUsable` is false, because the
    /// cancel request might arrive late and cancel the connection's next statement.
    func perform(
      until deadline: UInt64, continues: Bool, _ body: @escaping @Sendable (DataSession) throws -> AWSValue,
      release: @escaping @Sendable (_ isUsable: Bool) -> Void
    ) throws -> AWSValue {
      let (outcome, done) = (Guarded<Result<AWSValue, any Error>?>(nil), ThreadSignal())
      _ = WorkerThread("data-api") {
        let result = Result { try body(self) }
        release(self.leaveRunning(for: .finished))
        outcome.withLock { $0 = result }
        done.raise()
      }
      if !done.wait(untilMonotonic: deadline) {
        if continues { throw AWSError.timeout("The statement continues to run.") }
        if leaveRunning(for: .expired) { _ = WorkerThread("data-api") { self.connection.cancel() } }
        if !done.wait(milliseconds: 4000) {
          connection.cut()
          done.wait(milliseconds: 1000)
        }
      }
      guard let result = outcome.withLock({ $0 }) else { throw AWSError.timeout(Self.unknownOutcome) }
      return try result.get()
    }

    /// Changes the phase to `next` if the call is still running, and returns whether it was.
    private func leaveRunning(for next: Phase) -> Bool {
      phase.withLock { phase in
        guard phase == .running else { return false }
        phase = next
        return true
      }
    }
  }
#endif
