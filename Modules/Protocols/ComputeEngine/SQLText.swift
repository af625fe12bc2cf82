/// A statement whose interpolations are parameters, for every engine.
///
///     try await cluster.writer.execute(literal: "INSERT INTO orders (what, cents) VALUES (\(what), \(cents))")
///
/// A value never becomes a part of the statement's text, whatever is in it.
public struct SQLText: ExpressibleByStringInterpolation, Sendable, Hashable {
  /// The statement, with `$1`, `$2`, … where the values belong.
  public let sql: String
  /// The values.
  public let parameters: [SQLValue]

  /// A statement without values.
  public init(stringLiteral value: String) { (sql, parameters) = (value, []) }
  /// A statement with the values that were interpolated.
  public init(stringInterpolation text: StringInterpolation) { (sql, parameters) = (text.sql, text.parameters) }

  /// Separates a string literal into SQL text and parameters.
  public struct StringInterpolation: StringInterpolationProtocol, Sendable {
    fileprivate var sql = ""
    fileprivate var parameters: [SQLValue] = []
    /// Whether an empty list precedes the next literal, and has not removed a comma yet.
    private var followsEmptyList: Bool = false
    /// The text to add after the closing parenthesis if that list is all that `IN` compares with.
    private var emptyListTest: String?

    /// Creates an empty statement.
    public init(literalCapacity: Int, interpolationCount: Int) {
      sql.reserveCapacity(literalCapacity + 3 * interpolationCount)
      parameters.reserveCapacity(interpolationCount)
    }
    /// Adds a part of the statement.
    public mutating func appendLiteral(_ literal: String) {
      guard exchange(&followsEmptyList, with: false), let next = literal.firstIndex(where: { !$0.isWhitespace }) else {
        return sql += literal
      }
      let rest: Substring = literal[next...].dropFirst()
      if literal[next] == "," { return sql += rest }
      guard literal[next] == ")", let emptyListTest else { return sql += literal }
      // Only SQLite accepts an empty list. A comparison with NULL is valid for every type, and its result is unknown.
      sql += "NULL)\(emptyListTest)\(rest)"
    }
    /// Adds a value as a parameter.
    public mutating func appendInterpolation(_ value: some SQLConvertible) {
      parameters.append(value.sqlValue)
      sql += "$\(parameters.count)"
    }
    /// Adds a value as a parameter; nil is NULL.
    public mutating func appendInterpolation(_ value: (some SQLConvertible)?) {
      appendInterpolation(value?.sqlValue ?? .null)
    }
    /// Adds each value as a parameter, with commas between them: `WHERE id IN (\(list: ids))`.
    ///
    /// The parentheses are added if the list follows `IN` directly. With an empty list, `IN` is false and `NOT IN` is
    /// true. An empty list beside other values is left out, together with its comma.
    public mutating func appendInterpolation(list values: some Sequence<some SQLConvertible>) {
      let tail: [Character] = sql.reversed().prefix { $0.isLetter || $0.isWhitespace || $0 == "_" || $0 == "(" }
      let before: [String] = StatementWords(String(tail.reversed()), .sqlite).statements.last ?? []
      let isBare: Bool = before.last == "in"
      if isBare { sql += "(" }
      let count: Int = parameters.count
      for value in values {
        if parameters.count > count { sql += ", " }
        appendInterpolation(value.sqlValue)
      }
      if parameters.count == count {
        if let last = sql.lastIndex(where: { !$0.isWhitespace }), sql[last] == "," {
          sql.remove(at: last)
          return
        }
        (followsEmptyList, emptyListTest) = (true, nil)
        let operation: ArraySlice<String> = before.dropLast(before.last == "(" ? 1 : 0).suffix(2)
        if operation.last == "in" { emptyListTest = operation.first == "not" ? " IS NOT FALSE" : " IS TRUE" }
      }
      if isBare { appendLiteral(")") }
    }
    /// Adds the name of a table or a column, in quotes.
    public mutating func appendInterpolation(identifier name: String) {
      sql += name.asSQLIdentifier
    }
  }
}

extension SQLSession {
  /// Runs a statement whose interpolations are parameters, and returns the number of rows that it changed.
  @discardableResult
  public func execute(literal text: SQLText) throws(SQLError) -> Int {
    try execute(text.sql, parameters: text.parameters)
  }
  /// Runs a statement whose interpolations are parameters, and returns all its rows.
  public func rows(literal text: SQLText) throws(SQLError) -> [SQLRow] {
    try rows(text.sql, parameters: text.parameters)
  }
}

extension SQLConnection {
  /// Runs a statement whose interpolations are parameters, and returns the number of rows that it changed.
  @discardableResult
  public func execute(literal text: SQLText) async throws(SQLError) -> Int {
    try await execute(text.sql, parameters: text.parameters)
  }
  /// Runs a statement whose interpolations are parameters, and returns all its rows.
  public func rows(literal text: SQLText) async throws(SQLError) -> [SQLRow] {
    try await rows(text.sql, parameters: text.parameters)
  }
  /// Returns the rows of a statement whose interpolations are parameters as a stream.
  public func query(literal text: SQLText) -> SQLRows {
    SQLRows { () async throws(SQLError) in try await self.source(of: text.sql, parameters: text.parameters) }
  }
}
