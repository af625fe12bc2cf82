import BorealisSQLShell
import BorealisSQLite
import Testing

@Suite struct UnknownOutcomeTests {
  private final class FailingExecutor: SQLExecutor {
    let error: SQLiteError
    let isInTransaction = false

    init(_ error: SQLiteError) { self.error = error }
    func run(_ sql: String, _ sink: (SQLResultPart) throws -> Void) throws -> SQLSummary { throw error }
    func importDatabase(_ path: String, replacing: Bool) throws -> SQLImportReport { throw error }
    func interrupt() {}
  }

  @Test func anErrorSaysOnceThatItsOutcomeIsUnknown() {
    let local = SQLiteError(code: 10, message: "the writer has stopped", isOutcomeUnknown: true)
    // A running cluster sends the whole description of its error.
    for error in [local, SQLiteError(code: 10, message: "\(local)", isOutcomeUnknown: true)] {
      let terminal = Terminal(FailingExecutor(error))
      terminal.run("INSERT INTO t VALUES (1);")
      #expect(terminal.errors.ranges(of: "whether it was committed is unknown").count == 1)
    }
  }
}
