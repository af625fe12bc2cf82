// Conversions for Swift types that have no direct equivalent in the engines.

extension Int32: SQLConvertible {
  /// Represents the value as INTEGER.
  public var sqlValue: SQLValue { .integer(Int64(self)) }
  /// Converts from INTEGER, or returns nil if the number does not fit.
  public init?(sqlValue: SQLValue) {
    guard case .integer(let value) = sqlValue, let number = Int32(exactly: value) else { return nil }
    self = number
  }
}
extension UInt32: SQLConvertible {
  /// Represents the value as INTEGER.
  public var sqlValue: SQLValue { .integer(Int64(self)) }
  /// Converts from INTEGER, or returns nil if the number does not fit.
  public init?(sqlValue: SQLValue) {
    guard case .integer(let value) = sqlValue, let number = UInt32(exactly: value) else { return nil }
    self = number
  }
}
extension Float: SQLConvertible {
  /// Represents the value as REAL.
  public var sqlValue: SQLValue { .real(Double(self)) }
  /// Converts from REAL or INTEGER.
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
