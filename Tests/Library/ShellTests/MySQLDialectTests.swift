import BorealisSQLShell
import Testing

@Suite("The shell splits MySQL statements")
struct MySQLDialectTests {
  private func statements(_ text: String) -> [String] {
    var reader = StatementReader(.mysql)
    var found: [String] = []
    for line in text.split(separator: "\n") {
      reader.add(line + "\n")
      while let next = reader.next() { found.append(next.text) }
    }
    return found + (reader.rest().map { ["rest: " + $0.text] } ?? [])
  }

  @Test func quotesHideDelimiters() {
    let statement = #"SELECT 'a\';', "b\";", 'c'';', `d;\`, '\\'"#
    #expect(statements(statement + "; x") == [statement, "rest: x\n"])
  }
  @Test func commentsHideDelimiters() {
    #expect(statements("# a;'\n-- b;'\n/* c;' */ SELECT 1--1;;") == ["SELECT 1--1"])
  }
  @Test func versionCommentsAreCode() {
    #expect(
      statements("/*!40101 SET a=1 */;\n/*M!100616 SET b=1 */;") == ["/*!40101 SET a=1 */", "/*M!100616 SET b=1 */"])
  }
  @Test func theDelimiterCanChange() {
    let body = "CREATE PROCEDURE p() BEGIN SELECT '$$'; END"
    #expect(
      statements("delimiter $$\n\(body)$$\nDELIMITER ;\nSELECT\ndelimiter FROM t;") == [
        body, "SELECT\ndelimiter FROM t",
      ])
  }
  @Test func escapesFollowTheMode() {
    let all = ["SET sql_mode='NO_BACKSLASH_ESCAPES'", #"SELECT '\'"#, "SET sql_mode=@old", #"SELECT '\';'"#]
    #expect(statements(all.map { $0 + ";" }.joined()) == all)
  }
}
