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
        state: one.state)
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
}
