import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

// The reconciliation steps that differ in a service on several machines. They change the cluster's placement in the
// catalog, and the agents then start and stop the processes.
extension StepRunner {
  /// Carries out a step, or returns false if the caller must carry it out as in a service on one machine.
  func runOnMachines(_ step: ClusterStep, _ driver: FleetDriver, _ views: ClusterViews) throws -> Bool {
    switch step {
    case .prepare:
      try createVolume(
        from: record.startingPoint.map { try platform.commit(of: $0, for: self) },
        isCopied: record.startingPoint?.isCopied == true, driver)
      if let origin = record.startingPoint { postCreation(from: origin) }
      try update { current in
        current.phase = .prepared
        if target.deployment != nil { current.placement?.isInDeployment = true }
      }
    case .recover: try recoverVolume(driver)
    case .start: try startHosts(views)
    case .stop, .kill: try stopHosts(driver)
    default: return false
    }
    return true
  }

  /// Returns whether a key, a machine or the backup destination has a fault that keeps the volume from being created.
  ///
  /// A restore then waits for the end of the fault, instead of failing permanently.
  func isHinderedByFault() -> Bool {
    let source: ClusterRecord? = record.origin.flatMap { supervisor.store.current.owner(ofBackup: $0.cluster) }
    if supervisor.keyProblem(of: record) != nil || supervisor.keyProblem(of: source) != nil { return true }
    guard let driver = supervisor.driver, platform.plantedBug != .giveUpDuringFault else { return false }
    let view: FleetView = driver.view(of: supervisor.store.current)
    let healthy = view.machines.keys.compactMap(view.report(of:)).filter { $0.canWrite && $0.isOverloaded != true }
    return Set(healthy.map(\.machine.zone)).count < 3 || !supervisor.store.backup.isReachable()
  }

  /// Places a new volume, and restores the commit `found` to it unless that is nil.
  private func createVolume(from found: (any RestorableCommit)?, isCopied: Bool, _ driver: FleetDriver) throws {
    supervisor.views?.remove(record.id)
    try supervisor.change {
      try $0.placeVolume(
        of: record.id, replication: record.plugins?.replication ?? supervisor.options.replication, driver.view(of: $0))
    }
    let catalog = supervisor.store.current
    guard let found, let current = catalog.cluster(id: record.id), let placement = current.placement else { return }
    var file = ClusterTarget(current, in: catalog).newFile(replication: placement.replication)
    file.region = nil
    file.nodes = catalog.nodeAddresses(of: placement)
    file.bundle = driver.fleet.reports.bundle
    // The cluster's own directory cannot be used, because `ClusterViews` writes to it whenever the cluster is observed.
    let work: String =
      platform.plantedBug == .restoreIntoView ? directory : "\(supervisor.layout.path)/restores/\(record.id)"
    defer { Files.removeAll(work) }
    try found.createVolume(
      file, in: work, isCopied: isCopied, isRecovery: placement.isLost, formatLevel: catalog.activeFormatLevel)
    supervisor.views?.remove(record.id)
    try update { current in
      current.placement?.isNew = false
      current.placement?.isLost = false
    }
  }

  private func recoverVolume(_ driver: FleetDriver) throws {
    if try copyPrimaryAgain() { return }
    guard let (commit, time) = try platform.lastCommit(for: self) else {
      guard record.phase != .created else {
        throw ControlError("all copies are lost, and \(record.backupLocation) has no backup that can be restored")
      }
      return try update { current in
        current.phase = .new
        current.placement?.isLost = false
      }
    }
    if let archived = commit as? ArchivedCommit { try noteRecovery(from: archived.found) }
    try update { current in
      current.isRecovering = true
      current.replication?.sourceAddress = nil
    }
    try createVolume(from: commit, isCopied: true, driver)
    try update { $0.placement?.outage = time ... .max }
    post(
      "All copies of the cluster were lost, so it is restored from its backup, whose last commit is from "
        + "\(utc(time)). Any later commits are lost", "recovery")
    if let archived = commit as? ArchivedCommit { warnIfDamaged(archived.found) }
  }

  private func startHosts(_ views: ClusterViews) throws {
    try update { current in
      if current.placement?.activity == .stopped { current.placement?.begin() }
    }
    var hasWriter = false
    let began: ContinuousClock.Instant = platform.now
    _ = waitUntil(seconds: Int(ClusterStarts.timeout.components.seconds)) {
      // A start that is only slow gets more time than one that has reported an error.
      if platform.now - began >= .seconds(60), views.failure(of: record.id) != nil { return true }
      let (catalog, seen) = (supervisor.store.current, supervisor.observation(of: record.id))
      hasWriter = seen?.status?.instances.contains { $0.isWriter && $0.acceptsClients } == true
      // A secondary cluster has no writer, and its volume may know of that role before the catalog does.
      if seen?.status?.regions?.contains(where: { $0.isPrimary && !$0.isLocal }) == true { hasWriter = true }
      if seen?.isWaitingPrimary == true { hasWriter = true }
      guard let current = catalog.cluster(id: record.id), current.placement?.activity == .running else { return true }
      if current.placement?.isUnusable == true { return true }
      return hasWriter || supervisor.isStopped || target.shouldRun && !ClusterTarget(current, in: catalog).shouldRun
    }
    let placement: ClusterPlacement? = supervisor.store.current.cluster(id: record.id)?.placement
    guard hasWriter || placement?.activity == .running && placement?.isUnusable != true else { return }
    try update { $0.cannotStart = hasWriter ? nil : true }
    guard hasWriter else { throw ControlError(views.failure(of: record.id) ?? "it has no writer yet") }
    if target.staysUp, record.phase == .created { post("DB cluster started", "notification") }
  }

  private func stopHosts(_ driver: FleetDriver) throws {
    guard record.placement?.activity == .running else { return }
    // Archive the log, so that the status below has the final restorable time. If archiving fails, the commits are
    // still in the volume, and are archived at the next start.
    if plan.seen.status != nil {
      _ = try? platform.send(.archive, to: directory, within: 30)
    }
    let status = plan.seen.status == nil ? nil : ClusterObservation(process: process.observe()).status
    // If the hosts stop because the idle cluster pauses, first wait until the gateways know of the pause, because from
    // then on they make new clients wait. A client that has connected earlier makes `isUsed` true, in which case the
    // cluster does not pause.
    if target.isPaused, !waitUntil(seconds: 10, { driver.areOrdersInEffect }) { return }
    let isUsed = driver.fleet.reports.recent().contains { $0.report.used.contains(record.network) }
    try supervisor.change { catalog in
      guard var current = catalog.cluster(id: record.id), var placement = current.placement,
        placement.activity == .running, !target.isPaused || catalog.isPaused(current) && !isUsed
      else { return }
      placement.activity = .stopping
      placement.isDegraded = status.map { !FleetView.Copies($0).areComplete } ?? true || !placement.rebuilding.isEmpty
      if let first = status?.backup?.earliest, let last = status?.backup?.latest {
        placement.restorable = first...max(first, last)
      }
      current.placement = placement
      // A cluster that does not stop gracefully is normally started again at once, so that it archives its last
      // commits. `cannotStart` prevents that for a cluster that is being stopped because it is unresponsive.
      if case .unresponsive = plan.seen.process { current.cannotStart = true }
      _ = try catalog.store(current)
    }
    if record.isStopped { post("DB cluster stopped", "notification") }
  }
}
