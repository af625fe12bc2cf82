import Borealis
import BorealisClusterDirectory
import BorealisPostgreSQL
import BorealisService
import BorealisSystem

// Performs the queued commands of a cluster. The service can crash between performing a command and recording that, so
// a command that is unsafe to repeat first checks whether it has already taken effect.
extension StepRunner {
  func perform(_ command: ClusterCommand) throws {
    switch command {
    case .failover(let id):
      guard let instance = plan.seen.instance(id) else { return try finish(command, failure: "its target was deleted") }
      if !instance.isWriter { try process.send(.failover(to: id)) }
    case .reboot(let id):
      guard plan.seen.instance(id) != nil else { break }
      try process.perform(record.placement == nil ? ManagedOperation.reboot(instance: id) : .reboot(id))
      post("DB instance restarted", "availability", instance: id)
    case .backtrack(let id): return try finish(command, failure: try backtrack(id))
    case .patch: return try finish(command, failure: try patch())
    case .upgrade(let version): return try finish(command, failure: try upgrade(to: version))
    case .promote(let allowsDataLoss):
      if plan.seen.localRegion?.isPrimary != true || allowsDataLoss && plan.seen.isWaitingPrimary {
        if allowsDataLoss, supervisor.store.current.isFailoverOutdated(of: record, now: platform.wallClock) {
          return try finish(
            command, failure: "it is over two minutes old, or the primary has changed. Request it again")
        }
        let region = record.region
        try process.send(.global(allowsDataLoss ? .failover(to: region, allowsLoss: true) : .switchover(to: region)))
      }
      // On several machines, the order of the members follows what the hosts report.
      guard record.placement == nil || waitUntil(seconds: 30, { !supervisor.store.current.isSecondaryCluster(record) })
      else { throw ControlError("its hosts have not confirmed that it is the primary") }
      post("The DB cluster has become the primary of its global cluster", "failover")
    case .detach: try detach()
    }
    try finish(command, failure: nil)
  }

  /// Removes a command from the catalog and records its outcome, in one atomic change.
  func finish(_ command: ClusterCommand, failure: String?) throws {
    let running: String? = command == .patch && failure != nil ? observeVersion() ?? plan.seen.engineVersion : nil
    try supervisor.change { catalog in
      catalog.update(cluster: record.id) { current in
        if let index = current.commands.firstIndex(of: command) { current.commands.remove(at: index) }
        if case .upgrade = command { current.upgrade = nil }
        // The request has already recorded the new version, and could not be repeated if that stayed.
        if let running, current.majorVersion != nil { current.engineVersion = running }
        guard case .backtrack(let id) = command else { return }
        current.update(backtrack: id, to: failure == nil ? .completed : .failed)
      }
      guard failure == nil, let index = catalog.globalClusters.firstIndex(where: { $0.members.contains(record.id) })
      else { return }
      let others = catalog.globalClusters[index].members.filter { $0 != record.id }
      if case .promote = command { catalog.globalClusters[index].members = [record.id] + others }
      if command == .detach { catalog.globalClusters[index].members = others }
    }
    guard let failure else { return }
    let isUpgraded: Bool = command == .upgrade(to: supervisor.store.current.cluster(id: record.id)?.engineVersion ?? "")
    post("The \(command.title) was not \(isUpgraded ? "completed" : "carried out"): \(failure)", "failure")
  }

  /// Restarts the servers with their installed versions, and returns a failure if that is not the requested version.
  private func patch() throws -> String? {
    try process.perform(EngineOperation.patch())
    // The request was compared with the leader's installation, which can be newer than that of the writer's machine.
    guard record.majorVersion != nil, let requested = MinorVersion(record.engineVersion),
      let running = observeVersion().flatMap({ MinorVersion($0) }), running < requested
    else { return nil }
    return "the machine of the writer has only version \(running); install \(requested) there, and request it again"
  }
  private func observeVersion() -> String? { ClusterObservation(process: process.observe()).engineVersion }

