import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisVolume
import BorealisVolumeHost

/// The interface through which a `StorageFleet` observes and controls storage nodes in other processes.
package protocol RemoteNodes: Sendable {
  /// The handle through which writers and readers reach the nodes.
  var access: VolumeAccess { get }
  /// The latest report of each node, covering all its segments, in the order of the topology.
  var reports: [NodeReport] { get }
  /// The total and free disk space for one copy of the volume, according to the nodes' last reports; never blocks.
  var diskSpace: (total: ByteCount, free: ByteCount)? { get }
  /// The alerts in the latest reports of the nodes' machines.
  var alerts: [StorageAlert] { get }
  /// Whether `close` has not been called yet.
  var isOpen: Bool { get }
  /// Returns why a node is unreachable or down, or nil if it is running or was stopped deliberately; never blocks.
  func failure(of node: NodeID) -> StorageBackendError?
  /// Asks a node's process to start it, or to stop it as `kill -9` would; blocks.
  func setRunning(_ isRunning: Bool, _ node: NodeID) throws(StorageBackendError)
  /// Stores on the reachable machines that these nodes are lost and must never run again; blocks.
  func exclude(_ lost: [NodeID]) throws(VolumeError)
  /// Asks a node's process for the result of `StorageNodeHost.scrub(starts:)`; blocks.
  func scrub(_ node: NodeID, starts: Bool) throws(StorageBackendError) -> ScrubReport?
  /// Closes the connections, and leaves the nodes running.
  func close()
}
