/// The state of a cluster's continuous backup.
///
/// Times are in nanoseconds since the Unix epoch.
public struct BackupStatus: Hashable, Sendable, Codable {
  /// The address of the backup destination, or nil if backups are disabled.
  public var place: String?
  /// The identifier of the backup history, or nil until the sink has responded.
  ///
  /// A history is the backup of one volume. It is a folder in the destination, which can hold many histories.
  public var history: String?
  /// The retention period, in seconds.
  public var windowSeconds: UInt64
  /// The earliest restorable time, or nil if nothing can be restored yet.
  public var earliest: UInt64?
  /// The latest restorable time, or nil if nothing can be restored yet.
  public var latest: UInt64?
  /// The time of the last successful check of the destination's contents, or nil if there has been none.
  ///
  /// A running cluster checks about once a minute. While a successful check is overdue, `earliest` and `latest` are
  /// nil, because the destination may have lost objects since the last one.
  public var verifiedAt: UInt64?
  /// The time after which each object of the backup was verified or written at least once, or nil if that is unknown.
  ///
  /// A running cluster reads its whole backup and verifies the checksums within every `scrubDays` days.
  public var contentsVerifiedAt: UInt64?
  /// The number of days within which the whole backup is read; nil from an earlier release, whose period is seven days.
  public var scrubDays: Int?
  /// The known damage of the backup, or nil if there is none.
  public var damage: BackupDamage?
  /// The number of log bytes that are durable on the volume but not yet archived.
  public var backlogBytes: UInt64 = 0
  /// The number of intervals between `earliest` and `latest` that cannot be restored.
  public var gaps = 0
  /// The time before which commits of the retention period were given up for lack of space, or nil if none were.
  public var givenUpBefore: UInt64?
  /// The size of the backup in the sink at the last count, in bytes.
  public var bytes: UInt64 = 0
  /// The bytes written so far for the base backup in progress, or nil if none is in progress.
  public var fullCopyBytes: UInt64?
  /// A description of the problem that has stalled the backup, or nil if there is none.
  public var trouble: String?
  /// The problems that the last check found, such as a snapshot that cannot be restored, or nil if it found none.
  public var problems: [String]?
  /// The address of the source backup and its commit as text for display, or nil if no page depends on a source.
  ///
  /// A clone has a source, and so does a restore or backtrack that is still copying pages.
  public var origin: String?
  /// The number of bytes copied from the source backup so far, or nil if no copy is in progress.
  public var copiedBytes: UInt64?
  /// An estimate of the total number of bytes to copy from the source backup.
  public var bytesToCopy: UInt64?
  /// The other backup that a restore of this one needs, or nil if this backup is self-contained.
  public var dependsOn: String?

  /// Describes a restorable window whose commits before `time` were given up.
  package static func shortening(before time: UInt64) -> String {
    "the restorable window is shorter than the retention period, because the backups before \(utc(time)) were given up "
      + "for lack of space; free up space, delete snapshots, or choose a larger destination with --backup-to"
  }
}

/// An event of a cluster's backup.
///
/// Include a `default` case when you switch over it.
public enum BackupEvent: Hashable, Sendable, CustomStringConvertible {
  /// The backup is stalled for the given reason.
  ///
  /// Commits are not affected.
  case trouble(String)
  /// The backup has resumed.
  case troubleEnded
  /// The log has a gap, because the storage nodes discarded records before they were archived.
  case gap(afterLSN: UInt64)
  /// The backup was reduced to its newest base backup, its snapshots and its holds, and a new base backup was started.
  ///
  /// The destination could not hold a new base backup in addition to the previous one and its log.
  case startedOver
  /// The backup continues in a new history (a new folder of the destination) with this identifier.
  ///
  /// Either a second cluster that was started from a copy of this cluster's files has written to the previous history,
  /// or the data key of that history is missing from the destination.
  case newHistory(String)
  /// A restore or backtrack has copied all pages to the storage nodes.
  case copied
  /// The cluster was backtracked to the commit `to`, from the commit `from`.
  case backtracked(to: RestorePoint, from: RestorePoint)

  /// A description of the event for operators.
  public var description: String {
    switch self {
    case .trouble(let reason): "the backup is stalled (commits are not affected): \(reason)"
    case .troubleEnded: "the backup has resumed"
    case .gap(let lsn):
      "the backup has a gap after LSN \(lsn) because the storage nodes no longer had those log records; "
        + "later commits become restorable when a new base backup is complete"
    case .startedOver:
      "the backup destination is too small, so the restorable window was discarded and a new base backup was "
        + "started; the last one, snapshots and holds are kept. Increase the capacity of the destination"
    case .newHistory(let name):
      "another copy of this cluster is writing to the same backup, or the backup's data key is lost; this cluster "
        + "continues with the new backup \(name)"
    case .copied: "all pages have been copied from the backup"
    case .backtracked(let to, let from): "the cluster was backtracked to \(to) from \(from)"
    }
  }
}
