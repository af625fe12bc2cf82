import BorealisComputeEngine

extension String {
  /// Returns the text as one shell word.
  ///
  /// Text without special characters is enclosed in `quotes`, which may be empty. Other text is enclosed in single
  /// quotes. If `quotes` is empty, single quotes are also used for empty text and for text with spaces.
  package func asShellWord(in quotes: String = "") -> String {
    let plain = unicodeScalars.map(Character.init).allSatisfy {
      $0.isLetter || $0.isNumber || "/._-:,+@=".contains($0) || $0 == " " && !quotes.isEmpty
    }
    return plain && !(self + quotes).isEmpty ? quotes + self + quotes : "'" + escaping("'", with: "'\\'") + "'"
  }
}
