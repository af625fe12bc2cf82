import BorealisComputeEngine

/// What the text of one statement shows about its use of the session.
struct SessionStatement: Sendable {
  /// The effect on the session, in ascending order of the care that it needs.
  enum Effect: Comparable, Sendable {
    /// The statement reads or stores data, and so can depend on the state that earlier statements have set.
    case ordinary
    /// The statement neither sets nor needs session state, like COMMIT or `PRAGMA user_version = 1`.
    case neutral
    /// The statement changes a setting that affects only speed or diagnostics.
    case tuning
    /// The statement changes one of the settings that an endpoint keeps for its later calls.
    case lone
    /// The statement discards session state, of which a pooled session has none except that of its setup.
    case discarding
    /// The statement only changes session state that affects results, rights or stored data.
    case state
  }
  /// What a session remembers of its earlier statements.
  struct Memory: OptionSet, Sendable {
    let rawValue: UInt8

    /// The last generated key.
    static let key = Memory(rawValue: 1)
    /// The last statement's number of rows, and its warnings.
    static let count = Memory(rawValue: 2)
  }

  var effect: Effect = .ordinary
  /// The name of the setting, if the statement changes one.
  var name: String = ""
  /// A query whose result shows whether the statement has changed anything; such a statement is safe to repeat.
  var probe: String?
  /// The text, unless the effect is `ordinary` or `neutral`.
  var text: String = ""
  /// Whether an ordinary statement may also leave state in the session.
  var mayLeaveState: Bool = false
  var reads: Memory = []
  var sets: Memory = []

  init(_ effect: Effect = .ordinary, name: String = "", probe: String? = nil) {
    (self.effect, self.name, self.probe) = (effect, name, probe)
  }
  init(_ outline: StatementOutline, _ dialect: SQLDialect) {
    let isBoundary: Bool = ["begin", "start", "commit", "end", "rollback", "abort", "savepoint", "release"]
      .contains(outline[0])
    switch dialect {
    case _ where isBoundary: self.init(.neutral)
    case .sqlite: self = .sqlite(outline)
    case .postgresql: self = .postgresql(outline)
    case .mysql: self = .mysql(outline)
    }
    // A definition does not call the functions that it names.
    if ["create", "alter", "prepare", "explain"].contains(outline[0]), !Self.fillsNewTable(outline) { reads = [] }
  }
  /// Returns whether a statement creates a table from the result of a query.
  private static func fillsNewTable(_ outline: StatementOutline) -> Bool {
    let modifiers: Set<String> = ["create", "or", "replace", "global", "local", "temp", "temporary", "unlogged"]
    return outline.tokens.first { !modifiers.contains($0.code) }?.code == "table"
      && outline.tokens.contains { $0.code == "select" }
  }

  /// Combines the assignments of one statement.
  static func combining(_ parts: [SessionStatement]) -> SessionStatement {
    SessionStatement(parts.map(\.effect).max() ?? .neutral, name: parts.map(\.name).joined(separator: ", "))
  }
  /// Returns whether a statement creates a temporary object, by a keyword or in the schema `schema`.
  static func createsTemporaryObject(_ outline: StatementOutline, schema: String?) -> Bool {
    guard outline[0] == "create" else { return false }
    let modifiers: Set<String> = ["create", "or", "replace", "global", "local"]
    let kind: String = outline.tokens.first { !modifiers.contains($0.code) }?.code ?? ""
    // The first name follows at most six keywords, and comes before any parenthesis or AS.
    let start = outline.tokens.prefix(8).prefix { $0.code != "(" && $0.code != "as" }
    return kind == "temp" || kind == "temporary"
      || start.indices.contains { start[$0].text == schema && outline[$0 + 1] == "." }
  }
}
