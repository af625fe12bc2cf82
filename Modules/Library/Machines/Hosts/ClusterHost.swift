public import Borealis
public import BorealisTCP
import BorealisLeadership
import BorealisSystem

/// Runs one machine's database instances in a multi-host deployment, as `borealis host` does.
///
///     var options = ClusterHost.Options("db1", nodes: ["db1:7400", "db2:7400", "db3:7400"], security: tls)
///     options.failover = ClusterHost.FailoverOptions(listening: "db1:7401", store: try EtcdStore(endpoints: etcds))
///     let host = try await ClusterHost.start(ClusterConfiguration("orders") { Writer() }, options)
///     try await host.cluster.writer.execute("…")    // wherever the writer is
///
/// The instances read the shared volume. While a `FailoverController` assigns the writer to this host, one of them is
/// the writer. The endpoints of `cluster` route to the instances of all hosts, and the reader endpoint prefers local
/// instances. If two hosts both believe that they have the writer, the volume epoch lets only one of them commit.
public final class ClusterHost: Sendable {
  /// The options that make a host eligible to run the writer.
  public struct FailoverOptions: Sendable {
    /// The `host:port` address to listen on.
    ///
    /// Other hosts connect to it, so it must not be a wildcard address.
    public var listening: String
    /// The store that all hosts and failover controllers of the cluster share.
    public var store: any ClusterStore

    /// Creates failover options.
    public init(listening: String, store: any ClusterStore) { (self.listening, self.store) = (listening, store) }
  }
  /// The identity of a host, and the location of its cluster.
  public struct Options: Sendable {
    /// The host's name: a valid identifier that is unique in the cluster.
    ///
    /// The names of its instances contain it.
    public var name: String
    /// The `host:port` address of every machine that runs storage nodes, each listed once.
    public var nodes: [String]
    /// The TLS identity that this process presents to its peers.
    public var security: TCPOptions.Security
    /// The options for running the writer.
    ///
    /// If nil, the host only reads, and other hosts do not route clients to it.
    public var failover: FailoverOptions?
    /// The Region of a global database that the hosts of this cluster form, or nil if they form none.
    ///
    /// Give all hosts the same Region name, and each its own listening address. It requires `failover`.
    public var region: RegionHost.Options?
    /// The kind of deployment that the host belongs to.
    package var mode = HostMode.cluster

    /// Creates the options of a read-only host.
    ///
    /// Set `failover` to make it eligible to run the writer.
    public init(_ name: String, nodes: [String], security: TCPOptions.Security = .loopback) {
      (self.name, self.nodes, self.security) = (name, nodes, security)
    }
  }
  struct State: Sendable {
    var detector = FailureDetector(now: SystemClock.now)
    var report: HostReport
    var lease: WriterLease
    var remotes: [RemoteInstance] = []
    var storeProblem: String?
    /// Why this host last failed to start the writer; nil once any host runs one.
    var writerFailure: String?
    var controllerSeenAt = SystemClock.now
    /// The last report of each failover controller that is connected.
    var controllers: [PeerID: ControlReport] = [:]
    var loggedAssignment: WriterAssignment?
    /// The failover policy and its last proposal, if the host is its own failover controller.
    var policy: FailoverPolicy?
    var proposal: FailoverPolicy.Proposal?
    /// Whether a write quorum of storage nodes has reported recently, with no volume epoch above this host's.
    ///
    /// The epochs are compared only if this host has opened the volume for writing. A newer writer would have raised
    /// the epoch of at least one node in every write quorum. On the writer's host, a true value therefore extends the
    /// writer lease without a read of the cluster store.
    var nodesAgree = false
  }
  /// The intervals between reports and between reads of the cluster store, in milliseconds.
  private static let (reportPeriod, storeReadPeriod): (UInt64, UInt64) = (100, 1000)

