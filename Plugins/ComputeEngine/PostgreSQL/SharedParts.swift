@_exported public import BorealisDatabaseServer
import BorealisComputeEngine
import BorealisSystem

// The parts that this engine shares with other database servers, adapted to PostgreSQL.

typealias EngineDirectories = ServerDirectories
typealias SessionThread = ServerSessionThread<PQSession>

extension ServerDirectories {
  convenience init(_ root: String) {
    var leftovers = Leftovers()
    leftovers.killProcesses = { ProcessTree.killOrphans(below: $0) }
    leftovers.removeFiles = { ServerFiles.removeLeftovers(notedIn: $0) }
    self.init(root, leftovers: leftovers)
  }
}

extension ServerSessionThread<PQSession> {
  /// Connects on a new thread.
  static func connect(
    _ target: ConnectionTarget, instance: String?, timeoutMilliseconds: UInt64 = 10_000,
    onCommitSent: CommitObserver? = nil
  ) async throws(SQLError) -> SessionThread {
    let canceller = PQSession.Canceller()
    return try await start(cancellation: "SQLSTATE 57014", cancel: { canceller.cancel() }) { cutter throws(SQLError) in
      let session = try PQSession(target, instance: instance, cutter: cutter, timeoutMilliseconds: timeoutMilliseconds)
      session.register(canceller)
      session.onCommitSent = onCommitSent
      return session
    }
  }
}

extension PostgreSQLOptions: ServerOptions {
  package var standardPort: UInt16 { 5432 }
}
