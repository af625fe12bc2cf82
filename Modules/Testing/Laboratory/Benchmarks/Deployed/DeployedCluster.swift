import Borealis
import BorealisService
import BorealisSystem
import BorealisMachines
import Foundation

/// A cluster that `borealis up` runs with its default settings, which include the backup.
struct DeployedCluster: Sendable {
  /// Where the six copies are.
  enum Storage: String, CaseIterable, Sendable {
    /// In three `borealis node` processes, which are reached with mutual TLS.
    case nodes
    /// In the process of the cluster.
    case process
  }

  /// The writer endpoint.
  let address: EngineAddress
  /// The password of the superuser.
  let password: String
  let roles: Roles
  private let home: String
  private let metricsPort: UInt16

  /// Returns the size of one copy of all log records so far; it requires `DeploymentSetup.servesMetrics`.
  func logBytes(_ interruption: Interruption) async throws -> Double {
    // The cluster samples its counters once a second.
    try await Task.sleep(for: .seconds(2))
    let request = try Program("curl", ["-fsS", "--noproxy", "*", "http://127.0.0.1:\(metricsPort)/metrics"])
    let name = "borealis_written_bytes_total"
    let line = try await interruption.output(of: request, seconds: 60).first { $0.hasPrefix(name) }
    guard let bytes = line?.split(separator: " ").last.flatMap({ Double($0) }) else {
      throw BenchError("the cluster does not report \(name)")
    }
    return bytes
  }

  /// Adds the first reader, waits until it has warmed its cache, and returns the reader endpoint.
  func addReader(_ size: InstanceClass, _ interruption: Interruption) async throws -> EngineAddress {
    _ = try await interruption.output(of: Self.command("add-reader", home, "--class", size.name), seconds: 600)
    // The reader decides in the background whether to warm its cache, and posts no event if it does not.
    try await Task.sleep(for: .seconds(2))
    try await interruption.until("the reader has warmed its cache", seconds: 660, everyMilliseconds: 500) {
      let events = try await interruption.output(of: Self.command("events", home), seconds: 60)
      return events.last { $0.contains(" warming ") }?.contains("is warming its cache") != true
    }
    return EngineAddress(host: address.host, port: address.port + 1)
  }
  private static func command(_ arguments: String...) -> Program {
    let environment = ProcessInfo.processInfo.environment["LD_LIBRARY_PATH"].map { ["LD_LIBRARY_PATH=\($0)"] } ?? []
    return Program(path: SystemInfo.sibling(named: "borealis"), arguments: arguments, environment: environment)
  }

  /// Runs `body` with one cluster for each of `storages`, and then stops them and removes their files.
  static func with<T: Sendable>(
    _ storages: [Storage], engine: String, size: InstanceClass = .localMedium,
    setup: DeploymentSetup = DeploymentSetup(), in directory: String, _ interruption: Interruption,
    _ body: ([Storage: DeployedCluster]) async throws -> T
  ) async throws -> T {
    let processes = Guarded<[FleetProcess]>([])
    let result: Result<T, any Error>
    do {
      var clusters: [Storage: DeployedCluster] = [:]
      for storage in storages {
        printToStderr("borealis up, with storage in \(storage == .nodes ? "three node processes" : "its own process")")
        clusters[storage] = try await start(storage, engine, size, setup, in: directory, processes, interruption)
      }
      result = .success(try await body(clusters))
    } catch { result = .failure(error) }
    await onThread {
      // The order is reversed, so that a cluster stops and unmounts its volume while its storage nodes still run.
      for process in processes.withLock({ $0 }).reversed() {
        process.terminate()
        process.kill(after: 120_000)
      }
    }
    try await BenchCluster.remove(directory)
    return try result.get()
  }

  private static func start(
    _ storage: Storage, _ engine: String, _ size: InstanceClass, _ setup: DeploymentSetup, in directory: String,
    _ processes: Guarded<[FleetProcess]>, _ interruption: Interruption
  ) async throws -> DeployedCluster {
    func launch(_ arguments: [String]) throws -> FleetProcess {
      let process = try FleetProcess(arguments, environment: setup.environment)
      processes.withLock { $0.append(process) }
      return process
    }
    try Files.makeDirectory(directory, mode: 0o711)
    let home = directory + "/" + storage.rawValue
    var arguments = ["up", home, "--name", BenchCluster.name, "--engine", engine, "--readers", "0"]
    arguments += ["--class", size.name] + setup.arguments
    arguments += setup.parameters.flatMap { ["--set", "parameters.\($0.key)=\($0.value)"] }
    var nodes: [FleetProcess] = []
    if storage == .nodes {
      let bundle = directory + "/bundle.pem"
      try ClusterAuthority(at: directory + "/authority.pem").makeBundle(for: .node, named: "bench", at: bundle)
      nodes = try ["a", "b", "c"].enumerated().map { i, zone in
        let path = "\(setup.disks?[i] ?? directory)/node-\(zone)"
        return try launch(["node", path, "--listen", "127.0.0.1:0", "--zone", zone, "--bundle", bundle])
      }
      var addresses: [String] = []
      for node in nodes {
        let own = try await onThread(throwing: { try node.port(interruption) })
        let reached = try await setup.links?.add(to: own, interruption) ?? own
        addresses.append("127.0.0.1:\(reached)")
      }
      arguments += ["--nodes", addresses.joined(separator: ","), "--bundle", bundle]
    }
    // The endpoints need consecutive ports, and these are below the range that outgoing connections use.
    let free = (UInt16(20000)..<29000).shuffled().first { first in
      (first...first + 2).allSatisfy { ListeningAddress.isFree("127.0.0.1", $0) }
    }
    guard let metricsPort = free else { throw BenchError("no free port is available") }
    let port = metricsPort + 1
    arguments += ["--port", "\(port)"] + (setup.servesMetrics ? ["--metrics", "\(metricsPort)"] : [])
    let cluster = try launch(arguments)
    try await interruption.until("the cluster in \(home) runs", seconds: 600, everyMilliseconds: 250) {
      try cluster.check()
      return (try? await interruption.output(of: command("status", home), seconds: 60)) != nil
    }
    return DeployedCluster(
      address: EngineAddress(host: "127.0.0.1", port: port),
      password: try await interruption.output(of: command("secrets", "password", home), seconds: 60).joined(),
      roles: Roles(writer: cluster.pid, isCluster: true, nodes: nodes.map(\.pid)), home: home, metricsPort: metricsPort)
  }
}
