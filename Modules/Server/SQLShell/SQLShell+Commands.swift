import BorealisSQLite
import Foundation

extension SQLShell {
  /// What `.help` says.
  public static let help = """
    .tables [PATTERN]        names of tables and views (LIKE)
    .schema [NAME]           the statements that made a table, a view, an index or a trigger
    .indexes [TABLE]         names of indexes
    .mode table|csv|json|line|list
    .headers on|off          names of columns before rows
    .nullvalue TEXT          what stands for NULL
    .separator TEXT          what stands between the values of a list
    .bail on|off             whether the first error ends a script
    .echo, .changes on|off   statements before their results; how many rows have changed
    .print TEXT              writes it
    .timer on|off            the time of each statement
    .read FILE               runs the statements of a file
    .dump [TABLE]            the database as SQL
    .import FILE [--replace] copies a SQLite database into this one
    .import FILE.csv TABLE   adds rows; makes the table, with the first line as names, where there is none (--skip N, --csv)
    .help                    this
    .quit                    ends; so does Ctrl-D. Ctrl-C ends the statement that runs, or forgets what is typed.

    A statement ends with a semicolon. For history and editing of lines: rlwrap borealis sql ...

    """

  /// The lines of a file of this machine.
  public static func localFile(_ path: String) throws -> any ShellInput { try FileInput(path) }

  /// Runs a line that begins with a dot.
  func run(command line: String) throws {
    let words = try SQLShell.words(line)
    let arguments = Array(words.dropFirst())
    func argument() throws -> String? {
      guard arguments.count <= 1 else { throw ShellError("\(words[0]) takes one argument at most") }
      return arguments.first
    }
    guard let word = words.first else { return }
    if dialect == .postgresql, try runOther(word.lowercased(), argument) { return }
    switch word.lowercased() {
    case ".tables", "\\dt": try showTables(try argument())
    case ".schema", "\\d": try showSchema(try argument())
    case ".indexes", ".indices", "\\di": try showIndexes(try argument())
    case ".read", "\\i":
      guard let path = try argument() else { throw ShellError(".read takes a file") }
      try read(path)
    case ".dump":
      var bytes = 0
      let dump = SQLDump(executor) { text in
        self.output(text)
        bytes += text.utf8.count
        self.tell(progress: "\(bytes >> 20) MiB of SQL are written")
      }
      try dump.run(matching: try argument())
    case ".import": try runImport(arguments)
    case ".help", "\\?", "\\h": output(SQLShell.help)
    case ".quit", ".exit", "\\q": isEnding = true
    default:
      if try set(words) { return }
      guard dialect == .sqlite || !word.hasPrefix("\\") else {
        throw ShellError("\(word) needs psql, which borealis sql uses where no --mode is given: \(otherShell)")
      }
      throw ShellError("there is no command \(words[0]); .help tells which there are")
    }
  }
  /// The words of a line, between blanks; a word that holds blanks stands between quotes.
  public static func words(_ line: String) throws -> [String] {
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
    guard quote == nil else { throw ShellError("a quote is not closed") }
    if let done = word { words.append(done) }
    // A semicolon at the end is a habit.
    if let last = words.last, last.count > 1, last.last == ";" { words[words.count - 1].removeLast() }
    return words
  }

  // MARK: The schema

  /// Answers what PostgreSQL knows otherwise; false for what is the same everywhere.
  private func runOther(_ word: String, _ argument: () throws -> String?) throws -> Bool {
    switch word {
    case ".tables", "\\dt":
      for name in try names(PostgreSQLCatalog.tables(try argument())) { output(name + "\n") }
    case ".indexes", ".indices", "\\di":
      for name in try names(PostgreSQLCatalog.indexes(try argument())) { output(name + "\n") }
    case ".schema", "\\d", ".dump":
      guard let dump else { throw ShellError("\(word) needs pg_dump: \(otherShell)") }
      try dump(try argument(), word == ".dump")
    case ".import": throw ShellError("PostgreSQL copies files itself: \"\\copy TABLE FROM 'FILE' CSV HEADER\"")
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
    if found.isEmpty, let name { throw ShellError("there is no table, view, index or trigger \(name)") }
    for sql in found { output(sql + ";\n") }
  }
}
