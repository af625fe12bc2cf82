import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisPostgreSQL
import BorealisSystem

/// The operation of `borealis promote`, whose result `position` says up to where the source's WAL was replayed.
package enum PromoteOperation {
  static let name: String = "promote"

  /// Promotes a standby cluster; its superuser gets `password`, or else a generated one.
  package static func promote(isForced: Bool, password: String?) -> ManagementOperation {
    var operation: ManagementOperation = ManagementOperation(name, arguments: ["force": "\(isForced)"])
    operation.arguments["password"] = password
    return operation
  }
}

/// The part of a promotion up to its commit point, which needs no running cluster.
struct PromotionRequest: Sendable {
  let isForced: Bool
  private let password: String?

  init(_ arguments: [String: String]) throws {
    try DefinitionService.check(arguments, has: ["force"], mayHave: ["password"])
    try DefinitionService.check(password: arguments["password"])
    (isForced, password) = (arguments["force"] == "true", arguments["password"])
  }

  /// Makes every later start of the instance complete the promotion, and returns its position.
  func commit(_ server: ServerEngine?, _ fileWriter: ClusterFileWriter, onWait: @escaping @Sendable (String) -> Void)
    async throws -> String
  {
    guard let server, server.standbySource != nil, let engine = server.engine as? PostgreSQLEngine else {
      throw ManagementError(.refused, "the cluster is not a standby cluster; `borealis failover` promotes a reader")
    }
    let position: String
    do {
      position = try await onThread(throwing: { try engine.beginPromotion(isForced: isForced, onWait: onWait) })
    } catch {
      let advice: String =
        isForced || error is ServerError ? "" : " With --force, it is promoted anyway, and may lack commits."
      throw ManagementError(
        .refused, "the cluster remains a standby: \((error as? SQLError)?.message ?? "\(error)").\(advice)")
    }
    let secrets: ServerSecrets = engine.secrets(of: server.cluster)
    do {
      if let password { try await onThread(throwing: { try secrets.write(password: password) }) }
      try await fileWriter.change { $0.standbyOf = nil }
    } catch {
      engine.endPromotion(isCommitted: false)
      throw error
    }
    engine.endPromotion(isCommitted: true)
    do {
      try await onThread(throwing: { try secrets.write(nil, as: StandbySource.passwordName) })
    } catch { LineWriter.errors.add("warning: \(error)") }
    return position
  }
}

/// Refuses the requests that a standby cluster does not support, and promotes it.
struct StandbyService: ClusterFeature {
  /// The time for which a promotion waits for a start of the instance that it has not caused.
  private static let startTimeout: Duration = .seconds(600)

  let definition: DefinitionService
  let early: EarlyPromotion

  func start(with hooks: inout ManagementService.Hooks) async {
    hooks.operations[PromoteOperation.name] = { arguments, _ in
      let request: PromotionRequest = try PromotionRequest(arguments)
      return try await definition.serialized {
        defer { definition.cluster.showProgress(nil) }
        return ["position": try await promote(request)]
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

  private func promote(_ request: PromotionRequest) async throws -> String {
    let cluster: Cluster = definition.cluster
    let position: String
    if let committed = early.takePosition() {
      position = committed
    } else {
      position = try await request.commit(definition.engine, definition.fileWriter) {
        cluster.showProgress("waiting for " + $0)
      }
    }
    cluster.post(.standbyPromoted, "the cluster no longer follows its source, and becomes a primary at \(position)")
    cluster.showProgress("ending the recovery")
    await definition.apply()
    do { try await restartAsPrimary() } catch {
      throw ManagementError(
        .failed, "the promotion is recorded, and the next start of the instance completes it: \(error)")
    }
    return position
  }
  /// Restarts an instance that is still a standby, or waits for the start that is under way.
  private func restartAsPrimary() async throws {
    let deadline: ContinuousClock.Instant = .now + Self.startTimeout
    while .now < deadline {
      if let instance = await definition.cluster.status().instances.first, instance.isAvailable {
        if (definition.engine?.engine as? PostgreSQLEngine)?.hasPrimary == true { return }
        // The reboot is refused if the server has just failed, and the cluster then restarts it by itself.
        do throws(ClusterError) {
          return try await definition.cluster.reboot(InstanceIdentifier(instance.identifier))
        } catch { guard case .refused = error else { throw error } }
      }
      try await Task.sleep(for: .milliseconds(100))
    }
    throw ControlError("the instance has not started; `borealis events` shows why")
  }
}
