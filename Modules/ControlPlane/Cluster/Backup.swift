import BorealisBackup
import BorealisCore
import BorealisSystem
import BorealisVolumeHost

/// The destination and the retention period of a cluster's continuous backup.
///
/// Every cluster is backed up unless its configuration contains `Backup.off`.
///
///     Backup(to: .directory("/srv/backups"), window: .days(7))
public struct Backup: ClusterPart {
  /// The allowed retention periods, which are 1 to 35 days as in Aurora.
  public static let windows = Duration.days(1)...Duration.days(35)
  /// Turns the backup off, which also disables restore, snapshots, clones and backtrack.
  public static var off: Backup {
    var backup = Backup()
    backup.isOn = false
    return backup
  }

  /// The backup destination.
  ///
  /// If it is nil, the backup is kept beside the volume: in the folder `backup` of its directory, or in 256 MiB of
  /// memory if the volume has no directory.
  public var place: BackupDestination?
  /// The retention period, within which any commit can be restored; it must be within `windows`.
  ///
  /// If the destination runs out of space, the oldest backups are given up, which `BackupStatus.givenUpBefore` shows.
  public var window: Duration
  /// The longest time that a commit waits before it is sent to the destination.
  ///
  /// If all copies of the volume are lost, the backup lacks the commits of about this much time, provided that the
  /// destination has kept up.
  public var interval = Duration.seconds(5)
  /// The number of days, from 1 to 365, within which a scrub reads and verifies every object of the backup.
  ///
  /// A longer period costs less at a destination that charges for reads, but damage stays unnoticed for longer.
  public var scrubDays: Int = 7
  /// The destinations of backups from which the volume was cloned or restored.
  ///
  /// The cluster opens a source's recorded address with the backup sinks that it knows. List a destination here if it
  /// uses another type of backup sink than `place`, or if the source's backup has been moved there.
  public var sources: [BackupDestination] = []
  /// Whether the backup is turned on.
  public var isOn = true
  /// Receives the identifier of the backup history, if that is known, and after a stop the volume's last LSN.
  ///
  /// It is called when a writer starts and when the cluster stops, and may block. A cluster directory saves these
  /// values for commands that use the backup while the cluster is not running.
  package var onPosition: (@Sendable (_ history: String?, _ end: LSN?) -> Void)?
  /// Receives the volume before a writer or an archiver uses it, and returns a reason to refuse that.
  package var objection: (@Sendable (Volume, _ isFailover: Bool) async -> String?)?
  /// Lets tests change settings of the archiver that have no public option.
  package var adjust: @Sendable (inout ArchiverSettings) -> Void = { _ in }

  /// Creates a backup configuration with a destination and a retention period.
  public init(to place: BackupDestination? = nil, window: Duration = .days(1)) {
    (self.place, self.window) = (place, window)
  }
  /// Sets the backup of `configuration`, replacing an earlier one.
  public func add(to configuration: inout ClusterConfiguration) {
    let result = configuration.backup.place.flatMap { former in
      former.address == place?.address ? nil : "nothing is backed up to \(former.address)"
    }
    configuration.noteListed(self, result: result)
    configuration.backup = self
  }
}

extension Duration {
  /// Returns a duration of `count` times 24 hours.
  public static func days(_ count: Int) -> Duration { .seconds(86_400) * count }
}

extension ClusterConfiguration {
  /// Returns the settings of this cluster's archiver.
  ///
  /// If the backup is in memory, each call creates a new sink.
  package func archiving(engine: String) -> ArchiverSettings {
    let beside = storage.place.backupBeside?()
    let place = (backup.place ?? beside ?? .inMemory()).using(encryption)
    let others = (backup.sources + [beside].compactMap(\.self)).map { $0.using($0.keys ?? encryption) }
    var settings = ArchiverSettings(
      place: place, places: KnownPlaces([place] + others), cluster: identifier,
      engine: engine, window: backup.window, interval: backup.interval)
    (settings.isOn, settings.copiesSource, settings.onPosition) = (backup.isOn, backup.place != nil, backup.onPosition)
    settings.beside = beside
    settings.scrubSchedule.withLock { $0 = ScrubSchedule(days: backup.scrubDays) }
    settings.objection = backup.objection
    backup.adjust(&settings)
    return settings
  }
}
