import Borealis
import BorealisSystem

extension LifecycleService {
  /// Takes a snapshot of a cluster, which is kept until it is deleted, even if the cluster is deleted first.
  ///
  /// The snapshot is created in the background, but it contains the data as of this call. On several machines, the
  /// call waits for a failover or a start that is in progress.
  @discardableResult
  public func createSnapshot(_ identifier: String, of cluster: ClusterRecord, annotations: Annotations = Annotations())
    async throws(LifecycleError) -> SnapshotRecord
  {
    try await submit(atLatestCommitOf: cluster) { [self] catalog, commit in
      try addSnapshot(identifier, of: catalog.changeable(cluster), at: commit, annotations, to: &catalog)
    }
  }

  /// Copies an available snapshot, by default within its Region; the copy shares the data of the original.
  @discardableResult
  public func copySnapshot(
    _ snapshot: SnapshotRecord, to identifier: String, in region: String? = nil,
    annotations: Annotations = Annotations()
  ) async throws(LifecycleError) -> SnapshotRecord {
    try await copySnapshot(snapshot, to: identifier, in: region, annotations: annotations, key: nil)
  }

  /// Copies a snapshot; with a `key`, the copy gets a backup of its own, which needs only that key.
  ///
  /// The data is also copied if the original has the same key name, because it may still need a former key of that
  /// name, or the key of a primary cluster or of a clone's source. The copy's `source` gets `key.annotations`.
  package func copySnapshot(
    _ snapshot: SnapshotRecord, to identifier: String, in region: String?, annotations: Annotations,
    key: (name: String, annotations: Annotations)?
  ) async throws(LifecycleError) -> SnapshotRecord {
    try await submit { [self] catalog in
      let original = try catalog.available(snapshot)
      try checkIsIntact(original)
      var copy = try catalog.newSnapshot(
        identifier, in: region ?? original.region, source: original.source, time: original.created)
      copy.primaryBackup = original.primaryBackup
      (copy.annotations, copy.original, copy.isEmpty) = (annotations, original.id, original.isEmpty)
      try copy.scrubDays()
      if let key {
        guard original.source.keyName != nil else {
          throw LifecycleError(
            .invalidCombination, .snapshot,
            "Snapshot \(original.identifier) is not encrypted, so its copy cannot have a key. Restore it with a key.")
        }
        (copy.source.keyName, copy.source.annotations) = (key.name, key.annotations)
        let location = backupLocation(ofCluster: copy.id)
        copy.primaryBackup = BackupReference(cluster: copy.id, location: location)
        // Like the expired backup of a deleted cluster, it is scrubbed while it is needed, and removed afterwards.
        catalog.retainedBackups.append(RetainedBackup(cluster: copy.id, location: location, expires: 0))
      }
      catalog.snapshots.append(copy)
      return copy
    }
  }

  /// Requests the deletion of a snapshot that is available or has failed.
  ///
  /// The snapshot is deleted in the background, once no pending restore or copy needs it.
  @discardableResult
  public func deleteSnapshot(_ snapshot: SnapshotRecord) async throws(LifecycleError) -> SnapshotRecord {
    try await submit { catalog in
      let index = try catalog.index(of: snapshot)
      if catalog.snapshots[index].status != .failed { _ = try catalog.available(snapshot) }
      catalog.snapshots[index].status = .deleting
      return catalog.snapshots[index]
    }
  }

  /// Adds the request for a snapshot of a cluster; blocks.
  func addSnapshot(
    _ identifier: String, of cluster: ClusterRecord, at commit: LatestCommit.Found, _ annotations: Annotations,
    to catalog: inout Catalog
  ) throws(LifecycleError) -> SnapshotRecord {
    let backupOwner = try ownerOfLatestBackup(of: cluster, in: catalog)
    var snapshot = try catalog.newSnapshot(identifier, in: cluster.region, source: cluster, time: commit.time)
    (snapshot.annotations, snapshot.isEmpty, snapshot.commit) = (annotations, backupOwner.hasNoData, commit.mark)
    try snapshot.scrubDays()
    snapshot.primaryBackup = backupOwner.id == cluster.id ? nil : backupOwner.backup
    snapshot.source.pendingPassword = backupOwner.pendingPassword
    catalog.snapshots.append(snapshot)
    return snapshot
  }

