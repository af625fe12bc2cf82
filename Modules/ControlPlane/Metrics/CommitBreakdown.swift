import BorealisVolume

/// The mean latency of a writer's commits in milliseconds, divided among the layers that they pass through.
///
/// From top to bottom, the layers are the engine, the mount, the network and a storage node's disk. The measured time
/// of each layer includes the time of the layers below it, which is subtracted to get the layer's own share.
package struct CommitBreakdown: Equatable, Sendable, Encodable {
  /// The mean latencies of one storage node.
  package struct Node: Equatable, Sendable, Encodable {
    package let name: String
    /// The time from sending a write until the node's acknowledgement arrives.
    package let acknowledgement: Double
    /// The duration of one flush of the node's log; nil if the node does not report it.
    package let disk: Double?
    /// Whether the node takes at least three times as long as the median node, and at least one millisecond longer.
    package let isSlow: Bool
  }
  /// The keys under which the measured times are stored, and passed to the initializer.
  package enum Name {
    package static let (commit, mount, quorum) = ("commit", "mount", "quorum")
    /// The time per commit that the engine spends writing its log to the mount, before it calls `fsync`.
    package static let logWrite = "log-write"
    package static func acknowledgement(of node: String) -> String { "ack/" + node }
    package static func disk(of node: String) -> String { "disk/" + node }
  }

  /// The time in the engine, including any wait for an earlier commit's log flush before its own flush can begin.
  package let engine: Double
  /// The time in the mount's writes and `fsync`, excluding the wait for the write quorum; nil without a mount.
  package let mount: Double?
  /// The transport to the node that completes the quorum, and the queue in front of that node's disk.
  package let network: Double
  /// The flush on the node that completes the quorum, which is taken to be the node whose acknowledgement time is
  /// closest to the quorum's.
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
