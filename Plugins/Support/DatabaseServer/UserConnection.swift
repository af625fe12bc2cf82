import BorealisComputeEngine

/// A connection as a database user, which runs single statements with typed parameters and describes their results.
///
/// Every call blocks. One thread at a time may use a connection, except for `cancel` and `cut`.
package protocol UserConnection: AnyObject, Sendable {
  /// Whether a transaction is open, including one that has failed.
  var isInTransaction: Bool { get }
  /// Whether a backslash is an escape character in ordinary string literals.
  var hasBackslashEscapes: Bool { get }

  /// Runs one statement whose placeholders have the engine's syntax, such as `$1` for PostgreSQL.
  ///
  /// If the rows exceed `limit` bytes, the result is marked as too large and the rest is discarded. Outside of a
  /// transaction, the statement is then also cancelled.
  ///
  /// - Parameters:
  ///   - sql: The statement.
  ///   - parameters: The values of the placeholders.
  ///   - limit: The maximum size of the rows in bytes.
  ///   - describesSources: Whether the caller needs the tables and the constraints of the columns.
  func run(_ sql: String, _ parameters: [UserParameter], limit: Int, describesSources: Bool) throws(SQLError)
    -> UserResult
  /// Asks the server to end the running statement.
  func cancel()
  /// Shuts down the socket, so that a running call fails at once.
  func cut()
  /// Ends the connection; the server rolls back an open transaction.
  func close()
}

/// The address of a server, which is reached through TLS, and the account with which to log in.
package struct UserLogin: Sendable {
  package let host: String
  package let port: UInt16
  /// The file of the certificate authority that must have signed the server's certificate.
  package let authority: String
  package let user: String
  package let password: String
  package let database: String?

  package init(host: String, port: UInt16, authority: String, user: String, password: String, database: String?) {
    self.host = host
    self.port = port
    self.authority = authority
    self.user = user
    self.password = password
    self.database = database
  }
}

/// A value that is sent separately from the text of a statement.
package enum UserParameter: Equatable, Sendable {
  /// The SQL type of a value that is given as text.
  package enum TextType: String, Sendable { case text, decimal, date, time, timestamp, json, uuid }

  case null
  case boolean(Bool)
  case integer(Int64)
  case real(Double)
  case blob([UInt8])
  case text(String, TextType)
}

/// The result of a statement, with its values in the engine's text format.
package struct UserResult: Sendable {
  /// The description of a column.
  package struct Column: Sendable {
    package var label: String
    /// The name that the column has in its table, which differs from `label` if the statement uses an alias.
    package var name: String
    /// The name of the type as the engine's JDBC driver reports it, such as `int4` or `BIGINT UNSIGNED`.
    package var type: String
    /// The name of the elements' type, if the column is an array.
    package var elementType: String?
    package var schema = ""
    package var table = ""
    package var precision = 0
    package var scale = 0
    /// Whether the column may be null, if that is known.
    package var isNullable: Bool?
    package var isAutoIncrement = false

    package init(label: String, type: String) { (self.label, name, self.type) = (label, label, type) }
  }

  /// The columns, or nil if the statement does not return rows.
  package var columns: [Column]?
  package private(set) var rows: [[[UInt8]?]] = []
  package var changedRows = 0
  /// The first value that the statement has generated for an `AUTO_INCREMENT` column.
  package var generatedKey: UInt64?
  /// The size of the rows in bytes, with an allowance for each row and each value.
  package private(set) var size = 0
  private let limit: Int

  package init(limit: Int) { self.limit = limit }

  /// Whether rows were discarded.
  package var isTooLarge: Bool { size > limit }

  /// Adds a row whose values have `bytes` bytes; `values` is called only if the row fits.
  package mutating func append(bytes: Int, _ values: () -> [[UInt8]?]) {
    guard !isTooLarge else { return }
    size += bytes + 2 + 8 * (columns?.count ?? 0)
    if !isTooLarge { rows.append(values()) }
  }
}
