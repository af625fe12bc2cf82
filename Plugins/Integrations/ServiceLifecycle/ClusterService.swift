#if ServiceLifecycle
  public import BorealisCluster
  public import ServiceLifecycle

  /// Stops a cluster gracefully when a `ServiceGroup` shuts down.
  ///
  /// A group stops its services in reverse order, so list this one before the services that use the cluster.
  ///
  ///     let cluster = try await Cluster.start(orders)
  ///     try await ServiceGroup(services: [ClusterService(cluster), server], logger: logger).run()
  public struct ClusterService: Service {
    private let cluster: Cluster

    /// Creates a service that stops `cluster` at shutdown.
    public init(_ cluster: Cluster) { self.cluster = cluster }
    /// Waits until the group ends, or the task is cancelled, and stops the cluster.
    public func run() async throws {
      // The only error is cancellation, after which the cluster must be stopped too.
      try? await gracefulShutdown()
      await cluster.stop()
    }
  }
#else
  /// A placeholder for the type that the package trait `ServiceLifecycle` enables.
  @available(*, unavailable, message: "add traits: [\"ServiceLifecycle\"] to the .package line of borealis")
  public enum ClusterService {}
#endif
