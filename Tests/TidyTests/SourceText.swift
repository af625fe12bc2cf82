/// A source file as the rules see it: lines with comments and string literals blanked, so that only code is left.
struct SourceText {
  /// Path from the root of the package: `Modules/Base/Core/CRC32C.swift`.
  let path: String
  /// Lines as written.
  let lines: [Substring]
  /// The same lines with blanks for comments and for what stands inside string literals.
  let code: [String]
  /// The text of the string literals without their interpolations, line by line.
  let literals: [Excerpt]
  /// The text of the line comments.
  let comments: [Excerpt]

  typealias Excerpt = (line: Int, text: String)

  init(path: String, text: String) {
    self.path = path
    lines = text.split(separator: "\n", omittingEmptySubsequences: false)
    let blanked = SourceText.blank(text)
    code = blanked.code.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
    (literals, comments) = (blanked.literals, blanked.comments)
  }

  /// Number of lines; a final line feed does not begin another.
  var lineCount: Int { lines.last == "" ? lines.count - 1 : lines.count }

  /// Modules that the file imports, with line numbers counted from 1.
  var imports: [(line: Int, module: String)] {
    code.enumerated().compactMap { index, line in
      var words = line.split(whereSeparator: \.isWhitespace)
      while let first = words.first, first.hasPrefix("@") || SourceText.accessLevels.contains(first) {
        words.removeFirst()
      }
      guard words.count >= 2, words[0] == "import" else { return nil }
      let kinds: [Substring] = ["struct", "class", "enum", "func", "protocol", "typealias", "var", "let", "actor"]
      let name = kinds.contains(words[1]) && words.count > 2 ? words[2] : words[1]
      return (index + 1, String(name.prefix { $0 != "." && $0 != ";" }))
    }
  }
  /// The identifiers and keywords of a line.
  static func words(_ line: Substring) -> [Substring] {
    line.utf8.split { !($0 == 95 || $0 &- 48 < 10 || $0 | 32 >= 97 && $0 | 32 <= 122) }.map { Substring($0) }
  }
  private static let accessLevels: [Substring] = ["public", "package", "internal", "fileprivate", "private"]

  private enum State {
    case code
    case block(depth: Int)
    case string(hashes: Int, isMultiline: Bool)
  }

  /// Replaces comments and the contents of string literals by blanks; line feeds stay.
  private static func blank(_ text: String) -> (code: String, literals: [Excerpt], comments: [Excerpt]) {
    let source = Array(text.utf8)
    var out: [UInt8] = []
    out.reserveCapacity(source.count)
    var state = State.code
    var i = 0
    func at(_ k: Int) -> UInt8 { k < source.count ? source[k] : 0 }
    func starts(_ word: String, at k: Int) -> Bool { word.utf8.enumerated().allSatisfy { at(k + $0) == $1 } }
    var (literals, comments) = ([Excerpt](), [Excerpt]())
    var (literal, line, parentheses) = ([UInt8](), 1, 0)
    func endLiteral() {
      if !literal.isEmpty { literals.append((line, String(decoding: literal, as: UTF8.self))) }
      (literal, parentheses) = ([], 0)
    }
    func skip(_ count: Int) {
      for k in i..<min(i + count, source.count) {
        out.append(source[k] == 10 ? 10 : 32)
        if source[k] == 10 { line += 1 }
      }
      i += count
    }
    while i < source.count {
      switch state {
      case .code:
        if starts("//", at: i) {
          let comment = source[i...].prefix { $0 != 10 }
          comments.append((line, String(decoding: comment, as: UTF8.self)))
          skip(comment.count)
        } else if starts("/*", at: i) {
          state = .block(depth: 1)
          skip(2)
        } else {
          var hashes = 0
          while at(i + hashes) == 35 { hashes += 1 }
          if at(i + hashes) == 34 {
            let isMultiline = starts("\"\"\"", at: i + hashes)
            state = .string(hashes: hashes, isMultiline: isMultiline)
            skip(hashes + (isMultiline ? 3 : 1))
          } else {
            if source[i] == 10 { line += 1 }
            out.append(source[i])
            i += 1
          }
        }
      case .block(let depth):
        if starts("*/", at: i) {
          state = depth == 1 ? .code : .block(depth: depth - 1)
          skip(2)
        } else if starts("/*", at: i) {
          state = .block(depth: depth + 1)
          skip(2)
        } else {
          skip(1)
        }
      case .string(let hashes, let isMultiline):
        let marks = String(repeating: "#", count: hashes)
        let end = (isMultiline ? "\"\"\"" : "\"") + marks
        if starts("\\" + marks, at: i), at(i + 1 + hashes) != 10 {
          if parentheses == 0 { literal.append(UInt8(ascii: "#")) }
          if at(i + 1 + hashes) == UInt8(ascii: "(") { parentheses += 1 }
          skip(hashes + 2)
        } else if starts(end, at: i) {
          endLiteral()
          state = .code
          skip(end.utf8.count)
        } else if source[i] == 10, !isMultiline {
          endLiteral()
          state = .code
          skip(1)
        } else {
          if source[i] == 10 {
            endLiteral()
          } else if parentheses == 0 {
            literal.append(source[i])
          } else if source[i] == UInt8(ascii: "(") {
            parentheses += 1
          } else if source[i] == UInt8(ascii: ")") {
            parentheses -= 1
          }
          skip(1)
        }
      }
    }
    return (String(decoding: out, as: UTF8.self), literals, comments)
  }
}
