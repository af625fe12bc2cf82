import BorealisComputeEngine

/// Compares the tables of a MySQL or MariaDB reader with the writer's, one step of a `TableScan` at a time.
///
/// It is for one thread, and every call blocks.
package final class TableComparer {
  /// The time that a caller lets pass after a step that has locked something.
  package static let lockPauseSeconds: Double = 1
  /// The time for which a statement may take or wait for a lock, or run while one is held.
  private static let lockMilliseconds: Int = 250
  /// The time for which a reader may catch up while a lock is held, and at other times.
  private static let (lockedLagMilliseconds, lagMilliseconds): (Int, Int) = (500, 1500)

  package let sessions: ComparisonSessions
  /// The working time that a range should take.
  package var stepSeconds: Double = 0.1
  /// The size of the largest table that is read in one statement or searched with a full-text index.
  var wholeBytesMax: UInt64 = .max
  /// Whether the last step has asked for a lock.
  package private(set) var hasLocked: Bool = false
  private var scans: [TableName: (layout: TableLayout, scan: TableScan)] = [:]

  package init(_ sessions: ComparisonSessions) { self.sessions = sessions }

  /// Returns the databases of the users.
  package func databases(on side: ComparisonSessions.Side) throws -> [String] {
    let own: Set<String> = ["mysql", "sys", "performance_schema", "information_schema", "query_rewrite"]
    return try sessions.query(side, "SHOW DATABASES").map { ComparisonSQL.text($0[0]) }.filter { !own.contains($0) }
  }
  /// Returns the tables and views of a database; only their names are selected, so that MariaDB does not open them.
  package func tables(in database: String, on side: ComparisonSessions.Side) throws -> [TableName] {
    let query: String =
      "SELECT table_name FROM information_schema.tables WHERE table_schema = \(ComparisonSQL.string(database))"
    return try sessions.query(side, query).map { TableName(database: database, table: ComparisonSQL.text($0[0])) }
      .sorted()
  }
  func forget(_ name: TableName) { scans[name] = nil }

  /// Performs the next step for a table, and returns the outcome after the last one.
  ///
  /// It throws if a server does not answer or the reader lags; the step can then be repeated.
  package func advance(_ name: TableName, mayLockBusyRows: Bool) throws -> TableScan.Outcome? {
    hasLocked = false
    guard case (let layout, var scan)? = scans[name] else { return try begin(name) }
    if let (part, step) = scan.next {
      do {
        let report: TableScan.Report = try perform(step, PartQueries(part, of: layout), isNarrowest: scan.isNarrowest)
        scan.record(report, mayLockBusyRows: mayLockBusyRows)
      } catch let failure as ComparisonSessions.Failure { throw failure } catch {
        sessions.close()
        // DDL is the usual cause. If a server is down instead, these calls throw too.
        _ = try sessions.session(.reader)
        guard try self.layout(of: name) == layout else { return try begin(name) }
        scan.record(.failed((error as? SQLError)?.message ?? "\(error)"), mayLockBusyRows: mayLockBusyRows)
      }
    }
    scans[name] = scan.outcome == nil ? (layout, scan) : nil
    return scan.outcome
  }

  // MARK: Planning

  private func layout(of name: TableName) throws -> TableLayout? {
    try TableLayout(of: name, isMariaDB: sessions.isMariaDB) { try sessions.query(.writer, $0) }
  }
  private func begin(_ name: TableName) throws -> TableScan.Outcome? {
    scans[name] = nil
    do {
      guard let layout = try layout(of: name) else { return .equal }
      scans[name] = (layout, try plan(layout))
      return nil
    } catch {
      // An error of this table, such as a lock that DDL holds, must not keep the other tables waiting.
      sessions.close()
      for side in [ComparisonSessions.Side.writer, .reader] { _ = try sessions.session(side) }
      return .incomplete("it could not be read (\((error as? SQLError)?.message ?? "\(error)"))")
    }
  }
  private func plan(_ layout: TableLayout) throws -> TableScan {
    var (parts, omission): ([TablePart], String?) = ([], nil)
    for part in layout.parts {
      var fullText: (index: String, columns: [String])?
      if case .documents(let index, let columns) = part.kind { fullText = (index, columns) }
      if fullText != nil || part.order.columns.isEmpty && part.kind != .definition, try isLarge(layout.name) {
        let cause: String = fullText == nil ? "without a primary key" : "with a full-text index"
        omission = omission ?? "it is too large for a background comparison of a table \(cause)"
      } else if let (index, columns) = fullText {
        guard try haveSameTokenSizes() else {
          omission = omission ?? "the full-text parameters differ until both instances have restarted"
          continue
        }
        let texts: [[SQLValue]] = try sessions.read(.writer, PartQueries(part, of: layout).texts(columns, KeyRange()))
        parts +=
          [part]
          + PartQueries.searches(in: texts).map {
            TablePart(title: part.title, kind: .search(index: index, columns: columns, words: $0), order: part.order)
          }
      } else {
        parts.append(part)
      }
    }
    return TableScan(parts, omission: omission)
  }
  private func isLarge(_ name: TableName) throws -> Bool {
    let query: String = "SELECT data_length FROM information_schema.tables WHERE \(name.catalogCondition)"
    return try sessions.query(.writer, query).contains { UInt64("\($0[0])") ?? 0 > wholeBytesMax }
  }
  private func haveSameTokenSizes() throws -> Bool {
    let query: String =
      "SELECT @@innodb_ft_min_token_size, @@innodb_ft_max_token_size"
      + (sessions.isMariaDB ? "" : ", @@ngram_token_size")
    return try sessions.query(.writer, query) == sessions.query(.reader, query)
  }

  // MARK: Comparing without a lock

  private func perform(_ step: TableScan.Step, _ queries: PartQueries, isNarrowest: Bool) throws -> TableScan.Report {
    func key(_ side: ComparisonSessions.Side, _ query: String) throws -> KeyRange.Key? {
      try sessions.read(side, query).first.map(ComparisonSQL.literals)
    }
    var (range, begin): (KeyRange, Double) = (KeyRange(), sessions.seconds)
    switch step {
    case .findEnd: return .end(try key(.writer, queries.lastKey))
    case .confirm(let suspect, let lock): return try confirm(suspect, lock, queries)
    case .compare(let remaining, let rows):
      let last: KeyRange.Key? = try rows.flatMap { try key(.writer, queries.key(number: $0, in: remaining)) }
      range = KeyRange(after: remaining.after, upTo: last ?? remaining.upTo)
    case .compareRest(let end):
      range = KeyRange(after: end, upTo: try key(.reader, queries.key(number: 1, in: KeyRange(after: end))))
      if range.upTo == nil { return .equal(upTo: nil, isSlow: false) }
    }
    if let query = try queries.digest(range, { try sessions.read(.writer, $0) }),
      let isBusy = try mismatch(of: query, readings: isNarrowest ? 24 : 2)
    {
      return .unequal(TableScan.Suspect(range: range, query: query), isBusy: isBusy)
    }
    return .equal(upTo: range.upTo, isSlow: sessions.seconds - begin > stepSeconds)
  }
  /// Runs a query on both servers in turn, and returns nil as soon as the reader has had any of the writer's results.
  ///
  /// Otherwise, it returns whether the writer's result has changed. The repetition finds a row equal although it is
  /// updated constantly.
  private func mismatch(of query: String, readings: Int) throws -> Bool? {
    var (writer, reader): (Set<[[SQLValue]]>, Set<[[SQLValue]]>) = ([], [])
    let limit: Double = sessions.seconds + 4 * stepSeconds
    for reading in 0..<readings where reading < 2 || sessions.seconds < limit {
      writer.insert(try sessions.read(.writer, query))
      if reading % 4 == 1 { try catchUp() }
      reader.insert(try sessions.read(.reader, query))
      guard writer.isDisjoint(with: reader) else { return nil }
    }
    return writer.count > 1
  }
  private func catchUp() throws {
    guard try sessions.catchUp(with: sessions.session(.writer), milliseconds: Self.lagMilliseconds) else {
      throw ComparisonSessions.Failure(description: "the reader has not caught up with the writer")
    }
  }

  // MARK: Comparing with a lock

  /// Runs a query on both servers at the same state of a range.
  ///
  /// A second session locks the range on the writer until the reader has caught up and both servers have a snapshot.
  /// The server ends that session after a second without a statement, so a stalled comparison holds no lock.
  private func confirm(_ suspect: TableScan.Suspect, _ kind: TableScan.Lock, _ queries: PartQueries) throws
    -> TableScan.Report
  {
    let sides: [ComparisonSessions.Side] = [.writer, .reader]
    let lock: ComparisonSessions.Query = try sessions.open(.writer)
    defer { sessions.close() }
    guard try sessions.inheritedSettings(.writer) == sessions.inheritedSettings(.reader) else { return .undecided }
    try catchUp()
    // An open transaction holds a metadata lock, for which DDL and the statements behind it would wait.
    let limit: String = sessions.timeout(milliseconds: Self.lockMilliseconds)
    let restore: String = sessions.timeout(milliseconds: sessions.statementMilliseconds)
    _ = try sessions.query(.writer, "SET \(limit), \(sessions.idleTimeout(seconds: 2))")
    _ = try sessions.query(.reader, "SET \(sessions.timeout(milliseconds: 2 * Self.lockedLagMilliseconds))")
    var results: [[[SQLValue]]] = []
    hasLocked = true
    do {
      _ = try lock("SET autocommit = 0, innodb_table_locks = 1, \(limit), \(sessions.idleTimeout(seconds: 1))")
      _ = try lock(queries.lock(suspect.range, kind, isMariaDB: sessions.isMariaDB))
      guard try sessions.catchUp(with: lock, milliseconds: Self.lockedLagMilliseconds) else { return .undecided }
      _ = try sessions.query(.reader, "SET \(limit)")
      for side in sides {
        if queries.hasSnapshots {
          for statement in queries.snapshot { _ = try sessions.query(side, statement) }
        } else {
          results.append(try sessions.query(side, suspect.query))
        }
      }
      // This throws if the session has ended, in which case the lock may have been lost too early.
      _ = try lock("ROLLBACK")
      _ = try lock("UNLOCK TABLES")
    } catch { return .undecided }
    for side in sides where queries.hasSnapshots {
      _ = try sessions.query(side, "SET \(restore)")
      results.append(try sessions.query(side, suspect.query))
      _ = try sessions.query(side, "ROLLBACK")
    }
    return results[0] == results[1] ? .refuted : .confirmed
  }
}
