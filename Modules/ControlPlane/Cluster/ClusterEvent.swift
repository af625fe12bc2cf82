import BorealisBackup
public import BorealisCapacityScaler
public import BorealisClusterModel
import BorealisCost
import BorealisReplicationPolicy
import BorealisStorageFleet
import BorealisSystem
public import BorealisVolume

/// Something that happened in a cluster.
public struct ClusterEvent: Sendable, CustomStringConvertible {
  /// What happened.
  ///
  /// More kinds may come: switch with a `default`.
  public enum Kind: Sendable {
    /// The cluster takes connections.
    case clusterStarted
    /// The cluster has ended.
    case clusterStopped
    /// An instance takes connections.
    case instanceStarted(InstanceIdentifier, InstanceRole)
    /// An instance was added; `bytesCopied` is what it read from storage until it took connections.
    case instanceAdded(InstanceIdentifier, bytesCopied: UInt64)
    /// An instance that is to be removed takes no connections any more; its transactions may end.
    case instanceRemovalBegan(InstanceIdentifier)
    /// An instance was removed.
    case instanceRemoved(InstanceIdentifier)
    /// An instance has failed.
    case instanceFailed(InstanceIdentifier, InstanceRole, reason: String)
    /// An instance could not be started again; it is tried further.
    case instanceRestartFailed(InstanceIdentifier, reason: String)
    /// A reader follows the new writer.
    case readerFollows(InstanceIdentifier)
    /// An instance has more or less than before.
    case capacityChanged(InstanceIdentifier, InstanceCapacity)
    /// The reader scaler has changed the number of readers that endpoints lead to.
    case readersScaled(from: Int, to: Int)
    /// The reader scaler wants more readers, and gets none.
    case readerNotAdded(reason: String)
    /// All instances have ended, since nobody used the cluster.
    case paused
    /// The writer of a paused cluster takes connections again, after so long a start.
    case resumed(milliseconds: UInt64)
    /// A failover has begun.
    case failoverBegan(FailoverReport.Cause, from: InstanceIdentifier)
    /// An instance that is to be replaced has no transaction under way any more, or there was no more time for them:
    /// those that are left are cut.
    case instanceDrained(InstanceIdentifier, isEmpty: Bool)
    /// A failover is over.
    case failoverCompleted(FailoverReport)
    /// A failover could not be completed; it is tried further.
    case failoverStalled(reason: String)
    /// Instances, or a change of the cluster, wait for something that takes its time; for people.
    case waiting(String, for: String)
    /// An instance that runs has again what it was waiting for, such as room for its tables; for people.
    case waitEnded(InstanceIdentifier, for: String)
    /// Somebody outside of this cluster has opened its volume: it takes no writes until it is started again.
    case volumeTaken
    /// A storage node was started or stopped.
    case storageNode(String, isRunning: Bool)
    /// A storage node was not opened when the cluster was started; the volume goes on with the others.
    case storageNodeNotOpened(String, reason: String)
    /// Something happened to what the storage nodes keep on their disks.
    case storage(StorageFleetEvent)
    /// The volume tells something: repair, growth, trouble of a node.
    case volume(VolumeEvent)
    /// The backup tells something.
    case backup(BackupEvent)
    /// Something has changed among the hosts of a cluster that has several; for people.
    case hosts(String, LogLevel)
  }
  /// When, in nanoseconds since 1970.
  public let time: UInt64
  /// What happened.
  public let kind: Kind
  /// What was measured of an instance whose scaler has changed its size; nil for other events.
  public let load: InstanceLoad?

  package init(_ kind: Kind, load: InstanceLoad? = nil) {
    self.load = load
    time = SystemClock.wallClock
    self.kind = kind
  }
  /// How much it matters.
  public var level: LogLevel {
    switch kind {
    case .instanceFailed, .instanceRestartFailed, .failoverBegan, .storageNodeNotOpened, .readerNotAdded: .warning
    case .failoverStalled, .volumeTaken: .error
    case .hosts(_, let level): level
    case .storageNode(_, let isRunning): isRunning ? .info : .warning
    case .storage(let event):
      switch event {
      case .nodeLost(_, _, let state): state == .isDown ? .warning : .error
      case .nodeFound: .info
      case .damage, .fileRestored: .warning
      case .fileLost: .error
      }
    case .backup(let event):
      switch event {
      case .trouble, .gap, .startedOver, .newHistory: .warning
      case .troubleEnded, .copied, .backtracked: .info
      }
    case .volume(let event):
      switch event {
      case .nodeTrouble, .growthStalled, .repairRefused, .readPointsExpired: .warning
      case .repair(let action):
        switch action.plan {
        case .replace, .loseZone: .warning
        case .returnZone, .commit, .revert: .info
        }
      default: .info
      }
    default: .info
    }
  }
  /// One line for people.
  public var description: String {
    switch kind {
    case .clusterStarted: "the cluster takes connections"
    case .clusterStopped: "the cluster has ended"
    case .instanceStarted(let instance, let role): "\(instance) takes connections as \(role)"
    case .instanceAdded(let instance, let bytes): "\(instance) was added; \(bytes) bytes were read from storage"
    case .instanceRemovalBegan(let instance): "\(instance) is being removed"
    case .instanceRemoved(let instance): "\(instance) was removed"
    case .instanceFailed(let instance, let role, let reason): "\(role) \(instance) has failed: \(reason)"
    case .instanceRestartFailed(let instance, let reason): "\(instance) could not be started again: \(reason)"
    case .readerFollows(let instance): "\(instance) follows the new writer"
    case .capacityChanged(let instance, let capacity):
      "\(instance) has \(capacity)" + (load.map { reason($0, for: capacity) } ?? "")
    case .readersScaled(let from, let to): "readers are scaled from \(from) to \(to)"
    case .readerNotAdded(let reason): "no reader was added: \(reason)"
    case .paused: "the cluster is paused; the next client wakes it"
    case .resumed(let milliseconds): "the cluster is awake after \(milliseconds) ms"
    case .failoverBegan(let cause, let from): "failover from \(from) begins: \(cause.rawValue)"
    case .instanceDrained(let instance, let isEmpty):
      "\(instance) \(isEmpty ? "has no transaction under way any more" : "still has transactions under way: they are cut")"
    case .failoverCompleted(let report): report.timeline
    case .failoverStalled(let reason): "failover cannot be completed yet: \(reason)"
    case .waiting(let who, let reason): "\(who): waiting for \(reason)"
    case .waitEnded(let instance, let want): "\(instance) has \(want) again"
    case .volumeTaken: "somebody else has opened the volume; start the cluster again to take it back"
    case .storageNode(let node, let isRunning): "storage node \(node) \(isRunning ? "runs" : "is down")"
    case .storageNodeNotOpened(let node, let reason):
      "storage node \(node) could not be opened, and a spare takes its place where there is one: \(reason)"
    case .storage(let event): "\(event)"
    case .volume(let event): "\(event)"
    case .backup(let event): "\(event)"
    case .hosts(let text, _): text
    }
  }
  private func reason(_ load: InstanceLoad, for capacity: InstanceCapacity) -> String {
    ": \(plain(capacity.acu)) ACU after \(plain(load.capacity.acu)), for \(fixed(load.processorsUsed, 2)) processors, "
      + "\(load.memoryUsed) of memory, a working set of \(load.workingSet) and \(load.connections) connections"
  }
}

extension History<ClusterEvent> {
  func add(_ kind: ClusterEvent.Kind) { add(ClusterEvent(kind)) }
}
