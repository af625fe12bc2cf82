import Borealis
import BorealisClusterDirectory
import BorealisCrypto
import BorealisDatabaseServer
import BorealisPostgreSQL
import BorealisSystem

/// The operation of `borealis promote`.
///
/// Its result `position` says up to where the source's WAL was replayed. If the cluster was running, `differences` has
/// a line for each difference from the source, and `password` may have a sentence about the superuser's password.
package enum PromoteOperation {
  static let name: String = "promote"

  /// Promotes a standby cluster; its superuser gets `password`, or else a generated one.
  package static func promote(isForced: Bool, acceptsDifferences: Bool, password: String?) -> ManagementOperation {
    var operation: ManagementOperation = ManagementOperation(name, arguments: ["force": "\(isForced)"])
    operation.arguments["password"] = password
    if acceptsDifferences { operation.arguments["accept"] = "true" }
    return operation
  }
}

/// The part of a promotion up to its commit point, which needs no running cluster.
struct PromotionRequest: Sendable {
  let isForced: Bool
  private let acceptsDifferences: Bool
  private let password: String?

  init(_ arguments: [String: String]) throws {
    try DefinitionService.check(arguments, has: ["force"], mayHave: ["accept", "password"])
    try DefinitionService.check(password: arguments["password"])
    (isForced, password) = (arguments["force"] == "true", arguments["password"])
    acceptsDifferences = arguments["accept"] == "true"
  }

  /// Compares the cluster with its source; blocks.
  func review(_ engine: PostgreSQLEngine, in directory: String) -> PromotionReview {
    engine.reviewPromotion(password: password, directory: ShellWord.quoted(directory)) { $0.matches($1) }
  }
  /// Returns why a review refuses this promotion, or nil if it does not.
  func refusal(after review: PromotionReview) -> String? {
    isForced ? nil : review.refusal(acceptsDifferences: acceptsDifferences)
  }

  /// Makes every later start of the instance complete the promotion, and returns its position.
  ///
  /// `objection` returns the refusal of a review, if there is one, and may block.
  func commit(
    _ server: ServerEngine?, _ fileWriter: ClusterFileWriter, objection: @escaping @Sendable () -> String? = { nil },
    onWait: @escaping @Sendable (String) -> Void
  ) async throws -> String {
    guard let server, server.standbySource != nil, let engine = server.engine as? PostgreSQLEngine else {
      throw ManagementError(.refused, "the cluster is not a standby cluster; `borealis failover` promotes a reader")
    }
    let position: String
    do {
      position = try await onThread(throwing: {
        try engine.beginPromotion(
          isForced: isForced,
          approve: {
            if let text = objection() { throw ManagementError(.refused, "the cluster remains a standby.\n" + text) }
          }, onWait: onWait)
      })
    } catch let error as ManagementError {
      throw error
    } catch {
      let advice: String =
        isForced || error is ServerError ? "" : " With --force, it is promoted anyway, and may lack commits."
      // The user can thus read the differences while the source still runs.
      let more: String = isForced ? "" : await onThread(objection).map { "\n" + $0 } ?? ""
      throw ManagementError(
        .refused, "the cluster remains a standby: \((error as? SQLError)?.message ?? "\(error)").\(advice)\(more)")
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
        return try await promote(request)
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

  private func promote(_ request: PromotionRequest) async throws -> [String: String] {
    let cluster: Cluster = definition.cluster
    let last: Guarded<PromotionReview?> = Guarded(nil)
    let position: String
    if let committed = early.takePosition() {
      position = committed
    } else {
      let objection: @Sendable () -> String? = { [definition] in
        guard let engine = definition.engine?.engine as? PostgreSQLEngine else { return nil }
        let review: PromotionReview = request.review(engine, in: definition.store.directory)
        last.withLock { $0 = review }
        return request.refusal(after: review)
      }
      // A forced promotion only reports the differences.
      if request.isForced { _ = await onThread(objection) }
      position = try await request.commit(definition.engine, definition.fileWriter, objection: objection) {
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
    let review: PromotionReview? = last.withLock { $0 }
    return [
      "position": position, "differences": review?.differences.joined(separator: "\n"),
      "password": review?.passwordNote,
    ].compactMapValues(\.self)
  }
  /// Restarts an instance that is still a standby, or waits for the start that is in progress.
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
