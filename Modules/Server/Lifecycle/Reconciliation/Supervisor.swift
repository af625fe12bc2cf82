import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem
import Foundation

/// Runs the workers of the clusters in the catalog, and the maintenance of the backups.
///
/// In a service on several machines, a stopped or paused cluster without pending work is *dormant*, and has no worker.
final class Supervisor: Sendable {
  private struct State {
    var workers: [String: ClusterWorker] = [:]
    var threads = 0
    var isStopped = false
    var checks: (any Tunnel)?
  }
  let layout: ServiceDirectory
  let options: LifecycleService.Options
  let store: CatalogStore
  let log: EventLog
  let audit: AuditTrail
  /// The local directories that represent clusters on several machines, or nil in a service on one machine.
  ///
  /// Each has a cluster file, and a control socket that forwards requests to one of the cluster's hosts.
  let views: ClusterViews?
  var driver: FleetDriver? { store.fleet.map { FleetDriver(fleet: $0, supervisor: self) } }
  let backups = BackupMonitor()
  let expiryClock: ExpiryClock
  let keys = KeyRotation()
  let peers: PeerServices
  private let state = Guarded(State())
  private let maintenance = platform.makeSignal()

  /// Opens a service's directory and catalog, as the leader if it has several machines; blocks.
  convenience init(directory: String, _ options: LifecycleService.Options, expiredLease: String?) throws(LifecycleError)
  {
    do { try self.init(opening: directory, options, expiredLease) } catch {
      if expiredLease != nil { LeaderFailure(in: directory).record(error) }
      throw error
    }
  }
  private init(opening directory: String, _ options: LifecycleService.Options, _ expiredLease: String?)
    throws(LifecycleError)
  {
    let fleet: Fleet? = try Self.lead(directory, options, expiredLease)
    var isOpen = false
    defer { if !isOpen { fleet?.end() } }
    let layout: ServiceDirectory = try ServiceDirectory(directory, options)
    if fleet != nil { platform.requireMarks { [path = layout.path] in SharedDestinations(onMachine: path).marks } }
    let store: CatalogStore = try CatalogStore(layout, options, fleet)
    audit = try layout.openAudit(options, store)
    do { peers = try PeerServices(options.peers, beside: fleet?.reports) } catch {
      throw LifecycleError(.unavailable, nil, "\(error)")
    }
    isOpen = true
    (self.layout, self.options, self.store, log) = (layout, options, store, EventLog(in: layout.path))
    expiryClock = ExpiryClock(in: layout.path)
    views = fleet.map { ClusterViews($0, store) }
  }
  private static func lead(_ directory: String, _ options: LifecycleService.Options, _ expiredLease: String?)
    throws(LifecycleError) -> Fleet?
  {
    do {
      let path = URL(fileURLWithPath: directory).standardizedFileURL.path
      if let folder = options.machine { return try Fleet(directory: path, folder: folder, expiredLease: expiredLease) }
      guard let disk = try MachineDisk.load(from: path) else { return nil }
      throw ControlError("\(path) is the directory of one machine of a service; specify --machine \(disk.folder)")
    } catch { throw LifecycleError(.unavailable, nil, "\(error)") }
  }

  var isStopped: Bool { state.withLock { $0.isStopped } }

