import Borealis

/// Words of a command line that people are to copy.
public enum ShellWord {
  /// A text as one word of a shell, in `quotes` where nothing in it means something there.
  public static func quoted(_ text: String, in quotes: String = "") -> String { text.asShellWord(in: quotes) }
}
