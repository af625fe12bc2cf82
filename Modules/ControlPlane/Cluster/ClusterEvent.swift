import BorealisBackup
public import BorealisCapacityScaler
public import BorealisClusterModel
import BorealisStorageFleet
import BorealisSystem
public import BorealisVolume

/// An event in a cluster, such as a failover or the loss of a storage node.
///
/// Every event has a `name`, a `level` and `fields`, which the manual's reference lists. Some events also carry typed
/// values in `kind`.
public struct ClusterEvent: Sendable, CustomStringConvertible {
  /// The typed values of an event.
  ///
  /// A later release can add cases, so include a `default` case when you switch over it.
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
    /// Something has changed among the hosts or Regions of the cluster.
    case hosts(String, LogLevel)
    /// An event without typed values, such as one from `Cluster.post`; its `name` identifies it.
    case other
  }
  /// The time of the event, in nanoseconds since 1970-01-01 UTC.
  public let time: UInt64
  /// The typed values of the event.
  public let kind: Kind
  /// The measured load that caused a scaler to resize an instance, or nil for other events.
  public let load: InstanceLoad?
  /// The type of the event: a name from the manual's reference, or the name that was passed to `Cluster.post`.
  public let name: Name
  /// The values of the event as text, under keys such as `instance`, `reason` and `epoch`.
  ///
  /// A later release can add keys.
  public let fields: [String: String]
  /// The severity of the event.
  public let level: LogLevel
  /// A message for operators, whose wording can change between releases.
  ///
  /// The message is one line, except for the timeline of a completed failover.
  public let description: String
  /// The type that `name` stands for, or nil if Borealis does not define it.
  package var type: EventType? { EventType(rawValue: name.rawValue) }

  package init(_ kind: Kind, load: InstanceLoad? = nil) { self.init(kind.notice(load), kind: kind, load: load) }
  init(_ notice: EventNotice, kind: Kind = .other, load: InstanceLoad? = nil) {
    (time, self.kind, self.load) = (SystemClock.wallClock, kind, load)
    (name, level, description) = (Name(rawValue: notice.type.rawValue), notice.level, notice.message)
    fields = Dictionary(uniqueKeysWithValues: notice.fields.map { ($0.key.rawValue, $0.value) })
  }
  init(_ name: Name, _ message: String, level: LogLevel, fields: [String: String]) {
    (time, kind, load) = (SystemClock.wallClock, .other, nil)
    (self.name, self.level, description, self.fields) = (name, level, message, fields)
  }
}

extension History<ClusterEvent> {
  func add(_ kind: ClusterEvent.Kind) { add(ClusterEvent(kind)) }
  func add(_ notice: EventNotice) { add(ClusterEvent(notice)) }
}
