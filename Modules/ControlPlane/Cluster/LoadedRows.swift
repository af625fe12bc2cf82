import BorealisComputeEngine
import BorealisSystem

/// A row source for a statement that has already ended.
final class LoadedRows: SQLRowSource {
  private let rows: Guarded<[SQLRow]>
  init(_ rows: [SQLRow]) { self.rows = Guarded(rows) }
  func next() async throws(SQLError) -> [SQLRow] { rows.withLock { exchange(&$0, with: []) } }
}
