import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisPostgreSQL
import BorealisSystem

/// The operation of `borealis promote`, whose result `position` says up to where the source's WAL was replayed.
package enum PromoteOperation {
  fileprivate static let name: String = "promote"

  /// Promotes a standby cluster; its superuser gets `password`, or else a generated one.
  package static func promote(isForced: Bool, password: String?) -> ManagementOperation {
    var operation: ManagementOperation = ManagementOperation(name, arguments: ["force": "\(isForced)"])
    operation.arguments["password"] = password
    return operation
  }
}

/// Refuses the requests that a standby cluster does not support, and promotes it.
struct StandbyService: ClusterFeature {
  let definition: DefinitionService

  func start(with hooks: inout ManagementService.Hooks) async {
    hooks.operations[PromoteOperation.name] = { arguments, _ in
      try DefinitionService.check(arguments, has: ["force"], mayHave: ["password"])
      try DefinitionService.check(password: arguments["password"])
      return try await definition.serialized {
        defer { definition.cluster.showProgress(nil) }
        return ["position": try await promote(isForced: arguments["force"] == "true", password: arguments["password"])]
      }
    }
  }
  func check(_ request: ManagementRequest) async throws(ManagementError) {
    guard definition.engine?.standbySource != nil else { return }
    switch request {
    case .addReader: try definition.require(.readers)
    case .failover: try definition.require(.failover)
    case .backtrack: try definition.require(.backtrack)
    default: break
    }
  }
  func described(_ status: ClusterStatus) async -> ClusterStatus {
    var status: ClusterStatus = status
    status.standbyOf = definition.engine?.standbySource?.title
    return status
  }

  private func promote(isForced: Bool, password: String?) async throws -> String {
    let cluster: Cluster = definition.cluster
    guard let server = definition.engine, server.standbySource != nil, let engine = server.engine as? PostgreSQLEngine
    else {
      throw ManagementError(.refused, "the cluster is not a standby cluster; `borealis failover` promotes a reader")
    }
    let position: String
    do {
      position = try await onThread(throwing: {
        try engine.beginPromotion(isForced: isForced) { cluster.showProgress("waiting for " + $0) }
      })
    } catch {
      let advice: String =
        isForced || error is ServerError ? "" : " With --force, it is promoted anyway, and may lack commits."
      throw ManagementError(
        .refused, "the cluster remains a standby: \((error as? SQLError)?.message ?? "\(error)").\(advice)")
    }
    let secrets: ServerSecrets = engine.secrets(of: server.cluster)
    if let password { try await onThread(throwing: { try secrets.write(password: password) }) }
    // From this change on, every start of the instance completes the promotion.
    try await definition.fileWriter.change { $0.standbyOf = nil }
    engine.standby.withLock { $0 = nil }
    cluster.post(.standbyPromoted, "the cluster no longer follows its source, and becomes a primary at \(position)")
    cluster.showProgress("ending the recovery")
    do {
      try await onThread(throwing: { try secrets.write(nil, as: StandbySource.passwordName) })
    } catch { LineWriter.errors.add("warning: \(error)") }
    await definition.apply()
    do {
      for instance in await cluster.status().instances {
        try await cluster.reboot(InstanceIdentifier(instance.identifier))
      }
    } catch {
      throw ManagementError(
        .failed, "the promotion is recorded, and the next start of the instance completes it: \(error)")
    }
    return position
  }
}
