public import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem
import Foundation

/// Creates, modifies, snapshots, restores, clones and deletes the clusters in one directory.
///
/// A request is validated, stored in the catalog and answered. The service then brings each cluster to the requested
/// state in the background. In a service on one machine, each cluster runs in a `borealis up` process of its own, which
/// keeps running when the service stops or is killed. The service prints nothing; it reports through `events(since:)`.
public final class LifecycleService: Sendable {
  /// The settings of a service.
  public struct Options: Sendable {
    /// The path of the `borealis` program, which runs the clusters.
    public var program = SystemInfo.sibling(named: "borealis")
    /// The total memory for all instances that are not serverless; instance classes are scaled down to fit.
    ///
    /// On several machines, the budget is the sum of this setting over all machines except the one with the highest
    /// value, so that the instances still fit after the loss of any machine.
    public var memory = ByteCount(SystemInfo.memoryBytes / 4 * 3)
    /// A directory or `s3://bucket/prefix` for the backups of the catalog and of new clusters.
    ///
    /// The default is the folder `backups`. If the service's directory is new and the destination has a catalog, the
    /// service is rebuilt from that catalog.
    public var backupDestination: String?
    /// The IPv4 network from which each new cluster gets 256 addresses; its prefix length must be at most 24.
    ///
    /// The default is a /16 network on the loopback interface that is derived from the directory's path.
    public var addresses: String?
    /// The replication policy of new clusters.
    public var replication = "full-and-tail"
    /// The Ceph pool for the volumes of new clusters, as `rados:POOL`, or nil for local files.
    ///
    /// Ceph replicates the data, so set `replication` to `single`.
    public var storage: String?
    /// The implementations from `PluginRegistry` that new clusters use, such as `["balancing": "zone-aware"]`.
    ///
    /// The kinds are `backend`, `replication`, `balancing`, `scaler` and `backup-to`. A key such as `shop.backend`
    /// applies only to the cluster that is created with the identifier `shop`. `program` must register them too.
    public var plugins: [String: String] = [:]
    /// The keys that can encrypt clusters, such as `file:/etc/borealis.key`, by the names that requests use.
    ///
    /// The entry `defaultKey` is required unless the dictionary is empty, and its key also encrypts the catalog. If the
    /// key of a name changes, the clusters that use it are rotated to the new one.
    public var keys: [String: String] = [:]
    /// Keys that are only used for reading, such as the former default key.
    public var otherKeys: [String] = []
    /// A file in the format of `/etc/hosts` in which the service keeps the DNS names of all endpoints.
    ///
    /// Without one, endpoints have only addresses.
    public var hostsFile: String?
    /// A pattern such as `rds-*.shop.svc` for the names of the endpoints; it needs `machine` and `hostsFile`.
    public var endpointNames: String?
    /// The size at which the tables of each cluster stop growing; the tag `borealis:storage-limit` overrides it.
    public var storageLimit: ByteCount?
    package var allowedExtensions: AllowedExtensions?
    /// The configuration folder that `borealis join` has written, for a service on several machines.
    ///
    /// The machine's agent (`borealis serve`) must be running. The process that opens the `LifecycleService` is the
    /// leader until it calls `close()`. If that process is your own program, no process serves the RDS API meanwhile.
    public var machine: String?
    /// How long a machine may be unresponsive before its copies of volumes are rebuilt on another machine in its zone.
    public var replaceAfter = Duration.seconds(600)

    /// The addresses of the machines of other Regions' services, by Region; it needs `machine`.
    ///
    /// Global clusters can span the services that list each other, and whose machines have one certificate authority.
    public var peers: [String: [String]] = [:]
    /// The name of the default key.
    public static let defaultKey = "default"

    /// Creates the default options.
    public init() {}
  }

  /// The absolute path of the service's directory.
  public let directory: String
  /// The settings with which the service was opened.
  public let options: Options
  /// The audit trail of the requests.
  package let audit: AuditTrail
  let store: CatalogStore
  let log: EventLog
  let supervisor: Supervisor
  private let sampler = SystemSampler()

