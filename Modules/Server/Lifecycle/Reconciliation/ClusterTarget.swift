import Borealis
import BorealisClusterDirectory
import BorealisPostgreSQL
import BorealisService
import BorealisSystem

/// The state that the catalog requests for one cluster, translated into the settings of a cluster directory.
struct ClusterTarget: Equatable, Sendable {
  let record: ClusterRecord
  /// The server parameters, or nil for a secondary cluster, which receives those of its primary.
  let parameters: [String: String]?
  /// The reference to the key that encrypts the cluster.
  let key: String?
  /// The keys that may be needed to decrypt the backup from which the cluster is restored or cloned.
  let sourceKeys: [String]
  let allow: [String]?
  let proxy: ProxySettings?
  private let proxyIdlePercent: Int?
  /// The unfinished blue/green deployment of which the cluster is a part.
  let deployment: BlueGreenRecord?
  private let dnsNames: [String]?
  /// Whether the cluster shares a global cluster with others and has not failed.
  ///
  /// Such a cluster has to run for replication even if it has no instances.
  let isReplicating: Bool
  /// Whether the cluster is paused with all its processes ended, which happens only in a service on several machines.
  let isPaused: Bool
  /// The Regions of the members of the cluster's global cluster.
  let regions: [String]
  private let storageLimit: UInt64?
  /// The machines and the hosts, if the service has several machines.
  private let service: ManagedNetwork.Service?
  /// The format level that the volume must have, or nil if it keeps its own.
  let formatLevel: Int?
  /// The path of the service's access keys relative to the cluster directory, or nil without IAM authentication.
  var iamCredentials: String? { record.acceptsIAMTokens == true ? "../../credentials" : nil }

  init(_ record: ClusterRecord, in catalog: Catalog) {
    var record = record
    if record.stopTime ?? 0 > platform.wallClock { record.isStopped = false }
    self.record = record
    (key, deployment) = (record.keyName.flatMap { catalog.keys?[$0] }, catalog.deployment(of: record))
    // In a blue/green deployment, the blue cluster must admit the green cluster's replication connection. The
    // connection stays within this machine, so its source address equals its destination, which is blue's writer
    // address.
    let standby = deployment?.blue == record.id ? [record.writerAddress + "/32"] : []
    service = catalog.service(for: record)
    // On several machines, the gateways enforce the security groups, so `allow` is empty. A host then admits only the
    // service's machines, which need no entry.
    // An imported database admits no other machine until its roles have been checked.
    let isUnchecked: Bool = record.imported != nil && record.phase != .created
    allow = service == nil ? catalog.allowedNetworks(of: record).map { isUnchecked ? [] : $0 + standby } : []
    (isPaused, formatLevel) = (catalog.isPaused(record), catalog.formatLevel)
    storageLimit = record.storageLimit ?? catalog.storageLimit
    let hasClients = !record.needsCleaning && record.instances.contains { !$0.isDeleting }
    let proxies = catalog.proxies.filter { $0.cluster == record.id }
    proxy =
      hasClients ? proxies.first.map { [service] in service == nil ? $0.effectiveSettings : $0.hostSettings } : nil
    proxyIdlePercent = proxies.first?.idlePercent
    let names = EndpointNames(in: record.region, of: catalog).map { names in
      (names.all(of: record) + proxies.flatMap(names.all)).map(\.name)
    }
    // Behind gateways, green takes over the endpoints of blue without a restart, so its certificates name them already.
    let blue: String? = service != nil && deployment?.green == record.id ? deployment?.blue : nil
    let inherited: [String]? = blue.flatMap(catalog.cluster(id:)).map {
      ClusterTarget($0, in: catalog).network.certificateNames
    }
    let addresses: [String] = proxies.flatMap { [$0.address, $0.readerAddress] }
    dnsNames = service == nil ? names : (names ?? []) + addresses + (inherited ?? [])
    let ownKeys: [String] = record.keyName != nil && (record.origin != nil || service != nil) ? catalog.allKeys : []
    sourceKeys = ownKeys + (record.pendingImport?.source.keys ?? [])
    let global = record.replication == nil ? nil : catalog.globalCluster(of: record)
    isReplicating = global?.members.count ?? 0 > 1 && record.failure == nil
    // A restore or a clone must not act on behalf of its source, for example by consuming the changes of the source's
    // logical replication subscriptions. `copyParameters` disables such actions, unless the copy is meant to replace
    // its source (`continuesSource`).
    let isCopy = record.origin != nil && record.continuesSource != true
    let defaults = !isCopy ? [:] : (try? EngineKind.named(record.engine))?.copyParameters ?? [:]
    regions = (global?.members ?? []).compactMap { catalog.member(id: $0)?.region }
    let isSecondary = global.map { $0.members.first != record.id } ?? false
    var chosen = AuroraParameters.translated(catalog.parameters(of: record), for: record.engine)
    if record.isRecovering == true { chosen = EngineKind.withoutLiveCopyParameter(chosen) }
    if record.isReadOnly == true {
      chosen["default_transaction_read_only"] = "on"
      // Only production runs the jobs. A cluster without a scheduler gets no parameter, which saves it a restart.
      if ScheduledJobs.mayExist(in: chosen["shared_preload_libraries"] ?? "") {
        chosen[ScheduledJobs.parameter] = "off"
      }
    }
    if record.engine == "postgresql", let names = catalog.furtherExtensions?.names, !names.isEmpty {
      chosen[AllowedExtensions.serverParameter] = names.joined(separator: ",")
    }
    parameters = isSecondary ? nil : record.restrictingBranch(defaults.merging(chosen) { $1 })
  }

