import Borealis
import BorealisClusterDirectory
import BorealisKeepalive

// These functions derive the machines' orders from the catalog alone, so a new leader issues the same orders.
extension Catalog {
  /// Returns the orders of each machine by its name; the caller fills in their `files` and `authority`.
  func orders() -> [String: MachineOrders] {
    var common = MachineOrders(machines: machines, routes: clusters.flatMap(routes), nameLabel: nameLabel)
    common.names = endpointNames.map { [$0.address, $0.name] }
    common.placedVolumes = []
    var all = Dictionary(machines.map { ($0.name, common) }) { first, _ in first }
    for cluster in clusters {
      guard let placement = cluster.placement else { continue }
      for host in placement.hosts { all[host.machine]?.hosts.append(order(for: host, of: cluster, placement)) }
      let holders = placement.machines + placement.leaving
      for name in holders { all[name]?.placedVolumes?.append(placement.volume) }
      guard placement.isNew || placement.activity != .stopped else { continue }
      for name in holders {
        let others = placement.rebuilding.contains(name) ? holders.filter { $0 != name } : nil
        all[name]?.volumes.append(
          MachineOrders.Volume(
            name: placement.volume, port: placement.port, isNew: placement.isNew,
            rebuildFrom: others.map { nodeAddresses($0, placement) }, isScrub: placement.maintenance?.isScrub == true,
            formatLevel: formatLevel))
      }
    }
    return all
  }

  private func nodeAddresses(_ names: [String], _ placement: ClusterPlacement) -> [String] {
    names.compactMap(machine).map { address($0.address, placement.port) }
  }
  /// Returns the address of a volume's storage nodes in each zone.
  ///
  /// While a machine is being replaced, this is the old machine, because the new one may not be in the roster yet.
  func nodeAddresses(of placement: ClusterPlacement) -> [String] {
    let members = placement.machines.map { name in
      placement.leaving.first { machine($0)?.zone == machine(name)?.zone } ?? name
    }
    return nodeAddresses(members, placement)
  }

  private func order(for host: ClusterPlacement.Host, of cluster: ClusterRecord, _ placement: ClusterPlacement)
    -> MachineOrders.Host
  {
    var order = MachineOrders.Host(
      name: host.name, network: cluster.network, reportsEnd: placement.activity == .stopping)
    guard placement.activity == .running else { return order }
    let target = ClusterTarget(cluster, in: self)
    var file = target.newFile(replication: placement.replication)
    var instance = file.instances.first { $0.identifier == host.instance } ?? file.instances[0]
    instance.identifier = host.instance
    instance.zone = machine(host.machine)?.zone ?? instance.zone
    if placement.scaledReaders.contains(where: { $0.id == host.instance }) { instance.tier = 15 }
    // A cluster file always lists a writer. The writer assignment decides the role in which the instance really runs.
    instance.role = .writer
    file.instances = [instance]
    file.nodes = nodeAddresses(of: placement)
    file.host = ClusterFile.Host(
      name: host.name, listen: address(machine(host.machine)?.address ?? "", 0),
      etcd: machines.filter(\.hasEtcd).map { address($0.address, MachineIdentity.Port.etcd) })
    file.region = file.region.map { ClusterFile.Region(name: $0.name, listen: file.host?.listen ?? "", follow: nil) }
    order.file = file
    order.addresses = target.network
    order.keepsPassword =
      file.superuser == cluster.masterUsername
      && (cluster.origin != nil || cluster.phase == .created || target.isSecondary)
    return order
  }

  private func routes(of cluster: ClusterRecord) -> [MachineOrders.Route] {
    let instances = cluster.instances.filter { !$0.isDeleting }
    guard !instances.isEmpty, !cluster.isStopped || cluster.placement?.activity == .running && cluster.stopTime != nil,
      cluster.phase == .created, !cluster.needsCleaning, cluster.deletion == nil, cluster.failure == nil
    else { return [] }
    let allow = allowedNetworks(of: cluster)
    // A gateway makes the clients of a paused route wait. A client can resume a paused cluster while its hosts are
    // still stopping, so the routes stay paused until the hosts are ordered to run again.
    let isPaused = isPaused(cluster) || cluster.placement?.activity != .running
    let keepalive = Keepalive(parameters: parameters(of: cluster))
    let balancing: MachineOrders.Balancing? = cluster.balancing.map { name in
      .init(resolver: name, instances: Dictionary(cluster.placement?.hosts.map { ($0.name, $0.instance) } ?? []) { $1 })
    }
    func route(
      _ address: String, to targets: [Int], port: UInt16? = nil, isReader: Bool = false, excludesWriter: Bool = false
    )
      -> MachineOrders.Route
    {
      MachineOrders.Route(
        address: address, port: port ?? cluster.port, network: cluster.network, targets: targets,
        prefersReaders: isReader, excludesWriter: excludesWriter, engine: cluster.engine, allow: allow,
        isPaused: isPaused, keepalive: keepalive == .standard ? nil : keepalive,
        balancing: isReader || targets.count > 1 ? balancing : nil, cluster: cluster.id)
    }
    let hosts = cluster.instanceIdentifiers.map(\.host)
    // A target is the last byte of an address in the cluster network: 1 is the writer endpoint, and 2 is the reader
    // endpoint.
    var all = [route(cluster.writerAddress, to: [1]), route(cluster.readerAddress, to: [2], isReader: true)]
    let leaving: [Int] = cluster.placement?.scaledReaders.filter { $0.leavingSince != nil }.map(\.host) ?? []
    if !leaving.isEmpty {
      // The reader endpoint of a host can lead to any reader, so the gateway chooses among the remaining ones itself.
      all[1] = route(cluster.readerAddress, to: cluster.servingInstances.map(\.host), isReader: true)
    }
    all += hosts.map { route(cluster.address(ofHost: $0), to: [$0]) }
    all += cluster.endpoints.filter { !$0.isDeleting }.map { endpoint in
      let listed = cluster.instances.filter { (endpoint.staticMembers ?? endpoint.excludedMembers).contains($0.id) }
      let members = hosts.filter { listed.map(\.host).contains($0) == (endpoint.staticMembers != nil) }
        .filter { !leaving.contains($0) }
      return route(cluster.address(of: endpoint), to: members, excludesWriter: endpoint.kind == .reader)
    }
    for proxy in proxies where proxy.cluster == cluster.id {
      let numbers = ManagedNetwork.proxyHosts
      all.append(route(proxy.address, to: [numbers.writer], port: ProxyRecord.port))
      guard proxy.readerEndpoint != nil else { continue }
      all.append(route(proxy.readerAddress, to: [numbers.reader], port: ProxyRecord.port, isReader: true))
    }
    return adjustedForDeployment(all, of: cluster)
  }
  private func adjustedForDeployment(_ routes: [MachineOrders.Route], of cluster: ClusterRecord) -> [MachineOrders
    .Route]
  {
    guard blueGreenDeployments.contains(where: { [$0.blue, $0.green].contains(cluster.id) }) else { return routes }
    let current: BlueGreenRecord? = deployment(of: cluster)
    var all: [MachineOrders.Route] = routes
    for index in all.indices {
      all[index].hosts = cluster.placement?.hosts.map(\.name)
      if current?.isClosed == true { (all[index].isPaused, all[index].isClosed) = (true, true) }
    }
    guard current?.blue == cluster.id, current?.isReplicating == true, var publisher = routes.first else { return all }
    // The subscriptions have an address of their own, which stays open and admits only the service's machines.
    (publisher.address, publisher.allow) = (cluster.address(ofHost: ManagedNetwork.publisherHost), [])
    return all + [publisher]
  }
}