  /// Opens or creates the service in a directory, and takes over the clusters that run there.
  ///
  /// - Throws: `.unavailable` if another process has opened the directory or its files cannot be used, or if
  ///   the directory is new and the backup destination belongs to a service that still exists.
  public init(directory: String, options: Options = Options()) async throws(LifecycleError) {
    let expiredLease: String? = ProcessInfo.processInfo.environment[LeaderLease.expectationVariable]
    let supervisor: Supervisor = try await onThread(throwing: { () throws(LifecycleError) in
      let supervisor: Supervisor = try Supervisor(directory: directory, options, expiredLease: expiredLease)
      supervisor.start()
      supervisor.startBackupMaintenance()
      return supervisor
    })
    (self.directory, self.options, self.supervisor) = (supervisor.layout.path, options, supervisor)
    (audit, store, log) = (supervisor.audit, supervisor.store, supervisor.log)
  }

  /// Makes requests of a service that is already open.
  init(over supervisor: Supervisor) {
    (directory, options, self.supervisor) = (supervisor.layout.path, supervisor.options, supervisor)
    (audit, store, log) = (supervisor.audit, supervisor.store, supervisor.log)
  }

  /// The state of all machines, and a list of the clusters that lack a copy of their volume; nil on one machine.
  package var status: ServiceStatus? { supervisor.driver?.status(of: catalog) }
  package var check: ServiceCheck { ServiceCheck(supervisor) }
  /// Answers the HTTP requests that the machines forward, and calls `onLoss` when this process stops being the leader.
  package func serveMachines(
    _ respond: @escaping @Sendable (Data) async -> Data, onLoss: @escaping @Sendable () -> Void
  ) {
    store.fleet?.onHTTP.current = respond
    store.fleet?.onLoss.current = onLoss
    if store.fleet?.hasEnded == true { onLoss() }
  }
  /// Copies the logs and metrics of a cluster from its machines, unless that was done less than `age` ago; blocks.
  package func fetchFiles(of cluster: ClusterRecord, unlessWithin age: Duration = .seconds(1)) {
    supervisor.views?.mirror(cluster.id, unlessWithin: age)
  }
  /// Returns the resource usage of an instance's machine since the last call, or nil if it is unknown; blocks.
  package func systemSample(of instance: InstanceRecord, in cluster: ClusterRecord) -> SystemSample? {
    guard let views = supervisor.views else {
      return sampler.sample(for: instance.id, ofClusterIn: directory(of: cluster))
    }
    return cluster.placement?.hosts.first { $0.instance == instance.id }.flatMap(views.systemSample)
  }
  /// Returns whether a serverless cluster is paused with all its processes ended, which happens only on several
  /// machines.
  package func isPaused(_ cluster: ClusterRecord) -> Bool { catalog.isPaused(cluster) }
  /// Throws unless this service supports a feature, for an existing cluster or else for a new one with an engine.
  package func require(_ feature: Feature, engine: String, of cluster: ClusterRecord? = nil) throws(LifecycleError) {
    let isInCeph: Bool = cluster.map { $0.storage != nil } ?? (options.storage != nil)
    let layout: Feature.Layout = options.machine != nil ? .service : isInCeph ? .ceph : .machine
    do { try feature.check(engine: engine, layout, from: .api) } catch {
      throw LifecycleError(.invalidCombination, nil, "Nothing was changed, because \(error).")
    }
  }

  /// Stops supervising the clusters, which keep running.
  public func close() async { await onThread { [supervisor] in supervisor.stop(withClusters: false) } }
  /// Stops supervising the clusters and ends their processes; they start again when the service is next opened.
  public func stopClusters() async { await onThread { [supervisor] in supervisor.stop(withClusters: true) } }

