import BorealisSystem

/// The file `ports.json`, in which a running host of a service tells its machine where it accepts clients.
package struct HostPorts: Codable, Equatable, Sendable {
  private var format = 1
  /// The ports by the last byte of the endpoint's address; an instance is listed only while it is available.
  package var ports: [Int: UInt16] = [:]
  /// The last byte of the writer's address, if the writer runs on this host.
  package var writer: Int?

  package init() {}

  package static func path(in directory: String) -> String { directory + "/ports.json" }
  /// Whether an instance of the host accepts clients.
  package var hasInstance: Bool {
    writer != nil || ports.keys.contains(where: ManagedNetwork.instanceHosts.contains)
  }
}