  /// The instances of this host, and the endpoints of the whole cluster.
  public let cluster: Cluster
  /// The host's name.
  public let name: String
  /// The object through which this host takes part in a global database; nil if the cluster is not a Region.
  public let region: RegionHost?
  let mode: HostMode
  let driver: RoleDriver
  let link: NodeLink
  let watch: HostWatch
  let keys: ClusterKeys?
  let secrets: SecretReplica?
  let monitor: FleetMonitor
  /// Handles the requests in which peers send their cluster definition.
  package let definitionReceiver = DefinitionReceiver()
  let state: Guarded<State>
  /// Raised to send the next report immediately.
  let changed = ThreadSignal()
  /// Raised to read the cluster store immediately.
  private let storeWanted = ThreadSignal()
  /// The management service that handles the requests of other hosts.
  ///
  /// If it is nil, a service with the default hooks is used.
  let managementService = Guarded<ManagementService?>(nil)
  private let sql: SQLService

  private init(_ cluster: Cluster, _ options: Options, _ link: NodeLink, _ keys: ClusterKeys?, regionRPC: RPCEndpoint?)
  {
    (self.cluster, name, self.link, self.keys) = (cluster, options.name, link, keys)
    let driver = RoleDriver(cluster, name: options.name, mode: options.mode)
    (self.driver, mode) = (driver, options.mode)
    var part: HostReport.Region?
    if let options = options.region, let regionRPC, let gate = cluster.configuration.storage.volume.gate {
      region = RegionHost(driver, options, regionRPC, gate, hasOtherHosts: true)
      part = HostReport.Region(name: options.name, address: regionRPC.transport.address?.description ?? "")
    } else {
      region = nil
    }
    secrets = SecretReplica(of: cluster)
    // In a service, the agents probe etcd on behalf of all hosts.
    monitor = FleetMonitor(options.mode == .service ? nil : options.failover?.store) {
      cluster.post($0, $1)
    }
    var own = HostState(name: name)
    own.isCandidate = keys != nil
    let address = link.rpc.transport.address?.description
    var report = HostReport(state: own, startedAt: SystemClock.wallClock, address: address)
    report.region = part
    state = Guarded(State(report: report, lease: WriterLease(host: name, now: SystemClock.now)))
    if mode == .service { state.withLock { $0.policy = FailoverPolicy(now: SystemClock.now) } }
    sql = SQLService(cluster)
    watch = HostWatch(link) { [sql] sender, report, hasChanged in
      sql.claim(report.sessions, of: sender)
      if hasChanged { driver.wake() }
    }
  }

  /// Starts a host.
  ///
  /// The call can return before the cluster has a writer. Connections to the endpoints then wait for a writer.
  ///
  /// If the storage nodes are empty, the first host that is assigned the writer creates the volume.
  ///
  /// - Parameters:
  ///   - configuration: This host's instances, and the cluster's name, engine and replication policy, which must be the
  ///     same on all hosts. The volume is stored on `options.nodes`, regardless of the storage location. For one
  ///     continuous backup, give all hosts the same backup destination.
  ///   - options: The host's identity and the addresses of the storage nodes.
  ///   - start: Receives progress reports.
  /// - Throws: `.storage` if the storage nodes do not respond within 20 seconds or belong to another cluster;
  ///   `.refused` if the name is invalid or in use, or if the listening address is a wildcard.
  public static func start(
    _ configuration: ClusterConfiguration, _ options: Options, observedBy start: ClusterStart = ClusterStart()
  ) async throws(ClusterError) -> ClusterHost {
    if let problem = IdentifierRules.problem(of: options.name) {
      throw .refused("'\(options.name)' is not a valid host name: it \(problem)")
    }
    if let listening = options.failover?.listening, ["0.0.0.0", "::"].contains((try? TCPAddress(listening))?.host) {
      throw .refused(
        "other hosts cannot connect to the wildcard address \(listening); listen on a specific address of this machine")
    }
    guard options.region == nil || options.failover != nil else {
      throw .refused("a host of a Region must be able to run the writer; set its failover options")
    }
    let identifier = configuration.identifier
    // The readers of a server engine need its secrets, which an application does not receive.
    let needsSecrets = configuration.engine?.unwrapped(as: (any SecretKeepingEngine).self) != nil
    let link = try await onThread(throwing: { () throws(ClusterError) in
      do throws(MachinesError) {
        return try NodeLink(
          cluster: identifier, options.nodes, options.security, listening: options.failover?.listening,
          allowsApplicationBundle: !needsSecrets, isOneOfMany: options.mode == .service)
      } catch { throw .storage(StorageBackendError(error)) }
    })
    link.relocate(options.failover?.store)
    let keys = options.failover.map { ClusterKeys($0.store, cluster: identifier) }
    var regionRPC: RPCEndpoint?
    do throws(ClusterError) {
      if let region = options.region { regionRPC = try await RegionHost.listen(region, cluster: identifier) }
      let cluster = try await Cluster.startAsHost(
        prepared(configuration, options, link, keys), defaultEngine: SQLiteEngine(), observedBy: start)
      let host = ClusterHost(cluster, options, link, keys, regionRPC: regionRPC)
      try await host.begin()
      return host
    } catch {
      link.rpc.close()
      regionRPC?.close()
      throw error
    }
  }
  private static func prepared(
    _ described: ClusterConfiguration, _ options: Options, _ link: NodeLink, _ keys: ClusterKeys?
  )
    -> ClusterConfiguration
  {
    var configuration = described
    configuration.hostName = options.name
    if options.region != nil { configuration.storage.volume.gate = CommitGate() }
    configuration.storage.place = StorageLocation(options.nodes.joined(separator: ",")) {
      storage throws(StorageBackendError) in
      do throws(MachinesError) {
        return try link.open(
          storage, keys?.metadata ?? InMemoryMetadataStore(), mayCreate: keys != nil,
          isOnlyReading: keys == nil && storage.owner?.engine == SQLiteEngine().name)
      } catch { throw StorageBackendError(error) }
    }
    configuration.storage.place.backupBeside = described.storage.place.backupBeside
    return configuration
  }

