import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// The identity of a node's disk, which distinguishes it from any other disk used under the same node ID.
///
/// A node that restarted without its data must not count toward quorums for records that it has lost. The nodes of a
/// volume therefore record each other's disk identities in their journals. The stored identities reveal a node that
/// returns with a different disk.
package struct NodeDisk: Hashable, Sendable {
  /// The node that owns the disk.
  package var node: NodeID
  /// The random number chosen when the disk was formatted, or 0 if the disk predates these numbers.
  package var incarnation: UInt64
  /// Creates a disk identity.
  package init(node: NodeID, incarnation: UInt64) {
    self.node = node
    self.incarnation = incarnation
  }

  /// Returns the incarnation stored on `backend`, or nil if the backend is empty and opening a node would format it.
  package static func incarnation(on backend: any StorageBackend) throws(StorageBackendError) -> UInt64? {
    let headers = try NodeJournal.headers(backend)
    if let found = headers.a ?? headers.b { return found.incarnation }
    // Data without a journal is corruption, which is reported when the node opens, so it must not count as empty.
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
  package var disk: NodeDisk { NodeDisk(node: id, incarnation: store.journal.incarnation) }

  /// The disk identities of the volume's nodes, as recorded in this node's journal.
  package var knownDisks: [NodeDisk] { store.state.disks }

  /// The members of all groups of which this node holds a segment.
  @usableFromInline package var knownMembers: [NodeID] {
    var nodes: [NodeID] = []
    for segment in state.segments {
      for member in segment.configuration.members where !nodes.contains(member.node) { nodes.append(member.node) }
    }
    return nodes
  }

  /// Records the disk identities of the volume's nodes in the journal.
  ///
  /// Later replies that wait for the journal, such as the promise of a volume epoch, also wait for this entry.
  package mutating func remember(_ disks: [NodeDisk]) {
    if disks != store.state.disks { state.journal(.disks(disks), &store) }
  }
}
