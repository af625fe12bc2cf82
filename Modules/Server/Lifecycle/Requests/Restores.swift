public import Borealis

extension LifecycleService {
  /// Creates a cluster without instances from an available snapshot, by default in the snapshot's Region.
  ///
  /// The cluster has the engine, the users, the port and the backup retention period of the snapshot's cluster.
  @discardableResult
  public func restoreCluster(
    _ identifier: String, in region: String? = nil, from snapshot: SnapshotRecord,
    settings: ClusterSettings = ClusterSettings()
  ) async throws(LifecycleError) -> ClusterRecord {
    try await submit { [self] catalog in
      let snapshot = try catalog.available(snapshot)
      // Earlier releases took such snapshots of secondary clusters without instances.
      guard !snapshot.isEmpty || snapshot.source.pendingPassword != nil else {
        throw LifecycleError(
          .invalidState, .snapshot,
          "Snapshot \(snapshot.identifier) has no data, because its cluster had not received any. Use another one.")
      }
      let origin = snapshot.isEmpty ? nil : snapshot.backup.origin(at: .snapshot(snapshot.id), isCopied: true)
      return try addCluster(
        identifier, in: region ?? snapshot.region, like: snapshot.source, origin: origin, settings, to: &catalog)
    }
  }

  /// Creates a cluster without instances that has a full copy of another cluster's data at a point in time.
  @discardableResult
  public func restoreCluster(
    _ identifier: String, from source: ClusterRecord, at point: PointInTime,
    settings: ClusterSettings = ClusterSettings()
  ) async throws(LifecycleError) -> ClusterRecord {
    try await addCluster(identifier, from: source, at: point, isCopied: true, settings)
  }

  /// Creates a cluster without instances that shares the unchanged pages of another cluster.
  @discardableResult
  public func cloneCluster(
    _ identifier: String, from source: ClusterRecord, at point: PointInTime = .latest,
    settings: ClusterSettings = ClusterSettings()
  ) async throws(LifecycleError) -> ClusterRecord {
    try await addCluster(identifier, from: source, at: point, isCopied: false, settings)
  }

  private func addCluster(
    _ identifier: String, from source: ClusterRecord, at point: PointInTime, isCopied: Bool, _ settings: ClusterSettings
  ) async throws(LifecycleError) -> ClusterRecord {
    let (current, point) = (try catalog.restorable(source), point.absolute)
    if point != .latest { try await checkRestorable(point, of: current) }
    return try await submit { [self] catalog in
      var source = try catalog.restorable(source)
      let keeper = try point == .latest ? keeperOfLatestData(of: source, in: catalog) : source
      source.pendingPassword = keeper.pendingPassword
      let origin = point == .latest && keeper.hasNoData ? nil : keeper.backup.origin(at: point, isCopied: isCopied)
      return try addCluster(identifier, in: source.region, like: source, origin: origin, settings, to: &catalog)
    }
  }

  /// Adds a cluster that begins with the data at `origin`, or with an empty database if that is nil.
  private func addCluster(
    _ identifier: String, in region: String, like source: ClusterRecord, origin: ClusterRecord.Origin?,
    _ settings: ClusterSettings, to catalog: inout Catalog
  ) throws -> ClusterRecord {
    var cluster = try newCluster(
      identifier, in: region, engine: source.engine, version: source.engineVersion,
      port: settings.checkedPort() ?? source.port, catalog: catalog)
    (cluster.masterUsername, cluster.pendingPassword) = (source.masterUsername, source.pendingPassword)
    (cluster.databaseName, cluster.backupRetentionDays) = (source.databaseName, source.backupRetentionDays)
    (cluster.origin, cluster.keyName) = (origin, source.keyName)
    // Commits that follow the request must not be included, however late the directory is created.
    if origin?.point == .latest { cluster.origin?.point = .time(cluster.created) }
    try settings.apply(to: &cluster, in: catalog)
    return try catalog.store(cluster, then: settings.edit)
  }
}

extension Catalog {
  /// Returns the current record of a cluster if another cluster can begin with its data.
  fileprivate func restorable(_ cluster: ClusterRecord) throws(LifecycleError) -> ClusterRecord {
    let cluster = try changeable(cluster)
    try cluster.checkHasNotFailed()
    guard cluster.pendingOrigin == nil else {
      throw cluster.stateError("does not have its data yet. Try again when it has an available instance.")
    }
    return cluster
  }
}
