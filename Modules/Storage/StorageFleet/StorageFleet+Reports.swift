import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageNode
import BorealisStorageNodeHost
import BorealisSystem
import BorealisWire

/// The free bytes on a storage node's disk, and the size and the sector size of that disk if they are known.
package typealias DiskSpace = (free: UInt64, total: UInt64?, sector: UInt64?)

/// A snapshot of the status of a storage node.
package struct NodeReport: Sendable {
  package let place: NodePlacement
  /// The node's statistics, or nil if it is not running.
  package let statistics: StorageNodeStatistics?
  /// The status of the node's segments of the requested groups.
  package let segments: [ProtectionGroupID: SegmentStatus]
  /// The address and the zone name of the node's machine, or nil for a node in this process.
  package let machine: (address: String, zone: String)?
  /// The disk space that its machine has reported; nil for a node of this process.
  package let disk: DiskSpace?
  /// Whether its machine has reported that the storage backend does not measure free space.
  package var isUnmeasurable = false

  package init(
    place: NodePlacement, statistics: StorageNodeStatistics?, segments: [ProtectionGroupID: SegmentStatus],
    machine: (address: String, zone: String)? = nil, disk: DiskSpace? = nil
  ) {
    (self.place, self.statistics, self.segments, self.machine) = (place, statistics, segments, machine)
    self.disk = disk
  }
}

extension StorageFleet {
  /// The free space of a node's disk, less what the compressed pages of all nodes on that disk may still need.
  ///
  /// A compressed page can take its full size when it is rewritten.
  package func availableBytes(on place: NodePlacement) -> UInt64? {
    guard let free = host(place.node)?.freeBytes else { return nil }
    let disk = diskIdentity.current
    let own = disk?(place)
    let reserved = placements.filter { disk?($0) == own }.reduce(0) { $0 + (host($1.node)?.reservedBytes ?? 0) }
    return free - min(free, reserved)
  }

  /// Measures the disks of the nodes that run in this process; blocks for as long as a disk hangs.
  package func measureDisks() -> [NodeID: DiskSpace] {
    var disks: [NodeID: DiskSpace] = [:]
    for place in placements {
      guard let free = availableBytes(on: place) else { continue }
      disks[place.node] = (free, diskSize.current?(place), sectorSize.current?(place))
    }
    return disks
  }

  /// The running nodes of this process whose storage backends do not measure free space; blocks like `measureDisks`.
  package func unmeasurableNodes() -> [NodeID] {
    placements.map(\.node).filter { node in host(node).map { $0.freeBytes == nil } ?? false }
  }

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
