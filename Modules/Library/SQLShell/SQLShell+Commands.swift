import BorealisSQLite
import Foundation

extension SQLShell {
  /// The text of `.help`.
  package static let help = """
    .tables [PATTERN]         List the tables and views that match a LIKE pattern.
    .schema [NAME]            Show the CREATE statements of a table, view, index or trigger.
    .indexes [TABLE]          List the indexes.
    .mode MODE                Set the output format: table, csv, json, line or list.
    .headers on|off           Show or hide the column names.
    .nullvalue TEXT           Set the text that is shown for NULL.
    .separator TEXT           Set the column separator of the list format.
    .bail on|off              Stop a script at the first error.
    .echo on|off              Print each statement before its result.
    .changes on|off           Show the number of rows that each statement changed.
    .print TEXT               Print the text.
    .timer on|off             Show the execution time of each statement.
    .read FILE                Run the statements in a file.
    .dump [TABLE]             Print the database or a table as SQL.
    .import FILE [--replace]  Copy a SQLite database into this database.
    .import FILE.csv TABLE    Append CSV rows to a table (options: --skip N, --csv). If the table
                              does not exist, the first line provides its column names.
    .help                     Show this help.
    .quit                     Exit the shell. Ctrl-D also exits.

    End each statement with a semicolon. Ctrl-C cancels the running statement or clears the input.
    For command history and line editing, run: rlwrap borealis sql ...

    """

  /// Runs a shell command, which is a line that begins with a dot or a backslash.
  func run(command line: String) throws {
    let words = try SQLShell.words(line)
    let arguments = Array(words.dropFirst())
    func argument() throws -> String? {
      guard arguments.count <= 1 else { throw ShellError("\(words[0]) takes at most one argument") }
      return arguments.first
    }
    guard let word = words.first else { return }
    if let catalog = dialect.catalog, try runOther(word.lowercased(), catalog, argument) { return }
    switch word.lowercased() {
    case ".tables", "\\dt": try showTables(try argument())
    case ".schema", "\\d": try showSchema(try argument())
    case ".indexes", ".indices", "\\di": try showIndexes(try argument())
    case ".read", "\\i":
      guard let path = try argument() else { throw ShellError(".read requires a file name") }
      try read(path)
    case ".dump":
      var bytes = 0
      let dump = SQLDump(executor) { text in
        self.output(text)
        bytes += text.utf8.count
        self.report(progress: "\(bytes >> 20) MiB of SQL written")
      }
      try dump.run(matching: try argument())
    case ".import": try runImport(arguments)
    case ".help", "\\?", "\\h": output(SQLShell.help)
    case ".quit", ".exit", "\\q": isEnding = true
    default:
      if try set(words) { return }
      if let catalog = dialect.catalog, word.hasPrefix("\\") {
        throw ShellError("\(word) requires \(catalog.clientAdvice), or connect directly: \(otherShell)")
      }
      throw ShellError("unknown command \(words[0]); enter .help to list the commands")
    }
  }
  /// Splits a line at spaces, except within quotes.
  package static func words(_ line: String) throws -> [String] {
    var words: [String] = []
    var word: String?
    var quote: Character?
    for character in line {
      if let open = quote {
        if character == open { quote = nil } else { word = (word ?? "") + String(character) }
      } else if character == "'" || character == "\"" {
        quote = character
        word = word ?? ""
      } else if character.isWhitespace {
        if let done = word { words.append(done) }
        word = nil
      } else {
        word = (word ?? "") + String(character)
      }
    }
    guard quote == nil else { throw ShellError("the command has an unterminated quoted string") }
    if let done = word { words.append(done) }
    // A trailing semicolon is ignored.
    if let last = words.last, last.count > 1, last.last == ";" { words[words.count - 1].removeLast() }
    return words
  }

  // MARK: The schema

  /// Runs a command that works differently on a server engine than on SQLite, and returns false for any other command.
  private func runOther(_ word: String, _ catalog: any ServerCatalog, _ argument: () throws -> String?) throws -> Bool {
    switch word {
    case ".tables", "\\dt":
      for name in try names(catalog.tables(try argument())) { output(name + "\n") }
    case ".indexes", ".indices", "\\di":
      for name in try names(catalog.indexes(try argument())) { output(name + "\n") }
    case ".schema", "\\d", ".dump":
      guard let dump else { throw ShellError("\(word) requires \(catalog.dumpProgram): \(otherShell)") }
      try dump(try argument(), word == ".dump")
    case ".import":
      throw ShellError(".import is not supported for \(catalog.importAdvice)")
    default: return false
    }
    return true
  }
  private func names(_ sql: String) throws -> [String] {
    try executor.rows(sql).compactMap { row in
      if case .text(let name)? = row.first { return name }
      return nil
    }
  }
  private func showTables(_ pattern: String?) throws {
    let condition = pattern.map { " AND name LIKE \(SQLDump.quoted($0))" } ?? ""
    let found = try names(
      "SELECT name FROM sqlite_master WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'"
        + "\(condition) ORDER BY name")
    for name in found { output(name + "\n") }
  }
  private func showIndexes(_ table: String?) throws {
    let condition = table.map { " AND tbl_name LIKE \(SQLDump.quoted($0))" } ?? ""
    for name in try names("SELECT name FROM sqlite_master WHERE type = 'index'\(condition) ORDER BY name") {
      output(name + "\n")
    }
  }
  private func showSchema(_ name: String?) throws {
    let condition = name.map { " AND (name LIKE \(SQLDump.quoted($0)) OR tbl_name LIKE \(SQLDump.quoted($0)))" } ?? ""
    let found = try names(
      "SELECT sql FROM sqlite_master WHERE sql IS NOT NULL AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'"
        + "\(condition) ORDER BY rowid")
    if found.isEmpty, let name { throw ShellError("no table, view, index or trigger is named \(name)") }
    for sql in found { output(sql + ";\n") }
  }
}
