import Borealis
import BorealisClusterDirectory
import BorealisMachines

// Completes a status with the information that `Cluster` does not have: Regions, connection strings and machines.
extension ClusterStatus {
  /// Adds the Regions of the global database.
  mutating func describeRegions(_ global: GlobalStatus) {
    regions = global.regions.map { one in
      var region = Region(
        name: one.name, isPrimary: one.name == global.primary, isLocal: one.name == global.region,
        state: one.state.rawValue)
      region.lagMilliseconds = one.lagMilliseconds
      region.release = one.release
      region.problem = one.trouble
      return region
    }
  }

  /// Adds a connection string to each endpoint that listens.
  mutating func describeConnections(_ engine: ServerEngine) {
    for (index, endpoint) in endpoints.enumerated() {
      guard let own = endpoint.address else { continue }
      let addresses = (endpoint.addresses ?? [own]).compactMap { text in
        EngineAddress(reported: text).map { EngineAddress(host: FleetStatus.machine(at: text), port: $0.port) }
      }
      // An endpoint may route to a server on another machine, so clients can verify the host name only if each server's
      // certificate names all machines. Certificates of release 0.2.0 do not, and a host may still run that release at
      // the first format level.
      let hasNames = endpoint.addresses != nil && formatLevel ?? FormatLevel.first > FormatLevel.first
      endpoints[index].connectionString = engine.adapter.connectionString(engine, addresses, hasMachineNames: hasNames)
    }
  }

  /// Adds the machines, hosts and etcd members to a status that release 0.2.0 has sent; blocks for seconds.
  ///
  /// That release does not report the machines of its hosts and failover controllers. `borealis join` names a host
  /// after its zone, so the storage nodes of that zone identify the host's machine. A host whose machine cannot be
  /// found in this way may be an application, so whether it can run the writer is left unknown.
  package mutating func describeEarlierFleet(_ file: ClusterFile, in directory: String) {
    guard fleet == nil, nodes.contains(where: { $0.address != nil }) else { return }
    guard let own = file.host else { return describeFleet(FleetStatus()) }
    let hosts = Set(instances.compactMap(\.host) + [own.name]).sorted().map { name in
      let machines = Set(nodes.filter { $0.zone == name }.compactMap(\.machine))
      let machine = name == own.name ? FleetStatus.machine(at: own.listen) : machines.count == 1 ? machines.first : nil
      var host = FleetStatus.Host(name: name, machine: machine ?? name)
      host.isReachable = true
      host.canRunWriter = machine == nil ? nil : true
      host.isWriter = instances.contains { $0.host == name && $0.isWriter }
      if name == own.name { host.release = release ?? FormatLevel.firstRelease }
      return host
    }
    let hasNoController = hostTroubles?.contains { $0.hasPrefix("no control is ") } == true
    let probed = FleetStatus(
      hosts: hosts, controllers: hasNoController ? [] : nil,
      etcdMembers: file.probeEtcd(in: directory)?.map(FleetStatus.EtcdMember.init))
    describeFleet(probed, localHost: own.name)
  }
}
