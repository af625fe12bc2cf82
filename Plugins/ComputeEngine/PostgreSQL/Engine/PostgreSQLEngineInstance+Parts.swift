import BorealisFileSystem
import BorealisSystem

extension PostgreSQLEngineInstance {
  /// A component of an instance that can fail while this process keeps running.
  package enum Part: String, CaseIterable, Sendable {
    case server = "kill -9 of the server's first process"
    case mount = "its mount is lost"
    case processes = "kill -9 of all its processes"
  }
  /// Makes a component fail, for fault injection and tests.
  ///
  /// The instance is not notified, so it must detect the failure itself.
  package func lose(_ part: Part) {
    guard let database = attachment()?.database else { return }
    switch part {
    case .server: kill(database.server.pid, SIGKILL)
    case .mount: database.mount.abort()
    case .processes: ProcessTree.kill(database.server.pid)
    }
  }
}
