import BorealisBackup
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisVolume
import BorealisWire

/// What a host tells its cluster without being asked.
package enum InstanceNotice: Sendable {
  /// An engine is being started.
  case starting(InstanceIdentifier, InstanceRole)
  /// A server has written a line to its log.
  case log(InstanceIdentifier, LogLevel, String)
  /// An instance waits for something; the text is empty when it does not any more.
  case waits(InstanceIdentifier, String)
  /// An event of an engine, with its name and a message for operators.
  case event(InstanceIdentifier, String, LogLevel, String)
  /// The volume's writer tells something.
  case volume(VolumeEvent)
  /// The archiver tells something.
  case backup(BackupEvent)
  /// The archiver reports what it has found in the backup destination.
  case backupNotice(BackupNotice)
}

/// What an engine has done, and where it is found.
package struct InstanceReport: Sendable {
  package var address: EngineAddress?
  package var statistics = EngineStatistics()
  /// The age of what a reader shows, in milliseconds; nil where it shows what its storage does.
  package var lagMilliseconds: Double?
  /// Why a reader should restart when it is its turn.
  package var restartReason: String?
  /// Why the CPU or memory limit of the instance could not be set.
  package var limitProblem: String?

  /// The report of an engine that does not run.
  package init() {}
}

/// What an instance takes of its machine and of storage.
package struct InstanceMeasurement: Sendable {
  /// The number of the order that gave it its storage: counters begin anew with each.
  package let order: UInt64
  package let engine: EngineUsage
  package let cache: CacheUse
  /// The CPU time that the server would have used without its limit, in addition to the time that it has used.
  package var throttledNanoseconds: UInt64 = 0
}

/// Where a reader stands in the volume.
package struct ReaderPosition: Sendable {
  /// The LSN up to which it shows the volume.
  package let applied: LSN
  /// The lowest LSN at which somebody reads there.
  package let lowestReadPoint: LSN
  /// When the last mini-transaction that it shows was committed, in nanoseconds since 1970.
  package let timestamp: UInt64
  /// Bytes of pages that it has read from storage, or a few more.
  package let bytesRead: UInt64
}

/// The volume as a writer has it.
package struct VolumeReport: Sendable {
  package let epoch: VolumeEpoch
  package let vdl: LSN
  /// Whether the writer has closed it.
  package let hasEnded: Bool
  /// Whether somebody else has opened it since.
  package let isFenced: Bool
  /// Whether the nodes that run are a write quorum of each group.
  package let hasWriteQuorum: Bool
  package let groups: [GroupConfiguration]
  package let statistics: VolumeWriterStatistics
}
