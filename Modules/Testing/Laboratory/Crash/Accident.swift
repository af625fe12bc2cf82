import ArgumentParser

/// A fault that the crash harness injects into a cluster, in addition to killing the cluster's process.
enum Accident: String, CaseIterable, ExpressibleByArgument, Sendable {
  /// One row is updated continuously while a transaction stays open on a reader.
  case hotPage = "hot-page"
  /// The directories of three storage nodes are deleted.
  case lostFiles = "lost-files"
  /// The disk is full when the cluster starts again.
  case fullDisk = "full-disk"
  /// The postmaster is suspended, and is resumed after a failover.
  case hungServer = "hung-server"
}
