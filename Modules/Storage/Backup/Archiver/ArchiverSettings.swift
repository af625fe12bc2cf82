import BorealisCore
import BorealisSystem
import BorealisVolumeHost
import BorealisWire

/// The configuration of a `LogArchiverHost`.
package struct ArchiverSettings: Sendable {
  package var place: BackupDestination
  package var places: KnownPlaces
  package var cluster: String
  package var engine: String
  /// The retention period.
  package var window: Duration {
    get { changedWindow.withLock { $0 } ?? initialWindow }
    set { initialWindow = newValue }
  }
  private var initialWindow: Duration
  private let changedWindow = Guarded<Duration?>(nil)
  /// The schedule of the scrubs; all copies of these settings share the value, including those of running archivers.
  package let scrubSchedule: Guarded<ScrubSchedule> = Guarded(.standard)
  /// The format level to which the volume was raised after it was opened; all copies of these settings share the value.
  package let raisedFormatLevel = Guarded(FormatLevel.first)
  /// Whether log files and base backups are compressed if the format level allows it.
  package var compresses = true
  /// Whether the log is archived; even if it is not, the archiver copies inherited pages to the storage nodes.
  package var isOn = true
  /// The maximum time for which a durable record is buffered before its log file is written.
  package var interval: Duration
  /// The time after which a call to the destination that has not returned is reported.
  package var callTimeout = Duration.seconds(30)
  /// The time between two backup checkpoints (`ArchiveCheckpoint`) of a running cluster.
  package var checkpointInterval = Duration.seconds(300)
  /// The intervals of the backup's periodic maintenance.
  ///
  /// Every `collectionInterval`, the backup is verified and its garbage is collected. `baseInterval` is the time that
  /// must pass after a base backup before the log's growth can trigger the next one.
  package var (collectionInterval, baseInterval) = (Duration.seconds(60), Duration.seconds(600))
  /// The size in bytes up to which the log's growth does not trigger a base backup, however small the volume is.
  package var logBytesMin: UInt64 = 256 << 20
  /// Whether a clone's backup includes a copy of the cloned state, if that state is in another destination.
  package var copiesSource = false
  /// The default destination in the volume's directory, which has the kept sources even if `place` is elsewhere.
  package var beside: BackupDestination?
  /// Receives the identifier of the history, if known, and the volume's last LSN if the writer has stopped; may block.
  package var onPosition: (@Sendable (_ history: String?, _ end: LSN?) -> Void)?
  /// Receives a volume that has been opened, and returns a reason if it must not be written.
  package var objection: (@Sendable (Volume, _ isFailover: Bool) async -> String?)?

  package init(
    place: BackupDestination, places: KnownPlaces, cluster: String, engine: String, window: Duration, interval: Duration
  ) {
    (self.place, self.places, self.cluster, self.engine) = (place, places, cluster, engine)
    (initialWindow, self.interval) = (window, interval)
  }
  /// Changes the retention period in all copies of these settings, including those of running archivers.
  package func changeWindow(to window: Duration) { changedWindow.withLock { $0 = window } }
}
