import Borealis
import BorealisService

// The steps of an import, besides those of every restore.
extension StepRunner {
  /// Checks and converts the roles of an imported database; returns false if the cluster has failed because of them.
  func admit() throws -> Bool {
    guard let imported = record.imported, record.phase != .created, platform.plantedBug != .skipAdmission else {
      return true
    }
    let admission: Admission = try Admission(
      process.perform(Admission.operation(master: record.masterUsername, disables: imported.disablesSuperusers)))
    let new: [String] = admission.notes.filter { !imported.notes.contains($0) }
    if let refusal = admission.refusal {
      try update { $0.failure = refusal }
      post("The DB cluster was not imported, because \(refusal)", "failure")
    } else if !new.isEmpty {
      try update { $0.imported?.notes += new }
      for note in new { post(note, "notification") }
    }
    return admission.refusal == nil
  }

  /// Detaches the cluster once its backup has a copy of the source, and records when the detachment has ended.
  func finishImport() throws {
    // The backup of a cluster that was recovered during its import never gets that copy.
    let wasRecovered: Bool = record.formerHistories != nil
    // The status is not enough, because a writer that has just started reports no dependency yet.
    guard try wasRecovered || platform.isSelfContained(ClusterBackup(of: record, supervisor)) else {
      return platform.sleep(milliseconds: 500)
    }
    try supervisor.change { $0.update(holdOf: record.id) { $0.volume = record.databaseID } }
    guard try process.perform(CloneDetachment.operation)["inherits"] == "false" else {
      return platform.sleep(milliseconds: 500)
    }
    var first: UInt64? = record.firstAvailable
    if wasRecovered {
      try platform.awaitArchive(of: directory)
      first = ClusterObservation(process: process.observe()).status?.backup?.latest ?? platform.wallClock
    }
    try update { current in
      current.imported?.isComplete = true
      current.origin?.isCopied = true
      current.firstAvailable = first
    }
    post("The import is complete, and the DB cluster no longer needs its source", "creation")
  }
}

extension BackupMaintenance {
  /// Releases the holds of the imports that have ended, and returns the failures by the clusters' resource IDs.
  func releaseImportHolds() -> [String: String] {
    var failures: [String: String] = [:]
    let catalog: Catalog = supervisor.store.current
    for hold in catalog.importHolds ?? [] where catalog.mayRelease(hold) {
      do { try release(hold) } catch {
        failures[hold.cluster] = "the hold in \(hold.source.address) has not been released: \(error)"
      }
    }
    return failures
  }

  /// A source that has been unreachable for a week is given up, because its operator may have discarded it.
  private func release(_ hold: ImportHold) throws {
    do { try platform.release(hold) } catch {
      let since: UInt64 = hold.failingSince ?? platform.wallClock
      try supervisor.change { $0.update(holdOf: hold.cluster) { $0.failingSince = since } }
      guard platform.wallClock > since + Duration.days(7).nanoseconds else { throw error }
      supervisor.post(
        "The hold of cluster \(hold.cluster) stays in \(hold.source.address), which cannot be changed. If that backup "
          + "still exists, use `borealis backups release`", "backup")
    }
    try supervisor.change { catalog in
      catalog.importHolds?.removeAll { $0.cluster == hold.cluster }
      if catalog.importHolds == [] { catalog.importHolds = nil }
    }
  }
}
