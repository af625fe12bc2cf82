import BorealisSystem

/// Locates the shared library that adds access checks to the database servers.
///
/// The library gives MySQL an IP allow-list and IAM database authentication. In a managed cluster, it also provides the
/// Aurora-specific SQL objects that AWS's drivers query, and lets PostgreSQL's master user run certain statements that
/// normally need a superuser. Its source is in Plugins/AccessLibrary.
package enum AccessLibrary {
  package static let name = "borealis_access.so"
  /// The line that the library writes to the server's log once it is loaded.
  package static let announcement = "Borealis access control is loaded"
  /// The library beside the program or from the Debian package, if there is one.
  package static var path: String? {
    [SystemInfo.sibling(named: name), "/usr/lib/borealis/" + name].first(where: Files.exists)
  }

  /// Returns the error of a server that needs the library and does not have it.
  package static func absence(on subject: String) -> ServerError {
    ServerError(
      .notInstalled, subject,
      "an allow-list and IAM authentication need \(name), which the server has not loaded; build it with `make "
        + "tool`, keep it beside the program, and do not put the cluster on a file system that is mounted noexec")
  }
}
