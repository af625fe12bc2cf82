import Foundation

/// JSON as people write it by hand: each value with its line, so that whoever reads it can say where something is
/// wrong.
///
/// A comma behind the last value is taken. Nothing is dropped in silence: comments, which the next change of the file
/// would take away, and names that occur twice are refused.
struct WrittenJSON {
  enum Value {
    case null
    case bool(Bool)
    /// As it was written.
    case number(String)
    case string(String)
    case array([WrittenJSON])
    case object([Member])
  }
  struct Member {
    var name: String
    let line: Int
    var value: WrittenJSON
  }
  /// Why a text is no JSON.
  struct Failure: Error {
    let line: Int
    let reason: String
  }
  var value: Value
  /// Where it begins.
  let line: Int

  /// - Throws: what is wrong, and in which line.
  init(_ text: String) throws(Failure) {
    var parser = Parser(bytes: Array(text.utf8))
    self = try parser.whole()
  }
  private init(_ value: Value, line: Int) { (self.value, self.line) = (value, line) }

  /// The values of an object by name; nil where it is none.
  var members: [Member]? { if case .object(let members) = value { members } else { nil } }
  subscript(name: String) -> WrittenJSON? { members?.first { $0.name == name }?.value }

  /// The line of the value that a path leads to, or of the last one on the way that is there.
  func line(of path: [any CodingKey]) -> Int {
    guard let key = path.first else { return line }
    let rest = Array(path.dropFirst())
    switch value {
    case .array(let values): return key.intValue.flatMap { values.dropFirst($0).first }?.line(of: rest) ?? line
    case .object(let members):
      guard let member = members.first(where: { $0.name == key.stringValue }) else { return line }
      return rest.isEmpty ? member.line : member.value.line(of: rest)
    default: return line
    }
  }
  /// The same as strict JSON.
  var strict: String {
    switch value {
    case .null: "null"
    case .bool(let value): "\(value)"
    case .number(let digits): digits
    case .string(let text): Self.quoted(text)
    case .array(let values): "[\(values.map(\.strict).joined(separator: ","))]"
    case .object(let members):
      "{\(members.map { "\(Self.quoted($0.name)):\($0.value.strict)" }.joined(separator: ","))}"
    }
  }
  private static func quoted(_ text: String) -> String {
    var quoted = "\""
    for scalar in text.unicodeScalars {
      switch scalar {
      case "\"", "\\": quoted += "\\\(scalar)"
      case _ where scalar.value < 32:
        quoted += "\\u00" + (scalar.value < 16 ? "0" : "") + String(scalar.value, radix: 16)
      default: quoted.unicodeScalars.append(scalar)
      }
    }
    return quoted + "\""
  }

  private struct Parser {
    /// Objects and lists within each other, at most: each takes some of the stack.
    private static let depthMax = 100

    let bytes: [UInt8]
    private var place = 0
    private var line = 1
    private var depth = 0

    init(bytes: [UInt8]) { self.bytes = bytes }

    private var next: UInt8? { place < bytes.count ? bytes[place] : nil }
    private func failure(_ reason: String) -> Failure { Failure(line: line, reason: reason) }

    mutating func whole() throws(Failure) -> WrittenJSON {
      try skipSpace()
      guard next != nil else { throw failure("the file is empty") }
      let value = try value()
      try skipSpace()
      guard next == nil else { throw failure("unexpected text after the closing bracket") }
      return value
    }
    private mutating func skipSpace() throws(Failure) {
      while let byte = next {
        switch byte {
        case UInt8(ascii: "\n"): line += 1
        case UInt8(ascii: " "), UInt8(ascii: "\t"), UInt8(ascii: "\r"): break
        case UInt8(ascii: "/"), UInt8(ascii: "#"): throw failure("JSON does not allow comments; remove the comment")
        default: return
        }
        place += 1
      }
    }
    private mutating func value() throws(Failure) -> WrittenJSON {
      let start = line
      switch next {
      case UInt8(ascii: "{")?, UInt8(ascii: "[")?:
        depth += 1
        defer { depth -= 1 }
        guard depth <= Self.depthMax else {
          throw failure("brackets are nested more than \(Self.depthMax) levels deep")
        }
        return WrittenJSON(next == UInt8(ascii: "{") ? .object(try members()) : .array(try values()), line: start)
      case UInt8(ascii: "\"")?: return WrittenJSON(.string(try string()), line: start)
      default:
        let word = word()
        switch word {
        case "null": return WrittenJSON(.null, line: start)
        case "true", "false": return WrittenJSON(.bool(word == "true"), line: start)
        default:
          guard word.wholeMatch(of: /-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?/) != nil else {
            throw failure(
              word.isEmpty ? "a value is missing" : "\(word) is not a valid value; enclose strings in double quotes")
          }
          return WrittenJSON(.number(word), line: start)
        }
      }
    }
    /// What stands here up to the next space, comma or bracket.
    private mutating func word() -> String {
      let start = place
      while let byte = next, byte > 32, !",:{}[]\"".utf8.contains(byte) { place += 1 }
      return String(decoding: bytes[start..<place], as: UTF8.self)
    }
    private mutating func values() throws(Failure) -> [WrittenJSON] {
      var values: [WrittenJSON] = []
      while try hasNext(before: UInt8(ascii: "]"), isFirst: values.isEmpty) { values.append(try value()) }
      return values
    }
    private mutating func members() throws(Failure) -> [Member] {
      var members: [Member] = []
      while try hasNext(before: UInt8(ascii: "}"), isFirst: members.isEmpty) {
        let start = line
        guard next == UInt8(ascii: "\"") else {
          let word = word()
          throw failure(word.isEmpty ? "a name is missing" : "the name \(word) must be enclosed in double quotes")
        }
        let name = try string()
        guard !members.contains(where: { $0.name == name }) else { throw failure("'\(name)' is specified twice") }
        try skipSpace()
        guard next == UInt8(ascii: ":") else { throw failure("a colon is missing after \"\(name)\"") }
        place += 1
        try skipSpace()
        members.append(Member(name: name, line: start, value: try value()))
      }
      return members
    }
    /// Goes behind the bracket or the comma that stands here: whether another value follows.
    private mutating func hasNext(before end: UInt8, isFirst: Bool) throws(Failure) -> Bool {
      // Told for the line that it is missing in, not for the next one.
      let before = line
      if isFirst { place += 1 } else { try skipSpace() }
      if !isFirst, next == UInt8(ascii: ",") {
        place += 1
      } else if !isFirst, next != end {
        let bracket = Character(Unicode.Scalar(end))
        throw Failure(
          line: before,
          reason: next == nil
            ? "the file ends before the closing \(bracket)" : "a comma or \(bracket) is missing after this value")
      }
      try skipSpace()
      guard next == end else {
        guard next != nil else { throw failure("the file ends before the closing \(Character(Unicode.Scalar(end)))") }
        return true
      }
      place += 1
      return false
    }
    private mutating func string() throws(Failure) -> String {
      let start = place
      place += 1
      while let byte = next, byte != UInt8(ascii: "\"") {
        guard byte >= 32 else { throw failure("a string has no closing quote on its line") }
        place += byte == UInt8(ascii: "\\") ? 2 : 1
      }
      guard next != nil else { throw failure("a string has no closing quote") }
      place += 1
      // With all that a backslash can mean.
      guard let text = try? JSONDecoder().decode(String.self, from: Data(bytes[start..<place])) else {
        throw failure("a string contains an invalid escape sequence; write a backslash as two backslashes")
      }
      return text
    }
  }
}