  private func begin() async throws(ClusterError) {
    let rpc = link.rpc
    rpc.serve(.sql) { [sql] caller, bytes in await sql.answer(bytes, of: caller) }
    rpc.serve(.host) { [self] (request: HostRequest) in await audited(request) }
    rpc.listen(to: .controlReport) { [self] (sender, report: ControlReport) in receive(report, from: sender) }
    rpc.acceptApplications(with: .host(cluster, sql) { [self] in await auditRefusal(of: $0, from: $1) })
    // Wait briefly for the reports of running hosts, in order to detect a duplicate name. A service has none.
    for _ in 0..<(link.hosts.isEmpty ? 1 : 10) where mode == .cluster {
      state.withLock { watch.feed(&$0.detector, except: name, now: SystemClock.now) }
      try? await Task.sleep(for: .milliseconds(30))
    }
    guard !hasOlderDuplicate else {
      await cluster.stop()
      throw .refused("another host of the cluster is already named '\(name)'; choose a different name")
    }
    _ = WorkerThread("host report") { [self] in sendReports() }
    if let keys {
      _ = WorkerThread("host store") { [self] in while !rpc.isClosed { readAssignment(keys, thenWait: true) } }
    }
    startMonitoring()
    region?.serve()
    let running = Task { await driver.run(host: self, region: region) }
    await cluster.setAtEnd { [self] in
      running.cancel()
      region?.end()
      self.managementService.withLock { $0 = nil }
      sql.closeAll()
      for remote in state.withLock({ $0.remotes }) { remote.terminate() }
    }
  }
  /// Stops the host's instances gracefully.
  ///
  /// If it runs the writer, it first hands the writer over to another host, and waits at most 30 seconds for that. If
  /// no host takes the writer over, a failover controller chooses another host afterwards.
  public func stop() async {
    await handOverBeforeStopping()
    await cluster.stop()
  }

