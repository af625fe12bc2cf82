/// Passes a script to the client of a server engine line by line, and changes only what that client cannot run.
package protocol ScriptFilter {
  /// Consumes a line of the script, and returns the client's next input.
  mutating func translated(_ line: ArraySlice<UInt8>) throws(ScriptRefusal) -> [UInt8]
  /// Returns the client's last input, or throws if the script must not be taken for complete.
  mutating func end() throws(ScriptRefusal) -> [UInt8]
  /// The input that makes the client forget an unfinished statement, which it would run at the end of its input.
  var abandonment: [UInt8] { get }
  /// The input that ends an unfinished statement, so that another script can follow.
  var separator: [UInt8] { get }
}

/// The reason why a script is not run, or not to its end.
package struct ScriptRefusal: Error, CustomStringConvertible {
  package let description: String

  static func truncated(lacking trailer: String) -> ScriptRefusal {
    ScriptRefusal(description: "the dump is incomplete, because it lacks its last line, '\(trailer)'; make it again")
  }
  static func command(inLine line: Int) -> ScriptRefusal {
    ScriptRefusal(
      description: "line \(line) of the dump has a command of the client, with which a dump could run programs; "
        + "if the command is yours, move it to a script of its own")
  }
}

extension StatementReader.Dialect {
  /// Returns whether a line is the comment with which the engine's dump program begins its output.
  func isDumpHeader(_ line: some Collection<UInt8>) -> Bool {
    guard line.first == UInt8(ascii: "-") else { return false }
    switch self {
    case .sqlite: return false
    case .postgresql: return PSQLScript.Dump(header: line) != nil
    case .mysql: return line.starts(with: "-- MySQL dump".utf8) || line.starts(with: "-- MariaDB dump".utf8)
    }
  }
  /// Returns whether a script, of which `head` is the beginning, is a dump from its first statement on.
  package func beginsDump(_ head: [UInt8]) -> Bool {
    var (lines, reader) = (ScriptLines(), StatementReader(self))
    lines.add(head)
    lines.end()
    while let line = lines.next() {
      if isDumpHeader(line) || self == .mysql && MySQLScript.isOfDump(line) { return true }
      reader.add(bytes: line)
      if reader.next() != nil || reader.isInside && !reader.isQuoted { return false }
    }
    return false
  }
  /// Returns whether a text contains a command of the engine's client, which a server would not understand.
  package func hasClientCommand(_ text: String) -> Bool {
    var reader: StatementReader = StatementReader(self)
    reader.add(text)
    var statements: [StatementReader.Statement] = []
    while let statement = reader.next() { statements.append(statement) }
    if let last = reader.rest() { statements.append(last) }
    return statements.contains { $0.hasBackslash || self == .mysql && MySQLScript.isCommand(Array($0.text.utf8)) }
  }
}
