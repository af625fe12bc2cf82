/// Cuts a script that comes in parts into lines, and never looks at a byte twice.
///
/// The first line says how lines end. Where that is CR LF, as Windows' editors write it, all lines get a line feed
/// instead, as those of the same script saved elsewhere have; else a carriage return is a character like others. Where
/// no line feed comes at all, as from old Macs, lines end with CR and keep it.
public struct ScriptLines {
  private enum Ending { case unknown, feed, returnAndFeed, carriageReturn }
  private static let (feed, carriageReturn) = (UInt8(ascii: "\n"), UInt8(ascii: "\r"))
  private var text = ScriptText()
  private var ending = Ending.unknown
  private var bytes: [UInt8] = []
  /// Where the next line begins, and up to where none ends.
  private var (start, scanned) = (0, 0)
  private var isOver = false

  /// Makes one that has read nothing.
  public init() {}

  /// Takes in the next bytes of the file.
  public mutating func add(_ part: [UInt8]) { append(text.add(part, isLast: false)) }
  /// Nothing comes any more: what is left is a line.
  public mutating func end() {
    guard !isOver else { return }
    append(text.add([], isLast: true))
    isOver = true
    guard case .unknown = ending, find(Self.feed) == nil else { return }
    ending = .carriageReturn
    scanned = start
  }
  /// Forgets what was not given yet.
  public mutating func discard() { (bytes, start, scanned) = ([], 0, 0) }

  private mutating func append(_ part: [UInt8]) {
    // What was given is taken away once for many lines.
    if start > 0 {
      bytes.removeFirst(start)
      (start, scanned) = (0, scanned - start)
    }
    bytes += part
  }
  /// Where the line ends that comes next; nil: not in what is here.
  private mutating func find(_ byte: UInt8) -> Int? {
    let found = bytes[scanned...].firstIndex(of: byte)
    scanned = found ?? bytes.count
    return found
  }

  /// Whether `next` has a line.
  public var hasNext: Bool {
    mutating get {
      find(ending == .carriageReturn ? Self.carriageReturn : Self.feed) != nil || isOver && start < bytes.count
    }
  }
  /// The next line, with what ends it; nil where more must come first.
  ///
  /// The last one may have no end.
  public mutating func next() -> ArraySlice<UInt8>? {
    guard let end = find(ending == .carriageReturn ? Self.carriageReturn : Self.feed) else {
      guard isOver, start < bytes.count else { return nil }
      defer { start = bytes.count }
      return bytes[start...]
    }
    let hasReturn = end > start && bytes[end - 1] == Self.carriageReturn
    if ending == .unknown { ending = hasReturn ? .returnAndFeed : .feed }
    defer { (start, scanned) = (end + 1, end + 1) }
    guard ending == .returnAndFeed, hasReturn else { return bytes[start...end] }
    bytes[end - 1] = Self.feed
    return bytes[start..<end]
  }
}
