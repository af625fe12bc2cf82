public import Borealis
public import BorealisTCP
import BorealisGlobal
import BorealisSystem

/// Runs one Region of a global database and connects to the others over TCP, as `borealis up --region` and
/// `borealis up --follow` do.
///
///     var options = RegionHost.Options("us-east-1", listening: "10.1.0.1:7500", security: tls)
///     options.following = ["10.0.0.1:7500"]
///     let region = try await RegionHost.start(ClusterConfiguration("orders") { Storage(.files(at: path)) }, options)
///     try await region.cluster.writer.execute("…")    // in the primary, wherever that is
///     try await region.cluster.reader.rows("…")       // here, and it shows that commit
///
/// The Region's volume records whether it is the primary or a secondary. There is no automatic failover between
/// Regions: only `switchover(to:)` and `failover(to:allowingLoss:)` change the primary. For a Region of several hosts,
/// set `ClusterHost.Options.region` on each of them.
public final class RegionHost: Sendable {
  /// The identity of a Region, and the addresses of the others.
  public struct Options: Sendable {
    /// The Region's name: a valid identifier that is unique in the global database.
    public var name: String
    /// The `host:port` address to listen on.
    ///
    /// Other Regions connect to it, so it must not be a wildcard address.
    public var listening: String
    /// The TLS identity that this process presents to its peers.
    public var security: TCPOptions.Security
    /// The `host:port` addresses of Regions in the global database that an empty volume joins as a secondary.
    ///
    /// If the list is empty, a volume that belongs to no global database keeps its data and becomes the primary of a
    /// new one.
    public var following: [String] = []
    /// The directory in which a Region writes instructions for reading its commits that a failover has discarded.
    ///
    /// If the backup is disabled, the Region also copies its data to this directory before it becomes a secondary. If
    /// the directory is nil, the instructions are only posted as an event, and without a backup those commits cannot be
    /// recovered.
    public var directory: String?
    /// Whether a primary that was down as a whole accepts no writes until it has reached the other Regions.
    ///
    /// Only they know whether a failover has replaced it, or whether its volume is an older copy. A failover to the
    /// primary itself ends the wait. If the value is false, it waits for 3 seconds, and then writes with a warning.
    public var waitsForSecondary = true
    /// Whether the RDS API manages the Region, so that messages name its operations instead of commands.
    package var isManaged: Bool = false
    /// Whether the Region may create a global database if none of the Regions in `following` belongs to one.
    ///
    /// If the value is nil, the Region may do so only if `following` is empty.
    package var mayFound: Bool?
    /// The name by which the hosts of all Regions recognize each other, or nil for the cluster's name.
    package var database: String?
    /// The first value of `RegionHost.forwardsWrites`.
    package var forwardsWrites: Bool = true
    /// The Regions of a durable database that are in memory by default, and therefore must not become the primary.
    var regionsWithoutStorage: [String] = []

    /// Creates the options of a Region that follows no other.
    public init(_ name: String, listening: String, security: TCPOptions.Security = .loopback) {
      (self.name, self.listening, self.security) = (name, listening, security)
    }
  }
  struct State: Sendable {
    /// The next report that this process sends; `ownReport` adds the replication state to it.
    var report: RegionReport
    /// The primary's writer, if this Region is a secondary.
    var remote: RemoteInstance?
    /// The primary's term and LSN after the last statement that write forwarding sent there.
    ///
    /// `here` is a VDL of this Region's volume that includes that LSN, or nil until replication has reached it.
    var forwarded: (term: Term, lsn: LSN, here: LSN?)?
    /// The reason why this Region cannot assume a role, which makes its start fail.
    var refusal: String?
    /// Whether this process *holds* the Region's volume, that is, has opened or is opening the volume for writing.
    ///
    /// It is always true if the Region has no other hosts.
    var isHolder: Bool
    /// The last known `GlobalRecord`, which is used while no host holds the volume in which it is stored.
    var lastRecord: GlobalRecord?
    /// The addresses that `follow(_:)` has added to `Options.following`.
    var peers: [String] = []
    var forwardsWrites: Bool
  }
  /// The interval between reports, in milliseconds.
  private static let reportPeriod: UInt64 = 100

