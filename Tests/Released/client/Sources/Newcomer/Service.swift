#if WITH_TRAITS
  import Borealis
  import BorealisServiceLifecycle
  import Logging
  import ServiceLifecycle

  /// A service that still needs its cluster while it ends.
  private struct Shop: Service {
    let writer: ClusterEndpoint
    let started: AsyncStream<Void>.Continuation

    func run() async throws {
      started.finish()
      try await gracefulShutdown()
      try await writer.execute("CREATE TABLE farewell (id INTEGER)")
    }
  }

  /// A cluster ends with its group, after the services that use it; and with the task of its service.
  func service() async throws {
    let cluster = try await Cluster.inMemory("shop")
    let (start, started) = AsyncStream.makeStream(of: Void.self)
    let services: [any Service] = [ClusterService(cluster), Shop(writer: cluster.writer, started: started)]
    let group = ServiceGroup(services: services, logger: Logger(label: "shop"))
    let running = Task { try await group.run() }
    for await _ in start {}
    await group.triggerGracefulShutdown()
    try await running.value
    try demand(await isStopped(cluster), "a cluster ends with its group")

    let other = try await Cluster.inMemory("other")
    let alone = Task { try await ClusterService(other).run() }
    alone.cancel()
    try await alone.value
    try demand(await isStopped(other), "a cluster ends with the task of its service")
  }

  private func isStopped(_ cluster: Cluster) async -> Bool {
    do {
      _ = try await cluster.writer.rows("SELECT 1")
      return false
    } catch {
      return !error.isRetryable
    }
  }
#endif
