public import BorealisComputeEngine

// The same calls as applications like to write them.
extension ClusterEndpoint {
  /// Runs statements and throws rows away; the values are those of `$1`, `$2`, …, in the first one.
  ///
  /// Returns, when they are durable, the rows changed by the last one.
  @discardableResult
  public func execute(_ sql: String, parameters: [any SQLConvertible]) async throws(SQLError) -> Int {
    try await execute(sql, values: parameters.map(\.sqlValue))
  }
  /// Runs a statement and gives all its rows; the values are those of `$1`, `$2`, ….
  public func rows(_ sql: String, parameters: [any SQLConvertible]) async throws(SQLError) -> [SQLRow] {
    try await rows(sql, values: parameters.map(\.sqlValue))
  }
  /// Runs a statement when its rows are asked for; the values are those of `$1`, `$2`, ….
  public func query(_ sql: String, parameters: [any SQLConvertible]) -> SQLRows {
    query(sql, values: parameters.map(\.sqlValue))
  }

  /// Runs a statement whose interpolations are parameters: `execute(literal: "DELETE FROM t WHERE id = \(id)")`.
  ///
  /// Returns, when it is durable, the rows changed.
  @discardableResult
  public func execute(literal text: SQLText) async throws(SQLError) -> Int {
    try await execute(text.sql, values: text.parameters)
  }
  /// Runs a statement whose interpolations are parameters, and gives all its rows.
  public func rows(literal text: SQLText) async throws(SQLError) -> [SQLRow] {
    try await rows(text.sql, values: text.parameters)
  }
  /// Runs a statement whose interpolations are parameters when its rows are asked for.
  public func query(literal text: SQLText) -> SQLRows { query(text.sql, values: text.parameters) }

  /// Runs `body` as one transaction, and again where that failed and is safe to repeat: after a failover, or where
  /// somebody else held what it needs.
  ///
  /// Nothing is done twice: an unknown outcome is thrown. So is the error of the last try.
  ///
  /// - Parameter tries: how often it is begun at most, 1 or more.
  public func transaction<T: Sendable>(
    tries: Int, _ kind: TransactionKind = .write, _ body: @escaping @Sendable (any SQLSession) throws -> T
  ) async throws -> T {
    precondition(tries > 0, "a transaction is tried once or more")
    for number in 1... {
      do { return try await transaction(kind, body) } catch {
        guard number < tries, let failure = error as? SQLError, failure.isRetryable else { throw error }
        try Task.checkCancellation()
      }
    }
    fatalError("a transaction was neither committed nor given up")
  }

  /// The same endpoint with other times.
  ///
  /// - Parameters:
  ///   - connectTimeout: how long a call waits for an instance that can be connected to; nil: as before.
  ///   - statementTimeout: how long a statement or a transaction may take once there is a connection, and how long each
  ///     look for more rows of a `query`. Then it is ended, and changes nothing.
  public func with(connectTimeout: Duration? = nil, statementTimeout: Duration) -> ClusterEndpoint {
    with(timeout: connectTimeout?.wholeMilliseconds ?? connectTimeoutMilliseconds, statementTimeout: statementTimeout)
  }
  /// The same endpoint, whose calls wait so long for an instance that can be connected to.
  public func with(connectTimeout: Duration) -> ClusterEndpoint {
    with(connectTimeoutMilliseconds: connectTimeout.wholeMilliseconds)
  }
}

extension Duration {
  /// Its milliseconds, rounded down: 0 where it is negative, and `Int64.max` at most.
  package var wholeMilliseconds: UInt64 {
    let (seconds, attoseconds) = max(.zero, min(self, .milliseconds(Int64.max))).components
    return UInt64(seconds) * 1000 + UInt64(attoseconds / 1_000_000_000_000_000)
  }
}
