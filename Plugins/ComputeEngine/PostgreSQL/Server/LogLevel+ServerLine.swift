import BorealisClusterModel

extension LogLevel {
  /// How much a line of a server's log matters to the cluster, by the severity that PostgreSQL gives it; lines that
  /// continue another one are `info`.
  ///
  /// An `ERROR` is a statement that has failed, a `FATAL` a connection, a `PANIC` the server.
  init(ofServerLine line: String) {
    // "2026-12-19 17:00:00.123 UTC [4711] client backend ERROR:  …"
    let text = line.utf8
    guard let colon = text.indices.first(where: { text[$0...].starts(with: ":  ".utf8) }) else {
      self = .info
      return
    }
    switch line[..<colon].split(separator: " ").last {
    case "WARNING", "ERROR", "FATAL": self = .warning
    case "PANIC": self = .error
    default: self = .info
    }
  }
}
