import BorealisComputeEngine
import BorealisCore

/// Decides from which server a standby streams, and how far behind it is.
///
/// The lag is the time since the source was first seen beyond the replayed position, so no two clocks are compared.
struct StandbyWatch {
  /// An answer of the source.
  struct Source {
    let host: StandbySource.Host
    /// The end of the WAL that it can send.
    let position: UInt64
    /// The value of `synchronous_standby_names`.
    let synchronousNames: String
  }
  /// An answer of the standby's own server.
  struct Local {
    let isStreaming: Bool
    let replayed: UInt64
    /// The time since the last replayed commit according to its timestamp, or nil if none was replayed.
    let commitAgeMilliseconds: Double?
  }
  struct Observation {
    /// The source's answer, or why there is none.
    var source: Result<Source, SQLError>
    /// The server's answer, or nil while it starts.
    var local: Local?
    var log: StandbyLog = StandbyLog()
    var isShortOfSpace: Bool = false
    /// Whether replay stops before the creation of a tablespace.
    var hasTablespace: Bool = false
  }
  /// The number of positions that are remembered; beyond it, neighbors are merged, which can only overstate the lag.
  private static let samplesMax: Int = 4096
  static let copyRemedy: String = "stop the cluster, and start it with `borealis up DIRECTORY --copy-again`"

  private let title: String
  /// The server from which the standby may stream.
  private(set) var upstream: StandbySource.Host?
  /// The server that the standby cannot follow, and why.
  private(set) var ended: (host: StandbySource.Host, reason: String)?
  /// The position that the source has reported last.
  private(set) var sourcePosition: UInt64 = 0
  /// The positions of the source that have not been replayed, and when they were first seen.
  private var samples: [(position: UInt64, at: Instant)] = []
  /// Whether replay has reached any position that this watch has seen.
  private var hasCaughtUp: Bool = false
  private var lastReplayed: UInt64 = .max

  init(title: String) { self.title = title }

  /// Updates `upstream`, and returns the state of the replication.
  mutating func observe(_ seen: Observation, at now: Instant) -> ExternalReplication {
    let isStreaming: Bool = seen.local?.isStreaming == true
    // A server streams only after it has replayed the WAL that it already has.
    let isReplaying: Bool = seen.local.map { $0.replayed > exchange(&lastReplayed, with: $0.replayed) } ?? false
    if let reason = seen.log.finalError, let upstream, !isStreaming { ended = (upstream, reason) }
    var result: ExternalReplication = ExternalReplication(.source, name: title, state: .retrying)
    switch seen.source {
    case .failure(let error):
      // A source that shuts down refuses connections while it still sends its last WAL.
      if !isStreaming { upstream = nil }
      result.problem = "the source cannot be queried (\(error.message)); check it, or correct --standby-of"
    case .success(let source):
      if ended?.host != source.host { ended = nil }
      if let local = seen.local { measure(source.position, local, at: now, into: &result) }
      sourcePosition = source.position
      let obstacle: String? =
        StandbySource.isSelected(by: source.synchronousNames)
        ? "it is suspended, because \(StandbySource.synchronousProblem)"
        : seen.isShortOfSpace ? "it is suspended, because the disk is nearly full; free some space" : nil
      upstream = obstacle == nil && ended == nil ? source.host : nil
      (result.state, result.problem) = obstacle.map { (.failed, $0) } ?? (.running, nil)
      if obstacle == nil, seen.local == nil {
        result.state = .unknown
      } else if obstacle == nil, !isStreaming, !isReplaying {
        result.state = .retrying
        result.problem =
          "no WAL arrives (\(seen.log.lastError ?? "see the instance's log")); if the source no longer has the WAL or "
          + "the history of this standby, \(Self.copyRemedy)"
      }
    }
    if seen.hasTablespace, let host = upstream ?? ended?.host {
      (ended, upstream) = ((host, "the source has created a tablespace, which must be dropped there"), nil)
    }
    if let ended {
      result.problem =
        "it has stopped (\(ended.reason)); the data and the backup are kept. To follow again, \(Self.copyRemedy)"
      (result.state, result.lagBytes, result.lagMilliseconds) = (.failed, nil, nil)
    }
    return result
  }

  private mutating func measure(
    _ position: UInt64, _ local: Local, at now: Instant, into result: inout ExternalReplication
  ) {
    // After a failover, the new primary can be behind the positions of the old one.
    if let first = samples.firstIndex(where: { $0.position > position }) {
      samples[first].position = position
      samples.removeSubrange((first + 1)...)
    }
    if samples.last?.position != position { samples.append((position, now)) }
    let reached: Int = samples.prefix { $0.position <= local.replayed }.count
    samples.removeFirst(reached)
    hasCaughtUp = hasCaughtUp || reached > 0
    if samples.count > Self.samplesMax {
      samples = stride(from: 0, to: samples.count, by: 2).map {
        (samples[min($0 + 1, samples.count - 1)].position, samples[$0].at)
      }
    }
    result.lagBytes = position - min(position, local.replayed)
    let waited: Double = samples.first.map { Double(now.nanoseconds(since: $0.at)) / 1e6 } ?? 0
    // The watch does not know for how long the standby had been behind before it started.
    result.lagMilliseconds = hasCaughtUp ? waited : max(waited, local.commitAgeMilliseconds ?? 0)
  }
}

/// What the log of a standby's server says about its replication.
struct StandbyLog: Sendable {
  /// The messages after which retrying is useless, because the WAL is gone or the histories have diverged.
  private static let finalMessages: [String] = [
    "has already been removed", "forked off current database system timeline", "is not a child of",
    "is not in this server's history", "database system identifier differs", "can no longer access replication slot",
  ]

  var lastError: String?
  var finalError: String?
  /// Whether replay has paused, because the source has raised a parameter such as `max_connections`.
  var needsRestart: Bool = false

  /// Returns the process and the severity, and the message, of a line that replication or replay has logged.
  private static func parse(_ line: String) -> (head: Substring, message: String)? {
    // "2026-12-19 17:00:00.123 UTC [4711] walreceiver FATAL:  …"; clients cannot forge the type of the process.
    guard !line.hasPrefix("\t"), let start = line.firstRange(of: "] ")?.upperBound,
      line[start...].hasPrefix("walreceiver ") || line[start...].hasPrefix("startup "),
      let gap = line[start...].firstRange(of: ":  ")
    else { return nil }
    return (line[start..<gap.lowerBound], String(line[gap.upperBound...]))
  }
  /// Returns the position of the record if a line says that the creation of a tablespace has failed.
  static func failedTablespace(in line: String) -> String? {
    guard line.contains("Tablespace/CREATE"), let (head, message) = parse(line), head == "startup CONTEXT" else {
      return nil
    }
    // The location of a tablespace inside the data directory is empty.
    return message.prefixMatch(of: /WAL redo at ([0-9A-F]+\/[0-9A-F]+) for Tablespace\/CREATE: [0-9]+ "\//).map {
      String($0.1)
    }
  }

  mutating func note(_ line: String) {
    guard let (head, message) = Self.parse(line) else { return }
    if message.hasPrefix("started streaming WAL") { finalError = nil }
    if head.hasSuffix("FATAL"), !message.contains("administrator command") { lastError = message }
    if Self.finalMessages.contains(where: { message.contains($0) }) { finalError = message }
    if message.contains("insufficient parameter settings") { needsRestart = true }
  }
}
