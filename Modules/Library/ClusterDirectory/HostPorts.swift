import BorealisMachines
import BorealisSystem

/// The file `ports.json`, in which a host of a managed cluster publishes the ports on which it accepts clients.
///
/// If the API service spans several machines, each endpoint and instance of a cluster has an IPv4 address, and these
/// differ only in the last byte. The service listens on those addresses, and forwards connections to the ports in this
/// file.
package struct HostPorts: Codable, Equatable, Sendable {
  private var format = 1
  /// The ports by the last byte of the address of an endpoint or an instance; only available instances are listed.
  package var ports: [Int: UInt16] = [:]
  /// The last byte of the writer instance's address, if the writer runs on this host.
  package var writer: Int?
  /// The last bytes of the addresses of the readers that differ from the writer, or nil if there are none.
  package var differing: [Int]?
  /// The version of glibc that has sorted the database's indexes, if their order depends on it.
  package var collation: String?
  /// The oldest version of PostgreSQL that may write to the volume, once a server has tried to start.
  package var requiredVersion: String?
  /// The value of `ManagedNetwork.forwardsWrites` that the host has applied.
  package var forwardsWrites: Bool?
  package var region: RegionHost.Summary?

  package init() {}

  package static func path(in directory: String) -> String { directory + "/ports.json" }
  /// Whether the host writes to the volume, as the writer's host or for a secondary Region.
  package var holdsVolume: Bool { writer != nil || region?.isReplicating == true }
  /// Whether an instance of the host accepts clients.
  package var hasInstance: Bool {
    writer != nil || ports.keys.contains { ManagedNetwork.instanceHosts ~= $0 || ManagedNetwork.scaledHosts ~= $0 }
  }
}
