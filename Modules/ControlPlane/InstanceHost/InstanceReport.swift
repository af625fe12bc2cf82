import BorealisBackup
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisVolume
import BorealisWire

/// A notification to a cluster from its `InstanceHost`, the object that opens the volume and runs the engines.
package enum InstanceNotice: Sendable {
  /// An engine is being started.
  case starting(InstanceIdentifier, InstanceRole)
  /// A server has written a line to its log.
  case log(InstanceIdentifier, LogLevel, String)
  /// An instance is waiting for what the text describes; an empty text means that the wait has ended.
  case waits(InstanceIdentifier, String)
  /// An event of an engine or of the archiver that has no typed values.
  case event(EventNotice)
  /// An event of the volume's writer.
  case volume(VolumeEvent)
  /// A warning of the volume's writer or of a reader.
  case volumeNotice(VolumeNotice)
  /// An event of the archiver.
  case backup(BackupEvent)
}

/// An engine's address, statistics and problems.
package struct InstanceReport: Sendable {
  package var address: EngineAddress?
  package var statistics = EngineStatistics()
  /// The replica lag that the engine reports, in milliseconds.
  ///
  /// It is nil if the engine shows changes as soon as the stream is applied, so that `ReaderPosition` determines the
  /// lag.
  package var lagMilliseconds: Double?
  /// The reason why a reader requests a restart, or nil if it does not.
  package var restartReason: String?
  /// Why the CPU or memory limit of the instance could not be set.
  package var limitProblem: String?
  /// The writer's replication with other servers, or nil if the engine does not report it.
  package var externalReplication: [ExternalReplication]?
  /// One message for each table in which a reader is known to differ from the writer.
  package var differences: [String] = []

  /// The report of an engine that does not run.
  package init() {}
}

/// An instance's use of CPU, memory and storage I/O.
package struct InstanceMeasurement: Sendable {
  /// A number that increases whenever the instance is attached to storage, which restarts the counters.
  package let order: UInt64
  package let engine: EngineUsage
  package let cache: CacheUse
  /// The total time for which the server was ready to run but was stopped by its CPU limit.
  package var throttledNanoseconds: UInt64 = 0
  package var hasLocalCache: Bool = false
}

/// A reader's position in the volume's log.
package struct ReaderPosition: Sendable {
  /// The VDL up to which the reader has applied the log.
  package let applied: LSN
  /// The lowest read point that is in use on the reader.
  package let lowestReadPoint: LSN
  /// The commit time of the last applied mini-transaction, in nanoseconds since 1970.
  package let timestamp: UInt64
  /// The bytes of pages that the reader has read from storage.
  ///
  /// A page counts twice if it is requested while it is being prefetched.
  package let bytesRead: UInt64
}

/// The state of the volume as its writer sees it.
package struct VolumeReport: Sendable {
  package let epoch: VolumeEpoch
  package let vdl: LSN
  /// Whether the writer has closed the volume.
  package let hasEnded: Bool
  /// Whether a later writer has opened the volume.
  package let isFenced: Bool
  /// Whether the running nodes form a write quorum in every protection group.
  package let hasWriteQuorum: Bool
  package let groups: [GroupConfiguration]
  package let statistics: VolumeWriterStatistics
}