  /// The instances of this Region; its writer endpoint routes to the primary.
  public let cluster: Cluster
  /// The Region's name.
  public var name: String { options.name }
  let options: Options
  let rpc: RPCEndpoint
  /// Delays the acknowledgement of commits to enforce the RPO; `isHolding` means that commits wait for a secondary.
  let gate: CommitGate
  let watch: RegionWatch
  let replicator: Replicator
  let secrets: SecretReplica?
  /// Handles the requests in which peers send their cluster definition.
  package let definitionReceiver = DefinitionReceiver()
  /// The handlers of the operations that other Regions may request, by name.
  package let operations = Guarded<[String: RegionOperation]>([:])
  /// Records the requests of other Regions.
  package let audit = Guarded(ManagementAudit())
  let state: Guarded<State>
  let driver: RoleDriver
  /// Raised to send the next report immediately.
  let changed = ThreadSignal()
  private let sql: SQLService

  init(_ driver: RoleDriver, _ options: Options, _ rpc: RPCEndpoint, _ gate: CommitGate, hasOtherHosts: Bool) {
    let cluster = driver.cluster
    (self.cluster, self.driver, self.options, self.rpc, self.gate) = (cluster, driver, options, rpc, gate)
    let engine = cluster.configuration.engine ?? SQLiteEngine()
    secrets = SecretReplica(of: cluster)
    var report = RegionReport(
      name: options.name, address: rpc.transport.address?.description ?? "", cluster: cluster.identifier,
      engine: engine.name, pageSize: cluster.configuration.storage.nodes.pageSize)
    report.isEncrypted = cluster.configuration.encryption?.keyName == nil ? nil : true
    state = Guarded(State(report: report, isHolder: !hasOtherHosts, forwardsWrites: options.forwardsWrites))
    sql = SQLService(cluster)
    watch = RegionWatch(rpc) { [sql] sender, report, hasChanged in
      sql.claim(report.sessions, of: sender)
      if hasChanged { driver.wake() }
    }
    replicator = Replicator(options.name, driver, gate, rpc, watch, hasOtherHosts: hasOtherHosts)
  }

