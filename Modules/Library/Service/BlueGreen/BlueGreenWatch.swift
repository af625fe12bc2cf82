import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisPostgreSQL
import BorealisSystem

/// Runs in each cluster of a blue/green deployment, to report stalled replication and to refuse backtracks.
final class BlueGreenWatch: ClusterFeature {
  private struct State: Sendable {
    /// When the replication was last seen to work, or a check was last skipped for lack of a writer or a deployment.
    var confirmedAt = ContinuousClock.now
    /// The WAL position that production had at the last successful check, which the standby has to reach next.
    var target = 0
    var problem: String?
  }
  /// The time between two checks, and the time without progress after which a problem is reported.
  private static let (interval, stallTimeout) = (Duration.seconds(3), Duration.seconds(30))

  private let cluster: Cluster
  private let directory: String
  private let engine: PostgreSQLEngine
  private let isManaged: Bool
  private let state = Guarded(State())

  init?(_ definition: DefinitionService) {
    isManaged = definition.engine?.network != nil
    guard let engine = definition.engine?.engine as? PostgreSQLEngine else { return nil }
    cluster = definition.cluster
    directory = definition.store.directory
    self.engine = engine
  }

  func start(with hooks: inout ManagementService.Hooks) async {
    Task { [weak self] in
      while (try? await Task.sleep(for: Self.interval)) != nil, let self { await review() }
    }
  }
  func check(_ request: ManagementRequest) async throws(ManagementError) {
    guard case .backtrack = request, await isInDeployment else { return }
    throw ManagementError(
      .refused,
      "a cluster of a blue/green deployment cannot be backtracked, because the standby would no longer match "
        + "production; run `borealis blue-green finish` first, or clone that point instead")
  }
  func described(_ status: ClusterStatus) async -> ClusterStatus {
    var status: ClusterStatus = status
    // The problem is hidden as soon as the deployment ends, without waiting for the next check.
    if let problem = state.withLock({ $0.problem }), await isInDeployment { status.addDefinitionProblems([problem]) }
    return status
  }
  /// Runs queries until the connection pool of `cluster.writer` has discarded all connections that a blue/green switch
  /// has terminated.
  ///
  /// Each such connection would otherwise make a later command fail.
  static func discardClosedConnections(of cluster: Cluster) async {
    for _ in 0..<100 {
      do throws(SQLError) {
        _ = try await cluster.writer.withoutLoneSettings.rows("SELECT 1")
        return
      } catch {
        guard error.code == .connectionLost || error.engineCode.hasSuffix("57P01") else { return }
      }
    }
  }
  private var isInDeployment: Bool {
    get async { await onThread { [directory] in BlueGreen.Record.exists(in: directory) } }
  }

  private func review() async {
    guard let record = await onThread({ [directory] in try? BlueGreen.Record.load(from: directory) }), record.isReady
    else { return state.withLock { $0 = State() } }
    // The writer of a paused cluster has no address. The check is then skipped, so that it does not resume the cluster.
    let address = await cluster.writerState.writer?.address
    if record.unfinished == nil {
      guard let address else { return state.withLock { $0.confirmedAt = .now } }
      if await onThread({ [self] in (try? hasProgressed(record, at: address)) == true }) {
        return state.withLock { ($0.confirmedAt, $0.problem) = (.now, nil) }
      }
    }
    let problem =
      isManaged
      ? "\(ManagedBlueGreen.stalled); its log shows why"
      : record.unfinished == nil
        ? "the blue/green standby \(record.standby) does not follow production; `borealis blue-green status` and the "
          + "standby's log show why"
        : "a blue/green switch has not finished; run `borealis blue-green switch` again"
    let isNew = state.withLock { state in
      guard .now > state.confirmedAt + Self.stallTimeout else { return false }
      defer { state.problem = problem }
      return state.problem == nil
    }
    if isNew { cluster.post(.blueGreenProblem, problem) }
  }
  /// Returns whether the replication works; blocks.
  ///
  /// In production, it checks that the standby has reached `target`, and if so advances `target`. In the standby, it
  /// checks that changes are being applied.
  private func hasProgressed(_ record: BlueGreen.Record, at address: EngineAddress) throws -> Bool {
    let client = try AdminClient(engine, cluster: cluster.identifier, at: address)
    guard record.production == RestoreTarget.resolved(directory) else {
      return try BlueGreenServer.isApplying(onStandby: client)
    }
    guard let positions = try BlueGreenServer.positions(ofProduction: client) else { return false }
    return state.withLock { state in
      guard positions.confirmed >= state.target else { return false }
      state.target = positions.flushed
      return true
    }
  }
}
