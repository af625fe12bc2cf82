import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

// The reconciliation steps that rebuild a lost cluster directory from Ceph, from a primary cluster or from the backup.
extension StepRunner {
  func recover() throws {
    // The check throws only if an interrupted restore has left its files in the directory.
    let isUnfinished = (try? RestoreTarget.checkNoneIsUnfinished(in: directory)) == nil
    if record.storage != nil {
      try process.endOrphan()
      if try adoptSharedVolume() {
        return post("The cluster's directory was lost, and is recreated from Ceph", "recovery")
      }
    }
    // Unless they belong to an interrupted restore, existing storage nodes are never deleted, because they may have
    // commits that the backup lacks.
    guard isUnfinished || !supervisor.layout.hasVolume(record) else {
      throw ControlError(
        "\(ClusterFile.path(in: directory)) is missing, but the directory still has data; put that file back, or move "
          + "the directory away, so that the service restores the cluster from its backup")
    }
    try process.endOrphan()
    if !isUnfinished { try process.remove(directory) }
    if try copyPrimaryAgain() { return }
    if let found = try ClusterBackup(of: record, supervisor).lastCommit() { return try restore(found) }
    guard record.phase != .created else {
      throw ControlError(
        "\(directory) is lost, and \(record.backupLocation) has no backup that can be restored; make one of them "
          + "available again")
    }
    try update { ($0.phase, $0.isRecovering) = (.new, nil) }
  }

  /// Recreates the cluster directory from Ceph, and returns false if the cluster has no volume there.
  ///
  /// Ceph stores a copy of the directory's files, called the notes, together with the volume.
  func adoptSharedVolume() throws -> Bool {
    guard let address = try record.storage.map({ try StorageAddress($0) }) else { return false }
    let storage = try address.connect()
    guard try storage.metadata() != nil else { return false }
    guard try storage.readNotes() != nil else {
      // Only an interrupted restore leaves a volume without notes. No server has run on it, so it can be deleted.
      try removeSharedVolume()
      return false
    }
    try ClusterDirectory.prepare(directory)
    try SharedDirectory.take(directory, given: address)?.storage.release()
    return true
  }
  func removeSharedVolume() throws {
    guard let storage = try record.storage.map({ try StorageAddress($0).connect() }) else { return }
    try storage.hold()
    defer { storage.release() }
    try storage.remove()
  }

  /// Lets a lost secondary cluster begin again as a copy of its primary, or returns false if the backup is needed.
  func copyPrimaryAgain() throws -> Bool {
    let catalog: Catalog = supervisor.store.current
    guard let primary = catalog.primary(of: record) else {
      try checkNoSecondaryHasData(in: catalog)
      return false
    }
    if record.placement == nil { try process.remove(directory) }
    try update { current in
      (current.phase, current.isRecovering) = (.new, nil)
      current.replication?.sourceAddress = primary.writerAddress
      current.placement?.isLost = false
    }
    post("The cluster's directory was lost, so the cluster copies its primary again", "recovery")
    return true
  }
  /// Throws if a secondary cluster still has its data, because a failover to it usually loses less than a restore.
  private func checkNoSecondaryHasData(in catalog: Catalog) throws(ControlError) {
    let members = catalog.globalCluster(of: record)?.members.compactMap(catalog.member(id:)) ?? []
    guard let other = members.first(where: { $0.phase != .new && !supervisor.layout.hasLostDirectory($0) }) else {
      return
    }
    throw ControlError(
      "\(directory) is lost, and the secondary cluster \(other.identifier) of \(other.region) may have later commits "
        + "than the backup; call FailoverGlobalCluster with AllowDataLoss, or remove the secondary clusters from the "
        + "global cluster, so that the service restores this cluster from its backup")
  }

  private func restore(_ found: ClusterBackup.Found) throws {
    try noteRecovery(from: found)
    // `sourceAddress` names the primary that this cluster copied if it was once a secondary. It is cleared, because the
    // restored cluster must start as a primary.
    try update { current in
      current.isRecovering = true
      current.replication?.sourceAddress = nil
    }
    let catalog = supervisor.store.current
    guard let target = catalog.cluster(id: record.id).map({ ClusterTarget($0, in: catalog) }) else { return }
    let original = try found.source.definition()?.original
    var file = target.newFile(replication: original?.replication ?? supervisor.options.replication)
    file.instances = original?.instances ?? file.instances
    _ = try found.source.makeCluster(
      target.applied(to: file), in: directory, at: found.point, isCopied: true, isRecovery: true,
      formatLevel: catalog.activeFormatLevel)
    try Files.syncDirectory(of: directory)
    // The lost directory may have been moved away, or may be on a machine that returns.
    Predecessor(found.source, namedAs: nil).record(Succession(.replaced, byDirectory: directory))
    post(
      "The cluster's directory was lost, so the cluster is restored from its backup, whose last commit is from "
        + "\(utc(found.point.described.time)). Any later commits are lost", "recovery")
    warnIfDamaged(found)
  }
  /// Posts a failure event if the commit from which a cluster was recovered needs a damaged backup object.
  func warnIfDamaged(_ found: ClusterBackup.Found) {
    do { try blocking { try await found.source.history.refuseIfDamaged(found.point, found.source.places) } } catch {
      let state = (error as? BackupError)?.code == .damaged ? "is damaged" : "could not be checked (\(error))"
      post(
        "The backup from which the cluster is restored \(state), so some pages may be unreadable. Check the data, and "
          + "restore an earlier time or a snapshot if queries fail", "failure")
    }
  }

  /// Marks the recovery as complete once the cluster runs and is backed up again.
  func confirmRecovery() throws {
    try platform.awaitArchive(of: directory)
    let outage = record.placement?.outage.map { $0.lowerBound...max($0.lowerBound, platform.wallClock) }
    try update { current in
      current.isRecovering = nil
      current.placement?.outage = outage
    }
    post("The cluster has been recovered", "recovery")
  }
}
