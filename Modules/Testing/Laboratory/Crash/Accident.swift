import ArgumentParser

/// What the crash harness lets happen to a whole cluster under load, before it kills the cluster's process.
enum Accident: String, CaseIterable, ExpressibleByArgument, Sendable {
  /// One row is changed all the time while a transaction stays open on a reader.
  case hotPage = "hot-page"
  /// The directories of three storage nodes are deleted.
  case lostFiles = "lost-files"
  /// The disk is full when the cluster starts again.
  case fullDisk = "full-disk"
  /// PostgreSQL's first process is stopped, and goes on when another writer has taken over.
  case hungServer = "hung-server"
}
