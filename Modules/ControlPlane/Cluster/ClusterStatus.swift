import BorealisBackup
import BorealisCapacityScaler
public import BorealisCost
import BorealisInstanceHost
import BorealisStorageFleet
import BorealisSystem
import BorealisWire
import BorealisReplicationPolicy
import BorealisClusterModel
public import BorealisComputeEngine
import BorealisCore
import BorealisEndpointResolver
import BorealisStorageNode
import BorealisVolume

/// A cluster at one moment, for people and tools.
public struct ClusterStatus: Sendable, Codable, Hashable {
  /// An instance.
  public struct Instance: Sendable, Codable, Hashable {
    /// Its name.
    public var identifier: String
    /// `writer` or `reader`.
    public var role: String
    /// `available`, `failed`, `changing`, `paused`, or `leaving`: it is removed when its last client has gone.
    public var state: String
    /// The zone that it runs in.
    public var zone: String
    /// Its class or range; what it has at the moment where its scaler has no name.
    public var size: String
    /// Memory in bytes.
    public var memoryBytes: UInt64
    /// Its promotion tier.
    public var tier: Int
    /// Connections open, and how many there may be.
    public var connections: Int
    /// How many connections there may be.
    public var connectionsMax: Int
    /// Transactions committed since it started.
    public var commits: UInt64
    /// Nanoseconds that those took until they were durable, added up.
    public var commitNanoseconds: UInt64
    /// Queries answered since it started.
    public var queries: UInt64
    /// LSNs that a reader is behind; nil for the writer.
    public var lagRecords: UInt64?
    /// Milliseconds that a reader is behind; nil for the writer.
    public var lagMilliseconds: Double?
    /// The lowest LSN at which a reader looks at the volume: what storage has to keep for it; nil for the writer.
    public var readPoint: UInt64?
    /// LSNs between that and the volume's VDL, whose garbage storage cannot collect; nil for the writer.
    public var readPointRecords: UInt64?
    /// Where its server listens, `host:port`; nil for an engine in the process.
    public var address: String?
    /// What it has and uses; nil from a cluster of a version that measures nothing.
    public var load: Load?
    /// True where the reader scaler has added it; else nil.
    public var isScaled: Bool?
    /// The host that runs it; nil unless the cluster has several.
    public var host: String?
  }
  /// What an instance has and uses.
  public struct Load: Sendable, Codable, Hashable {
    /// Its size in Aurora capacity units.
    public var acu: Double
    /// The most that its scaler gives.
    public var acuMax: Double
    /// The processors that it used in the last second.
    public var processors: Double
    /// Bytes of its engine and of the pages in its cache.
    public var memoryUsedBytes: UInt64
    /// Bytes of the distinct pages that it has read in the last five minutes.
    public var workingSetBytes: UInt64
  }
  /// A storage node.
  public struct Node: Sendable, Codable, Hashable {
    /// Its name, `n0`.
    public var identifier: String
    /// Its zone.
    public var zone: String
    /// Whether it runs.
    public var isRunning: Bool
    /// Segments that it holds, by the volume's configuration.
    public var segments: Int
    /// Bytes of pages and log of its segments.
    public var usedBytes: UInt64
    /// The most LSNs by which one of its segments is behind its group.
    public var lagRecords: UInt64
    /// Damaged places that it has found on its disk since the cluster was started, by reads and by looking through all
    /// of it.
    public var damageFound: UInt64?
    /// How many of those were mended from its peers.
    public var damageRepaired: UInt64?
    /// Why it does not run, or what is wrong with it, for people; nil where nothing is known to be.
    public var trouble: String?
    /// Where its process listens, `host:port`; nil for a node of this process.
    public var address: String?
  }
  /// An endpoint.
  public struct Endpoint: Sendable, Codable, Hashable {
    /// `cluster`, `reader`, or the name.
    public var name: String
    /// The instances that new connections go to now.
    public var members: [String]
    /// Where clients connect to it, `host:port`; nil where nothing listens for it.
    public var address: String?
    /// Connections made there since it listens; nil where nobody counts them.
    public var accepted: UInt64?
    /// Connections there that are open now; nil where nobody counts them, as where the kernel leads clients.
    public var open: Int?
    /// Of a custom endpoint: the roles that it takes, `reader` or `any`.
    public var kind: CustomEndpoint.Kind?
    /// Of a custom endpoint that is a list: its instances.
    public var staticMembers: [String]?
    /// Of a custom endpoint that takes all others: the instances that it leaves out.
    public var excludedMembers: [String]?
  }
  /// The cluster's name.
  public var identifier: String
  /// The engine.
  public var engine: String
  /// The replication policy.
  public var replication: String
  /// The volume epoch of the writer.
  public var epoch: UInt64
  /// Volume durable LSN.
  public var vdl: UInt64
  /// Protection groups.
  public var groups: Int
  /// Instances, the writer first.
  public var instances: [Instance]
  /// Storage nodes.
  public var nodes: [Node]
  /// Endpoints.
  public var endpoints: [Endpoint]
  /// The file by which clients verify the instances' certificates (`sslrootcert`); nil where there are none.
  public var certificateAuthority: String?
  /// Failovers since the cluster was started.
  public var failovers: [FailoverReport]
  /// What is under way, and instances that wait for something, each with since when; nil where there is nothing.
  public var underWay: [String]?
  /// The backup; nil before the first writer.
  public var backup: BackupStatus?
  /// Bytes of the databases that the writer has open; nil where its engine does not tell.
  public var dataBytes: UInt64?
  /// Bytes of `dataBytes` that are free pages.
  ///
  /// Once they are many, the nodes no longer store them.
  public var freeDataBytes: UInt64?
  /// How storage and I/O would be billed.
  public var storageTier: Storage.Tier?
  /// How readers are scaled, and why none is added where one is wanted; nil where they are not.
  public var readerScaling: String?
  /// What it has used since it was started, of the things that are billed.
  public var usage: Usage?
  /// What is wrong with other hosts, the controls or their store, for people; nil where nothing is known to be.
  public var hostTroubles: [String]?
}

