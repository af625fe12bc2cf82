// Types that applications keep in columns besides the engines' own.

extension Int32: SQLConvertible {
  /// INTEGER.
  public var sqlValue: SQLValue { .integer(Int64(self)) }
  /// From INTEGER; nil where the number does not fit.
  public init?(sqlValue: SQLValue) {
    guard case .integer(let value) = sqlValue, let number = Int32(exactly: value) else { return nil }
    self = number
  }
}
extension UInt32: SQLConvertible {
  /// INTEGER.
  public var sqlValue: SQLValue { .integer(Int64(self)) }
  /// From INTEGER; nil where the number does not fit.
  public init?(sqlValue: SQLValue) {
    guard case .integer(let value) = sqlValue, let number = UInt32(exactly: value) else { return nil }
    self = number
  }
}
extension Float: SQLConvertible {
  /// REAL.
  public var sqlValue: SQLValue { .real(Double(self)) }
  /// From REAL or INTEGER.
  public init?(sqlValue: SQLValue) {
    guard let value = Double(sqlValue: sqlValue) else { return nil }
    self = Float(value)
  }
}

/// `enum Status: String, SQLConvertible { … }` is kept as its raw value.
extension SQLConvertible where Self: RawRepresentable, RawValue: SQLConvertible {
  /// That of the raw value.
  public var sqlValue: SQLValue { rawValue.sqlValue }
  /// From the raw value; nil where the column holds none of the cases.
  public init?(sqlValue: SQLValue) {
    guard let raw = RawValue(sqlValue: sqlValue) else { return nil }
    self.init(rawValue: raw)
  }
}
