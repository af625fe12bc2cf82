import BorealisComputeEngine

/// Reads the text of a PostgreSQL array, such as `{1,NULL,"a b"}`.
enum ArrayText {
  /// Returns the elements as TEXT or NULL, or nil if the text is not an array; a nested array is one element.
  static func elements(of text: String) -> [SQLValue]? {
    // An array whose indices do not start at 1 has a prefix such as `[0:2]=`.
    let bytes: [UInt8] = Array(text.utf8.drop { "[]:=-0123456789".utf8.contains($0) })
    guard text.hasPrefix("{") || text.utf8.dropLast(bytes.count).last == UInt8(ascii: "="),
      bytes.first == UInt8(ascii: "{"), bytes.last == UInt8(ascii: "}")
    else { return nil }
    guard bytes.count > 2 else { return [] }
    var (values, start, depth) = ([SQLValue](), 1, 0)
    var (isQuoted, isEscaped) = (false, false)
    for at in 1..<bytes.count - 1 {
      switch Unicode.Scalar(bytes[at]) {
      case _ where isEscaped: isEscaped = false
      case "\\": isEscaped = true
      case "\"": isQuoted.toggle()
      case _ where isQuoted: break
      case "{": depth += 1
      case "}": depth -= 1
      // This is a JSON object, in which a colon follows a quoted name.
      case ":" where bytes[start..<at].contains(UInt8(ascii: "\"")): return nil
      case "," where depth == 0:
        values.append(element(bytes[start..<at]))
        start = at + 1
      default: break
      }
    }
    return isQuoted || depth != 0 ? nil : values + [element(bytes[start..<bytes.count - 1])]
  }
  private static func element(_ bytes: ArraySlice<UInt8>) -> SQLValue {
    guard bytes.first == UInt8(ascii: "\"") else {
      return bytes.elementsEqual("NULL".utf8) ? .null : .text(String(decoding: bytes, as: UTF8.self))
    }
    var (plain, isEscaped) = ([UInt8](), false)
    for byte in bytes.dropFirst().dropLast() {
      isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
      if !isEscaped { plain.append(byte) }
    }
    return .text(String(decoding: plain, as: UTF8.self))
  }

  /// Returns the values that an element can stand for, because the array's text does not name its type.
  static func readings(of element: SQLValue) -> [SQLValue] {
    guard case .text(let text) = element else { return [element] }
    if text == "t" || text == "f" { return [element, .integer(text == "t" ? 1 : 0)] }
    if let number = Int64(text) { return [element, .integer(number)] }
    if let number = Double(text) { return [element, .real(number)] }
    guard text.hasPrefix("\\x") else { return [element] }
    let digits: [Int] = text.dropFirst(2).compactMap(\.hexDigitValue)
    guard digits.count == text.utf8.count - 2, digits.count.isMultiple(of: 2) else { return [element] }
    let bytes: [UInt8] = stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
    return [element, .blob(bytes)]
  }
}
