import BorealisSQLite
import BorealisSystem
import Foundation

/// Writes a database as SQL from which any SQLite creates an equal database.
///
/// It preserves more than the `.dump` command of SQLite's shell does: text with NULs or invalid UTF-8, every bit of a
/// REAL, `user_version`, `application_id` and the encoding.
struct SQLDump {
  private let executor: any SQLExecutor
  private let write: (String) throws -> Void

  init(_ executor: any SQLExecutor, _ write: @escaping (String) throws -> Void) {
    self.executor = executor
    self.write = write
  }

  /// Dumps one snapshot of everything, or of the tables and views whose names match a pattern of `LIKE`.
  func run(matching pattern: String? = nil) throws {
    let ownsTransaction = !executor.isInTransaction
    if ownsTransaction { try executor.execute("BEGIN") }
    // The transaction has only read, so a failed commit loses nothing.
    defer { if ownsTransaction { try? executor.execute("COMMIT") } }
    try dump(pattern)
  }
  private func dump(_ pattern: String?) throws {
    let encoding = try text("PRAGMA encoding")
    try write("PRAGMA foreign_keys=OFF;\n")
    if pattern == nil, encoding != "UTF-8" { try write("PRAGMA encoding='\(encoding)';\n") }
    try write("BEGIN TRANSACTION;\n")
    if pattern == nil {
      for name in ["application_id", "user_version"] {
        if case .integer(let value)? = try executor.rows("PRAGMA \(name)").first?.first, value != 0 {
          try write("PRAGMA \(name)=\(value);\n")
        }
      }
    }
    // If the pattern matches a virtual table `NAME`, it also selects the tables `NAME_*`, which store its data.
    let condition =
      pattern.map { pattern in
        let matches = "LIKE \(SQLDump.quoted(pattern))"
        return " AND (tbl_name \(matches) OR EXISTS (SELECT 1 FROM sqlite_master v WHERE v.type = 'table' AND "
          + "v.name \(matches) AND v.sql LIKE 'create virtual table%' AND "
          + "substr(sqlite_master.tbl_name, 1, length(v.name) + 1) = v.name || '_'))"
      } ?? ""
    let tables = try executor.rows(
      "SELECT name, sql FROM sqlite_master WHERE type = 'table' AND sql IS NOT NULL\(condition) "
        + "ORDER BY name = 'sqlite_sequence', rowid")
    var hasVirtualTables = false
    var hasStatistics = false
    var hasSequences = false
    for row in tables {
      guard case .text(let name) = row[0], case .text(let sql) = row[1] else { continue }
      if name == "sqlite_sequence" {
        // SQLite creates `sqlite_sequence` along with the first AUTOINCREMENT table. If the dump has no such table, the
        // new database will have no `sqlite_sequence` to fill.
        guard hasSequences else { continue }
        try write("DELETE FROM sqlite_sequence;\n")
      } else if name.hasPrefix("sqlite_stat") {
        if !hasStatistics { try write("ANALYZE sqlite_master;\n") }
        hasStatistics = true
      } else if name.hasPrefix("sqlite_") {
        continue
      } else if sql.lowercased().hasPrefix("create virtual table") {
        if !hasVirtualTables { try write("PRAGMA writable_schema=ON;\n") }
        hasVirtualTables = true
        let values = "'table',\(SQLDump.quoted(name)),\(SQLDump.quoted(name)),0,\(SQLDump.text(Array(sql.utf8)))"
        try write("INSERT INTO sqlite_master(type,name,tbl_name,rootpage,sql) VALUES(\(values));\n")
        // A virtual table's data is in ordinary tables, which are dumped separately.
        continue
      } else {
        if sql.lowercased().contains("autoincrement") { hasSequences = true }
        try write(SQLDump.ended(sql))
      }
      try dumpRows(name, isUTF8: encoding == "UTF-8")
    }
    let others = try executor.rows(
      "SELECT sql FROM sqlite_master WHERE type IN ('index', 'trigger', 'view') AND sql IS NOT NULL\(condition) "
        + "ORDER BY rowid")
    for row in others { if case .text(let sql) = row[0] { try write(SQLDump.ended(sql)) } }
    if hasVirtualTables { try write("PRAGMA writable_schema=OFF;\n") }
    try write("COMMIT;\n")
    if hasVirtualTables { try write("PRAGMA writable_schema=RESET;\n") }
  }
  private func text(_ sql: String) throws -> String {
    guard case .text(let value)? = try executor.rows(sql).first?.first else { return "" }
    return value
  }
  /// Appends a semicolon, on a new line if it could otherwise become part of a trailing comment.
  private static func ended(_ sql: String) -> String { sql + (sql.contains("--") ? "\n;\n" : ";\n") }

