#if MySQL
  import BorealisComputeEngine

  /// A statement in which `$1`, `$2`, … are replaced by their values.
  ///
  /// Binding the values in the client lets a statement take one round trip. Strings are written as hexadecimal
  /// literals, so the server cannot parse their contents as SQL, whatever the SQL mode or the character set is.
  struct BoundStatement {
    private(set) var bytes: [UInt8] = []
    /// The first keyword, in lower case.
    private var keyword = ""
    /// Whether the text has only one statement, so that only comments and white space follow its first semicolon.
    private(set) var isSingle = true
    /// Nil if no value is a date.
    private var dates: DatePlaces?

    /// Binds `values` to the parameters outside of quotes and comments; without values, the text stays as it is.
    ///
    /// `hasEscapes` is whether a backslash in a string is an escape character in the session's SQL mode.
    ///
    /// - Throws: `.statement` if the number of values is wrong, and `.invalidArgument` for a zero byte in the text
    ///   or a number that is not finite.
    init(_ sql: String, _ values: [SQLValue], hasEscapes: Bool = true) throws(SQLError) {
      let text = Array(sql.utf8)
      guard !text.contains(0) else { throw SQLError(.invalidArgument, SQLError.zeroByte, sql: sql) }
      for case .text(let value) in values where dates == nil && DatePlaces.isDate(value) { dates = DatePlaces() }
      var (at, highest, hasEnded) = (0, 0, false)
      bytes.reserveCapacity(text.count)
      while at < text.count {
        let (end, isCode) = Self.token(at: at, in: text, hasEscapes: hasEscapes)
        let token = text[at..<end]
        at = end
        if isCode {
          dates?.read(String(decoding: token.prefix(16), as: UTF8.self).lowercased())
          isSingle = isSingle && !hasEnded
          hasEnded = hasEnded || token.first == UInt8(ascii: ";")
          if keyword.isEmpty { keyword = String(decoding: token.prefix(16), as: UTF8.self).lowercased() }
        }
        guard !values.isEmpty, token.first == UInt8(ascii: "$"),
          let number = Int(String(decoding: token.dropFirst(), as: UTF8.self)),
          number > 0
        else {
          bytes += token
          continue
        }
        highest = max(highest, number)
        if number <= values.count { try append(values[number - 1], in: sql) }
      }
      guard highest == values.count else {
        throw SQLError(
          .statement, "the statement has \(highest) parameters, but \(values.count) values were given", sql: sql)
      }
    }

    /// Returns whether running the statement may commit something; DDL and many other statements do so implicitly.
    func mayCommit(isInTransaction: Bool) -> Bool {
      guard isSingle else { return true }
      if ["show", "rollback", "savepoint", "release", "use"].contains(keyword) { return false }
      guard isInTransaction else { return keyword != "begin" && keyword != "start" }
      return !["select", "insert", "update", "delete", "replace", "with"].contains(keyword)
    }

    /// The places of the dates, if the first statement changes nothing when it fails, and so can be repeated.
    var repeatableDates: DatePlaces? {
      ["insert", "replace", "update", "delete", "select", "with"].contains(keyword) ? dates : nil
    }
    /// Whether the text is one statement that changes rows.
    var isOneChange: Bool { isSingle && ["insert", "replace", "update", "delete"].contains(keyword) }
    /// Whether the text is one call of a procedure.
    var isCall: Bool { isSingle && keyword == "call" }

    /// Whether the statement may leave something in the session that later statements depend on.
    var changesSession: Bool { !isSingle || ["set", "use", "prepare", "lock", "create", "handler"].contains(keyword) }

    /// Returns a string in quotes, for a password and wherever else MySQL's grammar accepts no hexadecimal literal.
    static func quoted(_ text: String, hasEscapes: Bool = true) -> String {
      var quoted = "'"
      for scalar in text.unicodeScalars {
        if scalar == "'" || scalar == "\\" && hasEscapes { quoted.unicodeScalars.append(scalar) }
        quoted.unicodeScalars.append(scalar)
      }
      return quoted + "'"
    }

    private mutating func append(_ value: SQLValue, in sql: String) throws(SQLError) {
      // No space is written before a value. MySQL treats `--` followed by a space as the start of a comment, so a space
      // would change the meaning of `5--$1`.
      switch value {
      case .null: bytes += "NULL ".utf8
      case .integer(let number): bytes += "\(number) ".utf8
      case .real(let number):
        guard number.isFinite else { throw SQLError(.invalidArgument, "MySQL cannot represent \(number)", sql: sql) }
        // Without an exponent, the literal would be a DECIMAL.
        bytes += "\(number)\("\(number)".contains("e") ? "" : "e0") ".utf8
      case .decimal(let text):
        guard value.decimalParts != nil else {
          throw SQLError(.invalidArgument, "MySQL cannot represent '\(text)' as a DECIMAL", sql: sql)
        }
        bytes += "\(text) ".utf8
      case .text(let text):
        append(text.utf8, characterSet: "utf8mb4")
        if DatePlaces.isDate(text) { dates?.add(text, zoneAt: bytes.count - 3) }
      case .blob(let blob): append(blob, characterSet: "binary")
      }
    }
    private mutating func append(_ string: some Collection<UInt8>, characterSet: String) {
      bytes += "_\(characterSet) \(string.isEmpty ? "''" : "0x")".utf8
      func digit(_ value: UInt8) -> UInt8 { value + (value < 10 ? 48 : 87) }
      for byte in string {
        bytes.append(digit(byte >> 4))
        bytes.append(digit(byte & 15))
      }
      bytes.append(32)
    }

    /// Returns the end of the token at `start`; `isCode` is false for a comment or white space.
    private static func token(at start: Int, in text: [UInt8], hasEscapes: Bool) -> (end: Int, isCode: Bool) {
      func byte(_ offset: Int) -> UInt8 { start + offset < text.count ? text[start + offset] : 0 }
      var at = start + 1
      switch Unicode.Scalar(text[start]) {
      case "'", "\"", "`":
        // Backslash escapes apply only in strings. The connections use ANSI_QUOTES, so double quotes enclose a name.
        let escapes = hasEscapes && text[start] == UInt8(ascii: "'")
        while at < text.count, text[at] != text[start] { at += escapes && text[at] == UInt8(ascii: "\\") ? 2 : 1 }
        return (min(at + 1, text.count), true)
      case "#",
        "-" where byte(1) == UInt8(ascii: "-") && byte(2) <= 32:
        return (text[start...].firstIndex(of: 10) ?? text.count, false)
      case "/" where byte(1) == UInt8(ascii: "*") && byte(2) != UInt8(ascii: "!"):
        at += 2
        while at < text.count, text[at - 1] != UInt8(ascii: "*") || text[at] != UInt8(ascii: "/") { at += 1 }
        return (min(at + 1, text.count), false)
      default:
        while isWord(text[start]), at < text.count, isWord(text[at]) { at += 1 }
        return (at, text[start] > 32)
      }
    }
    private static func isWord(_ byte: UInt8) -> Bool {
      (97...122).contains(byte | 32) || (48...57).contains(byte) || byte == 36 || byte == 95 || byte >= 128
    }
  }
#endif
