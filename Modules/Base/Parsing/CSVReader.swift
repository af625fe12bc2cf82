/// Reads comma-separated values (RFC 4180) from text that arrives in parts.
///
/// Lines end with LF, CR LF or CR. Quoted values can contain separators, line ends and doubled quotes. Empty lines are
/// skipped.
package struct CSVReader {
  /// A record, and the line that it begins in, counted from 1.
  package struct Record: Equatable {
    package var fields: [String]
    package var line: Int
  }
  /// Why the input is not valid.
  package struct Failure: Error, CustomStringConvertible {
    package let description: String
    fileprivate init(_ description: String) { self.description = description }
  }
  private enum Place { case start, plain, quoted, closed }
  private static let quote = UInt8(ascii: "\"")
  private static let candidates = Array(",;\t".utf8)
  /// Returns the next part of the input in UTF-8, or nil at the end.
  private var more: () throws -> [UInt8]?
  private var separator: UInt8?
  private var bytes: [UInt8] = []
  private var at = 0
  private var line = 1
  private var isOver = false
  private var isSeparatorGuessed = false
  /// Whether spaces at the start of a field are ignored, so that `a, "b"` has the fields `a` and `b`.
  package var ignoresLeadingSpaces = false

  /// Creates a reader at the start of the input.
  ///
  /// - Parameters:
  ///   - separator: The field separator, or nil to detect it. Unless the first line declares one (`sep=;`), the
  ///     detected separator is whichever of comma, semicolon and tab occurs most often outside quotes in that line.
  ///   - more: Returns the next part in UTF-8, or nil at the end.
  package init(separator: UInt8?, _ more: @escaping () throws -> [UInt8]?) {
    self.separator = separator
    self.more = more
  }

  /// Creates a reader of a whole text.
  package init(_ text: String, separator: UInt8) {
    self.init(separator: separator) { nil }
    (bytes, isOver) = (Array(text.utf8), true)
  }

  /// Makes `next` detect the separator again, unless the caller or a `sep=` line has specified it.
  package mutating func forgetGuessedSeparator() { if isSeparatorGuessed { separator = nil } }
  /// Buffers at least 64 KiB, or the rest of the input, and returns a second reader of the complete buffered lines.
  ///
  /// This reader's position does not change.
  package mutating func preview() throws -> CSVReader {
    while bytes.count - at < 1 << 16, !isOver { try fill() }
    var copy = self
    copy.more = { nil }
    if !isOver { copy.bytes.removeLast(bytes[at...].reversed().prefix { !isLineEnd($0) }.count) }
    return copy
  }

  private mutating func fill() throws {
    bytes.removeFirst(at)
    at = 0
    guard let part = try more() else { return isOver = true }
    bytes += part
  }
  /// Detects the separator from the next line.
  ///
  /// Spreadsheets use semicolons in locales with a decimal comma, and some declare that in a first line `sep=;`.
  private mutating func findSeparator() {
    let head = Array(bytes[at...].prefix(6))
    if head.count >= 5, head.starts(with: Array("sep=".utf8)), head.count == 5 || isLineEnd(head[5]) {
      separator = head[4]
      isSeparatorGuessed = false
      at += 5
      return
    }
    var counts = [0, 0, 0]
    var isQuoted = false
    for byte in bytes[at...] {
      if byte == Self.quote { isQuoted.toggle() }
      if !isQuoted, isLineEnd(byte) { break }
      if !isQuoted, let i = Self.candidates.firstIndex(of: byte) { counts[i] += 1 }
    }
    let most = counts.max() ?? 0
    isSeparatorGuessed = true
    separator = most == 0 ? Self.candidates[0] : Self.candidates[counts.firstIndex(of: most) ?? 0]
  }
  private func isIgnored(_ byte: UInt8) -> Bool { ignoresLeadingSpaces && byte == 32 && separator != 32 }
  private func isLineEnd(_ byte: UInt8) -> Bool { byte == 10 || byte == 13 }

  /// Returns the next record, or nil at the end.
  ///
  /// - Throws: `Failure` with the line number, for an unclosed quote or invalid UTF-8.
  package mutating func next() throws -> Record? {
    if separator == nil {
      try skipEmptyLines()
      findSeparator()
    }
    try skipEmptyLines()
    if at == bytes.count { return nil }
    let end = try recordEnd()
    guard String(validating: bytes[at..<end], as: UTF8.self) != nil else {
      throw Failure("line \(line) \(TextFile.refusal)")
    }
    var record = Record(fields: [], line: line)
    while true {
      record.fields.append(field(end))
      guard at < end else { break }
      at += 1
    }
    if at < bytes.count { try skipLineEnd() }
    return record
  }
  private mutating func skipEmptyLines() throws {
    while at < bytes.count || !isOver {
      if at == bytes.count {
        try fill()
      } else if isLineEnd(bytes[at]) {
        try skipLineEnd()
      } else {
        return
      }
    }
  }
  private mutating func skipLineEnd() throws {
    if bytes[at] == 13 {
      if at + 1 == bytes.count, !isOver { try fill() }
      if at + 1 < bytes.count, bytes[at + 1] == 10 { at += 1 }
    }
    at += 1
    line += 1
  }
  /// Buffers the whole record that begins at `at`, and returns the index of its end in `bytes`.
  private mutating func recordEnd() throws -> Int {
    var (place, index) = (Place.start, at)
    while true {
      guard index < bytes.count else {
        if isOver { break }
        let length = index - at
        try fill()
        index = at + length
        continue
      }
      let byte = bytes[index]
      switch place {
      case .quoted: if byte == Self.quote { place = .closed }
      case .closed where byte == Self.quote: place = .quoted
      case .start where byte == Self.quote: place = .quoted
      case .start where isIgnored(byte): break
      default:
        if isLineEnd(byte) { return index }
        place = byte == separator ? .start : .plain
      }
      index += 1
    }
    guard place != .quoted else {
      throw Failure("the record that starts on line \(line) has an unterminated quoted field")
    }
    return index
  }
  /// Consumes and returns the field at `at`, including any text between its closing quote and the separator.
  private mutating func field(_ end: Int) -> String {
    while at < end, isIgnored(bytes[at]) { at += 1 }
    let start = at
    guard at < end, bytes[at] == Self.quote else {
      while at < end, bytes[at] != separator { at += 1 }
      return String(decoding: bytes[start..<at], as: UTF8.self)
    }
    var value: [UInt8] = []
    var isQuoted = true
    at += 1
    while at < end {
      let byte = bytes[at]
      if isQuoted, byte == Self.quote {
        if at + 1 < end, bytes[at + 1] == Self.quote {
          at += 1
          value.append(byte)
        } else {
          isQuoted = false
        }
      } else if !isQuoted, byte == separator {
        break
      } else {
        if byte == 10 { line += 1 }
        value.append(byte)
      }
      at += 1
    }
    return String(decoding: value, as: UTF8.self)
  }
}
