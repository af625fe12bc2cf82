import Borealis

/// Quotes the words of a command line that users will copy.
package enum ShellWord {
  /// Returns a text as one shell word.
  ///
  /// `quotes` is the preferred quotation mark, or empty for none. A text with special characters is put in single
  /// quotes instead.
  package static func quoted(_ text: String, in quotes: String = "") -> String { text.asShellWord(in: quotes) }
}
