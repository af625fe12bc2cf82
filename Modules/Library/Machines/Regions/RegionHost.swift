public import Borealis
public import BorealisTCP
import BorealisGlobal
import BorealisSystem

/// One Region of a global database in this process, which reaches the others over TCP: what `borealis up --region` and
/// `borealis up --follow` do.
///
///     var options = RegionHost.Options("us-east-1", listening: "10.1.0.1:7500", security: tls)
///     options.following = ["10.0.0.1:7500"]
///     let region = try await RegionHost.start(ClusterConfiguration("orders") { Storage(.files(at: path)) }, options)
///     try await region.cluster.writer.execute("…")    // in the primary, wherever that is
///     try await region.cluster.reader.rows("…")       // here, and it shows that commit
///
/// Its volume says which role it has. No Region ever takes over by itself: `switchover` and `failover` move the writer.
public final class RegionHost: Sendable {
  /// Who it is, and where the others are.
  public struct Options: Sendable {
    /// Its name, by the rules of identifiers, which no other Region of the database has.
    public var name: String
    /// Where it listens, `host:port`; the other Regions dial exactly this.
    public var listening: String
    /// Who this process is to the others.
    public var security: TCPOptions.Security
    /// Addresses of Regions of the database that an empty volume joins.
    ///
    /// Without any, a volume that is no Region's yet becomes the primary of a new global database, with its data.
    public var following: [String] = []
    /// Where a text is left that tells how to read commits that a failover has lost; nil: it is only an event.
    ///
    /// Where the backup is off, the Region copies its data there before it follows; with nil those commits are gone.
    public var directory: String?
    /// Whether it may begin a global database, also where it follows others and none of them has one.
    var mayFound: Bool?

    /// Describes a Region.
    public init(_ name: String, listening: String, security: TCPOptions.Security = .loopback) {
      (self.name, self.listening, self.security) = (name, listening, security)
    }
  }
  struct State: Sendable {
    /// What the next report says, besides what the replicator does.
    var report: RegionReport
    /// The primary's writer, where this is a secondary.
    var remote: RemoteInstance?
    /// The primary's position after the last statement that was forwarded, and the LSN here that was seen to have it.
    var forwarded: (term: Term, lsn: LSN, here: LSN?)?
    /// Why this process can never take its part.
    var refusal: String?
  }
  /// Time between two reports, in milliseconds.
  private static let reporting: UInt64 = 100

  /// The instances of this Region; its writer endpoint leads to the primary.
  public let cluster: Cluster
  /// The Region's name.
  public var name: String { options.name }
  let options: Options
  let desk: RPCEndpoint
  let gate: CommitGate
  let watch: RegionWatch
  let replicator: Replicator
  let secrets: ServerSecrets?
  let state: Guarded<State>
  let duty = RegionRoleController()
  /// Has the next report go out at once.
  let changed = ThreadSignal()
  private let sql: SQLService

  private init(_ cluster: Cluster, _ options: Options, _ desk: RPCEndpoint, _ gate: CommitGate) {
    (self.cluster, self.options, self.desk, self.gate) = (cluster, options, desk, gate)
    let engine = cluster.configuration.engine ?? SQLiteEngine()
    secrets = (engine as? any SecretKeepingEngine)?.secrets(of: cluster.identifier)
    let report = RegionReport(
      name: options.name, address: desk.transport.address?.description ?? "", cluster: cluster.identifier,
      engine: engine.name, pageSize: cluster.configuration.storage.nodes.pageSize)
    state = Guarded(State(report: report))
    sql = SQLService(cluster)
    watch = RegionWatch(desk) { [sql] sender, report in sql.claim(report.sessions, of: sender) }
    replicator = Replicator(options.name, cluster, gate, desk, watch)
  }

