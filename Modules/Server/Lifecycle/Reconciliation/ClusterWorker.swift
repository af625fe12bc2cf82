import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

/// Observes one cluster and performs its steps, one at a time, on a thread of its own.
final class ClusterWorker: Sendable {
  /// The consecutive failures of the steps for one part of the cluster (a `ClusterStep.Subject`).
  private struct Failures {
    /// The number of failures after which the status shows the problem and `StepRunner.giveUp` may abandon the step.
    static let limit = 4
    var count = 0
    var nextAttempt = platform.now
    var message = ""
  }
  private struct State {
    var seen: ClusterObservation?
    var seenAt = platform.now
    var failures: [ClusterStep.Subject: Failures] = [:]
    var failedSince: [String: ContinuousClock.Instant] = [:]
    /// The subject of the last modification, from before it begins until its result has been observed.
    var modifying: ClusterStep.Subject?
    var lastEvent: UInt64
    var network: String
    var hasReportedUnreadableFile: Bool = false
    var reportedProcesses: Set<ObsoleteProcess> = []
    /// Whether a machine has reported a change of the cluster's hosts.
    var isOutdated = false
    var window: (times: ClosedRange<UInt64>?, until: ContinuousClock.Instant)?
  }
  /// The RDS category of each cluster event that is copied to the service's event log even if it is informational.
  private static let categories: [EventType: String] = [
    .failoverCompleted: "failover", .paused: "serverless", .resumed: "serverless", .readersScaled: "notification",
    .failoverBegan: "failover", .parametersChanged: "configuration change", .backupRepaired: "backup",
    .indexesValid: "notification", .externalReplicationResumed: "notification", .readerMatches: "notification",
    .readerNotCompared: "notification",
  ]

  /// The cluster's network, which identifies it in the machines' reports.
  var network: String { state.withLock { $0.network } }
  private let id: String
  private let supervisor: Supervisor
  private let process: ClusterProcess
  private let state: Guarded<State>
  /// Held during an observation, so that an older observation never overwrites a newer one.
  private let observing = Serialized(())
  /// Held during a step, so that a key rotation does not change a directory in which the cluster starts.
  let stepping = Serialized(())
  private let signal = platform.makeSignal()

  init(_ record: ClusterRecord, _ supervisor: Supervisor) {
    (id, self.supervisor) = (record.id, supervisor)
    process = ClusterProcess(directory: supervisor.layout.directory(of: record.id))
    state = Guarded(State(lastEvent: supervisor.log.lastTime(of: record), network: record.network))
  }

  /// The latest observation, or nil before the first one.
  var observation: ClusterObservation? {
    state.withLock { state in
      var seen = state.seen
      seen?.failing = Set(state.failures.filter { $0.value.count >= Failures.limit }.keys)
      seen?.modifying = state.modifying
      if seen?.status != nil, platform.now - state.seenAt > .seconds(60) { seen?.process = .unresponsive }
      return seen
    }
  }
  /// Makes the worker look at the catalog.
  func wake() { signal.raise() }

  /// Makes the worker observe the cluster now.
  func refresh() {
    state.withLock { $0.isOutdated = true }
    wake()
  }

  /// Reconciles the cluster until it is deleted or the service stops.
  ///
  /// In a service on several machines, it also returns once the cluster is stopped or paused and has no pending work.
  func run() {
    var last: (target: ClusterTarget, dependencies: ClusterDependencies, until: ContinuousClock.Instant)?
    while !supervisor.isStopped, case let catalog = supervisor.store.current, let record = catalog.cluster(id: id) {
      state.withLock { $0.network = record.network }
      let target = ClusterTarget(record, in: catalog)
      let dependencies = ClusterDependencies(of: record, in: catalog, observation: supervisor.observation)
      if let last, last.target == target, last.dependencies == dependencies, platform.now < last.until,
        supervisor.views != nil || observation?.isAbsent != process.exists,
        !state.withLock({ exchange(&$0.isOutdated, with: false) })
      {
        if observation?.isAbsent == true, supervisor.retire(id) { return }
        _ = signal.wait(milliseconds: UInt64(max(1, min(2000, (last.until - platform.now) / .milliseconds(1)))))
        continue
      }
      observe(record)
      state.withLock { $0.modifying = nil }
      guard let seen = observation else { continue }
      let plan = ClusterPlan(target: target, seen: seen, dependencies: dependencies)
      last = performStep(of: plan) ? nil : (target, dependencies, platform.now + pause(after: plan))
    }
  }
  /// Returns the time until the next observation of a cluster for which no step is due.
  private func pause(after plan: ClusterPlan) -> Duration {
    let state = plan.state
    let statuses = [state.status] + state.instances.map(\.status)
    if !plan.steps.isEmpty || statuses.contains(where: \.isTransitional) { return .milliseconds(250) }
    // On several machines, a change of a host triggers `refresh`, so a cluster whose copies are all intact needs no
    // frequent polling.
    if supervisor.views != nil, plan.target.record.placement?.isDegraded == false { return .seconds(5) }
    return plan.seen.isAbsent || plan.seen.status?.isPaused == true ? .seconds(20) : .seconds(2)
  }