  /// The instances that are not being deleted.
  var instances: [InstanceRecord] { record.instances.filter { !$0.isDeleting } }
  /// Whether users expect the cluster to accept connections.
  var shouldRun: Bool {
    !record.isStopped && record.deletion == nil && record.failure == nil && record.instances.contains { !$0.isDeleting }
  }
  /// Whether the process has to keep running, for clients or for replication.
  var staysUp: Bool { shouldRun && !isPaused || isReplicating }
  var isSecondary: Bool { parameters == nil }
  /// The cluster's name in `cluster.json`.
  var name: String { record.databaseID }
  var network: ManagedNetwork {
    let hosts = record.instances.map { ($0.id, $0.host) } + record.endpoints.map { ($0.id, $0.host) }
    var network = ManagedNetwork(prefix: record.network, port: record.port, hosts: Dictionary(hosts) { one, _ in one })
    network.isClosed = shouldRun && !record.needsCleaning || service != nil ? nil : true
    network.storageLimit = storageLimit
    network.proxyIdlePercent = proxyIdlePercent
    network.forwardsWrites = record.forwardsWrites == false ? false : nil
    (network.service, network.formatLevel) = (service, formatLevel)
    network.identifiers = Dictionary(record.instanceIdentifiers.map { ("\($0.host)", $0.identifier) }) { one, _ in one }
    network.dnsNames = dnsNames
    network.clusterIdentifier = iamCredentials == nil ? nil : record.identifier
    return network
  }
  /// The Region settings of `cluster.json`; on one machine, the Regions connect through the loopback interface.
  var region: ClusterFile.Region? {
    func address(_ host: String) -> String {
      "127.\(host.split(separator: ".").dropFirst().prefix(2).joined(separator: ".")).250:7500"
    }
    return record.replication.map {
      ClusterFile.Region(name: record.region, listen: address(record.network), follow: $0.sourceAddress.map(address))
    }
  }

  /// Returns the size of an instance as a cluster's status reports it.
  func size(of instance: InstanceRecord) -> String {
    if instance.instanceClass == InstanceRecord.serverlessClass, let range = record.serverless {
      if let scaler = record.plugins?.scaler { return scaler }
      func text(_ acu: Double) -> String { acu == acu.rounded() ? "\(Int(acu))" : "\(acu)" }
      let pause = range.minimum == 0 ? " pause \(range.secondsUntilPause ?? 300)" : ""
      return "serverless \(text(range.minimum))-\(text(range.maximum))\(pause)"
    }
    guard let limit = instance.memoryLimit else { return instance.instanceClass }
    return "\(limit) MiB, \(InstanceClass.named(instance.instanceClass)?.processors ?? 1) processors"
  }
  /// Returns the routing rule of a custom endpoint, limited to the instances in `present`.
  func rule(of endpoint: EndpointRecord, among present: [String]) -> ManagementRequest.EndpointRule {
    let only = endpoint.staticMembers?.filter(present.contains).sorted()
    return ManagementRequest.EndpointRule(
      kind: endpoint.kind, staticMembers: only,
      excludedMembers: only == nil ? endpoint.excludedMembers.filter(present.contains).sorted() : nil)
  }

