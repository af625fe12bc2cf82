/// Where a shell's lines come from.
public protocol ShellInput: AnyObject {
  /// The next line, with the line feed that ends it; `prompt` is shown where a person types.
  func next(prompt: String) -> ShellLine
  /// Whether the next line is there already, so that what was read may wait for it.
  var hasLine: Bool { get }
  /// Why `end` came before the end; nil where it did not.
  var failure: String? { get }
}
extension ShellInput {
  /// False: nothing is held back.
  public var hasLine: Bool { false }
  /// nil: what has ended was whole.
  public var failure: String? { nil }
}

/// What comes when a line is asked for.
public enum ShellLine: Equatable, Sendable {
  /// A line with its line feed; the last one may have none.
  case line(String)
  /// One whose bytes are no UTF-8.
  case damaged
  /// Ctrl-C: what was typed is forgotten.
  case interrupted
  /// There are no more.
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
