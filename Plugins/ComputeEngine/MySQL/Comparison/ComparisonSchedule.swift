import BorealisCore

/// Decides what a reader's server compares next, and what follows from the outcomes; it has no clock and does no I/O.
///
/// A *survey* reads a marker of each table, which changes with the table. Surveys, changed tables and all other tables
/// share the time in the ratio 8:8:1, so that none of them can keep the others waiting.
struct ComparisonSchedule: Sendable {
  enum Job: Equatable, Sendable {
    case survey
    case compare(TableName)
  }
  enum Effect: Equatable, Sendable {
    /// The server differs and is to be replaced.
    case replace
    /// The table differs although a server has been replaced because of it.
    case reportLasting
    /// The table no longer differs.
    case reportEqual
    case reportIncomplete(String)
  }
  private enum Lane: Int, CaseIterable, Sendable { case survey, changed, routine }
  private struct Table: Sendable {
    var marker: Int
    /// Whether the table has changed since its last comparison began.
    var isChanged: Bool
    var lane: Lane?
    var hasBegun: Bool = false
    /// The earliest time of the next comparison if the table has changed, and its time otherwise.
    var changedAt: Instant = .zero
    var routineAt: Instant = .zero
    /// The number of consecutive incomplete comparisons.
    var failures: UInt64 = 0
  }

  /// The least time between the beginnings of two surveys.
  static let surveyMilliseconds: UInt64 = 5000
  private static let changedMilliseconds: UInt64 = 10_000
  private static let retryMilliseconds: UInt64 = 60_000
  private static let routineMilliseconds: UInt64 = 86_400_000
  /// The working time after which a changed table lets the next one have a turn.
  private static let turnSeconds: Double = 0.1

  /// The tables because of which a server of this instance has been replaced.
  private(set) var replaced: Set<TableName>
  /// For each table that is known to differ, the title of the part that does.
  private(set) var differences: [TableName: String] = [:]
  private var tables: [TableName: Table] = [:]
  /// The queues of the lanes, which may also have tables that have left the lane since.
  private var queues: [Lane: ArraySlice<TableName>] = [:]
  /// The weighted working time of each lane.
  private var spent: [Double] = Lane.allCases.map { _ in 0 }
  private var lane: Lane = .survey
  private var turn: Double = 0
  /// The tables that the running survey has seen, or nil between surveys.
  private var surveyed: Set<TableName>?
  private var surveyAt: Instant
  private var hasSurveyed: Bool = false
  /// The earliest time at which a table that is in no lane becomes due.
  private var reviewAt: Instant = .zero
  private var busyLockAt: Instant = .zero

  init(replaced: Set<TableName>, now: Instant) {
    (self.replaced, surveyAt) = (replaced, now.advanced(byMilliseconds: Self.surveyMilliseconds))
  }

  // MARK: Choosing

  /// Returns what to do next, or nil if nothing is due before `dueAt`.
  mutating func next(now: Instant) -> Job? {
    if now >= reviewAt { enqueueDueTables(now: now) }
    if surveyed == nil, now >= surveyAt {
      (surveyed, surveyAt) = ([], now.advanced(byMilliseconds: Self.surveyMilliseconds))
    }
    for lane in [Lane.changed, .routine] {
      while let name = queues[lane]?.first, tables[name]?.lane != lane { queues[lane]?.removeFirst() }
    }
    let ready: [Lane] = Lane.allCases.filter { $0 == .survey ? surveyed != nil : queues[$0]?.isEmpty == false }
    guard let chosen = ready.min(by: { spent[$0.rawValue] < spent[$1.rawValue] }) else { return nil }
    // A lane saves no time while it has nothing to do.
    spent = spent.map { [least = spent[chosen.rawValue]] in max(0, $0 - least) }
    lane = chosen
    guard let name = queues[chosen]?.first else { return .survey }
    if tables[name]?.hasBegun == false {
      tables[name]?.hasBegun = true
      tables[name]?.isChanged = false
    }
    return .compare(name)
  }
  var dueAt: Instant { min(surveyAt, reviewAt) }

