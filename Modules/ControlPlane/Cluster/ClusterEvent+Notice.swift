import BorealisBackup
import BorealisCapacityScaler
import BorealisClusterModel
import BorealisCost
import BorealisReplicationPolicy
import BorealisStorageFleet
import BorealisSystem
import BorealisVolume

extension ClusterEvent.Kind {
  /// Returns the type, the message, the level and the fields that these values stand for.
  func notice(_ load: InstanceLoad?) -> EventNotice {
    switch self {
    case .clusterStarted: EventNotice(.clusterStarted, "the cluster is accepting connections")
    case .clusterStopped: EventNotice(.clusterStopped, "the cluster has stopped")
    case .instanceStarted(let instance, let role):
      EventNotice(.instanceStarted, "\(instance) is accepting connections as \(role)", fields: [.role: "\(role)"])
        .about(instance)
    case .instanceAdded(let instance, let bytes):
      EventNotice(
        .instanceAdded, "\(instance) was added; \(bytes) bytes were read from storage",
        fields: [.bytesCopied: "\(bytes)"]
      ).about(instance)
    case .instanceRemovalBegan(let instance):
      EventNotice(.instanceRemovalBegan, "\(instance) is being removed").about(instance)
    case .instanceRemoved(let instance): EventNotice(.instanceRemoved, "\(instance) was removed").about(instance)
    case .instanceFailed(let instance, let role, let reason):
      EventNotice(
        .instanceFailed, "\(role) \(instance) has failed: \(reason)", fields: [.role: "\(role)", .reason: reason]
      ).about(instance)
    case .instanceRestartFailed(let instance, let reason):
      EventNotice(.instanceRestartFailed, "\(instance) could not be restarted: \(reason)", fields: [.reason: reason])
        .about(instance)
    case .readerFollows(let instance): EventNotice(.readerFollows, "\(instance) follows the new writer").about(instance)
    case .capacityChanged(let instance, let capacity):
      EventNotice(
        .capacityChanged, "\(instance) has \(capacity)" + (load?.reason(for: capacity) ?? ""),
        fields: [.memory: "\(capacity.memory)", .processors: "\(capacity.processors)"]
      ).about(instance)
    case .readersScaled(let from, let to):
      EventNotice(
        .readersScaled, "the number of readers was scaled from \(from) to \(to)",
        fields: [.from: "\(from)", .to: "\(to)"])
    case .readerNotAdded(let reason):
      EventNotice(.readerNotAdded, "no reader was added: \(reason)", fields: [.reason: reason])
    case .paused: EventNotice(.paused, "the cluster is paused; the next connection resumes it")
    case .resumed(let milliseconds):
      EventNotice(.resumed, "the cluster resumed in \(milliseconds) ms", fields: [.milliseconds: "\(milliseconds)"])
    case .failoverBegan(let cause, let from):
      EventNotice(
        .failoverBegan, "failover from \(from) has started: \(cause.rawValue)", fields: [.cause: cause.rawValue]
      ).about(from)
    case .instanceDrained(let instance, let isEmpty):
      EventNotice(
        .instanceDrained,
        "\(instance) \(isEmpty ? "has finished its transactions" : "still has open transactions, which are aborted")",
        fields: [.isEmpty: "\(isEmpty)"]
      ).about(instance)
    case .failoverCompleted(let report):
      EventNotice(
        .failoverCompleted, report.timeline,
        fields: [
          .instance: "\(report.newWriter)", .oldWriter: "\(report.oldWriter)", .cause: report.cause.rawValue,
          .oldEpoch: "\(report.oldEpoch)", .epoch: "\(report.newEpoch)", .milliseconds: "\(report.milliseconds)",
        ])
    case .failoverStalled(let reason):
      EventNotice(.failoverStalled, "failover cannot be completed yet: \(reason)", fields: [.reason: reason])
    case .waiting(let who, let reason):
      EventNotice(.waiting, "\(who): waiting for \(reason)", fields: [.who: who, .reason: reason])
    case .waitEnded(let instance, let reason):
      EventNotice(.waitEnded, "\(instance) is no longer waiting for \(reason)", fields: [.reason: reason]).about(
        instance)
    case .volumeTaken:
      EventNotice(.volumeTaken, "another writer has opened the volume; restart the cluster to take it back")
    case .storageNode(let node, let isRunning):
      EventNotice(
        .storageNode, "storage node \(node) \(isRunning ? "runs" : "is down")", level: isRunning ? .info : .warning,
        fields: [.node: node, .isRunning: "\(isRunning)"])
    case .storageNodeNotOpened(let node, let reason):
      EventNotice(
        .storageNodeNotOpened,
        "storage node \(node) could not be opened; a spare replaces it if one is available: \(reason)",
        fields: [.node: node, .reason: reason])
    case .storage(let event): EventNotice(.storage, "\(event)", level: event.level, fields: [.detail: "\(event)"])
    case .volume(let event): EventNotice(.volume, "\(event)", level: event.level, fields: [.detail: "\(event)"])
    case .backup(let event): EventNotice(.backup, "\(event)", level: event.level, fields: [.detail: "\(event)"])
    case .hosts(let text, let level): EventNotice(.hosts, text, level: level, fields: [.detail: text])
    case .other: preconditionFailure("an event without typed values is posted with its `EventType`")
    }
  }
}

extension InstanceLoad {
  fileprivate func reason(for new: InstanceCapacity) -> String {
    ": \(plain(new.acu)) ACU after \(plain(capacity.acu)), for \(fixed(processorsUsed, 2)) CPUs, "
      + "\(memoryUsed) of memory, a working set of \(workingSet) and \(connections) connections"
  }
}

extension StorageFleetEvent {
  fileprivate var level: LogLevel {
    switch self {
    case .nodeLost(_, _, let state): state == .isDown ? .warning : .error
    case .nodeFound: .info
    case .damage, .fileRestored: .warning
    case .fileLost: .error
    }
  }
}

extension BackupEvent {
  fileprivate var level: LogLevel {
    switch self {
    case .trouble, .gap, .startedOver, .newHistory: .warning
    case .troubleEnded, .copied, .backtracked: .info
    }
  }
}

extension VolumeEvent {
  fileprivate var level: LogLevel {
    switch self {
    case .nodeTrouble, .growthStalled, .repairRefused, .readPointsExpired: .warning
    case .repair(let action):
      switch action.plan {
      case .replace, .loseZone: .warning
      case .returnZone, .commit, .revert: .info
      }
    default: .info
    }
  }
}
