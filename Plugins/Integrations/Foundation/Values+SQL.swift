public import BorealisComputeEngine
public import Foundation

extension UUID: SQLConvertible {
  /// The UUID as lowercase TEXT, which is the format of PostgreSQL's `uuid`.
  public var sqlValue: SQLValue { .text(uuidString.lowercased()) }
  /// Creates a UUID from TEXT or from a BLOB of 16 bytes.
  public init?(sqlValue: SQLValue) {
    switch sqlValue {
    case .text(let text): self.init(uuidString: text)
    case .blob(let bytes) where bytes.count == 16:
      self = bytes.withUnsafeBytes { UUID(uuid: $0.loadUnaligned(as: uuid_t.self)) }
    case .null, .integer, .real, .blob, .decimal: return nil
    }
  }
}
extension Data: SQLConvertible {
  /// The data as a BLOB.
  public var sqlValue: SQLValue { .blob([UInt8](self)) }
  /// Creates data from a BLOB.
  public init?(sqlValue: SQLValue) {
    guard case .blob(let bytes) = sqlValue else { return nil }
    self.init(bytes)
  }
}
extension Decimal: SQLConvertible {
  /// The exact number, which SQLite stores with more than 15 significant digits only in a TEXT column.
  public var sqlValue: SQLValue { .decimal(description) }
  /// Creates a number of up to 38 significant digits from INTEGER, REAL or the TEXT of a `numeric`.
  public init?(sqlValue: SQLValue) {
    switch sqlValue {
    case .integer(let number): self.init(string: "\(number)")
    case .real(let number) where number.isFinite: self.init(string: "\(number)")
    case .text("NaN"), .decimal("NaN"): self = .nan
    case .text(let text), .decimal(let text):
      guard sqlValue.decimalParts != nil else { return nil }
      self.init(string: text)
    case .null, .real, .blob: return nil
    }
  }
}
extension URL: SQLConvertible {
  /// The absolute URL as TEXT.
  public var sqlValue: SQLValue { .text(absoluteString) }
  /// Creates a URL from TEXT.
  public init?(sqlValue: SQLValue) {
    guard case .text(let text) = sqlValue else { return nil }
    self.init(string: text)
  }
}
