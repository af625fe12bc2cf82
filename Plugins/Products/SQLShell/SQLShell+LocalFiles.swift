import Foundation

// Paths in statements: SQLite takes them for the volume's, and people mean the machine's.
extension SQLShell {
  /// A file of this machine as SQLite opens it from a database on a volume.
  static func address(of path: String) -> String {
    let whole = URL(fileURLWithPath: path).path
    let plain = CharacterSet(charactersIn: "/._-").union(.alphanumerics)
    return "file:" + (whole.addingPercentEncoding(withAllowedCharacters: plain) ?? whole) + "?vfs=unix"
  }
  /// A statement whose backup goes to a file of this machine, as with `sqlite3`; all others as they are.
  func localized(_ sql: String) throws -> String {
    let word = sql.prefix { $0.isLetter }.lowercased()
    if word == "attach" { noteAttached(sql) }
    guard word == "vacuum", let match = sql.wholeMatch(of: /(?i)vacuum(\s+\S+)?\s+into\s+'((?:[^']|'')*)'\s*;?\s*/)
    else {
      return sql
    }
    let path = match.output.2.replacing("''", with: "'")
    guard !path.hasPrefix("file:") else { return sql }
    return "VACUUM\(match.output.1 ?? "") INTO \(SQLDump.quoted(Self.address(of: String(path))))"
  }
  /// Tells who attaches a database of the volume that a file of the machine has the same name.
  private func noteAttached(_ sql: String) {
    guard let match = sql.firstMatch(of: /(?i)^attach\s+(?:database\s+)?'((?:[^']|'')*)'/) else { return }
    let path = match.output.1.replacing("''", with: "'")
    guard !path.hasPrefix("file:"), FileManager.default.fileExists(atPath: String(path)) else { return }
    note(
      "'\(path)' is a database of the volume here; the file of this machine is \(SQLDump.quoted(Self.address(of: String(path))))"
    )
  }
}
