import Borealis
import BorealisSystem

extension LifecycleService {
  /// Requests that the servers of an available cluster stop; the cluster keeps its data and its instances.
  @discardableResult
  public func stopCluster(_ cluster: ClusterRecord) async throws(LifecycleError) -> ClusterRecord {
    try await stopCluster(cluster, after: nil)
  }
  /// Requests that a cluster stops after `delay`, or at once for nil.
  package func stopCluster(_ cluster: ClusterRecord, after delay: Duration?) async throws(LifecycleError)
    -> ClusterRecord
  {
    try await submit { [self] catalog in
      var cluster = try catalog.changeable(cluster)
      try catalog.checkIsAlone(cluster, toDo: "be stopped")
      let state = state(of: cluster)
      let status = ([state.status] + state.instances.map(\.status)).first { $0 != .available && $0 != .failed }
      if let status {
        throw cluster.stateError(
          "or one of its instances is \(status.rawValue). It can be stopped when it is available.")
      }
      try cluster.checkHasNotFailed()
      if !cluster.isStopped { cluster.stopTime = delay.map { SystemClock.wallClock + $0.nanoseconds } }
      cluster.isStopped = true
      return try catalog.store(cluster)
    }
  }

  /// Requests that a stopped cluster starts.
  @discardableResult
  public func startCluster(_ cluster: ClusterRecord) async throws(LifecycleError) -> ClusterRecord {
    try await submit { catalog in
      var cluster = try catalog.changeable(cluster)
      guard cluster.isStopped else { throw cluster.stateError("is not stopped, so it cannot be started.") }
      (cluster.isStopped, cluster.stopTime) = (false, nil)
      return try catalog.store(cluster)
    }
  }

  /// Requests a failover to `target`, or by default to the available reader with the lowest promotion tier.
  ///
  /// A reader that auto scaling has added cannot be chosen.
  @discardableResult
  public func failOver(_ cluster: ClusterRecord, to target: InstanceRecord? = nil) async throws(LifecycleError)
    -> ClusterRecord
  {
    try await submit { [self] catalog in
      var cluster = try catalog.started(cluster)
      try catalog.checkIsWritable(cluster, toDo: "fail over")
      let state = state(of: cluster)
      guard state.status != .failingOver else {
        throw cluster.stateError("is failing over. Wait until it is available.")
      }
      let readers = state.instances.filter { $0.status == .available && !$0.isWriter && !$0.isScaled }.map(\.record)
      if let target, !readers.contains(where: { $0.id == target.id }) {
        throw LifecycleError(
          .invalidState, .instance,
          "Instance \(target.identifier) is not an available reader of cluster \(cluster.identifier), or auto scaling "
            + "has added it. Choose another instance.")
      }
      guard let reader = target ?? readers.min(by: { $0.promotionTier < $1.promotionTier }) else {
        throw cluster.stateError("has no available reader to fail over to. Add an instance first.")
      }
      cluster.commands.append(.failover(to: reader.id))
      return try catalog.store(cluster)
    }
  }

  /// Requests a backtrack of a cluster to `time`, which is in nanoseconds since 1970.
  ///
  /// The time must be within the cluster's backtrack window, which is the last `backtrackWindowSeconds` seconds.
  @discardableResult
  public func backtrack(_ cluster: ClusterRecord, to time: UInt64) async throws(LifecycleError) -> BacktrackRecord {
    let now = SystemClock.wallClock
    let current = try catalog.backtrackable(cluster)
    guard time <= now, now - time <= UInt64(current.backtrackWindowSeconds) * 1_000_000_000 else {
      throw LifecycleError(
        .invalidValue, .cluster,
        "The time is outside the backtrack window of cluster \(current.identifier). Specify a time within the last "
          + "\(current.backtrackWindowSeconds) seconds.")
    }
    try await checkRestorable(.time(time), of: current, isInPlace: true)
    return try await submit { catalog in
      var cluster = try catalog.backtrackable(cluster)
      let backtrack = BacktrackRecord(id: Catalog.newID(for: "backtrack"), created: now, target: time)
      cluster.backtracks = cluster.backtracks.suffix(99) + [backtrack]
      cluster.commands.append(.backtrack(id: backtrack.id))
      _ = try catalog.store(cluster)
      return backtrack
    }
  }
}

extension Catalog {
  /// Returns the current record of a cluster if it can begin a backtrack.
  fileprivate func backtrackable(_ cluster: ClusterRecord) throws(LifecycleError) -> ClusterRecord {
    let cluster = try started(cluster)
    try checkIsInNoDeployment(cluster, toDo: "backtrack")
    try cluster.checkIsNotImporting()
    guard cluster.backtrackWindowSeconds > 0 else {
      throw cluster.stateError("has no backtrack window. Set one, or restore the cluster to a point in time.")
    }
    guard cluster.instances.contains(where: { $0.hasBeenAvailable && !$0.isDeleting }) else {
      throw cluster.stateError("has no available instance. Add one before a backtrack.")
    }
    guard !cluster.backtracks.contains(where: { $0.status == .pending || $0.status == .applying }) else {
      throw cluster.stateError("is backtracking. Wait until it is available.")
    }
    return cluster
  }
}
