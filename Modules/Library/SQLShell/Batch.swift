/// Statements of a script that are sent together.
///
/// A dump has one statement for each row, so a round trip for each statement would dominate the time to load it.
struct Batch {
  /// The number of statements, and their total size in bytes, at which a batch is full.
  ///
  /// Batches of this size already save most round trips. Larger ones would leave more statements with an unknown
  /// outcome after an interruption.
  private static let (countMax, bytesMax) = (1000, 1 << 20)

  var statements: [StatementReader.Statement] = [] {
    didSet { bytes = statements.isEmpty ? 0 : bytes + (statements.last?.text.utf8.count ?? 0) }
  }
  private var bytes = 0
  var isFull: Bool { statements.count >= Self.countMax || bytes >= Self.bytesMax }
}
