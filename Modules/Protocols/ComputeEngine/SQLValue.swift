import BorealisSystem

/// A value of a column or a parameter.
public enum SQLValue: Hashable, Sendable {
  /// NULL.
  case null
  /// A signed 64-bit integer.
  case integer(Int64)
  /// A 64-bit floating-point number.
  case real(Double)
  /// A Unicode string.
  case text(String)
  /// A sequence of bytes.
  case blob([UInt8])
  /// An exact number in plain decimal notation, such as `-19.99`.
  ///
  /// Only parameters have this case. A server returns its decimal columns as TEXT.
  case decimal(String)
}

extension SQLValue: ExpressibleByIntegerLiteral, ExpressibleByFloatLiteral, ExpressibleByStringLiteral,
  ExpressibleByNilLiteral, ExpressibleByBooleanLiteral, CustomStringConvertible
{
  /// Represents the value as INTEGER.
  public init(integerLiteral value: Int64) { self = .integer(value) }
  /// Represents the value as REAL.
  public init(floatLiteral value: Double) { self = .real(value) }
  /// Represents the value as TEXT.
  public init(stringLiteral value: String) { self = .text(value) }
  /// NULL.
  public init(nilLiteral: ()) { self = .null }
  /// 1 or 0.
  public init(booleanLiteral value: Bool) { self = .integer(value ? 1 : 0) }
  /// A readable form of the value, in which a blob appears as `x'…'`.
  public var description: String {
    switch self {
    case .null: "NULL"
    case .integer(let value): "\(value)"
    case .real(let value): "\(value)"
    case .text(let value), .decimal(let value): value
    case .blob(let bytes):
      "x'" + bytes.hexDigits + "'"
    }
  }
}

/// A type that can be passed as a parameter and read from a column.
public protocol SQLConvertible: Sendable {
  /// The value that is passed to the engine.
  var sqlValue: SQLValue { get }
  /// Converts the value of a column, or returns nil if this type cannot represent it.
  init?(sqlValue: SQLValue)
}

extension SQLValue: SQLConvertible {
  /// The value itself.
  public var sqlValue: SQLValue { self }
  /// Copies the value.
  public init?(sqlValue: SQLValue) { self = sqlValue }
}
extension Int64: SQLConvertible {
  /// Represents the value as INTEGER.
  public var sqlValue: SQLValue { .integer(self) }
  /// Converts from INTEGER, or from the TEXT of a whole `numeric` that fits.
  public init?(sqlValue: SQLValue) {
    if case .integer(let value) = sqlValue {
      self = value
    } else {
      guard let (whole, fraction) = sqlValue.decimalParts, fraction.allSatisfy({ $0 == "0" }), let value = Int64(whole)
      else { return nil }
      self = value
    }
  }
}
extension Int: SQLConvertible {
  /// Represents the value as INTEGER.
  public var sqlValue: SQLValue { .integer(Int64(self)) }
  /// Converts from INTEGER, or from the TEXT of a whole `numeric` that fits.
  public init?(sqlValue: SQLValue) {
    guard let value = Int64(sqlValue: sqlValue) else { return nil }
    self = Int(value)
  }
}
extension Bool: SQLConvertible {
  /// 1 or 0.
  public var sqlValue: SQLValue { .integer(self ? 1 : 0) }
  /// Converts from INTEGER: everything but 0 is true.
  public init?(sqlValue: SQLValue) {
    guard case .integer(let value) = sqlValue else { return nil }
    self = value != 0
  }
}
extension Double: SQLConvertible {
  /// Represents the value as REAL.
  public var sqlValue: SQLValue { .real(self) }
  /// Converts from REAL, INTEGER or the TEXT of a `numeric`.
  public init?(sqlValue: SQLValue) {
    switch sqlValue {
    case .real(let value): self = value
    case .integer(let value): self = Double(value)
    case .text(let text), .decimal(let text):
      guard sqlValue.decimalParts != nil, let value = Double(text), value.isFinite else { return nil }
      self = value
    case .null, .blob: return nil
    }
  }
}
extension String: SQLConvertible {
  /// Represents the value as TEXT.
  public var sqlValue: SQLValue { .text(self) }
  /// Converts from TEXT.
  public init?(sqlValue: SQLValue) {
    guard case .text(let value) = sqlValue else { return nil }
    self = value
  }
}
extension [UInt8]: SQLConvertible {
  /// Represents the value as BLOB.
  public var sqlValue: SQLValue { .blob(self) }
  /// Converts from BLOB.
  public init?(sqlValue: SQLValue) {
    guard case .blob(let value) = sqlValue else { return nil }
    self = value
  }
}
extension Optional: SQLConvertible where Wrapped: SQLConvertible {
  /// NULL for nil.
  public var sqlValue: SQLValue { self?.sqlValue ?? .null }
  /// Converts NULL to nil, and any other value to the wrapped type.
  public init?(sqlValue: SQLValue) {
    if case .null = sqlValue {
      self = Wrapped?.none
    } else if let value = Wrapped(sqlValue: sqlValue) {
      self = value
    } else {
      return nil
    }
  }
}
