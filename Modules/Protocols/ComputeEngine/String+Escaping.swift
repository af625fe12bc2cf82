extension StringProtocol {
  /// Returns the text with `escape` before each Unicode scalar that occurs in `special`.
  ///
  /// Use it for all quoting. `replacing` and `split` compare characters, and so miss a quote that is followed by a
  /// combining mark, although a database or a shell ends the quoted text there.
  package func escaping(_ special: String, with escape: String) -> String {
    var escaped = ""
    for scalar in unicodeScalars {
      if special.unicodeScalars.contains(scalar) { escaped += escape }
      escaped.unicodeScalars.append(scalar)
    }
    return escaped
  }
  /// The text as a SQL identifier in double quotes.
  package var asSQLIdentifier: String { "\"" + escaping("\"", with: "\"") + "\"" }
}
