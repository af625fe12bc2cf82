public import Borealis
import BorealisGlobal
import BorealisSystem

/// A global database whose Regions all run in this process, with the lines between them that its `Link` describes.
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
/// `RegionHost` runs one Region for each process instead.
public final class GlobalDatabase: Sendable {
  /// The names of the Regions, in the order of the configuration.
  public let regions: [String]
  /// The global writer endpoint: it leads to the primary, and waits while there is none.
  ///
  /// Readers do not wait for its commits unless their consistency is `.global`; they do for those of their own Region's
  /// writer endpoint.
  public var writer: ClusterEndpoint { floating.endpoint }
  private let floating: FloatingEndpoint
  private let clusters: [ClusterConfiguration]
  private let lines: MemoryLines
  /// Those that run, and the names of those among them that are cut off.
  private let running = Guarded<(hosts: [RegionHost], isolated: Set<String>, isStopped: Bool)>(([], [], false))
  private let detached = Guarded<Set<String>>([])

  private init(_ configuration: ClusterConfiguration) {
    let all = configuration.regionalClusters
    (regions, clusters) = (all.map(\.name), all.map(\.cluster))
    (floating, lines) = (FloatingEndpoint(configuration.identifier), MemoryLines(configuration.link))
  }

  /// Starts all Regions; their volumes say which one is the primary, and for new ones that is the first.
  ///
  /// It returns when the instances of all take connections, which for a new Region is when it has copied all pages.
  ///
  /// - Throws: `.refused` for more than eleven Regions, or names or places that two of them share; what `Cluster.start`
  ///   throws.
  public static func start(_ configuration: ClusterConfiguration) async throws(ClusterError) -> GlobalDatabase {
    try check(configuration)
    let database = GlobalDatabase(configuration)
    do throws(ClusterError) {
      for name in database.regions { try await database.begin(name, mayFound: name == database.regions.first) }
      for host in database.hosts { try await host.awaitRole(ClusterStart()) }
      try await database.awaitInstances()
      try await database.apply(configuration.recoveryPoint)
    } catch {
      await database.stop()
      throw error
    }
    Task { [database] in while database.lead(), (try? await Task.sleep(for: .milliseconds(5))) != nil {} }
    return database
  }
  private static func check(_ configuration: ClusterConfiguration) throws(ClusterError) {
    let (all, link) = (configuration.regionalClusters, configuration.link)
    guard all.count <= GlobalRecord.membersMax else {
      throw .refused("a global database has \(GlobalRecord.membersMax) Regions at most, and not \(all.count)")
    }
    let places = all.map(\.cluster.storage.place.name).filter { $0 != StorageLocation.inMemory.name }
    guard Set(all.map(\.name)).count == all.count, Set(places).count == places.count else {
      throw .refused("each Region needs a name and a place for its storage of its own")
    }
    guard (0...0.5).contains(link.loss), (.zero ... .seconds(1)).contains(link.delay) else {
      throw .refused("a link has a delay of 0 to 1 s and a loss of 0 to 0.5")
    }
    guard configuration.recoveryPoint?.bound ?? .zero >= .zero else {
      throw .refused("a recovery point is zero or more")
    }
  }
  private func begin(_ name: String, mayFound: Bool) async throws(ClusterError) {
    var options = RegionHost.Options(name, listening: name)
    (options.following, options.mayFound) = (regions.filter { $0 != name }, mayFound)
    let cluster = clusters[try index(of: name)]
    let host = try await RegionHost.begin(
      cluster, options, on: RPCEndpoint(lines.end(of: name)), observedBy: ClusterStart())
    running.withLock { $0.hosts.append(host) }
  }
  private func awaitInstances() async throws(ClusterError) {
    var troubledSince: Instant?
    while !hosts.allSatisfy({ $0.cluster.offered.allSatisfy(\.member.isAvailable) }) {
      let failure = hosts.flatMap(\.cluster.recentEvents).last { $0.level != .info }
      let trouble = hosts.compactMap(\.report.trouble).first ?? failure.map { "\($0)" }
      troubledSince = trouble == nil ? nil : troubledSince ?? SystemClock.now
      if let trouble, let troubledSince, SystemClock.now > troubledSince.advanced(byMilliseconds: 60_000) {
        throw .refused(trouble)
      }
      do { try await Task.sleep(for: .milliseconds(5)) } catch { throw .stopped }
    }
  }
  /// The configuration counts at each start, also for volumes that have had another recovery point.
  private func apply(_ point: RecoveryPoint?) async throws(ClusterError) {
    do { try await leading?.setRecoveryPoint(point?.bound) } catch { throw .refused("\(error)") }
    _ = lead()
  }
  /// Ends all Regions in good order, the primary first.
  public func stop() async {
    let first = leading
    let all = running.withLock { running in
      defer { running = ([], [], true) }
      return running.hosts
    }
    floating.close()
    await first?.stop()
    for host in all { await host.stop() }
    lines.stop()
  }

