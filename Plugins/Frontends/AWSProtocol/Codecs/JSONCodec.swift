#if API
  import Foundation

  /// Parses and writes JSON as in RFC 8259.
  struct JSONCodec {
    private let bytes: [UInt8]
    private var offset = 0

    /// Parses a document, in which an object may not repeat a key.
    static func parse(_ bytes: [UInt8]) throws(InputError) -> AWSValue {
      var parser = JSONCodec(bytes)
      let value = try parser.value(depth: 0)
      guard parser.peek() == nil else { throw parser.failure("text follows the document") }
      return value
    }
    private init(_ bytes: [UInt8]) { self.bytes = bytes }

    private mutating func value(depth: Int) throws(InputError) -> AWSValue {
      guard depth < InputError.depthMax else { throw failure("the document is nested too deeply") }
      if take("\"") { return .string(try string()) }
      if take("[") {
        var items: [AWSValue] = []
        if take("]") { return .list(items) }
        repeat { items.append(try value(depth: depth + 1)) } while take(",")
        guard take("]") else { throw failure("a comma or a closing bracket is missing") }
        return .list(items)
      }
      guard take("{") else { return try literal() }
      var members: [String: AWSValue] = [:]
      if take("}") { return .object(members) }
      repeat {
        guard take("\"") else { throw failure("a key is missing") }
        let key = try string()
        guard key.utf8.count <= InputError.keyBytesMax else { throw failure("a key is too long") }
        guard take(":") else { throw failure("a colon is missing") }
        guard members.updateValue(try value(depth: depth + 1), forKey: key) == nil else {
          throw failure("a key is repeated")
        }
      } while take(",")
      guard take("}") else { throw failure("a comma or a closing brace is missing") }
      return .object(members)
    }

    private mutating func literal() throws(InputError) -> AWSValue {
      let start = offset
      while offset < bytes.count, (97...122).contains(bytes[offset]) { offset += 1 }
      if offset > start {
        switch String(decoding: bytes[start..<offset], as: UTF8.self) {
        case "true": return .bool(true)
        case "false": return .bool(false)
        case "null": return .null
        default: throw failure("a value is invalid")
        }
      }
      _ = skip("-")
      var isValid = skip("0") || skipDigits()
      if skip(".") { isValid = skipDigits() && isValid }
      if skip("e") || skip("E") {
        _ = skip("+") || skip("-")
        isValid = skipDigits() && isValid
      }
      let text = String(decoding: bytes[start..<offset], as: UTF8.self)
      if isValid, let number = Int64(text) { return .integer(number) }
      guard isValid, let number = Double(text), number.isFinite else { throw failure("a value is invalid") }
      return .double(number)
    }

    /// Reads a string whose opening quotation mark has been consumed.
    private mutating func string() throws(InputError) -> String {
      var result: [UInt8] = []
      while true {
        let start = offset
        while offset < bytes.count, bytes[offset] >= 32, bytes[offset] != 34, bytes[offset] != 92 { offset += 1 }
        result += bytes[start..<offset]
        if skip("\"") { break }
        guard skip("\\") else { throw failure("a string is not closed or contains a control character") }
        if skip("u") {
          result += String(try escapedScalar()).utf8
        } else {
          guard offset < bytes.count, let byte = Self.escapes[bytes[offset]] else {
            throw failure("an escape sequence is invalid")
          }
          result.append(byte)
          offset += 1
        }
      }
      guard let text = String(validating: result, as: UTF8.self) else { throw failure("a string is not valid UTF-8") }
      return text
    }
    private static let escapes = Dictionary(uniqueKeysWithValues: zip("\"\\/bfnrt".utf8, "\"\\/\u{8}\u{C}\n\r\t".utf8))

    private mutating func escapedScalar() throws(InputError) -> Unicode.Scalar {
      var code = try codeUnit()
      if (0xD800..<0xDC00).contains(code), skip("\\"), skip("u") {
        let low = try codeUnit()
        if (0xDC00..<0xE000).contains(low) { code = 0x10000 + (code - 0xD800) << 10 + (low - 0xDC00) }
      }
      guard let scalar = Unicode.Scalar(code) else { throw failure("a surrogate is not part of a pair") }
      return scalar
    }
    private mutating func codeUnit() throws(InputError) -> UInt32 {
      let digits = bytes[offset...].prefix(4).compactMap(\.hexValue)
      guard digits.count == 4 else { throw failure("an escape sequence is invalid") }
      offset += 4
      return digits.reduce(0) { $0 << 4 | UInt32($1) }
    }

    /// Skips white space and returns the next byte.
    private mutating func peek() -> UInt8? {
      while skip(" ") || skip("\n") || skip("\r") || skip("\t") {}
      return offset < bytes.count ? bytes[offset] : nil
    }
    private mutating func take(_ symbol: Unicode.Scalar) -> Bool { peek() != nil && skip(symbol) }
    private mutating func skip(_ symbol: Unicode.Scalar) -> Bool {
      guard offset < bytes.count, UInt32(bytes[offset]) == symbol.value else { return false }
      offset += 1
      return true
    }
    private mutating func skipDigits() -> Bool {
      let start = offset
      while offset < bytes.count, bytes[offset] >= 48, bytes[offset] <= 57 { offset += 1 }
      return offset > start
    }
    private func failure(_ reason: String) -> InputError {
      InputError(.malformed, "The request body is not valid JSON: \(reason) at byte \(offset).")
    }
  }

  extension JSONCodec {
    /// Appends a value, with timestamps as seconds and binary data in Base64.
    static func write(_ value: AWSValue, to output: inout [UInt8]) {
      switch value {
      case .null: output += "null".utf8
      case .bool(let flag): output += String(flag).utf8
      case .integer(let number): output += String(number).utf8
      case .double(let number), .timestamp(let number):
        output += (number.isFinite ? number.wireText : "\"\(number.wireText)\"").utf8
      case .blob(let bytes): output += "\"\(Data(bytes).base64EncodedString())\"".utf8
      case .string(let text):
        output.append(34)
        for byte in text.utf8 {
          if byte == 34 || byte == 92 { output.append(92) }
          if byte < 32 { output += "\\u00\(byte.hex)".utf8 } else { output.append(byte) }
        }
        output.append(34)
      case .list(let items):
        output.append(UInt8(ascii: "["))
        for (index, item) in items.enumerated() {
          if index > 0 { output.append(UInt8(ascii: ",")) }
          write(item, to: &output)
        }
        output.append(UInt8(ascii: "]"))
      case .object(let members):
        output.append(UInt8(ascii: "{"))
        for (index, key) in members.keys.sorted().enumerated() {
          if index > 0 { output.append(UInt8(ascii: ",")) }
          write(.string(key), to: &output)
          output.append(UInt8(ascii: ":"))
          write(members[key] ?? .null, to: &output)
        }
        output.append(UInt8(ascii: "}"))
      }
    }
  }
#endif
