import BorealisComputeEngine
import BorealisSystem

/// A row source that returns its connection to the pool when the rows end, an error occurs, or the source is released.
final class PooledRowSource: SQLRowSource {
  private let source: any SQLRowSource
  private let sql: String
  private let endpoint: ClusterEndpoint
  private let pooled: Guarded<ClusterEndpoint.PooledConnection?>

  init(
    _ source: any SQLRowSource, of sql: String, on pooled: ClusterEndpoint.PooledConnection,
    from endpoint: ClusterEndpoint
  ) {
    (self.source, self.sql, self.endpoint, self.pooled) = (source, sql, endpoint, Guarded(pooled))
  }
  deinit {
    guard let pooled = finish() else { return }
    // A statement that still runs could change the session of the next caller, so the connection is reused only if the
    // rows end here.
    let (source, endpoint) = (source, endpoint)
    Task {
      let rest = try? await withStatementTimeout(.milliseconds(100)) { () async throws(SQLError) in
        try await source.next()
      }
      if rest?.isEmpty == true { endpoint.release(pooled) } else { pooled.connection.close() }
    }
  }
  /// Records the statement's commits and returns the connection, or returns nil if that has been done.
  private func finish() -> ClusterEndpoint.PooledConnection? {
    guard let pooled = pooled.withLock({ $0.take() }) else { return nil }
    endpoint.directory.noteAcknowledged(by: pooled.engine)
    return pooled
  }
  func next() async throws(SQLError) -> [SQLRow] {
    do throws(SQLError) {
      let source = source
      let rows = try await withStatementTimeout(endpoint.statementTimeout) { () async throws(SQLError) in
        try await source.next()
      }
      guard rows.isEmpty, let pooled = finish() else { return rows }
      defer { endpoint.release(pooled) }
      try pooled.checkTransactionEnded(after: sql)
      return []
    } catch {
      if let pooled = finish() { endpoint.release(pooled) }
      throw error
    }
  }
}
