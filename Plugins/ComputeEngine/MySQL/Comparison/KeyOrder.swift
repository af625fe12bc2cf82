import BorealisComputeEngine
import BorealisSystem

/// Reads values of query results, and writes them into the statements of a comparison.
enum ComparisonSQL {
  /// An expression whose value is to be written into a later statement.
  struct Operand: Equatable, Sendable {
    /// The expression as it appears in a condition or in `ORDER BY`.
    let expression: String
    /// The expression whose value the server sends without loss.
    let exactValue: String

    /// Two result columns: the value, and whether it has no character set, which tells a decimal from a string.
    var selection: String { "\(exactValue), CHARSET(\(exactValue)) = 'binary'" }
  }
  static let null: String = "NULL"

  static func identifier(_ name: String) -> String { "`" + name.escaping("`", with: "`") + "`" }
  /// Returns a hexadecimal literal, which the server cannot parse as SQL.
  static func string(_ text: String) -> String { "_utf8mb4 " + hexadecimal(Array(text.utf8)) }
  private static func hexadecimal(_ bytes: [UInt8]) -> String { "X'\(bytes.uppercaseHexDigits)'" }
  /// Returns the literals for a row that consists of `Operand.selection`s.
  static func literals(_ row: [SQLValue]) -> [String] {
    stride(from: 0, to: row.count - 1, by: 2).map { (index: Int) -> String in
      switch row[index] {
      case .null: return null
      case .integer(let number): return "\(number)"
      // Without an exponent, the literal would be a DECIMAL.
      case .real(let number): return "\(number)" + ("\(number)".contains("e") ? "" : "e0")
      case .blob(let bytes): return "_binary " + hexadecimal(bytes)
      case .text(let text), .decimal(let text):
        return row[index + 1] == .integer(1) && isDecimal(text) ? text : string(text)
      }
    }
  }
  private static func isDecimal(_ text: String) -> Bool {
    let parts = text.utf8.dropFirst(text.utf8.first == UInt8(ascii: "-") ? 1 : 0)
      .split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
    return parts.count <= 2 && parts.allSatisfy { !$0.isEmpty && $0.allSatisfy { (48...57).contains($0) } }
  }
  static func equality(_ expression: String, _ literal: String) -> String {
    literal == null ? "\(expression) IS NULL" : "\(expression) = \(literal)"
  }
  /// Returns a value as text; the server sends some texts of `information_schema` as binary strings.
  static func text(_ value: SQLValue) -> String {
    switch value {
    case .null: ""
    case .blob(let bytes): String(decoding: bytes, as: UTF8.self)
    default: "\(value)"
    }
  }
  /// Returns two result columns that do not depend on the order of the rows: their number, and a sum of checksums.
  static func digest(of expressions: [String]) -> String {
    let checksums: String = expressions.map { "IFNULL(CRC32(\($0)), '-')" }.joined(separator: ", ")
    return "COUNT(*), SUM(CRC32(CONCAT_WS(',', \(checksums))))"
  }
}

/// The entries of an index after one key, up to and including another; nil stands for no limit.
struct KeyRange: Equatable, Sendable {
  /// The SQL literals of the columns of a key.
  typealias Key = [String]

  var after: Key?
  var upTo: Key?
}

/// The order of an index, by which a table is read in ranges.
struct KeyOrder: Equatable, Sendable {
  struct Column: Equatable, Sendable {
    let operand: ComparisonSQL.Operand
    var isDescending: Bool = false
    var isNullable: Bool = false
  }
  /// The index, or nil for a table that can only be read as a whole.
  var index: String?
  var columns: [Column] = []
  /// Whether no two rows have the same key.
  var isUnique: Bool = false

  var selection: String { columns.map(\.operand.selection).joined(separator: ", ") }
  func ordering(isReversed: Bool = false) -> String {
    columns.map { $0.operand.expression + ($0.isDescending != isReversed ? " DESC" : "") }.joined(separator: ", ")
  }
  func equalities(_ key: some Sequence<String>) -> [String] {
    zip(columns, key).map { ComparisonSQL.equality($0.operand.expression, $1) }
  }

  /// Returns the condition for a range.
  ///
  /// The comparisons are written column by column, because the servers scan the whole index for a row comparison.
  func condition(_ range: KeyRange) -> String {
    var limits: [[String]] = []
    if let key = range.after { limits.append(alternatives(beyond: key, isLater: true)) }
    if let key = range.upTo {
      limits.append(alternatives(beyond: key, isLater: false) + [equalities(key).joined(separator: " AND ")])
    }
    let conditions: [String] = limits.map { $0.isEmpty ? "FALSE" : "(" + $0.joined(separator: " OR ") + ")" }
    return conditions.isEmpty ? "TRUE" : conditions.joined(separator: " AND ")
  }
  /// Returns the conditions of which one holds for each entry after `key`, or for each entry before it.
  private func alternatives(beyond key: KeyRange.Key, isLater: Bool) -> [String] {
    zip(columns, key).enumerated().compactMap { (position: Int, pair: (Column, String)) -> String? in
      let (name, value, isGreater) = (pair.0.operand.expression, pair.1, isLater != pair.0.isDescending)
      // An index orders NULL before all other values.
      let comparison: String? =
        switch (value == ComparisonSQL.null, isGreater) {
        case (true, true): "\(name) IS NOT NULL"
        case (true, false): nil
        case (false, true): "\(name) > \(value)"
        case (false, false): pair.0.isNullable ? "(\(name) < \(value) OR \(name) IS NULL)" : "\(name) < \(value)"
        }
      return comparison.map { (equalities(key.prefix(position)) + [$0]).joined(separator: " AND ") }
    }
  }
}
