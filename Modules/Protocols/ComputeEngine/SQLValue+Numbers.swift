// Conversions for Swift types that have no direct equivalent in the engines.

extension SQLValue {
  /// The parts before and after the point, if this is a decimal, or TEXT in the form of a server's `numeric`.
  package var decimalParts: (whole: Substring, fraction: Substring)? {
    let text: String
    switch self {
    case .text(let value), .decimal(let value): text = value
    case .null, .integer, .real, .blob: return nil
    }
    let parts = text.split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
    let (digits, fraction) = (parts[0].dropFirst(text.hasPrefix("-") ? 1 : 0), parts.count == 2 ? parts[1] : "0")
    func isNumber(_ part: Substring) -> Bool { !part.isEmpty && part.utf8.allSatisfy { (48...57).contains($0) } }
    guard isNumber(digits), isNumber(fraction), digits == "0" || digits.first != "0" else { return nil }
    return (parts[0], fraction)
  }
}

extension Int32: SQLConvertible {
  /// Represents the value as INTEGER.
  public var sqlValue: SQLValue { .integer(Int64(self)) }
  /// Converts as `Int64` does, or returns nil if the number does not fit.
  public init?(sqlValue: SQLValue) {
    guard let value = Int64(sqlValue: sqlValue), let number = Int32(exactly: value) else { return nil }
    self = number
  }
}
extension UInt32: SQLConvertible {
  /// Represents the value as INTEGER.
  public var sqlValue: SQLValue { .integer(Int64(self)) }
  /// Converts as `Int64` does, or returns nil if the number does not fit.
  public init?(sqlValue: SQLValue) {
    guard let value = Int64(sqlValue: sqlValue), let number = UInt32(exactly: value) else { return nil }
    self = number
  }
}
extension Float: SQLConvertible {
  /// Represents the value as REAL.
  public var sqlValue: SQLValue { .real(Double(self)) }
  /// Converts as `Double` does.
  public init?(sqlValue: SQLValue) {
    guard let value = Double(sqlValue: sqlValue) else { return nil }
    self = Float(value)
  }
}

/// Stores a type such as `enum Status: String, SQLConvertible { … }` as its raw value.
extension SQLConvertible where Self: RawRepresentable, RawValue: SQLConvertible {
  /// The SQL value of `rawValue`.
  public var sqlValue: SQLValue { rawValue.sqlValue }
  /// Converts from the raw value, or returns nil if the column holds none of the cases.
  public init?(sqlValue: SQLValue) {
    guard let raw = RawValue(sqlValue: sqlValue) else { return nil }
    self.init(rawValue: raw)
  }
}
