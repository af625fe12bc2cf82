import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// The sessions of a comparison on a writer and on one of its readers, and the account of their work.
///
/// It is for one thread, and every call blocks.
package final class ComparisonSessions {
  package enum Side: Hashable, Sendable { case writer, reader }
  /// Runs a statement in a session, which ends when the closure is released.
  package typealias Query = (String) throws -> [[SQLValue]]
  /// A reason why the servers cannot be compared at the moment.
  package struct Failure: Error, CustomStringConvertible {
    package let description: String
  }

  let isMariaDB: Bool
  /// Is called before and after each statement that counts as work.
  var onWork: (Side, _ isRunning: Bool) -> Void = { _, _ in }
  /// The time after which the server ends a statement, or 0 for no limit.
  let statementMilliseconds: Int
  private let connect: (Side) throws -> Query
  private var sessions: [Side: Query] = [:]
  private var work: [Side: ComparisonWork] = [:]
  /// The shortest time of a statement, which is mostly that of the network and so does not count as work.
  private var roundTrips: [Side: Double] = [:]
  /// The bytes that each server had read before the first statement of the current step.
  private var readBytes: [Side: UInt64] = [:]
  private var writerIdentity: [[SQLValue]]?

  package init(isMariaDB: Bool, statementMilliseconds: Int, connect: @escaping (Side) throws -> Query) {
    (self.isMariaDB, self.statementMilliseconds, self.connect) = (isMariaDB, statementMilliseconds, connect)
  }

  // MARK: Sessions

  /// Opens a session that cannot write.
  ///
  /// It keeps the server's value of each setting in `inheritedSettings`. A table's generated columns are prepared under
  /// those of the session that opens the table, and other sessions then compute their values in the same way.
  func open(_ side: Side) throws -> Query {
    let query: Query = try connect(side)
    let own: String =
      isMariaDB
      ? "query_cache_type = OFF, optimizer_switch = 'extended_keys=on', system_versioning_asof = DEFAULT"
      : "information_schema_stats_expiry = 0, optimizer_switch = 'use_index_extensions=on', "
        + "range_optimizer_max_mem_size = 0, show_gipk_in_create_table_and_information_schema = ON"
    let modes: [String] = ["NO_BACKSLASH_ESCAPES", "NO_UNSIGNED_SUBTRACTION"].map {
      "CASE WHEN FIND_IN_SET('\($0)', @@GLOBAL.sql_mode) > 0 THEN '\($0)' END"
    }
    _ = try query(
      """
      SET NAMES utf8mb4, sql_mode = CONCAT_WS(',', 'ALLOW_INVALID_DATES', \(modes.joined(separator: ", "))), \
      time_zone = '+00:00', autocommit = 1, completion_type = 'NO_CHAIN', \
      sql_select_limit = 18446744073709551615, sql_big_selects = 1, sql_auto_is_null = 0, sql_quote_show_create = 1, \
      lock_wait_timeout = 1, innodb_lock_wait_timeout = 1, wait_timeout = 31536000, \
      \(timeout(milliseconds: statementMilliseconds)), \(own)
      """)
    _ = try query("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY")
    guard side == .writer else { return query }
    // A backtrack gives the writer a new identity, and the reader then has transactions that the writer lacks.
    let identity: [[SQLValue]] = try query("SELECT @@GLOBAL.server_id")
    guard identity == writerIdentity ?? identity else { throw Failure(description: "the writer has been replaced") }
    writerIdentity = identity
    return query
  }
  /// Returns the settings that affect computed values and follow the parameters, so that they can differ for a while.
  func inheritedSettings(_ side: Side) throws -> [[SQLValue]] {
    try query(side, "SELECT @@sql_mode, @@div_precision_increment, @@lc_time_names, @@default_week_format")
  }
  func session(_ side: Side) throws -> Query {
    let query: Query = try sessions[side] ?? open(side)
    sessions[side] = query
    return query
  }
  /// Ends the sessions, and with them their transactions; the next statements open new ones.
  package func close() { sessions = [:] }
  /// Returns the assignment that limits the time of each statement.
  func timeout(milliseconds: Int) -> String {
    isMariaDB ? "max_statement_time = \(Double(milliseconds) / 1000)" : "max_execution_time = \(milliseconds)"
  }
  /// Returns the assignments that make the server end a session that has sent nothing for a time.
  func idleTimeout(seconds: Int) -> String {
    let own: [String] = isMariaDB ? ["idle_transaction_timeout", "idle_readonly_transaction_timeout"] : []
    return (["wait_timeout"] + own).map { "\($0) = \(seconds)" }.joined(separator: ", ")
  }

  // MARK: Work

  /// Runs a statement, and counts its time as work.
  func query(_ side: Side, _ sql: String) throws -> [[SQLValue]] {
    let (query, begin): (Query, Instant) = (try session(side), SystemClock.now)
    onWork(side, true)
    defer {
      onWork(side, false)
      let seconds: Double = Double(SystemClock.now.nanoseconds(since: begin)) / 1e9
      let roundTrip: Double = min(seconds, roundTrips[side] ?? seconds)
      roundTrips[side] = roundTrip
      // Even the shortest statement takes some CPU time.
      work[side, default: ComparisonWork()].seconds += seconds - roundTrip + 0.0001
    }
    return try query(sql)
  }
  /// Runs a statement that reads a table, and also counts the bytes that the server reads from now on.
  func read(_ side: Side, _ sql: String) throws -> [[SQLValue]] {
    if readBytes[side] == nil { readBytes[side] = try bytesRead(by: side) }
    return try query(side, sql)
  }
  private func bytesRead(by side: Side) throws -> UInt64 {
    try query(side, "SHOW GLOBAL STATUS LIKE 'Innodb_data_read'").first.flatMap { UInt64("\($0[1])") } ?? 0
  }
  /// The working time on both servers since the last call of `endStep`.
  package var seconds: Double { (work[.writer]?.seconds ?? 0) + (work[.reader]?.seconds ?? 0) }
  /// Returns the work since the last call.
  package func endStep() -> (writer: ComparisonWork, reader: ComparisonWork) {
    for side in [Side.writer, .reader] {
      // The reads of a server that no longer answers do not matter.
      guard let before = readBytes.removeValue(forKey: side), let after = try? bytesRead(by: side) else { continue }
      work[side]?.bytes = after - min(after, before)
    }
    defer { work = [:] }
    return (work[.writer] ?? ComparisonWork(), work[.reader] ?? ComparisonWork())
  }
  /// Returns the pace for the current sizes of the servers; `replicationUser` is the account of the readers.
  package func pace(replicationUser: String = "") throws -> ComparisonPace {
    let pools: [UInt64] = try [Side.writer, .reader].map { side in
      try query(side, "SELECT @@GLOBAL.innodb_buffer_pool_size").first.flatMap { UInt64("\($0[0])") } ?? 0
    }
    let readers: [[SQLValue]] = try query(
      .writer,
      "SELECT id FROM information_schema.processlist WHERE user = '\(replicationUser)' AND command LIKE 'Binlog Dump%'")
    return ComparisonPace(poolBytes: pools.min() ?? 0, readers: max(1, readers.count))
  }

  // MARK: Positions

  /// Returns whether the reader applies, within a time, every transaction that is visible in a session of the writer.
  func catchUp(with writer: Query, milliseconds: Int) throws -> Bool {
    func value(_ variable: String) throws -> String {
      try writer("SELECT @@GLOBAL.\(variable)").first.map { ComparisonSQL.text($0[0]) } ?? ""
    }
    // MySQL moves a GTID from `gtid_owned` to `gtid_executed` only after the transaction has become visible.
    let sets: [String] =
      try isMariaDB ? [value("gtid_binlog_pos")] : [Self.withoutOwners(value("gtid_owned")), value("gtid_executed")]
    let position: String = ComparisonSQL.string(sets.filter { !$0.isEmpty }.joined(separator: ","))
    let function: String = isMariaDB ? "MASTER_GTID_WAIT" : "WAIT_FOR_EXECUTED_GTID_SET"
    return try session(.reader)("SELECT \(function)(\(position), \(Double(milliseconds) / 1000))") == [[.integer(0)]]
  }
  /// Turns a value of `gtid_owned`, such as `UUID:5#12:6#13`, into a set of GTIDs.
  static func withoutOwners(_ owned: String) -> String {
    let pieces: [Substring] = owned.split(separator: "#", omittingEmptySubsequences: false)
    return (pieces.prefix(1) + pieces.dropFirst().map { $0.drop(while: \.isNumber) }).joined()
  }
}
