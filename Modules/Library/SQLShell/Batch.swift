/// Statements of a script that are run together, since each by itself would wait for an answer: a dump has one for each
/// row.
struct Batch {
  /// As many as are worth one answer, and keep what an interruption loses small.
  private static let (countMax, bytesMax) = (1000, 1 << 20)

  var statements: [StatementReader.Statement] = [] {
    didSet { bytes = statements.isEmpty ? 0 : bytes + (statements.last?.text.utf8.count ?? 0) }
  }
  private var bytes = 0
  var isFull: Bool { statements.count >= Self.countMax || bytes >= Self.bytesMax }
}
