/// Decides the steps in which one table is compared, and when a difference counts; it has no clock and does no I/O.
///
/// Each part of the table is read in ranges, without a lock, so unequal results may be due to concurrent commits. The
/// range is then narrowed, down to one row. A difference counts only after two comparisons of that row at a state that
/// a lock has fixed.
package struct TableScan: Sendable {
  package enum Outcome: Equatable, Sendable {
    /// Nothing differs, or the table no longer exists.
    case equal
    /// The part with this title differs.
    case differs(String)
    /// No difference was found, but something could not be compared for this reason.
    case incomplete(String)
  }
  /// A query that has had unequal results for a range that cannot be narrowed.
  struct Suspect: Equatable, Sendable {
    let range: KeyRange
    let query: String
  }
  enum Lock: Equatable, Sendable { case rows, table }
  enum Step: Equatable, Sendable {
    /// Find the writer's last key, at which the part ends even if rows are appended meanwhile.
    case findEnd
    /// Compare the first rows of a range, or all of it if `rows` is nil.
    case compare(KeyRange, rows: Int?)
    /// Compare the first entry that the reader has after the end.
    case compareRest(after: KeyRange.Key?)
    case confirm(Suspect, Lock)
  }
  enum Report: Equatable, Sendable {
    case end(KeyRange.Key?)
    /// `isSlow` means that the range has taken longer than a step should.
    case equal(upTo: KeyRange.Key?, isSlow: Bool)
    /// `isBusy` means that the writer's own result has changed between readings.
    case unequal(Suspect, isBusy: Bool)
    case confirmed, refuted
    /// The lock was not granted, or the reader did not catch up in time.
    case undecided
    case failed(String)
  }
  private enum Phase: Sendable { case start, body, rest }

  private static let (firstRows, slowRowsMin, attemptsMax, failuresMax): (Int, Int, Int, Int) = (128, 32, 4, 3)
  /// The largest range of a part whose statements name each row.
  static let namedRowsMax: Int = 128

  private var parts: ArraySlice<TablePart>
  private var phase: Phase = .start
  private var remaining: KeyRange = KeyRange()
  /// The number of rows of the next range, or nil for all remaining ones.
  private var rows: Int?
  private var suspect: Suspect?
  private var confirmations: Int = 0
  private var attempts: Int = 0
  private var failures: Int = 0
  private var problem: String?
  private(set) var outcome: Outcome?

  /// Begins a scan; `omission` is the reason why some parts of the table are not among `parts`.
  init(_ parts: [TablePart], omission: String? = nil) {
    (self.parts, problem) = (parts[...], omission)
    beginPart()
  }

  /// The next step and the part to which it applies, or nil once there is an outcome.
  var next: (part: TablePart, step: Step)? {
    guard outcome == nil, let part = parts.first else { return nil }
    // Locks on rows delay fewer commits, but are not waited for, so a row that is always locked needs the other kind.
    if let suspect { return (part, .confirm(suspect, attempts.isMultiple(of: 2) == hasRanges ? .rows : .table)) }
    switch phase {
    case .start: return (part, .findEnd)
    case .body: return (part, .compare(remaining, rows: rows))
    case .rest: return (part, .compareRest(after: remaining.upTo))
    }
  }
  /// Whether the next range cannot be narrowed.
  var isNarrowest: Bool { !hasRanges || rows == 1 || phase == .rest }
  private var hasRanges: Bool { parts.first?.order.columns.isEmpty == false }

  /// Records the result of the step; `mayLockBusyRows` is whether rows that keep changing may be locked now.
  mutating func record(_ report: Report, mayLockBusyRows: Bool) {
    guard let part = parts.first else { return }
    switch report {
    case .end(let key):
      (remaining.upTo, phase) = (key, .body)
      if key == nil { endBody() }
    case .equal(let key, let isSlow):
      resize(part.kind, isSlow: isSlow)
      advance(to: key)
    case .unequal where !isNarrowest: narrow()
    case .unequal(let found, let isBusy):
      guard isBusy, !mayLockBusyRows, confirmations == 0 else { return suspect = found }
      problem = problem ?? "\(part.title) kept changing"
      advance(to: found.range.upTo)
    case .confirmed:
      (suspect, confirmations, attempts) = (nil, confirmations + 1, 0)
      if confirmations == 2 { outcome = .differs(part.title) }
    case .refuted: advance(to: suspect?.range.upTo)
    case .undecided:
      attempts += 1
      guard attempts == Self.attemptsMax else { return }
      outcome = .incomplete("\(part.title) could not be locked for long enough for the reader to catch up")
    case .failed(let reason):
      (suspect, failures) = (nil, failures + 1)
      if hasRanges { narrow() }
      guard failures == Self.failuresMax else { return }
      problem = problem ?? "\(part.title) could not be read (\(reason))"
      endPart()
    }
  }

  private mutating func narrow() { rows = max(1, (rows ?? 8 * Self.firstRows) / 8) }
  private mutating func resize(_ kind: TablePart.Kind, isSlow: Bool) {
    guard let old = rows else { return }
    switch kind {
    case .definition, .entries: rows = isSlow && old > Self.slowRowsMin ? old / 2 : min(2 * old, 1 << 20)
    case .lookups: rows = isSlow && old > Self.slowRowsMin ? old / 2 : min(2 * old, Self.namedRowsMax)
    // The cost of a full-text search does not depend on the range.
    case .documents: rows = min(2 * old, Self.namedRowsMax)
    case .search: rows = min(8 * old, 1 << 20)
    }
  }
  private mutating func advance(to key: KeyRange.Key?) {
    (suspect, confirmations, attempts, failures) = (nil, 0, 0, 0)
    guard hasRanges, phase == .body else { return endPart() }
    if key == remaining.upTo { return endBody() }
    guard key != remaining.after else {
      // The key has not survived its conversion to a literal, so the same range would be compared forever.
      problem = problem ?? parts.first.map { "\($0.title) could not be read in ranges" }
      return endPart()
    }
    remaining.after = key
  }
  private mutating func endBody() {
    if case .entries = parts.first?.kind { phase = .rest } else { endPart() }
  }
  private mutating func endPart() {
    parts = parts.dropFirst()
    beginPart()
  }
  private mutating func beginPart() {
    guard let part = parts.first else { return outcome = problem.map(Outcome.incomplete) ?? .equal }
    (phase, remaining, rows) = (hasRanges ? .start : .body, KeyRange(), hasRanges ? Self.firstRows : nil)
    (suspect, confirmations, attempts, failures) = (nil, 0, 0, 0)
    if case .search = part.kind { rows = nil }
  }
}
