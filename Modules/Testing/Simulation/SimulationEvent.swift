import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode

/// An event in the simulation's queue.
enum SimulationEvent {
  /// A message arrives.
  case deliver(from: PeerID, to: PeerID, bytes: [UInt8])
  /// A node's periodic work, which is ignored if the node has restarted since the event was queued.
  case nodeTick(Int, incarnation: UInt32)
  /// A node's disk has finished the current work of one lane.
  case storage(Int, incarnation: UInt32, StorageLane)
  /// The latency of a node's read job has elapsed; the disk is read now, unless it was read when the job began.
  case read(Int, incarnation: UInt32, ReadJob)
  /// A node's process starts.
  case nodeStart(Int)
  /// An instance's periodic work.
  case instanceTick(PeerID)
  /// The metadata store handles the compare-and-swap with which a starting writer claims a new volume epoch.
  ///
  /// `read` is the epoch that the writer has read from the store, and expects to be still stored.
  case metadata(PeerID, read: VolumeEpoch)
  /// A writer is started if none is running.
  case supervise
  /// Missing readers are started.
  case superviseReaders
  /// A client performs its next operation.
  case client(Int)
  /// A client closes a read point.
  case closePoint(PeerID, LSN)
  /// All page reads of a `DatabaseTask`, which is a transaction or a read of the whole database, have completed.
  case databaseTask(Int)
  /// A `DatabaseTask` reads a page at its read point, because the latest version, which it read first, may have changed
  /// since that read point.
  case databaseRead(task: Int, page: Int)
  /// A `DatabaseTask` reads the whole database again, at a read point that it has kept open.
  case databaseSnapshot(Int)
  /// The backup sink and the archivers do their periodic work.
  case archive
  /// Another fault begins.
  case fault
  /// A fault ends.
  case heal(Healing)
  /// The progress of the current phase is checked.
  case liveness
  /// A step of a host, a failover controller or the cluster store in a multi-host run.
  case machines(() -> Void)
  /// A step that `Simulation.after` has scheduled.
  case step(() -> Void)
}

/// The end of a fault.
enum Healing {
  case endPartition(cut: Int)
  case disk(Int)
  /// A node whose files were deleted is detected and stopped.
  case vanished(Int)
  case metadata
  case network
  case maintenance(Int)
}
