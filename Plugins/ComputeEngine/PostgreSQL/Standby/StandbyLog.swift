/// What the log of a standby's server says about its replication.
struct StandbyLog: Sendable {
  /// The messages after which retrying is useless, because the WAL is gone or the histories have diverged.
  private static let finalMessages: [String] = [
    "has already been removed", "forked off current database system timeline", "is not a child of",
    "is not in this server's history", "database system identifier differs", "can no longer access replication slot",
  ]

  var lastError: String?
  var finalError: String?
  /// Whether the server has tried to connect without an admission since its last stream began.
  var wasKeptOut: Bool = false
  /// Whether replay has paused, because the source has raised a parameter such as `max_connections`.
  var needsRestart: Bool = false
  /// Whether the process that replays has failed, which ends the server.
  var hasFailedReplay: Bool = false

  /// Returns the process and the severity, and the message, of a line about replication or replay.
  private static func parse(_ line: String) -> (head: Substring, message: String)? {
    // "2026-12-19 17:00:00.123 UTC [4711] walreceiver FATAL:  …"; clients cannot forge the type of the process.
    guard !line.hasPrefix("\t"), let start = line.firstRange(of: "] ")?.upperBound,
      line[start...].hasPrefix("walreceiver ") || line[start...].hasPrefix("startup ")
        || line[start...].hasPrefix("postmaster LOG:  startup process ("),
      let gap = line[start...].firstRange(of: ":  ")
    else { return nil }
    return (line[start..<gap.lowerBound], String(line[gap.upperBound...]))
  }

  mutating func note(_ line: String) {
    guard let (head, message) = Self.parse(line) else { return }
    if message.hasPrefix("startup process (") { hasFailedReplay = true }
    if message.hasPrefix("started streaming WAL") { (finalError, wasKeptOut) = (nil, false) }
    let isKeptOut: Bool = message.contains(PostgreSQLServer.admissionFile)
    if isKeptOut { wasKeptOut = true }
    // The monitor itself ends connections and refuses new ones.
    if head.hasSuffix("FATAL"), !isKeptOut, !message.contains("administrator command") { lastError = message }
    if Self.finalMessages.contains(where: { message.contains($0) }) { finalError = message }
    if message.contains("insufficient parameter settings") { needsRestart = true }
  }
}
