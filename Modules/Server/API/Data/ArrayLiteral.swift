#if API
  import BorealisAWSProtocol

  /// Reads PostgreSQL's text format of arrays, such as `{{1,NULL},{"a b",c}}`.
  enum ArrayLiteral {
    /// The number of dimensions that PostgreSQL allows.
    private static let maximumDepth = 6

    /// Returns nested lists of the converted elements, or nil if the text is not an array.
    static func parse(_ text: [UInt8], element: ([UInt8]) -> AWSValue) -> AWSValue? {
      // Bounds such as `[0:1]=` precede an array whose first index is not 1, and are skipped.
      var rest = text.drop { $0 != UInt8(ascii: "{") }
      var open: [[AWSValue]] = []
      while let byte = rest.popFirst() {
        let value: AWSValue
        switch Unicode.Scalar(byte) {
        case ",": continue
        case "{":
          guard open.count < maximumDepth else { return nil }
          open.append([])
          continue
        case "}":
          value = .list(open.removeLast())
          if open.isEmpty { return rest.isEmpty ? value : nil }
        case "\"":
          var bytes: [UInt8] = []
          while let next = rest.popFirst(), next != byte {
            bytes.append(next == UInt8(ascii: "\\") ? rest.popFirst() ?? next : next)
          }
          value = element(bytes)
        default:
          let bytes = [byte] + rest.prefix { $0 != UInt8(ascii: ",") && $0 != UInt8(ascii: "}") }
          rest.removeFirst(bytes.count - 1)
          value = bytes.elementsEqual("NULL".utf8) ? .null : element(bytes)
        }
        open[open.count - 1].append(value)
      }
      return nil
    }
  }
#endif
