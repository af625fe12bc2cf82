import Borealis
import BorealisClusterDirectory
import BorealisMySQL
import Foundation

// MySQL and MariaDB readers are compared with the steps of their background comparison, but through the control socket
// and without its limits on the size of a table.
extension ReaderComparison {
  /// The multiple of the background comparison's share of time that is used if an instance could scale.
  private static let scalingFactor: Double = 5

  func compareMySQL(_ reader: Instance, isMariaDB: Bool) throws {
    let sessions: ComparisonSessions = ComparisonSessions(isMariaDB: isMariaDB, statementMilliseconds: 0) { side in
      let session: Session = try controlSession(on: side == .writer ? writer : reader)
      return { sql in
        var rows: [[SQLValue]] = []
        try session.run(sql, 0) { rows.append($0) }
        return rows
      }
    }
    let comparer: TableComparer = TableComparer(sessions)
    let mayScale: Bool = [writer, reader].contains { $0.load.map { $0.acu < $0.acuMax } == true }
    let pace: ComparisonPace? = try mayScale ? retrying(sessions) { try sessions.pace() } : nil
    if let pace { comparer.stepSeconds = pace.stepSeconds }
    for database in try retrying(sessions, { try comparer.databases(on: .writer) }) {
      for table in try retrying(sessions, { try comparer.tables(in: database, on: .writer) }) {
        var outcome: TableScan.Outcome = try compare(table, comparer, pace)
        for _ in 0..<2 { if case .incomplete = outcome { outcome = try compare(table, comparer, pace) } }
        switch outcome {
        case .equal: break
        case .differs(let part): try reportDifference(of: "table \(table)", in: part, on: reader)
        case .incomplete(let reason): reportFailure(of: "table \(table)", on: reader, reason)
        }
      }
    }
  }
  private func compare(_ table: TableName, _ comparer: TableComparer, _ pace: ComparisonPace?) throws
    -> TableScan.Outcome
  {
    while true {
      let outcome: TableScan.Outcome? = try retrying(comparer.sessions) {
        try comparer.advance(table, mayLockBusyRows: true)
      }
      if let pace, comparer.sessions.seconds >= pace.stepSeconds {
        let (writer, reader): (ComparisonWork, ComparisonWork) = comparer.sessions.endStep()
        Thread.sleep(forTimeInterval: pace.pauseSeconds(writer: writer, reader: reader, factor: Self.scalingFactor))
      }
      if let outcome { return outcome }
      if comparer.hasLocked { Thread.sleep(forTimeInterval: TableComparer.lockPauseSeconds) }
    }
  }
  /// Repeats a step for a minute, in case the reader lags or its server is being replaced.
  private func retrying<Value>(_ sessions: ComparisonSessions, _ step: () throws -> Value) throws -> Value {
    let deadline: ContinuousClock.Instant = .now + .seconds(60)
    while true {
      guard isWanted() else { throw ControlError("the comparison has timed out") }
      do { return try step() } catch {
        sessions.close()
        guard .now < deadline else { throw error }
        Thread.sleep(forTimeInterval: 1)
      }
    }
  }
}
