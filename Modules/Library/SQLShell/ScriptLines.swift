/// Splits a script that arrives in parts into lines, without searching an incomplete line again for each part.
///
/// If the first line ends with CR LF, every CR LF in the script is returned as LF. If the first line ends with a plain
/// LF, CR is an ordinary character. If the script has no LF at all, it is split after each CR.
package struct ScriptLines {
  private enum Ending { case unknown, feed, returnAndFeed, carriageReturn }
  private static let (feed, carriageReturn) = (UInt8(ascii: "\n"), UInt8(ascii: "\r"))
  private var text = ScriptText()
  private var ending = Ending.unknown
  private var bytes: [UInt8] = []
  /// The start of the next line, and the position up to which no line end has been found.
  private var (start, scanned) = (0, 0)
  private var isOver = false
  private let keepsReturns: Bool

  /// Creates a splitter with no input.
  ///
  /// - Parameter dialect: For PostgreSQL, CR LF is kept except in UTF-16, because psql keeps it inside a string.
  package init(for dialect: StatementReader.Dialect = .sqlite) { keepsReturns = dialect == .postgresql }

  /// Whether the input has begun with a byte-order mark, so that the lines are known to be UTF-8.
  package var hasMark: Bool { text.hasMark }
  /// Whether the input is in an unsupported encoding; its last line is then invalid UTF-8, and the rest is dropped.
  package var isRefused: Bool { text.isRefused }

  /// Adds the next bytes of the file.
  package mutating func add(_ part: [UInt8]) { append(text.add(part, isLast: false)) }
  /// Marks the end of the input, so that the remainder is a line.
  package mutating func end() {
    guard !isOver else { return }
    append(text.add([], isLast: true))
    isOver = true
    guard case .unknown = ending, find(Self.feed) == nil else { return }
    ending = .carriageReturn
    scanned = start
  }
  /// Discards the lines that have not been returned yet.
  package mutating func discard() { (bytes, start, scanned) = ([], 0, 0) }

  private mutating func append(_ part: [UInt8]) {
    // Lines that `next` has returned are removed only here, so that the buffer is not shifted after every line.
    if start > 0 {
      bytes.removeFirst(start)
      (start, scanned) = (0, scanned - start)
    }
    bytes += part
  }
  /// Returns the end of the next line, or nil if it has not arrived yet.
  private mutating func find(_ byte: UInt8) -> Int? {
    let found = bytes[scanned...].firstIndex(of: byte)
    scanned = found ?? bytes.count
    return found
  }

  /// Whether `next` has a line.
  package var hasNext: Bool {
    mutating get {
      find(ending == .carriageReturn ? Self.carriageReturn : Self.feed) != nil || isOver && start < bytes.count
    }
  }
  /// Returns the next line with its line end, or nil if more input is needed or the script has ended.
  ///
  /// The last line of the script may lack a line end.
  package mutating func next() -> ArraySlice<UInt8>? {
    guard let end = find(ending == .carriageReturn ? Self.carriageReturn : Self.feed) else {
      guard isOver, start < bytes.count else { return nil }
      defer { start = bytes.count }
      return bytes[start...]
    }
    let hasReturn = end > start && bytes[end - 1] == Self.carriageReturn
    if ending == .unknown { ending = hasReturn && (!keepsReturns || text.isUTF16) ? .returnAndFeed : .feed }
    defer { (start, scanned) = (end + 1, end + 1) }
    guard ending == .returnAndFeed, hasReturn else { return bytes[start...end] }
    bytes[end - 1] = Self.feed
    return bytes[start..<end]
  }
}
