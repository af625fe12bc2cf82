#if API
  /// Parses the form-encoded parameters of AWS's Query protocol.
  enum QueryCodec {
    static let parametersMax = 20_000

    private final class Node {
      var text: String?
      var children: [String: Node] = [:]
      var value: AWSValue { text.map(AWSValue.string) ?? .object(children.mapValues(\.value)) }
    }

    /// Returns nested structures of strings, with one level for each part of a name such as `Tags.Tag.1.Key`.
    static func parse(_ bytes: [UInt8]) throws(InputError) -> AWSValue {
      let root = Node()
      for (key, value) in try pairs(bytes) {
        guard key.count <= InputError.keyBytesMax, key.count(where: { $0 == 46 }) < InputError.depthMax else {
          throw InputError(.malformed, "The name of a parameter is too long or too deeply nested.")
        }
        let name = String(decoding: key, as: UTF8.self)
        guard let text = String(validating: value, as: UTF8.self) else {
          throw InputError(.malformed, "The parameter \(InputError.excerpt(name)) is not valid UTF-8.")
        }
        var node = root
        for part in key.split(separator: 46, omittingEmptySubsequences: false) where node.text == nil {
          let label = String(decoding: part, as: UTF8.self)
          let child = node.children[label] ?? Node()
          node.children[label] = child
          node = child
        }
        guard node.text == nil, node.children.isEmpty else {
          throw InputError(.malformed, "The parameter \(InputError.excerpt(name)) is given more than once.")
        }
        node.text = text
      }
      return root.value
    }

    /// Splits a form or a query string into decoded names and values.
    static func pairs(_ bytes: [UInt8]) throws(InputError) -> [(key: [UInt8], value: [UInt8])] {
      let fields = bytes.split(separator: UInt8(ascii: "&"), maxSplits: parametersMax)
      guard fields.count <= parametersMax else {
        throw InputError(.malformed, "The request has more than \(parametersMax) parameters.")
      }
      return try fields.map { field throws(InputError) in
        let end = field.firstIndex(of: UInt8(ascii: "=")) ?? field.endIndex
        return (try unescape(field[..<end]), try unescape(field[end...].dropFirst()))
      }
    }

    private static func unescape(_ bytes: ArraySlice<UInt8>) throws(InputError) -> [UInt8] {
      var (rest, result) = (bytes, [UInt8]())
      while let byte = rest.popFirst() {
        guard byte == UInt8(ascii: "%") else {
          result.append(byte == UInt8(ascii: "+") ? 32 : byte)
          continue
        }
        guard let high = rest.popFirst()?.hexValue, let low = rest.popFirst()?.hexValue else {
          throw InputError(.malformed, "A percent sign in the parameters is not followed by two hexadecimal digits.")
        }
        result.append(high << 4 | low)
      }
      return result
    }
  }

  extension UInt8 {
    /// The value of this byte as a hexadecimal digit in ASCII.
    var hexValue: UInt8? {
      switch self {
      case 48...57: self - 48
      case 65...70: self - 55
      case 97...102: self - 87
      default: nil
      }
    }
  }
#endif
