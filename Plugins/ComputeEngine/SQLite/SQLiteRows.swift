public import BorealisComputeEngine

/// An asynchronous sequence of a statement's rows.
public struct SQLiteRows: AsyncSequence, Sendable {
  /// A row.
  public typealias Element = SQLRow
  /// Why the statement failed.
  public typealias Failure = SQLiteError
  let connection: SQLiteConnection
  let sql: String
  let parameters: [SQLValue]

  /// Runs the statement.
  public func makeAsyncIterator() -> Iterator {
    Iterator(feed: connection.feed(sql, parameters: parameters))
  }
  /// An iterator over the rows of one execution.
  public struct Iterator: AsyncIteratorProtocol {
    private let feed: RowFeed<SQLRow, SQLiteError>
    private var rows: ArraySlice<SQLRow> = []
    init(feed: RowFeed<SQLRow, SQLiteError>) { self.feed = feed }

    /// The next row; nil after the last one.
    public mutating func next() async throws(SQLiteError) -> SQLRow? {
      if let row = rows.popFirst() { return row }
      rows = try await feed.next()[...]
      return rows.popFirst()
    }
    /// The next row; nil after the last one.
    public mutating func next(isolation actor: isolated (any Actor)?) async throws(SQLiteError) -> SQLRow? {
      if let row = rows.popFirst() { return row }
      rows = try await feed.next()[...]
      return rows.popFirst()
    }
  }
}
