import BorealisComputeEngine

/// The first tokens of a statement, and the notable words of all of it.
struct StatementOutline {
  typealias Token = SQLScanner.Token

  /// The number of tokens that are kept, because a statement can be hundreds of megabytes long.
  private static let tokensMax: Int = 256
  private static let keywords: Set<String> = ["insert", "update", "delete", "into", "from", "returning"]
  static let lockFunctions: Set<String> = [
    "pg_advisory_lock(", "pg_advisory_lock_shared(", "pg_try_advisory_lock(", "pg_try_advisory_lock_shared(",
    "get_lock(",
  ]
  static let unlockFunctions: Set<String> = [
    "pg_advisory_unlock(", "pg_advisory_unlock_shared(", "pg_advisory_unlock_all(", "release_lock(",
    "release_all_locks(",
  ]
  private static let pairs: Set<String> = lockFunctions.union(unlockFunctions).union([
    "currval(", "nextval(", "setval(", "set_config(", ":=", "into@", "intotemp", "intotemporary", "intopg_temp",
  ])
  /// The functions without arguments that report on earlier statements.
  private static let reporters: Set<String> = [
    "last_insert_rowid", "changes", "lastval", "last_insert_id", "row_count", "found_rows",
  ]
  private static let variables: Set<String> = ["last_insert_id", "identity", "warning_count", "error_count"]

  private(set) var tokens: [Token] = []
  /// The `keywords` and `pairs` of tokens that occur anywhere, and some special marks.
  ///
  /// - `name()` stands for a call of one of `reporters`, and `@@name` for one of `variables`.
  /// - `last_insert_id(value)` stands for the form of that function which sets the value.
  private(set) var marks: Set<String> = []
  /// The codes of the last two tokens.
  private var previous: (String, String) = ("", "")

  mutating func add(_ token: Token) {
    if tokens.count < Self.tokensMax { tokens.append(token) }
    let (code, (earlier, last)) = (token.code, previous)
    previous = (last, code)
    if token.kind == .word, Self.keywords.contains(code) { marks.insert(code) }
    if code == "(" || last == ":" || last == "into", Self.pairs.contains(last + code) { marks.insert(last + code) }
    if last == "@", earlier == "@", Self.variables.contains(code) { marks.insert("@@" + code) }
    guard last == "(", Self.reporters.contains(earlier) else { return }
    // In a RETURNING clause, SQLite's function reports the statement's own row.
    if earlier == "last_insert_rowid", marks.contains("returning") { return }
    marks.insert(earlier + (code == ")" ? "()" : "(value)"))
  }

  /// Returns the code of a token, or an empty string after the last one.
  subscript(index: Int) -> String { index < tokens.count ? tokens[index].code : "" }
  /// Whether `tokens` has all tokens of the statement.
  var isComplete: Bool { tokens.count < Self.tokensMax }
  func hasAny(_ wanted: Set<String>) -> Bool { !marks.isDisjoint(with: wanted) }
  func has(_ word: String, before next: String) -> Bool {
    tokens.indices.contains { self[$0] == word && self[$0 + 1] == next }
  }

  /// Splits tokens at the commas outside of parentheses, up to a closing parenthesis that has no opening one.
  static func items(of tokens: ArraySlice<Token>) -> [[Token]] {
    var (items, depth): ([[Token]], Int) = ([[]], 0)
    for token in tokens {
      depth += token.code == "(" ? 1 : token.code == ")" ? -1 : 0
      if depth < 0 { break }
      if depth == 0, token.code == "," { items.append([]) } else { items[items.count - 1].append(token) }
    }
    return items
  }
}
