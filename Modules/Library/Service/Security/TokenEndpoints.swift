import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisSystem

/// The hosts and ports that an IAM authentication token for this cluster may name.
///
/// Clusters can share access keys, but never a pair of host and port. Checking the pair that a token names therefore
/// keeps a token for one cluster from being valid for another.
struct TokenEndpoints: Equatable, Sendable {
  /// Host names or addresses, each of which is valid with each of the ports; a name may begin with `*.`.
  struct Group: Equatable, Sendable {
    var hosts: [String]
    var ports: [UInt16]
  }
  var groups: [Group] = []
  /// The first three bytes of the cluster networks of a managed cluster and of its other Regions.
  ///
  /// Every address in these networks is valid with any port.
  var prefixes: [String] = []

  func contains(host: String, port: UInt16) -> Bool {
    if NetworkRange(host) != nil, prefixes.contains(where: { host.hasPrefix($0 + ".") }) { return true }
    return groups.contains { group in
      group.ports.contains(port)
        && group.hosts.map { $0.lowercased() }.contains { name in
          name == host || name.hasPrefix("*.") && host.drop { $0 != "." } == name.dropFirst()
        }
    }
  }
}

extension TokenEndpoints {
  /// Collects the addresses; `machines` are the names of all machines, and `servers` the addresses of the database
  /// servers on this machine.
  init(
    _ file: ClusterFile, _ definition: ClusterDefinition?, _ engine: ServerEngine, machines: [String],
    servers: [EngineAddress]
  ) {
    if let network = engine.network {
      // The loop at the end of this block finds the cluster networks of the other Regions. `machines` lists a Region
      // whose network is A.B.C by its replication address, 127.B.C.250. The byte A, `first`, is the same for all
      // Regions.
      let first = network.prefix.prefix { $0 != "." }
      prefixes = [network.prefix]
      let names = engine.engine.serverNames(of: engine.cluster).filter { $0.hasSuffix(ManagedNetwork.nameSuffix) }
      groups = [Group(hosts: names, ports: [network.port] + [file.proxy?.port].compactMap(\.self))]
      guard network.service == nil else {
        // This is an API service on several machines, which accepts the connection proxy's clients itself, on port
        // 5432. The valid hosts are the names in the servers' certificates, which include the proxy's addresses. The
        // machines' names (`machines` and `knownServerNames`) are left out, because all clusters share them.
        // `prefixes` is not used, because a blue/green switchover changes the network of a running host.
        prefixes = []
        let own = engine.engine.serverNames(of: engine.cluster).filter { !file.knownServerNames.contains($0) }
        groups = [Group(hosts: own.filter { !machines.contains($0) }, ports: [network.port, 5432])]
        return
      }
      if let proxy = file.proxy {
        groups.append(Group(hosts: [proxy.host, proxy.readerHost].compactMap(\.self), ports: [proxy.port]))
      }
      for bytes in machines.map({ $0.split(separator: ".") }) where bytes.count == 4 {
        prefixes.append("\(first).\(bytes[1]).\(bytes[2])")
      }
      return
    }
    let options = engine.engine.serverOptions
    func ports(of proxy: ProxySettings) -> [UInt16] { [proxy.port] + [proxy.readerPort].compactMap(\.self) }
    let ownPorts =
      (file.ports ?? [:]).filter { $0.key != ClusterFile.nameServer }.values.sorted() + (file.proxy.map(ports) ?? [])
    let otherPorts = (definition?.ports(besides: file) ?? []) + (definition?.proxies.flatMap(ports) ?? [])
    let isOnLoopback = options.host == "127.0.0.1"
    let own =
      [options.host] + [file.listeningHost, file.proxy?.host].compactMap(\.self) + (isOnLoopback ? ["localhost"] : [])
      + engine.listenNames
    let served = [file.identifier, file.identifier + "-ro", "*." + file.identifier]
    let names = (file.serverNames ?? []) + (definition?.serverNames ?? [])
    let dnsNames = (served + file.instances.map(\.identifier)).map { "\($0).\(options.domain)" }
    groups = [
      Group(hosts: own, ports: ownPorts + servers.filter { $0.host == options.host }.map(\.port)),
      Group(hosts: machines, ports: otherPorts),
      Group(hosts: names + dnsNames, ports: ownPorts + otherPorts + servers.map(\.port)),
    ]
    groups += servers.map { Group(hosts: [$0.host], ports: [$0.port]) }
  }
}
