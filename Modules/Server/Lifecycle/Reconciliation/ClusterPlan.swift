import Borealis
import BorealisClusterDirectory
import BorealisPostgreSQL

/// One action that brings a cluster closer to its target.
///
/// A step can be interrupted at any point and then repeated. Resources are named by their IDs.
enum ClusterStep: Equatable, Sendable {
  /// The part of a cluster that a step changes; failures and retry delays are tracked for each subject.
  enum Subject: Hashable, Sendable {
    case directory, start, stop, masterUser, parameters, settings, proxy, command, deployment, regions, source
    case instance(String)
    case endpoint(String)
    case snapshot(String)
  }
  case prepare, start, stop, kill
  /// Replaces a lost directory with the data of the backup or of the primary cluster.
  case recover
  /// Records that a recovered cluster runs and is backed up again.
  case confirmRecovery
  /// Deletes the cluster's directory, and removes the cluster from the catalog.
  case destroy
  case setUpDatabase, setPassword
  case set(Subject, [String: String])
  /// Removes a Region that is no longer a member from the volume's list of Regions.
  case forgetRegion(String)
  /// Tells the cluster what has changed in `network.json`, such as its DNS names and its storage limit.
  case setNames
  /// Gives a volume the service's format level; on several machines, the agents do that.
  case raiseFormatLevel(Int)
  /// Records the running engine version in the catalog, after a backtrack or a restore has undone a major upgrade.
  case recordVersion(String)
  case addInstance(InstanceRecord)
  case modifyInstance(InstanceRecord, needsReboot: Bool)
  case removeInstance(String)
  /// Records that an instance has become available for the first time.
  case confirmInstance(String)
  /// Removes the record of a deleted instance.
  case forgetInstance(String)
  case setEndpoint(String, ManagementRequest.EndpointRule, isNew: Bool)
  case removeEndpoint(String)
  case forgetEndpoint(String)
  case snapshot(String)
  /// Makes an imported cluster independent of its source.
  case finishImport
  /// Takes a blue/green deployment to its next phase.
  case advance(BlueGreenRecord)
  /// Ends the cluster's part in a blue/green deployment that no longer replicates or no longer exists.
  case leaveDeployment
  /// Restarts a writer whose scheduled jobs must begin or end, because its cluster has or has not become production.
  case switchJobs(writer: String)
  case perform(ClusterCommand)
  /// Fails a queued command, such as a reboot, because the cluster is not meant to run.
  case abandon(ClusterCommand)

  /// Whether the step applies values that a later request can change back before the step has ended.
  var isModification: Bool {
    switch self {
    case .set, .modifyInstance, .setEndpoint: true
    default: false
    }
  }
  var subject: Subject {
    switch self {
    case .prepare, .recover, .confirmRecovery, .destroy: .directory
    case .start: .start
    case .stop, .kill: .stop
    case .setUpDatabase, .setPassword: .masterUser
    case .set(let subject, _): subject
    case .forgetRegion: .regions
    case .finishImport: .source
    case .setNames, .raiseFormatLevel, .recordVersion: .settings
    case .addInstance(let instance), .modifyInstance(let instance, _): .instance(instance.id)
    case .removeInstance(let id), .confirmInstance(let id), .forgetInstance(let id): .instance(id)
    case .setEndpoint(let id, _, _), .removeEndpoint(let id), .forgetEndpoint(let id): .endpoint(id)
    case .snapshot(let id): .snapshot(id)
    case .switchJobs: .parameters
    case .perform, .abandon: .command
    case .advance, .leaveDeployment: .deployment
    }
  }
}

/// Decides what to do next for a cluster, without any I/O.
struct ClusterPlan {
  let target: ClusterTarget
  let seen: ClusterObservation
  var dependencies = ClusterDependencies()

  private var record: ClusterRecord { target.record }

