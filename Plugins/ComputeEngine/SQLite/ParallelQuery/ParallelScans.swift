import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem
import CBorealisSQLite

/// Runs the large scans of one connection on pages that the storage nodes have filtered.
///
/// The scans are found in the statement's *listing*, the bytecode that `EXPLAIN` returns. A filtered page lacks rows,
/// so no other statement may see it. It never reaches the volume's cache, and stays in SQLite's own cache only while
/// its statement runs, during which the connection runs nothing else.
final class ParallelScans {
  /// The values of `PRAGMA parallel_query`; `force` also filters small tables and cached pages.
  enum Mode: String { case on, off, force }
  typealias Run = (SQLiteStatement, _ body: (() -> SQLRow) -> Bool) throws(SQLiteError) -> Void

  /// The number of bytecode instructions for which a statement is first tried without Parallel Query.
  private static let instructionsMax: Int32 = 2000
  /// The versions of SQLite whose listings `ScanPlan` is written for.
  private static let versions: Range<Int32> = 3_037_000..<4_000_000

  var mode = Mode.on
  /// The pages and bytes that filtering saved in the last statement, for `PRAGMA parallel_query_status`.
  private(set) var last = ParallelQueryCounts()
  private let connection: OpaquePointer
  private unowned let handle: DatabaseHandle
  private let total: Guarded<ParallelQueryCounts>

  init?(_ connection: OpaquePointer, _ handle: DatabaseHandle, addingTo total: Guarded<ParallelQueryCounts>) {
    guard Self.versions.contains(sqlite3_libversion_number()) else { return nil }
    (self.connection, self.handle, self.total) = (connection, handle, total)
  }

  func run(
    _ statement: SQLiteStatement, _ parameters: [SQLValue], _ body: (() -> SQLRow) -> Bool, with run: @escaping Run
  )
    throws(SQLiteError)
  {
    guard !statement.isPragma else { return try run(statement, body) }
    last = ParallelQueryCounts()
    guard !statement.mayCommit, statement.mayScan,
      mode == .force || mode == .on && handle.layout.size >= TableScan.bytesMin,
      sqlite3_txn_state(connection, nil) != SQLITE_TXN_WRITE
    else { return try run(statement, body) }
    // A statement that finishes within `rowsIfShort` needs no listing. One run in 256 skips that call and gets the
    // listing anyway. If the listing has no table scan, `mayScan` becomes false, which saves later runs the overhead of
    // `rowsIfShort`.
    if mode == .on, statement.runCount % 256 != 8, let rows = rowsIfShort(statement, with: run) {
      for row in rows { _ = body { row } }
      return
    }
    // `holder` is left unfinished to keep a read transaction open, so that the listing and the scan see the same
    // snapshot and schema.
    guard let holder = prepare("SELECT count(*) FROM sqlite_schema"), holder.step() == SQLITE_ROW,
      let plan = plan(of: statement, parameters), let fresh = prepare(statement.sql)
    else { return try run(statement, body) }
    defer { holder.reset() }
    if plan.isEmpty { statement.noteHasNoScan() }
    let scans = plan.compactMap { TableScan(root: $0, $1, of: handle, isForced: mode == .force) }
    guard !scans.isEmpty else { return try run(statement, body) }
    let cached = dropCache()
    handle.scans = scans
    defer {
      handle.scans = []
      // If more bytes remain in SQLite's cache than before the scan, a filtered page may be among them. A later
      // statement could return or write that page, so the handle must not be used again.
      if dropCache() > cached { handle.isBroken = true }
      for scan in scans { last.add(scan.counts) }
      total.withLock { $0.add(last) }
    }
    // The newly prepared copy runs, because `statement` was prepared earlier and its plan may differ from the listing.
    try run(fresh, body)
  }

  /// Tries a statement without Parallel Query, and returns nil if it fails, runs long or has more than one row.
  private func rowsIfShort(_ statement: SQLiteStatement, with run: Run) -> [SQLRow]? {
    var rows: [SQLRow] = []
    statement.resetInstructionCount()
    sqlite3_progress_handler(connection, Self.instructionsMax, { _ in 1 }, nil)
    defer { sqlite3_progress_handler(connection, 0, nil, nil) }
    do throws(SQLiteError) {
      try run(statement) { row in
        rows.append(row())
        return rows.count < 2
      }
    } catch { return nil }
    return rows.count < 2 ? rows : nil
  }
  private func prepare(_ sql: String) -> SQLiteStatement? { SQLiteStatement.prepare(connection, sql[...]).statement }

  private func plan(of statement: SQLiteStatement, _ parameters: [SQLValue]) -> [(root: Int, filter: LeafFilter)]? {
    // The filter works only if the database header shows the volume's page size, no reserved bytes per page, and UTF-8.
    guard let header = handle.wholePage(1), Int(header[16]) << 8 == handle.pageSize, header[20] == 0, header[59] == 1,
      let explain = prepare("EXPLAIN " + statement.sql), explain.parameterCount == parameters.count,
      explain.bind(parameters) == SQLITE_OK
    else { return nil }
    var (listing, code) = ([SQLRow](), explain.step())
    while code == SQLITE_ROW {
      listing.append(explain.row())
      code = explain.step()
    }
    return code == SQLITE_DONE ? ScanPlan(listing) { explain.value(ofParameter: $0, in: parameters) }.scans : nil
  }
  /// Drops all pages from SQLite's cache that no statement uses, and returns the cache's remaining size in bytes.
  private func dropCache() -> Int32 {
    var (bytes, highest): (Int32, Int32) = (0, 0)
    sqlite3_db_release_memory(connection)
    sqlite3_db_status(connection, SQLITE_DBSTATUS_CACHE_USED, &bytes, &highest, 0)
    return bytes
  }

  /// Answers `PRAGMA parallel_query` or `PRAGMA parallel_query_status`; a nil text is an empty result.
  static func pragma(_ name: String, _ value: String?, of scans: ParallelScans?) -> (code: Int32, text: String?) {
    guard name == "parallel_query" else {
      guard let last = scans?.last, last.pagesPruned > 0 else { return (SQLITE_OK, nil) }
      return (SQLITE_OK, "Parallel Query: \(last.pagesPruned) pages pruned, \(ByteCount(last.bytesSaved)) saved")
    }
    guard let value else { return (SQLITE_OK, (scans?.mode ?? .off).rawValue) }
    guard let mode = Mode(rawValue: value.lowercased()) else {
      return (SQLITE_ERROR, "parallel_query is on, off or force")
    }
    guard scans != nil || mode == .off else {
      return (SQLITE_ERROR, "Parallel Query is not enabled; start the cluster with --parallel-query or ParallelQuery()")
    }
    scans?.mode = mode
    return (SQLITE_OK, nil)
  }
}
