import BorealisTestSupport
import BorealisLeadership
import BorealisSystem
import Foundation
import Testing

@testable import BorealisMachines

/// What `body` throws, as text.
func refusal(of body: () async throws -> Void) async -> String {
  do { try await body() } catch { return "\(error)" }
  return "nothing was refused"
}

/// Machines with storage nodes on the loopback, and whatever a test starts on them; all of it ends with the test.
final class TestMachines: Sendable {
  let directory = NSTemporaryDirectory() + "borealis-\(UUID().uuidString)"
  let store = InMemoryClusterStore()
  /// What the machines have told of.
  let events = Guarded<[String]>([])
  private let zones: [String]
  private let isEncrypted: Bool
  private let servers = Guarded<[Int: NodeServer]>([:])
  private let ends = Guarded<[@Sendable () async -> Void]>([])

  private init(zones: [String], isEncrypted: Bool) { (self.zones, self.isEncrypted) = (zones, isEncrypted) }
  static func with(
    zones: [String] = ["a", "b", "c"], encrypted: Bool = false, _ body: (TestMachines) async throws -> Void
  ) async throws {
    let machines = TestMachines(zones: zones, isEncrypted: encrypted)
    var failure: (any Error)?
    do {
      for i in zones.indices { try await machines.startNode(i) }
      try await body(machines)
    } catch { failure = error }
    for end in machines.ends.withLock({ $0 }).reversed() { await end() }
    for i in zones.indices { await machines.stopNode(i) }
    await onThread { Files.removeAll(machines.directory) }
    if let failure { throw failure }
  }
  func atEnd(_ end: @escaping @Sendable () async -> Void) { ends.withLock { $0.append(end) } }
  /// A new bundle for a role, or for an application if the role is nil; `.loopback` if the machines use no TLS.
  func security(_ role: ClusterAuthority.Role?) throws -> TCPOptions.Security {
    guard isEncrypted else { return .loopback }
    try Files.makeDirectory(directory, mode: 0o700)
    let (authority, bundle) = (try ClusterAuthority(at: directory + "/authority.pem"), "\(directory)/\(UUID()).pem")
    if let role {
      try authority.makeBundle(for: role, named: "test", at: bundle)
    } else {
      try authority.makeApplicationBundle(named: "shop", at: bundle)
    }
    return .mutualTLS(bundle: bundle)
  }

  var addresses: [String] { servers.withLock { all in zones.indices.compactMap { all[$0]?.address.description } } }
  func server(_ machine: Int) -> NodeServer? { servers.withLock { $0[machine] } }
  /// Starts a machine, at the address that it had before, on one of its disks.
  func startNode(_ machine: Int, disk: String = "first", replacing: Bool = false) async throws {
    var options = NodeServer.Options(
      "\(directory)/\(machine)-\(disk)", listening: server(machine)?.address.description ?? "127.0.0.1:0",
      zone: zones[machine], security: try security(.node))
    options.replacesLostDisk = replacing
    options.onEvent = { [events] _, text in events.withLock { $0.append(text) } }
    let server = try await onThread(throwing: { [options] in try NodeServer(options) })
    servers.withLock { $0[machine] = server }
  }
  func stopNode(_ machine: Int) async { await onThread { [self] in server(machine)?.stop() } }

  /// Starts a cluster that has the machines to itself.
  func cluster(_ name: String = "orders") async throws -> Cluster {
    var volume = VolumeOptions()
    volume.repair?.downAfter = 3_000_000_000
    volume.repair?.backAfter = 500_000_000
    volume.repair?.checkEvery = 200_000_000
    let cluster = try await Cluster.start(
      ClusterConfiguration(name) {
        Storage(.nodes(addresses), volume: volume)
        Writer()
      })
    atEnd { await cluster.stop() }
    return cluster
  }
  /// Starts a host; one that is no candidate only reads.
  func host(_ name: String, isCandidate: Bool = true, store: (any ClusterStore)? = nil) async throws -> ClusterHost {
    var options = ClusterHost.Options(name, nodes: addresses, security: try security(.host))
    if isCandidate {
      options.failover = ClusterHost.FailoverOptions(listening: "127.0.0.1:0", store: store ?? self.store)
    }
    let host = try await ClusterHost.start(ClusterConfiguration("orders") { Writer() }, options)
    atEnd { await host.stop() }
    return host
  }
  func startControl() throws {
    let control = try FailoverController("orders", nodes: addresses, store: store, security: try security(.host))
    atEnd { control.stop() }
  }
  /// The appointment that the store has.
  var assignment: WriterAssignment? { try? ClusterKeys(store, cluster: "orders").storedAssignment().value }
  /// Starts a host that is appointed without any control, and makes the table `t`.
  func writingHost(_ name: String = "one") async throws -> ClusterHost {
    _ = try ClusterKeys(store, cluster: "orders").storeAssignment(WriterAssignment(term: 1, host: name), after: nil)
    let host = try await host(name)
    try await host.cluster.makeTable()
    return host
  }
}

extension Cluster {
  /// The writer endpoint, for a crowded machine.
  nonisolated var patientWriter: ClusterEndpoint { writer.with(connectTimeout: .seconds(120)) }
  func makeTable() async throws { try await patientWriter.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v)") }
  /// Inserts a row, and tries again where a failover comes between.
  func insert(_ id: Int) async throws {
    try await eventually("row \(id) is committed") {
      try await patientWriter.execute("INSERT OR IGNORE INTO t (id) VALUES (?)", id) >= 0
    }
  }
  func ids() async throws -> [Int] {
    try await patientWriter.rows("SELECT id FROM t ORDER BY id").map { try $0.get(0) }
  }
}

extension ClusterHost {
  /// Loses all its connections at once, and says goodbye to nobody.
  func vanish() { link.rpc.close() }
  var isWriting: Bool { state.withLock { $0.report.state.duty == .writes } }
}
