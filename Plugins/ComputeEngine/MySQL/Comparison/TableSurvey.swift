import BorealisComputeEngine

/// Finds the tables of a reader that have changed, by reading a marker of one table at a time; every call blocks.
///
/// Only the reader is queried, and only if it has applied a transaction since the last survey began.
struct TableSurvey {
  /// The query for the position that the reader has applied.
  private let positionQuery: String
  /// The time from which a new table counts as changed, in seconds since 1970.
  private let since: UInt64
  private var position: [[SQLValue]]?
  private var databases: ArraySlice<String>?
  private var tables: ArraySlice<TableName> = []

  init(positionQuery: String, since: UInt64) { (self.positionQuery, self.since) = (positionQuery, since) }

  /// Performs the next step, and returns the tables that it has found to be dropped.
  mutating func advance(_ schedule: inout ComparisonSchedule, _ comparer: TableComparer) throws -> [TableName] {
    guard databases != nil else {
      let applied: [[SQLValue]] = try comparer.sessions.query(.reader, positionQuery)
      guard applied != position else { return schedule.endSurvey(isSkipped: true) }
      (databases, position) = (try comparer.databases(on: .reader)[...], applied)
      return []
    }
    if let name = tables.popFirst() {
      // A table that DDL has locked or dropped meanwhile counts as changed, and its comparison shows what it is now.
      do { try observe(name, &schedule, comparer.sessions) } catch {
        schedule.observe(name, marker: .random(in: .min ... .max), isModified: true)
        throw error
      }
    } else if let database = databases?.first {
      tables = try comparer.tables(in: database, on: .reader)[...]
      databases?.removeFirst()
    } else {
      databases = nil
      return schedule.endSurvey(isSkipped: false)
    }
    return []
  }
  private func observe(_ name: TableName, _ schedule: inout ComparisonSchedule, _ sessions: ComparisonSessions) throws {
    // The times are whole seconds, so a recent one may yet stand for a later change, and gets a marker of its own.
    let rows: [[SQLValue]] = try sessions.read(
      .reader,
      """
      SELECT update_time IS NOT NULL OR create_time >= FROM_UNIXTIME(\(since)), create_time, update_time, table_rows, \
      IF(update_time >= NOW() - INTERVAL 2 SECOND, NOW(6), NULL) FROM information_schema.tables \
      WHERE \(name.catalogCondition) AND \(TableLayout.isCompared)
      """)
    guard let row = rows.first else { return }
    let definition: [[SQLValue]] = try sessions.query(.reader, "SHOW CREATE TABLE \(name)")
    schedule.observe(name, marker: (rows + definition).hashValue, isModified: row[0] == .integer(1))
  }
}
