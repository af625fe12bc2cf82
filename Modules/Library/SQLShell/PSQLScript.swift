/// Passes a script to psql, and replaces dot commands such as `.tables` with psql's own.
///
/// In a dump, it allows only harmless commands of psql, and adapts the statements of `pg_dumpall` that affect the
/// cluster's own roles or drop the database `postgres`. All other bytes are unchanged, because they need not be UTF-8
/// and may be data for `COPY … FROM stdin`. Every line keeps its number.
package struct PSQLScript: ScriptFilter {
  /// A kind of dump, with its first comment.
  enum Dump: String, CaseIterable {
    case database = "-- PostgreSQL database dump"
    case cluster = "-- PostgreSQL database cluster dump"

    init?(header line: some Collection<UInt8>) {
      guard let found = Self.allCases.first(where: { PSQLScript.matches(line, $0.rawValue) }) else { return nil }
      self = found
    }
    var trailer: String { rawValue + " complete" }
  }
  private var reader = StatementReader(.postgresql)
  /// Whether the following lines are COPY data, which ends with `\.`.
  private var isInData = false
  private var number = 0
  private let owner: String
  private let folder: String?
  private let key: String?
  private var (isDump, isClusterDump): (Bool, Bool) = (false, false)
  /// The dumps that have begun and not ended; that of a cluster contains those of its databases.
  private var unfinished: [Dump] = []

  /// Creates a filter.
  ///
  /// - Parameters:
  ///   - owner: The role that runs the script; statements of a `pg_dumpall` script that create or drop this role, or
  ///     change its password, are omitted, so that psql can still log in when the script connects to the next database.
  ///   - folder: The folder of the script's file, which psql needs for `\ir` and cannot know.
  ///   - key: A secret for `\restrict`, with which psql itself refuses the commands of a dump, or nil if psql lacks it.
  package init(owner: String, folder: String? = nil, key: String? = nil) {
    (self.owner, self.folder, self.key) = (owner, folder, key)
  }

  package mutating func translated(_ line: ArraySlice<UInt8>) throws(ScriptRefusal) -> [UInt8] {
    number += 1
    // A dump has been cut off in this line, which could be a row with a shortened value.
    if let dump = unfinished.last, line.last != 10, line.last != 13, !Self.matches(line, dump.trailer) {
      throw .truncated(lacking: dump.trailer)
    }
    if isInData {
      isInData = !Self.matches(line, "\\.")
      return Self.withLineFeed(line)
    }
    if !reader.isInside, let replacement = try translated(between: line) { return replacement }
    reader.add(bytes: line)
    var hasCommand: Bool = false
    while let statement = reader.next() {
      isInData = Self.copiesFromInput(statement.text)
      hasCommand = hasCommand || statement.hasBackslash
    }
    if isDump, hasCommand || reader.hasBackslash { throw .command(inLine: number) }
    // A backslash outside quotes is taken to be a psql command, such as `\gx`, that ends the statement.
    if reader.hasBackslash, !reader.isQuoted { reader.discard() }
    return reader.isQuoted ? Array(line) : Self.withLineFeed(line)
  }
  package mutating func end() throws(ScriptRefusal) -> [UInt8] {
    if let dump = unfinished.last { throw .truncated(lacking: dump.trailer) }
    return []
  }
  package var abandonment: [UInt8] { reader.isInside && !isInData ? Array("\n\(unrestriction)\\r\n".utf8) : [] }
  package var separator: [UInt8] { Array((isInData ? "\n" : "\n;\n\(unrestriction)\n").utf8) }
  private var unrestriction: String { isDump ? key.map { "\\unrestrict \($0) \\\\ " } ?? "" : "" }

  /// Returns the text for psql of a line between two statements, or nil if the line is SQL.
  private mutating func translated(between line: ArraySlice<UInt8>) throws(ScriptRefusal) -> [UInt8]? {
    let text: ArraySlice<UInt8> = line.drop { $0 == 32 || $0 == 9 }
    switch text.first {
    case UInt8(ascii: "-"): return try translated(comment: line)
    case UInt8(ascii: "\\") where isDump: return try allowed(command: text)
    case UInt8(ascii: "\\"):
      isInData = Self.copiesFromInput(String(decoding: text, as: UTF8.self))
      return Self.withLineFeed(located(text) ?? line)
    case UInt8(ascii: ".") where !isDump && !reader.isAmbiguous:
      return translated(command: String(decoding: text, as: UTF8.self)).map { Array(($0 + "\n").utf8) }
    default:
      guard isClusterDump else { return nil }
      return changesOwnRole(line) ? [10] : Self.forcedDrop(line)
    }
  }
  /// Adds the script's folder to `\ir` with a relative path, or returns nil for any other command.
  private func located(_ command: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
    let name: ArraySlice<UInt8> = command.prefix { $0 > 32 }
    guard let folder, ["\\ir", "\\include_relative"].contains(String(decoding: name, as: UTF8.self)) else { return nil }
    let rest: ArraySlice<UInt8> = command.dropFirst(name.count).drop { $0 <= 32 }
    guard let first = rest.first(where: { $0 != 39 }), !"/~".utf8.contains(first) else { return nil }
    // psql joins the adjacent parts of an argument, but would take two adjacent quotes for a literal one.
    return Array("\\i \(Self.word(folder))/".utf8) + rest
  }
  private static func matches(_ line: some Collection<UInt8>, _ text: String) -> Bool {
    line.starts(with: text.utf8) && line.dropFirst(text.utf8.count).allSatisfy { $0 <= 32 }
  }

  // MARK: Dumps

  /// Notes whether a comment begins or ends a dump, and returns the command that replaces the first one.
  private mutating func translated(comment line: ArraySlice<UInt8>) throws(ScriptRefusal) -> [UInt8]? {
    if let dump = unfinished.last, Self.matches(line, dump.trailer) { unfinished.removeLast() }
    guard let dump = Dump(header: line) else { return nil }
    if unfinished.contains(dump) { throw .truncated(lacking: dump.trailer) }
    unfinished.append(dump)
    isClusterDump = isClusterDump || dump == .cluster
    defer { isDump = true }
    return isDump ? nil : key.map { Array("\\restrict \($0)\n".utf8) }
  }
  /// Returns the line with which psql runs a command of a dump, or throws if the command could start a program.
  private func allowed(command line: ArraySlice<UInt8>) throws(ScriptRefusal) -> [UInt8] {
    // Each byte becomes one character, because the name of a database can have any encoding.
    let text: String = String(String.UnicodeScalarView(line.map { Unicode.Scalar($0) }))
    let pattern = /\\(c|connect|encoding|echo|set +ON_ERROR_STOP|restrict|unrestrict)(?: +(?:[\w.=;-]|"[^"]*")+)*\s*/
    guard let match = text.wholeMatch(of: pattern) else { throw .command(inLine: number) }
    // The dump's own key is no secret from its author, and an error always stops a dump.
    if match.output.1.hasSuffix("restrict") || match.output.1.hasPrefix("set") { return [10] }
    let command: ArraySlice<UInt8> = line.prefix { $0 != 10 && $0 != 13 }
    return Array(unrestriction.utf8) + command + ((key.map { " \\\\ \\restrict \($0)" } ?? "") + "\n").utf8
  }
  /// The role that readers use for streaming replication, which a dump of another cluster also contains.
  private static let clusterRole = "borealisadmin"
  /// Returns whether a line creates, alters or drops the owner or the cluster's replication role.
  ///
  /// `ALTER ROLE … SET` for the owner does not count, so that the owner receives the settings of the dump.
  private func changesOwnRole(_ line: ArraySlice<UInt8>) -> Bool {
    guard ["CREATE ROLE ", "ALTER ROLE ", "DROP ROLE "].contains(where: { line.starts(with: $0.utf8) }),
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
  private static func forcedDrop(_ line: ArraySlice<UInt8>) -> [UInt8]? {
    guard line.starts(with: "DROP DATABASE ".utf8),
      let statement = String(decoding: line, as: UTF8.self).wholeMatch(
        of: /(DROP DATABASE (?:IF EXISTS )?"?postgres"?);\s*/)
    else { return nil }
    return Array("\(statement.output.1) WITH (FORCE);\n".utf8)
  }
  /// Replaces a final CR with LF, because psql does not treat a CR alone as a line end.
  private static func withLineFeed(_ line: ArraySlice<UInt8>) -> [UInt8] {
    line.last == 13 ? line.dropLast() + [10] : Array(line)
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
  package static func word(_ text: String) -> String { SQLDump.quoted(ShownText.doubled(text, "\\")) }
}
