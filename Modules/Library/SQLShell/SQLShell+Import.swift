import BorealisParsing
import Foundation

// `.import`: a whole SQLite database, or the rows of a table from comma-separated values.
extension SQLShell {
  private struct ImportOptions {
    var paths: [String] = []
    var replaces = false
    var isCSV = false
    var skipped: Int?
  }
  /// The size in bytes at which the collected rows are sent as one `INSERT` statement.
  private static let statementBytes = 1 << 16

  func runImport(_ arguments: [String]) throws {
    var options = ImportOptions()
    var rest = arguments[...]
    while let word = rest.popFirst() {
      switch word {
      case "--replace": options.replaces = true
      case "--csv": options.isCSV = true
      case "--ascii", "-v": throw ShellError(".import \(word) is not supported")
      case "--skip":
        guard let lines = rest.popFirst().flatMap({ Int($0) }), lines >= 0 else {
          throw ShellError("--skip requires a number of lines")
        }
        options.skipped = lines
      default: options.paths.append(word)
      }
    }
    switch options.paths.count {
    case 1 where !options.isCSV: try importDatabase(options.paths[0], replacing: options.replaces)
    case 2: try importRows(options)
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

  private func importRows(_ options: ImportOptions) throws {
    let (path, table) = (options.paths[0], options.paths[1])
    let parts = try FileParts(path)
    var (text, isOver) = (ScriptText(), false)
    var reader = CSVReader(separator: separator.flatMap { $0.utf8.count == 1 ? $0.utf8.first : nil }) {
      guard !isOver else { return nil }
      let part = try parts.next()
      isOver = part == nil
      return text.add(part ?? [], isLast: isOver)
    }
    let ownsTransaction = !executor.isInTransaction
    try executor.execute(ownsTransaction ? "BEGIN IMMEDIATE" : "SAVEPOINT borealis_import")
    do {
      let rows = try insert(&reader, into: table, skipping: options.skipped, parts, path)
      try executor.execute(ownsTransaction ? "COMMIT" : "RELEASE borealis_import")
      output("imported \(rows) row\(rows == 1 ? "" : "s") into \(table)\n")
    } catch {
      // A failure of the rollback is ignored, so that the user sees why the import has failed.
      try? executor.execute(ownsTransaction ? "ROLLBACK" : "ROLLBACK TO borealis_import")
      if !ownsTransaction { try? executor.execute("RELEASE borealis_import") }
      throw error
    }
  }
  /// Reads the column names of a new table from the header line.
  ///
  /// It first skips `skipped` lines. If `skipped` is nil, it skips any title lines that it detects above the header.
  private func header(_ reader: inout CSVReader, skipping skipped: Int?, _ path: String) throws -> [String]? {
    let title = skipped == nil ? try reader.preview().titleRecords : 0
    for _ in 0..<(skipped ?? title) {
      guard try reader.next() != nil else { return nil }
      reader.forgetGuessedSeparator()
    }
    try noticeSpaces(&reader, path)
    guard let head = try reader.next() else { return nil }
    if title > 0 {
      note("line \(head.line) of \(path) is the header, and the title above it was skipped; --skip N overrides this")
    }
    return head.fields.map { $0.trimmingCharacters(in: .whitespaces) }
  }
  /// Skips the lines before the first row for an existing table, and points out a header that is not skipped.
  private func skip(_ skipped: Int, _ reader: inout CSVReader, before columns: [String], _ path: String) throws {
    let expected: [String] = columns.map { $0.lowercased() }
    /// Returns the number of the next line if it has the column names, and refuses one that has them elsewhere.
    func headerLine(isSkipped: Bool) throws -> Int? {
      var preview = try reader.preview()
      guard let next = try? preview.next() else { return nil }
      let names = next.fields.map { $0.trimmingCharacters(in: CharacterSet(charactersIn: " \"")).lowercased() }
      let isHeader: Bool =
        isSkipped ? names.allSatisfy { Double($0) == nil } : names.allSatisfy(expected.contains)
      let misplaced: [String] = names.indices.filter { (expected.firstIndex(of: names[$0]) ?? $0) != $0 }
        .map { names[$0] }
      guard isHeader, names.count > 1, !misplaced.isEmpty else { return names == expected ? next.line : nil }
      throw ShellError(
        "line \(next.line) of \(path) has \(misplaced.joined(separator: ", ")) in another position than the table, "
          + "whose columns are \(columns.joined(separator: ", ")); import the file into a new table, and copy its rows "
          + "with INSERT … SELECT")
    }
    for index in 0..<skipped {
      if index < 10 || index == skipped - 1, try headerLine(isSkipped: true) != nil { try noticeSpaces(&reader, path) }
      guard let record = try reader.next() else { return }
      if record.fields.count == 1, columns.count > 1 { reader.forgetGuessedSeparator() }
    }
    if let line = try headerLine(isSkipped: false) {
      note("line \(line) of \(path) has the column names but is imported as a row; --skip N skips N lines")
    }
  }
  /// Makes the reader ignore spaces after separators if the next record, the header, has a space after every separator.
  private func noticeSpaces(_ reader: inout CSVReader, _ path: String) throws {
    var preview = try reader.preview()
    guard let names = (try? preview.next())?.fields, names.count > 1, names.dropFirst().allSatisfy({ $0.first == " " })
    else { return }
    reader.ignoresLeadingSpaces = true
    note("the header of \(path) has a space after each separator, so such spaces are removed from all lines")
  }
  /// Inserts all records, and first creates the table from the header if it does not exist.
  private func insert(
    _ reader: inout CSVReader, into table: String, skipping skipped: Int?, _ parts: FileParts, _ path: String
  ) throws -> Int {
    let target = SQLDump.identifier(table)
    let columns = try executor.rows("SELECT name FROM pragma_table_xinfo(\(SQLDump.quoted(table))) WHERE hidden = 0")
    var width = columns.count
    if width == 0 {
      guard let head = try header(&reader, skipping: skipped, path) else {
        throw ShellError("cannot create table \(table): \(path) has no header line with column names")
      }
      let names = SQLShell.unique(head).map { "\(SQLDump.identifier($0)) TEXT" }
      try executor.execute("CREATE TABLE \(target) (\(names.joined(separator: ", ")))")
      width = names.count
    } else {
      try skip(skipped ?? 0, &reader, before: columns.map { "\($0[0])" }, path)
    }
    var (rows, odd, empty, text) = (0, 0, 0, "")
    func flush() throws {
      guard !text.isEmpty else { return }
      try executor.execute("INSERT INTO \(target) VALUES \(text)")
      text = ""
      report(progress: "read \(100 * parts.done / max(1, parts.size)) % of \(path), \(rows) rows")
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
      if record.fields.allSatisfy(\.isEmpty) { empty += 1 }
      if text.utf8.count >= Self.statementBytes { try flush() }
    }
    try flush()
    if odd > 1 { note("\(odd) lines have the wrong number of values") }
    if empty > 0 { note("\(empty) of the imported rows \(empty == 1 ? "has" : "have") only empty values") }
    return rows
  }
  /// Returns column names that are not empty and are unique in any letter case.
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

extension CSVReader {
  /// The number of leading records that are a title above a table; 0 if the records do not clearly have that shape.
  ///
  /// A title has text only in its first field. The header after it has at least two fields, none of which is a number,
  /// and the following rows have as many fields as the header.
  fileprivate var titleRecords: Int {
    var reader = self
    for count in 0...10 {
      guard let record = try? reader.next() else { return 0 }
      let names = record.fields.map { $0.trimmingCharacters(in: .whitespaces) }
      if names.dropFirst().allSatisfy(\.isEmpty) {
        reader.forgetGuessedSeparator()
        continue
      }
      reader.ignoresLeadingSpaces = true
      let rows = (0..<10).compactMap { _ in try? reader.next() }
      let isTable = !rows.isEmpty && rows.allSatisfy { $0.fields.count == names.count }
      return isTable && names.allSatisfy { Double($0) == nil } ? count : 0
    }
    return 0
  }
}
