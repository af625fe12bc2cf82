#if API
  import BorealisParsing
  import Foundation

  /// Converts between JSON and the values of requests and responses.
  package enum JSONCodec {
    static func parse(_ bytes: [UInt8]) throws(InputError) -> AWSValue {
      let document: JSONOutline
      do { document = try JSONOutline(parsing: bytes, depthMax: InputError.depthMax, isStrict: true) } catch {
        throw malformed("\(error.reason), in line \(error.line)")
      }
      return try value(of: document)
    }
    private static func value(of json: JSONOutline) throws(InputError) -> AWSValue {
      switch json.value {
      case .null: return .null
      case .bool(let flag): return .bool(flag)
      case .string(let text): return .string(text)
      case .array(let items): return .list(try items.map(value(of:)))
      case .number(let digits):
        if let number = Int64(digits) { return .integer(number) }
        guard let number = Double(digits), number.isFinite else { throw malformed("a number is too large") }
        return .double(number)
      case .object(let members):
        var object: [String: AWSValue] = [:]
        for member in members {
          guard member.name.utf8.count <= InputError.keyBytesMax else { throw malformed("a key is too long") }
          object[member.name] = try value(of: member.value)
        }
        return .object(object)
      }
    }
    private static func malformed(_ reason: String) -> InputError {
      InputError(.malformed, "The request body is not valid JSON: \(reason).")
    }

    /// Appends a value, with timestamps as seconds and binary data in Base64.
    static func write(_ value: AWSValue, to output: inout [UInt8]) { output += text(of: value).utf8 }
    /// Returns the text of an object whose members keep their order.
    package static func object(_ members: [(name: String, value: AWSValue)]) -> String {
      "{" + members.map { JSONText.encode($0.name) + ":" + text(of: $0.value) }.joined(separator: ",") + "}"
    }
    /// Returns the JSON of a value.
    ///
    /// Only strings go through `JSONEncoder`, because it writes 1.0 as 1, which some AWS clients return as an integer.
    static func text(of value: AWSValue) -> String {
      switch value {
      case .null: "null"
      case .bool(let flag): String(flag)
      case .integer(let number): String(number)
      case .double(let number), .timestamp(let number): number.isFinite ? number.wireText : JSONText.encode(number)
      case .blob(let bytes): JSONText.encode(Data(bytes))
      case .string(let text): JSONText.encode(text)
      case .list(let items): "[" + items.map(text(of:)).joined(separator: ",") + "]"
      case .object(let members): object(members.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })
      }
    }
  }
#endif
