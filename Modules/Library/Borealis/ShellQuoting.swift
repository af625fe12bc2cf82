import BorealisComputeEngine

extension String {
  /// Returns the text as one shell word, enclosed in `quotes`, or in single quotes if it has special characters.
  package func asShellWord(in quotes: String = "") -> String {
    let plain = unicodeScalars.map(Character.init).allSatisfy {
      $0.isLetter || $0.isNumber || "/._-:,+@=".contains($0) || $0 == " " && !quotes.isEmpty
    }
    return plain && !(self + quotes).isEmpty ? quotes + self + quotes : "'" + escaping("'", with: "'\\'") + "'"
  }
}
