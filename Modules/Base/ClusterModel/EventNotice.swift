/// What a part of Borealis posts to its cluster, which adds the time and publishes it as a `ClusterEvent`.
package struct EventNotice: Equatable, Sendable {
  package let type: EventType
  /// One line that describes the event to an operator.
  package let message: String
  package let level: LogLevel
  package let fields: [EventField: String]

  /// Creates a notice; `level` is needed only for a type that has several levels.
  package init(_ type: EventType, _ message: String, level: LogLevel? = nil, fields: [EventField: String] = [:]) {
    let definition: EventType.Definition = type.definition
    (self.type, self.message, self.level, self.fields) = (type, message, level ?? definition.levels[0], fields)
    assert(definition.levels.contains(self.level), "the definition of \(type) lacks the level \(self.level)")
    assert(fields.keys.allSatisfy(definition.fields.contains), "the definition of \(type) lacks one of \(fields.keys)")
  }

  /// Returns this notice with the field `instance`.
  package func about(_ instance: InstanceIdentifier) -> EventNotice {
    EventNotice(type, message, level: level, fields: fields.merging([.instance: instance.name]) { $1 })
  }
}
