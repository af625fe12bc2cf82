/// Words of a command line that people are to copy.
public enum ShellWord {
  /// A text as one word of a shell, in `quotes` where nothing in it means something there.
  public static func quoted(_ text: String, in quotes: String = "") -> String {
    let plain = text.allSatisfy {
      $0.isLetter || $0.isNumber || "/._-:,+@=".contains($0) || $0 == " " && !quotes.isEmpty
    }
    return plain && !(text + quotes).isEmpty
      ? quotes + text + quotes : "'" + text.replacing("'", with: "'\\''") + "'"
  }
}
