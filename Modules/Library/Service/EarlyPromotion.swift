import Borealis
import BorealisClusterDirectory
import BorealisSystem

/// A forced promotion of a standby cluster that is still starting, which it may never finish without its source.
///
/// The promotion makes that start fail. The process then starts the cluster again, which ends the recovery.
final class EarlyPromotion: Sendable {
  private struct State: Sendable {
    /// The parts of the start that is in progress, or nil while it accepts no promotion.
    var start: (engine: ServerEngine?, fileWriter: ClusterFileWriter)?
    var isCommitting: Bool = false
    /// The position of a promotion that has passed its commit point, until the running cluster has reported it.
    var position: String?
    var needsStart: Bool = false
    var outcome: Result<ManagementService, ControlError>?
  }
  private static let pause: Duration = .milliseconds(20)

  private let state: Guarded<State> = Guarded(State())

  /// Accepts a promotion from now on, if the cluster is a standby cluster.
  func open(_ engine: ServerEngine?, _ fileWriter: ClusterFileWriter) {
    if engine?.standbySource != nil { state.withLock { $0.start = (engine, fileWriter) } }
  }
  /// Accepts no further promotion, and returns whether one has happened, so that the cluster must start again.
  func close() async -> Bool {
    state.withLock { $0.start = nil }
    while state.withLock(\.isCommitting) { try? await Task.sleep(for: Self.pause) }
    return state.withLock { exchange(&$0.needsStart, with: false) }
  }
  /// Reports that the cluster runs, or with nil that it has stopped.
  func finish(_ service: ManagementService?) {
    let failure: ControlError = ControlError(
      "the promotion is recorded, and the next `borealis up` completes it; the output of the last one shows why it ended"
    )
    state.withLock { $0.outcome = service.map { .success($0) } ?? .failure(failure) }
  }
  func takePosition() -> String? { state.withLock { $0.position.take() } }

  /// Commits a forced promotion, and returns the service of the running cluster, which reports it.
  ///
  /// The result is nil for any other operation, which has to wait for the start.
  func perform(_ operation: ManagementOperation) async throws -> ManagementService? {
    guard operation.name == PromoteOperation.name, state.withLock({ $0.start != nil }) else { return nil }
    let request: PromotionRequest = try PromotionRequest(operation.arguments)
    guard request.isForced else {
      throw ControlError(
        "the cluster remains a standby: it is still starting, so it cannot prove that it has every commit. With "
          + "--force, it is promoted anyway, and may lack commits.")
    }
    let start: (engine: ServerEngine?, fileWriter: ClusterFileWriter)? = state.withLock { state in
      guard state.start != nil, !state.isCommitting, !state.needsStart else { return nil }
      state.isCommitting = true
      return state.start
    }
    guard let start else { return nil }
    do {
      let position: String = try await request.commit(start.engine, start.fileWriter) { _ in }
      state.withLock { ($0.position, $0.needsStart, $0.isCommitting) = (position, true, false) }
    } catch {
      state.withLock { $0.isCommitting = false }
      throw error
    }
    while true {
      if let outcome = state.withLock(\.outcome) { return try outcome.get() }
      try await Task.sleep(for: Self.pause)
    }
  }
}
