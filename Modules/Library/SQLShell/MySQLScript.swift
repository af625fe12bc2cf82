/// Passes a script to the mysql client unchanged, and adapts a dump so that a user without SUPER can load it.
///
/// From a dump, it removes the system databases, and the SET statements that set GTIDs or disable the binary log. Only
/// the first tokens of a statement are examined; all other bytes pass unchanged. A statement of a dump is passed on
/// when it is complete, and keeps its line number for the client's error messages.
package struct MySQLScript: ScriptFilter {
  private static let systemDatabases: [String] = ["mysql", "sys"]
  private static let trailer: String = "-- Dump completed"
  /// The beginnings by which a dump without comments is recognized, after an optional marker such as `/*!40101 `.
  private static let dumpStatements: [String] = [
    "SET @OLD_", "SET @saved_cs_client", "SET @MYSQLDUMP_", "SET @@GLOBAL.GTID_PURGED", "SET GLOBAL gtid_slave_pos",
    "CREATE DATABASE /*!32312", "CREATE DEFINER=`", "CREATE ALGORITHM=", "/*M!999999", "/*!999999",
  ]

  private let master: String
  private let note: (String) -> Void
  private var reader: StatementReader = StatementReader(.mysql)
  /// The delimiter that the client uses.
  private var delimiter: [UInt8] = [59]
  /// The character set in which the client splits its input, if its second bytes can be backslashes.
  private var doubleByteSet: String?
  /// The number of the line that the output has reached.
  private var line: Int = 1
  private var isDump: Bool = false
  /// Whether a dump's header has been read, but not yet the dump's last line.
  private var awaitsTrailer: Bool = false
  /// Whether the statements belong to a system database.
  private var isSkipping: Bool = false
  private var skipped: Set<String> = []
  /// The definers that the master user cannot name; after the first, the input is only searched for more.
  private var otherDefiners: [String] = []

  /// Creates a filter for a session of the user `master`, which calls `note` with messages for the user.
  package init(master: String, note: @escaping (String) -> Void) { (self.master, self.note) = (master, note) }

  package mutating func translated(_ text: ArraySlice<UInt8>) throws(ScriptRefusal) -> [UInt8] {
    try noteMark(text)
    reader.add(bytes: text)
    var output: [UInt8] = []
    guard isDump else {
      while reader.nextMySQL() != nil {}
      delimiter = reader.delimiter
      // The client does not treat a CR alone as a line end.
      write(text.last == 13 && !reader.isQuoted ? text.dropLast() + [10] : Array(text), to: &output)
      return output
    }
    while let statement = reader.nextMySQL() { try append(statement, to: &output) }
    if !output.isEmpty { write([10], to: &output) }
    return output
  }
  package mutating func end() throws(ScriptRefusal) -> [UInt8] {
    guard otherDefiners.isEmpty else {
      throw ScriptRefusal(
        description: "the dump has objects that run with the privileges of \(otherDefiners.joined(separator: ", ")), "
          + "and only that account can create them; log in as that account to load them, or, to give them all "
          + "privileges of the master user, change their DEFINER to \(master)")
    }
    if awaitsTrailer { throw .truncated(lacking: Self.trailer) }
    guard isDump, reader.isInside else { return [] }
    throw ScriptRefusal(
      description: "the dump ends inside a statement or a comment; check that the file is complete, and that its last "
        + "statement ends with a delimiter")
  }
  package var abandonment: [UInt8] { !isDump && reader.isInside ? Array("\n\\c\n".utf8) : [] }
  package var separator: [UInt8] {
    (reader.isInside ? [10] + delimiter : []) + Array((delimiter == [59] ? "\n" : "\nDELIMITER ;\n").utf8)
  }

  /// Returns whether a line begins a statement that only dump programs write.
  static func isOfDump(_ line: ArraySlice<UInt8>) -> Bool {
    guard let first = line.first, "/SC".utf8.contains(first) else { return false }
    let code: ArraySlice<UInt8> = line.starts(with: "/*!".utf8) ? line.dropFirst("/*!40101 ".utf8.count) : line
    return dumpStatements.contains { line.starts(with: $0.utf8) || code.starts(with: $0.utf8) }
  }
  /// Returns whether a statement is a command of the client that reads files, runs programs or connects again.
  static func isCommand(_ statement: [UInt8]) -> Bool {
    var tokens: MySQLTokens = MySQLTokens(statement)
    return ["source", "system", "pager", "tee", "edit", "connect"].contains(tokens.next()?.text ?? "")
  }

  /// Notes whether a line begins or ends a dump.
  private mutating func noteMark(_ text: ArraySlice<UInt8>) throws(ScriptRefusal) {
    guard !reader.isQuoted else { return }
    if StatementReader.Dialect.mysql.isDumpHeader(text) {
      if awaitsTrailer { throw .truncated(lacking: Self.trailer) }
      // The client has run a command that ends with its line, such as `source`, but the reader still waits for more.
      if !isDump { reader.discard() }
      (isDump, awaitsTrailer, isSkipping) = (true, true, false)
    } else if text.starts(with: Self.trailer.utf8) {
      (awaitsTrailer, isSkipping) = (false, false)
    } else if !isDump, !reader.isInside {
      isDump = Self.isOfDump(text)
    }
  }
  private mutating func append(_ statement: StatementReader.RawStatement, to output: inout [UInt8])
    throws(ScriptRefusal)
  {
    guard !statement.hasBackslash, !Self.isCommand(statement.bytes) else { throw .command(inLine: statement.line) }
    guard let bytes = filtered(statement.bytes), otherDefiners.isEmpty else { return }
    if delimiter != reader.delimiter {
      delimiter = reader.delimiter
      write((output.isEmpty ? [] : [10]) + Array("DELIMITER ".utf8) + delimiter + [10], to: &output)
    }
    write([UInt8](repeating: 10, count: max(0, statement.line - line)), to: &output)
    if doubleByteSet != reader.doubleByteSet {
      doubleByteSet = reader.doubleByteSet
      output += "/*!\\C \(doubleByteSet ?? "utf8mb4") */ ".utf8
    }
    write(bytes, to: &output)
    output += delimiter
  }
  private mutating func write(_ bytes: [UInt8], to output: inout [UInt8]) {
    line += bytes.count { $0 == 10 }
    output += bytes
  }

  /// Returns the statement that the server is to run, or nil if there is none.
  private mutating func filtered(_ bytes: [UInt8]) -> [UInt8]? {
    var tokens = MySQLTokens(bytes)
    guard let first = tokens.next(), ["set", "use", "create", "alter", "drop"].contains(first.text) else {
      return isSkipping ? nil : bytes
    }
    var head = [first]
    while head.count < 16, let token = tokens.next() { head.append(token) }
    if let database = Self.database(in: head, of: bytes) {
      isSkipping = Self.systemDatabases.contains(database)
      if isSkipping, skipped.insert(database).inserted {
        note("skipping the system database '\(database)' of the dump; accounts and privileges are not loaded")
      }
    }
    guard !isSkipping, first.text != "set" || !Self.needsSuper(head.map(\.text).joined()) else { return nil }
    guard let clause = Self.definer(in: head), let last = clause.last else { return bytes }
    let user: MySQLTokens.Token = clause[2]
    guard user.text == "current_user" || ["root", master].contains(user.name(in: bytes)) else {
      let account: String = String(decoding: bytes[user.range.lowerBound..<last.range.upperBound], as: UTF8.self)
      if !otherDefiners.contains(account) { otherDefiners.append(account) }
      return nil
    }
    // Without the clause, the definer is the user of the session.
    return Array(bytes[..<clause[0].range.lowerBound]) + [32] + bytes[last.range.upperBound...]
  }

  /// Returns whether a SET statement, given without spaces, is one that dumps contain and that needs SUPER.
  private static func needsSuper(_ text: String) -> Bool {
    let patterns = [
      /set(?:global|@@global\.)(?:gtid_purged|gtid_slave_pos|innodb_stats_auto_recalc)=[^,]*/,
      /set(?:session|@@|@@session\.)?sql_log_bin=[^,]*/, /set@mysqldump_temp_log_bin=[^,]*/,
    ]
    return patterns.contains { text.wholeMatch(of: $0) != nil }
  }
  /// Returns the database that a USE, CREATE DATABASE or DROP DATABASE statement names.
  private static func database(in head: [MySQLTokens.Token], of bytes: [UInt8]) -> String? {
    guard head.count > 1, head[0].text == "use" || head[0].text != "alter" && head[1].text == "database" else {
      return nil
    }
    let keywords = ["database", "if", "not", "exists"]
    return head.dropFirst().first { !keywords.contains($0.text) }?.name(in: bytes)
  }
  /// Returns the tokens of the clause in `CREATE [OR REPLACE] [ALGORITHM = …] DEFINER = user[@host]`, or in `ALTER`.
  private static func definer(in head: [MySQLTokens.Token]) -> [MySQLTokens.Token]? {
    let words = head.map(\.text)
    guard words[0] == "create" || words[0] == "alter" else { return nil }
    var first = words.dropFirst().starts(with: ["or", "replace"]) ? 3 : 1
    if words.dropFirst(first).starts(with: ["algorithm", "="]) { first += 3 }
    guard words.dropFirst(first).starts(with: ["definer", "="]), words.count > first + 4 else { return nil }
    // The user is followed by `@host`, or by the parentheses of `CURRENT_USER()`.
    return Array(head[first...(first + (["@", "("].contains(words[first + 3]) ? 4 : 2))])
  }
}
