#if API
  import BorealisAWSProtocol

  /// The variants of SQL that the Data API distinguishes.
  enum SQLDialect: Sendable { case postgreSQL, mySQL }

  /// A statement in which each `:name` outside of quotes and comments is replaced by the engine's own placeholder.
  struct NamedStatement: Equatable {
    let text: String
    /// The name of the parameter for each value that the server expects, in order.
    private(set) var names: [String] = []

    /// Replaces the placeholders in `sql`; `known` are the names for which the caller has values.
    ///
    /// A colon directly after an operand is not a placeholder if it is in brackets, as in the slice `a[1:n]`, or if no
    /// parameter has the name, as in the label `outer:LOOP`. In brackets, a colon before an unknown name is also left
    /// unchanged, as in `a[:n]`. Any other unknown name is an error.
    init(_ sql: String, known: Set<String>, dialect: SQLDialect, hasBackslashEscapes: Bool) throws(AWSError) {
      let lexer = SQLLexer(text: Array(sql.utf8), dialect: dialect, hasBackslashEscapes: hasBackslashEscapes)
      var (output, start, brackets, followsOperand) = ([UInt8](), 0, 0, false)
      var numbers: [String: Int] = [:]
      while start < lexer.text.count {
        let token = lexer.text[start..<lexer.end(ofTokenAt: start)]
        let first = lexer.text[start]
        start = token.endIndex
        defer { followsOperand = token.last.map { SQLLexer.isWord($0) || ")]".utf8.contains($0) } ?? false }
        brackets += first == UInt8(ascii: "[") ? 1 : first == UInt8(ascii: "]") ? -1 : 0
        guard first == UInt8(ascii: ":"), token.last != first, !(followsOperand && brackets > 0) else {
          output += token
          continue
        }
        let name = String(decoding: token.dropFirst(), as: UTF8.self)
        guard known.contains(name) else {
          guard followsOperand || brackets > 0 else { throw .badRequest("Cannot find parameter: \(name)") }
          output += token
          continue
        }
        if dialect == .mySQL || numbers[name] == nil {
          names.append(name)
          numbers[name] = names.count
        }
        if followsOperand { output.append(UInt8(ascii: " ")) }
        output += (dialect == .mySQL ? "?" : "$\(numbers[name, default: 0])").utf8
      }
      text = String(decoding: output, as: UTF8.self)
    }
  }

  /// Finds the ends of words, placeholders, quoted text and comments.
  private struct SQLLexer {
    let text: [UInt8]
    let dialect: SQLDialect
    let hasBackslashEscapes: Bool

    static func isWord(_ byte: UInt8) -> Bool {
      (97...122).contains(byte | 32) || (48...57).contains(byte) || byte == 36 || byte == 95 || byte >= 128
    }

    /// Returns the end of the token at `start`; an unterminated one extends to the end of the text.
    func end(ofTokenAt start: Int) -> Int {
      let isMySQL = dialect == .mySQL
      switch Unicode.Scalar(text[start]) {
      case "'": return end(ofQuoteAt: start, hasEscapes: hasBackslashEscapes)
      case "\"": return end(ofQuoteAt: start, hasEscapes: isMySQL && hasBackslashEscapes)
      case "`" where isMySQL: return end(ofQuoteAt: start, hasEscapes: false)
      case "E" where !isMySQL && has("'", at: start + 1), "e" where !isMySQL && has("'", at: start + 1):
        return end(ofQuoteAt: start + 1, hasEscapes: true)
      case "#" where isMySQL, "-" where has("--", at: start) && (!isMySQL || byte(start + 2) <= 32):
        return end(from: start) { $0 != 10 && (isMySQL || $0 != 13) }
      case "/" where has("/*", at: start): return end(ofCommentAt: start)
      case "$" where !isMySQL: return end(ofDollarQuoteAt: start)
      case ":": return has("::", at: start) ? start + 2 : end(from: start + 1, while: Self.isWord)
      default: return max(start + 1, end(from: start, while: Self.isWord))
      }
    }

    private func byte(_ index: Int) -> UInt8 { index < text.count ? text[index] : 0 }
    private func has(_ prefix: String, at index: Int) -> Bool { text[index...].starts(with: prefix.utf8) }
    private func end(from start: Int, while isPart: (UInt8) -> Bool) -> Int {
      text[start...].firstIndex { !isPart($0) } ?? text.count
    }

    private func end(ofQuoteAt start: Int, hasEscapes: Bool) -> Int {
      var index = start + 1
      while index < text.count {
        let isQuote = text[index] == text[start]
        if isQuote, byte(index + 1) != text[start] { return index + 1 }
        index += isQuote || hasEscapes && text[index] == UInt8(ascii: "\\") ? 2 : 1
      }
      return text.count
    }

    private func end(ofCommentAt start: Int) -> Int {
      var (index, depth) = (start + 2, 1)
      while index < text.count, depth > 0 {
        let change = has("*/", at: index) ? -1 : dialect == .postgreSQL && has("/*", at: index) ? 1 : 0
        (index, depth) = (index + (change == 0 ? 1 : 2), depth + change)
      }
      return index
    }

    private func end(ofDollarQuoteAt start: Int) -> Int {
      let last = end(from: start + 1) { Self.isWord($0) && $0 != text[start] }
      guard byte(last) == text[start], !(48...57).contains(byte(start + 1)) else { return last }
      let tag = text[start...last]
      return (last + 1..<text.count).first { text[$0...].starts(with: tag) }.map { $0 + tag.count } ?? text.count
    }
  }
#endif
