import BorealisBackup
public import BorealisCapacityScaler
public import BorealisClusterModel
public import BorealisComputeEngine
public import BorealisCost
public import BorealisEndpointResolver
import BorealisKeyProvider
public import BorealisReplicationPolicy
public import BorealisStorageBackend
import BorealisStorageFleet
public import BorealisStorageNode
import BorealisVolumeHost

/// The description of a cluster: one volume, one writer, up to 15 readers, and endpoints.
///
///     let orders = ClusterConfiguration("orders") {
///       Storage(.files(at: "/var/lib/orders"))
///       Writer(.provisioned(.r6gLarge))
///       Readers(2, .provisioned(.r6gLarge), tier: 1)
///       CustomEndpoint("analytics", .reader, .only(["orders-3"]))
///     }
///     let cluster = try await Cluster.start(orders)
///
/// A configuration is a value, so it can be copied, modified and started many times. Nothing is checked until
/// `validate()`, which every start calls and which reports all problems at once. `Deployment.start`, from
/// `BorealisMachines`, starts a configuration with or without Regions.
public struct ClusterConfiguration: Sendable {
  /// The maximum number of readers in a cluster.
  ///
  /// Source: Aurora user guide, "Quotas and constraints".
  public static let readersMax = 15
  /// The maximum number of custom endpoints in a cluster.
  ///
  /// Source: Aurora user guide, "Custom endpoints".
  public static let customEndpointsMax = 5

  /// The name of the cluster, which consists of lowercase letters, digits and hyphens and prefixes instance names.
  public var identifier: String
  /// The names of the Availability Zones; a replication policy that needs n zones uses the first n.
  public var zones: [String] = ["a", "b", "c"]
  /// The cluster volume.
  public var storage = Storage.implicit
  /// The SQL engine, or nil for the default, which is SQLite in programs that import `Borealis`.
  public var engine: (any ComputeEngine)?
  /// The writer and the readers with which the cluster starts.
  public var instances: [InstanceConfiguration] = []
  /// How readers are added and removed automatically, or nil if they are not.
  public var readerScaling: ReaderScaling?
  /// The load that was recorded before this start, from which predictive scalers forecast.
  public var loadHistory = LoadHistory()
  /// Up to five endpoints in addition to the writer and reader endpoints.
  public var customEndpoints: [CustomEndpoint] = []
  /// The resolver that distributes connections over instances.
  public var balancing: any EndpointResolver = RoundRobinResolver()
  /// The replica lag above which the reader endpoint avoids a reader for as long as another reader is within this
  /// limit.
  public var maxReaderLag = Duration.seconds(10)
  /// How instance failures are detected.
  public var healthChecks = HealthChecks()
  /// The caches that the instances keep on a local disk.
  public var localCache: LocalCacheOptions = LocalCacheOptions()
  /// The backup destination and the retention period.
  public var backup = Backup()
  /// The Regions of a global database, which is started with `Deployment.start` or `GlobalDatabase.start`.
  public var regions: [Region] = []
  /// The simulated network between Regions that run in one process.
  public var link = Link()
  /// The recovery point objective (RPO), or nil if replication between Regions may lag without limit.
  public var recoveryPoint: RecoveryPoint?
  /// The keys of the cluster, which `Encryption` from `BorealisEncryption` sets.
  package var encryption: (any DataEncryption)?
  /// The name of the host or Region, which becomes part of the instances' names; nil for a standalone cluster.
  package var hostName: String?
  /// Whether a custom endpoint may have an empty list of instances, in which case it routes nowhere.
  package var allowsEmptyEndpoints = false
  /// The connection proxy, which `Proxy` from `BorealisRouter` sets.
  package var proxy: ProxyStarter?
  /// The engine features that `ParallelQuery` and `InferenceModel` enable.
  package var features = EngineFeatures()
  /// The settings with which write transactions run tentatively on a local reader; nil if they all run on the writer.
  package var multipleWriters: MultipleWriters?
  /// The parts of the configuration that only `Deployment.start` can apply, such as the options of a host or a Region.
  package var deploymentParts: [any ClusterPart] = []
  /// The warnings that cannot be derived from the other properties, such as those about replaced parts.
  package var recordedWarnings: [String] = []
  /// The type names of the listed parts that a later part of the same type would replace.
  ///
  /// In the configuration of a Region's cluster, these are only the parts inside that Region.
  package var listedParts: [String] = []
  /// Whether this is the configuration of a Region's cluster, as `regionalClusters` returns it.
  var isRegional = false
  /// The prefix of generated instance names.
  var instancePrefix: String { identifier + (hostName.map { "-" + $0 } ?? "") }