  /// Attempts the first step that is not waiting for a retry, and returns whether the plan has such a step.
  private func performStep(of plan: ClusterPlan) -> Bool {
    let steps = plan.steps
    let step = state.withLock { state in
      // Failures are forgotten once their step is no longer planned. The exception is a killed cluster that is started
      // only to remove its stale mounts and archive its last commits. Its plan gives up that start after repeated
      // failures, so forgetting those failures would make the attempts begin again.
      let isStartKept = plan.seen.wasKilled && !plan.target.staysUp
      state.failures = state.failures.filter { subject, _ in
        steps.contains { $0.subject == subject } || subject == .start && isStartKept
      }
      return steps.first { state.failures[$0.subject].map { $0.nextAttempt <= platform.now } ?? true }
    }
    guard let step else { return false }
    guard !step.isModification || beginModification(step, of: plan) else { return true }
    let (record, runner) = (plan.target.record, StepRunner(plan: plan, supervisor: supervisor))
    // Keep observing on another thread, so that the status stays current during a long step.
    let done = platform.makeSignal()
    let interval: UInt64 = supervisor.views == nil ? 1000 : 250
    platform.startThread("observer") { [self] in
      while !done.wait(milliseconds: step == .start ? interval : 1000) { observe(record) }
    }
    defer { done.raise() }
    do {
      try stepping.withLock { _ in try runner.run(step) }
      state.withLock { $0.failures[step.subject] = nil }
    } catch { note(error, of: step, runner) }
    return true
  }
  /// Makes the status show a modification, and returns whether the catalog still asks for it.
  ///
  /// If a user takes a change back, the target equals the last observation again. The order of these two actions
  /// ensures that the change is then either skipped, or reported as `modifying` until it has been undone.
  private func beginModification(_ step: ClusterStep, of plan: ClusterPlan) -> Bool {
    state.withLock { $0.modifying = step.subject }
    let catalog: Catalog = supervisor.store.current
    guard let record = catalog.cluster(id: id) else { return false }
    return ClusterPlan(target: ClusterTarget(record, in: catalog), seen: plan.seen, dependencies: plan.dependencies)
      .steps.contains(step)
  }
  private func note(_ error: any Error, of step: ClusterStep, _ runner: StepRunner) {
    guard !supervisor.isStopped else { return }
    let isExcused: Bool = step == .prepare && runner.isHinderedByFault()
    let (count, shouldReport) = state.withLock { state in
      var failures = state.failures[step.subject] ?? Failures()
      failures.count = isExcused ? 1 : failures.count + 1
      failures.nextAttempt = platform.now + .seconds(isExcused ? 5 : min(60, 1 << min(6, failures.count - 1)))
      let shouldReport = failures.message != "\(error)" && failures.count <= Failures.limit
      failures.message = "\(error)"
      state.failures[step.subject] = failures
      return (failures.count, shouldReport)
    }
    let reason = step.subject == .deployment ? StepRunner.explanation(of: error) : "\(error)"
    if shouldReport { runner.post("\(step.subject.title) has failed: \(reason)", "failure") }
    // If `giveUp` cannot change the catalog, the step stays planned, and `giveUp` is called again at its next failure.
    if count >= Failures.limit { try? runner.giveUp(step, error) }
  }

  // MARK: Observations