  /// Starts a Region.
  ///
  /// For a primary, the call returns when the writer accepts connections or is waiting for a secondary. For a
  /// secondary, it returns when the Region has joined; the readers accept connections after the initial copy.
  ///
  /// - Parameters:
  ///   - configuration: This Region's cluster. The name, engine and page size must be the same in all Regions.
  ///   - options: The Region's identity and the Regions that it follows.
  ///   - start: Receives progress reports.
  /// - Throws: `.refused` if the Region cannot listen, does not match the global database, is not admitted within 30
  ///   seconds, or has data that replication would overwrite; and the errors of opening the volume or the writer.
  public static func start(
    _ configuration: ClusterConfiguration, _ options: Options, observedBy start: ClusterStart = ClusterStart()
  ) async throws(ClusterError) -> RegionHost {
    let rpc = try await listen(options, cluster: configuration.identifier)
    let host = try await begin(configuration, options, on: rpc, observedBy: start)
    try await host.awaitRole(start)
    if let bound = configuration.recoveryPoint?.bound, let record = host.record,
      record.recoveryPoint.map({ $0 / 1_000_000 }) != bound.wholeMilliseconds
    {
      host.cluster.warn(
        "`RecoveryPoint` has no effect, because the global database already exists with another objective; "
          + "call `RegionHost.setRecoveryPoint`")
    }
    return host
  }
  /// Checks the options, and opens the endpoint for other Regions.
  static func listen(_ options: Options, cluster: String) async throws(ClusterError) -> RPCEndpoint {
    if let problem = IdentifierRules.problem(of: options.name) {
      throw .refused("'\(options.name)' is not a valid Region name: it \(problem)")
    }
    if ["0.0.0.0", "::"].contains((try? TCPAddress(options.listening))?.host) {
      throw .refused(
        "other Regions cannot connect to the wildcard address \(options.listening); listen on a specific address of this machine"
      )
    }
    return try await onThread(throwing: { () throws(ClusterError) in
      do {
        _ = try options.following.map(TCPAddress.init)
        return try RPCEndpoint(cluster: options.database ?? cluster, options.security, listening: options.listening)
      } catch { throw .refused("\(error)") }
    })
  }
  /// Starts a Region that takes ownership of an RPC endpoint, and returns before the Region has a role.
  static func begin(
    _ described: ClusterConfiguration, _ options: Options, on rpc: RPCEndpoint, observedBy start: ClusterStart
  )
    async throws(ClusterError) -> RegionHost
  {
    var configuration = described
    let gate = CommitGate()
    configuration.storage.volume.gate = gate
    do throws(ClusterError) {
      if let problem = IdentifierRules.problem(of: options.name) {
        throw .refused("'\(options.name)' is not a valid Region name: it \(problem)")
      }
      let cluster = try await Cluster.startAsHost(configuration, defaultEngine: SQLiteEngine(), observedBy: start)
      let host = RegionHost(RoleDriver(cluster, name: options.name), options, rpc, gate, hasOtherHosts: false)
      host.serve()
      let running = Task { await host.driver.run(host: nil, region: host) }
      await cluster.setAtEnd {
        running.cancel()
        host.end()
      }
      return host
    } catch {
      rpc.close()
      throw error
    }
  }
  /// Starts to answer other Regions and to send reports.
  func serve() {
    rpc.serve(.sql) { [sql] caller, bytes in await sql.answer(bytes, of: caller) }
    rpc.serve(.region) { [self] (request: RegionRequest) in await answer(request) }
    cluster.setForwarded { [self] in await awaitForwarded(milliseconds: $0) }
    _ = WorkerThread("region report") { [self] in sendReports() }
  }
  /// Closes all connections to other Regions, after the cluster has stopped.
  func end() {
    sql.closeAll()
    state.withLock { $0.remote.take() }?.terminate()
    rpc.close()
    replicator.wake()
    gate.reset()
  }
  /// Waits until the Region is a secondary, has a writer, or is waiting for a secondary.
  ///
  /// It stops the Region and throws if `refusal` is set, if the start is cancelled, or if the Region belongs to no
  /// global database 30 seconds after its volume was opened.
  func awaitRole(_ start: ClusterStart) async throws(ClusterError) {
    var openedAt: Instant?
    while true {
      let (known, (refusal, problem)) = (replicator.view.state, state.withLock { ($0.refusal, $0.report.trouble) })
      let hasRole: Bool = state.withLock { $0.report.writer != nil || $0.report.isWaiting == true }
      if known?.isPrimary == false || gate.isHolding || hasRole { return }
      if replicator.view.epoch != nil { openedAt = openedAt ?? SystemClock.now }
      let isLate = known == nil && openedAt.map { SystemClock.now > $0.advanced(byMilliseconds: 30_000) } == true
      guard refusal == nil, !isLate, !start.isGivenUp, (try? await Task.sleep(for: .milliseconds(5))) != nil else {
        await stop()
        throw
          (refusal
          ?? (isLate
            ? problem ?? "no primary admitted this Region within 30 s; check that the primary is running" : nil))
          .map { .refused($0) } ?? .stopped
      }
    }
  }
  /// Stops the Region gracefully.
  ///
  /// If it is the primary, the database accepts no writes until a restart or a failover.
  public func stop() async { await cluster.stop() }

  /// Sets the current addresses of other Regions' hosts, which change when a service moves those hosts.
  package func follow(_ addresses: [String]) {
    let former: [String] = state.withLock { Swift.exchange(&$0.peers, with: addresses) }
    guard former != addresses else { return }
    for address in former.filter({ !addresses.contains($0) }).flatMap(RegionReport.addresses) {
      rpc.transport.hangUp(address)
    }
    driver.wake()
  }
  var following: [String] { options.following + state.withLock { $0.peers } }

