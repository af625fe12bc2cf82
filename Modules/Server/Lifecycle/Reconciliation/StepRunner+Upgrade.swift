import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

// Upgrades PostgreSQL to another major version. The writer's process carries the upgrade out, and continues if the
// service loses contact with it. The outcome is therefore taken from the cluster and its backup, and not from a reply.
extension StepRunner {
  /// Upgrades the cluster unless an interrupted attempt has done so, and returns the reason of a failure, or nil.
  func upgrade(to version: String) throws -> String? {
    if record.engineVersion != version {
      if let failure = try upgradeData(to: version) { return failure }
      let catalog: Catalog = supervisor.store.current
      var refusal: (any Error)?
      try update { cluster in
        cluster.engineVersion = version
        do { if let change = cluster.upgrade { try cluster.setGroups(of: change, in: catalog) } } catch {
          refusal = error
        }
      }
      if let refusal { post("The parameter groups of the new version were not applied: \(refusal)", "failure") }
    }
    // Setting up the master user includes changes to PostgreSQL's predefined roles. It is repeated here, because
    // pg_upgrade does not keep such changes.
    try process.perform(ManagedOperation.masterUser(name: record.masterUsername, password: nil, database: nil))
    return nil
  }

  private func upgradeData(to version: String) throws -> String? {
    let major: Int = Int(version.prefix { $0 != "." }) ?? 0
    func isUpgraded() throws -> Bool { try awaitWriter()?.engineVersion?.hasPrefix("\(major).") == true }
    let artifacts = UpgradeArtifacts(supervisor: supervisor)
    // After an error, `BackupMonitor` lists the snapshot, and the hold expires.
    defer { try? artifacts.settle(record) }
    var downtime: String = ""
    if try !isUpgraded() {
      post("The upgrade to version \(version) is being rehearsed on a clone", "maintenance")
      do {
        let id: String = try artifacts.newSnapshotID(for: record)
        var upgrade = EngineUpgrade(directory, to: major) { _ in }
        upgrade.program = supervisor.options.program
        upgrade.rehearsalDirectory = try artifacts.removeRehearsal(of: record.id)
        downtime = ". The downtime was \(try upgrade.run(snapshot: id).milliseconds) ms"
      } catch {
        guard try isUpgraded() else { return StepRunner.explanation(of: error) }
      }
    }
    post("Database cluster major version has been upgraded" + downtime, "maintenance")
    return nil
  }

  /// Returns the writer once it accepts clients and no operation is in progress, or nil if there is none for 2 minutes.
  private func awaitWriter() throws -> ClusterStatus.Instance? {
    var writer: ClusterStatus.Instance?
    _ = waitUntil(seconds: 120) {
      writer = awaitChanges().status?.instances.first { $0.isWriter && $0.acceptsClients }
      return writer != nil || supervisor.isStopped
    }
    // The command stays in the catalog, so that the next run of the service finds out how the upgrade has ended.
    guard !supervisor.isStopped else { throw ControlError("the service has stopped") }
    return writer
  }
}
