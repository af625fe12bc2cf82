import BorealisCore
import BorealisStorageBackend
import BorealisVolumeHost

/// The storage nodes of a volume where they run in other processes, as a `StorageFleet` needs them.
package protocol RemoteNodes: Sendable {
  /// The way to them.
  var access: VolumeAccess { get }
  /// What they have told last, of all their segments, in the order of the topology.
  var reports: [NodeReport] { get }
  /// What the disks of most nodes have for one copy, and have free, as they have told last; never waits.
  var room: (total: ByteCount, free: ByteCount)? { get }
  /// The alerts in the latest reports of their machines.
  var alerts: [StorageAlert] { get }
  /// Whether `close` was not called yet.
  var isOpen: Bool { get }
  /// Why a node is not heard, or does not run; nil where it runs, or was stopped. Never waits.
  func failure(of node: NodeID) -> StorageBackendError?
  /// Has a node's process start it, or stop it as kill -9 would; blocks.
  func setRunning(_ isRunning: Bool, _ node: NodeID) throws(StorageBackendError)
  /// Ends the connections; the nodes go on.
  func close()
}
