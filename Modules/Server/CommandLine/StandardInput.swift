import BorealisSQLShell
import Foundation

/// Standard input, line by line.
final class StandardInput: ShellInput {
  /// Ctrl-C has come: set by the signal handler.
  nonisolated(unsafe) private static var isInterrupted: sig_atomic_t = 0
  /// Whose statement Ctrl-C ends: set before the handler is, and cleared after that was taken away.
  nonisolated(unsafe) private static var executor: (any SQLExecutor)?
  private let isInteractive: Bool
  private var lines = ScriptLines()
  private var part = [UInt8](repeating: 0, count: 1 << 18)
  private var isAtEnd = false
  /// Why there is no more, where that is not the end.
  private(set) var failure: String?

  init(isInteractive: Bool) { self.isInteractive = isInteractive }

  /// Ctrl-C ends the statement that runs instead of the process, while a person types.
  static func withInterrupts<T>(of executor: any SQLExecutor, _ body: () -> T) -> T {
    guard isatty(STDIN_FILENO) != 0 else { return body() }
    StandardInput.executor = executor
    var action = sigaction()
    action.__sigaction_handler.sa_handler = { _ in
      StandardInput.isInterrupted = 1
      StandardInput.executor?.interrupt()
    }
    var before = sigaction()
    // Without SA_RESTART: a line that is being typed is given up.
    sigaction(SIGINT, &action, &before)
    defer {
      sigaction(SIGINT, &before, nil)
      StandardInput.executor = nil
    }
    return body()
  }

  var hasLine: Bool { lines.hasNext }
  func next(prompt: String) -> ShellLine {
    if isInteractive { print(prompt, terminator: "") }
    // Who waits for a result must not have to send more first.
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