  /// Returns the `cluster.json` of a cluster that has not started yet; `replication` is the default policy.
  func newFile(replication: String) -> ClusterFile {
    var file = ClusterFile(identifier: name, readers: 0, size: InstanceClass.localSmall.name)
    (file.engine, file.replication, file.isBegun) = (record.engine, record.plugins?.replication ?? replication, true)
    (file.superuser, file.database) =
      record.engine == "postgresql" ? ("rdsadmin", nil) : (record.masterUsername, record.databaseName)
    file.initialVersion = record.majorVersion
    file.storage = record.storage
    // Each attempt to create a volume gets a place of its own, because an earlier one may have left data behind.
    file.backend = record.plugins?.backend(ofVolume: record.placement?.volume ?? "\(record.id)-\(randomName())")
    return applied(to: file)
  }
  /// Returns the `cluster.json` for the next start.
  ///
  /// A cluster's process needs at least one instance. If the catalog lists none, the file therefore gets the
  /// placeholder instance `storage`, which no client can reach.
  func applied(to old: ClusterFile) -> ClusterFile {
    var file = old
    let wanted = instances
    if let template = old.instances.first, !wanted.isEmpty {
      let writer = writer(in: old)
      file.instances = wanted.map { instance in
        var entry = template
        (entry.identifier, entry.role) = (instance.id, instance.id == writer ? .writer : .reader)
        (entry.size, entry.tier, entry.zone) = (size(of: instance), instance.promotionTier, instance.zone)
        return entry
      }
    } else if var server = old.instances.first {
      (server.identifier, server.role) = ("storage", .writer)
      file.instances = [server]
    }
    // Drop the custom endpoints that were deleted or name a removed instance. A later reconciliation step recreates any
    // of them that the catalog still lists.
    file.endpoints.removeAll { known in
      !record.endpoints.contains { $0.id == known.name }
        || !Set(file.instances.map(\.identifier)).isSuperset(of: known.only ?? known.allExcept ?? [])
    }
    (file.backupTo, file.region) = (record.backupLocation, old.region ?? region)
    if let imported = record.imported {
      file.backupSources = imported.isComplete || imported.source.sources.isEmpty ? nil : imported.source.sources
      file.otherKeys?.removeAll(where: imported.source.keys.contains)
    }
    file.setKey(key ?? old.key, reading: sourceKeys)
    return settingsApplied(to: file)
  }
  /// Returns a file with the settings that can change while the cluster runs.
  func settingsApplied(to old: ClusterFile) -> ClusterFile {
    var file: ClusterFile = old
    (file.backupDays, file.storageTier) = (
      record.backupRetentionDays, record.isIOOptimized ? "io-optimized" : "standard"
    )
    (file.allow, file.iamCredentials, file.proxy) = (allow, iamCredentials, proxy)
    // On several machines, the leader runs the reader scaler.
    if service == nil { file.readerScaling = shouldRun ? record.readerScaling : nil }
    if let parameters { file.parameters = parameters.isEmpty ? nil : parameters }
    // A restore or a clone must not inherit the period, because the service scrubs a stopped cluster by its tag.
    file[stored: TaggedSettings.scrubDays] = Int?.none
    // Each value was checked with its tag, so only a setting that this program no longer declares is skipped.
    for (name, json) in record.taggedSettings ?? [:] {
      try? ClusterSetting.named(name).setJSON(json == "null" ? nil : json, &file)
    }
    if let name = record.balancing { file[stored: "balancing"] = name }
    return file
  }
  /// Returns the instance that is the writer at the next start.
  func writer(in file: ClusterFile?) -> String? {
    let (last, wanted) = (
      record.placement?.writer ?? file?.instances.first { $0.role == .writer }?.identifier, instances
    )
    return (wanted.first { $0.id == last } ?? wanted.first)?.id
  }
}

