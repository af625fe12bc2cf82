import BorealisComputeEngine
import CBorealisSQLite

/// What a statement does with a parameter, which decides how to bind a decimal that no number of SQLite reproduces.
///
/// Text keeps all digits and takes the type of a column, but it is greater than every number in an expression.
enum DecimalUse {
  /// The value is stored in a column, tested for equality with one, or cast.
  case column
  /// The value is an operand of a comparison or of arithmetic, in which a literal would be a REAL too.
  case number
  case unknown

  /// The number that stands for the first parameter in the text for `uses`; the others follow it.
  static let firstMark: Int64 = 7_301_928_465_000_000_000
  private static let operators: Set<String> = ["<", ">", "+", "-", "*", "/", "%", "between"]

  /// Classifies the parameters of a statement whose text has marks in their places.
  static func uses(in sql: String, count: Int) -> [DecimalUse] {
    let words: [String] = ["", "", ""] + (StatementWords(sql, .sqlite).statements.first ?? []) + [""]
    var uses: [DecimalUse?] = Array(repeating: nil, count: count)
    // For each open parenthesis, the word before it; a further row of VALUES has the word of the first one.
    var (lists, lastList): ([String], String) = ([], "")
    for (at, word) in words.enumerated() {
      if word == "(" { lists.append(words[at - 2] == ")" && words[at - 1] == "," ? lastList : words[at - 1]) }
      if word == ")" { lastList = lists.popLast() ?? "" }
      guard let mark = Int64(word), (firstMark..<firstMark + Int64(count)).contains(mark) else { continue }
      let (index, use) = (Int(mark - firstMark), DecimalUse(before: words[..<at], next: words[at + 1], in: lists.last))
      uses[index] = (uses[index] ?? use) == use ? use : .unknown
    }
    return uses.map { $0 ?? .unknown }
  }
  private init(before: ArraySlice<String>, next: String, in list: String?) {
    let (last, second, third) = (before[before.count - 1], before[before.count - 2], before[before.count - 3])
    let isUpperBound: Bool = last == "and" && third == "between"
    if Self.operators.contains(last) || Self.operators.contains(next) || isUpperBound {
      self = .number
    } else if last == "=" {
      self = ["<", ">", ")"].contains(second) ? .number : .column
    } else {
      self = ["(", ","].contains(last) && ["values", "in", "cast"].contains(list ?? "") ? .column : .unknown
    }
  }
}

extension SQLiteStatement {
  /// Replaces each decimal with a value that SQLite has.
  ///
  /// - Throws: `SQLITE_MISMATCH` if a decimal could be either rounded or compared as text.
  func convertingDecimals(_ values: [SQLValue]) throws(SQLiteError) -> [SQLValue] {
    var converted: [SQLValue] = values
    for case (let index, .decimal(let text)) in values.prefix(parameterCount).enumerated() {
      guard let (whole, fraction) = values[index].decimalParts, let real = Double(text) else {
        throw SQLiteError(code: SQLITE_MISUSE, message: "SQLite cannot represent '\(text)' as a number", sql: sql)
      }
      let hasAllDigits: Bool = (whole + fraction).drop { $0 == "-" || $0 == "0" }.count <= 15
      // A TEXT column stores a REAL with 15 digits, and with an exponent if it is below 0.0001.
      if let integer = Int64(text) {
        converted[index] = .integer(integer)
      } else if hasAllDigits && abs(real) >= 0.0001 || decimalUses[index] == .number {
        converted[index] = .real(real)
      } else if decimalUses[index] == .column {
        converted[index] = .text(text)
      } else {
        throw SQLiteError(
          code: SQLITE_MISMATCH,
          message: "SQLite has no number that it stores as \(text), and text would not be compared as a number; pass a "
            + "Double to compute with it, or a String to store it", sql: sql)
      }
    }
    return converted
  }
}
