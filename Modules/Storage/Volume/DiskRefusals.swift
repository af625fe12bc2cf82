import BorealisCore
import BorealisWire

/// The storage nodes that have rejected requests of a volume's recovery or creation because their disks are full or
/// have failed.
package struct DiskRefusals: Sendable {
  private var nodes: [(node: NodeID, reason: RejectReason)] = []

  /// Records a rejection, unless its reason is unrelated to the node's disk.
  mutating func note(_ reason: RejectReason, of node: NodeID) {
    guard reason == .diskFull || reason == .diskFailed else { return }
    clear(node)
    nodes.append((node, reason))
  }
  /// Removes a node's entry, which callers do when the node has completed a durable write.
  mutating func clear(_ node: NodeID) {
    if !nodes.isEmpty { nodes.removeAll { $0.node == node } }
  }

  package var isEmpty: Bool { nodes.isEmpty }
  /// Whether there are rejections and all of them are due to full disks.
  package var areFull: Bool { !nodes.isEmpty && nodes.allSatisfy { $0.reason == .diskFull } }
  /// A message that lists the affected disks and their problems.
  package var description: String {
    func names(_ reason: RejectReason) -> String {
      nodes.filter { $0.reason == reason }.map(\.node).sorted().map(\.description).joined(separator: ", ")
    }
    let (full, failed) = (names(.diskFull), names(.diskFailed))
    return [
      full.isEmpty ? "" : "no space left on the disk of \(full)",
      failed.isEmpty ? "" : "writes to the disk of \(failed) are failing",
    ].filter { !$0.isEmpty }.joined(separator: ", and ")
  }
  /// The recommended action for the operator.
  package var advice: String {
    areFull ? "free up disk space and try again; no data was lost" : "check the storage devices and try again"
  }
}
