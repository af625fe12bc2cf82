import Borealis
import BorealisEncryption
import BorealisMachines
import BorealisSystem

/// Everything outside a process on which the decisions of the leader and the agents depend.
///
/// `SystemPlatform` is the real machine. The simulator runs the same leader and agents on a platform that runs one
/// thread at a time on a virtual clock. Their code must therefore wait only through `platform`, must hold no lock but
/// `Serialized` while it waits, and must not start or wake threads in the order of a `Set` or a `Dictionary`.
protocol Platform: ClusterProcesses, KeyStorage, MachineEquipment, ServiceBackups, Sendable {
  var plantedBug: ServiceBug? { get }
  var now: ContinuousClock.Instant { get }
  /// The time in nanoseconds since the Unix epoch.
  var wallClock: UInt64 { get }
  var processors: Int { get }
  func random(in range: ClosedRange<UInt64>) -> UInt64
  func startThread(_ name: String, _ body: @escaping @Sendable () -> Void)
  func makeSignal() -> any Signal

  /// Runs `body`, which writes to the machine's directory; the simulator can delay it, or throw instead.
  func writing(_ body: () throws -> Void) throws
  /// Locks a file of a directory, waiting for up to `seconds`, and returns its descriptor.
  func lock(_ directory: String, file: String, seconds: Int) throws -> Int32

  func openLink(service: String, bundle: String, listening: String?) throws -> any MachineLink
  func openEtcd(_ endpoints: [String], bundle: String) throws -> any ClusterStore

  /// Starts a leader, which takes the lease only if etcd still has the value `expiredLease`.
  func startLeader(program: String, arguments: [String], expiredLease: String) throws -> any LeaderProcess
  func startNodes(_ options: NodeServer.Options) throws -> any RunningNodes
  /// Reads a volume's roster from the nodes at `others`, for the machine whose nodes have the address `listening`.
  func openRoster(of volume: String, at others: [String], for listening: String, zone: String, bundle: String) throws
    -> any VolumeRoster
  #if Router && Etcd
    func startGateway(_ reports: MachineReports, changed: any Signal) -> any RunningGateway
    func startEtcdMember(
      in directory: String, variables: [String], generation: UInt32?, _ reports: MachineReports,
      log: @escaping MachineAgent.Log
    ) throws -> any RunningEtcdMember
    /// Removes the etcd members that have never started, except those of the machines with the given addresses.
    func removeUnstartedEtcdMembers(of reports: MachineReports, except addresses: [String]) throws
  #endif
}

/// The platform of the calling thread.
var platform: any Platform { ThreadPlatform.current.get() }

enum ThreadPlatform {
  /// Only the simulator's threads bind another value.
  static let current: TaskLocal<any Platform> = TaskLocal(wrappedValue: SystemPlatform())
}

/// A process's connections to the other processes of a service; `ServiceLink` describes them.
protocol MachineLink: Sendable {
  func close()
  func dial(_ address: String)
  func isConnected(_ peer: PeerID) -> Bool
  func broadcast(_ report: MachineReport)
  func listen(_ listener: @escaping @Sendable (PeerID, MachineReport) -> Void)
  /// Answers the requests of users with `forUsers`, and all others with `answer`, which may block.
  func serve(
    _ answer: @escaping @Sendable (PeerID, MachineRequest) -> MachineReply,
    forUsers: @escaping @Sendable (MachineRequest) async -> MachineReply)
  /// Returns the reply to a request, or nil if the other process does not respond; blocks.
  func ask(_ peer: PeerID, _ request: MachineRequest) -> MachineReply?
  /// Sends the request of a user, without occupying a thread.
  func forward(_ request: MachineRequest, to peer: PeerID, while isWanted: @escaping @Sendable () -> Bool)
    async throws(ServiceLink.Failure) -> MachineReply
}

protocol DeletingStore: ClusterStore {
  /// Deletes all keys that begin with `folder` and a slash.
  func delete(folder: String) throws(MetadataStoreError)
}

protocol LeaderProcess: Sendable {
  func signal(_ number: Int32) -> Bool
  func waitForExit(milliseconds: UInt64)
  /// How the process has ended, unless it still runs or has exited successfully.
  var abnormalEnding: String? { get }
}

extension LeaderProcess {
  var abnormalEnding: String? { nil }
}

/// The storage nodes of one volume on this machine, which `NodeServer` implements.
protocol RunningNodes: Sendable {
  var hasClients: Bool { get }
  /// Whether a node has failed or could not be opened; blocks.
  var hasStoppedNode: Bool { get }
  /// The data keys of the running nodes, as they are stored.
  var wrappedKeys: [WrappedKey] { get }
  /// Stores a format level, unless the volume has reached it; blocks.
  func raiseFormatLevel(to level: Int) throws(MachinesError)
  func stop()
}

/// Gives a machine its zone's copies of a volume, as `StoredRoster` does; all calls block.
protocol VolumeRoster {
  /// Adds the machine with new storage nodes, which replace its old nodes if its disk was lost.
  func join(in path: String) throws
  /// Returns whether the machine's nodes in `path` have been removed from the volume.
  func hasRemovedNodes(in path: String) throws -> Bool
  /// Moves the segments from the other machines of the zone to this one, and returns whether that is complete.
  func takeOver(etcd: [String]) throws -> Bool
}

/// The listeners of all endpoints on this machine, which `MachineGateway` implements.
protocol RunningGateway: Sendable {
  var usedNetworks: [String] { get }
  func apply(_ orders: MachineOrders?) -> [String]
  func disconnectFromLostMachines()
  func stop()
}

/// The supervision of this machine's etcd process, which `EtcdMember` implements.
protocol RunningEtcdMember: Sendable {
  var isRunning: Bool { get }
  var problem: String? { get }
  func apply(_ orders: MachineOrders)
  func reset(founders: [MachineIdentity.Member])
  func stop()
}
