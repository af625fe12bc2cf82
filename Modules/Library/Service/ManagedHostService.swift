import Borealis
import BorealisClusterDirectory
import BorealisPostgreSQL
import BorealisSystem

/// Keeps the process of a managed cluster consistent with the API service that runs it.
///
/// It applies the storage limit and the choice of write forwarding. In a service on several machines, it also writes
/// `ports.json`, by which the gateways find the instances, tells the Region its peers, and forgets the hosts that the
/// service has moved.
final class ManagedHostService: ClusterFeature {
  /// Receives each status with the addresses that the service has last written; may block.
  typealias Observer = @Sendable (ClusterStatus, ManagedNetwork) -> Void
  private struct State: Sendable {
    var tasks: [Task<Void, Never>] = []
    /// The contents of `ports.json`.
    var ports: HostPorts?
  }
  private let definition: DefinitionService
  private let engine: ServerEngine
  private let listeners: EndpointListeners?
  private let onRefresh: Observer
  private let state: Guarded<State> = Guarded(State())
  private var cluster: Cluster { definition.cluster }

  /// Returns nil unless `borealis serve` manages the cluster.
  init?(_ definition: DefinitionService, _ listeners: EndpointListeners?, onRefresh: @escaping Observer) {
    guard let engine = definition.engine, engine.network != nil else { return nil }
    self.definition = definition
    self.engine = engine
    self.listeners = listeners
    self.onRefresh = onRefresh
  }

  func start(with hooks: inout ManagementService.Hooks) async {
    hooks.operations[ManagedOperation.names.name] = { [self] _, _ in
      await definition.reviewCertificates(engine, now: true)
      await refresh()
      return [:]
    }
    let (changes, changed) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    let tasks: [Task<Void, Never>] = [
      Task { [events = cluster.events] in for await _ in events { changed.yield() } },
      definition.repeating { changed.yield() },
      Task { [self] in for await _ in changes { await refresh() } },
    ]
    state.withLock { $0.tasks = tasks }
    await refresh()
  }
  func stop() async { for task in state.withLock({ $0.tasks }) { task.cancel() } }

  private func refresh() async {
    let status: ClusterStatus = await cluster.status()
    let open: [String: UInt16] = await listeners?.ports ?? [:]
    await onThread { [self] in
      guard let network = try? ManagedNetwork.load(from: definition.store.directory) else { return }
      engine.storageLimit.update(network.storageLimit, status, cluster, engine.engine.directories)
      definition.deployment.region?.forwardsWrites = network.forwardsWrites ?? true
      if let service = network.service {
        (engine.engine as? PostgreSQLEngine)?.setMachines(service.versionSites ?? [])
        publish(ports: open, of: status, in: network)
        definition.deployment.region?.follow(service.global?.peers ?? [])
        definition.deployment.host?.forgetHosts(besides: service.hosts)
      }
      onRefresh(status, network)
    }
  }

  /// Writes the local ports to `ports.json`, from which the API service learns where to forward clients; blocks.
  private func publish(ports open: [String: UInt16], of status: ClusterStatus, in network: ManagedNetwork) {
    var new = HostPorts()
    new.collation = (engine.engine as? PostgreSQLEngine)?.collationVersion(of: engine.cluster)
    new.requiredVersion = (engine.engine as? PostgreSQLEngine)?.requiredVersion(of: engine.cluster)?.description
    new.forwardsWrites = network.forwardsWrites
    new.region = definition.deployment.region?.summary
    let lacksLease: Bool = definition.deployment.host?.isLeaseExpired == true
    let available = status.instances.filter { $0.isAvailable && !($0.isWriter && lacksLease) }
    for name in ["cluster", "reader"] + available.map(\.identifier) {
      if let host = network.host(of: name) { new.ports[host] = open[name] }
    }
    new.writer = available.first(where: \.isWriter).map { network.host(of: $0.identifier) ?? 0 }
    let differing: [Int] = available.filter { $0.differences != nil }.compactMap { network.host(of: $0.identifier) }
    new.differing = differing.isEmpty ? nil : differing
    new.ports[ManagedNetwork.proxyHosts.writer] = EngineAddress(reported: status.proxy?.address)?.port
    new.ports[ManagedNetwork.proxyHosts.reader] = EngineAddress(reported: status.proxy?.readerAddress)?.port
    state.withLock { state in
      let path = HostPorts.path(in: definition.store.directory)
      // A failed write is repeated by the next call, within a second.
      guard state.ports != new, (try? Files.write(StoredJSON.encode(new), to: path, mode: 0o600)) != nil else { return }
      state.ports = new
    }
  }
}
