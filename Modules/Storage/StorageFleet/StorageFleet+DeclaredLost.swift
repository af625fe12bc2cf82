import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode
import BorealisTransport
import BorealisVolume
import BorealisVolumeHost
import BorealisWire
import Synchronization

// A node that an operator has declared lost never starts again. The other nodes record a disk identity for it that no
// disk has, so the declaration is stored with the data on every backend, and earlier releases obey it too.
extension StorageFleet {
  /// Lets the volume continue without nodes whose data is permanently lost; blocks, and fences the writer.
  ///
  /// The declaration cannot be undone. It is therefore stored only after a recovery has shown that the other nodes have
  /// every acknowledged commit. The call can be repeated after an interruption.
  ///
  /// - Returns: The lowest number of copies that a group has on running nodes.
  package func declareLost(
    _ lost: [NodeID], policy: any ReplicationPolicy, isRegion: Bool = false, timeoutMilliseconds: UInt64 = 30_000
  ) throws(VolumeError) -> Int {
    let access = access
    let known = access.topology.map(\.node)
    // The nodes of a replaced disk have left the topology, but can still be members. Their successors have higher IDs.
    for node in lost where known.allSatisfy({ $0 < node }) {
      throw VolumeError(.notFound, operation: "open", detail: "the volume has no storage node \(node)")
    }
    var options = VolumeOptions()
    options.policy = policy
    func rebuild() throws(VolumeError) -> [GroupConfiguration] {
      try Volume.rebuild(
        on: access, options: options, without: lost + lostNodes, isRegion: isRegion,
        timeoutMilliseconds: timeoutMilliseconds)
    }
    let groups = try rebuild()
    if let remote {
      try remote.exclude(lost.filter { node in known.contains(node) || groups.contains { $0.index(of: node) != nil } })
    } else {
      exclude(lost)
      // A node promises an epoch only when its journal is durable, so this waits until the declaration is stored.
      _ = try rebuild()
    }
    return groups.map { group in
      group.rule.members.filter(group.members) { access.transport.isListening(.node($0.node)) }.count
    }.min() ?? 0
  }

  /// Stops those of the nodes that belong to this process, and prevents them from starting again.
  package func exclude(_ lost: [NodeID]) {
    for node in placements.map(\.node) where lost.contains(node) && !lostNodes.contains(node) {
      knownDisks.withLock { known in
        known = (known.filter { $0.node != node } + [.lost(node)]).sorted { $0.node < $1.node }
      }
      stop(node)
      distributeDisks()
    }
  }

  /// The nodes of this process that have been declared lost.
  var lostNodes: [NodeID] { knownDisks.withLock { $0.filter(\.isLost).map(\.node) } }
}

extension NodeDisk {
  fileprivate static func lost(_ node: NodeID) -> NodeDisk { NodeDisk(node: node, incarnation: .max) }
  /// Whether this identity marks a node that has been declared lost.
  var isLost: Bool { self == .lost(node) }
}

extension StorageBackendError {
  /// Returns the reason why a node that has been declared lost does not start.
  package static func declaredLost(_ node: NodeID) -> StorageBackendError {
    StorageBackendError(
      .cannotOpen, operation: "open", file: nil,
      detail: "storage node \(node) was declared lost, and is never used again", advice: "let a new node replace it")
  }
}
