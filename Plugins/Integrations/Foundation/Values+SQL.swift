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
    case .null, .integer, .real, .blob: return nil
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
