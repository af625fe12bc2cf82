import BorealisCapacityScaler
public import BorealisClusterModel

extension ClusterEvent {
  /// The name of a type of event, such as `failoverCompleted`.
  ///
  /// The set of names is open: a later release, a plugin or an application can add one. A name is in lower camel case
  /// and does not change once a release has used it.
  public struct Name: RawRepresentable, Hashable, Sendable, ExpressibleByStringLiteral, CustomStringConvertible {
    /// The name as it appears in the `event` metadata of a log entry.
    public let rawValue: String
    /// Creates a name from its text.
    public init(rawValue: String) { self.rawValue = rawValue }
    /// Creates a name from a string literal.
    public init(stringLiteral value: String) { rawValue = value }
    /// The text of the name.
    public var description: String { rawValue }
  }
}

extension Cluster {
  /// Adds an event to the events of this cluster.
  ///
  /// The event reaches `events`, `recentEvents`, `borealis events` and `log(to:)`. Its `kind` is
  /// `.hosts(message, level)`. Despite its name, that case carries any message, so a program that does not know the
  /// event's name can still display the event. This method does not block. In a multi-host deployment, the event is
  /// visible on this host only.
  ///
  /// - Parameters:
  ///   - name: The type of the event, by which subscribers recognize it.
  ///   - message: One line that describes the event to an operator.
  ///   - level: The severity.
  ///   - fields: Values for programs. Log entries reserve the keys `cluster`, `event` and `time`.
  public nonisolated func post(
    _ name: ClusterEvent.Name, _ message: String, level: LogLevel = .info, fields: [String: String] = [:]
  ) {
    log.add(ClusterEvent(name, message, level: level, fields: fields))
  }
}

extension ClusterEvent.Kind {
  var name: ClusterEvent.Name {
    switch self {
    case .clusterStarted: "clusterStarted"
    case .clusterStopped: "clusterStopped"
    case .instanceStarted: "instanceStarted"
    case .instanceAdded: "instanceAdded"
    case .instanceRemovalBegan: "instanceRemovalBegan"
    case .instanceRemoved: "instanceRemoved"
    case .instanceFailed: "instanceFailed"
    case .instanceRestartFailed: "instanceRestartFailed"
    case .readerFollows: "readerFollows"
    case .capacityChanged: "capacityChanged"
    case .readersScaled: "readersScaled"
    case .readerNotAdded: "readerNotAdded"
    case .paused: "paused"
    case .resumed: "resumed"
    case .failoverBegan: "failoverBegan"
    case .instanceDrained: "instanceDrained"
    case .failoverCompleted: "failoverCompleted"
    case .failoverStalled: "failoverStalled"
    case .waiting: "waiting"
    case .waitEnded: "waitEnded"
    case .volumeTaken: "volumeTaken"
    case .storageNode: "storageNode"
    case .storageNodeNotOpened: "storageNodeNotOpened"
    case .storage: "storage"
    case .volume: "volume"
    case .backup: "backup"
    case .hosts: "hosts"
    }
  }
  var fields: [String: String] {
    switch self {
    case .clusterStarted, .clusterStopped, .volumeTaken, .paused: [:]
    case .instanceStarted(let instance, let role): ["instance": "\(instance)", "role": "\(role)"]
    case .instanceAdded(let instance, let bytes): ["instance": "\(instance)", "bytesCopied": "\(bytes)"]
    case .instanceRemovalBegan(let instance), .instanceRemoved(let instance), .readerFollows(let instance):
      ["instance": "\(instance)"]
    case .instanceFailed(let instance, let role, let reason):
      ["instance": "\(instance)", "role": "\(role)", "reason": "\(reason)"]
    case .instanceRestartFailed(let instance, let reason): ["instance": "\(instance)", "reason": "\(reason)"]
    case .capacityChanged(let instance, let capacity):
      ["instance": "\(instance)", "memory": "\(capacity.memory)", "processors": "\(capacity.processors)"]
    case .failoverBegan(let cause, let from): ["instance": "\(from)", "cause": "\(cause.rawValue)"]
    case .instanceDrained(let instance, let isEmpty): ["instance": "\(instance)", "isEmpty": "\(isEmpty)"]
    case .failoverCompleted(let report):
      [
        "instance": "\(report.newWriter)", "oldWriter": "\(report.oldWriter)", "cause": "\(report.cause.rawValue)",
        "oldEpoch": "\(report.oldEpoch)", "epoch": "\(report.newEpoch)", "milliseconds": "\(report.milliseconds)",
      ]
    case .readersScaled(let from, let to): ["from": "\(from)", "to": "\(to)"]
    case .resumed(let milliseconds): ["milliseconds": "\(milliseconds)"]
    case .failoverStalled(let reason), .readerNotAdded(let reason): ["reason": "\(reason)"]
    case .waiting(let who, let reason): ["who": "\(who)", "reason": "\(reason)"]
    case .waitEnded(let instance, let reason): ["instance": "\(instance)", "reason": "\(reason)"]
    case .storageNode(let node, let isRunning): ["node": "\(node)", "isRunning": "\(isRunning)"]
    case .storageNodeNotOpened(let node, let reason): ["node": "\(node)", "reason": "\(reason)"]
    case .storage(let event): ["detail": "\(event)"]
    case .volume(let event): ["detail": "\(event)"]
    case .backup(let event): ["detail": "\(event)"]
    case .hosts(let text, _): ["detail": "\(text)"]
    }
  }
}
