/// Prepares a script for the mysql client, so that a user without the SUPER privilege can load an ordinary dump.
///
/// It removes DEFINER clauses, the system databases of a dump, and a dump's SET statements that need SUPER, such as
/// those that set GTIDs or disable the binary log. Only the first tokens of a statement are examined; all other bytes
/// pass unchanged. A statement is passed on when it is complete, and keeps its line number for the client's error
/// messages.
package struct MySQLScript {
  /// The error for input that ends inside a statement or a comment.
  package struct Truncation: Error, CustomStringConvertible {
    package let description: String
  }
  private static let systemDatabases = ["mysql", "sys"]

  private let note: (String) -> Void
  private var reader = StatementReader(.mysql)
  /// The delimiter that the client uses.
  private var delimiter: [UInt8] = [59]
  /// The number of the line that the output has reached.
  private var line = 1
  private var (isDump, hasStatement, endsWithNewline) = (false, false, false)
  /// Whether a dump's header has been read, but not yet the dump's last line, `-- Dump completed`.
  private var awaitsTrailer = false
  /// Whether the statements belong to a system database.
  private var isSkipping = false
  private var skipped: Set<String> = []

  /// Creates a filter that calls `note` with messages for the user.
  package init(note: @escaping (String) -> Void) { self.note = note }

  /// Consumes a line of the script, and returns the output for the statements that it completes.
  package mutating func translated(_ text: ArraySlice<UInt8>) -> [UInt8] {
    if !reader.isInside {
      if text.starts(with: "-- MySQL dump".utf8) || text.starts(with: "-- MariaDB dump".utf8) {
        isDump = true
        awaitsTrailer = true
        isSkipping = false
      } else if text.starts(with: "-- Dump completed".utf8) {
        awaitsTrailer = false
        isSkipping = false
      }
    }
    endsWithNewline = text.last == 10 || text.last == 13
    reader.add(bytes: text)
    var output: [UInt8] = []
    while let statement = reader.nextMySQL() { append(statement, to: &output) }
    if !output.isEmpty { write([10], to: &output) }
    return output
  }

  /// Returns the output for a last statement without a delimiter, which only a handwritten script may have.
  ///
  /// - Throws: `Truncation` if the input appears to be cut off.
  package mutating func end() throws(Truncation) -> [UInt8] {
    guard reader.isInside else {
      if awaitsTrailer { note("the dump lacks its last line, '-- Dump completed', and may be incomplete") }
      return []
    }
    guard let last = reader.incomplete else { throw Truncation(description: "the input ends inside a comment") }
    guard !isDump, !reader.isQuoted, endsWithNewline || !hasStatement else {
      throw Truncation(
        description: "the input ends inside the statement that begins in line \(last.line), which was not run; "
          + "check that the file is complete, and that the statement ends with a delimiter")
    }
    var output: [UInt8] = []
    append((last.bytes + [10], last.line), to: &output)
    return output + [10]
  }

  private mutating func append(_ statement: StatementReader.RawStatement, to output: inout [UInt8]) {
    hasStatement = true
    guard let bytes = filtered(statement.bytes) else { return }
    if delimiter != reader.delimiter {
      delimiter = reader.delimiter
      write((output.isEmpty ? [] : [10]) + Array("DELIMITER ".utf8) + delimiter + [10], to: &output)
    }
    write([UInt8](repeating: 10, count: max(0, statement.line - line)), to: &output)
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
    // A dump that was made without its header comment is recognized by version comments such as `/*!40101 … */`.
    if tokens.hasCodeComment { isDump = true }
    if isDump, let database = Self.database(in: head, of: bytes) {
      isSkipping = Self.systemDatabases.contains(database)
      if isSkipping, skipped.insert(database).inserted {
        note("skipping the system database '\(database)' of the dump; accounts and privileges are not loaded")
      }
    }
    guard !isSkipping, first.text != "set" || !Self.needsSuper(head.map(\.text).joined()) else { return nil }
    guard let definer = Self.definer(in: head) else { return bytes }
    return Array(bytes[..<definer.lowerBound]) + [32] + bytes[definer.upperBound...]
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
    guard let name = head.dropFirst().first(where: { !keywords.contains($0.text) }) else { return nil }
    let written = bytes[name.range]
    return String(decoding: name.text == "'" ? written.dropFirst().dropLast() : written, as: UTF8.self)
  }
  /// Returns the range of the clause in `CREATE [OR REPLACE] [ALGORITHM = …] DEFINER = user[@host]`, or in `ALTER`.
  private static func definer(in head: [MySQLTokens.Token]) -> Range<Int>? {
    let words = head.map(\.text)
    guard words[0] == "create" || words[0] == "alter" else { return nil }
    var first = words.dropFirst().starts(with: ["or", "replace"]) ? 3 : 1
    if words.dropFirst(first).starts(with: ["algorithm", "="]) { first += 3 }
    guard words.dropFirst(first).starts(with: ["definer", "="]), words.count > first + 4 else { return nil }
    // The user is followed by `@host`, or by the parentheses of `CURRENT_USER()`.
    let last = first + (["@", "("].contains(words[first + 3]) ? 4 : 2)
    return head[first].range.lowerBound..<head[last].range.upperBound
  }
}
