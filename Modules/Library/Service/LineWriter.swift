import BorealisSystem
import Foundation
import Synchronization

/// Says something to people from a process that has more important things to do than to wait for them.
///
/// A terminal that somebody has stopped (Ctrl-S), or a pager, takes nothing: a cluster goes on all the same. What waits
/// beyond a limit is left out.
package final class LineWriter: Sendable {
  /// Standard output.
  package static let output = LineWriter(.standardOutput)
  /// Standard error.
  package static let errors = LineWriter(.standardError)
  private static let waitingMax = 1000

  private struct State: Sendable {
    var waiting: [String] = []
    var leftOut = 0
    var isWriting = false

    /// What stands in the place of the lines that were left out, if any were.
    mutating func note() -> String? {
      defer { leftOut = 0 }
      return leftOut > 0 ? "(\(leftOut) lines were dropped because the output was not being read)" : nil
    }
  }
  private let state = Mutex(State())
  private let file: FileHandle

  package init(_ file: FileHandle) { self.file = file }

  /// Has a text written, with a line feed behind it; returns at once.
  package func add(_ text: String) {
    let needsThread = state.withLock { state in
      guard state.waiting.count < Self.waitingMax else {
        state.leftOut += 1
        return false
      }
      if let note = state.note() { state.waiting.append(note) }
      state.waiting.append(printable(text))
      defer { state.isWriting = true }
      return !state.isWriting
    }
    guard needsThread else { return }
    _ = WorkerThread("output") { [self] in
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
  /// Waits until all is written, for a while.
  package func finish(milliseconds: UInt64 = 1000) async {
    for _ in 0..<(milliseconds / 10) where state.withLock({ $0.isWriting }) {
      try? await Task.sleep(for: .milliseconds(10))
    }
  }
}

/// A text without what a terminal takes for orders: who fails to log in can have any name written there.
package func printable(_ text: String) -> String {
  String(
    String.UnicodeScalarView(
      text.unicodeScalars.map { scalar in
        let isOrder = scalar.value < 32 && scalar != "\n" && scalar != "\t" || (127..<160).contains(scalar.value)
        return isOrder ? "\u{FFFD}" : scalar
      }))
}
