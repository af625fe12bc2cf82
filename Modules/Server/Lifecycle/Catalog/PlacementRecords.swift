import Borealis
import BorealisClusterDirectory
import BorealisMachines

/// One machine of a service on several machines.
package struct MachineRecord: Codable, Equatable, Sendable {
  package enum State: String, Codable, Sendable {
    case active
    /// The machine keeps its storage nodes, but gets no instances.
    case draining
    /// The machine's instances and its copies of volumes are moving to other machines.
    case removing
    case removed
  }

  package let name: String
  package let address: String
  /// The zone: `a`, `b` or `c`.
  package let zone: String
  package internal(set) var state = State.active
  /// A random ID stored in the machine's data directory, which changes when the disk is replaced.
  var disk: String
  /// The memory for instances in bytes.
  var memory: UInt64
  /// Whether the machine runs the etcd member of its zone.
  package internal(set) var hasEtcd = false
  /// The volumes that the machine is to delete.
  var garbage: [String] = []
  /// The last reported `MachineReport.collation`.
  var collation: String?
}

/// Where a cluster runs in a service on several machines.
struct ClusterPlacement: Codable, Equatable, Sendable {
  /// A process that runs one instance; its directory holds nothing that must be kept.
  struct Host: Codable, Equatable, Sendable {
    /// A name that is never reused.
    let name: String
    let machine: String
    /// The resource ID of the instance, or `ClusterPlacement.storageInstance`.
    let instance: String
    /// The address at which the other members of a global cluster reach the host.
    var regionAddress: String?
  }
  /// A reader that auto scaling has added.
  struct ScaledReader: Codable, Equatable, Sendable {
    let id: String
    /// The last byte of its address, from `ManagedNetwork.scaledHosts`.
    let host: Int
    /// The time since which it gets no new clients.
    var leavingSince: UInt64?
  }
  enum Activity: String, Codable, Sendable { case stopped, running, stopping }
  /// A period in which a stopped or paused cluster runs only to repair its volume and to expire old backup data.
  struct Maintenance: Codable, Equatable, Sendable {
    let began: UInt64
    /// Whether the storage nodes verify all data at full speed.
    let isScrub: Bool
  }
  /// The name of the placeholder instance that acts as the writer of a cluster without instances.
  ///
  /// It is used while such a cluster has to run, as it does for maintenance.
  static let storageInstance = "storage"

  /// The name of the volume, which changes when a lost cluster is restored from its backup.
  let volume: String
  /// The port of the volume's storage nodes on all machines.
  let port: UInt16
  let replication: String
  /// The machines that store the volume, one for each zone.
  var machines: [String]
  /// The entries of `machines` that are still copying the volume's data.
  var rebuilding: [String] = []
  /// The replaced machines, which keep their data until their successors have copied it.
  var leaving: [String] = []
  /// Whether the volume has yet to be created, so that a machine without its data may start empty storage nodes.
  var isNew = true
  /// Whether all machines have lost the volume.
  var isLost = false
  /// Whether two machines have lost the volume; the rest is kept, because their disks may only be unmounted.
  var lacksQuorum: Bool?
  /// Why the hosts refuse the volume, if it was rolled back to a state that lacks commits of its backup.
  var rollback: String?
  /// Whether the volume is kept but cannot be used, so that the latest commit is that of the backup.
  var isUnusable: Bool { lacksQuorum == true || rollback != nil }
  /// The time from the last commit of a lost volume until the cluster ran on its backup, or `.max` until then.
  var outage: ClosedRange<UInt64>?

  var hosts: [Host] = []
  /// The recent failures of the instances that are not running yet.
  var failedStarts: [FailedStart]?
  var storedReaders: [ScaledReader]?
  var scaledReaders: [ScaledReader] {
    get { storedReaders ?? [] }
    set { storedReaders = newValue.isEmpty ? nil : newValue }
  }
  /// Whether an event has reported that auto scaling cannot add the readers that it needs.
  var lacksReaders: Bool?
  /// The instance that was the writer last.
  var writer: String?
  /// The version of glibc that has sorted the database's indexes, as the hosts have last reported it.
  var collation: String?
  /// The oldest version of PostgreSQL that may write to the volume, or nil if every minor version may.
  var requiredVersion: String?
  /// The value of `ManagedNetwork.Service.versionSites`.
  var versionSites: [WriterSite]?
  /// The latest primary of a global cluster that the volume has named.
  var primary: RegionHost.Summary.Primary?
  /// Whether the database may have the replication objects of a blue/green deployment; nil for no.
  var isInDeployment: Bool?
  var activity = Activity.stopped
  var isPaused = false
  var maintenance: Maintenance?
  /// Whether one of the machines' copies of the volume may be missing or outdated.
  var isDegraded = false
  /// The time of the last complete scrub, or initially of the placement, in nanoseconds since the Unix epoch.
  var scrubbed: UInt64
  /// The earliest time of the next maintenance, after one has failed.
  var notBefore: UInt64?