  /// What a host tells its service about its part in a global database.
  package struct Summary: Codable, Equatable, Sendable {
    /// The Region that is the primary in a term; the greater value is the later one.
    package struct Primary: Codable, Comparable, Sendable {
      package let region: String
      private let generation: UInt32
      private let nonce: UInt64

      package init(region: String, generation: UInt32, nonce: UInt64) {
        (self.region, self.generation, self.nonce) = (region, generation, nonce)
      }
      package static func < (lhs: Self, rhs: Self) -> Bool { (lhs.generation, lhs.nonce) < (rhs.generation, rhs.nonce) }
    }
    /// The address at which other Regions reach the host.
    package let address: String
    /// Whether the host writes to the volume of a secondary Region.
    package let isReplicating: Bool
    /// The primary according to the volume, or nil unless the host has it open and it lists other Regions.
    package let primary: Primary?
  }
  package var summary: Summary {
    let known: RegionState? = state.withLock { $0.isHolder } ? replicator.view.state : nil
    let record: GlobalRecord? = known.flatMap { $0.record.members.count > 1 ? $0.record : nil }
    return Summary(
      address: rpc.transport.address?.description ?? "", isReplicating: known?.isPrimary == false,
      primary: record.map { .init(region: $0.primary, generation: $0.term.generation, nonce: $0.term.nonce) })
  }

  // MARK: Reports

  /// The other host of this Region that holds its volume; nil if this process does, or no reachable host does.
  var holder: RegionWatch.Received? {
    guard !state.withLock({ $0.isHolder }), let own = rpc.transport.address?.description else { return nil }
    return watch.present.filter {
      $0.report.name == name && $0.report.record != nil && $0.report.address.split(separator: ",").contains(own[...])
    }.max { $0.report.epoch < $1.report.epoch }
  }
  /// The latest report of this Region, from the process that holds its volume.
  var report: RegionReport { holder?.report ?? ownReport }
  /// The list of Regions with the primary and its term, as far as this process knows it.
  var record: GlobalRecord? {
    holder?.report.record ?? replicator.view.state?.record ?? state.withLock { $0.lastRecord }
  }
  /// The primary, if it is another Region, is reachable, and is in the same term as this one.
  var primary: RegionWatch.Received? {
    guard let record, record.primary != name, let other = watch.member(record.primary, of: record) else { return nil }
    return other.report.record?.term == record.term ? other : nil
  }
  private var ownReport: RegionReport {
    var (report, isHolder) = state.withLock { ($0.report, $0.isHolder) }
    let (view, now) = (isHolder ? replicator.view : Replicator.View(), SystemClock.wallClock)
    if !isHolder { report.joining = nil }
    (report.record, report.position) = (view.state?.record, view.state?.position)
    (report.epoch, report.vdl, report.extentPages) = (view.epoch?.value ?? 0, view.vdl.value, view.extentPages)
    report.secondaries = view.secondaries.reduce(into: [:]) { all, one in
      let (position, since) = (one.value.position, view.caughtUpAt[one.key] ?? 0)
      // A time in the future comes from a wrong clock. It is ignored, because it would give a lag of zero.
      let known: UInt64 = [position?.time ?? 0, since].filter { $0 <= now }.max() ?? 0
      let lag: UInt64? = position.map { $0.lsn >= view.vdl.value ? 0 : now - known }
      all[one.key] = RegionReport.Secondary(
        isConnected: one.value.isConnected, isComparing: one.value.isComparing,
        lagMilliseconds: lag.flatMap { $0 == now ? nil : Double($0) / 1e6 }, bytesSent: one.value.bytesSent)
    }
    report.areCommitsWaiting = gate.isHolding
    report.ahead = view.state?.isBehind == true ? view.state?.deliveries?.ahead.map(\.region) : nil
    report.sessions = state.withLock { $0.remote }?.sessions ?? []
    report.trouble = report.trouble ?? view.problem
    report.process = rpc.processReport
    return report
  }
  private func sendReports() {
    var (next, seen) = (Instant.zero, [UInt64]())
    while !rpc.isClosed {
      state.withLock { $0.report.number += 1 }
      let report = ownReport
      rpc.broadcast(.regionReport, report)
      // Nothing else wakes the role driver when these values change, so compare them with the previous ones.
      let inputs = [report.vdl, report.areCommitsWaiting ? 1 : 0] + watch.present.map(\.peer.value)
      if Swift.exchange(&seen, with: inputs) != inputs { driver.wake() }
      if SystemClock.now >= next {
        next = SystemClock.now.advanced(byMilliseconds: Self.reportPeriod)
        sql.tick(isConnected: rpc.transport.isListening)
      }
      changed.wait(until: next)
    }
  }

