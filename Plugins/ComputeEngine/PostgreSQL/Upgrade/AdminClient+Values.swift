import BorealisComputeEngine

extension AdminClient {
  /// Runs one statement in a database, and returns the values of its rows.
  package func values(_ sql: String, in database: String) throws(SQLError) -> [[SQLValue]] {
    try run(sql, in: database).map(\.values)
  }
}
