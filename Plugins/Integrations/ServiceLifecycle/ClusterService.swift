#if ServiceLifecycle
  public import BorealisCluster
  public import ServiceLifecycle

  /// A cluster as a service of a `ServiceGroup`: it ends in good order with the group, after the services that use it.
  ///
  ///     let cluster = try await Cluster.start(orders)
  ///     try await ServiceGroup(services: [ClusterService(cluster), server], logger: logger).run()
  public struct ClusterService: Service {
    private let cluster: Cluster

    /// A service that ends `cluster`.
    public init(_ cluster: Cluster) { self.cluster = cluster }
    /// Waits until the group ends, or the task is cancelled, and stops the cluster.
    public func run() async throws {
      try? await gracefulShutdown()
      await cluster.stop()
    }
  }
#else
  /// Is there with the trait `ServiceLifecycle`.
  @available(*, unavailable, message: "add traits: [\"ServiceLifecycle\"] to the .package line of borealis")
  public enum ClusterService {}
#endif
