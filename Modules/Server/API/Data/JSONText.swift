#if API
  import BorealisAWSProtocol
  import Foundation

  /// Writes the JSON that is embedded in a string of an output, with the members of an object in a given order.
  enum JSONText {
    static func object(_ members: [(name: String, value: AWSValue)]) -> String {
      "{" + members.map { quoted($0.name) + ":" + text($0.value) }.joined(separator: ",") + "}"
    }

    private static func text(_ value: AWSValue) -> String {
      switch value {
      case .null: "null"
      case .bool(let value): "\(value)"
      case .integer(let value): "\(value)"
      case .double(let value), .timestamp(let value):
        value.isFinite ? "\(value)" : quoted(value.isNaN ? "NaN" : value < 0 ? "-Infinity" : "Infinity")
      case .string(let value): quoted(value)
      case .blob(let value): quoted(Data(value).base64EncodedString())
      case .list(let values): "[" + values.map(text).joined(separator: ",") + "]"
      case .object(let members): object(members.map { ($0.key, $0.value) })
      }
    }

    private static func quoted(_ text: String) -> String {
      var bytes = [UInt8(ascii: "\"")]
      for byte in text.utf8 {
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"): bytes += [UInt8(ascii: "\\"), byte]
        case ..<32: bytes += "\\u00\(byte >> 4)\(String(byte & 15, radix: 16))".utf8
        default: bytes.append(byte)
        }
      }
      return String(decoding: bytes, as: UTF8.self) + "\""
    }
  }
#endif
