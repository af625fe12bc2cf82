import Borealis
import BorealisLeadership

/// What a host tells all other hosts and the controls, ten times a second and whenever it changes.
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
    @Defaulted var zone: UInt8
    @Defaulted var isAvailable: Bool
    @Defaulted var isDraining: Bool
    @Defaulted var run: UInt64
    var address: Address?
    @Defaulted var connections: Int
    /// True for a reader that lags too much for the reader endpoint, and otherwise nil.
    var isStale: Bool?
  }
  /// Its writer, while that takes connections.
  struct Writer: Hashable, Sendable, Codable {
    var epoch: UInt32
    @Defaulted var vdl: UInt64
    var address: Address?
    /// See `FollowedWriter.revision`.
    var revision: UInt64?
  }
  /// The Region that a host is part of, and the address at which other Regions reach that host.
  struct Region: Hashable, Sendable, Codable {
    var name: String
    var address: String
  }
  var state: HostState
  /// Counted up, since reports may overtake each other.
  var number: UInt64 = 0
  /// When its process began, in nanoseconds since 1970: of two with one name the later one gives way.
  var startedAt: UInt64
  /// Where it listens; nil for an application that only dials.
  var address: String?
  /// An instance with a role that this release does not know is left out, so no endpoint routes to it.
  @TolerantList var instances: [Instance] = []
  var writer: Writer?
  var region: Region?
  /// What readers may follow while the host holds the volume of a secondary Region; the address is the primary's.
  var replica: Writer?
  /// See `Replicator.View.history`; set while the host holds the volume of a Region.
  var history: UInt64?
  /// Its connections to instances of others, which those close when nobody names them any more.
  @Defaulted var sessions: [UInt64] = []
  var process: ProcessReport?
}

extension HostReport {
  /// Whether the difference to an earlier report concerns roles or routing.
  func changesRoles(since old: HostReport) -> Bool {
    (state, writer?.epoch, history) != (old.state, old.writer?.epoch, old.history)
      || (replica?.epoch, replica?.revision) != (old.replica?.epoch, old.replica?.revision)
      || !instances.elementsEqual(old.instances) {
        ($0.run, $0.role, $0.isAvailable, $0.isDraining) == ($1.run, $1.role, $1.isAvailable, $1.isDraining)
          && $0.isStale == $1.isStale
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
      connections: member.connections, isStale: offered.isStale ? true : nil)
  }
}

/// What a control tells all hosts, twice a second and with each appointment.
struct ControlReport: Sendable, Codable {
  var appointment: WriterAssignment?
  /// Why this control has made the appointment; nil where it has not.
  var reason: String?
  /// The name of the machine that the failover controller runs on.
  var machine: String?
  /// Whether its last request to the cluster store succeeded.
  var reachesStore: Bool?
  var process: ProcessReport?
}

/// What a host asks of another one.
enum HostRequest: Sendable, Codable {
  /// The secrets of its servers.
  case secrets
  /// The report of the failover that has brought the writer there.
  case lastFailover
  /// What its own desk answers.
  case manage(ManagementRequest)
  /// An operation for its management service. A release without operations sends an empty reply.
  case perform(ManagementOperation)
  /// A superuser password that the database accepts, and that the writer's host does not have.
  case password(String)
  /// The caller's cluster definition. The reply is `.managed(.done(text))`, with the receiver's.
  case definition(String)
}

/// Its answer.
enum HostReply: Sendable, Codable {
  case secrets([String: String])
  case managed(ManagementReply)
  case failed(ManagementError)
  /// The results of an operation; sent only in reply to `perform`.
  case performed([String: String])
}

/// The keys of one cluster in its store; all calls block.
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
  /// The appointment and its text; what is none counts as forgotten, and is replaced by the next one.
  func appointment() throws(MetadataStoreError) -> (value: WriterAssignment?, text: String?) {
    let text = try store.value(of: prefix + "writer")
    return (text.flatMap { WriterAssignment(json: Array($0.utf8)) }, text)
  }
  /// Whether the store has taken the appointment in place of that text.
  func appoint(_ new: WriterAssignment, after text: String?) throws(MetadataStoreError) -> Bool {
    try store.replace(prefix + "writer", expecting: text, with: String(decoding: new.json, as: UTF8.self))
  }
}