  /// The highest writer assignment that this host knows.
  var assignment: WriterAssignment? { state.withLock { $0.detector.appointment } }
  /// Whether the host has no evidence that the writer that it knows is still the current one.
  package var isLeaseExpired: Bool { state.withLock { $0.lease.isExpired } }
  /// Whether a reachable host process has the same name and started earlier.
  var hasOlderDuplicate: Bool {
    let (now, own) = (SystemClock.now, state.withLock { $0.report.startedAt })
    return watch.hosts.contains {
      $0.report.state.name == name && $0.report.startedAt < own
        && now.nanoseconds(since: $0.at) < FailureDetector.silence
        && link.rpc.transport.isListening($0.peer)
    }
  }
  private func receive(_ report: ControlReport, from sender: PeerID) {
    let connected = link.rpc.others()
    // A controller repeats the reason for its last assignment in every report. In the first report that this host
    // receives, the reason may describe a failure from long ago, so it is not logged as a warning.
    let isCurrent = state.withLock { $0.controllers[sender] != nil }
    let hasChanged = state.withLock { state in
      state.controllers = state.controllers.filter { connected.contains($0.key) }
      state.controllers[sender] = report
      state.controllerSeenAt = SystemClock.now
      state.detector.learn(report.appointment, now: SystemClock.now)
      guard report.reason != nil, state.loggedAssignment != report.appointment,
        report.appointment == state.detector.appointment
      else { return false }
      state.loggedAssignment = report.appointment
      return true
    }
    if hasChanged { driver.wake() }
    guard hasChanged, let assignment = report.appointment, let reason = report.reason else { return }
    let text = "the writer is assigned to host \(assignment.host)"
    guard isCurrent || assignment.term == 1 else { return cluster.post(.hosts(text, .info)) }
    cluster.post(.hosts("\(text): \(reason)", assignment.term > 1 ? .warning : .info))
  }

  /// Sends reports and renews the writer lease until the host stops.
  ///
  /// This runs on its own thread, so that a host with a busy task pool is not mistaken for a failed one.
  private func sendReports() {
    var (next, rounds, awaitedEvidence, seen) = (Instant.zero, 0, false, [UInt64]())
    while !link.rpc.isClosed {
      let now = SystemClock.now
      let (reachesQuorum, process) = (reachesQuorum(upTo: .max), link.rpc.processReport)
      let epoch = cluster.openedVolume?.epoch.value
      let nodesAgree = reachesQuorum && epoch.map { self.reachesQuorum(upTo: $0) } ?? true
      let (report, lease) = state.withLock { state in
        state.detector.tick(now: now)
        watch.feed(&state.detector, except: name, now: now)
        state.report.number += 1
        state.report.process = process
        state.report.state.reachesQuorum = reachesQuorum
        state.detector.hear(state.report.state, now: now)
        state.report.state.hearsWriter = state.detector.hearsWriter(now: now)
        // `hearsWriter` says whether the host of the detector's assignment is reachable, so the report must name that
        // assignment. The report's `duty`, which is this host's role, may still reflect the previous assignment, until
        // the role driver has run.
        state.report.state.appointment = state.detector.appointment
        state.report.sessions = state.remotes.flatMap(\.sessions)
        state.nodesAgree = nodesAgree
        state.lease.tick(state.detector, nodesAgree: nodesAgree, now: now)
        return (state.report, state.lease)
      }
      cluster.extendLease(until: lease.servesUntil)
      if decideFailover(now: now) || lease.awaitsEvidence && !awaitedEvidence { storeWanted.raise() }
      awaitedEvidence = lease.awaitsEvidence
      link.rpc.broadcast(.hostReport, json: report.json, except: link.machinePeers)
      // Nothing else wakes the role driver when these values change, so compare them with the previous ones.
      let reachable: Int = state.withLock { $0.detector.recentStates(now: now).count }
      let inputs = [
        report.state.appointment?.term ?? 0, lease.isExpired ? 1 : 0, UInt64(reachable),
        cluster.openedVolume?.vdl.value ?? 0,
      ]
      if Swift.exchange(&seen, with: inputs) != inputs { driver.wake() }
      if now >= next {
        // A writer without other hosts only renews its lease. The longer period is below the gap that counts as a
        // suspension of the process.
        let isAlone: Bool = mode == .service && reachable == 1 && report.writer != nil
        (next, rounds) = (now.advanced(byMilliseconds: Self.reportPeriod * (isAlone ? 4 : 1)), rounds + 1)
        sql.tick(isConnected: link.rpc.transport.isListening)
        if rounds % 5 == 1, let address = report.address { link.rpc.broadcast(.hostAddress, address) }
      }
      changed.wait(until: next)
    }
  }
  /// Whether the nodes that have reported recently, and have promised no epoch above `epoch`, could be a write quorum.
  private func reachesQuorum(upTo epoch: UInt32) -> Bool {
    let reports = link.nodes(within: FailureDetector.silence / 1_000_000).compactMapValues(\.running)
    return ReportedQuorum(reports: reports, topology: link.topology, policy: cluster.configuration.storage.replication)
      .isReached(upTo: epoch)
  }

