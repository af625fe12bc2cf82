import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageNode
import BorealisStorageNodeHost
import BorealisWire

/// How a storage node is, as a value.
package struct NodeReport: Sendable {
  package let place: NodePlacement
  /// Its counters; nil where it does not run.
  package let statistics: StorageNodeStatistics?
  /// Where its segments stand, of those groups that were asked for.
  package let segments: [ProtectionGroupID: SegmentStatus]
}

extension StorageFleet {
  /// Reports on every node, in the order of the topology.
  package func reports(on groups: [GroupConfiguration]) -> [NodeReport] {
    topology.map { place in
      let host = host(place.node)
      var segments: [ProtectionGroupID: SegmentStatus] = [:]
      for group in groups where group.index(of: place.node) != nil {
        segments[group.group] = host?.status(of: group.group)
      }
      return NodeReport(place: place, statistics: host?.statistics, segments: segments)
    }
  }
}
