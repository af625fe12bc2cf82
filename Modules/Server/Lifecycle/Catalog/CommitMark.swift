import Borealis
import BorealisService

/// Names the commit that a snapshot, a clone or a restore is to contain, without reference to a clock.
///
/// Commit times come from the writer's clock, which can jump, and can differ from that of the machine that takes a
/// request. A leader of release 0.5.0 ignores the mark, and uses the time that is stored beside it.
enum CommitMark: Codable, Equatable, Sendable {
  /// The last commit at or before an LSN, in the backup history with this identifier.
  case position(history: String, lsn: UInt64)
  /// The first restorable commit of a cluster that had not yet become available, or the one at `orLSN` if it is later.
  case first(orLSN: UInt64)
  /// The last commit of a cluster that is being deleted.
  case last

  init(_ found: ClusterBackup.Found) {
    self = .position(history: found.source.history.identifier, lsn: found.point.described.lsn)
  }
}
