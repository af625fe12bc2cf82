#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory

  /// Chooses the host for each client of a gateway, with the cluster's `EndpointResolver` or else at random.
  struct GatewayBalancer: Sendable {
    struct Server: Hashable, Sendable {
      /// The configured host name or address of the machine.
      let machine: String
      let port: UInt16
    }
    private struct Candidate {
      let server: Server
      let host: MachineReport.Host
      let zone: String
      /// A lower rank is better.
      let rank: Int
    }

    /// The number of this gateway's clients of each server, which the gateway corrects every second.
    var connections: [Server: Int] = [:]
    /// The resolver of each endpoint with its name, by the endpoint's address.
    private var resolvers: [String: (name: String, resolver: any EndpointResolver)] = [:]

    /// Returns a server for a client that has reached the gateway in `zone`.
    mutating func choose(for route: MachineOrders.Route, among machines: [MachineReport], from zone: String) -> Server?
    {
      let all: [Candidate] = Self.candidates(for: route, among: machines)
      let best: Int? = all.map(\.rank).min()
      let equal: [Candidate] = all.filter { $0.rank == best }
      guard !equal.isEmpty else { return nil }
      let server: Server =
        resolve(route, among: equal, from: zone) ?? equal[Int(platform.random(in: 0...UInt64(equal.count - 1)))].server
      connections[server, default: 0] += 1
      return server
    }

    private mutating func resolve(_ route: MachineOrders.Route, among candidates: [Candidate], from zone: String)
      -> Server?
    {
      guard let balancing = route.balancing else { return nil }
      if resolvers[route.address]?.name != balancing.resolver {
        // `MachineGateway` reports a resolver that this program lacks.
        resolvers[route.address] = try? (balancing.resolver, PluginRegistry.resolver(balancing.resolver))
      }
      func id(of zone: String) -> ZoneID { ZoneID(UInt8(["a", "b", "c"].firstIndex(of: zone) ?? 0)) }
      var members: [(member: EndpointMember, server: Server)] = []
      for one in candidates {
        // An instance that moves to another machine has two hosts.
        guard let name = balancing.instances[one.host.name].map({ InstanceIdentifier($0) }),
          !members.contains(where: { $0.member.instance == name })
        else { continue }
        let member = EndpointMember(
          name, role: one.host.ports?.writer == nil ? .reader : .writer, zone: id(of: one.zone),
          connections: connections[one.server] ?? 0)
        members.append((member, one.server))
      }
      let chosen = resolvers[route.address]?.resolver.choose(among: members.map(\.member), from: id(of: zone))
      return members.first { $0.member.instance == chosen }?.server
    }

    /// Returns the servers that must lose the clients of a route, because their readers differ from the writer.
    static func barredServers(of route: MachineOrders.Route, among machines: [MachineReport]) -> [Server] {
      machines.flatMap { report in
        report.hosts.filter { $0.network == route.network }.compactMap(\.ports).flatMap { open in
          (open.differing ?? []).filter { bars($0, of: open, from: route) }.compactMap { target in
            open.ports[target].map { Server(machine: report.machine.address, port: $0) }
          }
        }
      }
    }
    /// Returns whether a target is a reader that differs from the writer, and the route is not that reader's own.
    private static func bars(_ target: Int, of open: HostPorts, from route: MachineOrders.Route) -> Bool {
      open.differing?.contains(target) == true && !route.address.hasSuffix(".\(target)")
    }

    private static func candidates(for route: MachineOrders.Route, among machines: [MachineReport]) -> [Candidate] {
      var all: [Candidate] = []
      for report in machines {
        for host in report.hosts where host.network == route.network {
          guard let open = host.ports, route.hosts?.contains(host.name) != false else { continue }
          // A host's endpoints can lead to any instance. The host that runs the wanted instance is preferred, which
          // saves a hop. The members of a custom endpoint rank equally.
          let isBest: Bool =
            route.targets.count > 1 && !route.prefersReaders
            || open.hasInstance && (open.writer != nil) != route.prefersReaders
          for target in route.targets where !route.excludesWriter || open.writer != target {
            guard let port = open.ports[target], !bars(target, of: open, from: route) else { continue }
            all.append(
              Candidate(
                server: Server(machine: report.machine.address, port: port), host: host, zone: report.machine.zone,
                rank: isBest ? 0 : open.hasInstance ? 1 : 2))
          }
        }
      }
      return all
    }
  }
#endif
