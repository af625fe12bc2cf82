import BorealisSystem

/// Replays the WAL of a source up to the last record that can be replayed; all calls block.
///
/// A server fails at such a record, and the next one gets it as its recovery target. The standby itself, its promotion,
/// its clones and its exports all use this class.
final class Replay: Sendable {
  /// The first record that cannot be replayed.
  struct End: Equatable, Sendable {
    let position: UInt64
    /// A clause such as "the source has created a tablespace, which must be dropped there".
    let reason: String

    /// The sentence for a copy that ends here, without the period.
    var loss: String {
      "the database lacks the source's commits from \(WALPosition.text(position)) on, where \(reason)"
    }
  }
  private struct State {
    var end: End?
    /// The error with which the startup process is ending, if it says anything about the record.
    var failure: String?
    var hasLowLimit: Bool = false
    /// Whether the WAL has more replication origins than the server has room for.
    var lacksOrigins: Bool = false
    var isOver: Bool = false
  }
  private static let attemptsMax: Int = 8
  private static let minimal: String = "the source has run with wal_level=minimal"
  /// Parts of the errors of a limit that the source has raised, and that the failed server leaves in the control file.
  private static let lowLimits: [String] = [
    "insufficient parameter", "is a lower setting than", "maximum number of prepared transactions",
  ]
  /// Parts of the errors that are caused by this machine or its settings, and so are no reason to give up any commit.
  private static let localCauses: [String] = [
    "No space left", "quota exceeded", "File too large", "Input/output error", "Read-only file system",
    "Transport endpoint", "connection abort", "Stale file", "Too many open files", "emporarily unavailable",
    "Interrupted system call", "memory", "terminating", "canceling", "KnownAssignedXids",
    "resource manager", "could not load library", "could not write", "could not extend", "could not fsync",
  ]
  private let state: Guarded<State> = Guarded(State())

  /// The record at which replay stops, if one has been found.
  var end: End? { state.withLock { $0.end } }
  /// Whether the latest server has ended its recovery, and has become a primary.
  var isOver: Bool { state.withLock { $0.isOver } }

  /// The settings of a server that has neither clients nor workers, and that waits for no other server.
  static let quietSettings: [String: String] = [
    "listen_addresses": "", "max_worker_processes": "0", "max_logical_replication_workers": "0", "autovacuum": "off",
    "archive_mode": "off", "synchronous_standby_names": "", "hot_standby": "off", "restore_command": "exit 1",
  ]
  /// Returns the settings of such a server that replays the local WAL, and then becomes a primary.
  static func endingSettings(version: Int) -> [String: String] {
    var settings: [String: String] = quietSettings
    settings["recovery_target_action"] = "promote"
    guard version == 13 else { return settings }
    // Unless it is a hot standby, which needs the source's limits, version 13 replays WAL of `wal_level=minimal`.
    (settings["hot_standby"], settings["max_worker_processes"]) = ("on", nil)
    settings["shared_preload_libraries"] = ""
    return settings
  }

  /// Takes a line of the server's log, whose prefix is `%m [%p] %b `.
  func note(_ line: String) {
    // Clients cannot forge the type of the process, because a line that continues another begins with a tab.
    guard !line.hasPrefix("\t"), let start = line.firstRange(of: "] ")?.upperBound else { return }
    if line[start...].hasPrefix("postmaster LOG:  database system is ready to accept connections") {
      state.withLock { $0.isOver = true }
    }
    guard line[start...].hasPrefix("startup "), let parts = line[start...].wholeMatch(of: /startup ([A-Z]+):  (.*)/)
    else { return }
    let (severity, message): (Substring, String) = (parts.1, String(parts.2))
    state.withLock { state in
      switch severity {
      case "DETAIL", "HINT": break
      case "FATAL", "PANIC":
        state.lacksOrigins = message.contains("could not find free replication state")
        state.hasLowLimit = state.lacksOrigins || Self.lowLimits.contains { message.contains($0) }
        state.failure = state.hasLowLimit || Self.localCauses.contains { message.contains($0) } ? nil : message
      case "CONTEXT": state.end = state.failure.flatMap { Self.end(at: message, after: $0) } ?? state.end
      default: state.failure = nil
      }
    }
  }
  private static func end(at context: String, after failure: String) -> End? {
    guard let record = context.prefixMatch(of: /WAL redo at ([0-9A-F]+\/[0-9A-F]+) for ([^:]+)/),
      let position = WALPosition.parse(String(record.1))
    else { return nil }
    if record.2 == "Tablespace/CREATE" {
      return End(position: position, reason: "the source has created a tablespace, which must be dropped there")
    }
    let isMinimal: Bool = record.2 == "XLOG/PARAMETER_CHANGE" && context.contains("wal_level=minimal")
    return End(
      position: position, reason: isMinimal ? minimal : "a record cannot be replayed (\(record.2): \(failure))")
  }

  /// Calls `attempt` with additional settings for a server, and again for as long as a failure shows how to avoid it.
  ///
  /// `attempt` must pass the server's log to `note`, and give the server at least the limits of the control file.
  func run<T>(in data: StoppedData, _ attempt: ([String: String]) throws -> T) throws -> T {
    var (attempts, origins): (Int, Int?) = (0, nil)
    let version: Int = Int(String(decoding: data.read("PG_VERSION"), as: UTF8.self).prefix(while: \.isNumber)) ?? 0
    while true {
      try withdrawFailedRecord(from: data)
      let target: End? = state.withLock { state in
        state = State(end: state.end)
        return state.end
      }
      var settings: [String: String] = ["log_error_verbosity": "default"]
      settings[DataRequirements.originLimit(version: version)] = origins.map { "\($0)" }
      if let target {
        settings["recovery_target_lsn"] = WALPosition.text(target.position)
        settings["recovery_target_inclusive"] = "off"
      }
      do { return try attempt(settings) } catch {
        attempts += 1
        if state.withLock({ $0.lacksOrigins }) { origins = (origins ?? 64) * 4 }
        guard attempts < Self.attemptsMax, state.withLock({ $0.hasLowLimit || $0.end != target }) else { throw error }
      }
    }
  }
  /// Undoes what a failed record has left in the control file, with which no server could stop before that record.
  private func withdrawFailedRecord(from data: StoppedData) throws(ServerError) {
    let control: [UInt8] = Array(data.read(ControlFile.path).prefix(ControlFile.bytesMax))
    // The server that has failed at this record may have been that of an earlier process.
    if let position = ControlFile.startOfMinimalWAL(in: control) {
      state.withLock { $0.end = End(position: position, reason: Self.minimal) }
    }
    guard let end, let changed = ControlFile.stopping(control, before: end.position) else { return }
    try data.overwrite(ControlFile.path, with: changed)
  }
}
