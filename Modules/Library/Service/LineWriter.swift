import BorealisSystem
import Foundation
import Synchronization

/// Writes lines to a terminal or a pipe without ever blocking the cluster.
///
/// A terminal that was stopped with Ctrl-S accepts no output. Lines beyond a limit are then dropped.
package final class LineWriter: Sendable {
  package static let output = LineWriter(.standardOutput)
  package static let errors = LineWriter(.standardError)
  private static let waitingMax = 1000

  private struct State: Sendable {
    var waiting: [String] = []
    var droppedCount = 0
    var isWriting = false

    /// The notice that replaces dropped lines, if there are any.
    mutating func note() -> String? {
      defer { droppedCount = 0 }
      return droppedCount > 0 ? "(\(droppedCount) lines were dropped because the output was not being read)" : nil
    }
  }
  private let state = Mutex(State())
  private let file: FileHandle

  package init(_ file: FileHandle) { self.file = file }

  /// Queues a line and returns at once.
  package func add(_ text: String) {
    let needsThread = state.withLock { state in
      guard state.waiting.count < Self.waitingMax else {
        state.droppedCount += 1
        return false
      }
      if let note = state.note() { state.waiting.append(note) }
      state.waiting.append(printable(text))
      defer { state.isWriting = true }
      return !state.isWriting
    }
    guard needsThread else { return }
    _ = WorkerThread("output") { [self] in
      // A line is dropped if the write fails, for example because the pipe is closed.
      while let text = next() { try? file.write(contentsOf: Data((text + "\n").utf8)) }
    }
  }
  private func next() -> String? {
    state.withLock { state in
      if !state.waiting.isEmpty { return state.waiting.removeFirst() }
      if let note = state.note() { return note }
      state.isWriting = false
      return nil
    }
  }
  /// Waits until all lines are written or the timeout expires.
  package func finish(milliseconds: UInt64 = 1000) async {
    for _ in 0..<(milliseconds / 10) where state.withLock({ $0.isWriting }) {
      try? await Task.sleep(for: .milliseconds(10))
    }
  }
}

/// Returns the text with its terminal control characters replaced.
///
/// Any client can put such characters into a server's log, for example in the user name of a failed login.
package func printable(_ text: String) -> String {
  String(
    String.UnicodeScalarView(
      text.unicodeScalars.map { scalar in
        let isControl = scalar.value < 32 && scalar != "\n" && scalar != "\t" || (127..<160).contains(scalar.value)
        return isControl ? "\u{FFFD}" : scalar
      }))
}
