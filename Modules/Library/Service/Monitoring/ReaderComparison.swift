import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisDatabaseServer
import BorealisPostgreSQL
import BorealisSystem
import Foundation

/// Compares the tables of each reader with those of the writer, for `borealis check --compare-readers`.
///
/// A table is first compared without a lock, so a difference may be due to concurrent writes. Only after a difference
/// or an error is the table locked on the writer, for as long as it takes to open a transaction snapshot of the same
/// state on both instances. The rows of those snapshots are compared after the lock has been released. MySQL and
/// MariaDB have a method of their own, which locks single rows.
package struct ReaderComparison {
  typealias Instance = ClusterStatus.Instance
  /// A connection to an instance, which closes when it is released.
  struct Session {
    let run: (_ sql: String, _ seconds: Int, _ onRow: ([SQLValue]) -> Void) throws -> Void
    /// The timeout of `query` on the control socket, in seconds; direct connections to PostgreSQL ignore it.
    var seconds = 60

    @discardableResult
    func query(_ sql: String) throws -> [[String]] {
      var rows: [[String]] = []
      try run(sql, seconds) { row in
        rows.append(
          row.map { if case .blob(let bytes) = $0 { String(decoding: bytes, as: UTF8.self) } else { "\($0)" } })
      }
      return rows
    }
    /// Returns a hash of a query's rows that does not depend on their order.
    func digest(_ sql: String) throws -> Int {
      var sum = 0
      try run(sql, 0) { sum &+= $0.hashValue }
      return sum
    }
  }
  private typealias Pair = (writer: Session, reader: Session)

  private let directory: String
  private let status: ClusterStatus
  let writer: Instance
  private let engine: String
  private var dialect: ComparisonDialect { engine == "postgresql" ? .postgreSQL : .sqlite }
  /// The engine if it is PostgreSQL, or nil otherwise.
  ///
  /// PostgreSQL is queried through direct connections, because all of its databases are compared and the control socket
  /// reaches only one of them.
  private let postgreSQL: PostgreSQLEngine?
  private let report: (HealthCheck.Finding) -> Void
  /// Returns false once the timeout has expired.
  let isWanted: () -> Bool

  /// Returns the readers that have data of their own, which a paused reader has not.
  package static func readers(among instances: [ClusterStatus.Instance]) -> [ClusterStatus.Instance] {
    instances.filter { $0.isReader && $0.state != .paused }
  }
  /// Returns what differs and what could not be compared; blocks for at most the timeout.
  package static func findings(in directory: String, _ status: ClusterStatus, timeout: Duration)
    -> [HealthCheck.Finding]
  {
    let readers = readers(among: status.instances)
    guard !readers.isEmpty else { return [] }
    let deadline: ContinuousClock.Instant = .now + min(timeout, .days(7))
    let (found, done) = (Guarded<[HealthCheck.Finding]>([]), ThreadSignal())
    _ = WorkerThread("reader comparison") {
      let report = { (finding: HealthCheck.Finding) in found.withLock { $0.append(finding) } }
      for reader in readers {
        do { try ReaderComparison(directory, status, report, { .now < deadline + .seconds(1) }).compare(reader) } catch
        {
          let message = "\(reader.identifier) could not be compared with the writer: \(error)"
          report(HealthCheck.readerNotCompared.finding(message, subject: reader.identifier))
        }
      }
      done.raise()
    }
    let isDone = done.wait(milliseconds: UInt64(min(timeout, .days(7)) / .milliseconds(1)))
    let late = "the comparison did not finish within \(duration(timeout / .seconds(1))); specify a longer --timeout"
    return found.withLock { $0 } + (isDone ? [] : [HealthCheck.readerNotCompared.finding(late)])
  }

  private init(
    _ directory: String, _ status: ClusterStatus, _ report: @escaping (HealthCheck.Finding) -> Void,
    _ isWanted: @escaping () -> Bool
  ) throws {
    guard let writer = status.instances.first(where: \.isWriter) else {
      throw ControlError("this cluster has no writer; in a global database, use the primary Region")
    }
    guard let file = try ClusterFile.load(from: directory) else {
      throw ControlError("\(ClusterFile.path(in: directory)) is missing")
    }
    self.directory = directory
    self.status = status
    self.writer = writer
    self.report = report
    self.isWanted = isWanted
    engine = file.engineKind.name
    postgreSQL = engine == "postgresql" ? try ServerEngine(file, in: directory)?.engine as? PostgreSQLEngine : nil
  }

  private func compare(_ reader: Instance) throws {
    if let other = [writer, reader].first(where: { !$0.isAvailable && $0.state != .leaving }) {
      throw ControlError("the state of \(other.identifier) is \(other.state)")
    }
    if engine == "mysql" || engine == "mariadb" { return try compareMySQL(reader, isMariaDB: engine == "mariadb") }
    for database in try adminClient(of: writer)?.databases() ?? [""] {
      let tables = try dialect.tables(try open(writer, database).query)
      var pair: Pair? = try currentPair(reader, database)
      for table in tables where isWanted() {
        let name = "table \(table)" + (database.isEmpty ? "" : " of database \(database)")
        if let known = pair, (try? differingParts(of: table, known)) == [] { continue }
        pair = nil
        do {
          if let part = try difference(in: table, reader, database) {
            try reportDifference(of: name, in: part, on: reader)
          }
        } catch { reportFailure(of: name, on: reader, "\(error)") }
        pair = try currentPair(reader, database)
      }
    }
  }

  /// Reports a difference, or throws if a failover may have caused it.
  func reportDifference(of table: String, in part: String, on reader: Instance) throws {
    var epoch = status.epoch
    try ControlClient(directory: directory).ask(ControlRequest(.status), within: 60) {
      if case .status(let now) = $0 { epoch = now.epoch }
    }
    guard epoch == status.epoch else { throw ControlError("the writer changed during the comparison") }
    let message = "\(table) on \(reader.identifier) differs from the writer in \(part); reboot this reader"
    report(HealthCheck.readerDiffers.finding(message, subject: reader.identifier))
  }
  func reportFailure(of table: String, on reader: Instance, _ reason: String) {
    let message = "\(table) on \(reader.identifier) could not be compared with the writer: \(reason)"
    report(HealthCheck.readerNotCompared.finding(message, subject: reader.identifier))
  }

  /// Compares snapshots of the same state of a table, and returns a part only if two comparisons find a difference.
  private func difference(in table: String, _ reader: Instance, _ database: String) throws -> String? {
    var (differences, failures) = ([String](), 0)
    while differences.count < 2 {
      do {
        let pair = try currentPair(reader, database)
        // After a failed attempt, no lock is needed if the table has been dropped or now compares as equal.
        if failures > 0,
          try !dialect.tables(pair.writer.query).contains(table) || (try? differingParts(of: table, pair)) == []
        {
          return nil
        }
        try takeSnapshots(of: table, pair, lock: try open(writer, database))
        guard let part = try differingParts(of: table, pair).first else { return nil }
        differences.append(part)
      } catch {
        failures += 1
        if failures == 4 { throw error }
        Thread.sleep(forTimeInterval: 1)
      }
    }
    return differences.last
  }
  /// Gives both sessions a snapshot with the same state of a table.
  private func takeSnapshots(of table: String, _ pair: Pair, lock: consuming Session) throws {
    var pair = pair
    pair.writer.seconds = ComparisonDialect.lockSeconds
    pair.reader.seconds = ComparisonDialect.lockSeconds
    for statement in dialect.lock(table) { try lock.query(statement) }
    try catchUp(pair, seconds: ComparisonDialect.lockSeconds)
    for statement in dialect.snapshot(table) {
      for session in [pair.writer, pair.reader] { try session.query(statement) }
    }
    // This releases the lock. It throws if the session has ended, in which case the lock may have been lost too early.
    try lock.query("ROLLBACK")
  }
  /// Returns the title of the first part of a table that differs, or an empty list.
  private func differingParts(of table: String, _ pair: Pair) throws -> [String] {
    let parts = try dialect.parts(table, pair.writer.query)
    return try parts.first { try pair.writer.digest($0.query) != pair.reader.digest($0.query) }.map { [$0.title] } ?? []
  }

  /// Connects to the writer and a reader, and waits for the reader to catch up; retries for a minute in case the reader
  /// restarts.
  private func currentPair(_ reader: Instance, _ database: String) throws -> Pair {
    let deadline = ContinuousClock.now + .seconds(60)
    while true {
      do {
        let pair = (try open(writer, database), try open(reader, database))
        try catchUp(pair, seconds: 15)
        return pair
      } catch {
        guard .now < deadline else { throw error }
        Thread.sleep(forTimeInterval: 1)
      }
    }
  }
  private func catchUp(_ pair: Pair, seconds: Int) throws {
    let deadline = ContinuousClock.now + .seconds(seconds)
    guard let position = try pair.writer.query(dialect.position).first?.first else {
      throw ControlError("the writer did not report its position; check that it runs the same release")
    }
    while try !dialect.hasReached(position, pair.reader.query) {
      guard .now < deadline else { throw ControlError("the reader did not catch up within \(seconds) s") }
      Thread.sleep(forTimeInterval: 0.01)
    }
  }

  private func open(_ instance: Instance, _ database: String) throws -> Session {
    let session: Session
    if let client = try adminClient(of: instance) {
      session = Session { sql, _, onRow in for row in try client.values(sql, in: database) { onRow(row) } }
    } else {
      session = try controlSession(on: instance)
    }
    for statement in dialect.setup { try session.query(statement) }
    return session
  }
  func controlSession(on instance: Instance) throws -> Session {
    let client = try ControlClient(directory: directory)
    try client.ask(ControlRequest("connect", ["endpoint": instance.identifier]), within: 60)
    return Session { sql, seconds, onRow in
      try client.ask(ControlRequest("sql", ["sql": sql]), within: seconds) { reply in
        if case .rows(let rows) = reply { for row in rows { onRow(row.map(\.sqlValue)) } }
      }
    }
  }
  private func adminClient(of instance: Instance) throws -> AdminClient? {
    guard let postgreSQL else { return nil }
    guard let address = EngineAddress(reported: instance.address) else {
      throw ControlError("\(instance.identifier) has not reported an address")
    }
    return try AdminClient(postgreSQL, cluster: status.identifier, at: address)
  }
}
