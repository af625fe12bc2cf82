public import BorealisCore
public import BorealisStorageBackend
import BorealisWire

/// What tells a node's disk from any other that might stand under its number.
///
/// A node that comes back without what it held would answer for records that it has forgotten. So the nodes of a volume
/// remember each other's disks, in their journals: whoever holds a configuration also knows the disks of its members.
public struct NodeDisk: Hashable, Sendable {
  /// The node.
  public var node: NodeID
  /// The number drawn when the disk was formatted; 0 for those from before such numbers.
  public var incarnation: UInt64
  /// Makes one.
  public init(node: NodeID, incarnation: UInt64) {
    self.node = node
    self.incarnation = incarnation
  }

  /// The number of what stands on `backend`; nil where that is empty, and opening a node would format it.
  public static func incarnation(on backend: any StorageBackend) throws(StorageBackendError) -> UInt64? {
    let headers = try NodeJournal.headers(backend)
    if let found = headers.a ?? headers.b { return found.incarnation }
    // Without a journal that is damage, which opening the node tells.
    for file in [StorageFile.log, .pages] where try backend.size(of: file).value > 0 { return 0 }
    return nil
  }
  /// Returns whether `backend` has a journal that can be read.
  package static func hasJournal(on backend: any StorageBackend) throws(StorageBackendError) -> Bool {
    let headers = try NodeJournal.headers(backend)
    return headers.a != nil || headers.b != nil
  }
}

extension StorageNode {
  /// This node's own disk.
  public var disk: NodeDisk { NodeDisk(node: id, incarnation: store.journal.incarnation) }

  /// The disks of the volume's nodes as this one remembers them.
  public var knownDisks: [NodeDisk] { store.state.disks }

  /// Nodes that some configuration held here names.
  public var knownMembers: [NodeID] {
    var nodes: [NodeID] = []
    for segment in segments {
      for member in segment.configuration.members where !nodes.contains(member.node) { nodes.append(member.node) }
    }
    return nodes
  }

  /// Remembers the disks of the volume's nodes; every later promise and answer waits until that is durable.
  public mutating func remember(_ disks: [NodeDisk]) {
    if disks != store.state.disks { journal(.disks(disks)) }
  }
}