  // MARK: Regions

  private var hosts: [RegionHost] { running.withLock { $0.hosts } }
  private func index(of name: String) throws(ClusterError) -> Int {
    guard let i = regions.firstIndex(of: name) else {
      throw .notFound("Region '\(name)'; there are: \(regions.joined(separator: ", "))")
    }
    return i
  }
  /// A Region by name, for what it knows and does by itself.
  public func host(_ name: String) throws(ClusterError) -> RegionHost {
    _ = try index(of: name)
    guard let host = hosts.first(where: { $0.name == name }) else { throw .refused("Region '\(name)' is lost") }
    return host
  }
  /// A Region's cluster: its readers are its own, and its writer endpoint forwards to the primary.
  ///
  /// Ask again after `restore`.
  public func region(_ name: String) throws(ClusterError) -> Cluster { try host(name).cluster }

  /// The Region that knows best: of the latest term of the largest database, the primary where that can be reached.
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
  /// The name of the primary; nil where no Region runs.
  public var primary: String? { leading?.replicator.view.state?.record.primary }
  /// Has the global endpoint follow the primary; false after the end.
  private func lead() -> Bool {
    let name = primary
    floating.lead(to: hosts.first { $0.name == name }?.cluster.offered.filter { $0.member.role == .writer } ?? [])
    return running.withLock { !$0.isStopped }
  }
  private func asked(_ region: String? = nil) throws(ManagementError) -> RegionHost {
    guard let host = hosts.first(where: { $0.name == region }) ?? leading else {
      throw ManagementError(.refused, "no Region runs")
    }
    return host
  }

  /// How the Regions are.
  public func status() throws(ManagementError) -> GlobalStatus { try asked().status }
  /// As `RegionHost.switchover`; the global endpoint leads to the new primary on return.
  @discardableResult
  public func switchover(to region: String? = nil) async throws(ManagementError) -> RegionChange {
    defer { _ = lead() }
    return try await asked().switchover(to: region)
  }
  /// As `RegionHost.failover`; the global endpoint leads to the new primary on return.
  @discardableResult
  public func failover(to region: String? = nil, allowingLoss: Bool) async throws(ManagementError) -> RegionChange {
    defer { _ = lead() }
    return try await asked(region).failover(to: region, allowingLoss: allowingLoss)
  }
  /// Makes a secondary a database of its own; `region` goes on giving its cluster, and the global endpoint ignores it.
  public func detach(_ region: String) async throws(ManagementError) {
    let isNew = detached.withLock { $0.insert(region).inserted }
    do { try await asked(region).detach(region) } catch {
      if isNew { detached.withLock { _ = $0.remove(region) } }
      throw error
    }
  }

  // MARK: Faults, for tests and drills

  /// Cuts a Region off from all others, or connects it again; it goes on running.
  public func setIsolated(_ region: String, _ isIsolated: Bool) throws(ClusterError) {
    _ = try index(of: region)
    running.withLock { if isIsolated { $0.isolated.insert(region) } else { $0.isolated.remove(region) } }
    lines.setIsolated(region, isIsolated)
  }
  /// Takes a Region away without a word to the others; a volume in memory is gone with it.
  public func lose(_ region: String) async throws(ClusterError) {
    let lost = try host(region)
    try setIsolated(region, true)
    running.withLock { $0.hosts.removeAll { $0 === lost } }
    _ = lead()
    await lost.stop()
  }
  /// Starts a Region again that was lost; it returns once that has a role.
  public func restore(_ region: String) async throws(ClusterError) {
    guard !hosts.contains(where: { $0.name == region }) else { throw .refused("Region '\(region)' runs") }
    try setIsolated(region, false)
    try await begin(region, mayFound: false)
    let restored = try host(region)
    do { try await restored.awaitRole(ClusterStart()) } catch {
      running.withLock { $0.hosts.removeAll { $0 === restored } }
      throw error
    }
  }
}
