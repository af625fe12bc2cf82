import BorealisBackup
public import BorealisCapacityScaler
public import BorealisClusterModel
import BorealisCost
import BorealisReplicationPolicy
import BorealisStorageFleet
import BorealisSystem
public import BorealisVolume

/// An event in a cluster, such as a failover or the loss of a storage node.
///
/// Every event has a `name` and `fields`. Events that have a case in `Kind` also carry typed values there.
public struct ClusterEvent: Sendable, CustomStringConvertible {
  /// The type of an event, with its values.
  ///
  /// No cases will be added, so that exhaustive switches keep compiling. An event of a newer type uses the general case
  /// `hosts`, and is identified by its `name`.
  public enum Kind: Sendable {
    /// The cluster accepts connections.
    case clusterStarted
    /// The cluster has stopped; this is its last event.
    case clusterStopped
    /// An instance accepts connections.
    case instanceStarted(InstanceIdentifier, InstanceRole)
    /// An instance was added; `bytesCopied` is the number of bytes that it read from storage during its start.
    case instanceAdded(InstanceIdentifier, bytesCopied: UInt64)
    /// An instance that is being removed accepts no new connections; its open transactions can finish.
    case instanceRemovalBegan(InstanceIdentifier)
    /// An instance was removed, or a new instance was discarded because it could not be started.
    case instanceRemoved(InstanceIdentifier)
    /// An instance has failed.
    case instanceFailed(InstanceIdentifier, InstanceRole, reason: String)
    /// An instance could not be restarted; the cluster keeps retrying.
    case instanceRestartFailed(InstanceIdentifier, reason: String)
    /// A reader follows the new writer.
    case readerFollows(InstanceIdentifier)
    /// The capacity of an instance has changed.
    case capacityChanged(InstanceIdentifier, InstanceCapacity)
    /// The reader scaler has changed the number of readers to which endpoints route.
    case readersScaled(from: Int, to: Int)
    /// The reader scaler requested a reader that could not be added.
    case readerNotAdded(reason: String)
    /// All instances were stopped because the cluster was idle.
    case paused
    /// A paused cluster accepts connections again; `milliseconds` is the time that it took to resume.
    case resumed(milliseconds: UInt64)
    /// A failover has begun.
    case failoverBegan(FailoverReport.Cause, from: InstanceIdentifier)
    /// A failover has stopped waiting for the old writer's transactions to finish.
    ///
    /// If `isEmpty` is false, some were still open at the timeout, and are aborted.
    case instanceDrained(InstanceIdentifier, isEmpty: Bool)
    /// A failover has completed.
    case failoverCompleted(FailoverReport)
    /// A failover could not be completed; the cluster keeps retrying.
    case failoverStalled(reason: String)
    /// Instances or an operation are waiting; the texts tell an operator what is waiting, and for what.
    ///
    /// Instances wait for a new writer, or for a resource such as free space. Operations that change the cluster, such
    /// as a failover, run one at a time, and cause this event when they have waited a second for an earlier operation.
    case waiting(String, for: String)
    /// A running instance is no longer waiting for a resource, such as free space.
    case waitEnded(InstanceIdentifier, for: String)
    /// A writer outside this cluster has opened the volume; the cluster rejects writes until it is restarted.
    case volumeTaken
    /// A storage node was started or stopped.
    case storageNode(String, isRunning: Bool)
    /// A storage node could not be opened when the cluster started; the volume continues with the other nodes.
    case storageNodeNotOpened(String, reason: String)
    /// Files or data of the storage nodes were lost, damaged or repaired, or are available again.
    case storage(StorageFleetEvent)
    /// An event of the volume, such as a repair, growth or a problem with a node.
    case volume(VolumeEvent)
    /// An event of the backup.
    case backup(BackupEvent)
    /// A message with a severity: a change among the hosts of the cluster, or an event from `Cluster.post`.
    case hosts(String, LogLevel)
  }
  /// The time of the event, in nanoseconds since 1970-01-01 UTC.
  public let time: UInt64
  /// The type of the event with its typed values.
  public let kind: Kind
  /// The measured load that caused a scaler to resize an instance, or nil for other events.
  public let load: InstanceLoad?
  /// The type of the event: the name of the case of `kind`, or the name that was passed to `Cluster.post`.
  public let name: Name
  /// The values of the event as text, under keys such as `instance`, `reason` and `epoch`.
  ///
  /// A later release can add keys.
  public let fields: [String: String]

