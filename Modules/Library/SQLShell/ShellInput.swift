/// A source of input lines for a shell.
package protocol ShellInput: AnyObject {
  /// Returns the next line with its line feed, and shows `prompt` if the input is interactive.
  func next(prompt: String) -> ShellLine
  /// Whether the next line is already available, so that statements can be batched.
  var hasLine: Bool { get }
  /// Why the input has ended prematurely, or nil if it has not.
  var failure: String? { get }
  /// Discards what was typed or pasted ahead.
  func discardPending()
}
extension ShellInput {
  /// The default is false, so each statement runs as soon as its line is read.
  package var hasLine: Bool { false }
  /// The default is nil, for input that cannot end prematurely.
  package var failure: String? { nil }
  /// The default does nothing, for input that is not typed.
  package func discardPending() {}
}

/// The result of reading a line.
package enum ShellLine: Equatable, Sendable {
  /// A line with its line feed; the last one may have none.
  case line(String)
  /// A line with invalid UTF-8.
  case damaged
  /// Ctrl-C, which discards what was typed.
  case interrupted
  /// The end of the input.
  case end
}

/// Shell input that reads its lines from a string.
package final class TextInput: ShellInput {
  private var rest: Substring.UTF8View

  /// Creates an input that returns the lines of `text`.
  package init(_ text: String) { rest = text[...].utf8 }
  /// Whether any text remains.
  package var hasLine: Bool { !rest.isEmpty }
  /// Returns the next line, and ignores the prompt.
  package func next(prompt: String) -> ShellLine {
    guard !rest.isEmpty else { return .end }
    let end = rest.firstIndex(of: 10).map { rest.index(after: $0) } ?? rest.endIndex
    defer { rest = rest[end...] }
    return .line(String(Substring(rest[..<end])))
  }
}