  /// Starts the workers, and blocks for a few seconds at most until each has observed its cluster.
  func start() {
    for warning in store.warnings { post(warning, "recovery") }
    postFormerDestinations()
    catalogChanged()
    if let driver { run { driver.run() } } else { serveChecks() }
    run { [self] in maintainCatalogBackup() }
    for region in peers.regions { run { [self] in peers.follow(region, for: self) } }
    let workers = state.withLock { Array($0.workers.values) }
    _ = waitUntil(seconds: 5) { workers.allSatisfy { $0.observation != nil } }
    if !options.keys.isEmpty { run { [self] in keys.run(for: self) } }
  }
  private func serveChecks() {
    do {
      let tunnel: any Tunnel = try ServiceCheck.serve(self)
      state.withLock { $0.checks = tunnel }
    } catch { post("`borealis check` cannot reach the service: \(error)", "failure") }
  }
  /// Starts to copy, verify and delete the backups of clusters in the background.
  func startBackupMaintenance() {
    run { [self] in maintainBackups() }
    run { [self] in backups.run(for: self) }
    run { [self] in UpgradeArtifacts(supervisor: self).removeAbandonedRehearsals() }
  }
  /// Ends the workers, stops the clusters too if `withClusters` is set, and unlocks the service's directory.
  ///
  /// The call waits only for a limited time for the workers' current steps, because an interrupted step can be repeated
  /// when the service next runs. In a service on one machine, the directory stays locked if a thread is still running
  /// after that time, so that a new service cannot start while that thread is still making changes. On several
  /// machines, the call first closes the connections through which such a thread would reach the machines.
  func stop(withClusters: Bool) {
    let workers = state.withLock { state in
      state.isStopped = true
      return state.workers.sortedValues
    }
    state.withLock { $0.checks.take() }?.stop()
    for worker in workers { worker.wake() }
    maintenance.raise()
    store.backupDue.raise()
    backups.stopping.raise()
    keys.due.raise()
    store.fleet?.end()
    let isIdle = waitUntil(seconds: withClusters ? 60 : store.fleet == nil ? 3 : 1) {
      state.withLock { $0.threads == 0 }
    }
    store.close()
    let processes =
      withClusters ? store.current.clusters.map { ClusterProcess(directory: layout.directory(of: $0.id)) } : []
    // The first pass requests each stop without waiting, so that the clusters stop in parallel. The second one waits.
    for seconds in [0, 600] { for process in processes where process.exists { _ = process.stop(seconds: seconds) } }
    if isIdle || store.fleet != nil { layout.unlock() }
  }

  /// Changes the catalog on behalf of a worker; blocks.
  func change(_ body: (inout Catalog) throws -> Void) throws {
    try store.change(body)
    catalogChanged()
  }
  /// Wakes the existing workers, and starts a worker for each cluster that has none and is not dormant.
  func catalogChanged() {
    views?.noteCatalog(hosts: log.hosts)
    let (known, new) = state.withLock { state in
      let known = state.workers.sortedValues
      let (catalog, dormant) = (store.current, store.current.dormantClusters)
      let records =
        state.isStopped ? [] : catalog.clusters.filter { state.workers[$0.id] == nil && !dormant.contains($0.id) }
      for record in records { state.workers[record.id] = ClusterWorker(record, self) }
      return (known, records.map { ($0.id, state.workers[$0.id]) })
    }
    for worker in known { worker.wake() }
    for (id, worker) in new {
      run { [self] in
        worker?.run()
        state.withLock { if $0.workers[id] === worker { $0.workers[id] = nil } }
      }
    }
    maintenance.raise()
    store.fleet?.changed.raise()
  }
  /// Unregisters the worker of a cluster if that cluster is dormant, and returns whether it did.
  func retire(_ id: String) -> Bool {
    state.withLock { state in
      guard store.current.dormantClusters.contains(id) else { return false }
      state.workers[id] = nil
      return true
    }
  }
  /// Runs `body` while the worker of a cluster performs no step; blocks.
  func betweenSteps<Value>(of id: String, _ body: () throws -> Value) rethrows -> Value {
    guard let worker = state.withLock({ $0.workers[id] }) else { return try body() }
    return try worker.stepping.withLock { _ in try body() }
  }
  func refresh(networks: Set<String>) {
    guard !networks.isEmpty else { return }
    for worker in state.withLock({ $0.workers.sortedValues }) where networks.contains(worker.network) {
      worker.refresh()
    }
  }
  private func run(_ body: @escaping @Sendable () -> Void) {
    state.withLock { $0.threads += 1 }
    platform.startThread("supervisor") { [self] in
      body()
      state.withLock { $0.threads -= 1 }
    }
  }

