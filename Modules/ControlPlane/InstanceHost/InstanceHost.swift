import BorealisArchive
import BorealisBackup
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisVolumeHost

/// Runs the instances of one cluster as the cluster orders: it opens the volume for them, and starts their engines.
///
/// The cluster decides and holds neither a volume nor an engine. Orders go in and reports come out, and all of them are
/// values, so that a host can be a process on another machine. Only `engine(of:)` and `openedVolume` are for this
/// process alone.
///
/// Contract:
/// 1. A call that is not `async` never waits. A report is what the host knows at that moment.
/// 2. Where `start` or `reassign` throws, the storage that was opened for the order is closed.
/// 3. An order that is withdrawn while it is under way ends soon.
/// 4. A run that the host has forgotten counts as one that has ended.
package protocol InstanceHost: Sendable {
  /// Opens the volume for writing, which fences the writer before, and keeps it for an order to write at that epoch.
  ///
  /// From then on the host archives the volume's log.
  func takeVolume(for capacity: InstanceCapacity, _ taking: VolumeTaking) async throws(InstanceError) -> TakenVolume
  /// Closes the volume, since another host is to write; in good order, it archives what was written first.
  func releaseVolume(isOrderly: Bool) async
  /// Waits until all that is durable now can be restored; gives the number of the history, and where it ends.
  func archive() async throws(BackupError) -> (history: UInt64, head: ArchivePosition)
  /// Makes a clone copy the pages that it inherits, and returns whether it inherits any.
  func detach() async throws(BackupError) -> Bool
  /// Starts an engine; returns when it takes connections.
  func start(_ order: InstanceOrder) async throws(InstanceError) -> InstanceRun
  /// Gives a running engine another duty: it is promoted, or follows a new writer.
  func reassign(_ run: InstanceRun, _ order: InstanceOrder) async throws(InstanceError)
  /// Ends the order of that number, if it is under way.
  func withdraw(order number: UInt64)
  /// Has an engine take a step; false where the step's time was over before it was done.
  @discardableResult
  func perform(_ step: InstanceStep, on run: InstanceRun) async -> Bool
  /// Asks an engine for a sign of life; what is wrong with it, or nil.
  func checkHealth(of run: InstanceRun, timeoutMilliseconds: UInt64) async -> EngineError?
  /// Measures an instance; nil where the run is forgotten.
  func measure(_ run: InstanceRun) async -> InstanceMeasurement?
  /// Whether somebody of whom an engine's report does not tell would be cut off by its end.
  func hasOtherClients(_ run: InstanceRun) async -> Bool
  /// Ends an engine as kill -9 would.
  func terminate(_ run: InstanceRun)
  /// Plays a fault, for drills and tests.
  func inject(_ fault: EngineFault, into run: InstanceRun)
  /// Stops all engines in good order, archives what they have written, and closes the volume.
  func stop() async

  /// The volume as the last writer has it; nil before the first one.
  var volume: VolumeReport? { get }
  /// The volume that was taken last, for the replication between Regions, which runs beside the writer.
  var openedVolume: Volume? { get }
  /// How the backup is; nil before the first writer.
  var backup: BackupStatus? { get }
  /// What an engine has done.
  func report(of run: InstanceRun) -> InstanceReport
  /// Where a reader stands in the volume; nil for a writer.
  func position(of run: InstanceRun) -> ReaderPosition?
  /// What clients of this process connect to; nil where the run is forgotten.
  func engine(of run: InstanceRun) -> (any EngineInstance)?
}
