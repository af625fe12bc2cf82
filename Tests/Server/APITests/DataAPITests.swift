#if API
  import Borealis
  import BorealisAWSProtocol
  import BorealisDatabaseServer
  import Testing

  @testable import BorealisAPI

  /// A linear congruential generator, so that a failure can be repeated.
  private struct Seeded: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
      state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
      return state
    }
    mutating func pieces<Piece>(of all: [Piece]) -> [Piece] {
      (0..<Int.random(in: 0...12, using: &self)).compactMap { _ in all.randomElement(using: &self) }
    }
  }

  @Suite struct NamedStatementTests {
    private func lexed(_ sql: String, _ dialect: SQLDialect, escapes: Bool? = nil) throws -> NamedStatement {
      try NamedStatement(
        sql, known: ["a", "b", "1"], dialect: dialect, hasBackslashEscapes: escapes ?? (dialect == .mySQL))
    }

    @Test(arguments: [
      (":b, :a::int, :b, :1", "$1, $2::int, $1, $3"), (#"'\' :a"#, #"'\' $1"#), ("limit:a", "limit $1"),
      ("x[1:a], x[:a], x[:n], x[f(1):1]", "x[1:a], x[$1], x[:n], x[f(1):1]"), ("a$b$ :a $b$", "a$b$ $1 $b$"),
      ("1 # :a", "1 # $1"), ("f(x := :a)", "f(x := $1)"), (#"date'\' :a"#, #"date'\' $1"#), ("--\r:a", "--\r$1"),
    ])
    func replacesPlaceholdersOfPostgreSQL(sql: String, expected: String) throws {
      #expect(try lexed(sql, .postgreSQL).text == expected)
    }

    @Test func repeatsValuesOnlyForMySQL() throws {
      #expect(try lexed(":b, :a, :b", .postgreSQL).names == ["b", "a"])
      #expect(try lexed(":b, :a, :b", .mySQL).names == ["b", "a", "b"])
      #expect(try lexed("l:LOOP 1--:a, @x:=:b /* /* */ :a", .mySQL).text == "l:LOOP 1--?, @x:=? /* /* */ ?")
      #expect(try lexed(#"'\' :a"#, .mySQL, escapes: false).names == ["a"])
    }

    @Test func refusesAPlaceholderWithoutAValue() {
      #expect(throws: AWSError.badRequest("Cannot find parameter: ab")) { try lexed("select :ab", .postgreSQL) }
    }

    @Test(arguments: [SQLDialect.postgreSQL, .mySQL])
    func leavesQuotesAndCommentsAlone(dialect: SQLDialect) throws {
      let own =
        dialect == .mySQL
        ? [#"'\' :a'"#, #""\" :a""#, "`:a``\\`", "# :a '\n"]
        : [#"E'''\' :a'"#, "$$ :a ' $$", "$q$ $$ :a $q$", "/* /* */ :a */", "x::a"]
      var random = Seeded(state: 1)
      for _ in 0..<2000 {
        let pieces = random.pieces(of: own + [":a", "':a'':a'", "\":a\"", "-- :a '\n", "/* :a ' */", "é", "*"])
        let expected = pieces.map { $0 != ":a" ? $0 : dialect == .mySQL ? "?" : "$1" }
        #expect(try lexed(pieces.joined(separator: " "), dialect).text == expected.joined(separator: " "))
        // Text without a known placeholder is refused or unchanged, however malformed it is.
        let noise = random.pieces(of: Array("'\"`\\$:/*-#[]Eé \n")).map(String.init).joined()
        #expect(((try? lexed(noise, dialect).text) ?? noise) == noise)
      }
    }
  }

  @Suite struct ResultFormatTests {
    private func output(_ text: String, _ type: String, element: String? = nil, _ input: AWSValue = [:]) throws
      -> AWSValue
    {
      var (result, column) = (UserResult(limit: 1000), UserResult.Column(label: "c", type: type))
      column.elementType = element
      result.columns = [column]
      result.append(bytes: text.utf8.count) { [Array(text.utf8)] }
      let output = try ResultFormat(input).output(of: result)
      return output["records"].list?.first?.list?.first ?? output["formattedRecords"]
    }

    @Test func mapsValuesByType() throws {
      #expect(try output("f", "bool") == ["booleanValue": false])
      #expect(try output("0101", "bit") == ["stringValue": "0101"])
      #expect(try output("101", "bit") == ["stringValue": "101"])
      #expect(try output("7", "oid") == ["stringValue": "7"])
      #expect(try output("18446744073709551615", "BIGINT UNSIGNED") == ["stringValue": "18446744073709551615"])
      #expect(try output("2024-03-01 01:00:00.25+05:30", "timestamptz") == ["stringValue": "2024-02-29 19:30:00.25"])
      #expect(try output("-infinity", "timestamptz") == ["stringValue": "-infinity"])
      #expect(try output("a\"\n", "text", ["formatRecordsAs": "JSON"]) == #"[{"c":"a\"\n"}]"#)
    }

    @Test func mapsArrays() throws {
      let numbers: AWSValue = ["resultSetOptions": ["decimalReturnType": "DOUBLE_OR_LONG"]]
      #expect(try output("{}", "_bool", element: "bool") == ["arrayValue": ["booleanValues": []]])
      #expect(try output("[0:1]={1,NULL}", "_int4", element: "int4") == ["arrayValue": ["longValues": [1, .null]]])
      #expect(
        try output("{1,2.5}", "_numeric", element: "numeric", numbers)
          == ["arrayValue": ["doubleValues": [.double(1), .double(2.5)]]])
    }

    @Test func readsAnyArrayText() {
      var random = Seeded(state: 2)
      for _ in 0..<2000 {
        let texts = (0..<3).map { _ in random.pieces(of: ["{", "}", ",", "\"", "\\", "NULL", " ", "é"]).joined() }
        let quoted = texts.map { "\"" + $0.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"") + "\"" }
        func parse(_ text: String) -> AWSValue? {
          ArrayLiteral.parse(Array(text.utf8)) { .string(String(decoding: $0, as: UTF8.self)) }
        }
        #expect(parse("{{\(quoted.joined(separator: ","))}}") == [AWSValue(texts)])
        _ = parse(texts[0])
      }
    }
  }

  @Suite struct DataSessionTests {
    /// A connection that is lost during every statement.
    private final class LostConnection: UserConnection {
      let (isInTransaction, hasBackslashEscapes) = (true, false)
      private let closing = AsyncStream<Void>.makeStream()

      func run(_: String, _: [UserParameter], limit: Int, describesSources: Bool) throws(SQLError) -> UserResult {
        throw SQLError(.connectionLost, "The connection was lost", isOutcomeUnknown: true)
      }
      func cancel() {}
      func cut() {}
      func close() { closing.continuation.finish() }
      func waitUntilClosed() async { for await _ in closing.stream {} }
    }
    private let owner = DataConnections.Owner(cluster: "c", secret: "s")

    @Test func anUnknownCommitIsAnErrorThatIsNotRetried() {
      let session = DataSession(LostConnection(), dialect: .postgreSQL)
      let error = #expect(throws: AWSError.self) { try session.control("COMMIT") }
      #expect(error?.status == 400 && error?.message.contains("unknown whether") == true)
    }

    @Test(.timeLimit(.minutes(1))) func anIdleTransactionIsClosed() async throws {
      let (connections, connection) = (DataConnections(idleTime: .milliseconds(10)), LostConnection())
      let id = try connections.reserve(for: owner)
      connections.keep(connection, as: id)
      await connection.waitUntilClosed()
      let error = #expect(throws: AWSError.self) { try connections.take(id, for: owner) }
      #expect(error?.code == "TransactionNotFoundException")
    }

    @Test func theConnectionsOfAClusterAreLimited() throws {
      let connections = DataConnections()
      let ids = try (0..<DataConnections.maximumPerCluster).map { _ in try connections.reserve(for: owner) }
      #expect(throws: AWSError.self) { try connections.reserve(for: owner) }
      _ = try connections.reserve(for: DataConnections.Owner(cluster: "other", secret: "s"))
      connections.remove(ids[0])
      _ = try connections.reserve(for: owner)
    }
  }
#endif