extension Cluster {
  /// Says where clients connect to an endpoint (`cluster`, `reader`, or a name), for `status()`: a router knows.
  public nonisolated func setAddress(_ address: EngineAddress?, ofEndpoint name: String) {
    directory.setAddress(address, of: name)
  }
  /// What the writer has done to the volume since it opened it; nil while there is none.
  package var volumeStatistics: VolumeWriterStatistics? { volume?.statistics }
  /// The cluster now.
  public func status() -> ClusterStatus {
    let volume = volume
    let (vdl, groups) = (volume?.vdl ?? hosts?.writer?.vdl ?? .zero, volume?.groups ?? [])
    let writer = members.first { $0.role == .writer }.map { report(of: $0).statistics }
    return ClusterStatus(
      identifier: identifier, engine: engine.name, replication: configuration.storage.replication.name,
      epoch: lastEpoch, vdl: vdl.value, groups: groups.count,
      instances: ordered.map { describe($0, vdl) }, nodes: describeNodes(groups),
      endpoints: describeEndpoints(), certificateAuthority: engine.certificateAuthority(of: identifier),
      failovers: failovers, underWay: underWay.isEmpty ? nil : underWay, backup: host.backup,
      dataBytes: writer?.dataBytes, freeDataBytes: writer?.freeDataBytes,
      storageTier: configuration.storage.tier, readerScaling: describeReaderScaling(), usage: usage)
  }
  private func describeReaderScaling() -> String? {
    guard let scaler = readerScaling.scaler else { return nil }
    return (BuiltInScalers.name(of: scaler) ?? "\(scaler.bounds.lowerBound)-\(scaler.bounds.upperBound)")
      + (readerScaling.refusal.map { "; none is added: \($0)" } ?? "")
  }
  private func describeLoad(_ member: Member) -> ClusterStatus.Load {
    let load = load(of: member, at: SystemClock.now)
    return ClusterStatus.Load(
      acu: member.capacity.acu, acuMax: member.scaler.bounds.upperBound.acu,
      processors: member.state == .available ? member.meter.processors() : 0, memoryUsedBytes: load.memoryUsed.value,
      workingSetBytes: load.workingSet.value)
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
      state: member.leavingSince != nil && member.state == .available ? "leaving" : member.state.rawValue,
      zone: zoneName(member.zone),
      size: BuiltInScalers.name(of: member.scaler) ?? member.capacity.description,
      memoryBytes: member.capacity.memory.value, tier: member.tier.value,
      connections: statistics.connections, connectionsMax: member.scaler.bounds.connectionsMax,
      commits: statistics.commits, commitNanoseconds: statistics.commitNanoseconds, queries: statistics.queries,
      lagRecords: lag, lagMilliseconds: lagMilliseconds(member, vdl: vdl),
      readPoint: point?.value, readPointRecords: point.map { vdl > $0 ? vdl.value - $0.value : 0 },
      address: report.address?.description, load: describeLoad(member), isScaled: member.isScaled ? true : nil,
      host: configuration.hostName)
  }
  private func describeNodes(_ groups: [GroupConfiguration]) -> [ClusterStatus.Node] {
    let reports = fleet.reports(on: groups)
    return reports.map { report in
      let (place, statistics) = (report.place, report.statistics)
      var (used, lag): (UInt64, UInt64) = (0, 0)
      for (group, status) in report.segments {
        used += status.usedBytes
        let best = reports.compactMap { $0.segments[group]?.scl }.max() ?? status.scl
        lag = max(lag, best.value - status.scl.value)
      }
      return ClusterStatus.Node(
        identifier: "\(place.node)", zone: report.machine?.zone ?? zoneName(place.zone), isRunning: statistics != nil,
        segments: volume == nil ? report.segments.count : groups.count { $0.index(of: place.node) != nil },
        usedBytes: used, lagRecords: lag,
        damageFound: statistics?.damageFound, damageRepaired: statistics?.damageRepaired,
        trouble: trouble(of: place.node, statistics) ?? copying(of: report, groups), address: report.machine?.address)
    }
  }
  /// What a machine's node still lacks that takes the place of a lost one: until then no other machine may be lost.
  private func copying(of report: NodeReport, _ groups: [GroupConfiguration]) -> String? {
    guard report.machine != nil, report.statistics != nil else { return nil }
    let (place, present) = (report.place, Set(fleet.topology.map(\.node)))
    let lacking = groups.count { group in
      let counted = group.members.indices.filter { group.rule.members.contains(MemberSet(member: $0)) }
        .map { group.members[$0] }.filter { $0.zone == place.zone }.map(\.node)
      return !counted.contains(place.node)
        && (group.index(of: place.node) != nil || counted.isEmpty || !present.isSuperset(of: counted))
    }
    return lacking == 0 ? nil : "it is no copy yet: \(lacking) of \(groups.count) segments are still to be copied"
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
