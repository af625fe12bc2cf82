public import Borealis
import BorealisSystem

/// A running configuration of any kind: a single cluster, one host, one Region, or a whole global database.
///
///     let deployment = try await Deployment.start(configuration)
///     try await deployment.writer.execute("CREATE TABLE orders (id INTEGER PRIMARY KEY)")
///     await deployment.stop()
///
/// The parts of the configuration decide the kind. With `Region` parts, all Regions run in this process. With
/// `ClusterHost.Options` or `RegionHost.Options` as a part, this process is one of several. With a `Directory` from
/// `BorealisService`, the cluster runs in a cluster directory, as it does with `borealis up`.
///
/// Keep the value until you call `stop()`. A deployment that is released earlier keeps running, and warns on standard
/// error and with the event `clusterNotStopped`.
public struct Deployment: Sendable, Stoppable {
  private enum Running {
    case cluster(Cluster)
    case host(ClusterHost)
    case region(RegionHost)
    case global(GlobalDatabase)
  }
  /// The service that runs the cluster in a directory and is responsible for stopping it.
  package struct Owner: Sendable {
    package let directory: String
    package let management: ManagementService
    package let task: Task<Void, any Error>

    package init(directory: String, management: ManagementService, task: Task<Void, any Error>) {
      self.directory = directory
      self.management = management
      self.task = task
    }
    /// Stops the cluster, and returns when its directory is unlocked.
    package func stop() async {
      management.hooks.onStop()
      _ = await task.result
    }
  }
  /// Warns when the last copy of a deployment is released while its cluster runs.
  private final class ReleaseWarning: Sendable {
    let cluster: Guarded<Cluster?>

    init(_ cluster: Cluster?) { self.cluster = Guarded(cluster) }
    deinit {
      cluster.withLock { $0 }?.warnIfNotStopped(
        "the deployment was released without `stop()`, so its files stay open and its directory, if it has one, stays "
          + "locked; keep the `Deployment` until you call `stop()`, or use `Deployment.with`")
    }
  }
  private let running: Running
  package var owner: Owner?
  private var releaseWarning: ReleaseWarning?

  /// Starts any configuration, with SQLite if it names no engine.
  ///
  /// The call creates the volumes or opens the existing ones, and returns when the instances accept connections.
  ///
  /// - Throws: What `Cluster.start` throws, or what `GlobalDatabase.start` throws if the configuration lists Regions.
  ///   The error is `.stopped` if the task is cancelled. Nothing is left running after an error.
  public static func start(_ configuration: ClusterConfiguration) async throws(ClusterError) -> Deployment {
    let starters = configuration.deploymentParts.compactMap { $0 as? any DeploymentStarter }
    if Task.isCancelled { throw .stopped }
    var deployment =
      if let starter = starters.last { try await starter.start(configuration) } else {
        try await start(configuration, observedBy: ClusterStart())
      }
    guard Task.isCancelled else {
      deployment.warnOnRelease()
      return deployment
    }
    await Task { [deployment] in await deployment.stop() }.value
    throw .stopped
  }
  package static func start(_ configuration: ClusterConfiguration, observedBy start: ClusterStart)
    async throws(ClusterError) -> Deployment
  {
    guard configuration.regions.isEmpty else {
      return Deployment(running: .global(try await GlobalDatabase.start(configuration)))
    }
    var plain = configuration
    plain.deploymentParts.removeAll { $0 is ClusterHost.Options || $0 is RegionHost.Options }
    let region = configuration.deploymentParts.compactMap { $0 as? RegionHost.Options }.last
    if var host = configuration.deploymentParts.compactMap({ $0 as? ClusterHost.Options }).last {
      host.region = region ?? host.region
      return Deployment(running: .host(try await ClusterHost.start(plain, host, observedBy: start)))
    }
    guard let region else { return Deployment(running: .cluster(try await Cluster.start(plain, observedBy: start))) }
    return Deployment(running: .region(try await RegionHost.start(plain, region, observedBy: start)))
  }

