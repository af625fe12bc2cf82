#if API
  import BorealisParsing
  import Foundation

  /// Converts between JSON and the values of requests and responses.
  package enum JSONCodec {
    static func parse(_ bytes: [UInt8]) throws(InputError) -> AWSValue {
      let document: JSONValue
      do { document = try JSONValue(parsing: bytes, depthMax: InputError.depthMax, isStrict: true) } catch {
        throw malformed("\(error.reason), in line \(error.line)")
      }
      return try value(of: document)
    }
    private static func value(of json: JSONValue) throws(InputError) -> AWSValue {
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
    static func write(_ value: AWSValue, to output: inout [UInt8]) { output += json(of: value).text.utf8 }
    /// Returns the text of an object whose members keep their order.
    package static func object(_ members: [(name: String, value: AWSValue)]) -> String {
      JSONValue(.object(members.map { JSONValue.Member($0.name, json(of: $0.value)) })).text
    }
    static func json(of value: AWSValue) -> JSONValue {
      switch value {
      case .null: JSONValue(.null)
      case .bool(let flag): JSONValue(.bool(flag))
      case .integer(let number): JSONValue(.number(String(number)))
      case .double(let number), .timestamp(let number):
        JSONValue(number.isFinite ? .number(number.wireText) : .string(number.wireText))
      case .blob(let bytes): JSONValue(.string(Data(bytes).base64EncodedString()))
      case .string(let text): JSONValue(.string(text))
      case .list(let items): JSONValue(.array(items.map(json(of:))))
      case .object(let members):
        JSONValue(.object(members.sorted { $0.key < $1.key }.map { JSONValue.Member($0.key, json(of: $0.value)) }))
      }
    }
  }
#endif
