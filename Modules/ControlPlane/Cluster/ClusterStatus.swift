import BorealisKeyProvider
import BorealisBackup
import BorealisCapacityScaler
public import BorealisCost
import BorealisInstanceHost
import BorealisStorageFleet
import BorealisSystem
import BorealisWire
import BorealisReplicationPolicy
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisEndpointResolver
import BorealisStorageNode
import BorealisVolume
import BorealisMetadataStore
import BorealisVolumeHost

/// A snapshot of a cluster's state, which `borealis status --json` prints.
///
/// Later releases add only optional fields. A status from an earlier release has nil in the fields that it lacks.
public struct ClusterStatus: Sendable, Codable, Hashable {
  /// An instance.
  public struct Instance: Sendable, Codable, Hashable {
    /// Its name.
    public var identifier: String
    /// `writer` or `reader`.
    public var role: String
    /// `available`, `failed`, `changing`, `paused`, or `leaving` if it will be removed when its last client
    /// disconnects.
    public var state: State
    /// The zone that it runs in.
    public var zone: String
    /// The instance class or capacity range, or the current capacity if a custom scaler decides the size.
    public var size: String
    /// Memory in bytes.
    public var memoryBytes: UInt64
    /// The promotion tier.
    ///
    /// A failover promotes an instance of the lowest tier first.
    public var tier: Int
    /// The number of open connections.
    public var connections: Int
    /// The maximum number of connections.
    public var connectionsMax: Int
    /// Transactions committed since it started.
    public var commits: UInt64
    /// The total latency of those commits in nanoseconds.
    ///
    /// Divide it by `commits` for the mean.
    public var commitNanoseconds: UInt64
    /// Queries answered since it started.
    public var queries: UInt64
    /// The replica lag in log records; nil for the writer.
    public var lagRecords: UInt64?
    /// The replica lag in milliseconds; nil for the writer.
    public var lagMilliseconds: Double?
    /// The oldest LSN that a reader still reads at, for which storage keeps page versions; nil for the writer.
    public var readPoint: UInt64?
    /// The number of log records after `readPoint` up to the VDL; nil for the writer.
    ///
    /// Storage cannot discard these records while the reader keeps that read point.
    public var readPointRecords: UInt64?
    /// The `host:port` address of the database server; nil for an embedded engine.
    public var address: String?
    /// The capacity and resource usage; nil from a release that does not measure them.
    public var load: Load?
    /// True if the reader scaler added the instance; otherwise nil.
    public var isScaled: Bool?
    /// The host that runs it; nil unless the cluster has several.
    public var host: String?
    /// The changed engine parameters that take effect only when the instance restarts; nil if there are none.
    public var pendingRestart: [String]?
    /// The version of the running server; nil unless the `borealis` command runs a server for the instance.
    public var engineVersion: String?
    /// The installed version with which the server would restart; nil if it equals `engineVersion`.
    public var pendingEngineVersion: String?
    /// The indexes that the writer does not use, because their rebuild for another glibc has failed; nil if none.
    public var indexProblems: [String]?
    /// The reasons why databases of the writer admit only the master user; nil if there are none.
    public var databaseRestrictions: [String]?
    /// The writer's slots, subscriptions and other replication with servers outside the cluster; nil if not known.
    package var externalReplication: [ExternalReplication]?
    /// One message for each table in which a reader is known to differ from the writer; nil if there are none.
    package var differences: [String]?
    /// The age of the server's transactions and IDs, and the WAL of its slots; nil if it has not been sampled yet.
    package var database: DatabaseCondition?
  }
  /// The capacity and resource usage of an instance.
  public struct Load: Sendable, Codable, Hashable {
    /// Its size in Aurora capacity units.
    public var acu: Double
    /// The maximum size that its scaler allows, in Aurora capacity units.
    public var acuMax: Double
    /// The CPU usage during the last second, where 1.0 is one fully used CPU.
    public var processors: Double
    /// The memory of its engine and its page cache, in bytes.
    public var memoryUsedBytes: UInt64
    /// Bytes of the distinct pages that it has read in the last five minutes.
    public var workingSetBytes: UInt64
    /// Its cache on a local disk; nil if it has none.
    public var localCache: LocalCacheStatus?
  }
  /// A storage node.
  public struct Node: Sendable, Codable, Hashable {
    /// Its name, such as `n0`.
    public var identifier: String
    /// Its zone.
    public var zone: String
    /// Whether it runs.
    public var isRunning: Bool
    /// The number of segments that the group configurations place on it.
    public var segments: Int
    /// The size of the pages and the log of its segments, in bytes.
    public var usedBytes: UInt64
    /// The lag of its slowest segment behind the most complete copy, in log records.
    public var lagRecords: UInt64
    /// The number of corruptions that reads and scrubbing have found on its disk; nil if the node is not running.
    public var damageFound: UInt64?
    /// The number of corruptions that were repaired; nil if the node is not running.
    public var damageRepaired: UInt64?
    /// A description of the node's problem, such as why it is down; nil if none is known.
    public var trouble: String?
    /// The `host:port` address of the node's process; nil for a node in this process.
    public var address: String?
    /// The number of messages that the node has rejected as malformed since it started; nil if it is not running.
    public var messagesMalformed: UInt64?
    /// For how long the node has lacked records that another copy has, in milliseconds; nil if it lacks none.
    public var lagMilliseconds: UInt64?
    /// The free bytes on the node's disk, which other nodes may share; nil if they were not measured recently.
    public var diskFreeBytes: UInt64?
    /// The size of that disk in bytes; nil if it is unknown.
    public var diskTotalBytes: UInt64?
    /// The part of the scrubber's current pass that is done, from 0 to 100; nil if the node does not report it.
    public var scrubPercent: Int?
    /// The seconds since the scrubber last finished verifying all data of the node; nil if it never has.
    public var scrubAgeSeconds: UInt64?
    /// The progress of fetching data from other nodes; nil unless the node is rebuilding or far behind.
    public var copy: Copy?
    /// The disk space that the node's files take; nil if it is not running or does not keep local files.
    public var diskUsedBytes: UInt64?
    /// The bytes of log that the node has not coalesced into pages yet; nil if the node does not report them.
    public var uncoalescedBytes: UInt64?
    /// The memory that the index of the node's pages takes; nil if the node does not report it.
    public var indexBytes: UInt64?
    /// The memory that the node's process may use, for all its nodes together; nil if it is not reported.
    public var memoryLimitBytes: UInt64?
    /// Whether the node has found damage and no scrub has found it whole since; nil if the node does not report it.
    ///
    /// The copies on such a node are not counted.
    public var isUnverified: Bool?
    /// The part of a fast scrub that is done, from 0 to 100; nil if none is in progress.
    public var fastScrubPercent: Int?
    /// The time for which the node has been unable to repair its damage; nil below one minute.
    public var unrepairedSeconds: UInt64?
    /// A damaged page whose later changes keep the node from freeing its log; nil if there is none.
    public var blockingPage: String?
    /// A page that the node cannot rebuild, because one of its log records does not apply; nil if there is none.
    public var unappliedPage: String?
    /// The LSN of that record.
    public var unappliedLSN: UInt64?
    /// The sector size of the node's disk; above 512 bytes, the log is written through the page cache, which is slower.
    public var sectorBytes: UInt64?
    /// False if the node's storage backend does not measure its free space; nil otherwise.
    public var reportsFreeSpace: Bool?
  }
  /// The number of available copies, for the protection group that has the fewest.
  public struct Redundancy: Sendable, Codable, Hashable {
    /// The number of copies that the replication policy requires.
    public var requiredCopies: Int
    /// The number of copies that count in the quorum and whose nodes respond, accept writes and are not unverified.
    public var availableCopies: Int
    /// Whether the available copies of every protection group form a write quorum.
    public var hasWriteQuorum: Bool
    /// The addresses of the machines whose loss would leave too few complete, current copies for a quorum.
    ///
    /// It is nil if the storage nodes run in this process.
    public var criticalMachines: [String]?
    /// The number of available copies that store pages; nil if every copy does.
    public var availableFullCopies: Int?
    /// The time for which commits have waited for a write quorum without any progress; nil below five seconds.
    public var commitWaitSeconds: UInt64?
    /// The number of full copies that are neither down, unverified nor catching up; nil from an earlier release.
    public var wholeFullCopies: Int?
    /// The number of full copies that the replication policy requires; nil from an earlier release.
    public var requiredFullCopies: Int?
  }
  /// An endpoint.
  public struct Endpoint: Sendable, Codable, Hashable {
    /// `cluster`, `reader`, or the name of a custom endpoint.
    public var name: String
    /// The instances that new connections go to now.
    public var members: [String]
    /// The `host:port` address that clients connect to; nil if the endpoint has no listener.
    public var address: String?
    /// The number of connections accepted since the listener started; nil if they are not counted.
    public var accepted: UInt64?
    /// The number of open connections; nil if they are not counted, as when the kernel forwards them directly to a
    /// server.
    public var open: Int?
    /// The type of a custom endpoint, `reader` or `any`; nil for other endpoints.
    public var kind: CustomEndpoint.Kind?
    /// The static member list of a custom endpoint; nil if it has none.
    public var staticMembers: [String]?
    /// The exclusion list of a custom endpoint; nil if it has none.
    public var excludedMembers: [String]?
    /// The `host:port` addresses of the endpoint on all hosts; nil unless it listens in a multi-host cluster.
    public var addresses: [String]?
    /// A libpq connection string for the endpoint; nil unless the `borealis` command runs a PostgreSQL cluster.
    public var connectionString: String?
  }
  /// The cluster's name.
  public var identifier: String
  /// The engine.
  public var engine: String
  /// The replication policy.
  public var replication: String
  /// The volume epoch of the writer.
  public var epoch: UInt64
  /// The volume durable LSN (VDL).
  public var vdl: UInt64
  /// The number of protection groups.
  public var groups: Int
  /// Instances, the writer first.
  public var instances: [Instance]
  /// Storage nodes.
  public var nodes: [Node]
  /// The redundancy of the volume; nil unless a writer or a secondary Region has the volume open.
  public var redundancy: Redundancy?
  /// The storage nodes without which a new writer cannot recover the volume; nil unless a recovery waits for them.
  public var awaitedNodes: [String]?
  /// The addresses of the source that a standby cluster follows; nil for any other cluster.
  package var standbyOf: String?
  /// True from the start of a pause until the writer has resumed; otherwise nil.
  public var isPaused: Bool?
  /// Endpoints.
  public var endpoints: [Endpoint]
  /// The path of the CA certificate with which clients verify the instances (`sslrootcert`); nil without TLS.
  public var certificateAuthority: String?
  /// Failovers since the cluster was started.
  public var failovers: [FailoverReport]
  /// Descriptions of the operation in progress and of what instances are waiting for; nil if there are none.
  ///
  /// An example of an operation is a failover. Each description ends with its duration so far.
  public var underWay: [String]?
  /// The status of the backup; nil until a writer has opened the volume.
  public var backup: BackupStatus?
  /// The size in bytes of the databases that the writer has open; nil if the engine does not report it.
  public var dataBytes: UInt64?
  /// The part of `dataBytes` that consists of free pages.
  ///
  /// When many pages are free, the engine discards them from the volume, so they may take no space on the nodes.
  public var freeDataBytes: UInt64?
  /// How storage and I/O would be billed.
  public var storageTier: Storage.Tier?
  /// The reader auto scaling policy, and the reason if it cannot add a reader; nil if auto scaling is off.
  public var readerScaling: String?
  /// The billable usage since the cluster was started.
  public var usage: Usage?
  /// Warnings about other hosts, the failover controllers, the cluster store or dropped messages; nil if none.
  public var hostTroubles: [String]?
  /// The release of the process that produced this status; nil from release 0.2.0.
  public var release: String?
  /// The active format level; nil from release 0.2.0, whose level is 1.
  public var formatLevel: Int?
  /// The reachable processes of a cluster on several machines; nil for a cluster in one process.
  ///
  /// `Cluster.status()` lists the node processes. `ClusterHost.status()` adds hosts, applications and controllers.
  public var processes: [ProcessStatus]?
  /// The revision of the cluster definition; nil unless the `borealis` command runs the cluster.
  public var definitionRevision: Int?
  /// Settings that were refused, could not be stored or wait for a restart of a process; nil if there are none.
  public var definitionProblems: [String]?
  /// What is turned off so that a copy does not act as its original, and how to turn it on; nil if nothing is.
  public var disabledActions: [String]?
  /// The machines, and whether the loss of each would be survived; nil if the storage nodes run in this process.
  public var fleet: FleetStatus?
  /// The Regions, the primary first; nil unless the `borealis` command runs the cluster as a Region.
  public var regions: [Region]?
  /// The availability of the writer endpoint; nil unless the `borealis` command runs the cluster.
  public var availability: Availability?
  /// The security settings of this process; nil unless the `borealis` command runs the cluster.
  public var security: Security?
  /// The connection proxy of this process; nil if there is none.
  public var proxy: Proxy?
  /// The CPU and the memory of this process; nil from a release that does not report them.
  public var resources: Resources?
}

