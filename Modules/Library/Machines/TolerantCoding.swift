// Processes of different releases read each other's reports. A report that does not decode is dropped, so its sender
// appears to have failed, which can cause a needless failover. Every field that does not identify the sender must
// therefore be optional or use one of these wrappers: Swift's synthesized decoder requires a field even if it has a
// default value.

/// A type with an obvious value for a missing field.
protocol DefaultConstructible { init() }
extension Bool: DefaultConstructible {}
extension Int: DefaultConstructible {}
extension UInt8: DefaultConstructible {}
extension UInt32: DefaultConstructible {}
extension UInt64: DefaultConstructible {}
extension String: DefaultConstructible {}
extension Array: DefaultConstructible {}
extension Dictionary: DefaultConstructible {}

/// A field of a report that is false, zero or empty if the sender omits it.
@propertyWrapper
struct Defaulted<Value: Codable & Sendable & DefaultConstructible>: Codable, Sendable {
  var wrappedValue: Value

  init(wrappedValue: Value) { self.wrappedValue = wrappedValue }
  init(from decoder: any Decoder) throws { wrappedValue = try decoder.singleValueContainer().decode(Value.self) }
  func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(wrappedValue)
  }
}
extension Defaulted: Equatable where Value: Equatable {}
extension Defaulted: Hashable where Value: Hashable {}

/// A list in a report that may be missing, and that leaves out elements which this release cannot read.
@propertyWrapper
struct TolerantList<Element: Codable & Hashable & Sendable>: Codable, Hashable, Sendable {
  private struct Attempt: Decodable {
    let element: Element?

    init(from decoder: any Decoder) { element = try? Element(from: decoder) }
  }
  var wrappedValue: [Element]

  init(wrappedValue: [Element]) { self.wrappedValue = wrappedValue }
  init(from decoder: any Decoder) throws { wrappedValue = try [Attempt](from: decoder).compactMap(\.element) }
  func encode(to encoder: any Encoder) throws { try wrappedValue.encode(to: encoder) }
}

// Synthesized initializers choose these overloads for wrapped fields.
extension KeyedDecodingContainer {
  func decode<Value>(_ type: Defaulted<Value>.Type, forKey key: Key) throws -> Defaulted<Value> {
    try decodeIfPresent(type, forKey: key) ?? Defaulted(wrappedValue: Value())
  }
  func decode<Element>(_ type: TolerantList<Element>.Type, forKey key: Key) throws -> TolerantList<Element> {
    try decodeIfPresent(type, forKey: key) ?? TolerantList(wrappedValue: [])
  }
}
