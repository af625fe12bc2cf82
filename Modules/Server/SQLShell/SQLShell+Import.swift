import Foundation

// `.import`: a whole SQLite database, or the rows of a table from comma-separated values.
extension SQLShell {
  private struct ImportOrder {
    var paths: [String] = []
    var replaces = false
    var isCSV = false
    var skipped = 0
  }
  /// Bytes of rows in one statement.
  private static let statementBytes = 1 << 16

  func runImport(_ arguments: [String]) throws {
    var order = ImportOrder()
    var rest = arguments[...]
    while let word = rest.popFirst() {
      switch word {
      case "--replace": order.replaces = true
      case "--csv": order.isCSV = true
      case "--ascii", "-v": throw ShellError(".import \(word) is not supported")
      case "--skip":
        guard let lines = rest.popFirst().flatMap({ Int($0) }), lines >= 0 else {
          throw ShellError("--skip requires a number of lines")
        }
        order.skipped = lines
      default: order.paths.append(word)
      }
    }
    switch order.paths.count {
    case 1 where !order.isCSV: try importDatabase(order.paths[0], replacing: order.replaces)
    case 2: try importRows(order)
    default:
      throw ShellError(
        "invalid arguments; use .import FILE [--replace] for a SQLite database, or .import FILE TABLE for CSV")
    }
  }
  private func importDatabase(_ path: String, replacing: Bool) throws {
    if !executor.isInTransaction, let handle = FileHandle(forReadingAtPath: path) {
      let head = (try? handle.read(upToCount: 16)) ?? Data()
      guard !head.isEmpty else { throw ShellError("cannot import \(path): the file is empty") }
      guard head == Data("SQLite format 3\0".utf8) else {
        throw ShellError("\(path) is not a SQLite database; to import CSV, name a table: .import \(path) TABLE")
      }
    }
    let report = try executor.importDatabase(path, replacing: replacing)
    output("imported \(report.tables) tables, \(report.rows) rows, \(report.bytes) bytes\n")
  }

  private func importRows(_ order: ImportOrder) throws {
    let (path, table) = (order.paths[0], order.paths[1])
    let parts = try FileParts(path)
    var (text, isOver) = (ScriptText(), false)
    var reader = CSVReader(separator: separator.flatMap { $0.utf8.count == 1 ? $0.utf8.first : nil }) {
      guard !isOver else { return nil }
      let part = try parts.next()
      isOver = part == nil
      return text.add(part ?? [], isLast: isOver)
    }
    for _ in 0..<order.skipped { _ = try reader.next() }
    let isOurs = !executor.isInTransaction
    if isOurs { try executor.execute("BEGIN IMMEDIATE") }
    do {
      let rows = try insert(&reader, into: table, parts, path)
      if isOurs { try executor.execute("COMMIT") }
      output("imported \(rows) row\(rows == 1 ? "" : "s") into \(table)\n")
    } catch {
      if isOurs { try? executor.execute("ROLLBACK") }
      throw error
    }
  }
  /// Inserts all records, after making the table from the first one where there is none.
  private func insert(_ reader: inout CSVReader, into table: String, _ parts: FileParts, _ path: String) throws -> Int {
    let target = SQLDump.identifier(table)
    func columns() throws -> Int {
      try executor.rows("SELECT name FROM pragma_table_xinfo(\(SQLDump.quoted(table))) WHERE hidden = 0").count
    }
    var width = try columns()
    if width == 0 {
      guard let head = try reader.next() else {
        throw ShellError("cannot create table \(table): \(path) has no header line with column names")
      }
      let names = SQLShell.unique(head.fields).map { "\(SQLDump.identifier($0)) TEXT" }
      try executor.execute("CREATE TABLE \(target) (\(names.joined(separator: ", ")))")
      width = names.count
    }
    var (rows, odd, text) = (0, 0, "")
    func flush() throws {
      guard !text.isEmpty else { return }
      try executor.execute("INSERT INTO \(target) VALUES \(text)")
      text = ""
      tell(progress: "read \(100 * parts.done / max(1, parts.size)) % of \(path), \(rows) rows")
    }
    while let record = try reader.next() {
      if record.fields.count != width {
        odd += 1
        if odd == 1 {
          note(
            """
            line \(record.line) of \(path) has \(record.fields.count) values, but \(table) has \(width) columns; \
            missing values are set to NULL and extra values are ignored
            """
          )
        }
      }
      let values = (0..<width).map { $0 < record.fields.count ? SQLDump.text(Array(record.fields[$0].utf8)) : "NULL" }
      text += (text.isEmpty ? "(" : ", (") + values.joined(separator: ",") + ")"
      rows += 1
      if text.utf8.count >= Self.statementBytes { try flush() }
    }
    try flush()
    if odd > 1 { note("\(odd) lines have the wrong number of values") }
    return rows
  }
  /// Names for columns: none is empty, and none there twice, whatever the case.
  static func unique(_ names: [String]) -> [String] {
    var seen: Set<String> = []
    return names.enumerated().map { i, name in
      let base = name.isEmpty ? "column_\(i + 1)" : name
      var (new, number) = (base, 1)
      while !seen.insert(new.lowercased()).inserted {
        number += 1
        new = "\(base)_\(number)"
      }
      return new
    }
  }
}