  // MARK: Forwarded commits

  /// Whether the clients of a secondary Region reach the primary's server, or else a local reader.
  package var forwardsWrites: Bool {
    get { state.withLock { $0.forwardsWrites } }
    set { if state.withLock({ Swift.exchange(&$0.forwardsWrites, with: newValue) }) != newValue { driver.wake() } }
  }
  /// Whether the primary has a writer, which this Region's clients do not reach because of `forwardsWrites`.
  package var refusesWrites: Bool { state.withLock { !$0.forwardsWrites && $0.remote != nil } }

  /// Records the primary's LSN after a forwarded statement, so that later reads in this Region wait for that LSN.
  func noteForwarded(_ lsn: LSN, in term: Term) {
    guard term == record?.term else { return }
    state.withLock { state in
      if state.forwarded.map({ $0.term != term || $0.lsn < lsn }) ?? true { state.forwarded = (term, lsn, nil) }
    }
  }
  /// Waits until this Region has the forwarded commits, and returns a VDL of its volume that includes them.
  ///
  /// The result is zero if nothing was forwarded, and nil after a timeout or a cancellation.
  private func awaitForwarded(milliseconds: UInt64) async -> LSN? {
    guard let (term, lsn, here) = state.withLock({ $0.forwarded }) else { return .zero }
    if let here { return here }
    let deadline = SystemClock.now.advanced(byMilliseconds: milliseconds)
    repeat {
      let (view, other) = (replicator.view, holder?.report)
      let (position, current) = (other?.position ?? view.state?.position, (other?.record ?? view.state?.record)?.term)
      // If the primary has changed, wait for the new term instead of `lsn`. Once replication has reached that term,
      // this Region has every earlier commit that was not lost.
      if let position, position.term != term || position.lsn >= lsn.value, position.term == current {
        let vdl = other.map { LSN($0.vdl) } ?? view.vdl
        state.withLock { if $0.forwarded?.term == term, $0.forwarded?.lsn == lsn { $0.forwarded?.here = vdl } }
        return vdl
      }
      guard (try? await Task.sleep(for: .milliseconds(1))) != nil else { break }
    } while SystemClock.now < deadline
    return nil
  }
}

extension RegionHost {
  /// Asks the Region at an address for the cluster's name and engine; blocks for at most ten seconds.
  package static func describe(at written: String, security: TCPOptions.Security) throws(MachinesError)
    -> (cluster: String, engine: String)
  {
    let address: TCPAddress
    do throws(TCPError) { address = try TCPAddress(written) } catch { throw MachinesError(error) }
    let rpc = try RPCEndpoint(cluster: "", security, listening: nil)
    defer { rpc.close() }
    let watch = RegionWatch(rpc)
    rpc.transport.dial(address)
    for _ in 0..<500 where rpc.transport.connectionError(with: address)?.code != .refused {
      if let report = watch.present.first?.report { return (report.cluster, report.engine) }
      ThreadSignal().wait(milliseconds: 20)
    }
    throw MachinesError(
      .network,
      rpc.transport.connectionError(with: address)?.description ?? "\(address): no Region responds at this address",
      advice: "use the listening address of a running Region, and pass --bundle if that Region uses TLS")
  }
}
