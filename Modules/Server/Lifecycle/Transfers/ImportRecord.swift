import Borealis
import BorealisService

/// How a cluster gets its data from a backup that does not belong to the service.
///
/// The cluster begins as a clone, so that it serves at once. Its backup then copies the source's commit, as that of
/// every clone does, and after that the cluster is detached. No page and no restorable time needs the source then.
struct ImportRecord: Codable, Equatable, Sendable {
  let source: ForeignBackup
  let disablesSuperusers: Bool
  /// Whether the cluster and its backup no longer need the source.
  var isComplete: Bool = false
  /// What the check of the roles has changed or left out.
  var notes: [String] = []
}

/// The holds that an import may have in its source, which are listed until they have been released.
struct ImportHold: Codable, Equatable, Sendable {
  /// The resource ID of the imported cluster, which may have been deleted.
  let cluster: String
  let source: ForeignBackup
  /// The name in `cluster.json`, under which the cluster renews its hold when it has been detached.
  var volume: String?
  /// The time of the first failed attempt to release the holds.
  var failingSince: UInt64?

  func hasOwner(_ owner: String) -> Bool {
    owner.hasSuffix("/" + cluster) || volume.map { owner == "the window of \($0)" } == true
  }
}

extension ClusterRecord {
  /// The import, for as long as the cluster needs its source.
  var pendingImport: ImportRecord? { imported?.isComplete == false ? imported : nil }

  /// Throws while the cluster needs the source of its import, which a copy of it would need for good.
  func checkIsNotImporting() throws(LifecycleError) {
    guard pendingImport != nil else { return }
    throw stateError("is still being imported. Try again when it runs, and has copied its source.")
  }
}

extension Catalog {
  /// Returns whether nothing needs the source of an import any more.
  func mayRelease(_ hold: ImportHold) -> Bool {
    guard let record = cluster(id: hold.cluster) else {
      // The backup of a cluster that had failed is kept as the only copy of its commits, and inherits from the source.
      return !retainedBackups.contains {
        $0.cluster == hold.cluster && $0.expires == .max && $0.source?.pendingImport != nil
      }
    }
    if platform.plantedBug == .releaseSourceEarly, record.phase == .created { return true }
    return record.pendingImport == nil || record.failure != nil
  }

  mutating func update(holdOf cluster: String, _ change: (inout ImportHold) -> Void) {
    guard var holds = importHolds, let index = holds.firstIndex(where: { $0.cluster == cluster }) else { return }
    change(&holds[index])
    importHolds = holds
  }
}

extension ClusterPlan {
  /// The step that makes an imported cluster independent, unless its backup or its volume is copying at present.
  func importSteps(_ status: ClusterStatus) -> [ClusterStep] {
    guard target.record.pendingImport != nil, let backup = status.backup, backup.latest != nil,
      backup.copiedBytes == nil, backup.dependsOn == nil || target.record.formerHistories != nil
    else { return [] }
    return [.finishImport]
  }
}
