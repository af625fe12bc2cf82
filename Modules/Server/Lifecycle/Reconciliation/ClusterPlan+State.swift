import Borealis
import BorealisClusterDirectory

// Derives the state that users see by comparing a cluster's target with its observation.
extension ClusterPlan {
  var state: ClusterState {
    let record = target.record
    var state = ClusterState(status: clusterStatus)
    state.isApplyingParameters = seen.status != nil && isApplying(.parameters)
    let writer = target.isSecondary ? nil : target.writer(in: seen.file)
    state.instances = record.instances.map { instance in
      let found = seen.instance(instance.id)
      return ClusterState.Instance(
        record: instance, status: status(of: instance, state),
        isWriter: seen.status == nil ? instance.id == writer : found?.isWriter == true,
        address: record.address(ofHost: instance.host), needsReboot: found?.pendingRestart != nil)
    }
    state.instances += (seen.status?.instances ?? []).filter { $0.isScaled == true }.compactMap(scaled)
    for endpoint in record.endpoints { state.endpoints[endpoint.id] = status(of: endpoint) }
    state.restorableTimes = restorableTimes
    state.dataBytes = seen.status?.dataBytes
    state.proxy = seen.file?.proxy == target.proxy && seen.modifying != .proxy ? seen.status?.proxy : nil
    return state
  }

  private var clusterStatus: ClusterState.Status {
    let record = target.record
    if record.deletion != nil { return .deleting }
    if record.failure != nil || record.placement?.isUnusable == true { return .failed }
    if needsRecovery || record.isRecovering == true {
      return isProcessFailing || seen.failing.contains(.directory) ? .failed : .starting
    }
    if record.isStopped { return seen.isAbsent ? .stopped : .stopping }
    if record.pendingOrigin != nil { return .creating }
    if record.commands.contains(.detach) { return .modifying }
    guard target.staysUp else { return .available }
    if isProcessFailing { return .failed }
    if target.isSecondary, record.phase != .created { return .creating }
    // A cluster is available while its first instance is being created, as in RDS.
    guard target.instances.contains(where: \.hasBeenAvailable) else { return .available }
    guard let status = seen.status else {
      return seen.network?.port == record.port || record.placement != nil ? .starting : .modifying
    }
    if status.instances.allSatisfy({ seen.failedInstances.contains($0.identifier) })
      || status.redundancy?.hasWriteQuorum == false
    {
      return .failed
    }
    for command in record.commands {
      switch command {
      case .failover: return .failingOver
      case .backtrack: return .backtracking
      case .patch, .upgrade: return .upgrading
      case .promote, .detach: return .modifying
      case .reboot: continue
      }
    }
    let hasOtherSettings: Bool = isApplying(.settings)
    let changes = [(record.pendingPassword != nil, ClusterStep.Subject.masterUser), (hasOtherSettings, .settings)]
    if changes.contains(where: { $0.0 && seen.failing.contains($0.1) }) { return .failed }
    // The cluster is not available until it knows its new DNS names, because its certificates must include them.
    let lacksName = !Set(target.network.dnsNames ?? []).isSubset(of: seen.network?.dnsNames ?? [])
    return needsRestart || lacksName || hasToLeaveDeployment || changes.contains(where: \.0) ? .modifying : .available
  }
  private func isApplying(_ subject: ClusterStep.Subject) -> Bool {
    seen.modifying == subject || settingChanges[subject] != nil
  }
  private var isProcessFailing: Bool {
    seen.isDown || target.record.phase != .created && seen.failing.contains(.masterUser)
  }

  private func status(of instance: InstanceRecord, _ cluster: ClusterState) -> ClusterState.Status {
    if instance.isDeleting { return .deleting }
    if [.deleting, .stopped, .stopping, .failed].contains(cluster.status) { return cluster.status }
    if seen.failing.contains(.instance(instance.id)) || seen.failedInstances.contains(instance.id) { return .failed }
    guard instance.hasBeenAvailable else { return .creating }
    if cluster.status == .upgrading { return .upgrading }
    if target.isPaused { return .available }
    guard let found = seen.instance(instance.id), !seen.isWaitingPrimary else { return .starting }
    if isModified(instance) || seen.modifying == .instance(instance.id) || needsRestart { return .modifying }
    if !found.acceptsClients || target.record.commands.contains(.reboot(instance: instance.id)) { return .rebooting }
    if writerWithWrongJobs == instance.id { return .rebooting }
    guard cluster.isApplyingParameters else { return .available }
    return seen.failing.contains(.parameters) ? .incompatibleParameters : .modifying
  }
  private func status(of endpoint: EndpointRecord) -> ClusterState.Status {
    if endpoint.isDeleting { return .deleting }
    guard target.shouldRun, !target.isPaused else { return .available }
    if isProcessFailing || seen.failing.contains(.endpoint(endpoint.id)) { return .failed }
    guard let status = seen.status else { return .creating }
    guard case .setEndpoint(_, _, let isNew)? = step(for: endpoint, status) else {
      return seen.modifying == .endpoint(endpoint.id) ? .modifying : .available
    }
    return isNew ? .creating : .modifying
  }
  /// Describes a reader that auto scaling has added.
  private func scaled(_ found: ClusterStatus.Instance) -> ClusterState.Instance? {
    let (record, writer) = (target.record, target.writer(in: seen.file))
    guard let host = target.network.host(of: found.identifier),
      let model = target.instances.first(where: { $0.id == writer || record.placement != nil })
    else { return nil }
    var instance = InstanceRecord(
      id: found.identifier, identifier: record.scaledIdentifier(ofHost: host), created: model.created,
      host: host, instanceClass: model.instanceClass, zone: found.zone)
    instance.promotionTier = found.tier
    return ClusterState.Instance(
      record: instance,
      status: found.acceptsClients ? .available : found.state == .leaving ? .deleting : .creating,
      isWriter: found.isWriter, isScaled: true, address: record.address(ofHost: host),
      needsReboot: found.pendingRestart != nil)
  }
  /// The restorable window, with its start rounded up to a second and its end rounded down to a millisecond.
  ///
  /// Some clients drop the fraction of a second from a time. Because the start is a whole second, that cannot move a
  /// time in the window to before the start.
  private var restorableTimes: ClosedRange<UInt64>? {
    // A cluster that has never had an instance has been empty since its creation.
    if target.record.hasNoData, !target.isSecondary, target.record.failure == nil, target.instances.isEmpty {
      return target.record.created...target.record.created
    }
    let backup = seen.status?.backup
    guard var earliest = backup?.earliest ?? seen.storedWindow?.lowerBound,
      let latest = backup?.latest ?? seen.storedWindow?.upperBound,
      let first = target.record.firstRestorableTime(latest: latest)
    else { return nil }
    if earliest <= target.record.placement?.outage?.upperBound ?? 0 { earliest = seen.startBeforeOutage ?? earliest }
    // The oldest restorable time keeps advancing as commits leave the retention period. The reported window is at least
    // ten minutes shorter than that period, so that its start is still restorable when a client requests it.
    let period = (Duration.days(target.record.backupRetentionDays) - .seconds(600)).nanoseconds
    let (second, millisecond): (UInt64, UInt64) = (1_000_000_000, 1_000_000)
    let start = (max(first, earliest, latest - min(latest, period)) + second - 1) / second * second
    return start <= latest ? start...latest / millisecond * millisecond : nil
  }
}
