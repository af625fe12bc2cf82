import Borealis
import BorealisClusterDirectory
import BorealisKeepalive
import BorealisService
import Foundation

/// Everything that the leader wants one machine to run.
struct MachineOrders: Codable, Equatable, Sendable {
  /// A volume whose storage nodes the machine must run.
  struct Volume: Codable, Equatable, Sendable {
    let name: String
    let port: UInt16
    /// Whether the volume is being created, so that missing data is not a loss.
    let isNew: Bool
    /// The addresses of the volume's other machines if this machine must rebuild its zone's copies of the volume, or
    /// else nil.
    let rebuildFrom: [String]?
    /// Whether the storage nodes must verify all their data at full speed.
    let isScrub: Bool
    /// The format level to which the storage nodes must raise the volume.
    var formatLevel: Int?
  }
  struct Host: Codable, Equatable, Sendable {
    let name: String
    /// The cluster's network, which identifies the cluster in reports and routes.
    let network: String
    /// The host's `cluster.json`, or nil if the host must not run.
    var file: ClusterFile?
    var addresses: ManagedNetwork?
    /// Whether the database already has a superuser password, so that a new host must not generate one.
    var keepsPassword = false
    /// Whether the machine must keep reporting the host after it has stopped, so that the leader learns `wasKilled` and
    /// `backup` of its `MachineReport.Host`.
    var reportsEnd = false
  }
  /// An address on which the gateway listens.
  struct Route: Codable, Equatable, Sendable {
    var address: String
    let port: UInt16
    /// The cluster's network.
    let network: String
    /// The endpoints or instances that can serve a client, by the last byte of their addresses.
    let targets: [Int]
    /// Whether the gateway prefers the hosts of readers to that of the writer.
    let prefersReaders: Bool
    let excludesWriter: Bool
    let engine: String
    var allow: [String]?
    /// Whether clients wait until the cluster has been resumed.
    var isPaused: Bool
    /// When a client has vanished, or nil for the standard times.
    var keepalive: Keepalive?
    var balancing: Balancing?
    /// The cluster's resource ID, which changes for an address in a blue/green switchover.
    var cluster: String?
    /// The only hosts that may get clients, because a report may be from before a blue/green exchange of the networks.
    var hosts: [String]?
    /// Whether the gateway also disconnects its clients, as in a blue/green switchover; nil for no.
    var isClosed: Bool?
  }
  /// What a gateway needs to ask the endpoint resolver that was chosen for a cluster.
  struct Balancing: Codable, Equatable, Sendable {
    let resolver: String
    /// The resource ID of each host's instance, by the name of the host.
    let instances: [String: String]
  }

  var machines: [MachineRecord] = []
  var volumes: [Volume] = []
  /// All volumes that the catalog places on the machine, including closed ones; nil from release 0.5.0.
  var placedVolumes: [String]?
  var hosts: [Host] = []
  var routes: [Route] = []
  /// The random label that marks this service's lines in the machine's hosts file.
  var nameLabel: String?
  /// For each endpoint, a pair of its address and its DNS name.
  var names: [[String]] = []
  /// The texts of the files that clients need on every machine, such as `credentials`, by name.
  var files: [String: String] = [:]
  /// The key and the certificate of the database servers' certificate authority, by file name.
  var authority: [String: String] = [:]

  var etcdAddresses: [String] { machines.filter(\.hasEtcd).map(\.address) }
}

/// The state that a machine sends to the other machines and the leader, twice a second and after each change.
struct MachineReport: Codable, Equatable, Sendable {
  struct Host: Codable, Equatable, Sendable {
    let name: String
    let network: String
    var isRunning = false
    var ports: HostPorts?
    /// Why the last attempts to start it have failed.
    var failure: String?
    /// Why the running host keeps failing to start its database server.
    var serverFailure: String?
    /// Whether the host has ended without a graceful shutdown.
    var wasKilled = false
    /// How far the backup was complete when the host ended, if it ran the writer.
    var backup: BackupState?
  }
  enum Volume: Codable, Equatable, Sendable {
    case open, missing
    /// The machine has finished the rebuild that was ordered with `rebuildFrom`.
    case complete
    case failed(String)
  }

  let machine: MachineIdentity.Member
  let disk: String
  var release = ProcessStatus.currentRelease
  var memory: UInt64 = 0
  var freeBytes: UInt64?
  var totalBytes: UInt64?
  var isStopping = false
  var runsEtcd = false
  /// True if the machine is meant to run an etcd member, which does not work, and otherwise nil.
  var hasEtcdProblem: Bool?
  /// True if the machine's `DiskProbe` fails, and otherwise nil.
  var hasDiskProblem: Bool?
  var canWrite: Bool { hasDiskProblem != true }
  /// True if the agent has recently had too little CPU time, and otherwise nil.
  var isOverloaded: Bool?
  /// The version of glibc, which is empty if the machine lacks the locale en_US.UTF-8, and nil in release 0.4.0.
  var collation: String?
  /// What the machines must share, or nil in release 0.5.0.
  var facts: MachineFacts?
  /// The time of sending in nanoseconds since the Unix epoch, which the receiver moves to `MachineReports.Received`.
  var wallClock: UInt64?
  /// The addresses of the machines whose reports have arrived within `FleetView.hostTimeout`, including its own.
  var peers: [String] = []
  /// The highest leader term that the machine has seen; this number increases with each new leader of the service.
  var term: UInt64 = 0
  /// The ID of the orders that are in effect.
  var orders: String?
  /// The version of the newest `ServiceReplica` on the machine.
  var replica: String?
  /// Why the machine's last leader process has failed, unless that was long ago or a leader has worked since.
  var leaderFailure: String?
  var interruption: Interruption?

