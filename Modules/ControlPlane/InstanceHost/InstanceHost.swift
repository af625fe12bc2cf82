import BorealisArchive
import BorealisBackup
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisVolumeHost

/// Opens the volume and runs the engines of one cluster's instances, as the cluster directs.
///
/// The cluster makes the decisions, but owns neither the volume nor the engines. It sends *orders* (`InstanceOrder`) to
/// run an instance as the writer or as a reader, and refers to a started engine as a *run* (`InstanceRun`). In this
/// file, "host" means an implementation of this protocol. Orders and results are plain values, so that an
/// implementation could forward them to another process. The exceptions are `engine(of:)` and `openedVolume`, which
/// return objects of this process.
///
/// Contract:
/// 1. A call that is not `async` never blocks. It returns the latest information that the host has.
/// 2. If `start` or `reassign` throws, the storage that was opened for the order is closed.
/// 3. An order that is withdrawn while it is in progress ends promptly.
/// 4. A run that the host does not know is treated as terminated.
package protocol InstanceHost: Sendable {
  /// Opens the volume for writing, which fences the previous writer, and returns the result.
  ///
  /// The host keeps the open volume for a later `.write` order that names the new volume epoch.
  ///
  /// From then on, the host archives the volume's log.
  func openVolume(for capacity: InstanceCapacity, _ mode: VolumeOpenMode) async throws(InstanceError)
    -> VolumeOpenResult
  /// Closes the volume so that another host can write; if `isOrderly` is set, the remaining log is archived first.
  func releaseVolume(isOrderly: Bool) async
  /// Waits until all durable commits can be restored, and returns the identifier and the head of the backup history.
  func archive() async throws(BackupError) -> (history: UInt64, head: ArchivePosition)
  /// Makes a clone copy the pages that it inherits, and returns whether it inherits any.
  func detach() async throws(BackupError) -> Bool
  /// Repairs the known damage of the backup from the volume, as far as that is possible.
  func repairBackup() async throws(BackupError)
  /// Writes a base backup, and returns when it is complete.
  func writeBaseBackup(isFull: Bool) async throws(BackupError)
  /// Starts an engine, and returns when it accepts connections.
  func start(_ order: InstanceOrder) async throws(InstanceError) -> InstanceRun
  /// Promotes a running engine to the writer, or makes it a reader of a new writer.
  func reassign(_ run: InstanceRun, _ order: InstanceOrder) async throws(InstanceError)
  /// Cancels an order if it is in progress.
  func withdraw(order number: UInt64)
  /// Performs an operation, such as a resize or a stop, on an engine, and returns whether it finished in time.
  ///
  /// Only `.drain`, which waits for open transactions, can return false.
  @discardableResult
  func perform(_ step: InstanceStep, on run: InstanceRun) async -> Bool
  /// Checks an engine's health, and returns the error, or nil if it is healthy.
  func checkHealth(of run: InstanceRun, timeoutMilliseconds: UInt64) async -> EngineError?
  /// Measures an instance, or returns nil if the run is unknown.
  func measure(_ run: InstanceRun) async -> InstanceMeasurement?
  /// Returns whether an engine has clients in other processes, or background work, that a pause would interrupt.
  func hasOtherClients(_ run: InstanceRun) async -> Bool
  /// Terminates an engine as `kill -9` would.
  func terminate(_ run: InstanceRun)
  /// Injects a fault, for drills and tests.
  func inject(_ fault: EngineFault, into run: InstanceRun)
  /// Stops all engines gracefully, archives the remaining log, and closes the volume.
  func stop() async

  /// The state of the most recently opened volume, or nil if there is none.
  var volume: VolumeReport? { get }
  /// The most recently opened volume, for replication between Regions, which runs alongside the writer.
  var openedVolume: Volume? { get }
  /// The status of the backup, or nil if the host has not opened the volume or has released it.
  var backup: BackupStatus? { get }
  /// Returns an engine's address and statistics.
  func report(of run: InstanceRun) -> InstanceReport
  /// Returns a reader's position in the log, or nil for a writer.
  func position(of run: InstanceRun) -> ReaderPosition?
  /// Returns the engine to which clients in this process connect, or nil if the run is unknown.
  func engine(of run: InstanceRun) -> (any EngineInstance)?
}