  func state(of record: ClusterRecord, in catalog: Catalog) -> ClusterState {
    let unobserved = views == nil ? ClusterObservation(process: .changing) : ClusterObservation(withoutProcess: record)
    var seen = state.withLock { $0.workers[record.id] }?.observation ?? unobserved
    seen.storedWindow = seen.storedWindow.flatMap { backups.intactPart(of: $0, of: record.id) }
    guard let placement = record.placement else {
      return ClusterPlan(target: ClusterTarget(record, in: catalog), seen: seen).state
    }
    let windows: [ClosedRange<UInt64>] = backups.windows(of: record.id)
    if placement.isUnusable { seen.storedWindow = windows.last }
    if let outage = placement.outage, outage.upperBound != .max {
      seen.startBeforeOutage = windows.first { $0.contains(outage.lowerBound) }?.lowerBound
    }
    var state: ClusterState = ClusterPlan(target: ClusterTarget(record, in: catalog), seen: seen).state
    // The catalog keeps the zone that was requested, and users see the one in which the instance runs.
    for (index, instance) in state.instances.enumerated() {
      let machine = placement.hosts.first { $0.instance == instance.record.id }.flatMap { catalog.machine($0.machine) }
      state.instances[index].record.zone = machine?.zone ?? instance.record.zone
    }
    return state
  }
  func observation(of id: String) -> ClusterObservation? {
    if let worker = state.withLock({ $0.workers[id] }) { return worker.observation }
    if let region = store.current.peer(owning: id) { return peers.observation(of: id, in: region) }
    return views == nil ? nil : store.current.cluster(id: id).map(ClusterObservation.init(withoutProcess:))
  }
  /// Returns what a running cluster last reported about its backup.
  func backupStatus(of id: String) -> BackupStatus? { state.withLock { $0.workers[id] }?.observation?.status?.backup }
  func backupCondition(of id: String) -> BackupCondition? {
    var condition: BackupCondition? = backups.condition(of: id, status: backupStatus(of: id))
    condition?.schedule = store.current.scrubSchedule(ofBackup: id)
    return condition
  }

  /// Records an event of the service itself in each Region that has a cluster.
  func post(_ message: String, _ category: String) {
    let regions = Set(store.current.clusters.map(\.region)).sorted()
    for region in regions.isEmpty ? [""] : regions {
      log.add(
        LifecycleEvent(
          time: platform.wallClock, region: region, sourceType: "db-cluster", source: "service", category: category,
          message: message))
    }
  }
  private func maintainCatalogBackup() {
    var (hasReported, hostsProblem) = (false, String?.none)
    repeat {
      if exchange(&hostsProblem, with: store.hosts?.update(store.current)) == nil, let hostsProblem {
        post("The names of the endpoints may lead to former addresses: \(hostsProblem)", "failure")
      }
      let problem = store.backup.maintain(store.current)
      if let problem, !hasReported {
        post("The catalog is not backed up, so its latest changes would be lost with the disk: \(problem)", "failure")
      } else if problem == nil, hasReported {
        post("The catalog is backed up again", "backup")
      }
      hasReported = problem != nil
      // Each copy encodes the whole catalog, so a large one is copied at most every few seconds.
      if store.fleet != nil { platform.sleep(milliseconds: 2 * UInt64(store.current.clusters.count)) }
      store.backupDue.wait(milliseconds: 2000)
    } while !isStopped
  }
  private func maintainBackups() {
    var reported: [String: String] = [:]
    while !isStopped {
      let failures = BackupMaintenance(supervisor: self).run()
      for (id, reason) in failures where reported[id] == nil && !isStopped {
        let snapshot = store.current.snapshots.first { $0.id == id }
        log.add(
          LifecycleEvent(
            time: platform.wallClock, region: snapshot?.region ?? "",
            sourceType: snapshot == nil ? "db-cluster" : "db-cluster-snapshot", source: snapshot?.identifier ?? id,
            category: "failure", message: "The backup could not be changed, which is tried again: \(reason)"))
      }
      reported = failures
      _ = maintenance.wait(milliseconds: failures.isEmpty ? 60_000 : 5000)
    }
  }
}