  /// The identifier of the backup's history.
  var history: String?
  /// The last LSN of a stopped cluster's volume if its backup is complete, or 0 if the cluster has never run.
  ///
  /// It is nil whenever the backup may lack commits.
  var end: UInt64? = 0
  /// The restorable window at the time when the cluster stopped.
  var restorable: ClosedRange<UInt64>?
}

extension Catalog {
  /// The machines, including those that were removed; empty in a service on one machine.
  package var machines: [MachineRecord] {
    get { storedMachines ?? [] }
    set { storedMachines = newValue }
  }
  /// Whether no machine runs release 0.4.0, which reports no collation version.
  var areMachinesUpgraded: Bool { machines.allSatisfy { $0.state == .removed || $0.collation != nil } }
  func machine(_ name: String) -> MachineRecord? { storedMachines?.first { $0.name == name } }

  mutating func update(machine name: String, _ change: (inout MachineRecord) -> Void) {
    if let index = machines.firstIndex(where: { $0.name == name }) { change(&machines[index]) }
  }
  /// Returns a warning if this catalog is older than `named`, the current revision according to etcd.
  ///
  /// - Throws: If a machine that does not respond may still have the missing changes.
  func checkIsCurrent(_ named: UInt64, responding: [String], invited: [String]) throws(ControlError) -> String? {
    guard case let own = revision ?? 0, own < named else { return nil }
    let expected = machines.isEmpty ? invited : machines.filter { $0.state != .removed }.map(\.name)
    if let silent = expected.first(where: { !responding.contains($0) }) {
      throw ControlError(
        "neither the machines that respond nor the backup have the current catalog; start machine \(silent), or join "
          + "it again with an empty directory to continue without the last changes")
    }
    return "The last \(named - own) changes of the catalog were lost with the disks of two zones, and its backup did "
      + "not have them. Check and repeat your latest requests"
  }
  /// Marks a volume for deletion on all machines that store it.
  mutating func discard(_ placement: ClusterPlacement?) {
    guard let placement else { return }
    // No machine has a lost volume, but a disk that returns may have it, with commits that the backup lacks.
    let holders: [String] = placement.isLost && !placement.isNew ? [] : placement.machines + placement.leaving
    for name in holders { discard(placement.volume, on: name) }
    discardedVolumes = (discardedVolumes ?? []) + [placement.volume]
  }
  mutating func discard(_ volume: String, on machine: String) {
    update(machine: machine) { if $0.state != .removed { $0.garbage.append(volume) } }
  }

  /// Returns whether a cluster may pause, which on several machines ends all its processes until a client connects.
  func canPause(_ cluster: ClusterRecord) -> Bool {
    cluster.serverless?.minimum == 0 && cluster.phase == .created && cluster.commands.isEmpty
      && cluster.pendingPassword == nil && cluster.isRecovering != true && !cluster.instances.isEmpty
      && cluster.instances.allSatisfy { $0.hasBeenAvailable && $0.instanceClass == InstanceRecord.serverlessClass }
      && !proxies.contains { $0.cluster == cluster.id } && cluster.replication == nil
      && cluster.placement?.isInDeployment == nil && deployment(of: cluster) == nil
  }
  func isPaused(_ cluster: ClusterRecord) -> Bool { cluster.placement?.isPaused == true && canPause(cluster) }

  /// The resource IDs of the stopped or paused clusters that have no pending work, and so need no worker thread.
  ///
  /// It is empty in a service on one machine.
  var dormantClusters: Set<String> {
    guard storedMachines != nil else { return [] }
    let sources = clusters.compactMap { $0.pendingOrigin?.cluster }
    let replicating: [String] = globalClusters.filter { $0.members.count > 1 }.flatMap(\.members)
    let needed = Set(snapshots.filter { $0.status == .creating }.map(\.backup.cluster) + sources + replicating)
    let dormant = clusters.lazy.filter { cluster in
      let isAtRest: Bool? = cluster.placement.map {
        $0.activity == .stopped && $0.end != nil && !$0.isLost && $0.maintenance == nil && cluster.phase != .new
      }
      return isAtRest ?? (cluster.instances.isEmpty && cluster.pendingOrigin == nil) && cluster.deletion == nil
        && cluster.commands.isEmpty && cluster.isRecovering != true && !needed.contains(cluster.id)
        && !cluster.instances.contains(where: \.isDeleting) && !cluster.endpoints.contains(where: \.isDeleting)
        && (cluster.instances.isEmpty || cluster.isStopped || isPaused(cluster))
    }
    return Set(dormant.map(\.id))
  }
}
