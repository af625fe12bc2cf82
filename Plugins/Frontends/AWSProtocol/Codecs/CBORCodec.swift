#if API
  /// Parses and writes the subset of CBOR (RFC 8949) that Smithy's protocol rpc-v2-cbor uses.
  struct CBORCodec {
    private var rest: ArraySlice<UInt8>

    /// Parses a document, in which a map's keys are distinct strings.
    static func parse(_ bytes: [UInt8]) throws(InputError) -> AWSValue {
      var parser = CBORCodec(bytes)
      let value = try parser.value(depth: 0)
      guard parser.rest.isEmpty else { throw failure("data follows the document") }
      return value
    }
    private init(_ bytes: [UInt8]) { rest = bytes[...] }

    private mutating func value(depth: Int) throws(InputError) -> AWSValue {
      guard depth < InputError.depthMax else { throw Self.failure("the document is nested too deeply") }
      let (major, minor, argument) = try head()
      switch (major, argument) {
      case (0...1, let number?):
        guard let number = Int64(exactly: number) else { throw Self.failure("an integer is out of range") }
        return .integer(major == 0 ? number : -1 - number)
      case (2, _): return .blob(try bytes(major: major, count: argument))
      case (3, _):
        guard let text = String(validating: try bytes(major: major, count: argument), as: UTF8.self) else {
          throw Self.failure("a string is not valid UTF-8")
        }
        return .string(text)
      case (4, _):
        var items: [AWSValue] = []
        while hasMore(after: items.count, of: argument) { items.append(try value(depth: depth + 1)) }
        return .list(items)
      case (5, _):
        var members: [String: AWSValue] = [:]
        while hasMore(after: members.count, of: argument) {
          guard let key = try value(depth: depth + 1).string, key.utf8.count <= InputError.keyBytesMax,
            members.updateValue(try value(depth: depth + 1), forKey: key) == nil
          else { throw Self.failure("a key is repeated, too long or not a string") }
        }
        return .object(members)
      case (6, 1):
        guard let seconds = try value(depth: depth + 1).double else { throw Self.failure("a time is not a number") }
        return .timestamp(seconds)
      case (7, let bits?): return try Self.simple(minor, bits: bits)
      default: throw Self.failure("a type or tag is not supported")
      }
    }

    private static func simple(_ minor: UInt8, bits: UInt64) throws(InputError) -> AWSValue {
      switch minor {
      case 20, 21: return .bool(minor == 21)
      case 22, 23: return .null
      case 25:
        let (exponent, fraction) = (Int(bits >> 10 & 31), Double(bits & 1023))
        let significand = exponent == 0 ? fraction : fraction + 1024
        let finite = Double(sign: .plus, exponent: max(exponent, 1) - 25, significand: significand)
        let magnitude = exponent < 31 ? finite : fraction == 0 ? Double.infinity : Double.nan
        return .double(bits >> 15 == 0 ? magnitude : -magnitude)
      case 26: return .double(Double(Float(bitPattern: UInt32(bits))))
      case 27: return .double(Double(bitPattern: bits))
      default: throw failure("a simple value is not supported")
      }
    }

    /// Reads the start of an item, whose argument is nil if its length is indefinite.
    private mutating func head() throws(InputError) -> (major: UInt8, minor: UInt8, argument: UInt64?) {
      guard let first = rest.popFirst() else { throw Self.failure("the document is incomplete") }
      let (major, minor) = (first >> 5, first & 31)
      switch minor {
      case 0..<24: return (major, minor, UInt64(minor))
      case 24...27: return (major, minor, try take(1 << UInt64(minor - 24)).reduce(0) { $0 << 8 | UInt64($1) })
      case 31: return (major, minor, nil)
      default: throw Self.failure("a length is invalid")
      }
    }
    private mutating func bytes(major: UInt8, count: UInt64?) throws(InputError) -> [UInt8] {
      if let count { return Array(try take(count)) }
      var result: [UInt8] = []
      while hasMore(after: 0, of: nil) {
        let chunk = try head()
        guard chunk.major == major, let count = chunk.argument else { throw Self.failure("a chunk is invalid") }
        result += try take(count)
      }
      return result
    }
    /// Returns whether a sequence continues, and consumes the end of one whose length is indefinite.
    private mutating func hasMore(after read: Int, of count: UInt64?) -> Bool {
      if let count { return UInt64(read) < count }
      guard rest.first == 0xFF else { return true }
      rest.removeFirst()
      return false
    }
    private mutating func take(_ count: UInt64) throws(InputError) -> ArraySlice<UInt8> {
      guard count <= UInt64(rest.count) else { throw Self.failure("the document is incomplete") }
      defer { rest = rest.dropFirst(Int(count)) }
      return rest.prefix(Int(count))
    }
    private static func failure(_ reason: String) -> InputError {
      InputError(.malformed, "The request body is not valid CBOR: \(reason).")
    }
  }

  extension CBORCodec {
    /// Appends a value, with timestamps as tag 1.
    static func write(_ value: AWSValue, to output: inout [UInt8]) {
      switch value {
      case .null: output.append(0xF6)
      case .bool(let flag): output.append(flag ? 0xF5 : 0xF4)
      case .integer(let number): head(number < 0 ? 1 : 0, UInt64(number < 0 ? ~number : number), to: &output)
      case .double(let number): output += [0xFB] + withUnsafeBytes(of: number.bitPattern.bigEndian) { Array($0) }
      case .timestamp(let seconds):
        output.append(0xC1)
        write(.double(seconds), to: &output)
      case .blob(let bytes):
        head(2, UInt64(bytes.count), to: &output)
        output += bytes
      case .string(let text):
        head(3, UInt64(text.utf8.count), to: &output)
        output += text.utf8
      case .list(let items):
        head(4, UInt64(items.count), to: &output)
        for item in items { write(item, to: &output) }
      case .object(let members):
        head(5, UInt64(members.count), to: &output)
        for key in members.keys.sorted() {
          write(.string(key), to: &output)
          write(members[key] ?? .null, to: &output)
        }
      }
    }

    private static func head(_ major: UInt8, _ argument: UInt64, to output: inout [UInt8]) {
      guard argument >= 24 else { return output.append(major << 5 | UInt8(argument)) }
      let size: UInt8 = argument <= 0xFF ? 0 : argument <= 0xFFFF ? 1 : argument <= 0xFFFF_FFFF ? 2 : 3
      output.append(major << 5 | (24 + size))
      withUnsafeBytes(of: argument.bigEndian) { output += $0.suffix(1 << Int(size)) }
    }
  }
#endif
