/// A JSON value with the line in which it begins, for files that people edit and for request bodies.
///
/// Comments and repeated names are refused, because they would be lost when the program rewrites the file.
package struct JSONValue: Sendable {
  package enum Value: Sendable {
    case null
    case bool(Bool)
    /// The number as it was written.
    case number(String)
    case string(String)
    case array([JSONValue])
    case object([Member])
  }
  package struct Member: Sendable {
    package var name: String
    package var value: JSONValue
    package let line: Int

    package init(_ name: String, _ value: JSONValue, line: Int = 0) {
      self.name = name
      self.value = value
      self.line = line
    }
  }
  package struct Failure: Error {
    package let line: Int
    package let reason: String
  }
  package var value: Value
  package let line: Int

  package init(_ value: Value, line: Int = 0) {
    self.value = value
    self.line = line
  }
  /// Parses a document.
  ///
  /// Unless `isStrict`, a comma may follow the last value of an array or an object.
  package init(parsing bytes: [UInt8], depthMax: Int = 100, isStrict: Bool = false) throws(Failure) {
    var parser = Parser(bytes: bytes, depthMax: depthMax, isStrict: isStrict)
    self = try parser.document()
  }

  package var members: [Member]? { if case .object(let members) = value { members } else { nil } }
  package subscript(name: String) -> JSONValue? { members?.first { $0.name == name }?.value }

  /// Returns the line of the value at a path, or of the last value on that path that exists.
  package func line(of path: [any CodingKey]) -> Int {
    guard let key = path.first else { return line }
    let rest = Array(path.dropFirst())
    if case .array(let values) = value {
      return key.intValue.flatMap { values.dropFirst($0).first }?.line(of: rest) ?? line
    }
    guard let member = members?.first(where: { $0.name == key.stringValue }) else { return line }
    return rest.isEmpty ? member.line : member.value.line(of: rest)
  }
  /// The value as strict JSON without white space.
  package var text: String {
    switch value {
    case .null: "null"
    case .bool(let value): "\(value)"
    case .number(let digits): digits
    case .string(let text): Self.quoted(text)
    case .array(let values): "[\(values.map(\.text).joined(separator: ","))]"
    case .object(let members): "{\(members.map { Self.quoted($0.name) + ":" + $0.value.text }.joined(separator: ","))}"
    }
  }
  private static func quoted(_ text: String) -> String {
    var bytes: [UInt8] = [34]
    for byte in text.utf8 {
      if byte == 34 || byte == 92 { bytes.append(92) }
      if byte < 32 { bytes += "\\u00\(byte >> 4)\(String(byte & 15, radix: 16))".utf8 } else { bytes.append(byte) }
    }
    return String(decoding: bytes + [34], as: UTF8.self)
  }
}

private struct Parser {
  typealias Failure = JSONValue.Failure
  private static let escapes = Dictionary(uniqueKeysWithValues: zip("\"\\/bfnrt".utf8, "\"\\/\u{8}\u{C}\n\r\t".utf8))

  let bytes: [UInt8]
  let depthMax: Int
  let isStrict: Bool
  var offset = 0
  var line = 1

  private var next: UInt8? { offset < bytes.count ? bytes[offset] : nil }
  private func failure(_ reason: String) -> Failure { Failure(line: line, reason: reason) }