  /// Records the working time of the job that `next` has returned.
  mutating func spend(seconds: Double) {
    spent[lane.rawValue] += seconds * (lane == .routine ? 8 : 1)
    guard lane == .changed else { return }
    turn += seconds
    guard turn >= Self.turnSeconds, let name = queues[.changed]?.popFirst() else { return }
    queues[.changed]?.append(name)
    turn = 0
  }

  private mutating func enqueueDueTables(now: Instant) {
    reviewAt = Instant(nanoseconds: .max)
    var due: [TableName] = []
    for (name, table) in tables where table.lane == nil || table.lane == .routine && table.isChanged {
      let time: Instant = table.isChanged ? table.changedAt : table.routineAt
      if now >= time { due.append(name) } else { reviewAt = min(reviewAt, time) }
    }
    for name in due.sorted() {
      let lane: Lane = tables[name]?.isChanged == true || differences[name] != nil ? .changed : .routine
      tables[name]?.lane = lane
      queues[lane, default: []].append(name)
    }
  }

  /// Returns whether rows that keep changing may be locked, which is so once a minute.
  func mayLockBusyRows(now: Instant) -> Bool { now >= busyLockAt }
  mutating func noteLock(now: Instant) { busyLockAt = now.advanced(byMilliseconds: Self.retryMilliseconds) }

  // MARK: Surveys

  /// Records a table's marker; `isModified` is whether the table is known to have changed since the server started.
  mutating func observe(_ name: TableName, marker: Int, isModified: Bool) {
    surveyed?.insert(name)
    var table: Table = tables[name] ?? Table(marker: marker, isChanged: isModified || hasSurveyed)
    (table.isChanged, table.marker) = (table.isChanged || table.marker != marker, marker)
    tables[name] = table
    // The tables of one survey are queued together, unless the survey takes long.
    if table.isChanged || table.routineAt == .zero { reviewAt = min(reviewAt, max(surveyAt, table.changedAt)) }
    if surveyed?.count.isMultiple(of: 1000) == true { reviewAt = .zero }
  }
  /// Ends a survey, and returns the tables that no longer exist; a survey is skipped if nothing has been replicated.
  mutating func endSurvey(isSkipped: Bool) -> [TableName] {
    guard let seen = surveyed.take(), !isSkipped else { return [] }
    let dropped: [TableName] = tables.keys.filter { !seen.contains($0) }
    for name in dropped { (tables[name], differences[name]) = (nil, nil) }
    (hasSurveyed, reviewAt) = (true, .zero)
    return dropped
  }

  // MARK: Outcomes

  mutating func finish(_ name: TableName, _ outcome: TableScan.Outcome, now: Instant) -> Effect? {
    guard var table = tables[name] else { return nil }
    var (changed, routine): (UInt64, UInt64) = (Self.retryMilliseconds, Self.routineMilliseconds)
    var effect: Effect?
    switch outcome {
    case .equal:
      (changed, table.failures) = (Self.changedMilliseconds, 0)
      if differences.removeValue(forKey: name) != nil { effect = .reportEqual }
    case .differs(let part):
      (routine, table.failures) = (10 * Self.retryMilliseconds, 0)
      let isNew: Bool = differences.updateValue(part, forKey: name) == nil
      effect = replaced.insert(name).inserted ? .replace : isNew ? .reportLasting : nil
    case .incomplete(let reason):
      routine = min(routine, Self.retryMilliseconds << min(table.failures, 16))
      table.failures += 1
      if table.failures == 3 { effect = .reportIncomplete(reason) }
    }
    if let lane = table.lane, queues[lane]?.first == name { queues[lane]?.removeFirst() }
    (table.changedAt, table.routineAt) = (now.advanced(byMilliseconds: changed), now.advanced(byMilliseconds: routine))
    (table.lane, table.hasBegun) = (nil, false)
    tables[name] = table
    reviewAt = min(reviewAt, table.isChanged ? table.changedAt : table.routineAt)
    return effect
  }
}