  var hosts: [Host] = []
  var volumes: [String: Volume] = [:]
  /// The volumes that the machine was ordered to delete, and has deleted.
  var collected: [String] = []
  /// The disk space in bytes that the largest volumes take, whether they are open or not; nil before release 0.6.0.
  var largestVolumes: [String: UInt64]?
  /// The networks of the clusters that have, or have just had, a client on this machine.
  var used: [String] = []
  /// The access keys, if an operator has edited them on this machine.
  var credentials: String?
  var problems: [String] = []
  /// The paths of the volumes on the machine that the service does not use, or nil if there are none.
  var unusedVolumes: [String]?
}

/// A catalog replica: one version of the service's files, in which encrypted files stay encrypted.
struct ServiceReplica: Codable, Sendable {
  static let fileNames = [
    "secrets/data-key", "authority/ca.key", "authority/ca.crt", "ca.crt", "credentials", "metrics-token",
    "limited-keys", "service.json", "catalog.json",
  ]

  private var format = 1
  /// A sequence number of 16 hexadecimal digits, a hyphen and a random part, so that versions sort as text.
  ///
  /// The first 8 digits are the service's generation.
  let version: String
  let files: [String: String]

  init(version: String, files: [String: String]) {
    self.version = version
    self.files = files
  }
}

/// A machine as operators see it.
package struct MachineStatus: Codable, Equatable, Sendable {
  package let record: MachineRecord
  package let responds: Bool
  package let isLeader: Bool
  package let release: String?
  package let freeBytes: UInt64?
  package let totalBytes: UInt64?
  /// The numbers of running instances and of volumes.
  package let instances: Int
  package let volumes: Int
  package let problems: [String]
  /// Further findings, which unlike `problems` block no maintenance; nil if the leader runs release 0.5.0.
  package var findings: [HealthCheck.Finding]?
  /// Whether the machine fails to provide copies that other machines provide; nil if the leader runs release 0.5.0.
  var lacksCopies: Bool?
  /// The machine's agent, if it responds and is obsolete.
  var obsoleteProcess: ObsoleteProcess? { release.flatMap { ObsoleteProcess("machine \(record.name)", release: $0) } }
}

/// The state of a service on several machines.
package struct ServiceStatus: Codable, Equatable, Sendable {
  package let machines: [MachineStatus]
  /// The identifiers of the clusters that lack a copy of their volume.
  package let degraded: [String]
  /// The other clusters whose copies have not been counted recently, or nil if the leader runs release 0.5.0.
  package var unconfirmed: [String]?
  /// The machines that are stopping and the instances that are starting, or nil if the leader runs release 0.4.0.
  var changes: [String]?
  /// Why the services of other Regions cannot be reached.
  package var peerProblems: [String]?
  /// The names of the keys that clusters use, which a leader must have; nil if the leader runs release 0.5.0.
  var keyNames: [String]?

  /// The machines that respond and are obsolete.
  package var obsoleteProcesses: [ObsoleteProcess] { machines.compactMap(\.obsoleteProcess) }
}

enum MachineRequest: Codable, Sendable {
  // The leader sends these requests to a machine.
  case orders(term: UInt64, id: String, MachineOrders)
  case store(term: UInt64, ServiceReplica, keeping: String?)
  /// Does the same with an encoded replica, which is much faster; it is sent only to the leader's own release.
  case storeText(term: UInt64, version: String, text: String, keeping: String?)
  case fetch(version: String)
  /// Is refused unless the machine finds an object in the backup destination of the catalog.
  case findProbe(location: String, name: String)
  /// Is refused unless the machine can read the source of an import.
  case checkSource(ForeignBackup)
  case events([String])
  case control(host: String, line: String)
  case describe(host: String)
  case sample(host: String)
  /// Asks for a host's logs, metrics, secrets and similar files, if they have changed.
  ///
  /// `known` has the `stamp` (inode, size and modification time) of each file that the leader already has.
  case files(host: String, known: [String: String])
  /// Stops the machine's etcd member and deletes its data, or starts a new etcd cluster if `founders` is not empty.
  case resetEtcd(founders: [MachineIdentity.Member])
  /// Compares the readers of a host's cluster; a command repeats it with the same ID for as long as it gets `notReady`.
  case compareReaders(host: String, id: UInt64, seconds: Int)
  case listKeys
  case rewrap(MachineKeyList.Part, KeyChange)
  // Any machine accepts these requests, and forwards them to the leader.
  case http(Data)
  case status
  case check(HealthCheck)
  case peer(MemberChange?)
  case setState(machine: String, MachineRecord.State)
  case change(ServiceChange)
  /// Asks what needs a former key; a command repeats it with the same ID for as long as the reply has no report.
  case keyReport(id: UInt64)
}

enum MachineReply: Codable, Sendable {
  struct File: Codable, Sendable {
    let stamp: String
    let contents: Data
  }

  case done
  case refused(String)
  /// The leader has not begun the request, and it can be repeated.
  case notReady
  case replica(ServiceReplica)
  case lines([String])
  case sample(SystemSample?)
  case description(ClusterFile?, ManagedNetwork?)
  case files([String: File], isComplete: Bool)
  case http(Data)
  case status(ServiceStatus)
  case check(ServiceCheck.Report)
  case peer(PeerState)
  case keys(MachineKeyList)
  case keyReport(KeyReport?)
}
