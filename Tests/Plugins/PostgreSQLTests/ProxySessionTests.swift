import Testing

@testable import BorealisPostgreSQL

@Suite struct ProxySessionTests {
  private func names(_ text: String) -> StatementNames { Array(text.utf8).withUnsafeBytes { StatementNames($0) } }

  @Test func statementsAreFoundAfterCommentsAndInQuotes() {
    let found = names("Execute /* a */ -- b\n One(1); DEALLOCATE \"Two 2\"")
    #expect(found.executed == [Array("one".utf8)])
    #expect(found.tested == [Array("Two 2".utf8)])
    #expect(names("DEALLOCATE PREPARE a").tested.last == Array("a".utf8))
    #expect(names("TABLE pg_catalog.pg_prepared_statements").listsAll)
    #expect(names("SELECT executed, set_config('a.b', '1', true)").isEmpty)
    #expect(names("EXECUTE /* EXECUTE").executed == [[], []])
  }

  @Test func aServerWithoutReportsGetsTheSettingsThatHaveValues() {
    let state = SessionState(settings: Array("ea\0\0cb\0'\0sc\0d\0r\010\0".utf8))
    let literals = state.query(applicationName: [0x78]).split(separator: "'").filter { $0.allSatisfy(\.isHexDigit) }
    #expect(Array(literals.dropFirst()) == ["78", "62", "27", "63", "64"])
  }
}
