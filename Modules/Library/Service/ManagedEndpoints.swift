#if Router
  import Borealis
  import BorealisClusterDirectory
  import BorealisRouter
  import BorealisSystem

  /// The endpoints and instances of a managed cluster, each listening on its own address from `network.json`.
  actor ManagedEndpoints {
    private let cluster: Cluster
    private let engine: ServerEngine
    private let directory: String
    private let router: EndpointRouter
    /// The last update that was begun; the next one waits for it.
    private var lastUpdate: Task<Void, any Error>?
    private var watch: Task<Void, Never>?

    private init(_ cluster: Cluster, _ engine: ServerEngine, _ router: EndpointRouter, in directory: String) {
      (self.cluster, self.engine, self.router, self.directory) = (cluster, engine, router, directory)
    }

    /// Opens all routes, or returns nil if no service manages the cluster; nothing listens after an error.
    static func start(_ cluster: Cluster, _ engine: ServerEngine?, in directory: String) async throws
      -> ManagedEndpoints?
    {
      guard let engine, engine.network != nil else { return nil }
      // The kernel takes only 64 socket lookup programs, and a service may run more clusters than that.
      let router = try await EndpointRouter.start(cluster, [], forwarding: .relay) { error in
        LineWriter.errors.add("warning: \(error)")
      }
      let endpoints = ManagedEndpoints(cluster, engine, router, in: directory)
      await endpoints.followScaler(cluster.events)
      do { try await endpoints.update() } catch {
        await endpoints.stop()
        throw error
      }
      return endpoints
    }
    /// Updates the routes after each change that is requested, and counts their connections in each status.
    nonisolated func serve(with hooks: inout ManagementService.Hooks) {
      hooks.onStatus = { [router] in await router.counted($0) }
      hooks.onEndpoints = { [self] ports in
        guard ports.isEmpty else {
          throw ManagementError(.refused, "all endpoints of a managed cluster have the same port; omit the port")
        }
        try await update()
      }
      hooks.onChange = { [self, save = hooks.onChange] in
        try await save()
        try await update()
      }
    }
    func stop() async {
      watch?.cancel()
      await router.stop()
    }

    private func followScaler(_ events: AsyncStream<ClusterEvent>) {
      watch = Task {
        for await event in events {
          switch event.kind {
          case .readersScaled, .instanceStarted, .instanceRemoved:
            do { try await update() } catch {
              if !Task.isCancelled { LineWriter.errors.add("warning: \(error)") }
            }
          default: break
          }
        }
      }
    }
    private func update() async throws {
      let update = Task { [before = lastUpdate] in
        _ = await before?.result
        try await replaceRoutes(with: try await wantedRoutes())
      }
      lastUpdate = update
      try await update.value
    }
    /// Returns a route for each endpoint and instance to which `network.json` gives an address now.
    private func wantedRoutes() async throws -> [Route] {
      let loaded = try await onThread(throwing: { [directory] in try ManagedNetwork.load(from: directory) })
      guard let network = loaded else {
        throw ControlError("network.json is missing in \(directory); restart `borealis serve` to write it again")
      }
      let custom = cluster.customEndpoints.compactMap { try? cluster.endpoint($0.name) }
      let endpoints = [cluster.writer, cluster.reader] + custom + cluster.instances.map { cluster.instance($0) }
      return endpoints.compactMap { endpoint in
        guard let host = network.host(of: "\(endpoint.endpoint)") else { return nil }
        var route = Route(endpoint, host: "\(network.prefix).\(host)", port: network.port)
        (route.refusal, route.admission) = (engine.refusal(for: endpoint, host: nil), engine.admission)
        return route
      }
    }
    /// Opens as many of the routes as possible, and throws the first failure.
    private func replaceRoutes(with wanted: [Route]) async throws(ControlError) {
      for old in router.routes where !wanted.contains(where: { ($0.name, $0.address) == (old.name, old.address) }) {
        await router.close(old.name)
        cluster.setAddress(nil, ofEndpoint: old.name)
      }
      var failure: ControlError?
      for route in wanted {
        if router.routes.contains(where: { $0.name == route.name }) {
          if case .custom = route.endpoint.endpoint { await router.change(route.endpoint) }
          continue
        }
        do throws(RouterError) {
          cluster.setAddress(try await router.open(route).address, ofEndpoint: route.name)
        } catch {
          let advice = "stop the process that uses the address (`ss -ltnp` shows it), or give the cluster another port"
          failure =
            failure
            ?? ControlError("endpoint '\(route.name)' cannot listen on \(error.address): \(error.detail); \(advice)")
        }
      }
      if let failure { throw failure }
    }
  }

  extension Route {
    fileprivate var name: String { "\(endpoint.endpoint)" }
  }
#else
  import Borealis
  import BorealisClusterDirectory

  /// A placeholder for builds without the trait Router, which cannot run managed clusters.
  struct ManagedEndpoints {
    static func start(_ cluster: Cluster, _ engine: ServerEngine?, in directory: String) async throws -> Self? {
      guard engine?.network != nil else { return nil }
      throw ControlError("a managed cluster needs endpoints; rebuild borealis with the trait Router")
    }
    func serve(with hooks: inout ManagementService.Hooks) {}
    func stop() async {}
  }
#endif
