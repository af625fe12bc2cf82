import Borealis
import BorealisClusterDirectory
import BorealisService
import Foundation

/// Everything that the leader wants one machine to run.
struct MachineOrders: Codable, Equatable, Sendable {
  /// A volume that is to be open.
  struct Volume: Codable, Equatable, Sendable {
    let name: String
    let port: UInt16
    /// Whether an empty directory may get a new volume.
    let isNew: Bool
    /// The addresses of the volume's other machines, if this one is to take over the copies of its zone.
    let rebuildFrom: [String]?
    let isScrub: Bool
  }
  struct Host: Codable, Equatable, Sendable {
    let name: String
    /// The network of the cluster, by which the gateways know it.
    let network: String
    /// The files of a host that is to run.
    var file: ClusterFile?
    var addresses: ManagedNetwork?
    /// Whether the database has a superuser password that a new directory must not replace.
    var keepsPassword = false
    /// Whether the leader waits to learn how the host has ended.
    var reportsEnd = false
  }
  /// An address on which the gateway listens.
  struct Route: Codable, Equatable, Sendable {
    let address: String
    let port: UInt16
    /// The network of the cluster, and the keys in `HostPorts.ports` of which any one can serve a client.
    let network: String
    let targets: [Int]
    /// Whether the writer is used only if no other target is available.
    let prefersReaders: Bool
    let excludesWriter: Bool
    let engine: String
    let allow: [String]?
    /// Whether clients wait until the cluster has been resumed.
    let isPaused: Bool
  }

  var machines: [MachineRecord] = []
  var volumes: [Volume] = []
  var hosts: [Host] = []
  var routes: [Route] = []
  /// The label of the DNS names, and the address and the name of each endpoint.
  var nameLabel: String?
  var names: [[String]] = []
  /// The files that users need on every machine, and those of the servers' certificate authority.
  var files: [String: String] = [:]
  var authority: [String: String] = [:]

  var etcdAddresses: [String] { machines.filter(\.hasEtcd).map(\.address) }
}

/// What a machine tells the others and the leader, twice a second and after each change.
struct MachineReport: Codable, Equatable, Sendable {
  struct Host: Codable, Equatable, Sendable {
    let name: String
    let network: String
    var isRunning = false
    var ports: HostPorts?
    /// Why the last attempts to start it have failed.
    var failure: String?
    /// Of a host that has ended: whether it was killed, and the end of the backup if it was the writer.
    var wasKilled = false
    var backup: BackupState?
  }
  enum Volume: Codable, Equatable, Sendable {
    case open, missing
    /// The machine has taken over all copies of its zone from other machines.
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
  /// The addresses of the machines that this one knows.
  var peers: [String] = []
  /// The highest term of a leader, its last orders that are in effect, and the newest copy of the catalog.
  var term: UInt64 = 0
  var orders: String?
  var replica: String?

  var hosts: [Host] = []
  var volumes: [String: Volume] = [:]
  /// The volumes of `MachineRecord.garbage` that are deleted.
  var collected: [String] = []
  /// The networks of the clusters that have clients here, or have just had one.
  var used: [String] = []
  /// The access keys, if an operator has edited them on this machine.
  var credentials: String?
  var problems: [String] = []
}

/// The files of the service's directory at one revision, as they are stored.
struct ServiceReplica: Codable, Sendable {
  static let fileNames = [
    "secrets/data-key", "authority/ca.key", "authority/ca.crt", "ca.crt", "credentials", "metrics-token",
    "service.json",
    "catalog.json",
  ]

  private var format = 1
  /// A number with a fixed width, followed by a random part.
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
}

/// The state of a service of several machines.
package struct ServiceStatus: Codable, Equatable, Sendable {
  package let machines: [MachineStatus]
  /// The identifiers of the clusters that lack a copy.
  package let degraded: [String]
}

enum MachineRequest: Codable, Sendable {
  // From the leader to a machine.
  case orders(term: UInt64, id: String, MachineOrders)
  case store(term: UInt64, ServiceReplica, keeping: String?)
  case fetch(version: String)
  case events([String])
  case control(host: String, line: String)
  case describe(host: String)
  case sample(host: String)
  /// Asks for the logs and metrics of a host whose sizes or times differ from `known`.
  case files(host: String, known: [String: String])
  // Through any machine to the leader.
  case http(Data)
  case status
  case setState(machine: String, MachineRecord.State)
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
}
