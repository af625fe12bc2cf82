import BorealisBackup
import BorealisCore

/// How a cluster is backed up.
///
/// Every cluster is, all the time; this part says where to, and for how long.
///
///     Backup(to: .directory("/srv/backups"), window: .days(7))
public struct Backup: ClusterPart {
  /// Windows that are allowed.
  ///
  /// Source: Aurora user guide, "Backups".
  public static let windows = Duration.days(1)...Duration.days(35)
  /// No backup: nothing can be restored, cloned or taken back.
  public static var off: Backup {
    var backup = Backup()
    backup.isOn = false
    return backup
  }

  /// Where it goes; nil: beside the volume, which is the folder `backup` of its directory, or 256 MiB of memory.
  public var place: BackupDestination?
  /// How far back any commit can be restored, within `windows`.
  ///
  /// It shrinks where the place has no room for that.
  public var window: Duration
  /// The longest that a commit waits until it is sent to the place: what is lost with all copies of the volume.
  public var interval = Duration.seconds(5)
  /// Places of backups that the volume was cloned or restored from, where they are of another kind than `place`.
  public var sources: [BackupDestination] = []
  /// Whether there is a backup.
  public var isOn = true
  /// Changes what nobody but a test changes.
  package var adjust: @Sendable (inout ArchiverSettings) -> Void = { _ in }

  /// Describes a backup.
  public init(to place: BackupDestination? = nil, window: Duration = .days(1)) {
    (self.place, self.window) = (place, window)
  }
  /// Is the cluster's backup.
  public func add(to configuration: inout ClusterConfiguration) { configuration.backup = self }
}

extension Duration {
  /// So many times 24 hours.
  public static func days(_ count: Int) -> Duration { .seconds(86_400) * count }
}

extension ClusterConfiguration {
  /// What the archiver of this cluster is told.
  ///
  /// Each call makes another sink where that is in memory.
  package func archiving(engine: String) -> ArchiverSettings {
    let beside = storage.place.backupBeside?()
    let place = backup.place ?? beside ?? .inMemory()
    var settings = ArchiverSettings(
      place: place, places: KnownPlaces([place] + backup.sources + [beside].compactMap(\.self)), cluster: identifier,
      engine: engine, window: backup.window, interval: backup.interval)
    settings.isOn = backup.isOn
    backup.adjust(&settings)
    return settings
  }
}
