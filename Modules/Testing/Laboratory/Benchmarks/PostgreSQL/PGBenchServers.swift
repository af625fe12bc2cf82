import Borealis
import BorealisMount
import BorealisPostgreSQL
import BorealisService
import BorealisSystem
import Foundation
import Synchronization

/// The default size of cluster instances and of baseline servers: 256 MB of `shared_buffers`, 117 connections.
private let size = InstanceClass.localMedium

/// Removes a directory in which nothing is mounted.
private func removeFiles(_ directory: String) async {
  await onThread {
    guard FileManager.default.fileExists(atPath: directory) else { return }
    do { try FileManager.default.removeItem(atPath: directory) } catch { printToStderr("note: \(error)") }
  }
}

/// A PostgreSQL cluster whose storage nodes (six by default) run in this process and store their data in files.
struct BenchCluster: Sendable {
  static let name = "bench"
  let cluster: Cluster
  let clients: PGBench

  /// Runs `body` with a new cluster, and then stops it and removes its files, even after an error.
  static func with<T: Sendable>(
    _ interruption: Interruption, in directory: String, replication: any ReplicationPolicy = .standard,
    readers: Int = 0,
    parameters: [String: String] = [:], backup: Backup = Backup(), effort: Effort = .full,
    _ body: (BenchCluster) async throws -> T
  ) async throws -> T {
    try interruption.check()
    printToStderr("cluster, \(replication.name), in \(directory)")
    var settings = PostgreSQLOptions()
    // Connections are unencrypted, like those of the baselines, because the benchmarks compare storage.
    settings.encryption = .none
    settings.parameters = parameters
    let engine = try PostgreSQLEngine(at: directory + "/servers", mounter: FUSEMounter(), options: settings)
    let configuration = ClusterConfiguration(name) {
      Storage(.files(at: directory + "/volume"), replication: replication)
      Engine(engine)
      Writer(.provisioned(size))
      Readers(readers, .provisioned(size))
      backup
    }
    return try await running(configuration, in: directory) { cluster in
      guard let address = cluster.writer.target()?.address else { throw BenchError("the writer has no address") }
      let clients = try await PGBench(
        installation: PostgreSQLInstallation.find(), address: address,
        password: password(in: engine.passwordFile(of: name)), interruption: interruption, nodes: cluster.fleet,
        effort: effort)
      return try await body(BenchCluster(cluster: cluster, clients: clients))
    }
  }
  /// Runs `body` with a cluster of any engine, and then stops it and removes `directory`, even after an error.
  static func running<T: Sendable>(
    _ configuration: ClusterConfiguration, in directory: String, _ body: (Cluster) async throws -> T
  ) async throws -> T {
    let result: Result<T, any Error>
    do {
      let cluster = try await Cluster.start(configuration)
      do { result = .success(try await body(cluster)) } catch { result = .failure(error) }
      await cluster.stop()
    } catch { result = .failure(error) }
    try await remove(directory)
    return try result.get()
  }
  static func password(in file: String) async throws -> String {
    let text = await onThread { try? String(contentsOfFile: file, encoding: .utf8) }
    guard let line = text?.split(separator: "\n").first else { throw BenchError("cannot read \(file)") }
    return String(line)
  }
  /// Removes the files, once nothing is mounted there.
  static func remove(_ directory: String) async throws {
    for _ in 0..<1000 {
      let mounts = (try? String(contentsOfFile: "/proc/self/mounts", encoding: .utf8)) ?? ""
      guard mounts.contains(directory) else { return await removeFiles(directory) }
      try? await Task.sleep(for: .milliseconds(20))
    }
    throw BenchError("could not unmount a file system in \(directory); run `umount -l` on it, and remove the directory")
  }
}

/// PostgreSQL servers on ordinary directories, which are the baselines with which a benchmark compares the cluster.
final class LocalServers: Sendable {
  private static let password = "only for this benchmark"
  private let directory: String
  private let options: PGBenchOptions
  private let serverSize: InstanceClass
  private let setup: DeploymentSetup
  private let running = Mutex<[PostgreSQLServer]>([])

  private init(_ options: PGBenchOptions, _ directory: String, _ size: InstanceClass, _ setup: DeploymentSetup) {
    self.options = options
    self.directory = directory
    (serverSize, self.setup) = (size, setup)
  }

  /// Runs `body`, and then stops the servers that it started and removes their files, even after an error.
  static func with<T: Sendable>(
    _ options: PGBenchOptions, in directory: String, size: InstanceClass = size,
    setup: DeploymentSetup = DeploymentSetup(),
    _ body: (LocalServers) async throws -> T
  ) async throws -> T {
    let servers = LocalServers(options, directory, size, setup)
    let result: Result<T, any Error>
    do { result = .success(try await body(servers)) } catch { result = .failure(error) }
    await servers.stopAll(gracefully: false)
    await removeFiles(directory)
    return try result.get()
  }

