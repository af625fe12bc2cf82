import BorealisVolume

/// The mean latency of a writer's commits in milliseconds, divided among the layers that they pass through.
///
/// Each layer is timed as a whole, and the layer below it is subtracted.
package struct CommitBreakdown: Equatable, Sendable, Encodable {
  /// The means of one storage node.
  package struct Node: Equatable, Sendable, Encodable {
    package let name: String
    /// From sending a write to the node's acknowledgement.
    package let acknowledgement: Double
    /// One flush of the node's log; nil if the node does not report it.
    package let disk: Double?
    /// Whether the node takes at least three times as long as the median node, and a millisecond more.
    package let isSlow: Bool
  }
  /// The names of the timings in the history.
  package enum Name {
    package static let (commit, mount, quorum) = ("commit", "mount", "quorum")
    /// The commits, and the time in which their log was being written to the mount before the flush.
    package static let logWrite = "log-write"
    package static func acknowledgement(of node: String) -> String { "ack/" + node }
    package static func disk(of node: String) -> String { "disk/" + node }
  }

  /// The engine's own work, and its wait for the flush of an earlier commit.
  package let engine: Double
  /// The writes and the flush in the file system, beyond the quorum; nil for an engine without a mount.
  package let mount: Double?
  /// The transport to the node that completes the quorum, and the queue in front of that node's disk.
  package let network: Double
  /// The flush on the node that completes the quorum.
  package let disk: Double
  /// The nodes by descending latency.
  package let nodes: [Node]

  package var total: Double { engine + (mount ?? 0) + network + disk }

  init?(_ timings: [String: Timing]) {
    guard let quorum = timings[Name.quorum]?.milliseconds else { return nil }
    let prefix = Name.acknowledgement(of: "")
    let times = timings.compactMap { name, timing in
      name.hasPrefix(prefix) ? timing.milliseconds.map { (String(name.dropFirst(prefix.count)), $0) } : nil
    }.sorted { ($0.1, $1.0) > ($1.1, $0.0) }
    let median = times.isEmpty ? 0 : times[times.count / 2].1
    nodes = times.map { name, time in
      Node(
        name: name, acknowledgement: time, disk: timings[Name.disk(of: name)]?.milliseconds,
        isSlow: time >= max(3 * median, median + 1))
    }
    let deciding = nodes.min { abs($0.acknowledgement - quorum) < abs($1.acknowledgement - quorum) }
    disk = min(quorum, deciding?.disk ?? 0)
    network = quorum - disk
    mount = timings[Name.mount]?.milliseconds.map { max(0, $0 - quorum) + (timings[Name.logWrite]?.milliseconds ?? 0) }
    engine = max(0, (timings[Name.commit]?.milliseconds ?? 0) - quorum - (mount ?? 0))
  }
}
