import BorealisComputeEngine
import BorealisDatabaseServer

extension PostgreSQLServer: InspectableServer {
  /// Each call has a new connection, so that no connection slot and no database is occupied in between.
  package func inspect(_ queries: [String]) throws(SQLError) -> [[SQLRow]] {
    let session: PQSession = try PQSession(ownTarget(for: .inspection))
    defer { session.close() }
    return try queries.map { sql throws(SQLError) in try session.query(sql, parameters: []) }
  }
}
