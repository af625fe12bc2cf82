#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// The structure of a JSON file or request, with the line in which each value begins.
///
/// It supplies what `JSONDecoder` does not report: the lines of errors, repeated names, and numbers as they were
/// written. It follows only the punctuation, and leaves strings and numbers to that decoder.
///
/// Comments and repeated names are refused, because they would be lost when the program rewrites the file.
package struct JSONOutline: Sendable {
  package enum Value: Sendable {
    case null
    case bool(Bool)
    /// The number as it was written.
    case number(String)
    case string(String)
    case array([JSONOutline])
    case object([Member])
  }
  package struct Member: Sendable {
    package var name: String
    package var value: JSONOutline
    package let line: Int

    package init(_ name: String, _ value: JSONOutline, line: Int = 0) {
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
  package subscript(name: String) -> JSONOutline? { members?.first { $0.name == name }?.value }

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
    case .string(let text): JSONText.encode(text)
    case .array(let values): "[\(values.map(\.text).joined(separator: ","))]"
    case .object(let members):
      "{\(members.map { JSONText.encode($0.name) + ":" + $0.value.text }.joined(separator: ","))}"
    }
  }
}

private struct Parser {
  typealias Failure = JSONOutline.Failure

  let bytes: [UInt8]
  let depthMax: Int
  let isStrict: Bool
  let decoder: JSONDecoder = JSONDecoder()
  var offset = 0
  var line = 1

  private var next: UInt8? { offset < bytes.count ? bytes[offset] : nil }
  private func failure(_ reason: String) -> Failure { Failure(line: line, reason: reason) }

  mutating func document() throws(Failure) -> JSONOutline {
    try skipSpace()
    guard next != nil else { throw failure("the file is empty") }
    let value = try value(depth: 1)
    try skipSpace()
    guard next == nil else { throw failure("unexpected text after the closing bracket") }
    return value
  }
  private mutating func value(depth: Int) throws(Failure) -> JSONOutline {
    let start = line
    if skip("\"") { return JSONOutline(.string(try string()), line: start) }
    let isArray = skip("[")
    guard isArray || skip("{") else { return JSONOutline(try literal(), line: start) }
    guard depth <= depthMax else { throw failure("brackets are nested more than \(depthMax) levels deep") }
    guard isArray else { return JSONOutline(.object(try members(depth: depth + 1)), line: start) }
    var values: [JSONOutline] = []
    while try hasNext(before: "]", isFirst: values.isEmpty) { values.append(try value(depth: depth + 1)) }
    return JSONOutline(.array(values), line: start)
  }
  private mutating func members(depth: Int) throws(Failure) -> [JSONOutline.Member] {
    var members: [JSONOutline.Member] = []
    var names: Set<String> = []
    while try hasNext(before: "}", isFirst: members.isEmpty) {
      let start = line
      guard skip("\"") else {
        let word = word()
        throw failure(
          word.isEmpty ? "a name is missing" : "the name \(word.prefix(64)) must be enclosed in double quotes")
      }
      let name = try string()
      guard names.insert(name).inserted else { throw failure("'\(name.prefix(64))' is specified twice") }
      try skipSpace()
      guard skip(":") else { throw failure("a colon is missing after \"\(name.prefix(64))\"") }
      try skipSpace()
      members.append(JSONOutline.Member(name, try value(depth: depth), line: start))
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
  private mutating func literal() throws(Failure) -> JSONOutline.Value {
    switch word() {
    case "null": return .null
    case "true": return .bool(true)
    case "false": return .bool(false)
    case "": throw failure("a value is missing")
    case let word where (try? decoder.decode(Double.self, from: Data(word.utf8))) != nil: return .number(word)
    case let word: throw failure("\(word.prefix(64)) is not a valid value; enclose strings in double quotes")
    }
  }
  /// Skips to the next space, comma, colon, quote or bracket, and returns the skipped text.
  private mutating func word() -> String {
    let start = offset
    while let byte = next, byte > 32, !",:{}[]\"".utf8.contains(byte) { offset += 1 }
    return String(decoding: bytes[start..<offset], as: UTF8.self)
  }
  /// Reads a string whose opening quote has been skipped.
  private mutating func string() throws(Failure) -> String {
    let start: Int = offset - 1
    while let byte = next, byte >= 32, byte != 34 { offset += byte == 92 ? 2 : 1 }
    guard skip("\"") else { throw failure("a string has no closing quote on its line") }
    guard let text = try? decoder.decode(String.self, from: Data(bytes[start..<offset])) else {
      throw failure(
        "a string contains invalid UTF-8 or an invalid escape sequence; write a backslash as two backslashes")
    }
    return text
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
}
