import Borealis
import BorealisClusterDirectory
import BorealisService

extension StepRunner {
  /// Removes the parent's logins, replication and jobs from a branch, gives it its own password, and opens it.
  ///
  /// The catalog changes last, so an interruption repeats everything.
  func cleanBranch() throws {
    if platform.plantedBug != .skipCleaning { try process.perform(BranchCleaning.operation) }
    let password: String? = record.pendingPassword
    try process.perform(
      ManagedOperation.masterUser(
        name: record.masterUsername, password: password, database: record.origin == nil ? record.databaseName : nil))
    // Without this, a branch that loses its volume would be recovered with its parent's passwords.
    let (commit, time): (CommitMark, UInt64) = try platform.archiveLatestCommit(for: self)
    try supervisor.change { catalog in
      guard var current = catalog.cluster(id: record.id) else { return }
      (current.needsCleaning, current.phase, current.firstAvailable) = (false, .created, time)
      current.branch?.firstCommit = commit
      if current.pendingPassword == password { (current.pendingPassword, current.isRotationPending) = (nil, nil) }
      // On one machine, the cluster restarts anyway to open its endpoints.
      if let first = current.placement?.hosts.first, ClusterTarget(current, in: catalog).parameters != target.parameters
      {
        current.commands.append(.reboot(instance: first.instance))
      }
      _ = try catalog.store(current)
    }
    post("The branch has lost the passwords, the replication and the scheduled jobs of its parent", "creation")
  }
}

extension SystemPlatform {
  func archiveLatestCommit(for runner: StepRunner) throws -> (commit: CommitMark, time: UInt64) {
    guard let status = try send(.status, to: runner.directory, within: 10), status.hasCurrentVDL else {
      throw ControlError("the branch has lost its writer")
    }
    let found: ClusterBackup.Found = try ClusterBackup(of: runner.record, runner.supervisor)
      .resolve(marked: .first(orLSN: status.vdl))
    return (CommitMark(found), found.point.described.time)
  }
}
