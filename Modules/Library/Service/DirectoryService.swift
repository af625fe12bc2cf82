import BorealisEncryption
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisMachines
import BorealisDatabaseServer
import BorealisRouter
import BorealisSystem
import Foundation

/// Puts a running service together from a directory: the cluster, its endpoints, its desk, and the doors to that.
package struct DirectoryService: Sendable {
  private let directory: String
  private let showsServerLog: Bool
  /// The file to which the load is appended; nil: it is not recorded.
  package var tracePath: String?
  /// The shared storage that was asked for; nil: as the directory says.
  package var storage: StorageAddress?
  /// The settings of `cluster.json` that the command line specifies, with `class` and `readers` for the instances.
  package var givenSettings: Set<String> = []
  /// The duration from which a statement of SQLite is logged.
  package var slowQueryTime = Duration.seconds(1)
  #if Router
    /// What leads clients to the instances of a server engine.
    package var forwarding = Forwarding.automatic
  #endif

  /// Describes the service; `showsServerLog` prints every line of the servers' logs, not only what failed.
  package init(_ directory: String, showsServerLog: Bool = false) {
    self.directory = directory
    self.showsServerLog = showsServerLog
  }

  /// Runs the cluster until a signal or a request stops it, and tells the terminal what happens.
  ///
  /// - Parameter describe: gives the cluster that is to run; called once nobody else can run one in the directory.
  /// - Throws: `ControlError` with reason `.taken` where another process runs it; what keeps it from starting.
  package func run(_ describe: () throws -> ClusterFile) async throws {
    // Servers of another user have to get through the directories that are made; what is secret is closed by itself.
    if geteuid() == 0 { umask(0o022) }
    // Before anything is read there.
    try ClusterDirectory.prepare(directory)
    OpenFileLimit.raise()
    MemoryScore.protect()
    ResourceGroup.acceptDelegation()
    let lease = try await UpLease.take(directory)
    // Before signals are caught: nothing is lost where Ctrl-C ends this wait at once.
    let shared = try await SharedDirectory.take(directory, telling: storage)
    do { try await run(describe, lease, shared) } catch {
      await shared?.end()
      throw error
    }
    await shared?.end()
  }

  /// Runs the cluster that this process has become the one to run.
  private func run(_ describe: () throws -> ClusterFile, _ lease: ClusterLease, _ shared: SharedDirectory?) async throws
  {
    let stopping = StopSignal()
    shared?.storage.onTaken { stopping.raise() }
    let file = try describe()
    try UpLease.checkCopy(directory, file)
    try file.checkKey(in: directory)
    do { if file.key != nil { try file.keyring()?.prepare() } } catch {
      throw ControlError("\(error). No data was changed")
    }
    var wasMeantToRun = false
    do throws(ControlError) { wasMeantToRun = try lease.mark() } catch { LineWriter.errors.add("warning: \(error)") }
    do { try await run(file, stopping, shared) } catch {
      // One that was killed is still meant to run, and one that has never run is not.
      if !wasMeantToRun { lease.clear() }
      await LineWriter.output.finish()
      await LineWriter.errors.finish()
      throw shared?.takeover ?? error
    }
    lease.clear()
    await LineWriter.output.finish(milliseconds: 10_000)
    await LineWriter.errors.finish()
    if let takeover = shared?.takeover { throw takeover }
  }

  /// Starts the cluster and serves it until somebody stops it.
  private func run(_ described: ClusterFile, _ stopping: StopSignal, _ shared: SharedDirectory?) async throws {
    let definition = try await DefinitionStore.open(described, given: givenSettings, in: directory)
    var file = definition.started
    let launcher = try ClusterLauncher(file, in: directory)
    var room = await onThread { shared?.watchRoom() }
    if file.nodes != nil { room = { launcher.room } }
    let audit = try AuditTrail(file, in: directory)
    let engine = try ServerEngine(file, in: directory, showsLog: showsServerLog, audit: audit, sharedRoom: room)
    let access = try engine.map { try AccessService($0, file, in: directory) }
    var configuration = try configuration(of: file, engine, audit)
    try PortCheck.check(file, in: directory)
    let keeper = FileKeeper(file, directory: directory, shared: shared)
    try configuration.validate()
    try await shared?.lend(to: &configuration.storage)
    let recorder = try tracePath.map(LoadRecorder.init)
    let history = LoadHistoryFile(in: directory)
    configuration.loadHistory = await history.load()
    await ExistingBackups.warn(about: file, to: configuration.backup, in: directory)
    if file.isBegun == true { try await keeper.make() }
    // Who asks how it is, or wants it to stop, gets an answer from now on.
    let start = ClusterStart()
    let server = try ControlServer(starting: start, directory: directory, onStop: { stopping.raise() })
    defer { server.stop() }
    let report = StartReport(start)
    let started: Cluster?
    let attempt = StartAttempt(start, stopping) { [configuration] () async throws(ClusterError) in
      try await launcher.start(configuration, observedBy: start)
    }
    do { started = try await attempt.run() } catch {
      await report.finish()
      throw error
    }
    guard let cluster = started else {
      await report.finish()
      LineWriter.output.add(
        "Startup was canceled. Run `borealis up \(ShellWord.quoted(directory))` to start the cluster again.")
      return
    }
    Task { await history.keep(cluster) }
    let recording = Task { [loads = cluster.loads] in await recorder?.record(loads) }
    defer { recording.cancel() }
    // Whatever fails from here on, the cluster is ended in good order: no server and no mount is left behind.
    let settings = DefinitionService(definition, cluster, launcher, keeper, engine)
    let security = SecurityService(settings, access, audit) { stopping.raise() }
    do {
      // The cluster has done this for a database server. It follows the start, so that a wrong key changes nothing.
      if engine == nil, file.key != nil { try file.keyring()?.protect(file.secretFolder(in: directory)) }
      try await serve(&file, settings, security, server, report, stopping)
    } catch {
      await cluster.stop()
      await report.finish()
      throw error
    }
    try security.checkIsNotRevoked()
  }
  private func configuration(of file: ClusterFile, _ engine: ServerEngine?, _ audit: AuditTrail) throws
    -> ClusterConfiguration
  {
    var configuration = try file.configuration(in: directory, engine: engine?.engine)
    file.addSpool(to: &configuration, in: directory)
    if engine == nil, file.auditSQL == true {
      var audited = SQLiteEngine()
      audited.auditor = SQLiteEngine.Auditor { audit.add(AuditRecord("sql", caller: "on \($0)", $1)) }
      configuration.engine = audited
    }
    return configuration
  }

  /// Offers the cluster's endpoints and takes requests until somebody stops it.
  private func serve(
    _ file: inout ClusterFile, _ settings: DefinitionService, _ security: SecurityService, _ server: ControlServer,
    _ report: StartReport, _ stopping: StopSignal
  ) async throws {
    let (cluster, launcher, keeper) = (settings.cluster, settings.launcher, settings.keeper)
    let (host, engine) = (launcher.host, settings.engine)
    let managed = try await ManagedEndpoints.start(cluster, engine, in: directory)
    #if Router
      let listening = try await ListeningEndpoints.start(
        cluster, &file, engine, file.listeningHost == nil ? forwarding : .relay, of: host, in: directory)
    #else
      let listening = try await ListeningEndpoints.start(cluster, &file, engine, in: directory)
    #endif
    do {
      let (ports, policy) = (file.ports, adoptPolicy(of: cluster, into: &file))
      try await keeper.change { file in (file.isBegun, file.ports, file.replication) = (nil, ports, policy) }
    } catch {
      await listening?.stop()
      await managed?.stop()
      throw error
    }
    keeper.keepFile(of: cluster)
    var surroundings = ManagementService.Hooks()
    surroundings.onChange = { try await keeper.save(cluster) }
    let usage = UsageKeeper(cluster, directory: directory)
    let counting = Task { await usage.run() }
    let activity = ActivitySampler(file, in: directory, slowQueryTime: slowQueryTime)
    let sampling = MetricSampler.start(cluster, launcher, activity, directory: directory, with: &surroundings)
    surroundings.onSaveUsage = { try await usage.save() }
    surroundings.onStop = { stopping.raise() }
    surroundings.operations[CloneDetachment.operation.name] = CloneDetachment.handler
    let proxy = ProxyService(settings, security.access)
    listening?.serve(with: &surroundings, proxy, keeper)
    managed?.serve(with: &surroundings)
    addForwarding(to: &surroundings, launcher)
    let availability = AvailabilityKeeper(cluster, launcher, directory: directory)
    await addReports(to: &surroundings, launcher, engine, availability)
    await settings.start(with: &surroundings, passwords: security.passwords)
    await security.start(with: &surroundings)
    EngineService(settings)?.start(with: &surroundings)
    await proxy.start(with: &surroundings)
    AccessConfirmation(settings: settings, security: security, proxy: proxy).serve(with: &surroundings)
    let desk = ManagementService(cluster, surroundings)
    host?.use(desk)
    server.serve(desk)
    let events = cluster.events
    let current = if let host { await host.status() } else { await cluster.status() }
    let status = await surroundings.onStatus(current)
    let help = engine.flatMap { connectionHelp(status, $0) } ?? listening?.help
    await report.begun(status.picture + "\n" + advice(file) + greeting(help, isRegion: file.region != nil))
    let saving = Task { await keeper.save(cluster, after: events) }
    await stopping.wait()
    server.beginStop()
    sampling.cancel()
    await host?.handOverBeforeStopping()
    if keeper.shared?.storage.isTaken != true { try? await keeper.save(cluster) }
    await proxy.stop()
    await availability.stop()
    await settings.stop()
    await security.stop()
    await listening?.stop()
    await managed?.stop()
    await cluster.stop()
    counting.cancel()
    await usage.saveOrWarn()
    await saving.value
    await keeper.shared?.storeOrWarn()
    await report.finish()
  }
  /// Records and returns the replication policy of the cluster's volume, which may be older than the directory.
  private func adoptPolicy(of cluster: Cluster, into file: inout ClusterFile) -> String {
    let policy = cluster.configuration.storage.replication.name
    if policy != file.replication {
      LineWriter.errors.add("note: the volume was created with the replication policy \(policy), and keeps it")
    }
    file.replication = policy
    return policy
  }
  /// Sends requests that concern another Region or another host there.
  private func addForwarding(to hooks: inout ManagementService.Hooks, _ launcher: ClusterLauncher) {
    let (host, region) = (launcher.host, launcher.region)
    hooks.forward = { request async throws(ManagementError) in
      if let reply = try await region?.forward(request) { return reply }
      return try await host?.forward(request)
    }
    hooks.forwardOperation = { operation async throws(ManagementError) in
      try await host?.forward(operation: operation)
    }
  }
  /// Adds the Regions, the connection strings and the availability to each status, and serves the events of all hosts.
  private func addReports(
    to hooks: inout ManagementService.Hooks, _ launcher: ClusterLauncher, _ engine: ServerEngine?,
    _ availability: AvailabilityKeeper
  ) async {
    let onStatus = hooks.onStatus
    hooks.onStatus = { status in
      var status = await onStatus(status)
      if let global = launcher.region?.status { status.describeRegions(global) }
      if let engine { status.describeConnections(engine) }
      return status
    }
    if let host = launcher.host { MergedEvents.serve(host, with: &hooks) }
    await availability.start(with: &hooks)
  }
  /// The client commands for endpoints that clients reach through several hosts; nil if there are none.
  private func connectionHelp(_ status: ClusterStatus, _ engine: ServerEngine) -> String? {
    let lines = status.endpoints.filter { $0.addresses != nil }.compactMap { endpoint -> String? in
      guard let text = endpoint.connectionString, let address = EngineAddress(reported: endpoint.address) else {
        return nil
      }
      return "endpoint \(endpoint.name):\n  \(engine.adapter.command(engine, address, connectionString: text))\n"
    }
    return lines.isEmpty ? nil : "Connect with any \(engine.kind.title) client:\n" + lines.joined()
  }
  private func advice(_ file: ClusterFile) -> String {
    let backup =
      file.host == nil
      ? """
        The backup is in the cluster directory and would be lost with it; use `--backup-to` to store it \
      elsewhere.\n
      """
      : """
        Each host backs up to its own directory while it runs the writer; for a single backup, use the same \
      `--backup-to s3://…` on all hosts.\n
      """
    let takeover = file.storage.map {
      "  If this machine fails, run `borealis up DIRECTORY --storage \($0)` on another one to take over.\n"
    }
    return (takeover ?? "") + (file.backupTo == nil ? backup : "") + adviceOnCopies(file)
  }
  /// What several copies cost where they share a disk; the nodes' folders may be links to others.
  private func adviceOnCopies(_ file: ClusterFile) -> String {
    guard let copies = BuiltInPolicies.named(file.replication)?.copies, copies > 1 else { return "" }
    func folders(in path: String, _ prefix: String) -> [String] {
      let names = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
      return names.filter { $0.hasPrefix(prefix) }.map { path + "/" + $0 }
    }
    let logs = folders(in: directory, "zone-").flatMap { folders(in: $0, "node-") }.map { $0 + "/log" }
    let devices = logs.compactMap { log in
      let path = URL(filePath: log).resolvingSymlinksInPath().path
      return (try? FileManager.default.attributesOfItem(atPath: path))?[.systemNumber] as? NSNumber
    }
    guard devices.count >= copies, Set(devices).count == 1 else { return "" }
    return "  All \(copies) copies are on one disk, which receives each write \(copies) times; "
      + "consider `--replication single` for a single disk.\n"
  }
  private func greeting(_ help: String?, isRegion: Bool) -> String {
    let word = ShellWord.quoted(directory)
    let lines = [
      ("sql --cluster \(word)", "run SQL on the writer"),
      ("sql --cluster \(word) --endpoint reader", "run SQL on a reader"),
      ("status \(word)", "show the status"), ("add-reader \(word)", "add a reader"),
      isRegion
        ? ("global status \(word)", "show the status of the Regions")
        : ("chaos \(word) kill-writer", "test a failover"),
    ]
    let width = lines.map(\.0.count).max() ?? 0
    let shown = lines.map { "  borealis \($0.padding(toLength: width, withPad: " ", startingAt: 0))    \($1)" }
    return """

      The cluster runs. \(help ?? "")In another terminal:
      \(shown.joined(separator: "\n"))
      Ctrl-C stops it.

      """
  }
}