extension Catalog {
  /// Returns what a cluster's hosts know about a service on several machines, or nil in any other service.
  fileprivate func service(for record: ClusterRecord) -> ManagedNetwork.Service? {
    guard storedMachines != nil else { return nil }
    var service = ManagedNetwork.Service(
      machines: machines.filter { $0.state != .removed }.map(\.address),
      hosts: record.placement?.hosts.map(\.name) ?? [],
      checksCollations: areMachinesUpgraded ? true : nil)
    service.versionSites = record.placement?.versionSites
    if let replication = record.replication {
      let others: [String] = (globalCluster(of: record)?.members ?? []).filter { $0 != record.id }
      service.global = ManagedNetwork.Global(
        database: replication.databaseID,
        peers: others.flatMap { member(id: $0)?.placement?.hosts ?? [] }.compactMap(\.regionAddress),
        isCopy: replication.sourceAddress != nil, isSecondary: isSecondaryCluster(record))
    }
    if record.placement?.isInDeployment == true {
      let ready: BlueGreenRecord? = deployment(of: record).flatMap {
        [.following, .switching].contains($0.phase) ? $0 : nil
      }
      service.blueGreen = ready.map { $0.blue == record.id ? .publishing : .subscribing } ?? .changing
    }
    return service
  }
}

/// What other resources in the catalog need of a cluster, and what it needs of them.
struct ClusterDependencies: Equatable, Sendable {
  /// The resource IDs of the snapshots that are to be taken of the cluster.
  var snapshots: [String] = []
  /// Whether another cluster is about to be restored or cloned from this one.
  var hasPendingCopies = false
  /// Whether the cluster or snapshot from which this one gets its data can be read yet.
  var isSourceReady = true
  /// Whether this is a secondary cluster whose primary does not respond or cannot start.
  var isPrimaryDown = false

  init() {}
  /// Derives the dependencies; `observation` returns what was last seen of the cluster with a resource ID.
  init(of record: ClusterRecord, in catalog: Catalog, observation: (String) -> ClusterObservation?) {
    snapshots = catalog.snapshots.filter {
      $0.status == .creating && $0.original == nil && $0.backup.cluster == record.id
    }.map(\.id)
    hasPendingCopies = catalog.clusters.contains { $0.sourceCluster == record.id }
    let primary = catalog.primary(of: record)
    isPrimaryDown = primary.map { $0.failure != nil || observation($0.id)?.isDown == true } ?? false
    guard record.phase != .created else { return }
    if catalog.deployment(of: record)?.phase == .publishing {
      isSourceReady = false
    } else if case .snapshot(let id)? = record.startingPoint?.point {
      isSourceReady = catalog.snapshots.first { $0.id == id }?.status != .creating
    } else if let source = record.sourceCluster.flatMap(catalog.cluster(id:)) {
      // The backup of a cluster that was killed lacks the last commits until that cluster has started again.
      let isReadable = observation(source.id).map {
        $0.isDown || source.phase == .created && ($0.status != nil || $0.isAbsent && !$0.wasKilled)
      }
      isSourceReady = isReadable == true || source.failure != nil || source.placement?.isUnusable == true
    } else if record.replication?.sourceAddress != nil {
      let seen = primary.flatMap { $0.phase == .created && $0.isRecovering != true ? observation($0.id) : nil }
      isSourceReady = seen?.localRegion?.state == .writing
    }
  }
}

extension ClusterRecord {
  /// The cluster's name in `cluster.json`.
  var databaseID: String { placement?.volume ?? replication?.databaseID ?? id }
  /// The origin of a restore or a clone whose directory has yet to be created.
  var pendingOrigin: Origin? { phase == .new && failure == nil && deletion == nil ? startingPoint : nil }
  /// The resource ID of the source of a pending restore or clone, or nil if the source is a snapshot.
  fileprivate var sourceCluster: String? {
    if case .snapshot? = pendingOrigin?.point { nil } else { pendingOrigin?.cluster }
  }
}