  private mutating func warnOnRelease() {
    // A plain cluster is all that its deployment has, and it warns by itself.
    if case .cluster = running, owner == nil { return }
    releaseWarning = ReleaseWarning(try? primary)
  }
  /// Returns an object whose `stop()` can replace that of the deployment, which therefore need not be kept.
  private func handingOver<Part>(_ part: Part) -> Part {
    if owner == nil { releaseWarning?.cluster.withLock { $0 = nil } }
    return part
  }

  /// Starts a configuration, runs `body`, and stops the deployment whether `body` returns or throws.
  public static func with<T: Sendable>(
    _ configuration: ClusterConfiguration, _ body: (Deployment) async throws -> T
  ) async throws -> T {
    let deployment = try await start(configuration)
    let result: Result<T, any Error>
    do { result = .success(try await body(deployment)) } catch { result = .failure(error) }
    await deployment.stop()
    return try result.get()
  }

  /// The endpoint of the writer, which follows failovers, including those between Regions.
  ///
  /// If this process runs all Regions, this is `GlobalDatabase.writer`. A read is then certain to see the commits made
  /// through this endpoint only if the read uses `.global` consistency.
  public var writer: ClusterEndpoint {
    switch running {
    case .cluster(let cluster): cluster.writer
    case .host(let host): host.cluster.writer
    case .region(let region): region.cluster.writer
    case .global(let database): database.writer
    }
  }

  /// The primary Region's cluster if this process runs all Regions, and otherwise the only cluster of this process.
  ///
  /// - Throws: `.refused` while the primary Region is lost, and `.stopped` if no Region is running.
  public var primary: Cluster {
    get throws(ClusterError) {
      switch running {
      case .cluster(let cluster): return cluster
      case .host(let host): return host.cluster
      case .region(let region): return region.cluster
      case .global(let database):
        guard let name = database.primary else { throw .stopped }
        return try database.region(name)
      }
    }
  }

  /// The global database, for switchovers and for access to each Region, or nil unless this process runs all Regions.
  public var globalDatabase: GlobalDatabase? {
    if case .global(let database) = running { handingOver(database) } else { nil }
  }

  /// This process's host of a multi-host cluster, or nil if the deployment is of another kind.
  public var host: ClusterHost? { if case .host(let host) = running { handingOver(host) } else { nil } }
  /// This process's Region, or nil if there are no Regions or this process runs all of them.
  public var region: RegionHost? {
    if case .region(let region) = running { handingOver(region) } else { host?.region }
  }

  /// Stops all instances and storage nodes gracefully; acknowledged commits are already durable.
  public func stop() async {
    if let owner { return await owner.stop() }
    switch running {
    case .cluster(let cluster): await cluster.stop()
    case .host(let host): await host.stop()
    case .region(let region): await region.stop()
    case .global(let database): await database.stop()
    }
  }
}

extension ClusterHost: Stoppable {}
extension RegionHost: Stoppable {}
extension GlobalDatabase: Stoppable {}

/// A configuration part that replaces the default way of starting a deployment.
package protocol DeploymentStarter: ClusterPart {
  func start(_ configuration: ClusterConfiguration) async throws(ClusterError) -> Deployment
}

extension ClusterHost.Options: ClusterPart {
  /// Makes `Deployment.start` run one host of a multi-host cluster.
  public func add(to configuration: inout ClusterConfiguration) {
    configuration.noteListed(self, named: "ClusterHost.Options")
    configuration.deploymentParts.append(self)
  }
}
extension RegionHost.Options: ClusterPart {
  /// Makes `Deployment.start` run one Region of a global database.
  public func add(to configuration: inout ClusterConfiguration) {
    configuration.noteListed(self, named: "RegionHost.Options")
    configuration.deploymentParts.append(self)
  }
}