  package init(_ kind: Kind, load: InstanceLoad? = nil) {
    (time, self.kind, self.load) = (SystemClock.wallClock, kind, load)
    (name, fields) = (kind.name, kind.fields)
  }
  init(_ name: Name, _ message: String, level: LogLevel, fields: [String: String]) {
    (time, kind, load) = (SystemClock.wallClock, .hosts(message, level), nil)
    (self.name, self.fields) = (name, fields)
  }
  /// The severity of the event.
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
  /// A message for operators, whose wording can change between releases.
  ///
  /// The message is one line, except for the timeline of a completed failover.
  public var description: String {
    switch kind {
    case .clusterStarted: "the cluster is accepting connections"
    case .clusterStopped: "the cluster has stopped"
    case .instanceStarted(let instance, let role): "\(instance) is accepting connections as \(role)"
    case .instanceAdded(let instance, let bytes): "\(instance) was added; \(bytes) bytes were read from storage"
    case .instanceRemovalBegan(let instance): "\(instance) is being removed"
    case .instanceRemoved(let instance): "\(instance) was removed"
    case .instanceFailed(let instance, let role, let reason): "\(role) \(instance) has failed: \(reason)"
    case .instanceRestartFailed(let instance, let reason): "\(instance) could not be restarted: \(reason)"
    case .readerFollows(let instance): "\(instance) follows the new writer"
    case .capacityChanged(let instance, let capacity):
      "\(instance) has \(capacity)" + (load.map { reason($0, for: capacity) } ?? "")
    case .readersScaled(let from, let to): "the number of readers was scaled from \(from) to \(to)"
    case .readerNotAdded(let reason): "no reader was added: \(reason)"
    case .paused: "the cluster is paused; the next connection resumes it"
    case .resumed(let milliseconds): "the cluster resumed in \(milliseconds) ms"
    case .failoverBegan(let cause, let from): "failover from \(from) has started: \(cause.rawValue)"
    case .instanceDrained(let instance, let isEmpty):
      "\(instance) \(isEmpty ? "has finished its transactions" : "still has open transactions, which are aborted")"
    case .failoverCompleted(let report): report.timeline
    case .failoverStalled(let reason): "failover cannot be completed yet: \(reason)"
    case .waiting(let who, let reason): "\(who): waiting for \(reason)"
    case .waitEnded(let instance, let want): "\(instance) is no longer waiting for \(want)"
    case .volumeTaken: "another writer has opened the volume; restart the cluster to take it back"
    case .storageNode(let node, let isRunning): "storage node \(node) \(isRunning ? "runs" : "is down")"
    case .storageNodeNotOpened(let node, let reason):
      "storage node \(node) could not be opened; a spare replaces it if one is available: \(reason)"
    case .storage(let event): "\(event)"
    case .volume(let event): "\(event)"
    case .backup(let event): "\(event)"
    case .hosts(let text, _): text
    }
  }
  private func reason(_ load: InstanceLoad, for capacity: InstanceCapacity) -> String {
    ": \(plain(capacity.acu)) ACU after \(plain(load.capacity.acu)), for \(fixed(load.processorsUsed, 2)) CPUs, "
      + "\(load.memoryUsed) of memory, a working set of \(load.workingSet) and \(load.connections) connections"
  }
}

extension History<ClusterEvent> {
  func add(_ kind: ClusterEvent.Kind) { add(ClusterEvent(kind)) }
}
