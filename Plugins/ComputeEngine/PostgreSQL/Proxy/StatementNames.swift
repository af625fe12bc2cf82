/// The prepared statements that a SQL text refers to, which the proxy must first prepare on the server connection.
///
/// The separation of clients does not depend on this search, because the server hides the statements of other clients
/// from SQL. If a name is missed, the client can get the error that its own statement does not exist.
struct StatementNames: Equatable {
  /// The number of bytes of a name that the server compares.
  static let lengthMax = 63
  private static let countMax = 1000

  /// The names after `EXECUTE`.
  private(set) var executed: [[UInt8]] = []
  /// The names after `PREPARE` and `DEALLOCATE`, for which only the existence of a statement matters.
  private(set) var tested: [[UInt8]] = []
  /// Whether the text names the view `pg_prepared_statements`.
  private(set) var listsAll = false

  var isEmpty: Bool { executed.isEmpty && tested.isEmpty && !listsAll }

  init() {}
  init(_ text: UnsafeRawBufferPointer) {
    var at = 0
    while at < text.count, executed.count + tested.count < Self.countMax {
      let start = at
      while at < text.count, Self.isWordByte(text[at]) { at += 1 }
      let word = text[start..<at]
      if Self.equals(word, "execute") {
        executed.append(Self.firstName(in: text[at...]))
      } else if Self.equals(word, "prepare") || Self.equals(word, "deallocate") {
        tested.append(Self.firstName(in: text[at...]))
      } else if Self.equals(word, "pg_prepared_statements") {
        listsAll = true
      }
      at += 1
    }
  }

  private static func firstName(in text: Slice<UnsafeRawBufferPointer>) -> [UInt8] {
    var rest = text.prefix(1024).drop { $0 <= 32 }
    while rest.starts(with: "/*".utf8) || rest.starts(with: "--".utf8) {
      let end = (rest.first == UInt8(ascii: "/") ? "*/" : "\n").utf8
      while !rest.isEmpty, !rest.starts(with: end) { rest = rest.dropFirst() }
      rest = rest.dropFirst(end.count).drop { $0 <= 32 }
    }
    let quote = UInt8(ascii: "\"")
    guard rest.first == quote else { return rest.prefix(lengthMax).prefix(while: isWordByte).map(lowercased) }
    return Array(rest.dropFirst().prefix(lengthMax).prefix { $0 != quote })
  }
  private static func equals(_ word: Slice<UnsafeRawBufferPointer>, _ keyword: StaticString) -> Bool {
    word.count == keyword.utf8CodeUnitCount && word.enumerated().allSatisfy { lowercased($1) == keyword.utf8Start[$0] }
  }
  private static func isWordByte(_ byte: UInt8) -> Bool {
    (byte | 32) &- 97 < 26 || byte &- 48 < 10 || byte >= 128 || byte == UInt8(ascii: "_")
  }
  private static func lowercased(_ byte: UInt8) -> UInt8 { byte &- 65 < 26 ? byte | 32 : byte }
}
