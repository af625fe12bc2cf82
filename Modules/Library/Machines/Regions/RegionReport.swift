import Borealis
import BorealisGlobal
import BorealisSystem
import BorealisTCP

/// The heartbeat that a Region broadcasts to the others, ten times a second and whenever its role changes.
///
/// Every host of a Region sends one, but only the host that has the volume open sets `record`.
struct RegionReport: Sendable, Codable {
  /// A secondary, as its primary sees it.
  struct Secondary: Sendable, Codable {
    var isConnected: Bool
    var isComparing: Bool
    var lagMilliseconds: Double?
    var bytesSent: UInt64
  }
  let name: String
  /// The addresses of the Region's hosts, separated by commas.
  var address: String
  /// The cluster's name, which must be the same in all Regions, as must `engine`, `pageSize` and `extentPages`.
  let cluster: String
  let engine: String
  let pageSize: Int
  var extentPages: [Int]?
  /// True if the Region is encrypted at rest, and otherwise nil.
  var isEncrypted: Bool?
  /// A sequence number, because reports can arrive out of order.
  var number: UInt64 = 0
  /// The list of Regions with the primary and its term, as stored in this Region's volume.
  ///
  /// It is nil until this Region has joined the global database.
  var record: GlobalRecord?
  var position: GlobalPosition?
  /// The identity of the global database that the Region requests to join.
  var joining: UInt64?
  /// The epoch and the VDL of the open volume on which replication runs, or 0 if there is none.
  var epoch: UInt32 = 0
  var vdl: UInt64 = 0
  /// The writer, if this Region is the primary and the writer is available or is finishing its transactions.
  var writer: HostReport.Instance?
  var secondaries: [String: Secondary] = [:]
  var areCommitsWaiting = false
  /// True if this primary accepts no writes until it reaches its secondaries or an operator decides; see `trouble`.
  var isWaiting: Bool?
  /// The secondaries that have commits which this primary has lost, if there are any.
  var ahead: [String]?
  /// The SQL sessions that this Region has opened on the primary for write forwarding.
  ///
  /// The primary closes a session when it is no longer listed here.
  var sessions: [UInt64] = []
  /// The Region's current problem, if any; the property cannot be renamed, because its name is a JSON key.
  var trouble: String?
  /// The value of `WriterSite.versions`.
  var engineVersions: [String]?
  var process: ProcessReport?

  var isPrimary: Bool { record?.primary == name && position?.term == record?.term }

  /// Parses a list of addresses such as `address`.
  static func addresses(in list: String) -> [TCPAddress] {
    list.split(separator: ",").compactMap { try? TCPAddress(String($0)) }
  }
  /// Whether the difference to an earlier report concerns roles or routing.
  func changesRoles(since old: RegionReport) -> Bool {
    (record, joining, epoch, address) != (old.record, old.joining, old.epoch, old.address)
      || (writer?.isAvailable, writer?.run) != (old.writer?.isAvailable, old.writer?.run)
      || (isWaiting, ahead) != (old.isWaiting, old.ahead)
  }
}

/// A request from one Region to another, which is answered with a `HostReply`.
enum RegionRequest: Sendable, Codable {
  /// Requests the secrets of the receiver's database servers.
  case secrets
  /// A request that the receiver must perform without forwarding it.
  case carryOut(GlobalRequest)
  /// Offers the primary the superuser password in the caller's password file.
  ///
  /// An operator may have changed the password with SQL, and updated only the caller's file. The primary stores the
  /// password only if it can log in to its writer with it.
  case password(String)
  /// Sends the caller's cluster definition, or an empty text to only read the receiver's.
  ///
  /// The reply is `.managed(.done(text))` with the receiver's definition.
  case definition(String)
  /// A step of a patch or a major upgrade of the engine; the reply is `.performed`.
  case perform(ManagementOperation)
}

/// Keeps the latest report of each process in the other Regions, and of the other hosts in this one.
final class RegionWatch: Sendable {
  struct Received: Sendable {
    let peer: PeerID
    let report: RegionReport
    let at: Instant
  }
  /// The time without a report after which a Region counts as unreachable, in nanoseconds.
  static let silence: UInt64 = 3_000_000_000
  /// The maximum number of processes whose reports are kept.
  private static let peersMax = 256

  private let rpc: RPCEndpoint
  private let reports = Guarded<[PeerID: Received]>([:])

  /// - Parameter onReport: Called with each report and whether it concerns roles or routing; it must not block.
  init(_ rpc: RPCEndpoint, onReport: @escaping @Sendable (PeerID, RegionReport, Bool) -> Void = { _, _, _ in }) {
    self.rpc = rpc
    rpc.listen(to: .regionReport) { [reports] (sender, report: RegionReport) in
      let hasChanged = reports.withLock { reports in
        let old = reports[sender]?.report
        guard old.map({ $0.number < report.number }) ?? true else { return false }
        reports[sender] = Received(peer: sender, report: report, at: SystemClock.now)
        if reports.count > Self.peersMax, let oldest = reports.values.min(by: { $0.at < $1.at }) {
          reports[oldest.peer] = nil
        }
        return old.map(report.changesRoles) ?? true
      }
      onReport(sender, report, hasChanged)
    }
  }

  /// The last reports of the reachable processes, sorted by Region name.
  var present: [Received] {
    let now = SystemClock.now
    return reports.withLock { Array($0.values) }
      .filter { now < $0.at.advanced(byNanoseconds: Self.silence) && rpc.transport.isListening($0.peer) }
      .sorted { ($0.report.name, $0.peer.value) < ($1.report.name, $1.peer.value) }
  }
  /// Returns the reachable process of a member Region that has the highest volume epoch.
  ///
  /// Among the hosts of that Region, this is the one that opened the volume last.
  func member(_ name: String, of record: GlobalRecord) -> Received? {
    present.filter { $0.report.name == name && $0.report.record?.identity == record.identity }
      .max { $0.report.epoch < $1.report.epoch }
  }
  /// Returns the last report of a member Region, regardless of its age.
  func last(_ name: String, of record: GlobalRecord) -> Received? {
    reports.withLock { $0.values.filter { $0.report.name == name && $0.report.record?.identity == record.identity } }
      .max { $0.at < $1.at }
  }
  func report(of peer: PeerID) -> RegionReport? { reports.withLock { $0[peer]?.report } }
}