  /// Backtracks at most once, because a repetition would undo the commits made since the first backtrack.
  ///
  /// - Returns: The reason of a failure, or nil.
  private func backtrack(_ id: String) throws -> String? {
    guard let entry = record.backtracks.first(where: { $0.id == id }) else { return "its record is missing" }
    // A status other than `pending` means that an earlier attempt was interrupted. The cluster's events show whether it
    // succeeded.
    guard entry.status == .pending else {
      awaitChanges()
      let events = try ManagedEvents(process.perform(ManagedOperation.events(after: entry.created))).entries
      return events.contains(where: \.isBacktrack)
        ? nil : "it was interrupted, and is not repeated. Check the data before you request it again"
    }
    try update { $0.update(backtrack: id, to: .applying) }
    do { try process.send(.backtrack(to: .time(entry.target))) } catch { return "\(error)" }
    return nil
  }

  /// Waits until the cluster has no operation in progress, such as one from before a restart of the service.
  @discardableResult
  func awaitChanges() -> ClusterObservation {
    var seen = ClusterObservation(process: .changing)
    _ = waitUntil(seconds: 3600) {
      seen.process = process.observe()
      return seen.status?.underWay == nil || supervisor.isStopped
    }
    return seen
  }

  private func detach() throws {
    let primary = supervisor.store.current.primary(of: record)
    let regions = record.phase == .created ? plan.seen.status?.regions : nil
    if let regions, regions.count > 1 {
      if let primary { try awaitCommits(of: primary) }
      try process.send(.global(.detach(record.region)))
    } else if let primary, supervisor.views == nil {
      // This cluster is not running, has not received the database yet, or no longer lists another Region, so it is not
      // asked to detach itself. The primary may still list this cluster's Region, and is asked instead. An error is
      // ignored, because the removal must also succeed if the primary is down or does not know the Region.
      try? ClusterProcess(directory: supervisor.layout.directory(of: primary.id)).send(.global(.detach(record.region)))
    }
    guard regions == nil else {
      return post("The DB cluster was removed from its global cluster", "configuration change")
    }
    // The cluster was not running or had not received the database, so it has not recorded its removal, and would
    // follow its former primary if it started. It is therefore marked as failed.
    if record.phase != .created { try removeDirectory() }
    let when = record.phase == .created ? "while it could not run" : "before it had received the database"
    try update { $0.failure = $0.failure ?? "the cluster was removed from its global cluster \(when)" }
  }
  /// Waits until this secondary cluster has all that its primary has committed so far, unless the primary is down.
  private func awaitCommits(of primary: ClusterRecord) throws {
    // On several machines, the primary may belong to another service, so the lag is taken from its last heartbeat.
    let isRemote: Bool = record.placement != nil
    let source: ClusterProcess =
      isRemote ? process : ClusterProcess(directory: supervisor.layout.directory(of: primary.id))
    let (began, age): (ContinuousClock.Instant, Double) = (.now, isRemote ? 4000 : 500)
    while !supervisor.isStopped, isRemote || process.exists, .now - began < .seconds(600) {
      // If the replication lag is shorter than the time since this wait began, all commits from before the wait have
      // arrived. The reported lag may have been measured up to `age` milliseconds ago.
      let waited = (ContinuousClock.now - began) / .milliseconds(1) - age
      let regions: [ClusterStatus.Region] = ClusterObservation(process: source.observe()).status?.regions ?? []
      if regions.contains(where: { $0.name == primary.region && $0.state != .silent }) {
        let own = regions.first { $0.name == record.region && $0.state == .following }
        if let lag = own?.lagMilliseconds, lag < waited { return }
      } else if primary.failure != nil || supervisor.observation(of: primary.id)?.isDown == true {
        return post("The primary cluster is down, so this cluster may lack its last commits", "failure")
      }
      ThreadSignal().wait(milliseconds: 100)
    }
    throw ControlError("the cluster has not received all commits of its primary; check the events of both clusters")
  }
}

extension ClusterCommand {
  fileprivate var title: String {
    switch self {
    case .failover: "failover"
    case .reboot: "reboot"
    case .backtrack: "backtrack"
    case .patch: "minor version upgrade"
    case .upgrade: "major version upgrade"
    case .promote: "promotion to the primary cluster"
    case .detach: "removal from the global cluster"
    }
  }
}

extension ClusterRecord {
  fileprivate mutating func update(backtrack id: String, to status: BacktrackRecord.Status) {
    if let index = backtracks.firstIndex(where: { $0.id == id }) { backtracks[index].status = status }
  }
}
