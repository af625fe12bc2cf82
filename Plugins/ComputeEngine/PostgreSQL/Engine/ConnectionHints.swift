import BorealisCore
import BorealisSystem
import Synchronization

/// A thread-safe cache of the facts that the engine needs to open internal connections to each cluster.
final class ConnectionHints: Sendable {
  private let directories: ServerDirectories
  /// The SCRAM verifier of `ClusterRole`, the role with which readers log in to the writer, by cluster.
  private let verifiers = Mutex<[String: (text: String, passwordCount: Int)]>([:])
  /// The databases other than `postgres` and `template1` that allow connections, by cluster.
  private let databases = Mutex<[String: [String]]>([:])
  /// The time until which the database `postgres` is tried last because it refused a connection, by cluster.
  private let fallbackUntil = Mutex<[String: Instant]>([:])
  /// The major version of each cluster's servers, once one has started here.
  private let versions = Mutex<[String: Int]>([:])

  init(_ directories: ServerDirectories) { self.directories = directories }

  /// Returns the verifier that this process has set for `ClusterRole`, or nil if it has set none.
  ///
  /// The result is also nil if this process has generated a password for any cluster's `ClusterRole` since then. The
  /// verifier may be outdated in that case, and the count of generated passwords does not show which cluster is
  /// affected.
  func verifier(of cluster: String) -> String? {
    verifiers.withLock { $0[cluster] }.flatMap { $0.passwordCount == directories.clusterPasswordCount ? $0.text : nil }
  }
  /// Records the verifier that was set for `ClusterRole` on the writer.
  func note(verifier: String, of cluster: String) {
    verifiers.withLock { $0[cluster] = (verifier, directories.clusterPasswordCount) }
  }
  /// Returns the major version of a cluster's servers, or 0 if none has started in this process.
  func version(of cluster: String) -> Int { versions.withLock { $0[cluster] ?? 0 } }
  /// Notes the version of a server that has started.
  func note(version: Int, of cluster: String) { versions.withLock { $0[cluster] = version } }
  /// Returns the databases that short-lived internal connections try, in order.
  func databases(of cluster: String) -> [String] {
    let others = ["template1"] + (databases.withLock { $0[cluster] } ?? storedDatabases(cluster))
    // `postgres` comes last if it has refused a connection recently, because each refusal adds a line to the server
    // log.
    return prefersFallback(cluster) ? others + [PostgreSQLServer.ownDatabase] : [PostgreSQLServer.ownDatabase] + others
  }
  /// Returns whether the database `postgres` has refused an internal connection within the last minute.
  func prefersFallback(_ cluster: String) -> Bool {
    fallbackUntil.withLock { $0[cluster].map { SystemClock.now < $0 } ?? false }
  }
  /// Records that the database `postgres` refused a connection, so that it is tried last for one minute.
  func preferFallback(_ cluster: String) {
    fallbackUntil.withLock { $0[cluster] = SystemClock.now.advanced(byMilliseconds: 60_000) }
  }
  private func storedDatabases(_ cluster: String) -> [String] {
    SystemFiles.text(of: databaseListPath(cluster))?.split(separator: "\n").map(String.init) ?? []
  }
  /// Records the databases to use if `postgres` and `template1` refuse connections.
  ///
  /// They are also written to a file, because a restarted process cannot query their names from the server while those
  /// two databases refuse connections.
  func note(databases names: [String], of cluster: String) {
    // The file has one name per line, so it cannot store a name that contains a line feed.
    let names = names.filter { !$0.contains("\n") }
    let isNew = databases.withLock { databases in
      defer { databases[cluster] = names }
      return databases[cluster] != names
    }
    guard isNew, storedDatabases(cluster) != names else { return }
    // An error is ignored, because this process uses the list in memory. A later process needs the file only if both
    // `postgres` and `template1` refuse connections.
    try? SystemFiles.write(names.map { $0 + "\n" }.joined(), to: databaseListPath(cluster), mode: 0o600)
  }
  private func databaseListPath(_ cluster: String) -> String { directories.secrets(of: cluster) + "/databases" }
}
