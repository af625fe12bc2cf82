#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// Writes JSON with sorted keys, so that equal values have equal bytes.
///
/// Digests and compare-and-swap operations compare these bytes with those of other releases, so the style of a stored
/// document must never change.
package enum JSONText {
  package enum Style: Sendable {
    /// One line without white space.
    case compact
    /// The same, with a backslash before each slash.
    case escapingSlashes
    /// Indented lines, for people to read.
    case pretty
  }

  /// Returns the JSON of a value, in which a number that is not finite becomes a string, such as `"NaN"`.
  ///
  /// The value's `encode(to:)` must not throw errors of its own.
  package static func encode(_ value: some Encodable, _ style: Style = .compact) -> String {
    let encoder: JSONEncoder = encoder(style)
    encoder.nonConformingFloatEncodingStrategy = .convertToString(
      positiveInfinity: "Infinity", negativeInfinity: "-Infinity", nan: "NaN")
    do { return String(decoding: try encoder.encode(value), as: UTF8.self) } catch {
      preconditionFailure("\(type(of: value)) cannot be encoded as JSON: \(error)")
    }
  }

  /// Returns the JSON of a value, and throws if the value has a number that is not finite, which could not be decoded.
  package static func checked(_ value: some Encodable, _ style: Style = .compact) throws -> String {
    String(decoding: try encoder(style).encode(value), as: UTF8.self)
  }

  private static func encoder(_ style: Style) -> JSONEncoder {
    let encoder: JSONEncoder = JSONEncoder()
    encoder.outputFormatting =
      switch style {
      case .compact: [.sortedKeys, .withoutEscapingSlashes]
      case .escapingSlashes: [.sortedKeys]
      case .pretty: [.sortedKeys, .withoutEscapingSlashes, .prettyPrinted]
      }
    return encoder
  }
}
