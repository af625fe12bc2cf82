import BorealisCore
import BorealisKeyProvider
import BorealisMetadataStore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode
import BorealisStorageNodeHost
import BorealisSystem
import BorealisTransport
import BorealisVolumeHost
import BorealisWire
import Synchronization

/// The storage nodes of one volume, together with their transport and the volume's metadata store.
///
/// A node can be stopped abruptly, as by `kill -9`, and restarted from the data in its backend. The nodes normally run
/// in this process, where `transport` can also disconnect them. A fleet from `StorageLocation.nodes` instead represents
/// nodes in other processes.
public final class StorageFleet: Sendable {
  /// A function that opens a node's backend each time the node starts.
  public typealias OpenBackend = @Sendable (NodePlacement) throws(StorageBackendError) -> any StorageBackend

  /// The volume whose segments the nodes hold.
  public let volume: VolumeID
  /// All nodes and their zones, spares included.
  ///
  /// If all nodes run in this process, those that have been declared lost are omitted.
  public var topology: [NodePlacement] {
    // A storage machine keeps reporting its lost nodes, because their places stay unused until its disk is replaced.
    let lost = network == nil ? lostNodes : []
    return remote?.access.topology ?? placements.filter { !lost.contains($0.node) }
  }
  /// The transport to the nodes in this process.
  ///
  /// Use `access` to reach all nodes.
  public let transport: InProcessTransport
  /// The nodes of this process.
  let placements: [NodePlacement]
  /// The transport to the nodes in other processes, if this process runs only some of the volume's nodes.
  let network: (any Transport)?
  /// The remote nodes, if all nodes of the volume run in other processes.
  package let remote: (any RemoteNodes)?
  /// The store that holds the volume's metadata.
  public let metadataStore: any MetadataStore
  /// The limits and intervals of the nodes.
  public let configuration: StorageNodeConfiguration
  /// If another machine can take the nodes over, a function for the last time at which none was known to have done so.
  package let ownership: Callback<@Sendable () -> Instant> = Callback()
  let openBackend: OpenBackend
  /// The keys with which the nodes in this process are encrypted, if they are.
  let encryption = StorageFleet.openingWith
  private let hosts = Mutex<[StorageNodeHost?]>([])
  private let failures = Mutex<[StorageBackendError?]>([])
  let disks = Mutex<[DiskState]>([])
  /// The disk identity of each node, which is a random number chosen when the disk was formatted, ordered by node.
  let knownDisks = Mutex<[NodeDisk]>([])
  /// One lock for each node, which is held while that node is started or stopped.
  let lifecycleLocks: [Guarded<Void>]
  let eventQueue = FleetEventQueue()
  let fileMonitor = VolumeFileMonitor()
  let lostCommits = Guarded(LostCommitsState())
  /// Serializes the decisions about nodes that have lost their files.
  let lossLock = Guarded(())
  /// The settings for nodes on storage that is shared with other hosts.
  let sharing = Guarded(Sharing())
  /// Returns the size of a node's disk in bytes, which a storage backend does not report.
  package let diskSize = Callback<@Sendable (NodePlacement) -> UInt64?>()
  /// Returns the alignment that direct writes need on a node's disk.
  package let sectorSize = Callback<@Sendable (NodePlacement) -> UInt64?>()
  /// Returns a number that is equal for nodes that share a disk and its free space; by default, all nodes share one.
  ///
  /// The number is unrelated to the identities in `knownDisks`.
  package let diskIdentity = Callback<@Sendable (NodePlacement) -> UInt64?>()
  /// The basis of `access`, without the callbacks that refer to this fleet.
  private let plainAccess: VolumeAccess

