extension String {
  /// The text as one word of a shell, in `quotes` where nothing in it means something there.
  package func asShellWord(in quotes: String = "") -> String {
    let plain = allSatisfy { $0.isLetter || $0.isNumber || "/._-:,+@=".contains($0) || $0 == " " && !quotes.isEmpty }
    return plain && !(self + quotes).isEmpty ? quotes + self + quotes : "'" + replacing("'", with: "'\\''") + "'"
  }
}
