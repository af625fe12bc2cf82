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
  /// Its machine's address, and the zone that this names; nil for a node of this process.
  package let machine: (address: String, zone: String)?

  package init(
    place: NodePlacement, statistics: StorageNodeStatistics?, segments: [ProtectionGroupID: SegmentStatus],
    machine: (address: String, zone: String)? = nil
  ) {
    (self.place, self.statistics, self.segments, self.machine) = (place, statistics, segments, machine)
  }
}

extension StorageFleet {
  /// Reports on every node, in the order of the topology.
  package func reports(on groups: [GroupConfiguration]) -> [NodeReport] {
    if let remote { return remote.reports }
    return topology.map { place in
      let host = host(place.node)
      var segments: [ProtectionGroupID: SegmentStatus] = [:]
      for group in groups where group.index(of: place.node) != nil {
        segments[group.group] = host?.status(of: group.group)
      }
      return NodeReport(place: place, statistics: host?.statistics, segments: segments)
    }
  }
}
