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
  /// The event reaches `events`, `recentEvents`, `borealis events` and `log(to:)`. Its `kind` is `.other`. This method
  /// does not block. In a multi-host deployment, the event is visible on this host only.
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
  /// Adds an event of a type that Borealis defines; `level` is needed only if the type has several levels.
  package nonisolated func post(
    _ type: EventType, _ message: String, level: LogLevel? = nil, fields: [EventField: String] = [:]
  ) {
    log.add(EventNotice(type, message, level: level, fields: fields))
  }
  /// Adds an event that has typed values.
  package nonisolated func post(_ kind: ClusterEvent.Kind) { log.add(kind) }
}
