import Borealis
import BorealisSystem

/// The file `network.json`, with which `borealis serve` gives each endpoint of a cluster an address of its own.
///
/// All endpoints have the same port, as in RDS. The service writes the file, and the cluster only reads it.
package struct ManagedNetwork: Codable, Equatable, Sendable {
  /// The last bytes of the addresses of custom endpoints; the writer and reader endpoints have 1 and 2.
  package static let endpointHosts = 3...7
  /// The last byte of the address at which a green cluster reaches its blue cluster through the gateways.
  package static let publisherHost: Int = 8
  /// The last bytes of the addresses of the instances that users create.
  package static let instanceHosts = 10...25
  /// The last bytes of the addresses of the readers that auto scaling adds.
  package static let scaledHosts = 31...45
  /// The keys under which a host publishes the ports of the connection proxy's two endpoints in `HostPorts.ports`.
  ///
  /// Every other key in that dictionary is the last byte of an address, so these two lie outside the ranges above.
  package static let proxyHosts = (writer: 251, reader: 252)
  /// The end of every DNS name.
  package static let nameSuffix = ".rds.amazonaws.com"

  private var format = 1
  /// The first three bytes of the IPv4 addresses, such as `127.77.1`.
  package var prefix: String
  package var port: UInt16
  /// The last byte of the address of each custom endpoint and instance, by name.
  package var hosts: [String: Int]
  /// Whether the cluster is closed to clients, so that no endpoint has an address; nil means false.
  ///
  /// The service sets it when it runs a stopped cluster temporarily, for example to take a snapshot.
  package var isClosed: Bool?
  /// The identifiers that users have given the instances, keyed by the last byte of each instance's address.
  package var identifiers: [String: String]?
  /// The cluster's name in the API if it accepts login tokens, which decides which limited keys may sign them.
  package var clusterIdentifier: String?
  /// The DNS names of the endpoints, including those of the proxy.
  package var dnsNames: [String]?
  /// The size in bytes at which the cluster's tables stop growing, or nil for no limit.
  package var storageLimit: UInt64?
  /// The percentage of the writer's connections that the proxy may keep open without use, or nil for the default.
  ///
  /// It is not among the proxy's settings in `cluster.json`, where earlier releases refuse unknown keys.
  package var proxyIdlePercent: Int?
  /// Whether the endpoints lead to the primary while the cluster is a secondary; nil means true.
  package var forwardsWrites: Bool?
  /// The format level of a new volume, or nil if the service can still return to the previous release.
  package var formatLevel: Int?
  /// The API service, if it spans several machines.
  ///
  /// The cluster then does not listen on the addresses itself. The service's *gateways* do, and forward to the hosts.
  package var service: Service?

  /// A cluster's part in a global cluster.
  package struct Global: Codable, Equatable, Sendable {
    /// The name that all members share, whose volumes have different names.
    package let database: String
    /// The addresses of the other members' hosts.
    package let peers: [String]
    /// Whether the cluster has got its data from another member, and so must never begin a database of its own.
    package let isCopy: Bool
    package let isSecondary: Bool

    package init(database: String, peers: [String], isCopy: Bool, isSecondary: Bool) {
      (self.database, self.peers, self.isCopy, self.isSecondary) = (database, peers, isCopy, isSecondary)
    }
  }
  /// A cluster's part in a blue/green deployment; `changing` means that the replication is being set up or removed.
  package enum BlueGreen: String, Codable, Sendable { case changing, publishing, subscribing }
  /// What a host knows about a service of several machines.
  package struct Service: Codable, Equatable, Sendable {
    /// The addresses of all machines, from which the gateways connect.
    package var machines: [String]
    /// The names of the cluster's hosts.
    package var hosts: [String]
    /// Whether all machines run a release that checks collation versions; nil means false.
    package var checksCollations: Bool?
    /// The machines that can take the writer, while a minor version of PostgreSQL on one precedes a boundary.
    package var versionSites: [WriterSite]?
    package var global: Global?
    package var blueGreen: BlueGreen?

    package init(machines: [String], hosts: [String], checksCollations: Bool? = nil) {
      self.machines = machines
      self.checksCollations = checksCollations
      self.hosts = hosts
    }
  }

  package init(prefix: String, port: UInt16, hosts: [String: Int]) {
    self.prefix = prefix
    self.port = port
    self.hosts = hosts
  }
  private static func path(in directory: String) -> String { directory + "/network.json" }

  /// Returns whether a service manages the directory; blocks.
  package static func exists(in directory: String) -> Bool { Files.exists(path(in: directory)) }
  /// Reads the file, or returns nil if no service manages the directory; blocks.
  package static func load(from directory: String) throws(ControlError) -> ManagedNetwork? {
    guard let text = try StoredJSON.text(at: path(in: directory)) else { return nil }
    return try lastRead.value(for: text) { () throws(ControlError) in
      try StoredJSON.decode(text, at: path(in: directory))
    }
  }
  private static let lastRead: LastResult<String, ManagedNetwork> = LastResult()
  /// Writes the file; durable on return.
  package func save(in directory: String) throws(SystemError) {
    try Files.write(StoredJSON.encode(self) + "\n", to: Self.path(in: directory), mode: 0o600)
  }

  /// Returns the last byte of the address of `cluster`, `reader`, a custom endpoint or an instance.
  package func host(of name: String) -> Int? {
    guard isClosed != true else { return nil }
    if let host = ["cluster": 1, "reader": 2][name] ?? hosts[name] { return host }
    guard let number = name.firstMatch(of: /-auto-([0-9]{1,2})$/).flatMap({ Int($0.1) }) else { return nil }
    let host = Self.scaledHosts.lowerBound + number - 1
    return Self.scaledHosts.contains(host) ? host : nil
  }
  /// Returns the identifier that users have given an instance.
  package func identifier(of instance: String) -> String? { host(of: instance).flatMap { identifiers?["\($0)"] } }
  /// The names and the addresses that the servers' certificates include.
  package var certificateNames: [String] { addresses + (dnsNames ?? []) }
  /// Whether a new PostgreSQL database gets Aurora's locale, which a machine of release 0.4.0 cannot serve safely.
  package var sortsAsAurora: Bool { service.map { $0.checksCollations == true } ?? true }
  /// Whether only this machine can reach the endpoints.
  package var isLoopback: Bool { prefix.hasPrefix("127.") }
  /// All addresses that endpoints can have.
  package var addresses: [String] {
    [1...2, Self.endpointHosts, Self.instanceHosts, Self.scaledHosts].joined().map { "\(prefix).\($0)" }
  }
}
