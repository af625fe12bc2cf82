public import BorealisComputeEngine

// Convenience overloads for statements, transactions and timeouts.
extension ClusterEndpoint {
  /// Runs one or more statements and discards their rows; `parameters` are `$1`, `$2`, … of the first statement.
  ///
  /// - Returns: The number of rows that the last statement changed, once the changes are durable.
  @discardableResult
  public func execute(_ sql: String, parameters: [any SQLConvertible]) async throws(SQLError) -> Int {
    try await execute(sql, values: parameters.map(\.sqlValue))
  }
  /// Runs one statement with the values of `$1`, `$2`, … and returns all its rows.
  public func rows(_ sql: String, parameters: [any SQLConvertible]) async throws(SQLError) -> [SQLRow] {
    try await rows(sql, values: parameters.map(\.sqlValue))
  }
  /// Returns the rows of a statement as a stream; the statement runs when the iteration starts.
  public func query(_ sql: String, parameters: [any SQLConvertible]) -> SQLRows {
    query(sql, values: parameters.map(\.sqlValue))
  }

  /// Runs a statement whose interpolations are parameters: `execute(literal: "DELETE FROM t WHERE id = \(id)")`.
  ///
  /// - Returns: The number of changed rows, once the changes are durable.
  @discardableResult
  public func execute(literal text: SQLText) async throws(SQLError) -> Int {
    try await execute(text.sql, values: text.parameters)
  }
  /// Runs a statement whose interpolations are parameters, and returns all its rows.
  public func rows(literal text: SQLText) async throws(SQLError) -> [SQLRow] {
    try await rows(text.sql, values: text.parameters)
  }
  /// Returns the rows of a statement whose interpolations are parameters as a stream.
  public func query(literal text: SQLText) -> SQLRows { query(text.sql, values: text.parameters) }

  /// Runs `body` as one transaction, and retries it after errors that are safe to retry, such as a failover.
  ///
  /// The transaction commits at most once, but `body` can run several times. There is no delay between attempts other
  /// than the wait for an available instance.
  ///
  /// - Parameters:
  ///   - maxAttempts: The maximum number of attempts. A value below 1 is a programming error and traps.
  ///   - kind: Whether the transaction may write.
  ///   - body: The statements of the transaction.
  /// - Throws: The first error that is not retryable, including an unknown outcome; the error of the last attempt; or
  ///   `CancellationError`.
  public func transaction<T: Sendable>(
    maxAttempts: Int, _ kind: TransactionKind = .write, _ body: @escaping @Sendable (any SQLSession) throws -> T
  ) async throws -> T {
    precondition(maxAttempts > 0, "maxAttempts must be at least 1")
    for number in 1... {
      do { return try await transaction(kind, body) } catch {
        guard number < maxAttempts, let failure = error as? SQLError, failure.isRetryable else { throw error }
        try Task.checkCancellation()
      }
    }
    fatalError("the attempts of a transaction ended without a result")
  }

  /// Returns this endpoint with a statement timeout.
  ///
  /// - Parameters:
  ///   - connectTimeout: The time that a call waits for an available instance, or nil to keep the current value.
  ///   - statementTimeout: The time allowed for a statement, a transaction or each fetch of a `query` once there is a
  ///     connection. After that time, the call is cancelled. Unless it still succeeds or its outcome is unknown, it
  ///     fails with `.engine` and `isTimeout`, and has changed nothing. A commit that is still pending a second later
  ///     has an unknown outcome.
  public func with(connectTimeout: Duration? = nil, statementTimeout: Duration) -> ClusterEndpoint {
    with(timeout: connectTimeout?.wholeMilliseconds ?? connectTimeoutMilliseconds, statementTimeout: statementTimeout)
  }
  /// Returns this endpoint with another connect timeout, which is rounded down to milliseconds.
  public func with(connectTimeout: Duration) -> ClusterEndpoint {
    with(connectTimeoutMilliseconds: connectTimeout.wholeMilliseconds)
  }
}

extension Duration {
  /// The duration in milliseconds, rounded down and clamped to the range from 0 to `Int64.max`.
  package var wholeMilliseconds: UInt64 {
    let (seconds, attoseconds) = max(.zero, min(self, .milliseconds(Int64.max))).components
    return UInt64(seconds) * 1000 + UInt64(attoseconds / 1_000_000_000_000_000)
  }
}
