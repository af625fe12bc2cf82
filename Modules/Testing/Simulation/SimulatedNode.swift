import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode

/// The in-memory state of a storage node, which a crash discards.
final class NodeProcess {
  var machine: StorageNode
  init(_ machine: consuming StorageNode) { self.machine = machine }
}

/// A storage node: a disk that outlives crashes, and a process.
final class SimulatedNode {
  /// The progress of the current job in one I/O lane.
  struct Lane {
    var job: StorageJob?
    /// The index of the job's next disk operation.
    var next = 0
    /// Whether the latency of the next operation has elapsed.
    var isDue = false
    /// Whether the sync in progress has already taken effect, and so is not performed again when its latency elapses.
    ///
    /// Some syncs take effect when they begin, to simulate that a sync need not cover writes that are made while it
    /// runs.
    var isSynced = false
  }
  let id: NodeID
  let zone: ZoneID
  let disk: SimulatedDisk
  /// The running process, or nil while the node is down.
  var process: NodeProcess?
  /// A counter that increases with every start and crash, so that events of an earlier process are ignored.
  var incarnation: UInt32 = 0
  var lanes: [Lane] = [Lane(), Lane()]
  /// The factor by which sync and read latencies are multiplied.
  var slowness: UInt64 = 1
  /// Whether the disk, and therefore the node, is permanently lost.
  var isLost = false
  /// Whether the node must stay down until its maintenance or its machine's outage ends.
  var isHeldDown = false
  /// Whether the node stays down while the liveness phase tests the volume with as few nodes as it needs.
  var isKeptDown = false
  /// Whether the source of a page copy has reported unreadable pages, which then count as damage on this node too.
  var mayHavePlaceholders = false
  /// The number of failed starts.
  var startFailures = 0
  /// The number of further starts during which reads fail.
  var failingStarts: Int = 0
  var hadStartErrors: Bool = false
  /// Whether a start has found only one copy of a journal's header, because its write was interrupted.
  var hadTornHeader: Bool = false
  /// The process whose disk has failed, and which will therefore be restarted.
  var restartScheduledIn: UInt32?
  /// Whether the node has ever started with a journal that may have lacked its newest entries.
  var hasForgotten: Bool = false

  init(id: NodeID, zone: ZoneID, disk: SimulatedDisk) {
    self.id = id
    self.zone = zone
    self.disk = disk
  }
  var isUp: Bool { process != nil }
  var isIdle: Bool { lanes.allSatisfy { $0.job == nil } }
  var peer: PeerID { .node(id) }
}
