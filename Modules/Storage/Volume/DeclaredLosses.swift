import BorealisCore

/// Decides which storage nodes must never be used again.
///
/// A declaration is recorded in the volume's metadata and on the surviving nodes. Any of these records can be missing,
/// or restored from an older copy, but none is ever withdrawn. One record of a declaration is therefore enough.
package enum DeclaredLosses {
  /// Returns the nodes that any reachable record lists as lost, in ascending order.
  ///
  /// - Parameter journals: The list of each node or storage machine whose disk can be read.
  package static func excluded(metadata: [NodeID], journals: [[NodeID]], plantedBug: PlantedBug? = nil) -> [NodeID] {
    var nodes: [NodeID] = []
    for record in journals + (plantedBug == .declarationOnlyOnSurvivors ? [] : [metadata]) {
      for node in record where !nodes.contains(node) { nodes.append(node) }
    }
    return nodes.sorted()
  }
}

/// The reason why a recovery cannot continue without the nodes that were declared lost.
package enum RebuildRefusal: Sendable, Equatable {
  /// These nodes neither respond nor were declared lost.
  case undeclared([NodeID])
  /// No remaining node has the configuration of some group.
  case unknownGroups
  /// A write quorum of the group is lost, so the remaining members may lack acknowledged commits.
  case noReadQuorum(group: Int)
  /// The remaining logs cannot complete any remaining full copy of the group.
  case noFullCopy(group: Int)
  /// The group has every commit, but a write quorum needs another node in one of these zones.
  case needsNodes(group: Int, zones: [ZoneID])
}

extension VolumeError {
  /// Returns the error for the declaration of a node that responds.
  package static func stillRunning(_ node: NodeID) -> VolumeError {
    VolumeError(
      .invalidArgument, operation: "open", detail: "\(node) cannot be declared lost, because it is still running",
      advice: "name only the storage nodes whose data is permanently lost")
  }
}