  /// Reads the writer assignment from the cluster store, and returns a description of the problem if that fails.
  ///
  /// A host that is its own failover controller may then propose a new assignment. The call blocks.
  @discardableResult
  func readAssignment(_ keys: ClusterKeys, thenWait: Bool = false) -> String? {
    var problem: String?
    do throws(MetadataStoreError) {
      let start = SystemClock.now
      let found = try keys.storedAssignment()
      let stored = found.value
      let isAwaited = state.withLock { state in
        defer { state.lease.read(stored, startedAt: start, state.detector) }
        state.detector.learn(stored, now: SystemClock.now)
        return state.lease.awaitsEvidence
      }
      if isAwaited { changed.raise() }
      try proposeAssignment(after: found, keys)
    } catch { problem = "\(error.detail); the cluster keeps running, but failover is unavailable" }
    let wasStoreDown = state.withLock { [problem] state in
      defer { state.storeProblem = problem }
      if problem != nil { state.policy?.loseStore() }
      return state.storeProblem != nil
    }
    if wasStoreDown != (problem != nil) {
      cluster.post(.hosts(problem ?? "the cluster store is reachable again", wasStoreDown ? .info : .warning))
    }
    if thenWait { waitForNextRead() }
    return problem
  }
  /// Waits until the next read of the cluster store is due.
  ///
  /// A host that is its own failover controller waits up to five times `storeReadPeriod` while its cluster is healthy.
  /// This reduces the load on etcd in a service on several machines, where many such hosts share one etcd.
  private func waitForNextRead() {
    for _ in 0..<5 {
      guard !storeWanted.wait(milliseconds: Self.storeReadPeriod), mode == .service,
        state.withLock({ $0.nodesAgree && $0.storeProblem == nil && $0.report.state.hearsWriter })
      else { return }
    }
  }
}

extension Cluster {
  /// Joins a multi-host cluster with a read replica that runs in this process.
  ///
  ///     let orders = try await Cluster.join("orders", nodes: ["db1:7400", "db2:7400", "db3:7400"], security: tls)
  ///     try await orders.writer.execute("…")              // on the writer's host
  ///     for try await row in orders.reader.query("…") {}  // here, and it shows that commit
  ///
  /// The cluster must use SQLite and the default replication policy; use `ClusterHost` for other configurations. The
  /// call returns when the reader accepts connections. Call `stop()` to leave the cluster. An application's bundle
  /// (`borealis certs --application`) is sufficient.
  ///
  /// - Throws: `.storage` if the storage nodes are unreachable; `.refused` if there is no writer within 30 seconds.
  public static func join(
    _ identifier: String, nodes: [String], security: TCPOptions.Security = .loopback,
    _ capacity: any CapacityScaler = .provisioned(.localSmall)
  ) async throws(ClusterError) -> Cluster {
    let name = "app" + hexadecimal(.random(in: 0..<1 << 24), digits: 6)
    let host = try await ClusterHost.start(
      ClusterConfiguration(identifier) { Reader(capacity) }, ClusterHost.Options(name, nodes: nodes, security: security)
    )
    let deadline = SystemClock.now.advanced(byMilliseconds: 30_000)
    while !host.cluster.offered.allSatisfy(\.member.isAvailable) {
      guard SystemClock.now < deadline, (try? await Task.sleep(for: .milliseconds(10))) != nil else {
        let last = host.cluster.recentEvents.last { $0.level != .info }.map { ": \($0)" } ?? ""
        await host.stop()
        throw .refused("cluster '\(identifier)' had no writer for 30 s; check that `borealis host` is running\(last)")
      }
    }
    return host.cluster
  }
}
