public import BorealisClusterModel

/// What a transaction may do.
public enum TransactionKind: Sendable {
  /// A transaction that sees one consistent snapshot, and in which a change of stored data fails with `.readOnly`.
  case read
  /// A read-write transaction; with SQLite it first waits for the write lock.
  case write
}

/// Runs the statements of one transaction; it is valid only inside the transaction's closure, and every call blocks.
public protocol SQLSession {
  /// Runs one or more statements and discards their rows; the parameters belong to the first statement.
  ///
  /// - Returns: The number of rows that the last statement changed.
  @discardableResult
  func execute(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> Int
  /// Runs one statement and returns all its rows.
  func query(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> [SQLRow]
}

extension SQLSession {
  /// Runs one or more statements and discards their rows; the parameters belong to the first statement.
  ///
  /// - Returns: The number of rows that the last statement changed.
  @discardableResult
  public func execute(_ sql: String, _ parameters: any SQLConvertible...) throws(SQLError) -> Int {
    try execute(sql, parameters: parameters.map(\.sqlValue))
  }
  /// Runs one statement and returns all its rows.
  public func query(_ sql: String, _ parameters: any SQLConvertible...) throws(SQLError) -> [SQLRow] {
    try query(sql, parameters: parameters.map(\.sqlValue))
  }
  /// Runs one statement and returns all its rows, like `rows` of an endpoint or a connection.
  public func rows(_ sql: String, _ parameters: any SQLConvertible...) throws(SQLError) -> [SQLRow] {
    try rows(sql, parameters: parameters)
  }
  /// Runs one statement with the values of `$1`, `$2`, … and returns all its rows.
  public func rows(_ sql: String, parameters: [any SQLConvertible]) throws(SQLError) -> [SQLRow] {
    try query(sql, parameters: parameters.map(\.sqlValue))
  }
}

/// A connection to one instance.
///
/// Concurrent calls run one after another. A commit is acknowledged only once it is durable. When the instance stops or
/// changes its role, the connection is lost, and every later call fails with `.connectionLost`. Parameters are written
/// `$1`, `$2`, … with every engine.
public protocol SQLConnection: AnyObject, Sendable {
  /// The instance to which the connection belongs.
  var instance: InstanceIdentifier { get }
  /// Whether the connection can still be used; once it is false, it stays false.
  var isUsable: Bool { get }
  /// Whether a transaction that was started with a statement such as `BEGIN` is open.
  var isInTransaction: Bool { get }
  /// Runs one or more statements, discards their rows, and returns the number of rows that the last one changed.
  @discardableResult
  func execute(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> Int
  /// Runs a statement and returns all its rows.
  func rows(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> [SQLRow]
  /// Starts a statement whose rows are fetched in batches.
  func source(of sql: String, parameters: [SQLValue]) async throws(SQLError) -> any SQLRowSource
  /// Runs `body` as one transaction, which is rolled back if `body` throws.
  ///
  /// `body` runs on the connection's thread. The call returns when the transaction is durable. If the task is
  /// cancelled, the next statement or the commit throws. If `body` commits a part of its work itself, as DDL does in
  /// MySQL, that part remains, and every later `SQLError` has `isOutcomeUnknown`. The statements after a `COMMIT` or a
  /// `ROLLBACK` of `body` form a new transaction, which is rolled back too if `body` throws.
  func transaction<T: Sendable>(
    _ kind: TransactionKind, _ body: @escaping @Sendable (any SQLSession) throws -> T
  ) async throws -> T
  /// Closes the connection and rolls back its open transaction.
  func close()
}

extension SQLConnection {
  /// Runs one or more statements, discards their rows, and returns the number of rows that the last one changed.
  @discardableResult
  public func execute(_ sql: String, _ parameters: any SQLConvertible...) async throws(SQLError) -> Int {
    try await execute(sql, parameters: parameters.map(\.sqlValue))
  }
  /// Runs a statement and returns all its rows.
  public func rows(_ sql: String, _ parameters: any SQLConvertible...) async throws(SQLError) -> [SQLRow] {
    try await rows(sql, parameters: parameters.map(\.sqlValue))
  }
  /// Returns the rows of a statement as a stream; the statement runs when the iteration starts.
  public func query(_ sql: String, _ parameters: any SQLConvertible...) -> SQLRows {
    let values = parameters.map(\.sqlValue)
    return SQLRows { () async throws(SQLError) in try await self.source(of: sql, parameters: values) }
  }
  /// Runs `body` as one transaction that may write.
  public func transaction<T: Sendable>(
    _ body: @escaping @Sendable (any SQLSession) throws -> T
  ) async throws -> T {
    try await transaction(.write, body)
  }
}

/// The source of the rows of a running statement; only one task may use it at a time.
public protocol SQLRowSource: AnyObject, Sendable {
  /// Returns the next batch of rows, which is empty only after the last row.
  func next() async throws(SQLError) -> [SQLRow]
}

/// The rows of a statement as an asynchronous sequence; each iteration runs the statement again.
///
/// A statement that changes rows, or that names a function which can, has finished before its first row is delivered.
/// It therefore takes effect even if the iteration ends early. Any other query is cancelled in that case.
public struct SQLRows: AsyncSequence, Sendable {
  /// A row.
  public typealias Element = SQLRow
  /// Why the statement failed.
  public typealias Failure = SQLError
  private let start: @Sendable () async throws(SQLError) -> any SQLRowSource

  /// Creates a sequence that calls `start` at the beginning of each iteration.
  public init(_ start: @escaping @Sendable () async throws(SQLError) -> any SQLRowSource) { self.start = start }
  /// Returns an iterator whose first call of `next` runs the statement.
  public func makeAsyncIterator() -> Iterator { Iterator(start: start) }

  /// An iterator over the rows of one execution of the statement.
  public struct Iterator: AsyncIteratorProtocol {
    let start: @Sendable () async throws(SQLError) -> any SQLRowSource
    private var source: (any SQLRowSource)?
    private var rows: ArraySlice<SQLRow> = []
    init(start: @escaping @Sendable () async throws(SQLError) -> any SQLRowSource) { self.start = start }

    /// The next row; nil after the last one.
    public mutating func next() async throws(SQLError) -> SQLRow? {
      if let row = rows.popFirst() { return row }
      let source: any SQLRowSource
      if let running = self.source { source = running } else { source = try await start() }
      self.source = source
      do { rows = try await source.next()[...] } catch { throw error.notingCancellation }
      return rows.popFirst()
    }
    /// The next row; nil after the last one.
    public mutating func next(isolation actor: isolated (any Actor)?) async throws(SQLError) -> SQLRow? {
      try await next()
    }
  }
}