  private func observe(_ record: ClusterRecord) {
    observing.withLock { _ in
      let seen = supervisor.views?.observe(id) ?? observeDirectory(record)
      let failed = (seen.status?.instances ?? []).filter { $0.state == .failed }.map(\.identifier)
      if let status = seen.status { report(status.obsoleteProcesses, of: record) }
      state.withLock { [seen] state in
        state.failedSince = Dictionary(failed.map { ($0, state.failedSince[$0] ?? platform.now) }) { first, _ in first }
        (state.seen, state.seenAt) = (seen, platform.now)
        state.seen?.failedInstances.formUnion(state.failedSince.filter { platform.now - $0.value > .seconds(60) }.keys)
      }
      if seen.status != nil { importEvents(of: record) }
    }
  }
  /// Adds an event for each obsolete process, once.
  private func report(_ obsolete: [ObsoleteProcess], of record: ClusterRecord) {
    for process in obsolete where state.withLock({ $0.reportedProcesses.insert(process).inserted }) {
      supervisor.log.add("The cluster keeps running, but \(process)", "maintenance", of: record)
    }
  }
  private func observeDirectory(_ record: ClusterRecord) -> ClusterObservation {
    var seen = ClusterObservation(process: process.observe())
    do {
      seen.file = try ClusterFile.load(from: process.directory)
      state.withLock { $0.hasReportedUnreadableFile = false }
    } catch {
      // If the cluster is not running, the attempt to start it reports the error.
      if seen.status != nil, !state.withLock({ exchange(&$0.hasReportedUnreadableFile, with: true) }) {
        supervisor.log.add("Changes of settings and security groups cannot be applied: \(error)", "failure", of: record)
      }
    }
    seen.isLost = seen.isAbsent && supervisor.layout.hasLostDirectory(record)
    // If the addresses cannot be read, the plan restarts the cluster, which writes them again.
    seen.network = try? ManagedNetwork.load(from: process.directory)
    seen.isInDeployment = ManagedBlueGreen.isJoined(process.directory)
    seen.storedWindow = storedWindow(isNeeded: seen.isAbsent && record.phase == .created && !record.isInUse)
    return seen
  }
  private func storedWindow(isNeeded: Bool) -> ClosedRange<UInt64>? {
    if isNeeded, let known = state.withLock({ $0.window }), platform.now < known.until { return known.times }
    let keys: [String] = supervisor.store.current.allKeys
    let window = isNeeded ? try? BackupSource(process.directory, named: nil, keys: keys).summary().windows.last : nil
    let times = window.map { $0.from.time...max($0.from.time, $0.to.time) }
    state.withLock { $0.window = isNeeded ? (times, platform.now + .seconds(300)) : nil }
    return times
  }
  private func importEvents(of record: ClusterRecord) {
    let after = state.withLock { $0.lastEvent }
    guard let events = try? ManagedEvents(process.perform(ManagedOperation.events(after: after))) else { return }
    for entry in events.entries {
      state.withLock { $0.lastEvent = max($0.lastEvent, entry.time) }
      // The nodes start together with the host, and the leader itself reports the machines that do not respond.
      if entry.type == .waitingForStorageNodes { continue }
      let known: String? = entry.isBacktrack ? "backtrack" : entry.type.flatMap { Self.categories[$0] }
      guard let category = known ?? (entry.level == "info" ? nil : "failure") else { continue }
      supervisor.log.add(entry.text, category, of: record, time: entry.time)
    }
  }
}

extension ClusterRecord {
  fileprivate var isInUse: Bool { deletion != nil || !isStopped && instances.contains { !$0.isDeleting } }
}

extension ClusterStep.Subject {
  fileprivate var title: String {
    switch self {
    case .directory: "The creation, recovery or removal of the cluster's directory"
    case .proxy: "The change of the proxy"
    case .start: "The start of the cluster"
    case .stop: "The shutdown of the cluster"
    case .masterUser: "The setup of the master user"
    case .parameters: "The change of the parameters"
    case .settings: "The modification of the cluster"
    case .deployment: "A step of the blue/green deployment"
    case .regions: "The removal of a former member of the global cluster"
    case .source: "The completion of the import"
    case .command: "An operation"
    case .instance(let id): "The change of instance \(id)"
    case .endpoint(let id): "The change of endpoint \(id)"
    case .snapshot(let id): "The snapshot \(id)"
    }
  }
}
