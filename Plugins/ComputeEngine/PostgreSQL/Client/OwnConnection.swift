/// What the cluster's own connections are for; the server's lists show it as the application's name.
///
/// Everybody else's are clients of other processes: they are counted, and a planned failover waits for their
/// transactions.
package enum OwnConnection: String, CaseIterable, Sendable {
  /// A client in this process; the instance knows its transactions itself.
  case session = "borealis session"
  /// Health checks.
  case health = "borealis health"
  /// Asks how far a server's log is written or replayed.
  case position = "borealis position"
  /// Moves a reader's view.
  case view = "borealis view"
  /// Has a writer write a checkpoint before a reader begins.
  case checkpoint = "borealis checkpoint"
  /// Makes the cluster's own role what it has to be.
  case role = "borealis role"
  /// A writer's, kept for the checkpoints of a handover.
  case handover = "borealis handover"

  /// How long it waits for a lock, in milliseconds; 0: for as long as it takes.
  ///
  /// Users can lock any catalog. A server that says so works; one that says nothing may not.
  var lockMilliseconds: Int { self == .health ? 100 : 0 }
  /// Whether it stays open, and in the way of who wants to drop, rename or copy its database.
  var isLasting: Bool { self == .health || self == .handover || self == .session }

  /// In SQL: a row of `pg_stat_activity`, or of its function, is a client of another process.
  static let isOther: String = {
    let names = allCases.map { "'\($0.rawValue)'" }.joined(separator: ", ")
    return "backend_type = 'client backend' and application_name not in (\(names))"
  }()
}
