import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisPostgreSQL

/// Everything that a service needs to know about a cluster in order to import it.
package struct ImportSource: Codable, Equatable, Sendable {
  package var backup: ForeignBackup
  package var engine: String
  /// The major version of PostgreSQL, or the release series of MySQL or MariaDB.
  package var version: String
  /// The name of PostgreSQL's superuser or of MySQL's master user, if the backup has a definition that sets it.
  package var superuser: String?
  package var database: String?
  package var backupDays: Int?
  package var isEncrypted: Bool = false
  /// The parameters of the cluster file, overridden by those from `ALTER SYSTEM`.
  package var parameters: [String: String] = [:]
  /// The names of the parameters whose values the backup has only in encrypted form.
  package var unreadableParameters: [String] = []
  /// Why the commit is not known to be the source's last one, or nil if that is proved.
  package var doubt: String?

  package init(_ backup: ForeignBackup, engine: String, version: String) {
    (self.backup, self.engine, self.version) = (backup, engine, version)
  }

  /// Examines a backup; blocks.
  ///
  /// - Parameters:
  ///   - moment: The point to import, or nil for the last commit that the backup has.
  ///   - stop: A copy of the source's `backup.state`, if its directory is on another machine.
  package init(_ source: BackupSource, at moment: PointInTime?, stop: BackupState?) throws {
    let manifest: HistoryManifest = try source.manifest()
    guard try EngineKind.named(manifest.engine).isServer else {
      throw ControlError("a service cannot run this \(manifest.engine) cluster; restore it with `borealis restore`")
    }
    let point: ArchivedPoint =
      if let moment { try source.resolve(moment) } else {
        try (try? source.resolve(.latest)) ?? source.lastArchivedCommit()
      }
    let stored: StoredDatabase = try StoredDatabase(of: manifest.engine, in: source, at: point)
    var backup = ForeignBackup(
      location: source.history.place.location, history: source.history.identifier, lsn: point.described.lsn)
    (backup.keys, backup.sources) = (source.keyNames, source.sources.map(\.location))
    (backup.run, backup.time, backup.hasStoredParameters) = (point.run, point.commit.time, !stored.parameters.isEmpty)
    backup.isSnapshot = try source.summary().snapshots.contains { $0.point.lsn == point.described.lsn }
    self.init(backup, engine: manifest.engine, version: stored.version)

    let definition: BackupDefinition? = try source.definition()
    (superuser, database) = (definition?.original.superuser, definition?.original.database)
    (isEncrypted, backupDays) = (manifest.isEncrypted, definition?.original.backupDays)
    parameters = (definition?.original.parameters ?? [:]).merging(stored.parameters) { $1 }
    unreadableParameters = (definition?.withheld ?? []).filter { stored.parameters[$0] == nil }
    doubt = Self.doubt(
      that: backup, isLastOf: try source.lastLSN(recordedIn: stop),
      archived: try? source.lastArchivedCommit().described.lsn)
    // A parameter group cannot have the parameter with which a copy runs no jobs.
    if ScheduledJobs.areOff(parameters.removeValue(forKey: ScheduledJobs.parameter)) {
      parameters = ClusterFile.withoutScheduledJobs(parameters)
    }
    guard let original = definition?.original, original.standbyOf != nil else { return }
    doubt = "the source is a standby cluster that has not been promoted"
    parameters = ClusterFile.withoutScheduledJobs(parameters)
  }

  /// Decides whether a commit is the last one of a cluster that has stopped in order at `stop`.
  ///
  /// `archived` is the end of the backup, which lies beyond `stop` if the cluster has run since.
  package static func doubt(that backup: ForeignBackup, isLastOf stop: UInt64?, archived: UInt64?) -> String? {
    guard let stop else { return "the source is not known to have stopped in order" }
    guard let archived, archived >= stop else { return "the backup lacks the source's last commits" }
    guard archived == stop else { return "the source has run again since it stopped" }
    return backup.lsn == stop ? nil : "the source has later commits"
  }

  /// Returns whether the source has certainly been started since the commit; blocks.
  package func hasContinued(in source: BackupSource) -> Bool {
    source.isRunning || (try? source.lastArchivedCommit().described.lsn) ?? 0 > backup.lsn
  }
}

extension BackupSource {
  /// Returns the LSN at which the cluster has stopped in order, if its directory or `record` proves that.
  fileprivate func lastLSN(recordedIn record: BackupState?) throws(ControlError) -> UInt64? {
    guard let record else { return finalLSN?.value }
    guard record.history == history.identifier else {
      throw ControlError(
        "the stop record does not belong to backup \(history.identifier); copy backup.state from the source's directory"
      )
    }
    return isRunning ? nil : record.end
  }
}
