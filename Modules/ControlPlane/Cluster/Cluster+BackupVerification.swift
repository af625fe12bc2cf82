import BorealisBackup

extension Cluster {
  /// Reads the backup of the latest commit, and repairs it while the volume still has the data.
  ///
  /// Call it before taking a snapshot of data that are about to be overwritten.
  ///
  /// - Throws: `.damaged` if the latest commit cannot be restored even after a repair.
  package nonisolated func verifyLatestBackup() async throws(BackupError) {
    func verify() async throws(BackupError) {
      let end = try await archive()
      let history = BackupHistory(end.history, in: archiving.place)
      try await history.verifyObjects(of: history.resolve(.latest, head: end.head), archiving.places)
    }
    showProgress("verifying the backup of the latest commit")
    defer { showProgress(nil) }
    do { try await verify() } catch {
      guard error.code == .damaged else { throw error }
      try await repairBackup()
      try await verify()
    }
  }
}