  /// The steps that are possible now, the most urgent first; the plan is made again after each one.
  var steps: [ClusterStep] {
    var steps: [ClusterStep] = []
    if let command = record.commands.first, !isPossible(command) { steps.append(.abandon(command)) }
    switch seen.process {
    case .absent: return steps + stepsWithoutProcess
    case .changing: return steps + (needsProcess || record.placement?.activity == .stopping ? [] : [.stop])
    case .unresponsive: return steps + (target.staysUp && target.shouldRun && !isLeaving || isMaintained ? [] : [.kill])
    case .running(let status): return steps + self.steps(for: status)
    }
  }

  private func isPossible(_ command: ClusterCommand) -> Bool {
    if case .promote = command {
      // A pending promotion blocks the whole global cluster. On several machines it can always be abandoned, because
      // the catalog learns from the volumes whether it has happened.
      return target.staysUp && (record.placement == nil || !seen.isDown && !seen.isLost && record.phase == .created)
    }
    return target.shouldRun || command == .detach
  }
  /// Whether the cluster's next command removes it from its global cluster.
  private var isLeaving: Bool { record.commands.first == .detach }
  /// Whether the cluster has to run for a repair or a scrub of its volume.
  private var isMaintained: Bool { record.placement?.maintenance != nil && record.deletion == nil }
  var needsRecovery: Bool { seen.isLost && record.phase != .new && record.deletion == nil && record.failure == nil }

  /// Whether the cluster has to run, either for clients or replication (`staysUp`), or temporarily, for example for a
  /// snapshot or a repair.
  private var needsProcess: Bool {
    // A secondary cluster that is leaving its global cluster need not run if its first copy of the primary is
    // unfinished and the primary is down, because the copy could not finish.
    if isLeaving, record.phase != .created, dependencies.isPrimaryDown { return false }
    if target.staysUp || isMaintained { return true }
    guard record.failure == nil else { return false }
    if record.isRecovering == true, record.deletion == nil { return true }
    // A restored cluster has no backup until it has run once, so it must start before it can be the source of a
    // snapshot, a clone or a restore.
    let isRead = !dependencies.snapshots.isEmpty || dependencies.hasPendingCopies
    return isRead && record.phase != .created && record.origin != nil
  }

  private var stepsWithoutProcess: [ClusterStep] {
    var steps: [ClusterStep] = []
    // Agents repeat a failing start themselves, so on several machines only the catalog records it.
    if isLeaving, let placement = record.placement, record.cannotStart == true || placement.isUnusable {
      return [.perform(.detach)]
    }
    let isStartFailing = seen.failing.contains(.start) || seen.failing.contains(.directory)
    if needsRecovery {
      steps.append(.recover)
    } else if record.phase == .new {
      if needsProcess || record.pendingOrigin != nil, dependencies.isSourceReady { steps.append(.prepare) }
    } else if needsProcess && dependencies.isSourceReady || seen.wasKilled && !isStartFailing {
      // A killed cluster starts once even if it is not needed, to remove its stale mounts and archive its last commits.
      steps.append(.start)
    }
    // The following steps wait for the step chosen above, unless the subject `.start` or `.directory` is failing. A
    // cluster that cannot start can therefore still be deleted.
    let isSettled = steps.isEmpty || isStartFailing
    if isSettled, !(needsProcess && !isStartFailing) { steps += dependencies.snapshots.map(ClusterStep.snapshot) }
    if isSettled {
      steps += record.instances.filter(\.isDeleting).map { .forgetInstance($0.id) }
      steps += record.endpoints.filter(\.isDeleting).map { .forgetEndpoint($0.id) }
      if isLeaving, isStartFailing || !needsProcess { steps.append(.perform(.detach)) }
    }
    let isNeeded = !dependencies.snapshots.isEmpty || dependencies.hasPendingCopies || !record.commands.isEmpty
    if isSettled, record.deletion != nil, !isNeeded { steps.append(.destroy) }
    return steps
  }

