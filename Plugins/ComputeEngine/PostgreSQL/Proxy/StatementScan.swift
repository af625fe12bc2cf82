/// A keyword-based estimate of a statement's effects on session state.
///
/// The scan does not parse SQL, so it also finds words in strings and comments. A false positive costs only efficiency:
/// the proxy needlessly asks the server for the session's state (`SessionProbe`), or pins the client. The scan need not
/// report that statements such as `SET` and `LISTEN` change the session, because the proxy sees that from the command
/// tags in the server's replies.
struct StatementScan: Sendable {
  struct Traits: OptionSet, Sendable {
    let rawValue: UInt8
    /// The statement may create or remove session state.
    static let changesState = Traits(rawValue: 1)
    /// The statement calls `set_config`, so the name of a setting may arrive as a parameter of a Bind message.
    static let setsConfiguration = Traits(rawValue: 2)
    /// The statement creates session state that no system view shows, so the client must stay pinned to its connection.
    static let hidesState = Traits(rawValue: 4)
    static let advancesSequence = Traits(rawValue: 8)
    static let readsSequence = Traits(rawValue: 16)
  }
  /// The limit for each list of names; a list stops growing at `namesMax + 1`, so callers can detect the overflow.
  static let namesMax = 1000

  private(set) var traits: Traits = []
  /// The possible names of custom settings, such as `app.user`.
  ///
  /// `pg_settings` does not list custom settings, so the proxy must know their names to ask for their values.
  private(set) var settingNames: [[UInt8]] = []
  /// The prepared statements that `PREPARE` or `EXECUTE` name.
  private(set) var namedStatements: [[UInt8]] = []
  /// The prepared statements that `DEALLOCATE` names.
  private(set) var deallocated: [[UInt8]] = []

  private enum Keyword { case set, into, names, deallocate }

  /// Creates the scan of a statement that does nothing to its session.
  init() {}
  /// Scans SQL; with `takesQuotedNames`, any string that looks like the name of a custom setting is collected.
  init(_ text: UnsafeRawBufferPointer, takesQuotedNames: Bool) {
    var previous: Keyword?
    Self.forEachWord(in: text) { range in
      let word = Word(bytes: UnsafeRawBufferPointer(rebasing: text[range]))
      let before = range.lowerBound > 0 ? text[range.lowerBound - 1] : 0
      if word.bytes.contains(UInt8(ascii: ".")) {
        let mayBeArgument = takesQuotedNames || traits.contains(.setsConfiguration) || !namedStatements.isEmpty
        let isQuoted = before == UInt8(ascii: "'") && mayBeArgument
        if previous == .set || isQuoted, let name = word.settingName { Self.add(name, to: &settingNames) }
        if word.begins(with: "pg_temp") || word.begins(with: "\"pg_temp") { traits.insert(.changesState) }
      }
      let isCall = text[range.upperBound...].first { $0 > 32 } == UInt8(ascii: "(")
      if isCall { note(call: word.lastComponent) }
      previous = note(word, after: previous)
    }
  }
  /// Adds the effects of the prepared statements that `EXECUTE` runs, directly or indirectly.
  func including(_ scanOfStatement: ([UInt8]) -> StatementScan?) -> StatementScan {
    var (all, next) = (self, 0)
    while next < all.namedStatements.count {
      defer { next += 1 }
      guard let inner = scanOfStatement(all.namedStatements[next]) else { continue }
      all.traits.formUnion(inner.traits)
      for name in inner.settingNames { Self.add(name, to: &all.settingNames) }
      for name in inner.deallocated { Self.add(name, to: &all.deallocated) }
      for name in inner.namedStatements where !all.namedStatements.contains(name) {
        Self.add(name, to: &all.namedStatements)
      }
    }
    return all
  }
  /// Returns the words of a Bind message that look like the names of custom settings.
  static func settingNames(inParameters bytes: UnsafeRawBufferPointer) -> [[UInt8]] {
    var names: [[UInt8]] = []
    var at = 0
    // Each value follows its 32-bit length, whose first three bytes are zero for anything as short as a name.
    while at + 4 < bytes.count {
      let length = Int(bytes[at + 3])
      if bytes[at] | bytes[at + 1] | bytes[at + 2] == 0, length > 2, at + 4 + length <= bytes.count {
        let word = Word(bytes: UnsafeRawBufferPointer(rebasing: bytes[(at + 4)..<(at + 4 + length)]))
        if word.bytes.allSatisfy(isWordByte), let name = word.settingName { add(name, to: &names) }
      }
      at += 1
    }
    return names
  }

