import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisMachines
import BorealisDatabaseServer
import BorealisRouter
import BorealisSystem
import Foundation

#if Router
  /// The endpoints of a cluster of servers, as addresses and names.
  struct ListeningEndpoints {
    let router: EndpointRouter
    private let names: Guarded<NameServer?>
    /// What people are told.
    let help: String
    private let cluster: Cluster
    /// Describes the route of an endpoint on this machine's address.
    private let makeRoute: @Sendable (ClusterEndpoint, _ port: UInt16) -> Route
    /// The loopback address to which this machine's own name resolves here, on which they listen too.
    private let loopback: String?

    /// Listens where the cluster's file says, or where there is room, and notes that in the file; nil for SQLite.
    ///
    /// - Throws: `ControlError` that names the port which is taken; nothing listens then.
    static func start(
      _ cluster: Cluster, _ file: inout ClusterFile, _ engine: ServerEngine?, _ forwarding: Forwarding,
      of clusterHost: ClusterHost?, in directory: String
    ) async throws -> ListeningEndpoints? {
      guard let engine, engine.network == nil else { return nil }
      var ports = file.ports ?? [:]
      let host = engine.engine.options.host
      let makeRoute: @Sendable (ClusterEndpoint, UInt16) -> Route = { endpoint, port in
        var route = Route(endpoint, host: host, port: port)
        (route.refusal, route.admission) = (engine.refusal(for: endpoint, host: clusterHost), engine.admission)
        return route
      }
      let loopback = await onThread { [name = file.listeningHost] in
        name.flatMap { $0 == host ? nil : TCPAddress(host: $0, port: 0).ownLoopback }
      }
      let router = try await EndpointRouter.start(cluster, [], forwarding: forwarding) { error in
        LineWriter.errors.add("warning: \(error)")
      }
      var lines: [String] = []
      do {
        var endpoints = [cluster.writer, cluster.reader]
        for custom in cluster.customEndpoints { endpoints.append(try cluster.endpoint(custom.name)) }
        for endpoint in endpoints {
          let name = "\(endpoint.endpoint)"
          let route = try await open(makeRoute(endpoint, ports[name] ?? 0), router, directory)
          ports[name] = route.port
          await open(route, alsoOn: loopback, router)
          cluster.setAddress(route.address, ofEndpoint: name)
          lines.append("endpoint \(name):\n  \(engine.command(route.address))")
        }
        lines += engine.lines(ofInstancesIn: cluster)
        let names = try await explained("the DNS server", advice(directory)) {
          () async throws(RouterError) in try await NameServer.start(cluster, port: ports[ClusterFile.nameServer] ?? 0)
        }
        ports[ClusterFile.nameServer] = names.address.port
        file.ports = ports
        lines.append(
          "DNS names: dig @\(names.address.host) -p \(names.address.port) \(cluster.identifier).cluster.local")
        return ListeningEndpoints(
          router: router, names: Guarded(names),
          help: "Connect with any \(engine.kind.title) client:\n\(lines.joined(separator: "\n"))\n",
          cluster: cluster, makeRoute: makeRoute, loopback: loopback)
      } catch {
        await router.stop()
        throw error
      }
    }
    /// Adds the connections to each status, and follows the changes of endpoints and the switches of blue/green.
    func serve(with hooks: inout ManagementService.Hooks, _ proxy: ProxyService, _ keeper: FileKeeper) {
      hooks.onStatus = { await counted($0) }
      hooks.onEndpoints = { try await follow($0) }
      hooks.operations[BlueGreen.Listeners.operationName] = { arguments, _ in
        guard let listeners = try BlueGreen.Listeners(arguments) else {
          try await keeper.change { $0.ports = nil }
          try await cluster.holdingClients { try await proxy.set(nil, isChecked: false) }
          try await move(to: nil)
          return [:]
        }
        // The ports are saved first, so that a restart cannot take those of the other cluster.
        try await keeper.change { $0.ports = listeners.ports }
        try await move(to: listeners.ports)
        try await proxy.set(listeners.proxy, isChecked: false)
        return [:]
      }
    }
    /// Has the custom endpoints of now listen, and no others; `ports` are asked for by name.
    private func follow(_ ports: [String: UInt16]) async throws {
      let wanted = cluster.customEndpoints
      for route in router.routes {
        guard case .custom(let listening) = route.endpoint.endpoint,
          !wanted.contains(where: { $0.name == listening.name })
        else { continue }
        await router.close(listening.name)
        cluster.setAddress(nil, ofEndpoint: listening.name)
      }
      for custom in wanted {
        let endpoint = try cluster.endpoint(custom.name)
        if router.routes.contains(where: { "\($0.endpoint.endpoint)" == custom.name }) {
          await router.change(endpoint)
        } else {
          let port = ports[custom.name] ?? 0
          let route = try await Self.explained(
            "endpoint '\(custom.name)'", "specify another port, or omit the port to use any free one"
          ) { () async throws(RouterError) in try await router.open(makeRoute(endpoint, port)) }
          await Self.open(route, alsoOn: loopback, router)
          cluster.setAddress(route.address, ofEndpoint: custom.name)
        }
      }
    }
    /// Closes all ports, and opens the given ones instead; connections that are open stay.
    private func move(to ports: [String: UInt16]?) async throws {
      let endpoints =
        [cluster.writer, cluster.reader] + cluster.customEndpoints.compactMap { try? cluster.endpoint($0.name) }
      await names.withLock { $0.take() }?.stop()
      for endpoint in endpoints {
        await router.close("\(endpoint.endpoint)")
        cluster.setAddress(nil, ofEndpoint: "\(endpoint.endpoint)")
      }
      guard let ports else { return }
      let advice = "run the command again when the port is free"
      for endpoint in endpoints {
        let name = "\(endpoint.endpoint)"
        let route = try await Self.explained("endpoint '\(name)'", advice) { () async throws(RouterError) in
          try await router.open(makeRoute(endpoint, ports[name] ?? 0))
        }
        cluster.setAddress(route.address, ofEndpoint: name)
      }
      let server = try await Self.explained("the DNS server", advice) { () async throws(RouterError) in
        try await NameServer.start(cluster, port: ports[ClusterFile.nameServer] ?? 0)
      }
      names.withLock { $0 = server }
    }
    /// The status, with the connections of each endpoint.
    private func counted(_ status: ClusterStatus) async -> ClusterStatus {
      await router.counted(status, adding: loopback)
    }
    private static func open(_ route: Route, _ router: EndpointRouter, _ directory: String) async throws -> Route {
      try await explained("endpoint '\(route.endpoint.endpoint)'", advice(directory)) {
        () async throws(RouterError) in try await router.open(route)
      }
    }
    /// Opens a route on a second address too, unless another server has that port there.
    private static func open(_ route: Route, alsoOn loopback: String?, _ router: EndpointRouter) async {
      guard let loopback else { return }
      var second = Route(route.endpoint, host: loopback, port: route.port)
      (second.refusal, second.admission) = (route.refusal, route.admission)
      do throws(RouterError) { try await router.open(second) } catch {
        LineWriter.errors.add(
          "warning: \(error); clients on this machine must connect to \(route.address) instead of its name")
      }
    }
    private static func advice(_ directory: String) -> String {
      """
      choose another port with --port for a new cluster, or with \"ports\" in \(ClusterFile.path(in: directory)) \
      for an existing one. The cluster was stopped, and its data is unchanged
      """
    }
    /// What cannot listen, and what to do.
    private static func explained<T>(
      _ what: String, _ advice: String, _ body: () async throws(RouterError) -> T
    ) async throws(ControlError) -> T {
      do throws(RouterError) { return try await body() } catch {
        throw ControlError(
          "\(what) cannot listen on \(error.address): \(error.detail). "
            + "\(PortCheck.advice(cause(of: error, isDatagram: T.self == NameServer.self))), or \(advice)")
      }
    }
    /// The router tells in words what the system has said.
    private static func cause(of error: RouterError, isDatagram: Bool) -> Int32 {
      let port = error.address.split(separator: ":").last.flatMap { UInt16($0) }
      return port.flatMap { PortCheck.failure($0, isDatagram: isDatagram) } ?? EADDRINUSE
    }
    func stop() async {
      await router.stop()
      await names.withLock { $0 }?.stop()
    }
  }

  extension EndpointRouter {
    /// Returns the status with the connections of each endpoint, including those of its route on `secondHost`.
    func counted(_ status: ClusterStatus, adding secondHost: String? = nil) async -> ClusterStatus {
      var status = status
      for (route, accepted, open) in await connections() {
        guard let i = status.endpoints.firstIndex(where: { $0.name == "\(route.endpoint.endpoint)" }) else { continue }
        let before = route.host == secondHost ? status.endpoints[i] : nil
        status.endpoints[i].accepted = accepted + (before?.accepted ?? 0)
        status.endpoints[i].open = open.map { $0 + (before?.open ?? 0) }
      }
      return status
    }
  }
#else
  /// Built without the trait Router: clients connect to the instances.
  struct ListeningEndpoints {
    let help: String
    static func start(
      _ cluster: Cluster, _ file: inout ClusterFile, _ engine: ServerEngine?, in directory: String
    ) async throws -> ListeningEndpoints? {
      guard let engine else { return nil }
      let lines = engine.lines(ofInstancesIn: cluster)
      return ListeningEndpoints(
        help: "Endpoints require the trait Router. Connect directly to an instance:\n\(lines.joined(separator: "\n"))\n"
      )
    }
    func serve(with hooks: inout ManagementService.Hooks, _ proxy: ProxyService, _ keeper: FileKeeper) {}
    func stop() async {}
  }
#endif

extension ServerEngine {
  /// Returns the client command for each running instance, whatever its role.
  fileprivate func lines(ofInstancesIn cluster: Cluster) -> [String] {
    cluster.instances.compactMap { instance in
      cluster.instance(instance).target()?.address.map { "instance \(instance):\n  \(command($0))" }
    }
  }
}
