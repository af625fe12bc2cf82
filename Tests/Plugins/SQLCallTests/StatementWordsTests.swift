import Borealis
import Testing

@Suite struct StatementWordsTests {
  private func firstWords(_ sql: String, _ dialect: StatementWords.Dialect) -> [String] {
    StatementWords(sql, dialect).statements.map { $0[0] }
  }

  @Test func quotesAndCommentsHideSemicolons() {
    #expect(
      firstWords(#"A 'x'';y\'; B E'\';' "; x"; C $t$ $$; $t$ /* /* */ ; x */ $1; -- ; x"#, .postgresql) == [
        "a", "b", "c",
      ])
    #expect(firstWords("A '\\';x' `;x` # ;x\n; /*!80000 B */; C 1--1; D", .mysql) == ["a", "b", "c", "d"])
    #expect(firstWords("A [;x]; CREATE TEMP TRIGGER t BEGIN x; y; END; END", .sqlite) == ["a", "create", "end"])
  }
  @Test(arguments: StatementWords.Dialect.allCases)
  func unterminatedTextEnds(dialect: StatementWords.Dialect) {
    for rest in ["'", "'\\", "E'\\", "\"", "$", "$a$", "/*", "/*/", "/*!", "--", "-", "["] {
      #expect(firstWords("a " + rest, dialect) == ["a"])
    }
  }
  @Test func queriesAreRecognized() {
    for sql in ["select ';'", "(SELECT 1)", "WITH a AS (SELECT 'delete') TABLE a", "SHOW x; SELECT 1 FOR UPDATE"] {
      #expect(StatementWords.onlyReads(sql, .postgresql), "\(sql)")
    }
    for sql in ["CALL p()", "SELECT 1; DELETE FROM t", "EXPLAIN ANALYZE UPDATE t SET a = 1", "EXECUTE s"] {
      #expect(!StatementWords.onlyReads(sql, .postgresql), "\(sql)")
    }
  }
}
