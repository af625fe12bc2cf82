public import Borealis
import BorealisGlobal
import BorealisSystem

/// A global database whose Regions all run in this process, connected by the simulated network that `Link` describes.
///
///     let database = try await GlobalDatabase.start(
///       ClusterConfiguration("orders") {
///         Region("eu-west-1") { Writer() }
///         Region("us-east-1") { Readers(2) }
///       })
///     try await database.writer.execute("…")
///     try await database.region("us-east-1").reader.rows("…")
///     try await database.switchover(to: "us-east-1")
///
/// Replication between Regions is asynchronous unless a recovery point objective is set. To run each Region in its own
/// process, use `RegionHost`.
public final class GlobalDatabase: Sendable {
  /// The names of the Regions, in the order of the configuration.
  public let regions: [String]
  /// The global writer endpoint.
  ///
  /// It routes to the primary Region, and connections wait while there is none.
  ///
  /// A read is certain to see the commits made through this endpoint only if it uses `.global` consistency. The default
  /// consistency covers only the commits made through the writer endpoint of the reader's own Region.
  public var writer: ClusterEndpoint { floating.endpoint }
  private let floating: FloatingEndpoint
  private let clusters: [ClusterConfiguration]
  private let network: RegionNetwork
  /// The running Regions, the names of the partitioned ones, and whether the database has been stopped.
  private let running = Guarded<(hosts: [RegionHost], isolated: Set<String>, isStopped: Bool)>(([], [], false))
  private let detached = Guarded<Set<String>>([])

  private init(_ configuration: ClusterConfiguration) {
    let all = configuration.regionalClusters
    (regions, clusters) = (all.map(\.name), all.map(\.cluster))
    (floating, network) = (FloatingEndpoint(for: configuration), RegionNetwork(configuration.link))
  }

  /// Starts all Regions.
  ///
  /// The volumes record which Region is the primary; in a new database it is the first Region.
  ///
  /// The call returns when all instances accept connections. A new secondary Region first has to copy all pages of the
  /// primary. If a recorded Region is not in the configuration, or the primary has older data than a secondary, the
  /// call warns and returns without a writer, so that you can call `failover(to:allowingLoss:)`.
  ///
  /// - Throws: `.refused` if there are more than 11 Regions, if two Regions share a name or a storage location, if the
  ///   link's delay is outside 0 to 1 s or its loss rate outside 0 to 0.5, or if the recovery point objective is
  ///   negative; and the errors of `Cluster.start`.
  public static func start(_ configuration: ClusterConfiguration) async throws(ClusterError) -> GlobalDatabase {
    if let problem = configuration.layoutProblems.first { throw .refused("\(problem)") }
    do throws(ClusterConfigurationError) { try configuration.validate() } catch { throw .configuration(error) }
    let database = GlobalDatabase(configuration)
    do throws(ClusterError) {
      for name in database.regions { try await database.begin(name, mayFound: name == database.regions.first) }
      for host in database.hosts { try await host.awaitRole(ClusterStart()) }
      if !database.reportMissingPrimary(), try await database.awaitInstances() {
        try await database.apply(database.clusters[0].recoveryPoint)
      }
    } catch {
      await database.stop()
      throw error
    }
    Task { [database] in while database.route(), (try? await Task.sleep(for: .milliseconds(5))) != nil {} }
    return database
  }
  /// Warns and returns true if the volumes name a primary that the configuration does not list.
  private func reportMissingPrimary() -> Bool {
    guard let primary, !regions.contains(primary) else { return false }
    leading?.cluster.warn(
      "the database has no writer, because its primary Region '\(primary)' is not in the configuration; list that "
        + "Region, or call `GlobalDatabase.failover(allowingLoss: true)` if its volume is lost")
    return true
  }
  /// Starts one Region, which may create the global database only if `mayFound` is true.
  private func begin(_ name: String, mayFound: Bool) async throws(ClusterError) {
    var options = RegionHost.Options(name, listening: name)
    (options.following, options.mayFound) = (regions.filter { $0 != name }, mayFound)
    if clusters.contains(where: { !$0.storage.place.isEphemeral }) {
      options.regionsWithoutStorage = zip(regions, clusters).filter(\.1.storage.place.isUnspecified).map(\.0)
    }
    let cluster = clusters[try index(of: name)]
    let host = try await RegionHost.begin(
      cluster, options, on: RPCEndpoint(network.end(of: name)), observedBy: ClusterStart())
    running.withLock { $0.hosts.append(host) }
  }
  /// Waits until all instances are available, and throws if problems are reported for a minute without interruption.
  ///
  /// - Returns: False if the primary waits for something that only the caller can change.
  private func awaitInstances() async throws(ClusterError) -> Bool {
    var problemSince: Instant?
    while !hosts.allSatisfy({ $0.cluster.offered.allSatisfy(\.member.isAvailable) }) {
      if let host = leading, host.reasonForWaiting != nil, let state = host.replicator.view.state,
        state.isBehind || state.record.members.contains(where: { !regions.contains($0.name) })
      {
        return false
      }
      let failure = hosts.flatMap(\.cluster.recentEvents).last { $0.level != .info }
      let problem = hosts.compactMap(\.report.trouble).first ?? failure.map { "\($0)" }
      problemSince = problem == nil ? nil : problemSince ?? SystemClock.now
      if let problem, let problemSince, SystemClock.now > problemSince.advanced(byMilliseconds: 60_000) {
        throw .refused(problem)
      }
      do { try await Task.sleep(for: .milliseconds(5)) } catch { throw .stopped }
    }
    return true
  }
  /// Applies the configured recovery point objective, which overrides the stored one at each start.
  private func apply(_ point: RecoveryPoint?) async throws(ClusterError) {
    do { try await leading?.setRecoveryPoint(point?.bound) } catch { throw .refused("\(error)") }
    _ = route()
  }
  /// Stops all Regions gracefully, starting with the primary.
  public func stop() async {
    let first = leading
    let all = running.withLock { running in
      defer { running = ([], [], true) }
      return running.hosts
    }
    floating.close()
    await first?.stop()
    for host in all { await host.stop() }
    network.stop()
  }

