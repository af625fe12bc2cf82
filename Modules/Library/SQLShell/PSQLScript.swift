/// Converts a script for `borealis sql` to one for psql, by replacing dot commands such as `.tables` with psql's own.
///
/// It also converts CR line ends, and adapts the statements of a `pg_dumpall` script that affect the cluster's own
/// roles or drop the database `postgres`. All other bytes are unchanged, because they need not be UTF-8 and may be data
/// for `COPY … FROM stdin`.
package struct PSQLScript {
  private var reader = StatementReader(.postgresql)
  /// Whether the following lines are COPY data, which ends with `\.`.
  private var isInData = false
  private var number = 0

  /// The role that runs the script, which is the cluster's superuser.
  private let owner: String?
  private var isClusterDump = false

  /// Creates a converter.
  ///
  /// - Parameter owner: The role that runs the script; statements of a `pg_dumpall` script that create or drop this
  ///   role, or change its password, are omitted, so that psql can still log in when the script connects to the next
  ///   database.
  package init(owner: String? = nil) { self.owner = owner }

  /// Returns the text for psql of one line of the script.
  package mutating func translated(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    number += 1
    if isInData {
      if line.starts(with: Array("\\.".utf8)), line.dropFirst(2).allSatisfy({ $0 <= 32 }) { isInData = false }
      return Self.withLineFeed(line)
    }
    if !reader.isInside {
      if isClusterDump, changesOwnRole(line) { return [10] }
      if isClusterDump, let forced = Self.forcedDrop(line) { return forced }
      if line.starts(with: Self.mark) { isClusterDump = true }
      let text = line.drop { $0 == 32 || $0 == 9 }
      if text.first == UInt8(ascii: "\\") {
        isInData = Self.copiesFromInput(String(decoding: text.dropFirst(), as: UTF8.self))
        return Self.withLineFeed(line)
      }
      if text.first == UInt8(ascii: "."), let command = translated(command: String(decoding: text, as: UTF8.self)) {
        return Array((command + "\n").utf8)[...]
      }
    }
    reader.add(bytes: line)
    while let statement = reader.next() { isInData = Self.copiesFromInput(statement.text) }
    // A backslash outside quotes is taken to be a psql command, such as `\gx`, that ends the statement.
    if reader.hasBackslash, !reader.isQuoted { reader.discard() }
    return reader.isQuoted ? line : Self.withLineFeed(line)
  }
  /// The header of a `pg_dumpall` script, in which each statement about a role has its own line.
  private static let mark = Array("-- PostgreSQL database cluster dump".utf8)
  /// The role that readers use for streaming replication, which a dump of another cluster also contains.
  private static let clusterRole = "borealisadmin"
  /// Returns whether a line creates, alters or drops the owner or the cluster's replication role.
  ///
  /// `ALTER ROLE … SET` for the owner does not count, so that the owner receives the settings of the dump.
  private func changesOwnRole(_ line: ArraySlice<UInt8>) -> Bool {
    guard let owner, ["CREATE ROLE ", "ALTER ROLE ", "DROP ROLE "].contains(where: { line.starts(with: $0.utf8) }),
      line.last(where: { $0 > 32 }) == UInt8(ascii: ";")
    else { return false }
    return [(owner, "WITH "), (Self.clusterRole, "")].contains { role, change in
      [role, SQLDump.identifier(role)].contains { name in
        let statements = [
          "CREATE ROLE \(name);", "ALTER ROLE \(name) \(change)", "DROP ROLE \(name);", "DROP ROLE IF EXISTS \(name);",
        ]
        return statements.contains { line.starts(with: $0.utf8) }
      }
    }
  }
  /// Adds `WITH (FORCE)` to the line with which `pg_dumpall --clean` drops `postgres`, or returns nil for other lines.
  ///
  /// The cluster always has connections to that database, so the drop would fail unless it ends them.
  private static func forcedDrop(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
    guard line.starts(with: "DROP DATABASE ".utf8),
      let statement = String(decoding: line, as: UTF8.self).wholeMatch(
        of: /(DROP DATABASE (?:IF EXISTS )?"?postgres"?);\s*/)
    else { return nil }
    return Array("\(statement.output.1) WITH (FORCE);\n".utf8)[...]
  }
  /// Replaces a final CR with LF, because psql does not treat a CR alone as a line end.
  private static func withLineFeed(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    line.last == 13 ? line.dropLast() + [10] : line
  }
  /// Whether a statement, or psql's `\copy`, is followed by data.
  package static func copiesFromInput(_ statement: String) -> Bool {
    let statement = statement.drop { $0.isWhitespace || $0 == "\\" }
    guard statement.prefix(4).lowercased() == "copy" else { return false }
    return statement.firstMatch(of: /(?i)\sfrom\s+p?stdin\b/) != nil
  }

  // MARK: Commands

  /// Returns the psql equivalent of a dot command, or nil if the line is SQL.
  private func translated(command line: String) -> String? {
    guard let words = try? SQLShell.words(line), let name = words.first, name.dropFirst().allSatisfy(\.isLetter),
      name.count > 1
    else { return nil }
    return Self.command(words) ?? Self.refusal("line \(number): \(name) is not supported in a PostgreSQL script")
  }
  /// Returns a statement that raises an error with `text`, which ends the script if `ON_ERROR_STOP` is set.
  private static func refusal(_ text: String) -> String {
    "DO \(SQLDump.quoted("BEGIN RAISE EXCEPTION USING MESSAGE = \(SQLDump.quoted(text)); END"));"
  }
  /// Returns whether a text contains a psql command, which a server would not understand.
  package static func isNeeded(for text: String) -> Bool {
    var reader = StatementReader(.postgresql)
    reader.add(text)
    while let statement = reader.next() { if statement.hasBackslash { return true } }
    return reader.hasBackslash
  }
  /// Returns whether psql has an equivalent of a command of this shell.
  package static func hasCommand(for line: String) -> Bool {
    guard let words = try? SQLShell.words(line), !words.isEmpty else { return false }
    return command(words) != nil
  }

  private static let formats = [
    "table": "aligned", "column": "aligned", "box": "aligned", "csv": "csv", "list": "unaligned", "html": "html",
  ]
  private static let switches = [
    ".headers": ("\\pset tuples_only off", "\\pset tuples_only on"),
    ".header": ("\\pset tuples_only off", "\\pset tuples_only on"),
    ".bail": ("\\set ON_ERROR_STOP 1", "\\set ON_ERROR_STOP 0"), ".timer": ("\\timing on", "\\timing off"),
    ".echo": ("\\set ECHO queries", "\\set ECHO none"),
  ]
  private static let plain = [
    ".quit": "\\q", ".exit": "\\q", ".help": "\\?", ".tables": "\\dtvm", ".schema": "\\d", ".indexes": "\\di",
    ".indices": "\\di", ".changes": "", ".timeout": "",
  ]
  private static func command(_ words: [String]) -> String? {
    let argument = words.dropFirst().first
    let name = words[0].lowercased()
    if let (on, off) = switches[name] {
      return (try? SQLShell.isOn(name, argument)).map { $0 ? on : off }
    }
    if let command = plain[name] {
      // Converts a pattern of LIKE to psql's syntax.
      let pattern = argument.map { $0.replacing("%", with: "*").replacing("_", with: "?") }
      return command + (pattern.map { command.isEmpty ? "" : " " + $0 } ?? "")
    }
    switch name {
    case ".mode":
      let mode = argument?.lowercased() ?? ""
      if mode == "line" { return "\\pset format aligned \\pset expanded on" }
      if mode == "tabs" { return "\\pset format unaligned \\pset fieldsep '\\t'" }
      return formats[mode].map { "\\pset format \($0) \\pset expanded off" }
    case ".separator": return argument.map { "\\pset fieldsep " + SQLDump.quoted($0) }
    case ".nullvalue": return "\\pset null " + word(argument ?? "")
    case ".print": return "\\echo " + words.dropFirst().map(word).joined(separator: " ")
    case ".read": return argument.map { "\\i " + word($0) }
    default: return SQLShell.withoutEffect.contains(name) ? "" : nil
    }
  }

  /// Quotes a text as an argument of a psql command.
  private static func word(_ text: String) -> String { SQLDump.quoted(ShownText.doubled(text, "\\")) }
}
