import Borealis
import BorealisDatabaseServer
import BorealisMySQL
import BorealisPostgreSQL
import BorealisSystem

/// The operation that removes a parent's passwords, replication and scheduled jobs from a new branch.
package enum BranchCleaning {
  package static let operation: ManagementOperation = ManagementOperation("managed-clean", runsOnWriterHost: true)

  /// Performs the operation on the writer at `address`; blocks.
  fileprivate static func perform(on server: ServerEngine, at address: EngineAddress) throws {
    #if MySQL
      if let engine = server.engine as? MySQLEngine { return try engine.cleanBranch() }
    #endif
    guard let engine = server.engine as? PostgreSQLEngine else {
      throw ManagementError(.refused, "only a cluster of PostgreSQL, MySQL or MariaDB can be a branch")
    }
    try BranchCatalogs(AdminClient(engine, cluster: server.cluster, at: address))
      .clean(superuser: server.engine.options.superuser)
  }
}

extension DefinitionService {
  func addBranchCleaning(to hooks: inout ManagementService.Hooks, _ engine: ServerEngine) {
    hooks.operations[BranchCleaning.operation.name] = { [self] arguments, cluster in
      try Self.check(arguments, has: [])
      guard let address = await cluster.writerState.writer?.address else {
        throw ManagementError(.refused, "the cluster has no writer; try again")
      }
      try await serialized {
        try await onThread(throwing: { try BranchCleaning.perform(on: engine, at: address) })
        if engine.engine is PostgreSQLEngine { try await engine.adapter.endOverlaps(engine, in: cluster) }
      }
      return [:]
    }
  }
}