  // MARK: Regions

  private var hosts: [RegionHost] { running.withLock { $0.hosts } }
  private func index(of name: String) throws(ClusterError) -> Int {
    guard let i = regions.firstIndex(of: name) else {
      throw .notFound("Region '\(name)'; the Regions are: \(regions.joined(separator: ", "))")
    }
    return i
  }
  /// Returns the `RegionHost` of a Region, through which you can get that Region's status and run operations there.
  ///
  /// - Throws: `.notFound` for an unknown name; `.refused` if the Region is not running.
  public func host(_ name: String) throws(ClusterError) -> RegionHost {
    _ = try index(of: name)
    guard let host = hosts.first(where: { $0.name == name }) else { throw .refused("Region '\(name)' is not running") }
    return host
  }
  /// Returns a Region's cluster.
  ///
  /// Its readers are local, and its writer endpoint forwards writes to the primary.
  ///
  /// Restarting the Region with `restore(_:)` replaces its `Cluster` object, so call this method again afterwards.
  ///
  /// - Throws: `.notFound` for an unknown name; `.refused` if the Region is not running.
  public func region(_ name: String) throws(ClusterError) -> Cluster { try host(name).cluster }

  /// The Region whose knowledge of the global database is used for routing and for operations.
  ///
  /// The criteria, in order of priority, are that the Region has not been made standalone by `detach(_:)`, knows the
  /// latest term, is not partitioned, and is the primary.
  private var leading: RegionHost? {
    let (all, isolated) = running.withLock { ($0.hosts, $0.isolated) }
    let ranked = all.compactMap { host in host.replicator.view.state.map { (host: host, state: $0) } }
    func rank(_ one: (host: RegionHost, state: RegionState)) -> (Int, Term, Int, Int) {
      let isAlone = one.state.record.members.count == 1 && detached.withLock { $0.contains(one.host.name) }
      return (
        isAlone ? 0 : 1, one.state.record.term, isolated.contains(one.host.name) ? 0 : 1, one.state.isPrimary ? 1 : 0
      )
    }
    return ranked.max { rank($0) < rank($1) }?.host
  }
  /// The name of the primary Region, or nil if no Region is running.
  public var primary: String? { leading?.replicator.view.state?.record.primary }
  /// Routes the global writer endpoint to the current primary, and returns false once the database has stopped.
  private func route() -> Bool {
    let name = primary
    floating.route(to: hosts.first { $0.name == name }?.cluster.offered.filter { $0.member.role == .writer } ?? [])
    return running.withLock { !$0.isStopped }
  }
  private func asked(_ region: String? = nil) throws(ManagementError) -> RegionHost {
    guard let host = hosts.first(where: { $0.name == region }) ?? leading else {
      throw ManagementError(.refused, "no Region is running")
    }
    return host
  }