  /// Starts every node of `topology`.
  ///
  /// For an existing volume, a node whose storage cannot be opened stays down without failing the start, unless the
  /// cause is another process's lock or a problem with the encryption key.
  ///
  /// - Throws: The backend error that has failed the start. Nodes that had started are stopped again.
  public convenience init(
    volume: VolumeID, topology: [NodePlacement], metadataStore: any MetadataStore,
    configuration: StorageNodeConfiguration = StorageNodeConfiguration(), openBackend: @escaping OpenBackend
  ) throws(StorageBackendError) {
    try self.init(
      volume: volume, topology: topology, metadataStore: metadataStore, configuration: configuration, network: nil,
      openBackend: openBackend)
  }
  /// Creates a fleet that represents nodes in other processes.
  package convenience init(_ remote: any RemoteNodes, configuration: StorageNodeConfiguration) {
    self.init(remote.access.volume, [], remote.access.metadataStore, configuration, nil, remote) {
      node throws(StorageBackendError) in
      throw StorageBackendError(
        .cannotOpen, operation: "open", file: nil, detail: "storage node \(node.node) does not run in this process")
    }
  }
  private init(
    _ volume: VolumeID, _ topology: [NodePlacement], _ metadataStore: any MetadataStore,
    _ configuration: StorageNodeConfiguration, _ network: (any Transport)?, _ remote: (any RemoteNodes)?,
    _ openBackend: @escaping OpenBackend
  ) {
    self.volume = volume
    placements = topology
    self.metadataStore = metadataStore
    self.configuration = configuration
    (self.network, self.remote) = (network, remote)
    self.openBackend = Self.decrypting(openBackend, with: Self.openingWith)
    transport = InProcessTransport()
    plainAccess = VolumeAccess(
      volume: volume, topology: topology, transport: transport, metadataStore: metadataStore,
      limits: .init(
        pageSize: configuration.pageSize, logBytes: configuration.logLimit, stagedBytes: configuration.stagedLimit))
    lifecycleLocks = topology.map { _ in Guarded(()) }
    hosts.withLock { $0 = Array(repeating: nil, count: topology.count) }
    failures.withLock { $0 = Array(repeating: nil, count: topology.count) }
    disks.withLock { $0 = Array(repeating: DiskState(isWanted: true), count: topology.count) }
  }
  /// Starts the nodes of `topology`, which reach the volume's other nodes through `network` if it is given.
  package convenience init(
    volume: VolumeID, topology: [NodePlacement], metadataStore: any MetadataStore,
    configuration: StorageNodeConfiguration, network: (any Transport)?, openBackend: @escaping OpenBackend
  ) throws(StorageBackendError) {
    self.init(volume, topology, metadataStore, configuration, network, nil, openBackend)
    do throws(StorageBackendError) {
      try startAll { (i, error) throws(StorageBackendError) in
        // An existing volume can run without a node whose disk is missing or unreadable. The start must fail if another
        // process has locked the node's files, if there is a problem with the key, or if the metadata is unreadable.
        guard error.code != .locked, !error.isKeyProblem, (try? self.volumeExists()) == true else { throw error }
        self.failures.withLock { $0[i] = error }
      }
    } catch {
      stop()
      throw error
    }
  }
  /// Whether the metadata shows that the volume has been created.
  func volumeExists() throws(MetadataStoreError) -> Bool { try metadataStore.load()?.isBeingCreated == false }

  /// Creates the nodes that `policy` requires (six by default) in memory.
  ///
  /// All data is lost when the process exits.
  public static func inMemory(
    policy: any ReplicationPolicy = .standard, spares: Int = 0,
    configuration: StorageNodeConfiguration = StorageNodeConfiguration()
  ) throws(StorageBackendError) -> StorageFleet {
    let topology = StorageFleet.topology(for: policy, spares: spares)
    // The backends are closed initially, because a node opens its backend each time it starts.
    let backends = topology.map { _ in InMemoryStorageBackend() }
    for backend in backends { backend.close() }
    return try StorageFleet(
      volume: VolumeID(SystemClock.wallClock), topology: topology, metadataStore: InMemoryMetadataStore(),
      configuration: configuration
    ) { (placement) throws(StorageBackendError) in
      let backend = backends[Int(placement.node.value)]
      try backend.reopen()
      return backend
    }
  }

  /// Returns one node for each copy of `policy` and `spares` more, all assigned to the zones round-robin.
  public static func topology(for policy: any ReplicationPolicy, spares: Int = 0) -> [NodePlacement] {
    (0..<(policy.copies + spares)).map { i in
      NodePlacement(node: NodeID(UInt32(i)), zone: ZoneID(UInt8(i % policy.zones)))
    }
  }

