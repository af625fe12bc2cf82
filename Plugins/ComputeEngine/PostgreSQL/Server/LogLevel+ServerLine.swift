import BorealisClusterModel

extension LogLevel {
  /// Derives the level from the severity in a line of the server log, and uses `info` for continuation lines.
  ///
  /// `ERROR` ends only a statement and `FATAL` only a connection, so both are warnings. `PANIC` ends the server.
  init(ofServerLine line: String) {
    // A line looks like this: "2026-12-19 17:00:00.123 UTC [4711] client backend ERROR:  …"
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
