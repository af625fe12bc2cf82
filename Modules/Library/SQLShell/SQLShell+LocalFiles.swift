import BorealisSQLite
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
  ///
  /// - Throws: where it cannot tell which file a backup is meant for, since that would go to the volume without a word.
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
      // SQLite gives a new file the mode of the first `modeof` file, and this one has mode 0600 in every process.
      let privateMode = access("/proc/self/mem", F_OK) == 0 ? ["modeof=/proc/self/mem"] : []
      target = ([Self.address(of: path)] + options + privateMode).joined(separator: "&")
    case .ofChosenVFS: target = name
    case .noFile: throw ShellError("VACUUM INTO requires a file name, and \(SQLDump.quoted(name)) does not name a file")
    }
    return sql[..<tokens[into].endIndex] + " " + SQLDump.quoted(target)
  }
  /// Tells who attaches a database of the volume that a file of the machine has the same name.
  private func noteAttached(_ sql: String, _ tokens: [Substring]) {
    var depth = 0
    let target = tokens.dropFirst(tokens.first?.isKeyword("database") == true ? 1 : 0).prefix { token in
      depth += token == "(" ? 1 : token == ")" ? -1 : 0
      return depth > 0 || !token.isKeyword("as")
    }
    // ATTACH takes a name that stands alone for a text, which SELECT does not.
    let alone = target.count == 1 ? target.first?.trimmingCharacters(in: CharacterSet(charactersIn: "\"`[]")) : nil
    guard let name = (try? text(of: target, in: sql)) ?? alone, case .file(let path, _) = DatabaseName(name),
      FileManager.default.fileExists(atPath: path)
    else { return }
    let address = SQLDump.quoted(Self.address(of: path))
    note("'\(name)' refers to a database on the volume; to attach the local file, use \(address)")
  }
  /// Has SQLite work out an expression of `sql`; nil where its value is no text.
  private func text(of expression: ArraySlice<Substring>, in sql: String) throws -> String? {
    guard let first = expression.first, let last = expression.last else { return nil }
    let rows = try executor.rows("SELECT (\(sql[first.startIndex..<last.endIndex]))")
    guard rows.count == 1, rows[0].count == 1, case .text(let value) = rows[0][0] else { return nil }
    return value
  }
}

/// What SQLite makes of the name of a database, which is a path or a URI.
private enum DatabaseName {
  /// A file of the VFS that the connection has; `options` are those of a URI.
  case file(path: String, options: [String])
  /// A URI that says itself where its file is.
  case ofChosenVFS
  /// A database that is gone with its connection, or a URI that SQLite refuses.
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
