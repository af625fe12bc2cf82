import Borealis

/// Quotes the words of a command line that users will copy.
public enum ShellWord {
  /// Returns a text as one shell word, in `quotes` if it has no character that is special there.
  public static func quoted(_ text: String, in quotes: String = "") -> String { text.asShellWord(in: quotes) }
}
