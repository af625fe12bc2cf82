import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisMachines
import BorealisSystem

/// Keeps a backtrack from changing the password of the superuser or the master user.
///
/// The current password hashes are stored with the secrets of all hosts before the volume is rewound. The next writer,
/// on whichever host it starts, writes those hashes to the database before it admits a client. The readers get them
/// with the writer's data.
struct BacktrackPasswordGuard: Sendable {
  let definition: DefinitionService
  let engine: ServerEngine

  func start(with hooks: inout ManagementService.Hooks) {
    definition.cluster.backtrackPreparation.current = { await prepare() }
    hooks.operations[SecurityOperation.keepLoginsName] = { arguments, _ in
      try DefinitionService.check(arguments, has: [])
      // This runs on each other host. The writer's host has stored the hashes among its secrets, in a marker file which
      // means that the passwords still have to be set. When this host copies the secrets, it normally keeps its own
      // password file and skips the marker. It takes both files if it has a marker itself, so an empty one is created
      // first. A later copy removes the marker, once the writer has set the passwords.
      try await onThread(throwing: { try engine.engine.directories.keepLogins(nil, of: engine.cluster) })
      await definition.deployment.host?.copySecretsNow()
      return [:]
    }
  }

  private func prepare() async -> BacktrackStep {
    let stored = await onThread { try? engine.password() }
    // If the hashes cannot be read, the next writer instead sets the superuser's password that is stored in the
    // secrets. The failed read must not prevent the backtrack, which may be the remedy for an unusable database.
    let statements = await withTimeout(milliseconds: 20_000) { () -> String? in
      try? await engine.adapter.loginStatements(engine, in: definition.cluster)
    }
    return { () async throws(ClusterError) in
      do { try await keep(statements ?? nil, unlessChangedFrom: stored) } catch {
        throw ClusterError.refused("the current password cannot be kept for the rewound database: \(error)")
      }
    }
  }
  private func keep(_ statements: String?, unlessChangedFrom stored: String?) async throws {
    try await onThread(throwing: {
      // If the password has changed since `prepare` read the hashes, they may be outdated and are not kept.
      let isCurrent = (try? engine.password()) == stored
      try engine.engine.directories.keepLogins(isCurrent ? statements : nil, of: engine.cluster)
    })
    await definition.fileWriter.shared?.storeOrWarn()
    let operation = ManagementOperation(SecurityOperation.keepLoginsName)
    // A host that is down must not prevent a backtrack.
    for (host, result) in await definition.deployment.host?.performOnOtherHosts({ _ in operation }) ?? [] {
      guard case .failure(let error) = result else { continue }
      LineWriter.errors.add("warning: host \(host) may lack the password that is kept across the backtrack: \(error)")
    }
  }
}
