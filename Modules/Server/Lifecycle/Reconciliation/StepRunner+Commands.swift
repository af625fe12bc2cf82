import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

// The one-time operations. Each one first checks whether an earlier process has already carried it out.
extension StepRunner {
  func perform(_ command: ClusterCommand) throws {
    switch command {
    case .failover(let id):
      guard let instance = plan.seen.instance(id) else { return try finish(command, failure: "its target was deleted") }
      if instance.role != "writer" { try process.send(.failover(to: id)) }
    case .reboot(let id):
      guard plan.seen.instance(id) != nil else { break }
      try process.perform(ManagedOperation.reboot(instance: id))
      post("DB instance restarted", "availability", instance: id)
    case .backtrack(let id): return try finish(command, failure: try backtrack(id))
    case .patch: try process.perform(EngineOperation.patch())
    case .upgrade(let version): return try finish(command, failure: try upgrade(to: version))
    case .promote(let allowsDataLoss):
      if plan.seen.localRegion?.isPrimary != true {
        let region = record.region
        try process.send(.global(allowsDataLoss ? .failover(to: region, allowsLoss: true) : .switchover(to: region)))
      }
      post("The DB cluster has become the primary of its global cluster", "failover")
    case .detach: try detach()
    }
    try finish(command, failure: nil)
  }

  /// Removes a command from the catalog, together with recording its outcome.
  func finish(_ command: ClusterCommand, failure: String?) throws {
    try supervisor.change { catalog in
      catalog.update(cluster: record.id) { current in
        if let index = current.commands.firstIndex(of: command) { current.commands.remove(at: index) }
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
    post("The \(command.title) was not carried out: \(failure)", "failure")
  }

  /// Backtracks at most once, because a repetition would undo the commits since the first time.
  ///
  /// - Returns: The reason of a failure, or nil.
  private func backtrack(_ id: String) throws -> String? {
    guard let entry = record.backtracks.first(where: { $0.id == id }) else { return "its record is missing" }
    guard entry.status == .pending else {
      awaitChanges()
      let events = try ManagedEvents(process.perform(ManagedOperation.events(after: entry.created))).entries
      return events.contains { $0.name == "backtracked" }
        ? nil : "it was interrupted, and is not repeated. Check the data before you request it again"
    }
    try update { $0.update(backtrack: id, to: .applying) }
    do { try process.send(.backtrack(to: .time(entry.target))) } catch { return "\(error)" }
    return nil
  }

  /// Waits for the change that an earlier process of the service may have begun, and returns the status after it.
  @discardableResult
  private func awaitChanges() -> ClusterObservation {
    var seen = ClusterObservation(process: .changing)
    _ = waitUntil(seconds: 3600) {
      seen.process = process.observe()
      return seen.status?.underWay == nil || supervisor.isStopped
    }
    return seen
  }

  /// Upgrades PostgreSQL, and returns the reason of a failure, or nil.
  private func upgrade(to version: String) throws -> String? {
    let major = Int(version.prefix { $0 != "." }) ?? 0
    if awaitChanges().engineVersion?.hasPrefix("\(major).") != true {
      let name = "preupgrade-\(record.identifier)-to-\(major)-\(SystemClock.wallClock / 1_000_000_000)"
      var catalog = supervisor.store.current
      var upgrade = EngineUpgrade(directory, to: major) { _ in }
      upgrade.program = supervisor.options.program
      post("The upgrade to version \(version) is being rehearsed on a clone", "maintenance")
      do {
        var snapshot = try catalog.addSnapshot(name, of: record, annotations: Annotations())
        let report = try upgrade.run(snapshot: snapshot.id)
        (snapshot.status, snapshot.history) = (.available, plan.seen.status?.backup?.history)
        try supervisor.change { [snapshot] in $0.snapshots.append(snapshot) }
        post(
          "Database cluster major version has been upgraded. The downtime was \(report.milliseconds) ms", "maintenance")
      } catch { return "\(error)" }
    }
    // pg_upgrade does not keep the changes to the predefined roles.
    try process.perform(ManagedOperation.masterUser(name: record.masterUsername, password: nil, database: nil))
    try update { $0.engineVersion = version }
    return nil
  }

  private func detach() throws {
    if record.phase == .created, let regions = plan.seen.status?.regions {
      if regions.count > 1 { try process.send(.global(.detach(record.region))) }
      return post("The DB cluster was removed from its global cluster", "configuration change")
    }
    // The primary may know this Region although it cannot run or has not received the database.
    if let primary = supervisor.store.current.globalCluster(of: record)?.members.first {
      try? ClusterProcess(directory: supervisor.layout.directory(of: primary)).send(.global(.detach(record.region)))
    }
    guard record.phase != .created else { return }
    try removeDirectory()
    try update { $0.failure = "the cluster was removed from its global cluster before it had received the database" }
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
