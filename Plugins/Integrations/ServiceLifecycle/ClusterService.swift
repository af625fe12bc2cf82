#if ServiceLifecycle
  public import BorealisCluster
  public import ServiceLifecycle

  /// Stops a cluster or a `Deployment` gracefully when a `ServiceGroup` shuts down.
  ///
  /// A group stops its services in reverse order, so list this one before the services that use the cluster.
  ///
  ///     let cluster = try await Cluster.start(orders)
  ///     try await ServiceGroup(services: [ClusterService(cluster), server], logger: logger).run()
  public struct ClusterService: Service {
    private let stop: @Sendable () async -> Void

    /// Creates a service that stops `cluster` at shutdown, and unlocks its `Directory` if it has one.
    public init(_ cluster: Cluster) { stop = { await cluster.stopWithOwner() } }
    /// Creates a service that stops a `Deployment` of any kind at shutdown, or a host, Region or global database.
    public init(_ deployment: some Stoppable) { stop = { await deployment.stop() } }
    /// Waits until the group ends, or the task is cancelled, and stops the cluster.
    public func run() async throws {
      // The only error is cancellation, after which the cluster must be stopped too.
      try? await gracefulShutdown()
      await stop()
    }
  }
#else
  /// A placeholder for the type that the package trait `ServiceLifecycle` enables.
  @available(*, unavailable, message: "add traits: [\"ServiceLifecycle\"] to the .package line of borealis")
  public enum ClusterService {}
#endif
