import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisService
import BorealisSystem

/// Performs one cluster's reconciliation steps, and records the results in the catalog and as events; all calls block.
struct StepRunner {
  let plan: ClusterPlan
  let supervisor: Supervisor

  var target: ClusterTarget { plan.target }
  var record: ClusterRecord { target.record }
  var directory: String { supervisor.layout.directory(of: record.id) }
  var process: ClusterProcess { ClusterProcess(directory: directory, isRemote: supervisor.views != nil) }

  func run(_ step: ClusterStep) throws {
    if let driver = supervisor.driver, let views = supervisor.views, try runOnMachines(step, driver, views) { return }
    switch step {
    case .prepare: try prepare()
    case .recover: try recover()
    case .confirmRecovery: try confirmRecovery()
    case .start: try start()
    case .stop: if process.stop(seconds: 10), record.isStopped { post("DB cluster stopped", "notification") }
    case .kill: try process.kill()
    case .destroy: try destroy()
    case .setUpDatabase where record.needsCleaning: try cleanBranch()
    case .setUpDatabase, .setPassword: if try admit() { try setUpMasterUser() }
    case .finishImport: try finishImport()
    case .set(_, let values): try process.perform(ManagedOperation.set(values))
    case .forgetRegion(let name): try process.send(.global(.detach(name)))
    case .setNames:
      try target.network.save(in: directory)
      // A failure can be ignored, because the operation only makes the cluster read the saved file sooner.
      _ = try? process.perform(ManagedOperation.names)
    case .raiseFormatLevel(let level): try process.perform(SecurityOperation.raiseFormatLevel(to: level))
    case .recordVersion(let version): try update { $0.engineVersion = version }
    case .addInstance(let instance):
      try target.network.save(in: directory)
      try process.send(
        .addReader(
          name: instance.id, size: target.size(of: instance), tier: instance.promotionTier, zone: instance.zone))
    case .modifyInstance(let instance, let needsReboot):
      let reboot = ClusterCommand.reboot(instance: instance.id)
      if needsReboot { try update { if !$0.commands.contains(reboot) { $0.commands.append(reboot) } } }
      try process.send(.modifyInstance(instance.id, size: target.size(of: instance), tier: instance.promotionTier))
      post("Finished applying the modification of the DB instance", "configuration change", instance: instance.id)
    case .removeInstance(let id): try process.send(.removeInstance(id))
    case .confirmInstance(let id):
      try update {
        for i in $0.instances.indices where $0.instances[i].id == id { $0.instances[i].hasBeenAvailable = true }
      }
      post("DB instance created", "creation", instance: id)
    case .forgetInstance(let id):
      if let file = plan.seen.file { try process.remove("\(file.serverFolder(in: directory))/\(id)") }
      try update { $0.instances.removeAll { $0.id == id } }
      post("DB instance deleted", "deletion", instance: id)
    case .setEndpoint(let id, let rule, let isNew):
      if isNew { try target.network.save(in: directory) }
      try process.send(isNew ? .addEndpoint(id, rule, port: nil) : .modifyEndpoint(id, rule))
    case .removeEndpoint(let id): try process.send(.removeEndpoint(id))
    case .forgetEndpoint(let id): try update { $0.endpoints.removeAll { $0.id == id } }
    case .snapshot(let id): try takeSnapshot(id)
    case .advance(let deployment): try advance(deployment)
    case .leaveDeployment: try leaveDeployment()
    case .switchJobs(let writer): try perform(.reboot(instance: writer))
    case .perform(let command): try perform(command)
    case .abandon(let command): try finish(command, failure: "the cluster is not running")
    }
  }

  /// Records in the catalog that a step keeps failing, if it is a restore, start, snapshot, command or blue/green step.
  func giveUp(_ step: ClusterStep, _ error: any Error) throws {
    switch step {
    case .prepare where record.startingPoint != nil:
      try supervisor.change { catalog in
        // No server has run on the unfinished volume, whose storage nodes would otherwise stay open.
        catalog.discard(catalog.cluster(id: record.id)?.placement)
        catalog.update(cluster: record.id) { ($0.failure, $0.placement) = ("\(error)", nil) }
      }
    case .start: try update { $0.cannotStart = true }
    case .snapshot(let id):
      try supervisor.change { catalog in
        catalog.update(snapshot: id) { if $0.status == .creating { $0.status = .failed } }
        // Cancel any deletion of the cluster, because its data must not be deleted without a final snapshot.
        catalog.update(cluster: record.id) { $0.deletion = nil }
      }
      if record.deletion != nil { post("The DB cluster was not deleted, because its snapshot has failed", "failure") }
    case .perform(let command): try finish(command, failure: "\(error)")
    case .advance(let deployment): try abandon(deployment, error)
    default: break
    }
  }

