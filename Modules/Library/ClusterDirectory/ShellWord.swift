import Borealis

/// Quotes the words of a command line that users will copy.
public enum ShellWord {
  /// Returns a text as one shell word.
  ///
  /// `quotes` is the preferred quotation mark, or empty for none. It is used unless the shell would then interpret a
  /// character of the text.
  public static func quoted(_ text: String, in quotes: String = "") -> String { text.asShellWord(in: quotes) }
}
