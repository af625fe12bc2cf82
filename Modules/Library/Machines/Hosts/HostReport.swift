import Borealis
import BorealisLeadership

/// The heartbeat that a host broadcasts to other hosts and failover controllers, ten times a second and on each change.
///
/// A report that does not decode is dropped, so its sender appears to have failed. A new field of this or any other
/// report must therefore be optional: Swift's synthesized decoder requires a field even if it has a default value.
struct HostReport: Hashable, Sendable, Codable {
  struct Address: Hashable, Sendable, Codable {
    var host: String
    var port: UInt16

    init(_ address: EngineAddress) { (host, port) = (address.host, address.port) }
    var value: EngineAddress { EngineAddress(host: host, port: port) }
  }
  struct Instance: Hashable, Sendable, Codable {
    var name: String
    var role: InstanceRole
    var zone: UInt8
    var isAvailable: Bool
    var isDraining: Bool
    /// A number that changes whenever the instance's engine is restarted.
    var run: UInt64
    var address: Address?
    var connections: Int
    /// True for a reader that lags too much for the reader endpoint, and otherwise nil.
    var isStale: Bool?
    /// True for a new reader that is warming its cache, and otherwise nil.
    var isWarming: Bool?
    /// True for a reader whose data is known to differ from the writer's, and otherwise nil.
    ///
    /// `isStale` is then true as well.
    var differs: Bool?
  }
  /// The epoch, VDL and address of a writer that accepts connections.
  struct Writer: Hashable, Sendable, Codable {
    var epoch: UInt32
    var vdl: UInt64
    var address: Address?
    /// A number that changes when the readers must attach again although `epoch` stays the same.
    ///
    /// In a secondary Region, that happens when the primary Region's writer is replaced.
    var revision: UInt64?
  }
  /// The Region that a host is part of, and the address at which other Regions reach that host.
  struct Region: Hashable, Sendable, Codable {
    var name: String
    var address: String
  }
  var state: HostState
  /// A sequence number, because reports can arrive out of order.
  var number: UInt64 = 0
  /// The start time of the process, in nanoseconds since 1970.
  ///
  /// If two processes claim to be the same host, only the older one may run the writer.
  var startedAt: UInt64
  /// The listening address, or nil for an application that only makes outgoing connections.
  var address: String?
  /// The instances that the host runs.
  var instances: [Instance] = []
  var writer: Writer?
  var region: Region?
  /// What the readers of other hosts follow instead of `writer` while this host has a secondary Region's volume open.
  ///
  /// The epoch and the VDL are those of that volume. The address is that of the primary Region's database server.
  var replica: Writer?
  /// A number that changes when the pages that readers have cached become invalid, so that they must restart.
  ///
  /// It is set while the host has a Region's volume open, and is unrelated to a backup history.
  var history: UInt64?
  /// The IDs of the SQL sessions that this host has open on other hosts.
  ///
  /// The host that serves a session closes it when its ID is no longer in this list.
  var sessions: [UInt64] = []
  /// Why the engine would refuse to start a writer on this host.
  var writerObstacle: String?
  /// Why the writer should run on another host for as long as one is available.
  var reasonToYield: String?
  /// The value of `WriterSite.versions`.
  var engineVersions: [String]?
  var process: ProcessReport?
}

extension HostReport {
  /// Whether the difference to an earlier report concerns roles or routing.
  func changesRoles(since old: HostReport) -> Bool {
    (state, writer?.epoch, history) != (old.state, old.writer?.epoch, old.history)
      || (replica?.epoch, replica?.revision) != (old.replica?.epoch, old.replica?.revision)
      || !instances.elementsEqual(old.instances) {
        ($0.run, $0.role, $0.isAvailable, $0.isDraining) == ($1.run, $1.role, $1.isAvailable, $1.isDraining)
          && ($0.isStale, $0.isWarming, $0.differs) == ($1.isStale, $1.isWarming, $1.differs)
      }
  }
}

