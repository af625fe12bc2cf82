/// The reason why a cluster has failed, stored together with whether it is a branch that has not been cleaned.
///
/// Migration: the catalogs of release 0.6.0, which store such a branch as a failed cluster with a particular text. If
/// that text were misread, the branch would fail, or would open with its parent's passwords.
@propertyWrapper
struct StoredFailure: Codable, Equatable, Sendable {
  /// This text is a part of the catalog's format.
  private static let uncleaned: String =
    "it is a branch that still has the passwords of its parent, which only release 0.6.0 and later can remove"

  var wrappedValue: String?
  /// Whether the branch has yet to be cleaned.
  var projectedValue: Bool = false

  fileprivate var text: String? { wrappedValue ?? (projectedValue ? Self.uncleaned : nil) }

  init(wrappedValue: String?) { self.wrappedValue = wrappedValue }

  init(from decoder: any Decoder) throws {
    let text: String = try String(from: decoder)
    wrappedValue = text == Self.uncleaned ? nil : text
    projectedValue = text == Self.uncleaned
  }

  func encode(to encoder: any Encoder) throws { try text.encode(to: encoder) }
}

extension KeyedDecodingContainer {
  func decode(_ type: StoredFailure.Type, forKey key: Key) throws -> StoredFailure {
    try decodeIfPresent(type, forKey: key) ?? StoredFailure(wrappedValue: nil)
  }
}

extension KeyedEncodingContainer {
  mutating func encode(_ value: StoredFailure, forKey key: Key) throws { try encodeIfPresent(value.text, forKey: key) }
}
