import BorealisCore
import BorealisSystem

/// How far a connection has come with a statement that takes long, counted as SQLite reads and writes pages.
struct StatementProgress {
  /// Bytes between two looks at the clock.
  private static let lookBytes: UInt64 = 1 << 20
  private static let intervalMilliseconds: UInt64 = 1000

  /// Hears a sentence about it once a second, on the thread that runs the statement.
  var report: ((String) -> Void)?
  private var (read, written): (UInt64, UInt64) = (0, 0)
  private var due: Instant?

  mutating func begin() { (read, written, due) = (0, 0, nil) }
  mutating func count(isWrite: Bool, bytes: Int, of fileSize: UInt64) {
    if isWrite { written += UInt64(bytes) } else { read += UInt64(bytes) }
    guard (read + written) % Self.lookBytes < UInt64(bytes), isDue() else { return }
    report?("\(ByteCount(read)) read, \(ByteCount(written)) written; database size \(ByteCount(fileSize))")
  }
  mutating func committing(_ done: UInt64, of total: UInt64) {
    guard isDue() else { return }
    report?("committing: \(100 * done / max(1, total)) % of \(ByteCount(total))")
  }
  mutating func calledModel(answers: Int) { if isDue() { report?("\(answers) results of models received") } }
  private mutating func isDue() -> Bool {
    guard report != nil else { return false }
    let now = SystemClock.now
    guard due.map({ now >= $0 }) ?? true else { return false }
    defer { due = now.advanced(byMilliseconds: Self.intervalMilliseconds) }
    return due != nil
  }
}