  private func formerRegionSteps(_ status: ClusterStatus) -> [ClusterStep] {
    let gone = (status.regions ?? []).filter { $0.state == .silent && !target.regions.contains($0.name) }
    return gone.map { .forgetRegion($0.name) }
  }
  private func steps(for status: ClusterStatus) -> [ClusterStep] {
    // A primary must not wait for a secondary that was removed while one of the two was down.
    if seen.isWaitingPrimary, needsProcess, let step = formerRegionSteps(status).first { return [step] }
    guard record.phase == .created, !record.needsCleaning else {
      // A secondary cluster is ready only when it has copied the primary's database, including the user accounts.
      let isReady = status.instances.contains(where: \.acceptsClients) && seen.localRegion?.state != .copying
      return (isReady && record.failure == nil ? [.setUpDatabase] : []) + (needsProcess ? [] : [.stop])
    }
    let snapshots = dependencies.snapshots.map(ClusterStep.snapshot)
    let changes: [ClusterStep.Subject: [String: String]] = settingChanges
    // Behind gateways, a blue/green switch causes no restart, so the parameter that makes the standby read-only has to
    // change first.
    if needsProcess, record.placement != nil, hasToLeaveDeployment, let values = changes[.parameters],
      !seen.failing.contains(.parameters)
    {
      return [.set(.parameters, values)]
    }
    // After a blue/green switch, leaving the deployment makes the cluster writable. The switch also gives it the
    // production addresses, which take effect at a restart. It must leave before that restart, because clients of those
    // addresses expect to write.
    if needsProcess, hasToLeaveDeployment, !seen.failing.contains(.deployment) { return [.leaveDeployment] }
    // An obsolete process may lack what `needsRestart` compares, so it runs until a user stops it.
    if needsProcess, needsRestart, !status.obsoleteProcesses.isEmpty { return snapshots }
    guard needsProcess, !needsRestart else { return snapshots.isEmpty ? [.stop] : snapshots }
    var steps = record.isRecovering == true ? [ClusterStep.confirmRecovery] : []
    guard target.staysUp else { return steps + snapshots }
    // This precedes the end of a blue/green switch, so that the restart happens while the gateways hold back clients.
    if let writer = writerWithWrongJobs { steps.append(.switchJobs(writer: writer)) }
    steps += deploymentSteps
    if record.pendingPassword != nil { steps.append(.setPassword) }
    steps += snapshots
    if record.placement == nil, let level = target.formatLevel, status.formatLevel ?? level < level {
      steps.append(.raiseFormatLevel(level))
    }
    for subject: ClusterStep.Subject in [.parameters, .settings, .proxy] {
      if let values = changes[subject] { steps.append(.set(subject, values)) }
    }
    if hasOtherNames, record.placement == nil { steps.append(.setNames) }
    if record.placement != nil, seen.localRegion?.state == .writing { steps += formerRegionSteps(status) }
    if record.commands.isEmpty, target.deployment == nil, let known = record.majorVersion,
      let running = seen.engineVersion,
      !running.hasPrefix("\(known).")
    {
      steps.append(.recordVersion(running))
    }
    let (additions, removals) = instanceSteps(status)
    steps += additions + endpointSteps(status) + removals
    return steps + record.commands.prefix(1).filter(isPossible).map(ClusterStep.perform) + importSteps(status)
  }