  func update(_ change: (inout ClusterRecord) -> Void) throws {
    try supervisor.change { $0.update(cluster: record.id, change) }
  }
  func post(_ message: String, _ category: String, instance: String? = nil) {
    supervisor.log.add(message, category, of: record, instance: instance)
  }

  func postCreation(from origin: ClusterRecord.Origin) {
    post("DB cluster \(origin.isCopied || record.imported != nil ? "restored" : "cloned")", "creation")
  }

  // MARK: The directory and the process

  private func prepare() throws {
    if try ClusterFile.load(from: directory) == nil, try !adoptSharedVolume() {
      let file = target.newFile(replication: supervisor.options.replication)
      if let origin = record.startingPoint {
        let (source, point) = try resolve(origin)
        _ = try source.makeCluster(
          file, in: directory, at: point, isCopied: origin.isCopied,
          formatLevel: supervisor.store.current.activeFormatLevel, keepsSources: false)
        postCreation(from: origin)
      } else {
        try ClusterDirectory.prepare(directory)
        try file.save(in: directory)
      }
      try Files.syncDirectory(of: directory)
    }
    if let deployment = target.deployment { try steps(of: deployment).enrollGreen() }
    try update { $0.phase = .prepared }
  }
  func resolve(_ origin: ClusterRecord.Origin) throws -> (source: BackupSource, point: ArchivedPoint) {
    if let imported = record.imported { return try imported.source.open() }
    let reference = BackupReference(cluster: origin.cluster, location: origin.backupLocation)
    let backup = ClusterBackup(reference, keys: target.sourceKeys, supervisor)
    // An earlier attempt may have restored this cluster into a directory that was lost before the first start. The hold
    // that the attempt left in the source's backup then still marks the commit to restore. The hold keeps that commit
    // even if the origin is a snapshot that has since been deleted.
    if let held = try backup.point(heldBy: record.id) { return held }
    guard case .snapshot(let id) = origin.point else {
      return try origin.commit.map(backup.resolve(marked:)) ?? backup.resolve(origin.point)
    }
    let history = supervisor.store.current.snapshots.first { $0.id == id }?.history
    let source = try BackupSource(origin.backupLocation, named: history, keys: target.sourceKeys)
    return (source, try source.resolve(origin.point))
  }

  private func start() throws {
    guard let old = try ClusterFile.load(from: directory) else {
      throw ControlError("\(ClusterFile.path(in: directory)) is missing")
    }
    if plan.seen.wasKilled { post("The cluster's process has ended unexpectedly, and is started again", "recovery") }
    try process.whileAbsent {
      let file = target.applied(to: old)
      // Restored data contains the master user's password, which the service does not know. If the master user is also
      // the superuser, the cluster must not replace that password with a generated one.
      let isRestored = record.startingPoint != nil || record.isRecovering == true && record.phase == .created
      try supervisor.layout.installAuthority(
        for: file, in: directory, keepsPassword: isRestored && file.superuser == record.masterUsername)
      try target.network.save(in: directory)
      if file != old { try file.save(in: directory) }
    }
    // The wait for the process ends early if the service stops, or if the request to run the cluster is withdrawn.
    try process.start(program: supervisor.options.program) { [wasRequested = target.shouldRun] in
      let catalog = supervisor.store.current
      let isRequested = catalog.cluster(id: record.id).map { ClusterTarget($0, in: catalog).shouldRun } ?? false
      return !supervisor.isStopped && (isRequested || !wasRequested)
    }
    if record.cannotStart == true { try update { $0.cannotStart = nil } }
    if target.shouldRun, record.phase == .created { post("DB cluster started", "notification") }
  }

