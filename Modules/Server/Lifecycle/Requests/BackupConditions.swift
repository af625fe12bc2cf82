import Borealis

// What the API, the console and the metrics show of damaged backups.
extension LifecycleService {
  /// The deleted clusters whose backups still exist, even if only for their snapshots or clones.
  package var clustersOfRetainedBackups: [ClusterRecord] { catalog.retainedBackups.compactMap(\.source) }

  /// Returns the condition of an existing or deleted cluster's backup, or nil if it is not known yet.
  package func backupCondition(of cluster: ClusterRecord) -> BackupCondition? {
    guard var condition = supervisor.backupCondition(of: cluster.id) else { return nil }
    if !condition.damage.isEmpty {
      condition.snapshotNames = Dictionary(catalog.snapshots.map { ($0.id, $0.identifier) }) { $1 }
    }
    return condition
  }
  /// Returns the restorable window of a deleted cluster, or nil if damage has left none.
  package func restorableTimes(of deleted: DeletedCluster) -> ClosedRange<UInt64>? {
    let times = deleted.restorableTimes
    return supervisor.backups.intactPart(of: times.earliest...times.latest, of: deleted.record.id)
  }
  /// Returns the status of a snapshot in the words of RDS.
  ///
  /// A damaged snapshot is not `failed`, because scripts delete such snapshots, and this one may yet be repaired.
  package func reportedStatus(of snapshot: SnapshotRecord) -> String {
    snapshot.status == .available && isDamaged(snapshot) ? "incompatible-restore" : snapshot.status.rawValue
  }
  func checkIsIntact(_ snapshot: SnapshotRecord) throws(LifecycleError) {
    if isDamaged(snapshot) { throw LifecycleError(.invalidState, .snapshot, snapshot.damageMessage + ".") }
  }
  private func isDamaged(_ snapshot: SnapshotRecord) -> Bool {
    supervisor.backupCondition(of: snapshot.backup.cluster)?.damage.contains { $0.snapshots.contains(snapshot.id) }
      == true
  }
}

extension SnapshotRecord {
  var damageMessage: String {
    "Snapshot \(identifier) cannot be restored, because backup objects that it needs are damaged or missing. If its "
      + "cluster is stopped or paused, start it, so that it repairs what it can. Otherwise, use another snapshot"
  }
}
