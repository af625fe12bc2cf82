import BorealisCore
import BorealisSystem
import Synchronization

/// What the engine has learned about the databases of its clusters.
final class ClusterNotes: Sendable {
  private let directories: ServerDirectories
  /// What servers keep of the passwords of `ClusterRole`, by cluster.
  private let verifiers = Mutex<[String: (text: String, passwordCount: Int)]>([:])
  /// Databases that let in, by cluster, besides `postgres` and `template1`.
  private let databases = Mutex<[String: [String]]>([:])
  /// Until when a cluster's database `postgres` is not tried first, since it did not let in.
  private let homeless = Mutex<[String: Instant]>([:])
  /// The major version of each cluster's servers, once one has started here.
  private let versions = Mutex<[String: Int]>([:])

  init(_ directories: ServerDirectories) { self.directories = directories }

  /// Returns the verifier that this process has given `ClusterRole` for its current password, if it has.
  func verifier(of cluster: String) -> String? {
    verifiers.withLock { $0[cluster] }.flatMap { $0.passwordCount == directories.clusterPasswordCount ? $0.text : nil }
  }
  /// Notes what a writer is told to keep of it.
  func note(verifier: String, of cluster: String) {
    verifiers.withLock { $0[cluster] = (verifier, directories.clusterPasswordCount) }
  }
  /// The major version of a cluster's servers; 0: none has started here.
  func version(of cluster: String) -> Int { versions.withLock { $0[cluster] ?? 0 } }
  /// Notes the version of a server that has started.
  func note(version: Int, of cluster: String) { versions.withLock { $0[cluster] = version } }
  /// Databases for the cluster's own connections that end at once, in the order in which they are to be tried.
  func databases(of cluster: String) -> [String] {
    let others = ["template1"] + (databases.withLock { $0[cluster] } ?? noted(cluster))
    // Each refusal is a line in the server's log.
    return isHomeless(cluster) ? others + [PostgreSQLServer.ownDatabase] : [PostgreSQLServer.ownDatabase] + others
  }
  /// Whether the database `postgres` has not let the cluster in lately.
  func isHomeless(_ cluster: String) -> Bool {
    homeless.withLock { $0[cluster].map { SystemClock.now < $0 } ?? false }
  }
  /// Notes that it has not: for a minute it is not tried first.
  func noteHomeless(_ cluster: String) {
    homeless.withLock { $0[cluster] = SystemClock.now.advanced(byMilliseconds: 60_000) }
  }
  private func noted(_ cluster: String) -> [String] {
    SystemFiles.text(of: databaseNote(cluster))?.split(separator: "\n").map(String.init) ?? []
  }
  /// Notes which others there are; kept over restarts, since the next start may need one.
  func note(databases names: [String], of cluster: String) {
    // One in a line: there may be line feeds in names.
    let names = names.filter { !$0.contains("\n") }
    let isNew = databases.withLock { databases in
      defer { databases[cluster] = names }
      return databases[cluster] != names
    }
    guard isNew, noted(cluster) != names else { return }
    try? SystemFiles.write(names.map { $0 + "\n" }.joined(), to: databaseNote(cluster), mode: 0o600)
  }
  private func databaseNote(_ cluster: String) -> String { directories.secrets(of: cluster) + "/databases" }
}