  /// The current catalog.
  public var catalog: Catalog { store.current }
  /// The path of the CA certificate with which clients verify the servers of all clusters.
  public var certificateAuthority: String { supervisor.layout.authority }
  /// Returns the directory of a cluster, on which the `borealis` commands work.
  public func directory(of cluster: ClusterRecord) -> String { supervisor.layout.directory(of: cluster.id) }
  /// Returns the state of a cluster from the latest observation, without contacting the cluster.
  public func state(of cluster: ClusterRecord) -> ClusterState { supervisor.state(of: cluster, in: catalog) }
  /// Returns the DNS name of an endpoint's address, or the address if the service has no hosts file.
  public func hostName(of address: String) -> String { store.hosts?.name(of: address) ?? address }
  /// Returns the events of the last 14 days that are not older than `time`, the oldest first.
  public func events(since time: UInt64 = 0) -> [LifecycleEvent] { log.events(since: time) }

  /// Wraps a function, because binding a task-local value of a function type crashes in optimized code of Swift 6.3.1.
  package struct Review: Sendable {
    fileprivate let run: @Sendable (Catalog, inout Catalog) throws -> Void

    package init(_ run: @escaping @Sendable (_ before: Catalog, _ after: inout Catalog) throws -> Void) {
      self.run = run
    }
  }
  /// Can refuse or amend each change that the current task makes, atomically with that change.
  @TaskLocal package static var review: Review?

  /// Changes the catalog atomically and durably; if `body` throws, nothing is changed.
  ///
  /// Changes run one at a time on a thread of their own, so `body` may block briefly. It may also call `state(of:)`.
  @discardableResult
  package func change<Value: Sendable>(_ body: @escaping @Sendable (inout Catalog) throws -> Value) async throws
    -> Value
  {
    let review: Review? = Self.review
    let value: Value = try await onThread(throwing: { [store] in
      try store.change(isLimited: true) { (catalog: inout Catalog) -> Value in
        let before: Catalog = catalog
        let value: Value = try body(&catalog)
        try review?.run(before, &catalog)
        return value
      }
    })
    supervisor.catalogChanged()
    return value
  }
  /// Records an event; `sourceType` and `category` are those of `LifecycleEvent`.
  package func post(_ message: String, category: String, sourceType: String, source: String, region: String) {
    log.add(
      LifecycleEvent(
        time: SystemClock.wallClock, region: region, sourceType: sourceType, source: source, category: category,
        message: message))
  }
  /// Returns a cluster network that no cluster in `catalog` has and in which `port` is free; blocks.
  func allocateNetwork(port: UInt16, in catalog: Catalog) throws(LifecycleError) -> String {
    try supervisor.layout.allocateNetwork(port: port, in: catalog)
  }
  /// Returns the location for the backup of a new cluster.
  func backupLocation(ofCluster id: String) -> String { supervisor.layout.backupLocation(of: id) }
  /// Returns the commit that `point` selects in the backup of a cluster, or throws `.invalidValue`.
  ///
  /// `isInPlace` is for a backtrack, which can use only the current backup history. A new history begins when a lost
  /// cluster is restored from its backup.
  @discardableResult
  func checkRestorable(_ point: PointInTime, of cluster: ClusterRecord, isInPlace: Bool = false)
    async throws(LifecycleError) -> CommitMark
  {
    let backup = ClusterBackup(of: cluster, supervisor)
    let first: UInt64? = cluster.firstRestorableTime(latest: supervisor.backupStatus(of: cluster.id)?.latest)
    if case .time(let time) = point, time < first ?? .max {
      throw LifecycleError(
        .invalidValue, .cluster,
        "Cluster \(cluster.identifier) had no database at that time. Specify a time after its earliest restorable time."
      )
    }
    let commit: CommitMark
    do {
      commit = try await onThread(throwing: {
        CommitMark(try isInPlace ? backup.resolveInCurrent(point) : backup.resolve(point))
      })
    } catch {
      throw LifecycleError(.invalidValue, .cluster, "Cluster \(cluster.identifier) cannot be restored: \(error)")
    }
    try cluster.checkIsCleaned(at: commit)
    return commit
  }
}
