import Borealis
import BorealisClusterDirectory

/// The operations that `borealis serve` sends to the clusters that it manages; all of them are idempotent.
package enum ManagedOperation {
  static let masterUserName: String = "managed-master-user"
  static let (rebootName, eventsName) = ("managed-reboot", "managed-events")

  /// Changes settings, whose values are given as in `ClusterFile.values`, with `null` for a default.
  package static func set(_ values: [String: String]) -> ManagementOperation {
    ManagementOperation(SettingsService.operationName, arguments: values)
  }
  /// Creates the master user and its database if they are missing, and sets the password unless it is nil.
  package static func masterUser(name: String, password: String?, database: String?) -> ManagementOperation {
    var arguments = ["name": name]
    (arguments["password"], arguments["database"]) = (password, database)
    return ManagementOperation(masterUserName, arguments: arguments)
  }
  /// Makes the cluster reread the instance identifiers and DNS names that the API service has written to
  /// `network.json`.
  package static let names = ManagementOperation("managed-names")
  /// Returns the `address` of the writer's server, and the `password` of the role that Borealis itself uses.
  static let login: ManagementOperation = ManagementOperation("managed-login", runsOnWriterHost: true)
  /// Restarts the server of an instance in its current role, and returns when it is available again.
  package static func reboot(instance: String) -> ManagementOperation {
    ManagementOperation(rebootName, arguments: ["instance": instance])
  }
  /// Requests the recent events after a time in nanoseconds since 1970, without resuming a paused cluster.
  package static func events(after time: UInt64) -> ManagementOperation {
    ManagementOperation(eventsName, arguments: ["after": "\(time)"])
  }
}

/// The result of `ManagedOperation.events(after:)`.
package struct ManagedEvents: Sendable {
  /// An event of the cluster.
  package struct Entry: Codable, Hashable, Sendable {
    /// The time in nanoseconds since 1970.
    package let time: UInt64
    package let level: String
    /// The event's name, such as `failoverCompleted`.
    package let name: String
    package let text: String
    /// The type that `name` stands for, or nil for a backtrack and for the name of a plugin or of a later release.
    package var type: EventType? { EventType(rawValue: name) }
    /// Whether the event reports the end of a backtrack, which has a name of its own in this list.
    package var isBacktrack: Bool { name == Self.backtracked }
    fileprivate static let backtracked: String = "backtracked"
  }
  private struct Document: Codable {
    var format = 1
    let entries: [Entry]
  }
  /// The events, oldest first.
  package var entries: [Entry]

  /// Reads the results of the operation.
  package init(_ results: [String: String]) throws {
    let document: Document = try StoredJSON.decode(
      results["events"] ?? "", at: "the cluster's list of events", advice: "restart the cluster")
    entries = document.entries
  }
  init(of cluster: Cluster, after time: UInt64) {
    entries = cluster.recentEvents.filter { $0.time > time }.map { event in
      let name = if case .backup(.backtracked) = event.kind { Entry.backtracked } else { event.name.rawValue }
      return Entry(time: event.time, level: event.level.rawValue, name: name, text: event.description)
    }
  }
  var results: [String: String] { ["events": StoredJSON.encode(Document(entries: entries))] }
}