  /// Returns the role, state and replication lag of every Region.
  ///
  /// - Throws: `.refused` if no Region is running.
  public func status() throws(ManagementError) -> GlobalStatus { try asked().status }
  /// Promotes a secondary Region without data loss, with the defaults and errors of `RegionHost.switchover(to:)`.
  ///
  /// When the call returns, `writer` routes to the new primary.
  @discardableResult
  public func switchover(to region: String? = nil) async throws(ManagementError) -> RegionChange {
    defer { _ = route() }
    return try await asked().switchover(to: region)
  }
  /// Promotes a secondary Region without waiting for the primary, as `RegionHost.failover(to:allowingLoss:)` does.
  ///
  /// Commits that were not replicated are lost. When the call returns, `writer` routes to the new primary.
  @discardableResult
  public func failover(to region: String? = nil, allowingLoss: Bool) async throws(ManagementError) -> RegionChange {
    defer { _ = route() }
    return try await asked(region).failover(to: region, allowingLoss: allowingLoss)
  }
  /// Turns a secondary Region into a standalone database.
  ///
  /// `region(_:)` still returns it, and `writer` ignores it.
  ///
  /// - Throws: `.notFound` for an unknown name; `.refused` for the primary, or before the initial copy is complete.
  public func detach(_ region: String) async throws(ManagementError) {
    let isNew = detached.withLock { $0.insert(region).inserted }
    do { try await asked(region).detach(region) } catch {
      if isNew { detached.withLock { _ = $0.remove(region) } }
      throw error
    }
  }

  // MARK: Faults, for tests and drills

  /// Partitions a Region from all others, or reconnects it.
  ///
  /// The Region keeps running.
  ///
  /// - Throws: `.notFound` for an unknown name.
  public func setIsolated(_ region: String, _ isIsolated: Bool) throws(ClusterError) {
    _ = try index(of: region)
    running.withLock { if isIsolated { $0.isolated.insert(region) } else { $0.isolated.remove(region) } }
    network.setIsolated(region, isIsolated)
  }
  /// Simulates the outage of a Region: stops it without notifying the others.
  ///
  /// If the Region's volume is stored in memory, its data is lost.
  ///
  /// - Throws: `.notFound` for an unknown name; `.refused` if the Region is not running.
  public func lose(_ region: String) async throws(ClusterError) {
    let lost = try host(region)
    try setIsolated(region, true)
    running.withLock { $0.hosts.removeAll { $0 === lost } }
    _ = route()
    await lost.stop()
  }
  /// Restarts a Region after `lose(_:)`, and returns when it is a secondary, or a primary that writes or waits.
  ///
  /// - Throws: `.notFound` for an unknown name; `.refused` if the Region is running; and the errors of its start.
  public func restore(_ region: String) async throws(ClusterError) {
    guard !hosts.contains(where: { $0.name == region }) else { throw .refused("Region '\(region)' is already running") }
    try setIsolated(region, false)
    try await begin(region, mayFound: false)
    let restored = try host(region)
    do { try await restored.awaitRole(ClusterStart()) } catch {
      running.withLock { $0.hosts.removeAll { $0 === restored } }
      throw error
    }
  }
}
