import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl

/// A commit in a backup that an operator has named, in a form with which any machine can open it; all calls block.
package struct ForeignBackup: Codable, Equatable, Sendable {
  package var location: String
  package var history: String
  /// The references to the keys that decrypt the backup.
  package var keys: [String] = []
  /// The locations of the backups that this one depends on, if they have moved.
  package var sources: [String] = []
  package var lsn: UInt64
  package var run: UInt32 = 0
  /// The time of the commit in nanoseconds since 1970.
  package var time: UInt64 = 0
  /// Whether a snapshot keeps the commit, so that a destination that accepts no hold can be used.
  var isSnapshot: Bool = false
  /// Whether the database has parameters from `ALTER SYSTEM`.
  var hasStoredParameters: Bool = false

  package init(location: String, history: String, lsn: UInt64) {
    (self.location, self.history, self.lsn) = (location, history, lsn)
  }

  /// The location without the options of a bucket.
  package var address: String { location.contains("://") ? String(location.prefix { $0 != "?" }) : location }

  /// Opens the backup; a cluster that is made from it lacks the parameters from `ALTER SYSTEM`.
  package func open() throws -> (source: BackupSource, point: ArchivedPoint) {
    var source: BackupSource = try BackupSource(
      location, named: history, sources: sources.map { try BackupDestination(saved: $0) }, keys: keys)
    source.mayLackHold = isSnapshot
    if hasStoredParameters { source.editVolume = { try StoredDatabase.removeParameters(from: $0) } }
    return (source, ArchivedPoint(commit: ArchivedCommit(lsn: LSN(lsn), time: time), run: run))
  }

  /// Throws unless this process can read the commit, and no damage of it is known.
  package func check() throws {
    let (source, point) = try open()
    try wait { try await source.history.refuseIfDamaged(point, source.places) }
  }

  /// Releases the holds whose owners are selected; a backup that has been deleted has none.
  package func releaseHolds(of isOwner: (String) -> Bool) throws {
    let place: BackupDestination = try BackupDestination(saved: location)
    guard try wait({ try await BackupHistory.all(in: place) }).contains(where: { $0.history.identifier == history })
    else { return }
    let source: BackupSource = try open().source
    for name in Set(try source.summary().holds.filter { isOwner($0.owner) }.map(\.name)).sorted() {
      try wait { try await source.history.release(hold: name, sources: source.places.places) }
    }
  }
}