extension Cluster {
  /// Sets the address that `status()` shows for an endpoint (`cluster`, `reader`, or a name).
  ///
  /// A router calls this with the address on which it accepts the endpoint's clients.
  package nonisolated func setAddress(_ address: EngineAddress?, ofEndpoint name: String) {
    directory.setAddress(address, of: name)
  }
  /// The writer's statistics since it opened the volume, or nil if there is no writer.
  package var volumeStatistics: VolumeWriterStatistics? { volume?.statistics }
  /// Returns the current state of the cluster.
  ///
  /// In a multi-host deployment, it lists only this host's instances.
  public func status() -> ClusterStatus {
    let volume = volume
    let (vdl, groups) = (volume?.vdl ?? hosts?.writer?.vdl ?? .zero, volume?.groups ?? [])
    let writer = members.first { $0.role == .writer }.map { report(of: $0).statistics }
    let remote = (fleet.remote as? any ProcessReporting)?.processSummary
    let reports = fleet.reports(on: groups)
    nodeMonitor.observe(reports, of: groups, now: SystemClock.now)
    var status = ClusterStatus(
      identifier: identifier, engine: engine.name, replication: configuration.storage.replication.name,
      epoch: lastEpoch, vdl: vdl.value, groups: groups.count,
      instances: ordered.map { describe($0, vdl) }, nodes: describeNodes(reports, groups),
      redundancy: redundancy(reports), isPaused: isDormant ? true : nil,
      endpoints: describeEndpoints(), certificateAuthority: engine.certificateAuthority(of: identifier),
      failovers: failovers, underWay: underWay.isEmpty ? nil : underWay, backup: host.backup,
      dataBytes: writer?.dataBytes, freeDataBytes: writer?.freeDataBytes,
      storageTier: storageTier, readerScaling: describeReaderScaling(), usage: usage,
      hostTroubles: remote.flatMap { $0.problems.isEmpty ? nil : $0.problems }, release: ProcessStatus.currentRelease,
      formatLevel: max(host.openedVolume?.metadata.formatLevel ?? 0, remote?.formatLevel ?? raisedFormatLevel),
      processes: remote?.processes)
    status.disabledActions = disabledActions
    status.awaitedNodes = fleet.access.awaitedNodes?.map { "\($0)" }
    (status.proxy, status.resources) = (proxy.withLock { $0 }?.status, describeResources())
    if let key = configuration.encryption?.keyName {
      status.security = ClusterStatus.Security()
      status.security?.key = key
    }
    // In a multi-host cluster, `ClusterHost` fills in `status.fleet` instead, because surviving the loss of a machine
    // also depends on the other hosts.
    if remote != nil, configuration.hostName == nil { status.describeFleet(FleetStatus()) }
    return status
  }
  private func describeReaderScaling() -> String? {
    guard let scaler = readerScaling.scaler else { return nil }
    return (BuiltInScalers.name(of: scaler) ?? "\(scaler.bounds.lowerBound)-\(scaler.bounds.upperBound)")
      + (readerScaling.refusal.map { "; cannot add a reader: \($0)" } ?? "")
  }
  private func describeLoad(_ member: Member) -> ClusterStatus.Load {
    let load = load(of: member, at: SystemClock.now)
    return ClusterStatus.Load(
      acu: member.capacity.acu, acuMax: member.scaler.bounds.upperBound.acu,
      processors: member.state == .available ? member.meter.processors() : 0, memoryUsedBytes: load.memoryUsed.value,
      workingSetBytes: load.workingSet.value, localCache: member.state == .available ? member.meter.localCache : nil)
  }
  private func zoneName(_ zone: ZoneID) -> String {
    configuration.zones.indices.contains(Int(zone.value)) ? configuration.zones[Int(zone.value)] : "\(zone)"
  }
  private func describe(_ member: Member, _ vdl: LSN) -> ClusterStatus.Instance {
    let (report, position) = (report(of: member), member.run.flatMap(host.position))
    let (statistics, point) = (report.statistics, position?.lowestReadPoint)
    let lag = position.map { vdl > $0.applied ? vdl.value - $0.applied.value : 0 }
    return ClusterStatus.Instance(
      identifier: member.identifier.name, role: member.role.rawValue,
      state: member.leavingSince != nil && member.state == .available
        ? .leaving : ClusterStatus.Instance.State(rawValue: member.state.rawValue),
      zone: zoneName(member.zone),
      size: BuiltInScalers.name(of: member.scaler) ?? member.capacity.description,
      memoryBytes: member.capacity.memory.value, tier: member.tier.value,
      connections: statistics.connections, connectionsMax: member.scaler.bounds.connectionsMax,
      commits: statistics.commits, commitNanoseconds: statistics.commitNanoseconds, queries: statistics.queries,
      lagRecords: lag, lagMilliseconds: lagMilliseconds(member, vdl: vdl),
      readPoint: point?.value, readPointRecords: point.map { vdl > $0 ? vdl.value - $0.value : 0 },
      address: report.address?.description, load: describeLoad(member), isScaled: member.isScaled ? true : nil,
      host: configuration.hostName, externalReplication: report.externalReplication,
      differences: report.differences.isEmpty ? nil : report.differences)
  }
  private func describeNodes(_ reports: [NodeReport], _ groups: [GroupConfiguration]) -> [ClusterStatus.Node] {
    let now = SystemClock.now
    return reports.map { report in
      let (place, statistics) = (report.place, report.statistics)
      var (used, lag): (UInt64, UInt64) = (0, 0)
      for (group, status) in report.segments {
        used += status.usedBytes
        let best = reports.compactMap { $0.segments[group]?.scl }.max() ?? status.scl
        lag = max(lag, best.value - status.scl.value)
      }
      let disk = report.disk ?? nodeMonitor.disk(of: place.node, now: now)
      let isUnmeasurable = report.isUnmeasurable || nodeMonitor.isUnmeasurable(place.node, now: now)
      return ClusterStatus.Node(
        identifier: "\(place.node)", zone: report.machine?.zone ?? zoneName(place.zone), isRunning: statistics != nil,
        segments: volume == nil ? report.segments.count : groups.count { $0.index(of: place.node) != nil },
        usedBytes: used, lagRecords: lag,
        damageFound: statistics?.damageFound, damageRepaired: statistics?.damageRepaired,
        trouble: problem(of: place.node, statistics) ?? describeCopy(of: report, groups),
        address: report.machine?.address,
        messagesMalformed: statistics?.messagesMalformed,
        lagMilliseconds: nodeMonitor.lagMilliseconds(of: place.node, now: now), diskFreeBytes: disk?.free,
        diskTotalBytes: disk?.total, scrubPercent: statistics?.scrub?.percent,
        scrubAgeSeconds: statistics?.scrub?.ageSeconds, copy: statistics?.copy.map(ClusterStatus.Copy.init),
        diskUsedBytes: statistics?.diskBytes, uncoalescedBytes: statistics?.uncoalescedBytes,
        indexBytes: statistics?.indexBytes, memoryLimitBytes: statistics?.memoryLimitBytes,
        isUnverified: statistics?.scrub?.isUnverified, fastScrubPercent: statistics?.scrub?.fastPercent,
        unrepairedSeconds: statistics?.scrub?.unrepairedSeconds, blockingPage: statistics?.scrub?.blockingPage,
        unappliedPage: statistics?.scrub?.unappliedPage, unappliedLSN: statistics?.scrub?.unappliedLSN,
        sectorBytes: disk?.sector, reportsFreeSpace: isUnmeasurable ? false : nil)
    }
  }
  /// Describes the segments that a replacement node on a storage machine still lacks, or returns nil if there are none.
  ///
  /// Until the node has copied those segments, the cluster cannot tolerate the loss of another machine.
  func copying(of report: NodeReport, _ groups: [GroupConfiguration]) -> String? {
    guard report.machine != nil, report.statistics != nil else { return nil }
    let (place, present) = (report.place, Set(fleet.topology.map(\.node)))
    let lacking = groups.count { group in
      let counted = group.members.indices.filter { group.rule.members.contains(MemberSet(member: $0)) }
        .map { group.members[$0] }.filter { $0.zone == place.zone }.map(\.node)
      // `counted` has the group's nodes in this zone that count toward quorums. If this node is not among them, it
      // lacks a segment in three cases: it has joined the group but does not count yet, no node of its zone counts, or
      // a counted node no longer belongs to the cluster.
      return !counted.contains(place.node)
        && (group.index(of: place.node) != nil || counted.isEmpty || !present.isSuperset(of: counted))
    }
    return lacking == 0 ? nil : "rebuilding: \(lacking) of \(groups.count) segments remain to be copied"
  }
  private func describeEndpoints() -> [ClusterStatus.Endpoint] {
    let all = [Endpoint.cluster, .reader] + directory.customEndpoints.map { Endpoint.custom($0) }
    return all.map { endpoint in
      var described = ClusterStatus.Endpoint(
        name: "\(endpoint)", members: directory.members(of: endpoint).map(\.instance.name),
        address: directory.address(of: "\(endpoint)")?.description)
      guard case .custom(let custom) = endpoint else { return described }
      described.kind = custom.kind
      switch custom.members {
      case .only(let list): described.staticMembers = list.map(\.name)
      case .allExcept(let list): described.excludedMembers = list.map(\.name)
      }
      return described
    }
  }
}
