import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// Detects a server that refuses clients because the cluster's own connections are stuck in their startup.
///
/// Such backends hold one of the `max_connections` slots but are not listed in `pg_stat_activity`, so they are found by
/// their process titles.
struct SlotWatch: Sendable {
  /// The time between two scans of the server's processes, in milliseconds.
  private static let scanMilliseconds: UInt64 = 1000
  /// The time after a refusal for which the processes are scanned, in milliseconds.
  private static let memoryMilliseconds: UInt64 = 10_000

  /// When the server last refused a connection for lack of slots.
  var refusedAt: Instant?
  /// The number of the cluster's backends that were starting up in both of the last two scans.
  private(set) var stuck = 0
  private var starting: Set<pid_t> = []
  private var nextScan = Instant.zero

  /// Whether the stuck backends hold more slots than are reserved for the cluster.
  var isExhausted: Bool { stuck > ServerParameter.reservedConnections }

  /// Returns whether a line of the server log reports that a client was refused for lack of connection slots.
  static func isRefusal(_ line: String) -> Bool {
    line.contains("FATAL:  sorry, too many clients") || line.contains("FATAL:  remaining connection slots")
  }
  /// Returns whether a process title belongs to a connection of the cluster that has not finished its startup.
  ///
  /// A backend that waits for a lock held by a user has a title that ends in "waiting". It does not count, because the
  /// user's transaction causes that delay.
  static func isOwnStartup(_ title: String) -> Bool {
    // A title looks like "postgres: INSTANCE: USER DATABASE [local] startup". "[local]" denotes the server's private
    // Unix socket, so such a connection counts as the cluster's whatever its user is.
    let words = title.prefix { $0 != "\0" }.split(separator: " ")
    guard words.count > 5, words.last == "startup" || words.last == "authentication" else { return false }
    return words[2] == ClusterRole.name || words[words.count - 2] == "[local]"
  }
  /// Returns whether the caller should scan the processes now and pass the result to `note`.
  mutating func beginScan(_ now: Instant) -> Bool {
    guard isExhausted || refusedAt.map({ now < $0.advanced(byMilliseconds: Self.memoryMilliseconds) }) == true else {
      starting = []
      return false
    }
    guard now >= nextScan else { return false }
    nextScan = now.advanced(byMilliseconds: Self.scanMilliseconds)
    return true
  }
  /// Records the cluster's backends that are starting up.
  mutating func note(_ backends: [pid_t]) {
    stuck = starting.intersection(backends).count
    starting = Set(backends)
  }
}

extension PostgreSQLEngineInstance {
  /// Fails a health check if the server refuses clients because of the cluster's own connections.
  func checkSlots(_ server: PostgreSQLServer) throws(EngineError) {
    if state.withLock({ $0.own.slots.beginScan(SystemClock.now) }) {
      // The scan runs on its own thread, so that it cannot make the health check time out. A later check sees its
      // result.
      _ = WorkerThread { [self] in
        let backends = ProcessTree.children(of: server.pid, titled: SlotWatch.isOwnStartup)
        state.withLock { $0.own.slots.note(backends) }
      }
    }
    let slots = state.withLock { $0.own.slots }
    guard slots.isExhausted else { return }
    throw EngineError(
      .unresponsive, identifier,
      "the server refuses clients because \(slots.stuck) of the cluster's own connections are stuck in their startup")
  }
}