  /// Creates the configuration of a cluster with one writer and a volume in memory.
  public init(_ identifier: String) { self.identifier = identifier }
  /// Creates a configuration from parts; the defaults are a volume in memory, one small writer and no readers.
  public init(_ identifier: String, @ClusterBuilder _ parts: () -> [any ClusterPart]) {
    self.init(identifier)
    for part in parts() { part.add(to: &self) }
  }

  /// The instances with their default names (`orders-1`, `orders-2` and so on) and zones filled in.
  ///
  /// If no writer is listed, a small one is inserted at the front.
  public var resolvedInstances: [InstanceConfiguration] {
    var all = instances
    if !all.contains(where: { $0.role == .writer }) { all.insert(InstanceConfiguration(.writer), at: 0) }
    var taken = Set(all.compactMap(\.identifier))
    var number = 0
    for i in all.indices {
      if all[i].zone == nil, !zones.isEmpty { all[i].zone = zones[i % zones.count] }
      guard all[i].identifier == nil else { continue }
      var name: InstanceIdentifier
      repeat {
        number += 1
        name = "\(instancePrefix)-\(number)"
      } while taken.contains(name)
      taken.insert(name)
      all[i].identifier = name
    }
    return all
  }
}

/// The description of one instance.
public struct InstanceConfiguration: Sendable {
  /// The role at the start, which a failover can change.
  public var role: InstanceRole
  /// The name of the instance, or nil to let the cluster choose one.
  public var identifier: InstanceIdentifier?
  /// The scaler that decides the capacity of the instance.
  public var capacity: any CapacityScaler
  /// The promotion tier, from 0 (promoted first) to 15 (promoted last).
  public var tier: PromotionTier
  /// The name of the zone in which the instance runs, or nil to assign the zones in turn.
  public var zone: String?

  /// Describes an instance.
  public init(
    _ role: InstanceRole, _ capacity: any CapacityScaler = .provisioned(.localSmall), tier: PromotionTier = .standard,
    identifier: InstanceIdentifier? = nil, zone: String? = nil
  ) {
    self.role = role
    self.capacity = capacity
    self.tier = tier
    self.identifier = identifier
    self.zone = zone
  }
}

/// The description of the cluster volume.
public struct Storage: Sendable {
  /// The pricing model for storage and I/O, which affects cost estimates and nothing else.
  public enum Tier: String, Hashable, Sendable, Codable {
    /// Storage is cheaper, and every I/O is billed.
    case standard
    /// Storage and instances cost more, and I/O is free.
    case ioOptimized

    /// Returns the amounts of a bill that apply to this tier.
    public func amounts(of bill: Bill) -> Bill.Amounts { self == .standard ? bill.standard : bill.ioOptimized }
  }
  /// Where the storage nodes keep their data.
  public var place: StorageLocation
  /// The copies, zones and quorums, which are fixed when the volume is created.
  public var replication: any ReplicationPolicy { didSet { hasDefaultPolicy = false } }
  /// Whether the configuration has no `Storage` part, and the program has not assigned a policy either.
  package private(set) var hasDefaultPolicy = false
  fileprivate static var implicit: Storage {
    var storage = Storage(.unspecified)
    storage.hasDefaultPolicy = true
    return storage
  }
  /// The number of empty storage nodes that replace lost ones, from 0 to 100.
  public var spares: Int
  /// The pricing model for cost estimates.
  public var tier: Tier
  /// The options of a new volume; the cluster overrides `policy` and `cacheBytes`.
  public var volume: VolumeOptions
  /// The limits of each storage node.
  public var nodes: StorageNodeConfiguration
  /// The name, engine and zones of the volume's cluster, which are set when the cluster starts.
  ///
  /// A location on storage machines needs them to connect to the machines and to create or check the roster.
  package var owner: (cluster: String, engine: String, zones: [String])?
  /// The cluster's encryption keys, which are set when the cluster starts.
  package var encryption: (any DataEncryption)?
  /// The registered backend in which storage nodes on other machines keep a new volume, or nil for their files.
  package var remoteBackend: String?
  /// Receives the storage nodes when they have been opened.
  package var onOpen: @Sendable (StorageFleet) -> Void = { _ in }
  /// The default node limits, with 48 MiB of memory for the index of the log records that are not coalesced yet.
  ///
  /// That covers about 150 MB of log, which is a minute or two of a busy database. Under load, coalescing is deferred
  /// while the index fits in this memory, so a page that changes repeatedly in that time is coalesced only once. The
  /// page reads of an engine's crash recovery also find their records without reading an index from disk.
  public static let defaultNodes: StorageNodeConfiguration = {
    var nodes = StorageNodeConfiguration()
    nodes.indexMemory = 48 << 20
    return nodes
  }()

