import BorealisSQLShell
import Foundation
import Testing

/// Scripts for the shell as psql takes them.
@Suite struct PSQLScriptTests {
  private func translated(_ text: String, owner: String? = nil) -> String {
    var (lines, script) = (ScriptLines(), PSQLScript(owner: owner))
    lines.add(Array(text.utf8))
    lines.end()
    var out: [UInt8] = []
    while let line = lines.next() { out += script.translated(line) }
    return String(decoding: out, as: UTF8.self)
  }

  @Test func linesWithADotBecomeCommands() {
    #expect(
      translated(".mode csv\n.tables\nSELECT 1;\n  .bail off\n.print \"it's\"\n")
        == "\\pset format csv \\pset expanded off\n\\dtvm\nSELECT 1;\n\\set ON_ERROR_STOP 0\n\\echo 'it''s'\n")
    #expect(translated("SELECT 1;\n.mode json\n").contains("line 2: .mode is not supported"))
  }
  @Test(
    "what looks like a command and is none stays as it is",
    arguments: [
      "SELECT '\n.tables\n';\n", "COPY t (a) FROM stdin;\n.tables\n'\n\\.\n", "\\copy t from stdin\n.quit\n\\.\n",
      "/* \n.quit\n*/\n", "CREATE FUNCTION f() AS $$\n.help\n$$;\n", "SELECT 1 FROM a\n.b;\n", ".5 + 1\n",
    ])
  func others(text: String) { #expect(translated(text) == text) }
  @Test func commandsOfPsqlEndAStatement() {
    #expect(translated("SELECT 1 \\gx\n.quit\n") == "SELECT 1 \\gx\n\\q\n")
    #expect(translated("COPY t FROM stdin;\n1\n\\.\n.quit\n") == "COPY t FROM stdin;\n1\n\\.\n\\q\n")
  }
  @Test func aDumpOfAWholeServerLeavesItsNewOwnerAlone() {
    let head = "--\n-- PostgreSQL database cluster dump\n--\n"
    let roles = "CREATE ROLE clerk;\nCREATE ROLE postgres;\nALTER ROLE postgres WITH SUPERUSER PASSWORD 'md5';\n"
    #expect(translated(head + roles, owner: "postgres") == head + "CREATE ROLE clerk;\n\n\n")
    #expect(translated(roles, owner: "postgres") == roles)
  }
  @Test(arguments: ["borealisadmin", "\"borealisadmin\""])
  func aDumpOfAWholeServerLeavesTheClustersRoleAlone(name: String) {
    let head = "--\n-- PostgreSQL database cluster dump\n--\n"
    let own = """
      DROP ROLE IF EXISTS \(name);
      DROP ROLE \(name);
      CREATE ROLE \(name);
      ALTER ROLE \(name) WITH SUPERUSER PASSWORD 'other';
      ALTER ROLE \(name) SET statement_timeout TO '1';

      """
    let others = "CREATE ROLE borealisadmin_1;\nALTER ROLE postgres SET work_mem TO '8MB';\n"
    #expect(translated(head + own + others, owner: "postgres") == head + "\n\n\n\n\n" + others)
  }
  @Test func aDumpThatCleansEndsTheClustersConnections() {
    let (head, drop) = ("-- PostgreSQL database cluster dump\n", "DROP DATABASE shop;\nDROP DATABASE postgres")
    #expect(translated(head + drop + ";\n") == head + drop + " WITH (FORCE);\n")
    #expect(translated(drop + ";\n") == drop + ";\n")
  }
  @Test(arguments: ["\\restrict abc", "\\connect shop"])
  func theShellSaysWhoKnowsACommandOfPsql(command: String) throws {
    var errors = ""
    let shell = SQLShell(
      try Terminal().executor, name: "shop", dialect: .postgresql, output: { _ in }, errors: { errors += $0 })
    shell.otherShell = "psql host=there"
    #expect(!shell.run(TextInput(command)))
    #expect(errors.contains("psql host=there"), "\(errors)")
  }
}
