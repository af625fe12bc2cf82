import BorealisFileSystem
import BorealisSystem

extension PostgreSQLEngineInstance {
  /// What can be lost of an instance on its own, while this process goes on.
  package enum Part: String, CaseIterable, Sendable {
    case server = "kill -9 of the server's first process"
    case mount = "its mount is lost"
    case processes = "kill -9 of all its processes"
  }
  /// Loses a part, for drills and tests; nothing here knows: that has to be found out.
  package func lose(_ part: Part) {
    guard let database = attachment()?.database else { return }
    switch part {
    case .server: kill(database.server.pid, SIGKILL)
    case .mount: database.mount.abort()
    case .processes: ProcessTree.kill(database.server.pid)
    }
  }
}