  /// Starts a stopped node from the data in its backend.
  ///
  /// The call has no effect on a running node.
  ///
  /// - Throws: The backend's error, or `.cannotOpen` if the node's disk is empty or is not the one that it had before.
  public func start(_ node: NodeID) throws(StorageBackendError) {
    if let remote { return try remote.setRunning(true, node) }
    guard let i = placements.firstIndex(where: { $0.node == node }) else { return }
    disks.withLock { $0[i].isWanted = true }
    try lifecycleLocks[i].withLock { _ throws(StorageBackendError) in try begin(i) }
  }
  /// Starts node `i` unless it runs.
  ///
  /// The caller holds `lifecycleLocks[i]`.
  func begin(_ i: Int) throws(StorageBackendError) {
    if hosts.withLock({ $0[i] != nil }) { return }
    guard !lostNodes.contains(placements[i].node) else { throw .declaredLost(placements[i].node) }
    let backend = try openBackend(placements[i])
    try check(try disk(of: i, on: backend), i, backend)
    let host = try open(i, on: backend)
    let before = lostNodes
    run(host, i)
    // This node may be the only one that has recorded a declaration.
    if lostNodes != before { applyDeclarations() }
    distributeDisks()
  }
  /// Opens a node without connecting it to the transport, which `run` does.
  func open(_ i: Int, on backend: any StorageBackend) throws(StorageBackendError) -> StorageNodeHost {
    try StorageNodeHost(
      unconnected: placements[i].node, volume: volume, backend: backend, transport: network ?? transport,
      configuration: configuration, onDiskFailure: { [weak self] in self?.diskHasFailed(i) },
      onFinding: { [weak self] in self?.found($0, at: i) })
  }
  func run(_ host: StorageNodeHost, _ i: Int) {
    setFailure(nil, of: i)
    disks.withLock { $0[i].loss = nil }
    // Disk identities reveal a node that comes back with an empty or different disk. This node records them before it
    // connects and learns of a group's members, because `learnDisks` takes a member without a recorded identity for one
    // that an earlier release has formatted.
    learnDisks([host])
    host.remember(knownDisks.withLock { $0 })
    host.keepLostCommits { [weak self] in self?.keep($0, of: i) }
    host.connect()
    let running = hosts.withLock { hosts in
      hosts[i] = host
      return hosts.compactMap { $0 }
    }
    // If all nodes flush their logs through the same queue, a thread that sends records may flush that queue itself.
    let first = running.first?.leadership
    let isShared = running.allSatisfy { $0.leadership === first }
    transport.share(isShared ? first : nil)
  }

  /// The nodes that are running in this process.
  var running: [StorageNodeHost] { hosts.withLock { $0.compactMap { $0 } } }

  /// Stops a node immediately without flushing, as `kill -9` would.
  public func stop(_ node: NodeID) {
    // This method cannot throw. A remote node that the request does not reach keeps running, which loses no data.
    try? remote?.setRunning(false, node)
    guard let i = placements.firstIndex(where: { $0.node == node }) else { return }
    disks.withLock { $0[i].isWanted = false }
    // A restart that is blocked on a hanging disk holds the lock, so after ten seconds the node is stopped without it.
    if lifecycleLocks[i].withLock(within: 10_000, { _ in halt(i) }) == nil { halt(i) }
  }
  func halt(_ i: Int) {
    let host = hosts.withLock { hosts in
      defer { hosts[i] = nil }
      return hosts[i]
    }
    host?.stop()
  }

  /// Stops every node of a zone.
  public func stopZone(_ zone: ZoneID) { for node in topology where node.zone == zone { stop(node.node) } }

  /// Starts every node of a zone.
  public func startZone(_ zone: ZoneID) throws(StorageBackendError) {
    for node in topology where node.zone == zone { try start(node.node) }
  }

  /// Stops every node in this process.
  ///
  /// Nodes in other processes keep running, but this fleet disconnects from them.
  public func stop() {
    for node in placements { stop(node.node) }
    remote?.close()
    fileMonitor.waitForCheck()
    sharing.withLock { $0.atStop }?()
  }

  /// Returns the node if it is running in this process, and nil otherwise.
  public func host(_ node: NodeID) -> StorageNodeHost? {
    guard let i = placements.firstIndex(where: { $0.node == node }) else { return nil }
    return hosts.withLock { $0[i] }
  }

  /// Sets the handler for disk events, replacing any previous one.
  ///
  /// The handler may be called on any thread. Events that occurred while no handler was set are delivered immediately.
  public func onEvent(_ handler: (@Sendable (StorageFleetEvent) -> Void)?) { eventQueue.listen(handler) }
  /// Returns the error of a node that is down because it could not be opened or has lost its files.
  ///
  /// The result is nil for all other nodes, including those that were stopped deliberately.
  public func startFailure(of node: NodeID) -> StorageBackendError? {
    if let remote { return remote.failure(of: node) }
    guard let i = placements.firstIndex(where: { $0.node == node }) else { return nil }
    return lostNodes.contains(node) ? .declaredLost(node) : failures.withLock { $0[i] }
  }

  func setFailure(_ error: StorageBackendError?, of i: Int) { failures.withLock { $0[i] = error } }

  /// The handle through which writers and readers reach these nodes.
  ///
  /// It holds a strong reference to the fleet.
  public var access: VolumeAccess {
    if let remote { return remote.access }
    var access = plainAccess
    access.readTimeout = sharing.withLock { $0.readTimeout }
    access.whyDown = { [self] in startFailure(of: $0)?.detail }
    access.lostNodes = { [self] in lostNodes }
    access.freeBytes = { [self] in
      let free = topology.compactMap { availableBytes(on: $0) }.sorted()
      // The lower median is the space that a majority of the reporting nodes each have.
      return free.isEmpty ? nil : free[(free.count - 1) / 2]
    }
    access.reservedBytes = { [self] in topology.compactMap { host($0.node)?.reservedBytes }.max() ?? 0 }
    return access
  }
}