  /// Starts a Region.
  ///
  /// A primary returns when its writer takes connections, or when that waits for a secondary. A secondary returns once
  /// it has joined, and its readers take connections when it has all pages.
  ///
  /// - Parameters:
  ///   - configuration: the cluster of this Region; its name, engine and page size are those of all.
  ///   - options: who it is.
  ///   - start: is told how the start goes.
  /// - Throws: `.refused` where it cannot listen, does not fit the database, or has data of its own that following
  ///   would overwrite; what keeps its volume or its writer from starting.
  public static func start(
    _ configuration: ClusterConfiguration, _ options: Options, observedBy start: ClusterStart = ClusterStart()
  ) async throws(ClusterError) -> RegionHost {
    if ["0.0.0.0", "::"].contains((try? TCPAddress(options.listening))?.host) {
      throw .refused(
        "the other Regions dial what one listens on: give an address of this machine, and not \(options.listening)")
    }
    let desk = try await onThread(throwing: { () throws(ClusterError) in
      do {
        _ = try options.following.map(TCPAddress.init)
        return try RPCEndpoint(cluster: configuration.identifier, options.security, listening: options.listening)
      } catch { throw .refused("\(error)") }
    })
    let host = try await begin(configuration, options, on: desk, observedBy: start)
    try await host.awaitRole(start)
    return host
  }
  /// Starts a Region on a desk, which ends with it; it returns before the Region has a role.
  static func begin(
    _ described: ClusterConfiguration, _ options: Options, on desk: RPCEndpoint, observedBy start: ClusterStart
  )
    async throws(ClusterError) -> RegionHost
  {
    var configuration = described
    let gate = CommitGate()
    configuration.storage.volume.gate = gate
    // Roles are not the configuration's to give; without a writer in it one more instance would be added.
    if !configuration.instances.isEmpty, !configuration.instances.contains(where: { $0.role == .writer }) {
      configuration.instances[0].role = .writer
    }
    do throws(ClusterError) {
      if let problem = IdentifierRules.problem(of: options.name) {
        throw .refused("'\(options.name)' is no name for a Region: it \(problem)")
      }
      let cluster = try await Cluster.startAsHost(configuration, defaultEngine: SQLiteEngine(), observedBy: start)
      let host = RegionHost(cluster, options, desk, gate)
      await host.serve()
      return host
    } catch {
      desk.close()
      throw error
    }
  }
  private func serve() async {
    desk.serve(.sql) { [sql] caller, bytes in await sql.answer(bytes, of: caller) }
    desk.serve(.region) { [self] (request: RegionRequest) in await answer(request) }
    cluster.setForwarded { [self] in await awaitForwarded(milliseconds: $0) }
    _ = WorkerThread("region report") { [self] in sendReports() }
    let running = Task { await duty.run(self) }
    await cluster.setAtEnd { [self] in
      running.cancel()
      sql.closeAll()
      state.withLock { $0.remote.take() }?.terminate()
      desk.close()
      gate.forgetWaiting()
    }
  }
  /// Waits until it has joined, or has a writer; ends the Region where that will not be.
  func awaitRole(_ start: ClusterStart) async throws(ClusterError) {
    var openedAt: Instant?
    while true {
      let (known, (refusal, trouble)) = (replicator.view.state, state.withLock { ($0.refusal, $0.report.trouble) })
      if known?.isPrimary == false || gate.isHolding || state.withLock({ $0.report.writer != nil }) { return }
      if replicator.view.epoch != nil { openedAt = openedAt ?? SystemClock.now }
      let isLate = known == nil && openedAt.map { SystemClock.now > $0.advanced(byMilliseconds: 30_000) } == true
      guard refusal == nil, !isLate, !start.isGivenUp, (try? await Task.sleep(for: .milliseconds(5))) != nil else {
        await stop()
        throw (refusal ?? (isLate ? trouble ?? "no primary has taken it in" : nil)).map { .refused($0) } ?? .stopped
      }
    }
  }
  /// Ends its instances in good order; where it is the primary, the others wait for it.
  public func stop() async { await cluster.stop() }

  // MARK: Reports

  /// What the others would be told now.
  var report: RegionReport {
    let (view, now) = (replicator.view, SystemClock.wallClock)
    var report = state.withLock { $0.report }
    (report.record, report.position) = (view.state?.record, view.state?.position)
    (report.epoch, report.vdl, report.extentPages) = (view.epoch?.value ?? 0, view.vdl.value, view.extentPages)
    report.secondaries = view.secondaries.reduce(into: [:]) { all, one in
      let (position, since) = (one.value.position, view.caughtUpAt[one.key] ?? 0)
      let lag = position.map { $0.lsn >= view.vdl.value ? 0 : now - min(now, max($0.time, since)) }
      all[one.key] = RegionReport.Secondary(
        isConnected: one.value.isConnected, isComparing: one.value.isComparing,
        lagMilliseconds: lag.flatMap { $0 == now ? nil : Double($0) / 1e6 }, bytesSent: one.value.bytesSent)
    }
    report.areCommitsWaiting = gate.isHolding
    report.sessions = state.withLock { $0.remote }?.sessions ?? []
    report.trouble = report.trouble ?? view.trouble
    return report
  }
  private func sendReports() {
    var next = Instant.zero
    while !desk.isClosed {
      state.withLock { $0.report.number += 1 }
      desk.tell(.regionReport, report)
      if SystemClock.now >= next {
        next = SystemClock.now.advanced(byMilliseconds: Self.reporting)
        sql.tick(isConnected: desk.transport.isListening)
      }
      changed.wait(until: next)
    }
  }

  // MARK: Forwarded commits

  func noteForwarded(_ lsn: LSN, in term: Term) {
    guard term == replicator.view.state?.record.term else { return }
    state.withLock { state in
      if state.forwarded.map({ $0.term != term || $0.lsn < lsn }) ?? true { state.forwarded = (term, lsn, nil) }
    }
  }
  private func awaitForwarded(milliseconds: UInt64) async -> LSN? {
    guard let (term, lsn, here) = state.withLock({ $0.forwarded }) else { return .zero }
    if let here { return here }
    let deadline = SystemClock.now.advanced(byMilliseconds: milliseconds)
    repeat {
      let view = replicator.view
      // A later term has all that is left of the one before.
      if let position = view.state?.position, position.term != term || position.lsn >= lsn.value,
        position.term == view.state?.record.term
      {
        state.withLock { if $0.forwarded?.term == term, $0.forwarded?.lsn == lsn { $0.forwarded?.here = view.vdl } }
        return view.vdl
      }
      guard (try? await Task.sleep(for: .milliseconds(1))) != nil else { break }
    } while SystemClock.now < deadline
    return nil
  }
}

extension RegionHost {
  /// Asks the Region at an address what all Regions of its database have in common; ten seconds at most.
  package static func describe(at written: String, security: TCPOptions.Security) throws(MachinesError)
    -> (cluster: String, engine: String)
  {
    let address: TCPAddress
    do throws(TCPError) { address = try TCPAddress(written) } catch { throw MachinesError(error) }
    let desk = try RPCEndpoint(cluster: "", security, listening: nil)
    defer { desk.close() }
    let watch = RegionWatch(desk)
    desk.transport.dial(address)
    for _ in 0..<500 {
      if let report = watch.present.first?.report { return (report.cluster, report.engine) }
      ThreadSignal().wait(milliseconds: 20)
    }
    throw MachinesError(
      .network, desk.transport.trouble(with: address)?.description ?? "\(address): no Region answers there",
      advice: "give the address that a running Region listens on, and a --bundle where that has one")
  }
}
