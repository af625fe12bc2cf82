import BorealisCore
import BorealisWire

/// The nodes that an opening waits for and that have said why: their disks take nothing.
package struct DiskRefusals: Sendable {
  private var nodes: [(node: NodeID, reason: RejectReason)] = []

  /// A node has refused something; other reasons than those of its disk are left out.
  mutating func note(_ reason: RejectReason, of node: NodeID) {
    guard reason == .diskFull || reason == .diskFailed else { return }
    heard(node)
    nodes.append((node, reason))
  }
  /// A node has made something durable.
  mutating func heard(_ node: NodeID) {
    if !nodes.isEmpty { nodes.removeAll { $0.node == node } }
  }

  /// Whether there is one.
  package var isEmpty: Bool { nodes.isEmpty }
  /// Whether it is for want of room alone.
  package var areFull: Bool { !nodes.isEmpty && nodes.allSatisfy { $0.reason == .diskFull } }
  /// Which disks, and what is wrong with them.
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
  /// What to do about it.
  package var advice: String {
    areFull ? "free up disk space and try again; no data was lost" : "check the storage devices and try again"
  }
}