  private var deploymentSteps: [ClusterStep] {
    guard !hasToLeaveDeployment else { return [.leaveDeployment] }
    guard let deployment = target.deployment else { return [] }
    let phases: [BlueGreenRecord.Phase] =
      deployment.blue == record.id ? [.publishing, .switching] : [.copying, .moving]
    return phases.contains(deployment.phase) ? [.advance(deployment)] : []
  }
  private func instanceSteps(_ status: ClusterStatus) -> (additions: [ClusterStep], removals: [ClusterStep]) {
    let wanted = target.instances
    let additions = wanted.compactMap { instance -> ClusterStep? in
      // In a service on several machines, `PlacementPlan` adds and removes the hosts.
      guard let found = seen.instance(instance.id) else {
        return record.placement == nil ? .addInstance(instance) : nil
      }
      guard !isModified(instance) else {
        // A new size causes a reboot, because a server reads its memory settings only when it starts. A change from one
        // serverless range to another is made without a reboot, so those settings stay until the next start.
        let size = target.size(of: instance)
        let isRange = [size, found.size].allSatisfy { (try? BuiltInScalers.capacity(named: $0)) is ServerlessScaler }
        return .modifyInstance(instance, needsReboot: size != found.size && !isRange)
      }
      return instance.hasBeenAvailable || !found.acceptsClients ? nil : .confirmInstance(instance.id)
    }
    let hasSuccessor = wanted.contains { seen.instance($0.id)?.acceptsClients == true }
    let unwanted = status.instances.filter { found in
      record.placement == nil && found.isScaled != true && !wanted.contains { $0.id == found.identifier }
    }
    // The writer, or the last instance, is removed only when an instance that will remain accepts clients.
    let removable = unwanted.filter { !$0.isWriter && status.instances.count > 1 || hasSuccessor }
    let gone = record.instances.filter { $0.isDeleting && seen.instance($0.id) == nil }
    return (
      additions, removable.reversed().map { .removeInstance($0.identifier) } + gone.map { .forgetInstance($0.id) }
    )
  }
  private func endpointSteps(_ status: ClusterStatus) -> [ClusterStep] {
    let unwanted = status.endpoints.filter { found in
      found.kind != nil && !record.endpoints.contains { $0.id == found.name && !$0.isDeleting }
    }
    return unwanted.map { .removeEndpoint($0.name) } + record.endpoints.compactMap { step(for: $0, status) }
  }

  // MARK: Differences from the target, which also determine the status that the API reports

  /// Whether the target differs in a setting that the process reads only when it starts.
  var needsRestart: Bool {
    guard let status = seen.status else { return false }
    return seen.network?.port != record.port || seen.network?.prefix != record.network && record.placement == nil
      || seen.network?.isClosed != target.network.isClosed
      || record.replication != nil && status.regions == nil
  }
  var hasToLeaveDeployment: Bool { seen.isInDeployment && target.deployment?.isReplicating != true }
  /// The writer, if it runs scheduled jobs although it should not, or the reverse.
  var writerWithWrongJobs: String? {
    seen.status?.instances.first { $0.isWriter && $0.pendingRestart?.contains(ScheduledJobs.parameter) == true }?
      .identifier
  }
  var hasOtherNames: Bool {
    let wanted = target.network
    return seen.network.map {
      $0.identifiers != wanted.identifiers || $0.dnsNames != wanted.dnsNames || $0.storageLimit != wanted.storageLimit
        || $0.proxyIdlePercent != wanted.proxyIdlePercent || $0.forwardsWrites != wanted.forwardsWrites
        || $0.clusterIdentifier != wanted.clusterIdentifier
    } ?? false
  }
  /// The JSON of the settings that differ from the target, in groups of which one can fail without blocking another.
  var settingChanges: [ClusterStep.Subject: [String: String]] {
    guard let file = seen.file, case let wanted = target.settingsApplied(to: file), wanted != file else { return [:] }
    let values: [String: String] = wanted.values
    return wanted.changedNames(from: file).reduce(into: [:]) { changes, name in
      let subject: ClusterStep.Subject =
        name.hasPrefix("parameters.") ? .parameters : name == "proxy" ? .proxy : .settings
      changes[subject, default: [:]][name] = values[name] ?? "null"
    }
  }
  func isModified(_ instance: InstanceRecord) -> Bool {
    seen.instance(instance.id).map { $0.size != target.size(of: instance) || $0.tier != instance.promotionTier }
      ?? false
  }
  func step(for endpoint: EndpointRecord, _ status: ClusterStatus) -> ClusterStep? {
    let found = status.endpoints.first { $0.name == endpoint.id }
    guard !endpoint.isDeleting else { return found == nil ? .forgetEndpoint(endpoint.id) : nil }
    // On several machines, the gateways implement custom endpoints, so the cluster need not know them.
    guard record.placement == nil else { return nil }
    let rule = target.rule(of: endpoint, among: status.instances.map(\.identifier))
    let current = ManagementRequest.EndpointRule(
      kind: found?.kind, staticMembers: found?.staticMembers?.sorted(),
      excludedMembers: found?.excludedMembers?.sorted())
    return current == rule ? nil : .setEndpoint(endpoint.id, rule, isNew: found == nil)
  }
}
