import BorealisComputeEngine
import BorealisCore
import BorealisSystem
import CBorealisPQ

/// A connection to the source of a standby cluster, for SQL or for replication commands.
///
/// All calls block, but none waits indefinitely for a source that hangs. All values are text, and NULL is empty.
final class SourceSession {
  /// What `receive` has found in a stream.
  enum Message {
    case data([UInt8])
    case none
    case end
  }
  private static let connectMilliseconds: UInt64 = 5000
  /// The search path keeps the source's users from substituting a function, because the session may be a superuser's.
  private static let setup: String = """
    SELECT pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', false),
      CASE WHEN pg_catalog.current_setting('idle_session_timeout', true) IS NOT NULL
        THEN pg_catalog.set_config('idle_session_timeout', '0', false) END
    """

  let host: StandbySource.Host
  private let session: PQSession
  private var connection: OpaquePointer { session.connection }
  /// The major version.
  var version: Int { Int(PQserverVersion(connection)) / 10_000 }

  init(_ source: StandbySource, _ host: StandbySource.Host, database: String? = nil, isReplication: Bool = false)
    throws(SQLError)
  {
    self.host = host
    session = try PQSession(
      source.target(host, database: database, isReplication: isReplication),
      timeoutMilliseconds: Self.connectMilliseconds)
    if !isReplication { try rows(Self.setup) }
  }
  /// Connects to the source's only host, or to the first one that is a primary.
  static func connect(to source: StandbySource) throws(SQLError) -> SourceSession {
    var reasons: [String] = []
    for host in source.hosts {
      do throws(SQLError) {
        let session: SourceSession = try SourceSession(source, host)
        guard source.hosts.count > 1, try session.isInRecovery() else { return session }
        reasons.append("\(host) is a standby")
      } catch { reasons.append(error.message.split(separator: "\n").first.map(String.init) ?? "") }
    }
    throw SQLError(.unavailable, reasons.joined(separator: "; "))
  }

  func isInRecovery() throws(SQLError) -> Bool { try texts("SELECT pg_is_in_recovery()") == ["t"] }
  /// Creates a physical slot unless it exists, and returns whether it was created.
  func ensureSlot(_ name: String) throws(SQLError) -> Bool {
    try !rows(
      """
      SELECT pg_create_physical_replication_slot('\(name)', true)
      WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '\(name)')
      """
    ).isEmpty
  }

  /// Runs one statement, and returns its rows.
  @discardableResult
  func rows(_ sql: String, timeout: Duration = .seconds(15)) throws(SQLError) -> [[String]] {
    let deadline: ContinuousClock.Instant = .now + timeout
    try send(sql)
    let rows: [[String]]? = try nextResult { .now < deadline }
    while try nextResult(while: { .now < deadline }) != nil {}
    return rows ?? []
  }
  /// Returns the first column of a query's result.
  func texts(_ sql: String, timeout: Duration = .seconds(15)) throws(SQLError) -> [String] {
    try rows(sql, timeout: timeout).compactMap(\.first)
  }

  func send(_ command: String) throws(SQLError) { if PQsendQuery(connection, command) != 1 { throw lost } }
  /// Returns the rows of the command's next result, which has none if it begins a stream, or nil after the last one.
  func nextResult(while isWanted: () -> Bool) throws(SQLError) -> [[String]]? {
    while PQisBusy(connection) == 1 {
      guard isWanted() else { throw SQLError(.unavailable, "\(host) has not answered") }
      Self.wait(for: [self])
      guard PQconsumeInput(connection) == 1 else { throw lost }
    }
    guard let result = PQgetResult(connection) else { return nil }
    defer { PQclear(result) }
    guard PQresultStatus(result) != PGRES_FATAL_ERROR else { throw PQSession.error(result, nil, nil) }
    return (0..<PQntuples(result)).map { row in
      (0..<PQnfields(result)).map { String(cString: PQgetvalue(result, row, $0)) }
    }
  }
  /// Returns the next message of a stream without waiting for it.
  func receive() throws(SQLError) -> Message {
    var buffer: UnsafeMutablePointer<CChar>?
    var count: Int32 = PQgetCopyData(connection, &buffer, 1)
    if count == 0 {
      guard PQconsumeInput(connection) == 1 else { throw lost }
      count = PQgetCopyData(connection, &buffer, 1)
    }
    guard count >= -1 else { throw lost }
    guard count > 0 else { return count == 0 ? .none : .end }
    defer { PQfreemem(buffer) }
    return .data(Array(UnsafeRawBufferPointer(start: buffer, count: Int(count))))
  }
  func reply(_ bytes: [UInt8]) throws(SQLError) {
    let characters: [CChar] = bytes.map { CChar(truncatingIfNeeded: $0) }
    guard PQputCopyData(connection, characters, Int32(bytes.count)) == 1, PQflush(connection) == 0 else { throw lost }
  }
  /// Waits for at most 100 ms until one of the sessions has input.
  static func wait(for sessions: [SourceSession]) {
    var pollers: [pollfd] = sessions.map { pollfd(fd: PQsocket($0.connection), events: Int16(POLLIN), revents: 0) }
    _ = poll(&pollers, nfds_t(pollers.count), 100)
  }
  private var lost: SQLError {
    let reason: Substring = PQSession.trimmed(PQerrorMessage(connection)).prefix { $0 != "\n" }
    return SQLError(.connectionLost, "the connection to \(host) was lost: \(reason)")
  }
}

extension StandbySource {
  /// The user and the database of the URI.
  var login: LoginFinder.Login {
    let values: [String: String] = hosts.first.flatMap { target($0).custom?.values } ?? [:]
    return (values["user"] ?? "", values["dbname"] ?? "")
  }
}

/// A position in PostgreSQL's WAL.
enum WALPosition {
  /// The size of a WAL segment, which is the only one that a cluster supports.
  static let segmentBytes: UInt64 = 16 << 20

  /// Parses a text such as `0/1A2B3C4D`.
  static func parse(_ text: String) -> UInt64? {
    let halves: [UInt32] = text.split(separator: "/").compactMap { UInt32($0, radix: 16) }
    return halves.count == 2 ? UInt64(halves[0]) << 32 | UInt64(halves[1]) : nil
  }
  static func text(_ position: UInt64) -> String {
    [position >> 32, position & 0xFFFF_FFFF].map { String($0, radix: 16, uppercase: true) }.joined(separator: "/")
  }
  /// Returns the name of the segment that contains a position.
  static func fileName(_ position: UInt64, timeline: UInt64) -> String {
    [timeline, position >> 32, (position & 0xFFFF_FFFF) / segmentBytes].map { hexadecimal($0, digits: 8) }.joined()
      .uppercased()
  }
}
