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
  /// The cluster's directory.
  let home: String
  /// The `borealis up` process.
  private(set) var process: FleetProcess
  private var startedAt: ContinuousClock.Instant
  private let nodes: [pid_t]
  private let metricsPort: UInt16
  /// Starts `borealis up` with further arguments, and waits until the cluster runs.
  private let up: @Sendable ([String]) async throws -> FleetProcess
  private let interruption: Interruption
  private static let readerName: String = "reader"

  var roles: Roles { Roles(writer: process.pid, isCluster: true, nodes: nodes) }
  var uptimeSeconds: Int { Int((ContinuousClock.now - startedAt).seconds) }
  var metricsURL: String { "http://127.0.0.1:\(metricsPort)/metrics" }

  /// Returns the sum of the series of each metric, or nil for a missing one; it needs `DeploymentSetup.servesMetrics`.
  func metrics(_ names: [String]) async throws -> [Double?] {
    // The cluster samples its counters once a second.
    try await Task.sleep(for: .milliseconds(1500))
    let request = try Program("curl", ["-fsS", "--noproxy", "*", metricsURL])
    let lines: [String] = try await interruption.output(of: request, seconds: 60)
    return names.map { name in
      let series: [String] = lines.filter { $0.hasPrefix(name + "{") || $0.hasPrefix(name + " ") }
      let values: [Double] = series.compactMap { $0.split(separator: " ").last.flatMap { Double($0) } }
      return values.isEmpty ? nil : values.reduce(0, +)
    }
  }
  /// Returns the size of one copy of all log records so far.
  func logBytes() async throws -> Double {
    let name: String = "borealis_written_bytes_total"
    guard let bytes = try await metrics([name])[0] else { throw BenchError("the cluster does not report \(name)") }
    return bytes
  }
  /// Returns the bytes that the base backup in progress has written, or nil if none is in progress.
  func baseBackupBytes() async throws -> Double? {
    let lines: [String] = try await interruption.output(of: Self.command("status", home, "--json"), seconds: 60)
    let status = try JSONSerialization.jsonObject(with: Data(lines.joined().utf8)) as? [String: Any]
    return ((status?["backup"] as? [String: Any])?["fullCopyBytes"] as? NSNumber)?.doubleValue
  }
  /// Returns whether the `borealis` beside this program has a setting, which an earlier release may lack.
  func hasSetting(_ name: String) async throws -> Bool {
    try await interruption.output(of: Self.command("set", home), seconds: 60).contains { $0.contains(name) }
  }

  /// Stops `borealis up`, and starts it again with further arguments while the storage nodes keep running.
  func restarted(adding arguments: [String]) async throws -> DeployedCluster {
    process.terminate()
    await onThread { process.kill(after: 120_000) }
    var cluster: DeployedCluster = self
    cluster.startedAt = .now
    cluster.process = try await up(arguments)
    return cluster
  }
  func removeReader() async throws {
    _ = try await interruption.output(of: Self.command("remove", home, Self.readerName), seconds: 600)
  }

  /// Adds the first reader, waits until it has warmed its cache, and returns the reader endpoint.
  func addReader(_ size: InstanceClass, _ interruption: Interruption) async throws -> EngineAddress {
    let add: Program = Self.command("add-reader", home, "--name", Self.readerName, "--class", size.name)
    _ = try await interruption.output(of: add, seconds: 600)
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
      unmountVolumes(in: directory)
    }
    try await BenchCluster.remove(directory)
    return try result.get()
  }

  /// Removes the mounts of a cluster that was killed, for example for lack of memory; blocks.
  private static func unmountVolumes(in directory: String) {
    for line in Files.text(of: "/proc/self/mounts")?.split(separator: "\n") ?? [] {
      let fields: [Substring] = line.split(separator: " ")
      guard fields.count > 2, fields[1].hasPrefix(directory + "/"), fields[2].hasPrefix("fuse") else { continue }
      // `BenchCluster.remove` reports a mount that remains.
      _ = try? MachineDisks.run("umount", "--lazy", String(fields[1]))
    }
  }

  private static func start(
    _ storage: Storage, _ engine: String, _ size: InstanceClass, _ setup: DeploymentSetup, in directory: String,
    _ processes: Guarded<[FleetProcess]>, _ interruption: Interruption
  ) async throws -> DeployedCluster {
    @Sendable func launch(_ arguments: [String], machine: Int) async throws -> FleetProcess {
      let process = try await setup.on(machine: machine) { try FleetProcess(arguments, environment: setup.environment) }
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
      for (i, zone) in ["a", "b", "c"].enumerated() {
        let node: [String] = ["node", "\(setup.disks?[i] ?? directory)/node-\(zone)", "--listen", "127.0.0.1:0"]
        nodes.append(try await launch(node + ["--zone", zone, "--bundle", bundle], machine: i))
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
    let up: @Sendable ([String]) async throws -> FleetProcess = { [arguments] further in
      let process: FleetProcess = try await launch(arguments + further, machine: 0)
      try await interruption.until("the cluster in \(home) runs", seconds: 600, everyMilliseconds: 250) {
        try process.check()
        return (try? await interruption.output(of: command("status", home), seconds: 60)) != nil
      }
      return process
    }
    let (begin, process): (ContinuousClock.Instant, FleetProcess) = (.now, try await up([]))
    return DeployedCluster(
      address: EngineAddress(host: "127.0.0.1", port: port),
      password: try await interruption.output(of: command("secrets", "password", home), seconds: 60).joined(),
      home: home, process: process, startedAt: begin, nodes: nodes.map(\.pid), metricsPort: metricsPort, up: up,
      interruption: interruption)
  }
}
