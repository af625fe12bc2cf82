import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisService
import Foundation

/// Tells the user which replication with outside servers a rewind of the database will end.
enum ReplicationNotice {
  /// The notice for a cluster whose writer cannot be asked.
  static let general: String = """
    This ends any replication with outside servers, such as slots and subscriptions. The event \
    externalReplicationEnded will name it.
    """
  /// How long to wait for a writer's first report.
  private static let timeoutSeconds: Int = 15

  /// Returns the lines to print for a running cluster, which are none if it has no such replication; blocks.
  static func lines(for status: ClusterStatus, in directory: String) -> [String] {
    guard (try? EngineKind.named(status.engine))?.isServer == true else { return [] }
    guard let replication = try? currentReplication(status, in: directory) else { return [general] }
    guard !replication.isEmpty else { return [] }
    return ["This ends the following replication with outside servers, which you must then set up again:"]
      + replication.map { "  - \(printable($0.title))" }
  }

  /// Returns the writer's report, or nil if it has none.
  ///
  /// A paused cluster is resumed, as the rewind would do anyway.
  private static func currentReplication(_ first: ClusterStatus, in directory: String) throws -> [ExternalReplication]?
  {
    let client: ControlClient = try ControlClient(directory: directory)
    if first.isPaused == true { try client.ask(ControlRequest("connect", ["endpoint": "cluster"]), within: 120) }
    let deadline: ContinuousClock.Instant = .now + .seconds(timeoutSeconds)
    var status: ClusterStatus = first
    while true {
      if let found = status.instances.lazy.compactMap(\.externalReplication).first { return found }
      guard .now < deadline else { return nil }
      Thread.sleep(forTimeInterval: 0.1)
      try client.ask(ControlRequest(.status), within: timeoutSeconds) { if case .status(let now) = $0 { status = now } }
    }
  }
}
