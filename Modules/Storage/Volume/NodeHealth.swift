import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// The failure detector for storage nodes, which provides the input of `RepairPlanner`.
///
/// It performs no I/O. Its owner, the writer, reports each received message, calls `tick` regularly and supplies the
/// time.
///
/// - A node that has never responded has an uptime of zero, and its timeout runs from the creation of the tracker.
/// - Time during which the owner was paused, as shown by missing ticks, does not count toward any node's timeout.
struct NodeHealthTracker: Sendable, Equatable {
  private struct Node: Sendable, Equatable {
    var placement: NodePlacement
    var lastMessageAt: Instant
    /// The start of the node's current uptime, or nil before its first message.
    var upSince: Instant?
  }

  /// The nodes, sorted by ID.
  private var nodes: [Node]
  private let downAfter: UInt64
  private(set) var lastTick: Instant

  init(_ topology: [NodePlacement], downAfter: UInt64, now: Instant) {
    nodes = topology.sorted { $0.node < $1.node }.map { Node(placement: $0, lastMessageAt: now, upSince: nil) }
    self.downAfter = downAfter
    lastTick = now
  }

  /// Records a message from a node; a message of any kind shows that the node is up.
  mutating func noteMessage(_ node: NodeID, now: Instant) {
    guard let i = index(of: node), now >= nodes[i].lastMessageAt else { return }
    if nodes[i].upSince == nil || now.nanoseconds(since: nodes[i].lastMessageAt) >= downAfter { nodes[i].upSince = now }
    nodes[i].lastMessageAt = now
  }

  /// Extends all timeouts after a long gap between ticks, during which the owner could not receive messages either.
  mutating func tick(now: Instant) {
    guard now > lastTick else { return }
    let gap = now.nanoseconds(since: lastTick)
    lastTick = now
    guard gap >= downAfter / 4 else { return }
    for i in nodes.indices {
      nodes[i].lastMessageAt = min(now, nodes[i].lastMessageAt.advanced(byNanoseconds: gap))
    }
  }

  /// Whether the node's last message, or else the creation of the tracker, was less than `downAfter` ago.
  func isUp(_ node: NodeID, now: Instant) -> Bool {
    guard let i = index(of: node) else { return false }
    return now.nanoseconds(since: nodes[i].lastMessageAt) < downAfter
  }

  /// Whether any message has been received from the node.
  func hasResponded(_ node: NodeID) -> Bool { index(of: node).map { nodes[$0].upSince != nil } ?? false }

  /// Returns the state of every node for the planner, sorted by ID.
  func health(now: Instant) -> [RepairPlanner.NodeHealth] {
    nodes.map {
      RepairPlanner.NodeHealth(
        node: $0.placement.node, zone: $0.placement.zone, lastMessageAt: $0.lastMessageAt, upSince: $0.upSince ?? now)
    }
  }

  var count: Int { nodes.count }

  /// Returns the node at an index in the order of IDs.
  func node(at index: Int) -> NodeID { nodes[index].placement.node }

  func index(of node: NodeID) -> Int? {
    var (low, high) = (0, nodes.count)
    while low < high {
      let middle = (low + high) / 2
      if nodes[middle].placement.node < node { low = middle + 1 } else { high = middle }
    }
    return low < nodes.count && nodes[low].placement.node == node ? low : nil
  }
}
