import BorealisMetrics
import Testing

@Suite struct StatementDigestTests {
  @Test(arguments: [
    ("SELECT  a1,\n t2.b FROM t2 WHERE c = 'it''s' AND d > -1.5e-3 ", "SELECT a1, t2.b FROM t2 WHERE c = ? AND d > ?"),
    ("SELECT a - 1 FROM t WHERE b IN (1, 2,3, 'x', $4) -- note", "SELECT a - ? FROM t WHERE b IN (?)"),
    ("SELECT X'00ff', 0xFF /* note */ FROM t", "SELECT ? FROM t"), ("UPDATE t SET a = 'cut off", "UPDATE t SET a = ?"),
  ])
  func literalsAreRemovedInEverySyntax(statement: String, digest: String) {
    for syntax in [StatementDigest.Syntax.sqlite, .postgreSQL, .mySQL] {
      #expect(StatementDigest.text(of: statement, syntax) == digest)
    }
  }

  @Test(arguments: [
    (StatementDigest.Syntax.postgreSQL, #"DO $a$ x $$ y $a$; SELECT "it's", a$b$"#, #"DO ?; SELECT "it's", a$b$"#),
    (.postgreSQL, "SELECT /* a /* b */ c */ 1 # 2", "SELECT ? # ?"),
    (.postgreSQL, #"SET a = E'\\', b"#, "SET a = ?, b"),
    (.postgreSQL, #"SELECT 'a\' OR 'b'"#, "SELECT ? …"), (.mySQL, #"SELECT "a", `b'` # c"#, "SELECT ?, `b'`"),
    (.mySQL, "SELECT a--'b\nc'", "SELECT a--?"),
    (.sqlite, #"SELECT 'a\', [b'] FROM "t" WHERE c = "d""#, #"SELECT ?, [b'] FROM "t" WHERE c = ?"#),
  ])
  func eachSyntaxHasItsOwnRules(syntax: StatementDigest.Syntax, statement: String, digest: String) {
    #expect(StatementDigest.text(of: statement, syntax) == digest)
  }

  /// Builds statements from complete tokens, and cuts them anywhere as a server does.
  @Test(arguments: [
    (StatementDigest.Syntax.postgreSQL, ["$$'Z$$", "$q$$$Z$q$", #"E'\'Z'"#, #"'Z\'"#, "/*/*'*/Z*/", "\"'\"", "U&'Z'"]),
    (.mySQL, [#"'\'Z'"#, #""Z'\"Z""#, #"'Z\\'"#, "#'Z\n", "`'`", "_utf8'Z'", "/*!Z*/"]),
    (.sqlite, [#"'Z\'"#, "[']", "`'`", "\"Z\"", "/*/*Z*/"]),
  ])
  func noLiteralSurvivesACut(syntax: StatementDigest.Syntax, own: [String]) {
    let tokens = own + ["'Z'", "'''Z'", "'--Z'", "'/*Z'", "-- 'Z\n", "/* 'Z */", "7", "7.7", "a", ",", "(", "=", "é"]
    var state: UInt64 = 1
    func next(_ limit: Int) -> Int {
      state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
      return Int(state >> 33) % limit
    }
    for _ in 0..<2000 {
      let whole = (0..<8).map { _ in tokens[next(tokens.count)] }.joined(separator: " ").utf8
      let statement = String(decoding: whole.prefix(next(2 * whole.count)), as: UTF8.self)
      let digest = StatementDigest.text(of: statement, syntax)
      #expect(!digest.contains("Z") && !digest.contains("7"), "\(statement) became \(digest)")
    }
  }
}