  /// Describes a volume.
  public init(
    _ place: StorageLocation, replication: any ReplicationPolicy = .standard, spares: Int = 0, tier: Tier = .standard,
    volume: VolumeOptions = VolumeOptions(), nodes: StorageNodeConfiguration = Storage.defaultNodes
  ) {
    self.place = place
    self.replication = replication
    self.spares = spares
    self.tier = tier
    self.volume = volume
    self.nodes = nodes
  }
  /// Starts the storage nodes, or connects to them; blocks.
  package func open() throws(StorageBackendError) -> StorageFleet {
    let fleet = try StorageFleet.encrypted(with: encryption) { () throws(StorageBackendError) in try place.open(self) }
    onOpen(fleet)
    return fleet
  }
}

/// Where the storage nodes of a cluster keep their data.
///
/// Use `.inMemory`, `.files(at:)`, or `.custom(metadataIn:open:)` for your own `StorageBackend`.
public struct StorageLocation: Sendable {
  /// A function that starts the storage nodes; it runs on its own thread and may block.
  public typealias Open = @Sendable (Storage) throws(StorageBackendError) -> StorageFleet
  /// The name of the location in messages, such as `memory` or a path.
  public let name: String
  package let open: Open
  /// A function that creates the default backup destination, or nil if the backup is kept in memory by default.
  package var backupBeside: (@Sendable () -> BackupDestination)?
  /// Whether the volume is discarded when its cluster stops.
  package private(set) var isEphemeral = false
  /// Whether the volume is in memory only because the program has named no location for it.
  package private(set) var isUnspecified = false
  /// Whether the storage nodes are subdirectories of `name`.
  package var isInFiles = false
  /// Creates a location that builds its own `StorageFleet`, with any topology and `MetadataStore`.
  ///
  /// To replace only the backend, use `.custom(metadataIn:open:)`.
  public init(_ name: String, open: @escaping Open) {
    self.name = name
    self.open = open
  }
  /// Storage in memory, which is discarded when the cluster stops.
  public static var inMemory: StorageLocation {
    var place = StorageLocation("memory") { storage throws(StorageBackendError) in
      try StorageFleet.inMemory(policy: storage.replication, spares: storage.spares, configuration: storage.nodes)
    }
    place.isEphemeral = true
    return place
  }
  /// The default location, which is in memory.
  static var unspecified: StorageLocation {
    var place = inMemory
    place.isUnspecified = true
    return place
  }
}

/// How the cluster detects failed instances.
public struct HealthChecks: Hashable, Sendable {
  /// The time between two checks of an instance, at least 10 ms.
  ///
  /// While nothing is committed, healthy instances of the built-in engines are checked up to five times less often.
  public var intervalMilliseconds: UInt64 = 100
  /// The timeout of one check, at least 10 ms.
  public var timeoutMilliseconds: UInt64 = 500
  /// The number of consecutive timeouts, at least 1, after which an instance is considered failed.
  ///
  /// An instance that has exited is considered failed immediately. Up to 16 times as many timeouts are tolerated when
  /// the machine seems to be overloaded. Signs of overload include more runnable threads than processors, other
  /// unresponsive instances, and a failover or restart because of timeouts within the last two minutes.
  public var failuresMax = 3
  /// How long a planned failover waits for transactions in progress.
  public var drainMilliseconds: UInt64 = 1000
  /// Creates the defaults.
  ///
  /// They detect an exited instance within 0.1 s and an unresponsive one within 2 s. If the unresponsive instance is
  /// the only one, detection takes up to 8 s, because no other instance can show by responding that the machine is not
  /// merely overloaded.
  public init() {}

  /// `intervalMilliseconds` as a duration, rounded down to whole milliseconds.
  public var interval: Duration {
    get { .milliseconds(intervalMilliseconds) }
    set { intervalMilliseconds = newValue.wholeMilliseconds }
  }
  /// `timeoutMilliseconds` as a duration, rounded down to whole milliseconds.
  public var timeout: Duration {
    get { .milliseconds(timeoutMilliseconds) }
    set { timeoutMilliseconds = newValue.wholeMilliseconds }
  }
  /// `drainMilliseconds` as a duration, rounded down to whole milliseconds.
  public var drain: Duration {
    get { .milliseconds(drainMilliseconds) }
    set { drainMilliseconds = newValue.wholeMilliseconds }
  }
}
