public import Borealis

/// A running configuration: a single cluster, or a global database if the configuration lists Regions.
///
///     let deployment = try await Deployment.start(configuration)
///     try await deployment.writer.execute("CREATE TABLE orders (id INTEGER PRIMARY KEY)")
///     await deployment.stop()
///
/// Use it when the same code has to run configurations with and without Regions. All Regions run in this process.
public struct Deployment: Sendable {
  private enum Running {
    case cluster(Cluster)
    case global(GlobalDatabase)
  }
  private let running: Running

  /// Starts any configuration, with SQLite if it names no engine.
  ///
  /// The call creates the volumes or opens the existing ones, and returns when the instances accept connections.
  ///
  /// - Throws: What `Cluster.start` throws, or what `GlobalDatabase.start` throws if the configuration lists Regions.
  ///   Nothing is left running after an error.
  public static func start(_ configuration: ClusterConfiguration) async throws(ClusterError) -> Deployment {
    if configuration.regions.isEmpty { return Deployment(running: .cluster(try await Cluster.start(configuration))) }
    return Deployment(running: .global(try await GlobalDatabase.start(configuration)))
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
  /// With Regions this is `GlobalDatabase.writer`, whose commits a reader waits for only with `.global` consistency.
  public var writer: ClusterEndpoint {
    switch running {
    case .cluster(let cluster): cluster.writer
    case .global(let database): database.writer
    }
  }

  /// The cluster that has the writer now: the only cluster, or that of the primary Region.
  ///
  /// - Throws: `.refused` while the primary Region is lost, and `.stopped` if no Region is running.
  public var primary: Cluster {
    get throws(ClusterError) {
      switch running {
      case .cluster(let cluster): return cluster
      case .global(let database):
        guard let name = database.primary else { throw .stopped }
        return try database.region(name)
      }
    }
  }

  /// The global database, for switchovers and for access to each Region, or nil if there are no Regions.
  public var globalDatabase: GlobalDatabase? {
    if case .global(let database) = running { database } else { nil }
  }

  /// Stops all instances and storage nodes gracefully; acknowledged commits are already durable.
  public func stop() async {
    switch running {
    case .cluster(let cluster): await cluster.stop()
    case .global(let database): await database.stop()
    }
  }
}
