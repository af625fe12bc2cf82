import BorealisSQLShell
import Foundation
import Testing

@Suite struct FailedImportTests {
  @Test func aFailedImportInATransactionLeavesNoRows() throws {
    try withLocalPath { path in
      // The long row fills the first statement, and the duplicate makes the second one fail.
      try Data("2,\(String(repeating: "x", count: 70_000))\n1,duplicate\n".utf8).write(to: URL(filePath: path))
      let terminal = try Terminal()
      terminal.run(
        """
        CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT);
        BEGIN;
        INSERT INTO t VALUES (1, 'kept');
        """)
      try #require(terminal.executor.isInTransaction)
      terminal.run(".import \(path) t")
      #expect(terminal.errors.contains("UNIQUE"))
      #expect(terminal.executor.isInTransaction)
      #expect(terminal.run("SELECT 'sum=' || sum(id) FROM t;").contains("sum=1"))
    }
  }
}
