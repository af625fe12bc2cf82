import BorealisBackup
import BorealisCost
import BorealisInstanceHost
import BorealisStorageBackend
import BorealisCapacityScaler
import BorealisMetadataStore
public import BorealisClusterModel
public import BorealisComputeEngine
import BorealisCore
public import BorealisEndpointResolver
import BorealisReplicationPolicy
import BorealisStorageFleet
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

/// A running cluster, in which one writer and up to 15 readers share one volume behind stable endpoints.
///
///     let cluster = try await Cluster.inMemory("orders")
///     try await cluster.writer.execute("create table t (id integer primary key, v text)")
///     for try await row in cluster.reader.query("select count(*) from t") { print(row) }
///     await cluster.stop()
///
/// The cluster monitors its instances, promotes a reader when the writer fails, and restarts instances that have
/// stopped. The volume epoch fences the old writer, which can no longer commit. Changes to the cluster run one at a
/// time, and throw `ClusterError.stopped` after `stop()`. Statements do not pass through this actor: they go from a
/// connection to its instance and on to the storage nodes.
public actor Cluster {
  /// The cluster's name.
  public nonisolated let identifier: String
  /// The configuration with which the cluster was started; it does not reflect later changes.
  public nonisolated let configuration: ClusterConfiguration
  /// The cluster endpoint, which always routes to the current writer.
  public nonisolated let writer: ClusterEndpoint
  /// The reader endpoint, which routes to the readers, or to the writer if there is no reader.
  public nonisolated let reader: ClusterEndpoint
  /// The storage nodes.
  public nonisolated let fleet: StorageFleet
  nonisolated let directory: EndpointDirectory
  nonisolated let log: History<ClusterEvent>
  /// Receives progress reports until the cluster has started.
  nonisolated let beginning: ClusterStart
  nonisolated let servers = History<ServerLogEntry>()
  nonisolated let moments = History<LoadTrace.Moment>()
  nonisolated let activities = Activities()
  nonisolated let engine: any ComputeEngine
  /// Opens the volume and runs the engines.
  nonisolated let host: any InstanceHost
  nonisolated let archiving: ArchiverSettings
  nonisolated let proxy = Guarded<(any ProxyFrontend)?>(nil)
  /// Lets another component prepare for a backtrack, before the backtrack waits for earlier changes of the cluster.
  ///
  /// The closure that it returns runs just before the instances are stopped, and can throw to prevent the backtrack.
  package nonisolated let backtrackPreparation = Callback<@Sendable () async -> BacktrackStep>()
  /// Stops the service that runs the cluster in a directory, and waits until the directory is unlocked.
  package nonisolated let ownerStop = Callback<@Sendable () async -> Void>()
  /// Runs after the cluster has stopped, for example to release the hold of an in-memory clone.
  var atEnd: (@Sendable () async -> Void)?

  var members: [Member] = []
  /// Whether the volume is open for a writer that is running or starting.
  var hasVolume = false
  /// The number of the last *order* (`InstanceOrder`), a request to `host` to run an instance as writer or reader.
  var lastOrder: UInt64 = 0
  var lastEpoch: UInt64 = 0
  var monitor: Task<Void, Never>?
  var idleness = Idleness()
  nonisolated let checkAlarm = Alarm()
  nonisolated let measuringAlarm = Alarm()
  private var measuring: Task<Void, Never>?
  private var leasing: Task<Void, Never>?
  var meter = UsageMeter()
  var readerScaling: ReaderScalingState
  var storageTier: Storage.Tier
  lazy var maxReaderLag = configuration.maxReaderLag
  var isStopped = false
  private var ending: Task<Void, Never>?
  /// Whether another process has fenced the writer.
  ///
  /// Failover is then disabled, because the two processes would keep fencing each other.
  var isFenced = false
  /// Unresponsive former writers that may still be running.
  ///
  /// `ticks` counts the rounds of health checks since the writer was replaced. The former writer is terminated when the
  /// count exceeds `abandonedTicksMax`.
  var abandoned: [(run: InstanceRun, ticks: Int)] = []
  var failovers: [FailoverReport] = []
  /// The earliest time at which a failover is tried again after a failed attempt.
  var nextFailover = Instant.zero
  var nextNumber = 0
  /// The readers that are being started or attached to a new writer.
  var joins: [InstanceIdentifier: ReaderJoin] = [:]
  /// The number of the order that makes an instance the writer, while that order is in progress.
  var writerOrder: UInt64?
  /// The additional state of one host of a multi-host deployment or of a Region; nil for any other cluster.
  var hosts: OtherHosts?
  var nodeMonitor = NodeMonitor()
  let localCaches: LocalCaches
  private var isBusy = false
  private var queue: [CheckedContinuation<Void, Never>] = []

  private init(
    _ configuration: ClusterConfiguration, engine: any ComputeEngine, fleet: StorageFleet, _ beginning: ClusterStart
  ) {
    self.beginning = beginning
    log = beginning.log
    identifier = configuration.identifier
    self.configuration = configuration
    readerScaling = ReaderScalingState(settings: configuration.readerScaling)
    storageTier = configuration.storage.tier
    self.engine = engine
    self.fleet = fleet
    var options = configuration.storage.volume
    options.policy = configuration.storage.replication
    archiving = configuration.archiving(engine: engine.name)
    var access = fleet.access
    access.isOpeningCancelled = { beginning.isOpeningCancelled }
    let caches = LocalCaches(configuration, engine, hasRemoteNodes: access.hasRemoteNodes, log: beginning.log)
    localCaches = caches
    host = LocalInstanceHost(
      cluster: configuration.identifier, engine: engine, access: access, options: options, archiving: archiving,
      features: configuration.features(on: fleet), addLocalCache: { await caches.addCache(to: $0) },
      onNotice: Cluster.listener(beginning, servers, activities))
    directory = EndpointDirectory(configuration, dialect: SQLDialect(engine), log: beginning.log)
    writer = ClusterEndpoint(.cluster, directory)
    reader = ClusterEndpoint(.reader, directory)
    fleet.onEvent { [log] event in log.add(.storage(event)) }
  }
  // The instances keep running, because the program may still be using their endpoints.
  deinit {
    guard !isStopped else { return }
    let message =
      "the cluster was released without `stop()`, so it no longer fails over, and its threads and files stay open; "
      + "keep the `Cluster` until you call `stop()`, or use `Cluster.with`"
    Self.warn(.clusterNotStopped, message, of: identifier, in: log)
  }
  /// Reports a mistake of the program as an event, and on standard error in case the program reads no events.
  static func warn(_ type: EventType, _ message: String, of cluster: String, in log: History<ClusterEvent>) {
    log.add(EventNotice(type, message))
    // The line is written at once, because the process may be about to exit, but not if the write would block.
    var output = pollfd(fd: STDERR_FILENO, events: Int16(POLLOUT), revents: 0)
    guard poll(&output, 1, 0) == 1, output.revents == Int16(POLLOUT) else { return }
    let line = "warning: cluster '\(cluster)': \(message)\n"
    _ = write(STDERR_FILENO, line, line.utf8.count)
  }

  // MARK: Starting and stopping

  /// Starts the cluster that `configuration` describes, creating its volume or opening the existing one.
  ///
  /// The method returns when the writer and the readers accept connections. A reader whose engine cannot start does not
  /// fail the call: the cluster reports `.instanceFailed` and keeps retrying it.
  ///
  /// - Parameters:
  ///   - configuration: The cluster to start.
  ///   - engine: The engine to use if the configuration names none.
  /// - Throws: `.configuration` if the configuration is invalid, `.storage` or `.volume` if the storage cannot be
  ///   opened, `.engine` if the writer cannot start, and `.stopped` if the task is cancelled. Nothing keeps running
  ///   after an error.
  public static func start(
    _ configuration: ClusterConfiguration, defaultEngine engine: any ComputeEngine
  ) async throws(ClusterError) -> Cluster {
    try await start(configuration, defaultEngine: engine, observedBy: ClusterStart())
  }
  /// Starts the cluster and reports the progress to `start`, through which the caller can cancel it.
  ///
  /// - Throws: `.stopped` if the start was cancelled, and the errors of `start(_:defaultEngine:)`.
  public static func start(
    _ configuration: ClusterConfiguration, defaultEngine engine: any ComputeEngine, observedBy start: ClusterStart
  ) async throws(ClusterError) -> Cluster {
    try await self.start(configuration, defaultEngine: engine, observedBy: start, .openOrCreate)
  }
  /// Starts the cluster; if `mode` is nil, it starts without a writer, as one of several hosts.
  static func start(
    _ configuration: ClusterConfiguration, defaultEngine engine: any ComputeEngine, observedBy start: ClusterStart,
    _ mode: VolumeOpenMode?
  ) async throws(ClusterError) -> Cluster {
    let result: Result<Cluster, ClusterError> = await withTaskCancellationHandler {
      do throws(ClusterError) { return .success(try await launch(configuration, engine, start, mode)) } catch {
        return .failure(error)
      }
    } onCancel: {
      if let cluster = start.markGivenUp() { Task { await cluster.stop() } }
    }
    return try result.get()
  }
  private static func launch(
    _ configuration: ClusterConfiguration, _ engine: any ComputeEngine, _ start: ClusterStart, _ mode: VolumeOpenMode?
  ) async throws(ClusterError) -> Cluster {
    do throws(ClusterConfigurationError) { try configuration.validateAsCluster() } catch { throw .configuration(error) }
    guard configuration.regions.isEmpty else {
      throw .refused("the configuration has Regions: start it with `Deployment.start` from BorealisMachines")
    }
    try await configuration.checkLocalCache(of: configuration.engine ?? engine)
    if start.isGivenUp { throw .stopped }
    start.enter("opening the storage nodes")
    var storage = configuration.storage
    storage.owner = (configuration.identifier, (configuration.engine ?? engine).name, configuration.zones)
    storage.encryption = configuration.encryption
    let secrets = configuration.secretFolder(of: configuration.engine ?? engine)
    let opened: Result<StorageFleet, ClusterError> = await onThread { [storage] in
      do throws(StorageBackendError) { return .success(try storage.open(protecting: secrets)) } catch {
        return .failure(.storage(error))
      }
    }
    let fleet = try opened.get()
    for text in configuration.warnings {
      warn(.configurationWarning, text, of: configuration.identifier, in: start.log)
    }
    var configuration = configuration
    configuration.storage.replication = await onThread { [policy = storage.replication] in
      // If the read fails, opening the volume reads the metadata again, and refuses a policy that does not match.
      policy.resolved { (try? fleet.metadataStore.load())?.policy }
    }
    let cluster = Cluster(configuration, engine: configuration.engine ?? engine, fleet: fleet, start)
    do throws(ClusterError) {
      guard start.take(cluster) else { throw ClusterError.stopped }
      try await cluster.begin(mode)
      try await configuration.proxy?.start(cluster, mode != nil)
      // After `end`, a cancellation no longer stops the cluster, so the caller never receives one that is stopping.
      start.end()
      if start.isGivenUp { throw ClusterError.stopped }
    } catch {
      await cluster.stop()
      // A cancellation may have stopped the cluster before its proxy was listening.
      await cluster.proxy.withLock { $0.take() }?.stop()
      start.hasOpenedVolume = await cluster.lastEpoch != 0
      start.end()
      throw start.isGivenUp ? .stopped : error
    }
    return cluster
  }

  /// The interval at which freed heap memory is returned to the operating system, in nanoseconds.
  private static let heapTrimInterval: UInt64 = 60_000_000_000

  /// Starts the instances as a serialized change, so that `stop` waits for it.
  private func begin(_ mode: VolumeOpenMode?) async throws(ClusterError) {
    try await serialized("the start of the cluster") { () async throws(ClusterError) in
      reportUnopenedNodes()
      beginning.enter("opening the volume")
      if let mode { try await startInstances(mode) } else { enterAsReaders() }
      if isStopped { throw .stopped }
      await beginWatching()
    }
  }
  private func startInstances(_ mode: VolumeOpenMode) async throws(ClusterError) {
    let all = configuration.resolvedInstances
    nextNumber = all.count
    guard let first = all.first(where: { $0.role == .writer }) else { return }
    try await startWriter(first, mode)
    if isStopped { throw .stopped }
    // Add all readers before waiting for any, so that they start concurrently.
    var arrivals = all.filter { $0.role == .reader }.map { enter($0, isKept: true) }
    readerScaling.scaler = configuration.readerScaling?.scaler
    while arrivals.count < readerScaling.scaler?.bounds.lowerBound ?? 0 {
      arrivals.append(enterScaledReader(isKept: true))
    }
    for arrival in arrivals {
      if case .failure(let error) = await arrival.outcome() {
        guard case .engine = error else { throw error }
      }
    }
  }
  private func beginWatching() async {
    log.add(.clusterStarted)
    // A new connection resumes a paused cluster. An error can be ignored here, because a failed resume posts an event
    // and marks the writer as failed, which starts a failover.
    directory.whenWanted { [weak self] in Task { [self] in try? await self?.resume() } }
    await readMeters()
    (measuring, leasing) = (beginMeasuring(), followOwnership())
    let first = SystemClock.now.advanced(byMilliseconds: configuration.healthChecks.intervalMilliseconds)
    monitor = Task { [weak self, checkAlarm] in
      var (trimmedAt, next) = (SystemClock.now, first)
      while !Task.isCancelled {
        await checkAlarm.sleep(until: next)
        guard let self, let following = await self.checkAndSchedule() else { return }
        next = following
        guard SystemClock.now.nanoseconds(since: trimmedAt) >= Self.heapTrimInterval else { continue }
        trimmedAt = SystemClock.now
        await onThread { HeapMemory.giveBack() }
      }
    }
  }

  /// Opens or creates the volume, and starts the first writer.
  private func startWriter(_ described: InstanceConfiguration, _ mode: VolumeOpenMode) async throws(ClusterError) {
    var member = newMember(described, as: .writer)
    let epoch = try await openVolumeWithRetries(for: member.capacity, mode).epoch
    member.begin(try await makeWriter(member, at: epoch, from: nil), as: .writer)
    activities.end(member.identifier)
    members.append(member)
    publish(member.identifier)
    log.add(.instanceStarted(member.identifier, .writer))
  }
  /// Creates the cluster's record of an instance whose engine has not started yet.
  func newMember(_ described: InstanceConfiguration, as role: InstanceRole) -> Member {
    let now = SystemClock.wallClock
    return Member(
      identifier: described.identifier ?? InstanceIdentifier("\(configuration.instancePrefix)-\(nextNumber)"),
      role: role,
      zone: zone(named: described.zone), tier: described.tier, scaler: described.capacity,
      capacity: described.capacity.initial, lastSeen: now, caughtUpAt: now)
  }

  /// Stops the cluster gracefully, giving open transactions at most one second to finish.
  ///
  /// Acknowledged commits are already durable. The method can be called repeatedly, and every call returns once the
  /// cluster has stopped.
  public func stop() async {
    // Concurrent callers wait for the same task.
    if ending == nil { ending = Task { await end() } }
    await ending?.value
  }
  private func end() async {
    isStopped = true
    // The recovery of a failover is allowed to finish, so that the commits of the former writer reach the backup.
    beginning.isOpeningCancelled = lastEpoch == 0
    await proxy.withLock { $0.take() }?.stop()
    monitor?.cancel()
    measuring?.cancel()
    leasing?.cancel()
    directory.close()
    // Cancel the start of a writer and of readers, so that the change in progress ends sooner. A change that is waiting
    // for storage can still take up to 30 seconds to end.
    if let writerOrder { host.withdraw(order: writerOrder) }
    cancelJoins()
    // The start of the cluster may be waiting for a reader's `arrival`, the result of its first start. End that wait.
    for member in members { member.arrival?.finish(.failure(.stopped)) }
    if isBusy { await withCheckedContinuation { queue.append($0) } }
    isBusy = true
    defer {
      if queue.isEmpty { isBusy = false } else { queue.removeFirst().resume() }
    }
    for join in joins.values { await join.task.value }
    for member in members { member.arrival?.finish(.failure(.stopped)) }
    if measuring != nil {
      await readMeters()
      count(until: SystemClock.now)
    }
    await host.stop()
    members = []
    abandoned = []
    hasVolume = false
    let (fleet, secrets) = (fleet, configuration.secretFolder(of: engine))
    await onThread {
      fleet.stop()
      secrets?.folder.release()
    }
    await atEnd?()
    log.add(.clusterStopped)
    log.finish()
    servers.finish()
    moments.finish()
  }

  // MARK: Endpoints and events

  /// Returns the endpoint of one instance, regardless of its role.
  ///
  /// The name is not checked here. A statement on an unknown instance fails with `.unavailable`.
  public nonisolated func instance(_ instance: InstanceIdentifier) -> ClusterEndpoint {
    ClusterEndpoint(.instance(instance), directory, lone: directory.loneSettings(of: .instance(instance)))
  }
  /// The current instances, sorted by name.
  public nonisolated var instances: [InstanceIdentifier] { directory.allMembers.map(\.instance).sorted() }
  /// Returns the custom endpoint with the given name.
  ///
  /// - Throws: `.notFound` if there is no such endpoint.
  public nonisolated func endpoint(_ name: String) throws(ClusterError) -> ClusterEndpoint {
    guard let found = directory.customEndpoints.first(where: { $0.name == name }) else {
      let names = directory.customEndpoints.map(\.name).joined(separator: ", ")
      throw .notFound("custom endpoint '\(name)'; there are: \(names.isEmpty ? "none" : names)")
    }
    return ClusterEndpoint(.custom(found), directory, lone: directory.loneSettings(of: .custom(found)))
  }
  /// The instances whose scalers cannot be stored as text.
  package var instancesWithCustomScalers: [String] {
    members.filter { BuiltInScalers.storedText(of: $0.scaler) == nil }.map(\.identifier.name)
  }
  /// The current custom endpoints.
  public nonisolated var customEndpoints: [CustomEndpoint] { directory.customEndpoints }
  /// A new stream of all future events in order, which finishes when the cluster stops.
  ///
  /// A subscriber never slows the cluster down. If it falls 1,000 events behind, it loses the oldest events.
  public nonisolated var events: AsyncStream<ClusterEvent> { log.stream() }
  /// The last 1,000 events, oldest first.
  public nonisolated var recentEvents: [ClusterEvent] { log.recent }
  /// Descriptions of the change in progress and of the instances that are waiting, each with its age in seconds.
  public nonisolated var underWay: [String] { activities.list.map { "\($0.text) (\($0.seconds) s)" } }
  /// The descriptions in `underWay` without their durations.
  package nonisolated var activityTexts: [String] { activities.list.map(\.text) }
  /// A new stream of the log lines of server engines such as PostgreSQL, which starts with the last 1,000 lines.
  ///
  /// The stream finishes when the cluster stops. A subscriber that falls 1,000 lines behind loses the oldest.
  public nonisolated var serverLog: AsyncStream<ServerLogEntry> { servers.stream(withRecent: true) }
  /// The reports of the failovers since the cluster was started, oldest first.
  public var failoverReports: [FailoverReport] { failovers }

  /// Applies the retention and scrub periods, the storage tier and the replica lag limit of a changed configuration.
  ///
  /// The reader scaler is replaced only if `replacingScaler` is set, because replacing it resets the scaling state.
  package func update(from new: ClusterConfiguration, replacingScaler: Bool) {
    archiving.changeWindow(to: new.backup.window)
    archiving.scrubSchedule.withLock { $0 = ScrubSchedule(days: new.backup.scrubDays) }
    storageTier = new.storage.tier
    maxReaderLag = new.maxReaderLag
    guard replacingScaler else { return }
    readerScaling = ReaderScalingState(settings: new.readerScaling, scaler: new.readerScaling?.scaler)
  }
  /// The kind of deployment, which determines the features that are available.
  ///
  /// A cluster whose instances all run on this machine counts as `.machine`, even if its storage nodes do not. A Region
  /// is recognized by its commit gate, which enforces the RPO.
  var layout: Feature.Layout { configuration.storage.volume.gate != nil ? .regions : hosts != nil ? .hosts : .machine }

  // MARK: One change at a time

  /// Runs `body` after all earlier changes to the cluster, and before any later one.
  ///
  /// Meanwhile, health checks and statements continue, and readers can attach to the writer.
  ///
  /// - Parameters:
  ///   - what: A description of the change, shown in the status and when one change waits for another.
  ///   - waking: Whether the change counts as a use of the cluster, and resumes it first if it is paused.
  func serialized<T: Sendable>(
    _ what: String, waking: Bool = true, _ body: () async throws(ClusterError) -> T
  ) async throws(ClusterError) -> T {
    if isBusy {
      let late = Task { [activities, log] in
        guard (try? await Task.sleep(for: .seconds(1))) != nil, let change = activities.change else { return }
        log.add(.waiting(what, for: change))
      }
      await withCheckedContinuation { queue.append($0) }
      late.cancel()
    }
    isBusy = true
    precondition(activities.change == nil, "changes of the cluster run one at a time")
    activities.change = what
    endIdleness()
    defer {
      assertInvariants()
      activities.change = nil
      if queue.isEmpty { isBusy = false } else { queue.removeFirst().resume() }
    }
    if isStopped { throw .stopped }
    if waking {
      directory.noteWanted()
      if isPaused { try await wakeWriter() }
    }
    return try await body()
  }
  /// Checks the invariants that hold between two changes.
  ///
  /// They need not hold during a change: in a failover, the old and the new writer briefly both have the writer role.
  private func assertInvariants() {
    precondition(members.count { $0.role == .writer } <= 1, "a cluster has at most one writer")
    precondition(Set(members.map(\.identifier)).count == members.count, "the names of the instances are unique")
    precondition(members.allSatisfy { $0.state != .available || $0.run != nil }, "an available instance has an engine")
  }
  /// Whether a serialized change is in progress.
  var isChanging: Bool { isBusy }
  /// Whether a resume, another change or the stop is waiting for the current change.
  var hasWaitingChanges: Bool { !queue.isEmpty }

}