  private func setUpMasterUser() throws {
    let (isFirst, password) = (record.phase != .created, record.pendingPassword)
    if !target.isSecondary {
      let database = isFirst && record.origin == nil ? record.databaseName : nil
      try process.perform(
        ManagedOperation.masterUser(
          name: record.masterUsername, password: password, database: database))
    }
    // The new password is archived first, so that no restore to a later time lacks it. An error is ignored, because a
    // stalled backup must not make the cluster unavailable, and the cluster reports that problem itself.
    let isArchived: Bool = (try? platform.awaitArchive(of: directory)) != nil
    let asksWriter: Bool = isFirst && isArchived && record.placement != nil
    let status: ClusterStatus? = asksWriter ? ClusterObservation(process: process.observe()).status : nil
    let now: UInt64 = status?.backup?.latest ?? platform.wallClock
    try update { current in
      if isFirst { (current.phase, current.firstAvailable) = (.created, now) }
      // The password may have been changed again in the meantime.
      if current.pendingPassword == password { (current.pendingPassword, current.isRotationPending) = (nil, nil) }
    }
    if !isFirst { post("Reset master credentials", "configuration change") }
  }

  func removeDirectory() throws {
    supervisor.views?.remove(record.id)
    if Files.exists(directory) {
      // Delete `cluster.json` first, under the lock, so that no process can start on a partly deleted directory.
      try process.whileAbsent {
        if supervisor.views == nil, record.plugins?.backend != nil, let file = try ClusterFile.load(from: directory),
          let text = file.backend
        {
          let nodes = StorageFleet.topology(for: try PluginRegistry.policy(file.replication), spares: file.spares)
          try NamedBackend(text, in: directory).erase(nodes)
        }
        Files.removeAll(ClusterFile.path(in: directory))
      }
      try process.remove(directory)
    }
    try removeSharedVolume()
  }
  private func destroy() throws {
    try removeDirectory()
    // The backup's last commit is recorded so that the API can restore the deleted cluster. A failure to read the
    // backup must not prevent the deletion. `borealis restore` does not need the recorded commit.
    var last: UInt64?
    do {
      // The backup of an unfinished import needs the source, whose hold is released now.
      if record.firstAvailable != nil, record.pendingImport == nil {
        last = try platform.lastCommitTime(in: ClusterBackup(of: record, supervisor))
      }
    } catch {
      post("The backup cannot be read now, so only `borealis restore` will be able to restore it: \(error)", "backup")
    }
    var source = record
    source.instances = []
    source.pendingPassword = nil
    source.placement = nil
    try supervisor.change { catalog in
      catalog.discard(catalog.cluster(id: record.id)?.placement)
      catalog.clusters.removeAll { $0.id == record.id }
      catalog.retainedBackups.append(
        RetainedBackup(
          cluster: record.id, location: record.backupLocation, sourceLocation: record.origin?.backupLocation,
          expires: record.deletion?.backupExpires ?? 0, source: source, lastCommit: last,
          deleted: platform.wallClock))
    }
    post("DB cluster deleted", "deletion")
    guard record.deletion?.backupExpires == .max else { return }
    post(
      "The backup in \(record.backupLocation) is kept until you remove it, because the cluster had failed. "
        + "`borealis restore` can read it", "backup")
  }

  private func takeSnapshot(_ id: String) throws {
    guard let snapshot = supervisor.store.current.snapshots.first(where: { $0.id == id }) else { return }
    var history: String?
    if !snapshot.isEmpty {
      let backup: ClusterBackup = ClusterBackup(of: record, supervisor)
      let (source, point) = try snapshot.commit.map(backup.resolve(marked:)) ?? backup.resolve(.time(snapshot.created))
      // After the deletion, no volume is left from which the final snapshot could be repaired.
      if record.deletion != nil { try blocking { try await source.history.verifyObjects(of: point, source.places) } }
      try source.replaceSnapshot(id, at: point)
      history = source.history.identifier
    }
    try supervisor.change {
      $0.update(snapshot: id) { ($0.history, $0.status, $0.commit) = (history, .available, nil) }
    }
    supervisor.log.add("Manual cluster snapshot created", "backup", of: snapshot)
  }
}
