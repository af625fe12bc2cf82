public import BorealisComputeEngine
public import Foundation

extension UUID: SQLConvertible {
  /// TEXT in small letters, as PostgreSQL's `uuid` is written.
  public var sqlValue: SQLValue { .text(uuidString.lowercased()) }
  /// From TEXT, or a BLOB of 16 bytes.
  public init?(sqlValue: SQLValue) {
    switch sqlValue {
    case .text(let text): self.init(uuidString: text)
    case .blob(let bytes) where bytes.count == 16:
      self = bytes.withUnsafeBytes { UUID(uuid: $0.loadUnaligned(as: uuid_t.self)) }
    case .null, .integer, .real, .blob: return nil
    }
  }
}
extension Data: SQLConvertible {
  /// BLOB.
  public var sqlValue: SQLValue { .blob([UInt8](self)) }
  /// From BLOB.
  public init?(sqlValue: SQLValue) {
    guard case .blob(let bytes) = sqlValue else { return nil }
    self.init(bytes)
  }
}