  private mutating func note(call name: Word) {
    if name.equals("set_config") {
      traits.formUnion([.changesState, .setsConfiguration])
    } else if name.begins(with: "pg_advisory_") || name.begins(with: "pg_try_advisory_") {
      if !name.begins(with: "pg_advisory_xact"), !name.begins(with: "pg_try_advisory_xact") {
        traits.insert(.changesState)
      }
    } else if name.equals("currval") || name.equals("lastval") {
      traits.insert(.readsSequence)
    } else if name.equals("nextval") || name.equals("setval") {
      traits.insert(.advancesSequence)
    } else if name.equals("setseed") || name.begins(with: "dblink_connect") {
      traits.insert(.hidesState)
    } else if name.equals("set_limit") {
      traits.insert(.changesState)
    }
  }
  /// Returns the keyword that decides what the next word means.
  private mutating func note(_ word: Word, after previous: Keyword?) -> Keyword? {
    if let previous {
      switch previous {
      case .set: if word.equals("session") { return .set }
      case .into:
        if word.equals("local") || word.equals("global") { return .into }
        if word.equals("temp") || word.equals("temporary") { traits.insert(.changesState) }
      case .names: Self.add(word.identifier, to: &namedStatements)
      case .deallocate:
        if word.equals("prepare") { return .deallocate }
        if !word.equals("all") { Self.add(word.identifier, to: &deallocated) }
      }
    }
    if word.equals("set") { return .set }
    if word.equals("into") { return .into }
    if word.equals("prepare") || word.equals("execute") { return .names }
    if word.equals("deallocate") { return .deallocate }
    if word.equals("insert") || word.equals("copy") { traits.insert(.advancesSequence) }
    // `CREATE TEMP TABLE AS` and `UPDATE pg_settings` change the session, but have the tags SELECT and UPDATE.
    if word.equals("create") || word.lastComponent.equals("pg_settings") { traits.insert(.changesState) }
    return nil
  }
  private static func add(_ name: [UInt8], to names: inout [[UInt8]]) {
    if names.count <= namesMax, name.count < 256 { names.append(name) }
  }

  private static func isWordByte(_ byte: UInt8) -> Bool {
    (byte | 32) &- 97 < 26 || byte &- 48 < 10 || byte >= 128 || byte == UInt8(ascii: "_") || byte == UInt8(ascii: ".")
      || byte == UInt8(ascii: "\"")
  }
  private static func forEachWord(in text: UnsafeRawBufferPointer, _ body: (Range<Int>) -> Void) {
    var at = 0
    while at < text.count {
      let start = at
      while at < text.count, isWordByte(text[at]) { at += 1 }
      if at > start { body(start..<at) } else { at += 1 }
    }
  }

  /// An identifier with its quotes and its schema.
  private struct Word {
    let bytes: UnsafeRawBufferPointer

    var lastComponent: Word {
      var name = bytes[(bytes.lastIndex(of: UInt8(ascii: ".")).map { $0 + 1 } ?? 0)...]
      if name.first == UInt8(ascii: "\"") { name = name.dropFirst().dropLast() }
      return Word(bytes: UnsafeRawBufferPointer(rebasing: name))
    }
    var identifier: [UInt8] { bytes.first == UInt8(ascii: "\"") ? unquoted : unquoted.map(Self.lowercased) }
    var settingName: [UInt8]? {
      let name = unquoted.map(Self.lowercased)
      let parts = name.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
      return parts.count > 1 && parts.allSatisfy { $0.first.map { $0 > UInt8(ascii: "9") } == true } ? name : nil
    }
    func equals(_ keyword: StaticString) -> Bool { bytes.count == keyword.utf8CodeUnitCount && begins(with: keyword) }
    func begins(with prefix: StaticString) -> Bool {
      let count = prefix.utf8CodeUnitCount
      return bytes.count >= count && (0..<count).allSatisfy { Self.lowercased(bytes[$0]) == prefix.utf8Start[$0] }
    }
    private var unquoted: [UInt8] { bytes.filter { $0 != UInt8(ascii: "\"") } }
    private static func lowercased(_ byte: UInt8) -> UInt8 { byte &- 65 < 26 ? byte | 32 : byte }
  }
}