  /// Returns the cluster whose backup receives the latest commits of the database of `cluster`; blocks.
  ///
  /// That is the cluster itself, unless it is a secondary cluster. A secondary may lag, so its primary is returned.
  func ownerOfLatestBackup(of cluster: ClusterRecord, in catalog: Catalog) throws(LifecycleError) -> ClusterRecord {
    try cluster.checkHasNotFailed()
    try cluster.checkIsNotImporting()
    try cluster.checkIsCleaned()
    if let global = catalog.globalCluster(of: cluster), catalog.promotion(in: global) != nil {
      throw cluster.stateError("is a part of a global cluster that is changing its primary. Try again after that.")
    }
    guard !cluster.commands.contains(.detach) else {
      throw cluster.stateError("is leaving its global cluster. Wait until it is available.")
    }
    let backupOwner = catalog.primary(of: cluster) ?? cluster
    guard catalog.cluster(id: backupOwner.id) != nil else {
      throw cluster.stateError(
        "may lack the latest commits of its primary, which another service runs. Use \(backupOwner.identifier) in "
          + "\(backupOwner.region), or restore this cluster to a point in time.")
    }
    try backupOwner.checkHasNotFailed()
    guard backupOwner.isRecovering != true, !supervisor.layout.hasLostDirectory(backupOwner) else {
      throw backupOwner.stateError(
        "has lost its directory, and has not been recovered yet. Check its status and events.")
    }
    return backupOwner
  }
}

extension Catalog {
  /// Returns the snapshot with an identifier, in upper or lower case.
  public func snapshot(_ identifier: String, in region: String) throws(LifecycleError) -> SnapshotRecord {
    let identifier = identifier.lowercased()
    guard let snapshot = snapshots.first(where: { $0.identifier == identifier && $0.region == region }) else {
      throw LifecycleError(.notFound, .snapshot, "Snapshot \(identifier.prefix(256)) was not found in \(region).")
    }
    return snapshot
  }

  /// Returns the current record of a snapshot if it is available.
  func available(_ snapshot: SnapshotRecord) throws(LifecycleError) -> SnapshotRecord {
    let current = snapshots[try index(of: snapshot)]
    guard current.status == .available else {
      throw LifecycleError(
        .invalidState, .snapshot,
        "Snapshot \(current.identifier) has the status \(current.status.rawValue), but it must be available.")
    }
    return current
  }

  /// The current time in nanoseconds since 1970, cut to whole microseconds so that the API reports it without rounding.
  static var requestTime: UInt64 { SystemClock.wallClock / 1000 * 1000 }

  fileprivate func index(of snapshot: SnapshotRecord) throws(LifecycleError) -> Int {
    guard let index = snapshots.firstIndex(where: { $0.id == snapshot.id }) else {
      throw LifecycleError(.notFound, .snapshot, "Snapshot \(snapshot.identifier) has been deleted.")
    }
    return index
  }

  /// Returns the record of a snapshot that is not in the catalog yet.
  func newSnapshot(_ identifier: String, id: String? = nil, in region: String, source: ClusterRecord, time: UInt64)
    throws(LifecycleError) -> SnapshotRecord
  {
    let identifier = try Self.check(identifier: identifier, of: .snapshot)
    guard (try? snapshot(identifier, in: region)) == nil else {
      throw LifecycleError(
        .alreadyExists, .snapshot, "Snapshot \(identifier) already exists. Choose another identifier.")
    }
    let quota = 2000
    guard snapshots.count < quota else {
      throw LifecycleError(.quotaExceeded, .snapshot, "A service can have \(quota) snapshots. Delete one first.")
    }
    var source = source
    (source.instances, source.endpoints, source.backtracks, source.commands) = ([], [], [], [])
    source.placement = nil
    return SnapshotRecord(
      id: id ?? Self.newID(for: identifier), region: region, identifier: identifier, created: time, source: source)
  }
}
