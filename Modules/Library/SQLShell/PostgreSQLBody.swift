/// Tracks the semicolons that do not end a PostgreSQL statement: in parentheses, and in `BEGIN ATOMIC … END`.
struct PostgreSQLBody {
  private var parentheses = 0
  /// The nesting depth of `BEGIN` and `CASE`, which both end with `END`.
  private var blocks = 0
  /// The first words of the statement, which determine whether it can have a body.
  private var head: [String] = []
  private var makesRoutine = false

  /// Whether a semicolon at this point does not end the statement.
  var isInside: Bool { parentheses > 0 || blocks > 0 }

  mutating func note(_ byte: UInt8) {
    if byte == 40 { parentheses += 1 }
    if byte == 41 { parentheses = max(0, parentheses - 1) }
  }
  /// - Parameter word: The word in lowercase.
  mutating func note(_ word: String) {
    if head.count < 4 {
      head.append(word)
      let kind = head.starts(with: ["create", "or", "replace"]) ? head.dropFirst(3) : head.dropFirst()
      makesRoutine = head[0] == "create" && ["function", "procedure"].contains(kind.first)
    }
    guard makesRoutine, parentheses == 0 else { return }
    if word == "begin" || word == "case" && blocks > 0 { blocks += 1 }
    if word == "end" { blocks = max(0, blocks - 1) }
  }
}
