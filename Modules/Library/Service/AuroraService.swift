import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisPostgreSQL
import BorealisSystem

/// Lets the servers of a managed cluster answer the queries with which AWS's client drivers find its instances.
///
/// The drivers call SQL functions such as `aurora_replica_status()`. This service installs those functions in
/// PostgreSQL, and for every engine writes the *topology file* from which the servers read the instances, their roles
/// and their lag.
final class AuroraService: ClusterFeature {
  private struct State: Sendable {
    var tasks: [Task<Void, Never>] = []
    /// The contents of the topology file.
    var written: String?
    /// The process ID and volume epoch of the writer in which the functions were last installed.
    var preparedWriter: String?
    /// The contents of `ports.json`.
    var ports: HostPorts?
  }
  private let definition: DefinitionService
  private let engine: ServerEngine
  private let listeners: EndpointListeners?
  private let state = Guarded(State())
  private var cluster: Cluster { definition.cluster }

  /// Returns nil unless `borealis serve` manages the cluster.
  init?(_ definition: DefinitionService, _ listeners: EndpointListeners?) {
    guard let engine = definition.engine, engine.network != nil else { return nil }
    self.definition = definition
    self.engine = engine
    self.listeners = listeners
  }

  func start(with hooks: inout ManagementService.Hooks) async {
    hooks.operations[ManagedOperation.names.name] = { [self] _, _ in
      await definition.reviewCertificates(engine, now: true)
      await publishTopology()
      return [:]
    }
    let (changes, changed) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    let tasks = [
      Task { [events = cluster.events] in for await _ in events { changed.yield() } },
      definition.repeating { changed.yield() },
      Task { [self] in for await _ in changes { await publishTopology() } },
      definition.repeating { [self] in await prepareWriter() },
    ]
    state.withLock { $0.tasks = tasks }
    await publishTopology()
  }
  func stop() async { for task in state.withLock({ $0.tasks }) { task.cancel() } }

  /// Writes the local ports to `ports.json`, from which the API service learns where to forward clients; blocks.
  private func publish(ports open: [String: UInt16], of status: ClusterStatus, in network: ManagedNetwork) {
    var new = HostPorts()
    new.collation = (engine.engine as? PostgreSQLEngine)?.collationVersion(of: engine.cluster)
    new.region = definition.deployment.region?.summary
    let lacksLease: Bool = definition.deployment.host?.isLeaseExpired == true
    let available = status.instances.filter { $0.state == "available" && !($0.role == "writer" && lacksLease) }
    for name in ["cluster", "reader"] + available.map(\.identifier) {
      if let host = network.host(of: name) { new.ports[host] = open[name] }
    }
    new.writer = available.first { $0.role == "writer" }.map { network.host(of: $0.identifier) ?? 0 }
    new.ports[ManagedNetwork.proxyHosts.writer] = EngineAddress(reported: status.proxy?.address)?.port
    new.ports[ManagedNetwork.proxyHosts.reader] = EngineAddress(reported: status.proxy?.readerAddress)?.port
    state.withLock { state in
      let path = HostPorts.path(in: definition.store.directory)
      // A failed write is repeated by the next call, within a second.
      guard state.ports != new, (try? Files.write(StoredJSON.encode(new), to: path, mode: 0o600)) != nil else { return }
      state.ports = new
    }
  }

  /// Writes the topology file if its contents have changed; Plugins/AccessLibrary/topology.c describes its format.
  private func publishTopology() async {
    let status = await cluster.status()
    let open = await listeners?.ports ?? [:]
    let remote = definition.deployment.host?.otherInstances ?? []
    await onThread { [self] in
      guard let network = try? ManagedNetwork.load(from: definition.store.directory) else { return }
      engine.storageLimit.update(network.storageLimit, status, cluster, engine.engine.directories)
      if let service = network.service {
        publish(ports: open, of: status, in: network)
        definition.deployment.region?.follow(service.global?.peers ?? [])
        definition.deployment.host?.forgetHosts(besides: service.hosts)
      }
      var lines = status.instances.filter { $0.state != "failed" && $0.state != "leaving" }.compactMap {
        instance -> String? in
        guard let identifier = network.identifier(of: instance.identifier) else { return nil }
        // Drivers must never see two writers, or mistake an instance that is still being promoted for the writer.
        let isWriter = instance.role == "writer" && ["available", "paused"].contains(instance.state)
        let share = instance.load.map { 100 * $0.processors / Double(SystemInfo.processors) } ?? 0
        let numbers = [isWriter ? 1 : 0, instance.lagMilliseconds ?? 0, share].map { "\(Int(min(max($0, 0), 1e9)))" }
        return ([instance.identifier, identifier] + numbers).joined(separator: " ") + "\n"
      }
      var isWriterListed = status.instances.contains { $0.role == "writer" && $0.state == "available" }
      for other in remote where !status.instances.contains(where: { $0.identifier == other.name }) {
        guard let identifier = network.identifier(of: other.name) else { continue }
        lines.append("\(other.name) \(identifier) \(other.isWriter && !isWriterListed ? 1 : 0) 0 0\n")
        isWriterListed = isWriterListed || other.isWriter
      }
      state.withLock { [lines] state in
        guard state.written != lines.joined() else { return }
        // A failed write, as on a full disk, is repeated by the next call.
        state.written =
          engine.engine.directories.write(topology: lines.joined(), of: engine.cluster) ? lines.joined() : nil
      }
    }
  }
  /// Installs the functions once for each new writer.
  ///
  /// The database may lack them if an earlier release created it, or after a backtrack to a time before their
  /// installation.
  private func prepareWriter() async {
    guard let server = engine.engine as? PostgreSQLEngine, let address = await cluster.writerState.writer?.address,
      let running = server.parameters.servers.first(where: { $0.address == address })
    else { return }
    let run = "\(running.pid) \(cluster.openedVolume?.epoch.value ?? 0)"
    guard state.withLock({ $0.preparedWriter != run }) else { return }
    do {
      try await definition.serialized { [engine] in
        try await server.installAuroraObjects(of: engine.cluster, at: address)
      }
      state.withLock { $0.preparedWriter = run }
    } catch {
      // The installation can fail during a failover or while a user holds a conflicting lock. This function is called
      // periodically, and the sleep delays the next attempt.
      try? await Task.sleep(for: .seconds(10))
    }
  }
}

extension PostgreSQLEngine {
  func installAuroraObjects(of cluster: String, at address: EngineAddress) async throws {
    try await onThread(throwing: { try AdminClient(self, cluster: cluster, at: address).installAuroraObjects() })
  }
}
