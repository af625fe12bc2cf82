import BorealisSQLite
import Foundation

// Handles the paths in `VACUUM INTO` and `ATTACH`, which SQLite resolves on the volume although users mean local files.
extension SQLShell {
  /// Returns the name under which a database on a volume opens a local file.
  static func address(of path: String) -> String {
    let whole = URL(fileURLWithPath: path).path
    let plain = CharacterSet(charactersIn: "/._-").union(.alphanumerics)
    return "file:" + (whole.addingPercentEncoding(withAllowedCharacters: plain) ?? whole) + "?vfs=unix"
  }
  /// Rewrites `VACUUM INTO` so that its backup goes to a local file, as with `sqlite3`; other statements are unchanged.
  ///
  /// - Throws: An error if the file cannot be determined, because the backup would silently go to the volume.
  func localized(_ sql: String) throws -> String {
    var tokens = SQLiteTokens(sql)
    switch tokens.next() {
    case let first? where first.isKeyword("vacuum"): return try localizedBackup(sql, Array(tokens))
    case let first? where first.isKeyword("attach"): noteAttached(sql, Array(tokens))
    default: break
    }
    return sql
  }
  private func localizedBackup(_ sql: String, _ tokens: [Substring]) throws -> String {
    guard let into = tokens.firstIndex(where: { $0.isKeyword("into") }) else { return sql }
    guard let name = try text(of: tokens[(into + 1)...].prefix { $0 != ";" }, in: sql) else {
      throw ShellError("VACUUM INTO requires a file name as a string")
    }
    let target: String
    switch DatabaseName(name) {
    case .file(let path, let options):
      // `modeof` gives the new file the permissions of another file. /proc/self/mem always has mode 0600, so other
      // users cannot read the backup.
      let privateMode = access("/proc/self/mem", F_OK) == 0 ? ["modeof=/proc/self/mem"] : []
      target = ([Self.address(of: path)] + options + privateMode).joined(separator: "&")
    case .ofChosenVFS: target = name
    case .noFile: throw ShellError("VACUUM INTO requires a file name, and \(SQLDump.quoted(name)) does not name a file")
    }
    return sql[..<tokens[into].endIndex] + " " + SQLDump.quoted(target)
  }
  /// Warns if a database that is attached from the volume has the name of a local file.
  private func noteAttached(_ sql: String, _ tokens: [Substring]) {
    var depth = 0
    let target = tokens.dropFirst(tokens.first?.isKeyword("database") == true ? 1 : 0).prefix { token in
      depth += token == "(" ? 1 : token == ")" ? -1 : 0
      return depth > 0 || !token.isKeyword("as")
    }
    // ATTACH accepts an identifier as a file name. `text(of:in:)` cannot evaluate one, so it is taken literally.
    let alone = target.count == 1 ? target.first?.trimmingCharacters(in: CharacterSet(charactersIn: "\"`[]")) : nil
    guard let name = (try? text(of: target, in: sql)) ?? alone, case .file(let path, _) = DatabaseName(name),
      FileManager.default.fileExists(atPath: path)
    else { return }
    let address = SQLDump.quoted(Self.address(of: path))
    note("'\(name)' refers to a database on the volume; to attach the local file, use \(address)")
  }
  /// Evaluates an expression of `sql`, or returns nil if its value is not text.
  private func text(of expression: ArraySlice<Substring>, in sql: String) throws -> String? {
    guard let first = expression.first, let last = expression.last else { return nil }
    let rows = try executor.rows("SELECT (\(sql[first.startIndex..<last.endIndex]))")
    guard rows.count == 1, rows[0].count == 1, case .text(let value) = rows[0][0] else { return nil }
    return value
  }
}

/// How SQLite interprets the name of a database, which is a path or a URI.
private enum DatabaseName {
  /// A file in the connection's VFS, with the query parameters of its URI.
  case file(path: String, options: [String])
  /// A URI that names its own VFS.
  case ofChosenVFS
  /// A temporary database, or a URI that SQLite refuses.
  case noFile

  init(_ name: String) {
    var (path, options): (String?, [String]) = (name, [])
    if let uri = name.wholeMatch(of: /(?s)file:(?:\/\/([^\/]*))?([^?#]*)(?:\?([^#]*))?(?:#.*)?/)?.output {
      path = ["", "localhost"].contains(uri.1 ?? "") ? uri.2.removingPercentEncoding : nil
      options = (uri.3 ?? "").split(separator: "&").map(String.init)
    }
    if options.contains(where: { $0.hasPrefix("vfs=") }) {
      self = .ofChosenVFS
    } else if let path, !["", ":memory:"].contains(path), !path.utf8.contains(0), !options.contains("mode=memory") {
      self = .file(path: path, options: options)
    } else {
      self = .noFile
    }
  }
}
