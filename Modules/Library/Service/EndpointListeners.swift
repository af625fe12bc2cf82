import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisMachines
import BorealisRouter
import BorealisSystem

#if Router
  /// Opens and closes the listening sockets of a cluster's endpoints, for a server engine.
  ///
  /// Each socket is a *route*, whose connections the router forwards to an instance.
  ///
  /// A cluster that `borealis serve` manages gives each endpoint and instance its own address from `network.json`. Any
  /// other cluster gives each endpoint a port on one address, and runs a DNS server.
  actor EndpointListeners: ClusterFeature {
    private let cluster: Cluster
    private let engine: ServerEngine
    private let host: ClusterHost?
    private let region: RegionHost?
    private let directory: String
    private let router: EndpointRouter
    /// The loopback address to which the configured host name resolves on this machine, if there is one.
    ///
    /// The endpoints listen on it too, because local clients that connect by that name arrive there.
    private let loopback: String?
    /// The ports by the name of the endpoint, or nil while the endpoints are closed.
    private(set) var ports: [String: UInt16]?
    private var names: NameServer?
    /// The last update that was begun; the next one waits for it.
    private var lastUpdate: Task<Void, any Error>?
    private var watch: Task<Void, Never>?

    /// Opens all endpoints; after an error, which names the port, nothing listens.
    init(_ deployment: Deployment, _ engine: ServerEngine, _ file: ClusterFile, in directory: String, isRelayed: Bool?)
      async throws
    {
      cluster = try deployment.primary
      self.engine = engine
      self.directory = directory
      host = deployment.host
      region = deployment.region
      ports = file.ports ?? [:]
      loopback = await onThread {
        guard let name = file.listeningHost, name != engine.endpointHost, engine.network == nil else { return nil }
        return TCPAddress(host: name, port: 0).ownLoopback
      }
      // Kernel forwarding works only within this machine, so the relay is used if the cluster has a listening address
      // that other machines may use. A managed cluster uses the relay too, because the API service may run more
      // clusters than kernel forwarding supports.
      let needsRelay = isRelayed == true || engine.network != nil || file.listeningHost ?? file.listen != nil
      let forwarding: Forwarding = needsRelay ? .relay : isRelayed == nil ? .automatic : .kernel
      router = try await EndpointRouter.start(cluster, [], forwarding: forwarding) { error in
        LineWriter.errors.add("warning: \(error)")
      }
      if engine.network != nil { followScaler(cluster.events) }
      let advice = """
        choose another port with --port for a new cluster, or with "ports" in \(ClusterFile.path(in: directory)) for \
        an existing one. The cluster was stopped, and its data is unchanged
        """
      do { try await update(advice: advice) } catch {
        await stop()
        throw error
      }
    }
    nonisolated func start(with hooks: inout ManagementService.Hooks) async {
      hooks.onEndpoints = { [self] requested in
        guard requested.isEmpty || engine.network == nil else {
          throw ManagementError(.refused, "all endpoints of a managed cluster have the same port; omit the port")
        }
        try await update(requested, advice: "specify another port, or omit the port to use any free one")
      }
    }
    func followChange() async throws { if engine.network != nil { try await update() } }
    /// Stops listening on all ports and then listens on `new`, unless it is nil; established connections stay open.
    func move(to new: [String: UInt16]?) async throws {
      ports = nil
      try await update()
      ports = new
      try await update(advice: "run the command again when the port is free")
    }
    func stop() async {
      watch?.cancel()
      await router.stop()
      await names?.stop()
    }
    /// The address of the DNS server, if it runs.
    var nameServer: EngineAddress? { names?.address }

    private func followScaler(_ events: AsyncStream<ClusterEvent>) {
      watch = Task {
        for await event in events {
          switch event.kind {
          case .readersScaled, .instanceStarted, .instanceRemoved:
            do { try await update() } catch { if !Task.isCancelled { LineWriter.errors.add("warning: \(error)") } }
          default: break
          }
        }
      }
    }
    private func update(_ requested: [String: UInt16] = [:], advice: String = "") async throws {
      let update = Task { [before = lastUpdate] in
        _ = await before?.result
        try await replaceRoutes(with: try await wantedRoutes(requested), advice: advice)
        guard engine.network == nil else { return }
        guard let known = ports else { return await names.take()?.stop() ?? () }
        // The port is stored, so it should lie above the range that Linux assigns to clients, which could take it while
        // the server is stopped. If these attempts fail, the kernel chooses the port.
        for _ in 0..<8 where names == nil && known[ClusterFile.nameServer] == nil {
          names = try? await NameServer.start(cluster, port: .random(in: 61_000...65_535))
        }
        do throws(RouterError) {
          if names == nil { names = try await NameServer.start(cluster, port: known[ClusterFile.nameServer] ?? 0) }
        } catch { throw failure("the DNS server", error, advice, isDatagram: true) }
        ports?[ClusterFile.nameServer] = names?.address.port
      }
      lastUpdate = update
      try await update.value
    }
    private func wantedRoutes(_ requested: [String: UInt16]) async throws -> [Route] {
      // An endpoint may have been removed since it was listed.
      let endpoints =
        [cluster.writer, cluster.reader] + cluster.customEndpoints.compactMap { try? cluster.endpoint($0.name) }
      guard let ports = ports?.merging(requested, uniquingKeysWith: { $1 }) else { return [] }
      guard engine.network != nil else {
        return endpoints.map { route($0, host: engine.endpointHost, port: ports["\($0.endpoint)"] ?? 0) }
      }
      guard let network = try await onThread(throwing: { [directory] in try ManagedNetwork.load(from: directory) })
      else {
        throw ControlError("network.json is missing in \(directory); restart `borealis serve` to write it again")
      }
      return (endpoints + cluster.instances.map { cluster.instance($0) }).compactMap { endpoint in
        network.host(of: "\(endpoint.endpoint)").map {
          // In a service on several machines, the gateways listen on the addresses of `network.json` and forward
          // clients to this route, so the route can use any free port.
          guard network.service == nil else { return route(endpoint, host: engine.endpointHost, port: 0) }
          return route(endpoint, host: "\(network.prefix).\($0)", port: network.port)
        }
      }
    }
    private func route(_ endpoint: ClusterEndpoint, host address: String, port: UInt16) -> Route {
      var route = Route(endpoint, host: address, port: port)
      route.refusal = engine.refusal(for: endpoint, host: host, region: region)
      route.admission = engine.admission
      return route
    }
    /// Opens as many of the routes as possible, and throws the first failure.
    private func replaceRoutes(with wanted: [Route], advice: String) async throws(ControlError) {
      for old in router.routes where !wanted.contains(where: { $0.isServed(by: old, isManaged: engine.network != nil) })
      {
        await router.close(old.name)
        cluster.setAddress(nil, ofEndpoint: old.name)
        ports?[old.name] = nil
      }
      var first: ControlError?
      for new in wanted {
        if router.routes.contains(where: { $0.name == new.name }) {
          if case .custom = new.endpoint.endpoint { await router.change(new.endpoint) }
          continue
        }
        do throws(RouterError) { try await open(new) } catch {
          first = first ?? failure("endpoint '\(new.name)'", error, advice)
        }
      }
      if let first { throw first }
    }
    private func open(_ new: Route) async throws(RouterError) {
      let opened = try await router.open(new)
      ports?[new.name] = opened.port
      cluster.setAddress(
        EngineAddress(host: engine.listenNames.first ?? opened.host, port: opened.port), ofEndpoint: new.name)
      guard let loopback else { return }
      do throws(RouterError) { try await router.open(route(new.endpoint, host: loopback, port: opened.port)) } catch {
        LineWriter.errors.add(
          "warning: \(error); clients on this machine must connect to \(opened.address) instead of its name")
      }
    }
    private func failure(_ what: String, _ error: RouterError, _ advice: String, isDatagram: Bool = false)
      -> ControlError
    {
      // The advice depends on the `errno`, which the router's error lacks, so the port is bound again to get it.
      let port = error.address.split(separator: ":").last.flatMap { UInt16($0) }
      let code = port.flatMap { PortCheck.failure($0, isDatagram: isDatagram) } ?? EADDRINUSE
      let other = engine.network == nil ? advice : "give the cluster another port"
      return ControlError(
        "\(what) cannot listen on \(error.address): \(error.detail). \(PortCheck.advice(code)), or \(other)")
    }
    func described(_ status: ClusterStatus) async -> ClusterStatus {
      var status = status
      for (route, accepted, open) in await router.connections() {
        guard let i = status.endpoints.firstIndex(where: { $0.name == route.name }) else { continue }
        let before = route.host == loopback ? status.endpoints[i] : nil
        status.endpoints[i].accepted = accepted + (before?.accepted ?? 0)
        status.endpoints[i].open = open.map { $0 + (before?.open ?? 0) }
      }
      return status
    }
  }

  extension Route {
    fileprivate var name: String { "\(endpoint.endpoint)" }
    fileprivate func isServed(by open: Route, isManaged: Bool) -> Bool {
      name == open.name && (!isManaged || port == 0 || address == open.address)
    }
  }
#else
  /// A placeholder for builds without the trait Router, whose clients connect to the instances.
  actor EndpointListeners: ClusterFeature {
    private(set) var ports: [String: UInt16]?
    let nameServer: EngineAddress? = nil

    init(_: Deployment, _ engine: ServerEngine, _ file: ClusterFile, in _: String, isRelayed: Bool?) async throws {
      guard engine.network == nil, file.listen == nil else {
        throw ControlError("this cluster needs endpoints; rebuild the program with the trait Router")
      }
      ports = file.ports
    }
    nonisolated func start(with hooks: inout ManagementService.Hooks) async {}
    func move(to new: [String: UInt16]?) throws { throw ControlError("endpoints need the trait Router") }
  }
#endif
