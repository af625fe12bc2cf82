/// The purpose of an internal connection, whose raw value is its `application_name`.
///
/// Connections with other names are external clients. They are included in the instance's connection count, and a
/// planned failover waits for their transactions.
package enum OwnConnection: String, CaseIterable, Sendable {
  /// A client in this process, whose transactions the instance tracks directly.
  case session = "borealis session"
  /// Health checks.
  case health = "borealis health"
  /// Queries a WAL flush or replay position.
  case position = "borealis position"
  /// Queries the WAL positions that decide when a reader's view can advance to a newer read point.
  case view = "borealis view"
  /// Requests a checkpoint on the writer before a reader starts, so that the reader has less WAL to replay.
  case checkpoint = "borealis checkpoint"
  /// Repairs the cluster's internal superuser (`ClusterRole`), or runs other administrative statements.
  case role = "borealis role"
  /// Runs the checkpoints of a planned failover, and is opened in advance because clients may use up all connections.
  case handover = "borealis handover"
  /// Queries the replication with servers outside the cluster.
  case replication = "borealis replication"
  /// Queries the age of transactions and the WAL that slots retain.
  case inspection = "borealis inspection"

  /// The `lock_timeout` in milliseconds, or 0 for none.
  ///
  /// A user can lock a system catalog that a health check needs. With a lock timeout, the check gets an error, which
  /// proves that the server is alive. Without one, the check would get no answer, and the server would seem to have
  /// failed.
  var lockMilliseconds: Int { self == .health ? 100 : 0 }
  /// Whether the connection stays open, which prevents its database from being dropped, renamed or copied.
  ///
  /// Such a connection therefore does not fall back to a user's database if its usual database refuses it.
  var isLasting: Bool { self == .health || self == .handover || self == .session }

  /// The SQL condition that a row of `pg_stat_activity` or `pg_stat_get_activity` is an external client.
  static let isOther: String = {
    let names = allCases.map { "'\($0.rawValue)'" }.joined(separator: ", ")
    return "backend_type = 'client backend' and application_name not in (\(names))"
  }()
}
