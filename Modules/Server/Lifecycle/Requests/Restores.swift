public import Borealis
import BorealisSystem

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
      try checkIsIntact(snapshot)
      // An empty snapshot was taken before its cluster had a database. It is restored as a new database, which needs a
      // master password. That password is missing if an earlier release took the snapshot of a secondary cluster, which
      // has no master password of its own.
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

  /// Creates a cluster without instances from the retained backup of a deleted one, by default at its last commit.
  package func restoreCluster(
    _ identifier: String, fromDeleted id: String, at time: UInt64?, settings: ClusterSettings
  ) async throws(LifecycleError) -> ClusterRecord {
    let deleted = try catalog.deletedCluster(id: id)
    let commit: CommitMark =
      if let time { try await checkRestorable(.time(time), of: deleted.record) } else {
        try await endOfBackup(of: deleted.record).commit
      }
    return try await submit { [self] catalog in
      _ = try catalog.deletedCluster(id: id)
      let origin = deleted.record.backup.origin(at: .time(time ?? deleted.lastCommit), commit: commit, isCopied: true)
      return try addCluster(
        identifier, in: deleted.record.region, like: deleted.record, origin: origin, settings, to: &catalog)
    }
  }

  private func addCluster(
    _ identifier: String, from source: ClusterRecord, at point: PointInTime, isCopied: Bool, _ settings: ClusterSettings
  ) async throws(LifecycleError) -> ClusterRecord {
    let current = try catalog.restorable(source)
    // A cluster without data has been empty since its creation, so any time from then on gives an empty database. One
    // second of tolerance allows for clients that truncate the creation time to whole seconds.
    let isEmpty =
      if case .time(let time) = point { current.hasNoData && time + 1_000_000_000 > current.created } else { false }
    let isEnd: Bool = point == .latest && current.placement?.isUnusable == true
    let end: (point: PointInTime, commit: CommitMark)? = isEnd ? try await endOfBackup(of: current) : nil
    let point: PointInTime = end?.point ?? (isEmpty ? .latest : point.absolute)
    let request: @Sendable (inout Catalog, CommitMark?, UInt64) throws -> ClusterRecord = {
      [self] catalog, commit, time in
      var source = try catalog.restorable(source)
      let backupOwner = try point == .latest ? ownerOfLatestBackup(of: source, in: catalog) : source
      source.pendingPassword = backupOwner.pendingPassword
      let origin: ClusterRecord.Origin? =
        point == .latest && backupOwner.hasNoData
        ? nil : backupOwner.backup.origin(at: point, commit: commit, isCopied: isCopied)
      return try addCluster(
        identifier, in: source.region, like: source, origin: origin, created: time, settings, to: &catalog)
    }
    guard point != .latest else {
      return try await submit(atLatestCommitOf: source) { try request(&$0, $1.mark, $1.time) }
    }
    let commit: CommitMark = if let end { end.commit } else { try await checkRestorable(point, of: current) }
    return try await submit { try request(&$0, commit, Catalog.requestTime) }
  }

  /// Returns the last archived commit of a cluster that can archive no more.
  private func endOfBackup(of cluster: ClusterRecord) async throws(LifecycleError) -> (
    point: PointInTime, commit: CommitMark
  ) {
    let backup = ClusterBackup(of: cluster, supervisor)
    do {
      if let found = try await onThread(throwing: { try backup.lastCommit() }) {
        return (.time(found.point.described.time), CommitMark(found))
      }
    } catch { throw LifecycleError(.unavailable, .cluster, "The backup cannot be read: \(error)") }
    throw cluster.stateError("has lost its volume before any commit was backed up.")
  }

  /// Adds a cluster that begins with the data at `origin`, or with an empty database if that is nil.
  private func addCluster(
    _ identifier: String, in region: String, like source: ClusterRecord, origin: ClusterRecord.Origin?,
    created: UInt64 = Catalog.requestTime, _ settings: ClusterSettings, to catalog: inout Catalog
  ) throws -> ClusterRecord {
    var cluster = try newCluster(
      identifier, in: region, engine: source.engine, version: source.engineVersion,
      port: settings.checkedPort() ?? source.port, created: created, catalog: catalog)
    (cluster.masterUsername, cluster.pendingPassword) = (source.masterUsername, source.pendingPassword)
    (cluster.databaseName, cluster.backupRetentionDays) = (source.databaseName, source.backupRetentionDays)
    (cluster.origin, cluster.keyName) = (origin, source.keyName)
    // The new cluster's directory is created later. `.latest` is replaced with the time of this request, so that the
    // commits made in between are not included even if the origin has no `commit`, or an earlier release ignores it.
    if origin?.point == .latest { cluster.origin?.point = .time(cluster.created) }
    try settings.branch?.prepare(&cluster, of: source, in: catalog, supervisor)
    try settings.apply(to: &cluster, in: catalog)
    try settings.branch?.complete(&cluster, of: source, supervisor)
    if let name = cluster.keyName, catalog.keys?[name] == nil {
      throw LifecycleError(
        .invalidValue, .cluster,
        "The source is encrypted with the key named \(name), which the service no longer has. Start the service with "
          + "--key \(name)=KEY.")
    }
    return try catalog.store(cluster, then: settings.edit)
  }
}

/// A deleted cluster whose backup has not expired.
package struct DeletedCluster: Sendable {
  package let record: ClusterRecord
  let lastCommit: UInt64

  /// The restorable window in nanoseconds since 1970.
  ///
  /// The start is at least ten minutes inside the retention period, so that it is still restorable when a client
  /// requests it. If the last commit is older than that, the window consists of that commit alone. Both ends are whole
  /// milliseconds, so that they stay restorable when a client truncates them to milliseconds.
  package var restorableTimes: (earliest: UInt64, latest: UInt64) {
    let period = (Duration.days(record.backupRetentionDays) - .seconds(600)).nanoseconds
    let first: UInt64 = record.firstRestorableTime(latest: lastCommit) ?? 0
    let (start, latest) = (max(first, SystemClock.wallClock - period), lastCommit / 1_000_000)
    return (min(start / 1_000_000 + 1, latest) * 1_000_000, latest * 1_000_000)
  }
}

extension Catalog {
  package var deletedClusters: [DeletedCluster] {
    retainedBackups.compactMap { backup in
      guard backup.expires > SystemClock.wallClock, let record = backup.source else { return nil }
      return backup.lastCommit.map { DeletedCluster(record: record, lastCommit: $0) }
    }
  }
  func deletedCluster(id: String) throws(LifecycleError) -> DeletedCluster {
    if let found = deletedClusters.first(where: { $0.record.id == id }) { return found }
    throw LifecycleError(.notFound, .cluster, "No cluster or retained backup has the resource ID \(id.prefix(64)).")
  }
  /// Lets the backup of a deleted cluster be removed as soon as no snapshot, clone or restore needs it.
  package mutating func expireBackup(ofDeleted id: String) {
    for index in retainedBackups.indices where retainedBackups[index].cluster == id {
      retainedBackups[index].expires = 0
    }
  }

  /// Returns the current record of a cluster, or throws if the cluster cannot be restored or cloned at present.
  fileprivate func restorable(_ cluster: ClusterRecord) throws(LifecycleError) -> ClusterRecord {
    let cluster = try changeable(cluster)
    try cluster.checkHasNotFailed()
    try cluster.checkIsNotImporting()
    try cluster.checkIsCleaned()
    guard cluster.pendingOrigin == nil else {
      throw cluster.stateError("does not have its data yet. Try again when it has an available instance.")
    }
    return cluster
  }
}