extension HostReport.Writer {
  init(_ writer: FollowedWriter) {
    self.init(
      epoch: writer.epoch.value, vdl: writer.vdl.value, address: writer.address.map(HostReport.Address.init),
      revision: writer.revision == 0 ? nil : writer.revision)
  }
  var followed: FollowedWriter {
    FollowedWriter(epoch: VolumeEpoch(epoch), vdl: LSN(vdl), address: address?.value, revision: revision ?? 0)
  }
}

extension HostReport.Instance {
  init(_ offered: OfferedInstance) {
    let member = offered.member
    self.init(
      name: member.instance.name, role: member.role, zone: member.zone.value, isAvailable: member.isAvailable,
      isDraining: offered.isDraining, run: offered.run, address: offered.engine.address.map(HostReport.Address.init),
      connections: member.connections, isStale: offered.isStale || offered.differs ? true : nil,
      isWarming: offered.isWarming ? true : nil, differs: offered.differs ? true : nil)
  }
}

/// The report that a failover controller broadcasts to all hosts, twice a second and after each writer assignment.
struct ControlReport: Sendable, Codable {
  /// The writer assignment with the highest term that the controller knows.
  ///
  /// The property cannot be renamed, because earlier releases expect its name as a JSON key.
  var appointment: WriterAssignment?
  /// The reason for the assignment, or nil if this controller did not make it.
  var reason: String?
  /// The name of the machine that the failover controller runs on.
  var machine: String?
  /// Whether its last request to the cluster store succeeded.
  var reachesStore: Bool?
  var process: ProcessReport?
}

/// A request from one host to another.
enum HostRequest: Sendable, Codable {
  /// Requests the secrets of the receiver's database servers.
  case secrets
  /// Requests the report of the failover that moved the writer to the receiver.
  case lastFailover
  /// A request for the receiver's management service.
  case manage(ManagementRequest)
  /// An operation for the receiver's management service.
  case perform(ManagementOperation)
  /// Offers the writer's host a superuser password that the database accepts, to replace its outdated password file.
  case password(String)
  /// Sends the caller's cluster definition; the reply is `.managed(.done(text))` with the receiver's definition.
  case definition(String)
}

/// The reply to a `HostRequest` or a `RegionRequest`.
enum HostReply: Sendable, Codable {
  case secrets([String: String])
  case managed(ManagementReply)
  case failed(ManagementError)
  /// The results of an operation; sent only in reply to `perform`.
  case performed([String: String])
}

/// Reads and writes the keys of one cluster in the cluster store; all calls block.
struct ClusterKeys: Sendable {
  private let store: any ClusterStore
  private let prefix: String

  init(_ store: any ClusterStore, cluster: String) { (self.store, prefix) = (store, "/borealis/\(cluster)/") }

  var metadata: any MetadataStore { KeyedMetadataStore(store, key: prefix + "volume") }
  /// Returns the stored cluster definition, or nil if there is none.
  func definition() throws(MetadataStoreError) -> String? { try store.value(of: prefix + "definition") }
  /// Replaces the stored cluster definition with the result of `merge`, which receives the stored one.
  func updateDefinition(_ merge: (String?) throws -> String) throws {
    for _ in 0..<10 {
      let stored = try definition()
      let merged = try merge(stored)
      if try merged == stored || store.replace(prefix + "definition", expecting: stored, with: merged) { return }
    }
    throw ManagementError(.failed, "other hosts keep changing it")
  }
  /// Returns the stored writer assignment and its raw text.
  ///
  /// Text that cannot be decoded is treated as a missing assignment, and the next assignment overwrites it.
  func storedAssignment() throws(MetadataStoreError) -> (value: WriterAssignment?, text: String?) {
    let text = try store.value(of: prefix + "writer")
    return (text.flatMap { WriterAssignment(json: Array($0.utf8)) }, text)
  }
  /// Stores an assignment by compare-and-swap, and returns false if the stored value is no longer `text`.
  func storeAssignment(_ new: WriterAssignment, after text: String?) throws(MetadataStoreError) -> Bool {
    try store.replace(prefix + "writer", expecting: text, with: String(decoding: new.json, as: UTF8.self))
  }
}
