import BorealisCore
import BorealisSystem

/// Reports the progress of a long statement, based on the pages that SQLite reads and writes.
struct StatementProgress {
  /// The number of bytes that SQLite reads or writes between two checks of whether a message is due.
  private static let checkBytes: UInt64 = 1 << 20
  private static let intervalMilliseconds: UInt64 = 1000

  /// Receives a progress message at most once per second, on the statement's thread.
  var report: ((String) -> Void)?
  private var (read, written): (UInt64, UInt64) = (0, 0)
  private var due: Instant?

  mutating func begin() { (read, written, due) = (0, 0, nil) }
  mutating func count(isWrite: Bool, bytes: Int, of fileSize: UInt64) {
    if isWrite { written += UInt64(bytes) } else { read += UInt64(bytes) }
    guard (read + written) % Self.checkBytes < UInt64(bytes), isDue() else { return }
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
    // The first check only starts the interval, so that a short statement reports nothing.
    return due != nil
  }
}
