import BorealisService
import Foundation
import Synchronization

/// Reports the progress of a campaign on standard error as its runs finish.
///
/// On a terminal each progress line overwrites the previous one. Standard output is reserved for results.
final class CampaignProgress: Sendable {
  private struct State {
    var runs = 0
    var failures = 0
    var reportedAt: ContinuousClock.Instant
    var hasLine = false
  }
  private let state: Mutex<State>
  private let start = ContinuousClock.now
  private let total: UInt64?
  private let isTerminal = isatty(2) == 1

  /// Creates a reporter.
  ///
  /// `total` is the number of seeds, or nil for a campaign that runs for a fixed time.
  init(total: UInt64?) {
    self.total = total
    state = Mutex(State(reportedAt: start))
  }

  /// Records a finished run, and may be called from any thread.
  ///
  /// `onFailure` is called for one failed run at a time, with the number of failures so far.
  func add(passed: Bool, onFailure: (_ number: Int) -> Void) {
    state.withLock { state in
      state.runs += 1
      if !passed {
        state.failures += 1
        wipe(&state)
        onFailure(state.failures)
        fflush(nil)
      }
      let now = ContinuousClock.now
      guard now - state.reportedAt >= (isTerminal ? .seconds(1) : .seconds(5)) else { return }
      state.reportedAt = now
      show(&state, now: now)
    }
  }

  /// Erases the progress line.
  func finish() { state.withLock { wipe(&$0) } }

  private func show(_ state: inout State, now: ContinuousClock.Instant) {
    let done = state.runs
    let of = total.map { " of \($0)" } ?? ""
    let rate = String(format: "%.1f", Double(done) / max((now - start).seconds, 0.001))
    let text = "\(done)\(of) seeds done, \(state.failures) failed, \(rate) seeds/s"
    write(isTerminal ? "\r\u{1B}[K\(text)" : "\(text)\n")
    state.hasLine = isTerminal
  }
  private func wipe(_ state: inout State) {
    if state.hasLine { write("\r\u{1B}[K") }
    state.hasLine = false
  }
  private func write(_ text: String) { printToStderr(text, terminator: "") }
}
