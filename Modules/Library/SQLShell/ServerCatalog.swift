/// The queries and messages with which the shell's commands work on a database server.
protocol ServerCatalog {
  /// The name of the program that writes dumps.
  var dumpProgram: String { get }
  /// The advice for a backslash command: which client program supports it, and how to run the program.
  var clientAdvice: String { get }
  /// The part of the error message for `.import` that names the engine and says what to use instead.
  var importAdvice: String { get }
  /// Returns the query for the names of the tables and views that match a LIKE pattern.
  func tables(_ pattern: String?) -> String
  /// Returns the query for the names of the indexes of the tables that match a LIKE pattern.
  func indexes(_ table: String?) -> String
}

extension StatementReader.Dialect {
  /// The catalog of a database server, or nil for SQLite.
  var catalog: (any ServerCatalog)? {
    switch self {
    case .sqlite: nil
    case .postgresql: PostgreSQLCatalog()
    case .mysql: MySQLCatalog()
    }
  }
}