  mutating func document() throws(Failure) -> JSONValue {
    try skipSpace()
    guard next != nil else { throw failure("the file is empty") }
    let value = try value(depth: 1)
    try skipSpace()
    guard next == nil else { throw failure("unexpected text after the closing bracket") }
    return value
  }
  private mutating func value(depth: Int) throws(Failure) -> JSONValue {
    let start = line
    if skip("\"") { return JSONValue(.string(try string()), line: start) }
    let isArray = skip("[")
    guard isArray || skip("{") else { return JSONValue(try literal(), line: start) }
    guard depth <= depthMax else { throw failure("brackets are nested more than \(depthMax) levels deep") }
    guard isArray else { return JSONValue(.object(try members(depth: depth + 1)), line: start) }
    var values: [JSONValue] = []
    while try hasNext(before: "]", isFirst: values.isEmpty) { values.append(try value(depth: depth + 1)) }
    return JSONValue(.array(values), line: start)
  }
  private mutating func members(depth: Int) throws(Failure) -> [JSONValue.Member] {
    var members: [JSONValue.Member] = []
    var names: Set<String> = []
    while try hasNext(before: "}", isFirst: members.isEmpty) {
      let start = line
      guard skip("\"") else {
        let word = word()
        throw failure(word.isEmpty ? "a name is missing" : "the name \(word) must be enclosed in double quotes")
      }
      let name = try string()
      guard names.insert(name).inserted else { throw failure("'\(name.prefix(64))' is specified twice") }
      try skipSpace()
      guard skip(":") else { throw failure("a colon is missing after \"\(name.prefix(64))\"") }
      try skipSpace()
      members.append(JSONValue.Member(name, try value(depth: depth), line: start))
    }
    return members
  }
  /// Skips a comma or the closing bracket, and returns whether another value follows.
  private mutating func hasNext(before end: Unicode.Scalar, isFirst: Bool) throws(Failure) -> Bool {
    let lineOfValue = line
    try skipSpace()
    let hasComma = !isFirst && skip(",")
    try skipSpace()
    if !(hasComma && isStrict), skip(end) { return false }
    guard next != nil else { throw Failure(line: lineOfValue, reason: "the file ends before the closing \(end)") }
    guard isFirst || hasComma else {
      throw Failure(line: lineOfValue, reason: "a comma or \(end) is missing after this value")
    }
    return true
  }
  private mutating func literal() throws(Failure) -> JSONValue.Value {
    let start = offset
    _ = skip("-")
    var isNumber = skip("0") || skipDigits()
    if skip(".") { isNumber = skipDigits() && isNumber }
    if skip("e") || skip("E") {
      _ = skip("+") || skip("-")
      isNumber = skipDigits() && isNumber
    }
    if isNumber, word().isEmpty { return .number(String(decoding: bytes[start..<offset], as: UTF8.self)) }
    offset = start
    switch word() {
    case "null": return .null
    case "true": return .bool(true)
    case "false": return .bool(false)
    case "": throw failure("a value is missing")
    case let word: throw failure("\(word) is not a valid value; enclose strings in double quotes")
    }
  }
  /// Skips to the next space, comma, colon, quote or bracket, and returns up to the first 64 bytes of the skipped text.
  private mutating func word() -> String {
    let start = offset
    while let byte = next, byte > 32, !",:{}[]\"".utf8.contains(byte) { offset += 1 }
    return String(decoding: bytes[start..<offset].prefix(64), as: UTF8.self)
  }
  /// Reads a string whose opening quote has been skipped.
  private mutating func string() throws(Failure) -> String {
    var result: [UInt8] = []
    while true {
      let start = offset
      while let byte = next, byte >= 32, byte != 34, byte != 92 { offset += 1 }
      result += bytes[start..<offset]
      if skip("\"") { break }
      guard skip("\\") else { throw failure("a string has no closing quote on its line") }
      guard let scalar = escapedScalar() else {
        throw failure("a string contains an invalid escape sequence; write a backslash as two backslashes")
      }
      result += String(scalar).utf8
    }
    guard let text = String(validating: result, as: UTF8.self) else { throw failure("a string is not valid UTF-8") }
    return text
  }
  private mutating func escapedScalar() -> Unicode.Scalar? {
    guard skip("u") else {
      defer { offset += 1 }
      return next.flatMap { Self.escapes[$0] }.map(Unicode.Scalar.init)
    }
    guard let high = codeUnit() else { return nil }
    guard (0xD800..<0xDC00).contains(high) else { return Unicode.Scalar(high) }
    guard skip("\\"), skip("u"), let low = codeUnit(), (0xDC00..<0xE000).contains(low) else { return nil }
    return Unicode.Scalar(0x10000 + (high - 0xD800) << 10 + (low - 0xDC00))
  }
  private mutating func codeUnit() -> UInt32? {
    let digits = bytes[offset...].prefix(4).compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
    offset += digits.count
    return digits.count == 4 ? digits.reduce(0) { $0 << 4 | UInt32($1) } : nil
  }

  private mutating func skipSpace() throws(Failure) {
    while let byte = next, byte == 32 || byte == 10 || byte == 13 || byte == 9 {
      if byte == 10 { line += 1 }
      offset += 1
    }
    if skip("/") || skip("#") { throw failure("JSON does not allow comments; remove the comment") }
  }
  private mutating func skip(_ symbol: Unicode.Scalar) -> Bool {
    guard next == UInt8(ascii: symbol) else { return false }
    offset += 1
    return true
  }
  private mutating func skipDigits() -> Bool {
    let start = offset
    while let byte = next, byte >= 48, byte <= 57 { offset += 1 }
    return offset > start
  }
}
