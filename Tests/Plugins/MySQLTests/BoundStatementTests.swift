#if MySQL
  import Borealis
  import Foundation
  import Testing

  @testable import BorealisMySQL

  @Suite("Binding of parameters")
  struct BoundStatementTests {
    private func bound(_ sql: String, _ values: [SQLValue], hasEscapes: Bool = true) throws -> String {
      String(decoding: try BoundStatement(sql, values, hasEscapes: hasEscapes).bytes, as: UTF8.self)
    }
    private func literal(_ value: SQLValue) throws -> String {
      try bound("$1", [value]).trimmingCharacters(in: .whitespaces)
    }
    private func refusal(_ sql: String, _ values: [SQLValue]) -> SQLError.Code? {
      do throws(SQLError) { _ = try BoundStatement(sql, values) } catch { return error.code }
      return nil
    }
    /// Removes the white space, which binding may add.
    private func compact(_ text: String) -> String { text.filter { $0 != " " } }

    @Test func numbersCanBeRepeatedAndReordered() throws {
      #expect(try compact(bound("f($2,$1,$2)", [7, 8])) == "f(8,7,8)")
      let values = (1...12).map { SQLValue.integer(Int64(100 + $0)) }
      #expect(try compact(bound("$12,$1,$10", values)) == "112,101,110")
    }

    @Test func valuesBecomeLiterals() throws {
      #expect(try literal(.null) == "NULL")
      #expect(try literal(.integer(.min)) == "-9223372036854775808")
      #expect(try literal(.real(0.5)) == "0.5e0")
      #expect(try literal(.real(-1e300)) == "-1e+300")
      #expect(try literal(.text("'\\\0é")) == "_utf8mb4 0x275c00c3a9")
      #expect(try literal(.text("")) == "_utf8mb4 ''")
      #expect(try literal(.blob([0, 0x9A, 0xFF])) == "_binary 0x009aff")
      #expect(try literal(.blob([])) == "_binary ''")
    }

    @Test(arguments: [
      "'$2'", "'it''s $2'", #"'it\'s $2'"#, #"'\\'"#, #""$2""#, #""a""$2""#, #""a\""#, "`$2`", "`a``$2`", #"`a\`"#,
      "'`' `'` \"'\"", "# $2 '\n", "-- $2 '\n", "--\t$2\n", "/* $2 ' */", "/**/", "/*/ $2 */", "a$2", "$2a", "é$2",
    ])
    func quotesCommentsAndNamesHaveNoParameters(text: String) throws {
      let result = try bound("SELECT \(text) , $1", [7])
      #expect(result.hasPrefix("SELECT \(text) ,"))
      #expect(compact(result).hasSuffix(",7"))
    }

    @Test(arguments: ["'$2", "'$2\\", "`$2", "/* $2", "/*", "# $2", "--"])
    func unterminatedTextIsLeftToTheServer(text: String) throws {
      #expect(try bound("SELECT $1, \(text)", [7]).hasSuffix(", \(text)"))
    }

    @Test func aBackslashIsAnOrdinaryCharacterWithoutEscapes() throws {
      #expect(try compact(bound(#"'\', $1"#, [7], hasEscapes: false)) == #"'\',7"#)
      #expect(refusal(#"'\', $1"#, [7]) == .statement)
      #expect(BoundStatement.quoted(#"a'b\c"#) == #"'a''b\\c'"#)
      #expect(BoundStatement.quoted(#"a'b\c"#, hasEscapes: false) == #"'a''b\c'"#)
    }

    @Test func anExecutableCommentHasParameters() throws {
      #expect(try compact(bound("SELECT /*!80000 $1 */", [7])) == "SELECT/*!800007*/")
    }

    /// Two minus signs start a comment only if white space follows them.
    @Test func bindingDoesNotCreateAComment() throws {
      let result = try bound("UPDATE t SET n = n--$1 WHERE id = $2", [7, 8])
      #expect(!result.contains("-- "), "\(result)")
      #expect(compact(result).hasSuffix("WHEREid=8"))
    }

    @Test func theNumberOfValuesMustFit() throws {
      #expect(refusal("SELECT $1, $2", [1]) == .statement)
      #expect(refusal("SELECT $1", [1, 2]) == .statement)
      #expect(refusal("SELECT 1", [1]) == .statement)
      #expect(refusal("SELECT $0", [1]) == .statement)
      #expect(refusal("SELECT $99999999999999999999", [1]) == .statement)
      // Without values, `$1` is a valid name.
      #expect(try bound("SELECT $1", []) == "SELECT $1")
    }

    @Test(arguments: [Double.nan, .infinity, -.infinity])
    func aNumberThatIsNotFiniteIsRefused(number: Double) {
      #expect(refusal("SELECT $1", [.real(number)]) == .invalidArgument)
    }

    private func expectMayCommit(_ statements: [String], outside: Bool, inside: Bool) throws {
      for sql in statements {
        let statement = try BoundStatement(sql, [])
        #expect(statement.mayCommit(isInTransaction: false) == outside, "outside a transaction: \(sql)")
        #expect(statement.mayCommit(isInTransaction: true) == inside, "inside a transaction: \(sql)")
      }
    }
    @Test func statementsThatMayCommitAreRecognized() throws {
      try expectMayCommit(
        ["COMMIT", "CREATE TABLE t (a INT)", "SET autocommit = 1", "CALL p()", "SHOW TABLES; COMMIT", "/*! COMMIT */"],
        outside: true, inside: true)
      try expectMayCommit(
        [
          "INSERT INTO t VALUES (';COMMIT')", "select f()", " /* COMMIT */ Update t SET a = 1; -- end", "DELETE FROM t",
        ],
        outside: true, inside: false)
      try expectMayCommit(["BEGIN", "START TRANSACTION"], outside: false, inside: true)
      try expectMayCommit(["ROLLBACK", "SHOW TABLES;", "SAVEPOINT a", "USE main"], outside: false, inside: false)
    }
  }
#endif
