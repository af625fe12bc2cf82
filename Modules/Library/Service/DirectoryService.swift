import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisDatabaseServer
import BorealisEncryption
import BorealisMachines
import BorealisSystem

/// Runs the cluster of a directory with all its features, for `borealis up` and for Swift programs.
///
/// It locks the directory, starts a `Deployment`, starts the features, and serves the control socket.
package struct DirectoryService: Sendable {
  private let directory: String
  /// Prints progress and events; nil inside a Swift program, whose output and signal handlers must not be affected.
  private let terminal: TerminalReport?
  private let stopping = StopSignal(catchingSignals: false)
  private let identity: IdentityGuard
  private let earlyPromotion: EarlyPromotion = EarlyPromotion()
  /// The configuration of a Swift program, which supplies the parts that `cluster.json` cannot describe.
  var program: ProgramConfiguration?
  /// Whether every line of the servers' logs is printed, instead of only the failures.
  package var showsServerLog = false
  /// The file to which the load of the instances is appended each second, or nil if it is not recorded.
  package var tracePath: String?
  /// The shared storage that was requested, or nil for the one in `cluster.json`.
  package var storage: StorageAddress?
  /// The names of the settings that the command line or the Swift program specifies explicitly.
  ///
  /// The names `class` and `readers` stand for the instance class and the number of readers.
  package var givenSettings: Set<String> = []
  /// How long a SQLite statement must run to be logged as slow.
  package var slowQueryTime = Duration.seconds(1)
  /// True if this process relays the endpoints' connections, false if the kernel forwards them, and nil for automatic.
  package var isRelayed: Bool?
  /// Whether the caller may be the service to which the directory belongs.
  package var isUnattended: Bool = false
  /// The source of a standby cluster, which `borealis up` has resolved and checked.
  package var standby: StandbySetup = StandbySetup()

  /// Creates the service without starting it; in the foreground, it prints what happens and stops on a signal.
  package init(_ directory: String, isInForeground: Bool) {
    self.directory = directory
    identity = IdentityGuard(directory)
    terminal = isInForeground ? TerminalReport(directory) : nil
  }

  /// Starts the cluster, or returns nil if it was stopped before it ran.
  ///
  /// - Parameter describe: Returns the cluster's settings; it is called once the directory is locked, and may block.
  /// - Throws: A `ControlError` with the reason `.taken` if another process runs the cluster, or any other error that
  ///   prevents the start.
  package func start(_ describe: @escaping @Sendable () throws -> ClusterFile) async throws -> Deployment? {
    let (started, continuation) = AsyncStream.makeStream(of: (Deployment, ManagementService).self)
    let task = Task {
      defer { continuation.finish() }
      do { try await run(describe) { continuation.yield(($0, $1)) } } catch {
        await terminal?.finish()
        throw error
      }
      await terminal?.finish()
    }
    for await (var deployment, management) in started {
      deployment.owner = Deployment.Owner(directory: directory, management: management, task: task)
      (try? deployment.primary)?.ownerStop.current = { [stopping] in
        stopping.raise()
        _ = await task.result
      }
      return deployment
    }
    // The loop also ends if the caller is canceled. `task` is then still running, and must be told to stop.
    stopping.raise()
    try await task.value
    return nil
  }
  private typealias Listener = @Sendable (Deployment, ManagementService) -> Void

  /// Keeps the directory and its shared storage locked while the cluster runs.
  private func run(_ describe: @escaping @Sendable () throws -> ClusterFile, onRunning: Listener) async throws {
    terminal?.prepareProcess()
    try await onThread(throwing: { try identity.checkIsNotOfService(isUnattended: isUnattended) })
    try ClusterDirectory.prepare(directory)
    OpenFileLimit.raise()
    let lease = try await LeaseAcquisition.take(directory, unless: stopping)
    try await onThread(throwing: { try identity.check(.unattendedStart) })
    let shared = try await SharedDirectory.take(directory, requested: storage)
    // Until here, a signal may end the process at once, because nothing has to be stopped.
    if terminal != nil { stopping.catchSignals() }
    shared?.storage.onTaken { [stopping] in stopping.raise() }
    // A graceful stop clears the process ID in `up.pid`, so an ID that remains there marks the cluster as killed. If an
    // earlier process has left that mark, a failed start must not erase it.
    var keepsMark = true
    var failure: (any Error)?
    do {
      let file = try await onThread(throwing: { try checked(describe()) })
      do { keepsMark = try lease.mark() } catch { LineWriter.errors.add("warning: \(error)") }
      defer { earlyPromotion.finish(nil) }
      if let promoted = try await run(file, shared, onRunning: onRunning) {
        _ = try await run(promoted, shared, onRunning: onRunning)
      }
      keepsMark = false
    } catch { failure = error }
    if !keepsMark { lease.clear() }
    let takeover = shared?.takeover
    await shared?.end()
    if let error = takeover ?? identity.refusal ?? failure { throw error }
  }
  private func checked(_ file: ClusterFile) throws -> ClusterFile {
    try LeaseAcquisition.checkCopy(directory, file)
    try file.checkKey(in: directory)
    do { if file.key != nil { try file.keyring(in: directory)?.prepare() } } catch {
      throw ControlError("\(error). No data was changed")
    }
    return file
  }

  /// Starts the cluster, and serves it until it is told to stop.
  ///
  /// - Returns: The settings with which the cluster must start again, because it was promoted during its start.
  private func run(_ described: ClusterFile, _ shared: SharedDirectory?, onRunning: Listener) async throws
    -> ClusterFile?
  {
    let store = try await DefinitionStore.open(described, given: givenSettings, in: directory)
    let file = store.started
    let fleet = Guarded<StorageFleet?>(nil)
    var freeSpace = await onThread { shared?.watchFreeSpace() }
    if file.nodes != nil || file.backend != nil || file.program?.contains("storage") == true {
      freeSpace = { MountCapacity(of: fleet.withLock { $0 }) }
    }
    let audit = try AuditTrail(file, in: directory)
    let engine = try ServerEngine(
      file, in: directory, showsLog: showsServerLog, audit: audit, externalFreeSpace: freeSpace)
    try standby.configure(engine, file)
    let access = try engine.map { try AccessService($0, file, in: directory) }
    var configuration = try configuration(of: file, engine, audit)
    try PortCheck.check(file, in: directory)
    try await shared?.assignLocation(to: &configuration.storage)
    configuration.storage.onOpen = { opened in fleet.withLock { $0 = opened } }
    let recorder = try tracePath.map(LoadRecorder.init)
    let history = LoadHistoryFile(in: directory)
    if program == nil || Files.exists(history.path) { configuration.loadHistory = await history.load() }
    await ExistingBackups.warn(about: file, to: configuration.backup, in: directory)
    let fileWriter = ClusterFileWriter(file, directory: directory, shared: shared)
    if file.isBegun == true { try await fileWriter.make() }
    engine?.saveSuperuser(with: fileWriter)
    configuration.backup = await onThread { [backup = configuration.backup] in identity.protecting(backup, of: file) }
    // From now on, the control socket reports the progress of the start and accepts a request to stop.
    let start = ClusterStart()
    defer { start.finish() }
    let server = try ControlServer(starting: start, directory: directory) { [stopping] in
      stopping.raise()
    } onOperation: { [earlyPromotion] in
      try await earlyPromotion.perform($0)
    }
    defer { server.stop() }
    earlyPromotion.open(engine, fileWriter)
    terminal?.observe(start)
    let attempt = StartAttempt(start, stopping) { [configuration] () async throws(ClusterError) in
      try await Deployment.start(configuration, observedBy: start)
    }
    guard let deployment = try await finish(attempt) else {
      return stopping.isRaised ? nil : fileWriter.current
    }
    let cluster = try deployment.primary
    Task { await history.keep(cluster) }
    let recording = Task { [loads = cluster.loads] in await recorder?.record(loads) }
    defer { recording.cancel() }
    let definition = DefinitionService(store, cluster, deployment, fileWriter, engine)
    let security = SecurityService(definition, access, audit) { [stopping] in stopping.raise() }
    do {
      // This gives the folder with SQLite's logs a data key; a server engine does the same during its own start. No
      // file may be changed with a wrong key, so the call follows the opening of the volume, which verifies the user's
      // key.
      if engine == nil, file.key != nil { try file.keyring(in: directory)?.protect(file.secretFolder(in: directory)) }
      try await serve(definition, security, server, onRunning: onRunning)
    } catch {
      // Stop the cluster, so that the failure leaves no server running and no volume mounted.
      await cluster.stop()
      throw error
    }
    try security.checkIsNotRevoked()
    return nil
  }
  /// Returns the started cluster, or nil if it was stopped or promoted during its start.
  private func finish(_ attempt: StartAttempt) async throws -> Deployment? {
    let started: Deployment?
    do { started = try await attempt.run(exitsAfterwards: terminal != nil) } catch {
      guard await earlyPromotion.close() else { throw error }
      return nil
    }
    if started == nil { terminal?.startWasCanceled() }
    guard await earlyPromotion.close() else { return started }
    await started?.stop()
    return nil
  }
  private func configuration(of file: ClusterFile, _ engine: ServerEngine?, _ audit: AuditTrail) throws
    -> ClusterConfiguration
  {
    var configuration = try file.configuration(in: directory, engine: engine?.engine, over: program?.base)
    program?.putParts(into: &configuration, following: file)
    // The proxy is left out of the configuration, because `ProxyService` runs it and can reconfigure it at run time.
    configuration.proxy = nil
    configuration.deploymentParts = []
    try configuration.localCache.followService()
    if engine == nil, file.auditSQL == true {
      var audited = configuration.engine as? SQLiteEngine ?? SQLiteEngine()
      audited.auditor = SQLiteEngine.Auditor { audit.add(AuditRecord("sql", caller: "on \($0)", $1)) }
      configuration.engine = audited
    }
    if engine?.network?.service != nil, configuration.healthChecks == HealthChecks() {
      // The many hosts of a machine share its CPUs, so each checks its server less often, and allows a slower reply.
      // A host has one instance, which needs four misses for each failure, so a hung server is replaced after 8 s.
      configuration.healthChecks.intervalMilliseconds = 500
      configuration.healthChecks.timeoutMilliseconds = 2000
      configuration.healthChecks.failuresMax = 1
    }
    try configuration.validate()
    // A capacity range whose minimum is 0 ACU asks for pausing. A cluster that cannot pause still scales, so it only
    // gets a warning.
    let minimums: [Double?] = file.instances.map { try? BuiltInScalers.capacity(named: $0.size).bounds.lowerBound.acu }
    do { if minimums.contains(0) { try file.require(.pause) } } catch {
      LineWriter.errors.add("warning: \(error)")
    }
    if file.host != nil, ManagedNetwork.exists(in: directory) {
      DestinationMark.require { [directory] in SharedDestinations(ofHostIn: directory).marks }
    }
    file.addSpool(to: &configuration, in: directory)
    try file.hostOptions(in: directory)?.add(to: &configuration)
    try file.regionOptions(in: directory)?.add(to: &configuration)
    return configuration
  }

  /// Opens the endpoints, starts the features, and handles requests until the cluster is told to stop.
  private func serve(
    _ definition: DefinitionService, _ security: SecurityService, _ server: ControlServer, onRunning: Listener
  ) async throws {
    let cluster = definition.cluster
    let deployment = definition.deployment
    let fileWriter = definition.fileWriter
    let file = definition.store.started
    let listeners = try await openEndpoints(definition)
    fileWriter.keepFile(of: cluster)
    let usage = UsageRecorder(cluster, directory: directory)
    let counting = Task { await usage.run() }
    let proxy = ProxyService(definition, security.access, part: program?.base.proxy?.part)
    let aurora: AuroraService? = AuroraService(definition)
    let managed = ManagedHostService(definition, listeners) { aurora?.publishTopology(of: $0, in: $1) }
    let all: [(any ClusterFeature)?] = [
      listeners, AvailabilityRecorder(cluster, deployment, directory: directory), definition, security,
      EngineService(definition), BlueGreenWatch(definition), managed, aurora, DatabaseSampler(definition), proxy,
      StandbyService(definition: definition, early: earlyPromotion),
      SharedStorageWatch(definition),
      SettingsService(definition: definition, security: security, proxy: proxy, listeners: listeners),
    ]
    let features: [any ClusterFeature] = all.compactMap(\.self)
    var hooks = hooks(definition, usage, features)
    let activity = ActivitySampler(file, in: directory, slowQueryTime: slowQueryTime)
    let sampling = MetricSampler.start(cluster, deployment, activity, directory: directory, with: &hooks)
    for feature in features { await feature.start(with: &hooks) }
    let management = ManagementService(cluster, hooks)
    deployment.host?.use(management)
    server.serve(management)
    earlyPromotion.finish(management)
    let saving = Task { [events = cluster.events] in await fileWriter.save(cluster, after: events) }
    if let terminal {
      let status = if let host = deployment.host { await host.status() } else { await cluster.status() }
      await terminal.started(hooks.onStatus(status), file, definition.engine, nameServer: listeners?.nameServer)
    }
    let watch = Task {
      if await identity.waitForSuccessor(of: file, cluster.configuration.backup) { stopping.raise() }
    }
    onRunning(deployment, management)
    await stopping.wait()
    watch.cancel()
    server.beginStop()
    sampling.cancel()
    await deployment.host?.handOverBeforeStopping()
    // The error can be ignored, because `save` prints a warning about it.
    if fileWriter.shared?.storage.isTaken != true { try? await fileWriter.save(cluster) }
    for feature in features.reversed() { await feature.stop() }
    await cluster.stop()
    counting.cancel()
    await usage.saveOrWarn()
    await saving.value
    await fileWriter.shared?.storeOrWarn()
  }
  /// Opens the endpoints, and records their ports in `cluster.json`.
  ///
  /// It also clears `isBegun`, which marks a cluster whose first start has not finished.
  private func openEndpoints(_ definition: DefinitionService) async throws -> EndpointListeners? {
    let file = definition.store.started
    var listeners: EndpointListeners?
    if let engine = definition.engine {
      listeners = try await EndpointListeners(definition.deployment, engine, file, in: directory, isRelayed: isRelayed)
    }
    let ports = definition.engine?.network == nil ? await listeners?.ports ?? file.ports : file.ports
    // A new directory may have opened an existing volume on remote storage, which keeps its own policy.
    let policy = definition.cluster.configuration.storage.replication.name
    if policy != file.replication {
      LineWriter.errors.add("note: the volume was created with the replication policy \(policy), and keeps it")
    }
    do {
      try await definition.fileWriter.change { file in
        file.isBegun = nil
        file.ports = ports
        file.replication = policy
      }
    } catch {
      await listeners?.stop()
      throw error
    }
    return listeners
  }
  /// Returns the hooks that consult the features, and the operations that every cluster has.
  private func hooks(_ definition: DefinitionService, _ usage: UsageRecorder, _ features: [any ClusterFeature])
    -> ManagementService.Hooks
  {
    let host = definition.deployment.host
    let region = definition.deployment.region
    var hooks = ManagementService.Hooks()
    hooks.onChange = {
      try await definition.fileWriter.save(definition.cluster)
      for feature in features { try await feature.followChange() }
    }
    hooks.onSaveUsage = { try await usage.save() }
    hooks.onStop = { [stopping] in stopping.raise() }
    hooks.onStatus = { status in
      var status = status
      if let global = region?.status { status.describeRegions(global) }
      if let engine = definition.engine { status.describeConnections(engine) }
      for feature in features { status = await feature.described(status) }
      return status
    }
    hooks.forward = { request async throws(ManagementError) in
      for feature in features { try await feature.check(request) }
      if let reply = try await region?.forward(request) { return reply }
      return try await host?.forward(request)
    }
    hooks.forwardOperation = { operation async throws(ManagementError) in
      try await host?.forward(operation: operation)
    }
    hooks.operations[ScrubOperation.startName] = ScrubOperation.handler(starts: true)
    hooks.operations[ScrubOperation.progressName] = ScrubOperation.handler(starts: false)
    hooks.operations[CloneDetachment.operation.name] = CloneDetachment.handler
    if let host { MergedEvents.serve(host, with: &hooks) }
    BackupOperation.serve(with: &hooks)
    return hooks
  }
}

extension MountCapacity {
  /// Takes the space per copy of the volume from remote storage nodes, or assumes 1 TiB if none is reported.
  fileprivate init(of fleet: StorageFleet?) {
    let space = fleet?.remote?.diskSpace ?? (.tebibytes(1), .tebibytes(1))
    self.init(total: space.total, free: space.free)
  }
}