  private func dumpRows(_ table: String, isUTF8: Bool) throws {
    var columns: [String] = []
    var hasHidden = false
    for row in try executor.rows("PRAGMA table_xinfo(\(SQLDump.quoted(table)))") {
      guard case .text(let name) = row[1] else { continue }
      // Generated columns are not inserted.
      if row.last == .integer(0) { columns.append(name) } else { hasHidden = true }
    }
    guard !columns.isEmpty else { return }
    let names = columns.map(SQLDump.identifier)
    // The text is read as bytes, because invalid UTF-8 does not fit in a Swift string.
    let selected =
      isUTF8
      ? names.flatMap { ["typeof(\($0))", "CASE typeof(\($0)) WHEN 'text' THEN CAST(\($0) AS BLOB) ELSE \($0) END"] }
      : names.flatMap { ["typeof(\($0))", $0] }
    let into = SQLDump.identifier(table) + (hasHidden ? "(" + names.joined(separator: ",") + ")" : "")
    let query = "SELECT \(selected.joined(separator: ", ")) FROM \(SQLDump.identifier(table))"
    _ = try executor.run(query) { part in
      guard case .row(let row) = part else { return }
      let values = columns.indices.map { column in
        if case .blob(let bytes) = row[column * 2 + 1], row[column * 2] == .text("text") { return SQLDump.text(bytes) }
        // A UTF-16 database would decode the UTF-8 bytes in the usual literal of a text with a NUL as UTF-16.
        if case .text(let text) = row[column * 2 + 1], text.utf8.contains(0) {
          return SQLDump.replacing(0, in: Array(text.utf8), letter: UInt8(ascii: "z"))
        }
        return SQLDump.literal(row[column * 2 + 1])
      }
      try write("INSERT INTO \(into) VALUES(\(values.joined(separator: ",")));\n")
    }
  }

  // MARK: Literals

  static func identifier(_ name: String) -> String { "\"" + ShownText.doubled(name, "\"") + "\"" }
  static func quoted(_ text: String) -> String { "'" + ShownText.doubled(text, "'") + "'" }
  /// Returns the literal of a text with these bytes.
  static func text(_ bytes: [UInt8]) -> String {
    if !bytes.contains(0), let text = String(validating: bytes, as: UTF8.self) {
      // SQLite's shell removes carriage returns at the ends of lines.
      return bytes.contains(13) ? replacing(13, in: bytes, letter: UInt8(ascii: "r")) : quoted(text)
    }
    return "CAST(\(hexadecimal(bytes)) AS TEXT)"
  }
  /// Returns an expression for a text, in whose literal a backslash and one or more `letter`s stand for `byte`.
  private static func replacing(_ byte: UInt8, in bytes: [UInt8], letter: UInt8) -> String {
    var marker = [UInt8(ascii: "\\"), letter]
    while contains(bytes, marker) { marker.append(letter) }
    return "replace(\(text(bytes.flatMap { $0 == byte ? marker : [$0] })),\(text(marker)),char(\(byte)))"
  }
  private static func contains(_ bytes: [UInt8], _ part: [UInt8]) -> Bool {
    bytes.indices.contains { bytes[$0] == part[0] && bytes[$0...].starts(with: part) }
  }
  static func literal(_ value: SQLValue) -> String {
    switch value {
    case .null: "NULL"
    case .integer(let value): "\(value)"
    case .real(let value): real(value)
    case .text(let value), .decimal(let value): text(Array(value.utf8))
    case .blob(let value): hexadecimal(value)
    }
  }
  private static func real(_ value: Double) -> String {
    if value.isInfinite { return value < 0 ? "-1e999" : "1e999" }
    let shortest = "\(value)"
    // SQLite's parser can misround the shortest form if that has over 15 digits. Such a value is written with 19
    // digits, which SQLite parses exactly.
    if shortest.utf8.count(where: { (48...57).contains($0) }) <= 15 { return shortest }
    return String(format: "%.18e", value)
  }
  private static func hexadecimal(_ bytes: [UInt8]) -> String { "X'\(bytes.uppercaseHexDigits)'" }
}