  /// Creates a database with PostgreSQL's default settings, and starts its server.
  func startPrimary() async throws -> PGBench {
    printToStderr("local PostgreSQL in \(directory)")
    let (directory, data) = (directory, dataDirectory(0))
    try await blocking {
      try FileManager.default.createDirectory(
        atPath: directory, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o711])
      try PostgreSQLServer.initialize(
        at: data, password: Self.password, workDirectory: directory + "/initdb")
    }
    return try await start("primary", machine: 0)
  }
  /// Adds standbys to the primary, and makes each commit wait until a majority of all servers has it.
  func addStandbys(_ count: Int = 5) async throws -> PGBench {
    let names = (1...count).map { "s\($0)" }
    // Without this setting or replication slots, a standby that falls behind briefly could not resume.
    let keep = ["wal_keep_size": "1GB"]
    await stopAll(gracefully: true)
    _ = try await start("primary", machine: 0, parameters: keep)
    for (machine, name) in zip(1..., names) {
      try options.interruption.check()
      printToStderr("standby \(name)")
      guard let primary = running.withLock({ $0.first }) else { throw BenchError("there is no primary") }
      let path = dataDirectory(machine)
      try await setup.on(machine: machine) { try await blocking { try primary.copy(to: path) } }
    }
    await stopAll(gracefully: true)
    let quorum = "ANY \((count + 1) / 2) (\(names.joined(separator: ",")))"
    let clients = try await start(
      "primary", machine: 0, parameters: keep.merging(["synchronous_standby_names": quorum]) { $1 })
    for (machine, name) in zip(1..., names) {
      let port = try await setup.links?.add(to: clients.address.port, options.interruption) ?? clients.address.port
      let primary = EngineAddress(host: clients.address.host, port: port)
      _ = try await start(name, machine: machine, role: .standby(of: primary, authority: nil))
    }
    let deadline = ContinuousClock.now + .seconds(60)
    while try await !Self.allStream(clients, count) {
      guard ContinuousClock.now < deadline else { throw BenchError("the standbys did not start streaming") }
      try await Task.sleep(for: .milliseconds(100))
    }
    return clients
  }

  /// The processes of the servers; the primary must have been started.
  var roles: Roles { running.withLock { Roles(writer: $0[0].pid, isCluster: false, nodes: $0.dropFirst().map(\.pid)) } }
  var standbyAddresses: [EngineAddress] { running.withLock { $0.dropFirst().map(\.configuration.address) } }

  /// Returns whether all standbys are streaming synchronously, without which a measurement is invalid.
  static func allStream(_ clients: PGBench, _ count: Int = 5) async throws -> Bool {
    try await clients.sql(
      "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'") == ["\(count)"]
  }

  private func dataDirectory(_ machine: Int) -> String {
    (setup.disks?[machine] ?? directory) + (machine == 0 ? "/data" : "/s\(machine)")
  }
  private func start(
    _ name: String, machine: Int, role: ServerConfiguration.Role = .primary, parameters: [String: String] = [:]
  ) async throws -> PGBench {
    try options.interruption.check()
    guard let port = ListeningAddress.freePort(on: "127.0.0.1") else {
      throw BenchError("no free port is available for PostgreSQL")
    }
    let address = EngineAddress(host: "127.0.0.1", port: port)
    var configuration = ServerConfiguration(
      InstanceIdentifier(name), dataDirectory: dataDirectory(machine), runDirectory: directory + "/run-" + name,
      address: address, password: Self.password)
    configuration.bounds = serverSize.capacity...serverSize.capacity
    configuration.role = role
    configuration.parameters = Self.defaults.merging(setup.parameters) { $1 }.merging(parameters) { $1 }
    let final = configuration
    let server = try await setup.on(machine: machine) { try await blocking { try PostgreSQLServer(final) } }
    running.withLock { $0.append(server) }
    return PGBench(
      installation: server.installation, address: address, password: Self.password,
      interruption: options.interruption)
  }
  /// Stops all servers, the primary first so that the standbys can still receive its remaining WAL.
  private func stopAll(gracefully: Bool) async {
    let servers = running.withLock { servers in
      defer { servers = [] }
      return servers
    }
    await onThread {
      for server in servers {
        if gracefully { server.stop(milliseconds: 60_000) } else { server.terminate() }
      }
      for server in servers { server.waitForEnd(milliseconds: 10_000) }
    }
  }
  private func blocking<T: Sendable>(_ body: @escaping @Sendable () throws -> T) async throws -> T {
    let result: Result<T, any Error> = await onThread { Result { try body() } }
    return try result.get()
  }

  /// The PostgreSQL 15 defaults of the parameters that a cluster changes, except for memory and connections.
  ///
  /// Only `max_wal_senders` differs from its default: it is 16 instead of 10 because `PostgreSQLServer` accepts no
  /// less. The additional WAL senders are never started, so they do not affect the results.
  private static let defaults = [
    "full_page_writes": "on", "wal_init_zero": "on", "wal_recycle": "on",
    "checkpoint_timeout": "5min", "max_wal_size": "1GB", "min_wal_size": "80MB", "checkpoint_flush_after": "256kB",
    "bgwriter_flush_after": "512kB", "backend_flush_after": "0", "max_wal_senders": "16",
    "max_replication_slots": "10",
    "wal_keep_size": "0", "hot_standby_feedback": "off", "wal_receiver_status_interval": "10s",
    "wal_retrieve_retry_interval": "5s", "wal_receiver_timeout": "60s", "wal_sender_timeout": "60s",
    "effective_cache_size": "4GB", "maintenance_work_mem": "64MB", "huge_pages": "try",
    "checkpoint_completion_target": "0.9", "autovacuum_naptime": "1min",
  ]
}
