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
    var task: Task<Void, Never>?
    /// The contents of the topology file.
    var written: String?
    /// The process ID and volume epoch of the writer in which the functions were last installed.
    var preparedWriter: String?
  }
  private let definition: DefinitionService
  private let engine: ServerEngine
  private let state = Guarded(State())
  private var cluster: Cluster { definition.cluster }

  /// Returns nil unless `borealis serve` manages the cluster.
  init?(_ definition: DefinitionService) {
    guard let engine = definition.engine, engine.network != nil else { return nil }
    self.definition = definition
    self.engine = engine
  }

  func start(with hooks: inout ManagementService.Hooks) async {
    let task: Task<Void, Never> = definition.repeating { [self] in await prepareWriter() }
    state.withLock { $0.task = task }
  }
  func stop() async { state.withLock { $0.task }?.cancel() }

  /// Writes the topology file if its contents have changed; blocks.
  ///
  /// Plugins/AccessLibrary/topology.c describes its format.
  func publishTopology(of status: ClusterStatus, in network: ManagedNetwork) {
    let remote = definition.deployment.host?.otherInstances ?? []
    var lines = status.instances.filter { $0.state != .failed && $0.state != .leaving }.compactMap {
      instance -> String? in
      guard let identifier = network.identifier(of: instance.identifier) else { return nil }
      // Drivers must never see two writers, or mistake an instance that is still being promoted for the writer.
      let isWriter = instance.isWriter && instance.acceptsClients
      let share = instance.load.map { 100 * $0.processors / Double(SystemInfo.processors) } ?? 0
      let numbers = [isWriter ? 1 : 0, instance.lagMilliseconds ?? 0, share].map { "\(Int(min(max($0, 0), 1e9)))" }
      return ([instance.identifier, identifier] + numbers).joined(separator: " ") + "\n"
    }
    var isWriterListed = status.instances.contains { $0.isWriter && $0.isAvailable }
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
