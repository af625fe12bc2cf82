#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisKeepalive
  import BorealisRouter
  import BorealisService
  import BorealisSystem

  /// Listens on the addresses of all endpoints, and connects each client to a host on any machine.
  ///
  /// It finds the hosts in the machines' own reports, so it can route clients to a new writer even while the service
  /// has no leader.
  final class MachineGateway: RunningGateway {
    private struct Table: Sendable {
      var routes: [EngineAddress: MachineOrders.Route] = [:]
      /// The IP address of each machine, by its configured host name or address.
      var resolved: [String: String] = [:]
      /// The addresses of the service's machines, which every allow-list admits.
      var own: [NetworkRange] = []
      /// When each cluster last had a client, by its network.
      var lastUse: [String: ContinuousClock.Instant] = [:]
      var problems: [String] = []
      var balancer = GatewayBalancer()
      /// The starts and resumes, by cluster network.
      var starts = ClusterStarts()
    }
    /// The time without a report after which a machine gets no new clients.
    private static let routingTimeout = Duration.milliseconds(1500)
    /// The time without a report after which the clients of a machine are disconnected.
    private static let disconnectTimeout = Duration.seconds(4)
    private static let clientWaitTimeout = Duration.seconds(30)

    private let reports: MachineReports
    private let table = Guarded(Table())
    private let gateway: Gateway

    init(_ reports: MachineReports, changed: any Signal) {
      self.reports = reports
      gateway = Gateway { [table] client in
        Self.decide(client, table, reports, changed)
      } onLeave: { [table] client in
        table.withLock { table in
          if client.server != nil, let network = table.routes[client.listener]?.network {
            table.lastUse[network] = .now
          }
        }
      } keepalive: { [table] listener in
        table.withLock { $0.routes[listener]?.keepalive } ?? .standard
      }
    }

    /// Listens on the endpoints in the orders, and returns the problems; blocks.
    ///
    /// If `orders` is nil, it keeps the previous endpoints and retries those on which it could not listen.
    func apply(_ orders: MachineOrders?) -> [String] {
      let found = reports.recent().map(\.report.machine.address).map { ($0, NetworkRange.addresses(of: $0)) }
      let own = NetworkRange.loopback + NetworkRange.ofThisMachine + found.flatMap(\.1)
      let routes = orders.map {
        Dictionary($0.routes.map { (EngineAddress(host: $0.address, port: $0.port), $0) }) { $1 }
      }
      let servers: [EngineAddress] = gateway.clients.compactMap(\.server)
      let former: [EngineAddress: MachineOrders.Route] = table.withLock { $0.routes }
      let machines: [MachineReport] = reports.recent(Self.routingTimeout).map(\.report)
      let known = table.withLock { table in
        for (name, ranges) in found {
          table.resolved[name] =
            ranges.first.map { String($0.description.prefix { $0 != "/" }) } ?? table.resolved[name]
        }
        table.own = own
        let names: [String: String] = Dictionary(table.resolved.map { ($1, $0) }, uniquingKeysWith: min)
        table.balancer.connections = servers.reduce(into: [:]) {
          $0[.init(machine: names[$1.host] ?? "", port: $1.port), default: 0] += 1
        }
        table.routes = routes ?? table.routes
        if let orders { table.starts.update(routes: orders.routes, now: .now) }
        table.starts.noteServing(among: machines)
        return table
      }
      gateway.disconnect { client in
        guard client.server != nil, let new = routes?[client.listener] else { return false }
        // This machine may have missed the orders that closed the route before it went to another cluster.
        return new.isClosed == true
          || Set([former[client.listener]?.cluster, new.cluster].compactMap(\.self)).count > 1
      }
      disconnectFromDifferingReaders(among: machines, known)
      guard routes != nil || !known.problems.isEmpty else { return [] }
      var problems = gateway.listen(on: Set(known.routes.keys)).prefix(3).map {
        "the gateway \($0); the network of --addresses must be local to this machine, and its ports free"
      }
      for name in Set(known.routes.values.compactMap(\.balancing?.resolver)).sorted() {
        do { _ = try PluginRegistry.resolver(name) } catch {
          problems.append("the gateway chooses at random: \(error)")
        }
      }
      table.withLock { [problems] in $0.problems = problems }
      return problems
    }
    private func disconnectFromDifferingReaders(among machines: [MachineReport], _ table: Table) {
      guard machines.contains(where: { $0.hosts.contains { $0.ports?.differing != nil } }) else { return }
      let barred: [EngineAddress: [EngineAddress]] = table.routes.mapValues { route in
        GatewayBalancer.barredServers(of: route, among: machines).compactMap { server in
          table.resolved[server.machine].map { EngineAddress(host: $0, port: server.port) }
        }
      }
      gateway.disconnect { client in client.server.map { barred[client.listener]?.contains($0) == true } ?? false }
    }
    func stop() {
      _ = gateway.listen(on: [])
      gateway.disconnect { _ in true }
    }

    /// The networks of the clusters that have a client here, or had one in the last 1.2 seconds.
    var usedNetworks: [String] {
      let listeners = gateway.clients.filter { $0.server != nil }.map(\.listener)
      return table.withLock { table in
        table.lastUse = table.lastUse.filter { .now - $0.value < .milliseconds(1200) }
        return Set(listeners.compactMap { table.routes[$0]?.network } + table.lastUse.keys).sorted()
      }
    }
    /// Closes the connections to machines that have stopped reporting, because no TCP reset would ever arrive from
    /// them.
    func disconnectFromLostMachines() {
      let received = reports.all.values
      // If this process was suspended, all reports are old, including this machine's own, although no machine has
      // failed. Machines therefore count as lost only if the reports of at least one machine have kept arriving
      // throughout the last `disconnectTimeout`.
      guard received.contains(where: { $0.silence < Self.routingTimeout && .now - $0.since > Self.disconnectTimeout })
      else {
        return
      }
      let isOverloaded: Bool = reports.all[reports.identity.own.name]?.report.isOverloaded == true
      let timeout: Duration = isOverloaded ? FleetView.doubtfulTimeout : Self.disconnectTimeout
      let lost = received.filter { $0.silence > timeout }.map(\.report.machine.address)
      guard !lost.isEmpty else { return }
      let addresses = table.withLock { table in lost.compactMap { table.resolved[$0] } }
      gateway.disconnect { $0.server.map { addresses.contains($0.host) } == true }
    }

    private static func decide(
      _ client: Gateway.Client, _ table: Guarded<Table>, _ reports: MachineReports, _ changed: any Signal
    )
      -> Gateway.Decision
    {
      let (found, own, resolved) = table.withLock { ($0.routes[client.listener], $0.own, $0.resolved) }
      guard let route = found else { return .refuse { nil } }
      func refusal(_ reason: String, isDenied: Bool) -> Gateway.Decision {
        .refuse {
          try? EngineKind.named(route.engine).refusalDialogue(
            reason: reason, isDenied: isDenied, bundle: reports.bundle)
        }
      }
      // A client on this machine may have the endpoint's own address as its source address, so that address is exempt
      // from the allow-list.
      if let allow = route.allow, client.address != route.address {
        let source = NetworkRange(client.address)
        guard let source, (own + allow.compactMap(NetworkRange.init)).contains(where: { $0.contains(source) }) else {
          return refusal("the address \(client.address) is not in the cluster's allow-list", isDenied: true)
        }
      }
      let wasIdle = table.withLock { $0.lastUse.updateValue(.now, forKey: route.network) == nil }
      if wasIdle { changed.raise() }
      let machines = reports.recent(routingTimeout).map(\.report)
      let zone: String = reports.identity.own.zone
      // A host without a writer would refuse the client after a few seconds, so the client of a resume waits here.
      let (isStarting, isRecent): (Bool, Bool) = table.withLock { table in
        if table.starts.isStarting(route.network, now: .now) { table.starts.noteServing(among: machines) }
        return (table.starts.isStarting(route.network, now: .now), table.starts.isRecent(route.network, now: .now))
      }
      if isStarting { return .wait }
      if !route.isPaused, let server = table.withLock({ $0.balancer.choose(for: route, among: machines, from: zone) }),
        let host = resolved[server.machine]
      {
        return .connect(EngineAddress(host: host, port: server.port))
      }
      guard .now - client.arrival > clientWaitTimeout, !isRecent else { return .wait }
      return refusal("the endpoint has no available instance", isDenied: false)
    }
  }
#endif
