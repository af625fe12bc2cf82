import BorealisSQLShell
import Foundation

/// Reads standard input line by line for the SQL shell.
final class StandardInput: ShellInput {
  /// Nonzero once the signal handler has seen Ctrl-C.
  nonisolated(unsafe) private static var isInterrupted: sig_atomic_t = 0
  /// The executor whose statement Ctrl-C cancels; the variable changes only while the signal handler is not installed.
  nonisolated(unsafe) private static var executor: (any SQLExecutor)?
  private let isInteractive: Bool
  private var lines: ScriptLines
  private var part = [UInt8](repeating: 0, count: 1 << 18)
  private var isAtEnd = false
  /// The read error that has ended the input, if any.
  private(set) var failure: String?

  init(isInteractive: Bool, dialect: StatementReader.Dialect) {
    (self.isInteractive, lines) = (isInteractive, ScriptLines(for: dialect))
  }

  /// Runs `body`, during which Ctrl-C on a terminal cancels the current statement instead of ending the process.
  static func withInterrupts<T>(of executor: any SQLExecutor, _ body: () -> T) -> T {
    guard isatty(STDIN_FILENO) != 0 else { return body() }
    StandardInput.executor = executor
    var action = sigaction()
    action.__sigaction_handler.sa_handler = { _ in
      StandardInput.isInterrupted = 1
      StandardInput.executor?.interrupt()
    }
    var before = sigaction()
    // SA_RESTART is not set, so that Ctrl-C interrupts `read` and discards the line that is being typed.
    sigaction(SIGINT, &action, &before)
    defer {
      sigaction(SIGINT, &before, nil)
      StandardInput.executor = nil
    }
    return body()
  }

  var hasLine: Bool { lines.hasNext }
  func discardPending() {
    lines.discard()
    tcflush(STDIN_FILENO, TCIFLUSH)
  }
  func next(prompt: String) -> ShellLine {
    if isInteractive { print(prompt, terminator: "") }
    // Flush before blocking, because the sender may wait for the results before it sends more input.
    if !lines.hasNext { fflush(nil) }
    StandardInput.isInterrupted = 0
    while true {
      if let line = lines.next() { return String(validating: line, as: UTF8.self).map { .line($0) } ?? .damaged }
      guard !isAtEnd else {
        if isInteractive { print("") }
        return .end
      }
      let count = read(STDIN_FILENO, &part, part.count)
      if count > 0 {
        lines.add(Array(part[..<count]))
      } else if count < 0, errno == EINTR {
        guard StandardInput.isInterrupted != 0 else { continue }
        lines.discard()
        print("")
        return .interrupted
      } else {
        if count < 0 { failure = "cannot read standard input: \(String(cString: strerror(errno)))" }
        isAtEnd = true
        lines.end()
      }
    }
  }
}
