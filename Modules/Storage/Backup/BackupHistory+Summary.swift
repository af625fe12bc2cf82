import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem

/// The contents of a backup history.
public struct BackupSummary: Hashable, Sendable, Codable {
  /// A snapshot or a hold.
  public struct Pin: Hashable, Sendable, Codable {
    /// The name of the snapshot or hold.
    public let name: String
    /// The commit that it keeps restorable.
    public let point: RestorePoint
    /// A description of what depends on it.
    public let owner: String
    /// The expiry time in nanoseconds since the Unix epoch, or nil if it does not expire.
    public let expires: UInt64?
  }
  /// The backup from which a cluster was cloned or restored.
  public struct Source: Hashable, Sendable, Codable {
    /// The address that the source's destination had when the cluster was created.
    public let place: String
    /// The identifier of its history.
    public let history: String
    /// The commit that was cloned or restored.
    public let point: RestorePoint
    /// Whether some commits of this backup cannot be restored without the source.
    public let isNeeded: Bool
    /// Whether the latest commit cannot be restored without the source.
    public let isNeededForLatest: Bool
  }
  /// The history's identifier.
  public let history: String
  /// The name of the cluster that created the history.
  public let cluster: String
  /// The name of that cluster's engine.
  public let engine: String
  /// The restorable windows, oldest first.
  ///
  /// Consecutive windows are separated by a gap in the log.
  public let windows: [RestoreWindow]
  /// The time before which commits of the retention period were given up for lack of space, or nil if none were.
  public let givenUpBefore: UInt64?
  /// The snapshots, sorted by name.
  public let snapshots: [Pin]
  /// The holds of clones and restored volumes that depend on this history.
  public let holds: [Pin]
  /// The size of the history in the sink, in bytes.
  public let bytes: UInt64
  /// The backup that the cluster was created from, or nil if no commit in this backup has pages from another one.
  public let source: Source?
  /// The known damage, or nil if there is none.
  public let damage: BackupDamage?
  /// The time since which every object has been read or written, or nil if the backup has never been verified.
  public let contentsVerifiedAt: UInt64?
}

extension BackupHistory {
  /// Summarizes the history without reading the database's pages.
  public func summary() async throws(BackupError) -> BackupSummary {
    try await summary(retention: nil, KnownPlaces([place]))
  }
  /// Summarizes the history; `retention` is the cluster's retention period, or nil if the caller does not know it.
  package func summary(retention: Duration?, _ places: KnownPlaces) async throws(BackupError) -> BackupSummary {
    func described(_ folder: String) async throws(BackupError) -> [BackupSummary.Pin] {
      try await readablePins(in: folder).map { name, pin in
        BackupSummary.Pin(
          name: String(name.prefix { $0 != "." }), point: RestorePoint(lsn: pin.position.lsn, time: pin.time),
          owner: pin.owner, expires: pin.expires == .max ? nil : pin.expires)
      }
    }
    let manifest = try await manifest()
    let (timeline, windows) = try await repeatingAfterJoins { () async throws(BackupError) in
      let timeline = try await Timeline(self, retention: retention)
      return (timeline, try await timeline.windows())
    }
    var (source, onDamagedSource): (BackupSummary.Source?, [String]?) = (nil, nil)
    // Damage is ignored here, so that a damaged backup can still be listed. `verify` reports the damage.
    do throws(BackupError) {
      source = try await self.source(in: timeline, places)
      if source != nil { onDamagedSource = try await snapshotsOnDamagedSource(in: timeline.map, places) }
    } catch {
      guard error.code == .damaged else { throw error }
    }
    return BackupSummary(
      history: identifier, cluster: manifest.cluster, engine: manifest.engine,
      windows: onDamagedSource != nil && source?.isNeededForLatest == true ? [] : windows,
      givenUpBefore: timeline.listed.givenUpBefore(since: timeline.start, now: SystemClock.wallClock),
      snapshots: try await described(ArchiveName.snapshots), holds: try await described(ArchiveName.holds),
      bytes: timeline.map.bytes(of: timeline.map.names), source: source,
      damage: try await damage(
        in: timeline.listed, since: timeline.start, now: SystemClock.wallClock, adding: onDamagedSource ?? []),
      contentsVerifiedAt: timeline.listed.verifiedAt(now: SystemClock.wallClock))
  }
}
