import Borealis
import BorealisSystem

/// Runs a worker for each cluster in the catalog, and the maintenance of the backups.
final class Supervisor: Sendable {
  private struct State {
    var workers: [String: ClusterWorker] = [:]
    var threads = 0
    var isStopped = false
  }
  let layout: ServiceDirectory
  let options: LifecycleService.Options
  let store: CatalogStore
  let log: EventLog
  private let state = Guarded(State())
  private let maintenance = ThreadSignal()
  private let stopping = ThreadSignal()

  init(_ layout: ServiceDirectory, _ options: LifecycleService.Options, _ store: CatalogStore, _ log: EventLog) {
    (self.layout, self.options, self.store, self.log) = (layout, options, store, log)
  }

  var isStopped: Bool { state.withLock { $0.isStopped } }

  /// Starts the workers, and waits a few seconds at most until each has observed its cluster.
  func start() async {
    await onThread { [self] in for warning in store.warnings { post(warning, "recovery") } }
    catalogChanged()
    run { [self] in maintainBackups() }
    run { [self] in maintainCatalogBackup() }
    let workers = state.withLock { Array($0.workers.values) }
    _ = await onThread { waitUntil(seconds: 5) { workers.allSatisfy { $0.observation != nil } } }
  }
  /// Ends the workers and releases the directory; a long step is not waited for, because it can be repeated.
  func stop(withClusters: Bool) async {
    let workers = state.withLock { state in
      state.isStopped = true
      return Array(state.workers.values)
    }
    for worker in workers { worker.wake() }
    maintenance.raise()
    stopping.raise()
    await onThread { [self] in
      let isIdle = waitUntil(seconds: withClusters ? 60 : 3) { state.withLock { $0.threads == 0 } }
      store.close()
      let processes =
        withClusters ? store.current.clusters.map { ClusterProcess(directory: layout.directory(of: $0.id)) } : []
      // The first round only asks, so that the clusters stop at the same time.
      for seconds in [0, 600] { for process in processes where process.exists { _ = process.stop(seconds: seconds) } }
      if isIdle { layout.unlock() }
    }
  }

  /// Changes the catalog on behalf of a worker; blocks.
  func change(_ body: (inout Catalog) throws -> Void) throws {
    try store.change(body)
    catalogChanged()
  }
  /// Starts the workers of new clusters, and makes all others look at the catalog.
  func catalogChanged() {
    let (known, new) = state.withLock { state in
      let known = Array(state.workers.values)
      let records = state.isStopped ? [] : store.current.clusters.filter { state.workers[$0.id] == nil }
      for record in records { state.workers[record.id] = ClusterWorker(record, self) }
      return (known, records.map { ($0.id, state.workers[$0.id]) })
    }
    for worker in known { worker.wake() }
    for (id, worker) in new {
      run { [self] in
        worker?.run()
        state.withLock { $0.workers[id] = nil }
      }
    }
    maintenance.raise()
  }
  private func run(_ body: @escaping @Sendable () -> Void) {
    state.withLock { $0.threads += 1 }
    _ = WorkerThread { [self] in
      body()
      state.withLock { $0.threads -= 1 }
    }
  }

  func state(of record: ClusterRecord, in catalog: Catalog) -> ClusterState {
    let seen = observation(of: record.id) ?? ClusterObservation(process: .changing)
    return ClusterPlan(target: ClusterTarget(record, in: catalog), seen: seen).state
  }
  func observation(of id: String) -> ClusterObservation? { state.withLock { $0.workers[id] }?.observation }

  /// Records an event of the service itself in each Region that has a cluster.
  func post(_ message: String, _ category: String) {
    let regions = Set(store.current.clusters.map(\.region)).sorted()
    for region in regions.isEmpty ? [""] : regions {
      log.add(
        LifecycleEvent(
          time: SystemClock.wallClock, region: region, sourceType: "db-cluster", source: "service", category: category,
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
    } while !stopping.wait(milliseconds: 2000)
  }
  private func maintainBackups() {
    var reported: [String: String] = [:]
    while !isStopped {
      let failures = BackupMaintenance(supervisor: self).run()
      for (id, reason) in failures where reported[id] == nil && !isStopped {
        let snapshot = store.current.snapshots.first { $0.id == id }
        log.add(
          LifecycleEvent(
            time: SystemClock.wallClock, region: snapshot?.region ?? "",
            sourceType: snapshot == nil ? "db-cluster" : "db-cluster-snapshot", source: snapshot?.identifier ?? id,
            category: "failure", message: "The backup could not be changed, which is tried again: \(reason)"))
      }
      reported = failures
      _ = maintenance.wait(milliseconds: failures.isEmpty ? 60_000 : 5000)
    }
  }
}
