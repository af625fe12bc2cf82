/// Where a shell's lines come from.
public protocol ShellInput: AnyObject {
  /// Returns the next line with its line feed, and shows `prompt` if the input is interactive.
  func next(prompt: String) -> ShellLine
  /// Whether the next line is already available, so that statements can be batched.
  var hasLine: Bool { get }
  /// Why the input has ended prematurely, or nil if it has not.
  var failure: String? { get }
}
extension ShellInput {
  /// False: nothing is held back.
  public var hasLine: Bool { false }
  /// nil: what has ended was whole.
  public var failure: String? { nil }
}

/// The result of reading a line.
public enum ShellLine: Equatable, Sendable {
  /// A line with its line feed; the last one may have none.
  case line(String)
  /// A line with invalid UTF-8.
  case damaged
  /// Ctrl-C, which discards what was typed.
  case interrupted
  /// The end of the input.
  case end
}

/// Lines of a text.
public final class TextInput: ShellInput {
  private var rest: Substring.UTF8View

  /// Lines of `text`.
  public init(_ text: String) { rest = text[...].utf8 }
  /// Whether there is more.
  public var hasLine: Bool { !rest.isEmpty }
  /// The next line; there is no prompt.
  public func next(prompt: String) -> ShellLine {
    guard !rest.isEmpty else { return .end }
    let end = rest.firstIndex(of: 10).map { rest.index(after: $0) } ?? rest.endIndex
    defer { rest = rest[end...] }
    return .line(String(Substring(rest[..<end])))
  }
}
