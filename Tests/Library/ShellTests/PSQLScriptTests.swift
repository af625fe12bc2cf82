import BorealisSQLShell
import Foundation
import Testing

/// Scripts for the shell as psql takes them.
@Suite struct PSQLScriptTests {
  private static let (header, trailer): (String, String) = (
    "-- PostgreSQL database dump\n", "-- PostgreSQL database dump complete\n"
  )

  private func translated(_ text: String, folder: String? = nil, key: String? = nil) -> String {
    var (lines, script) = (ScriptLines(for: .postgresql), PSQLScript(owner: "postgres", folder: folder, key: key))
    lines.add(Array(text.utf8))
    lines.end()
    var out: [UInt8] = []
    while let line = lines.next() {
      do { out += try script.translated(line) } catch { return "\(error)" }
    }
    return String(decoding: out, as: UTF8.self)
  }

  @Test(arguments: ["", "COPY t FROM stdin;\n1\n", "DELETE FROM t\n", header + trailer, "SELECT '\n" + trailer])
  func aTruncatedDumpFails(text: String) {
    var (lines, script) = (ScriptLines(), PSQLScript(owner: "postgres"))
    lines.add(Array((Self.header + text).utf8))
    #expect(throws: ScriptRefusal.self) {
      while let line = lines.next() { _ = try script.translated(line) }
      _ = try script.end()
    }
  }
  @Test(arguments: ["\\! id", "SELECT 1 \\g |id", "\\connect `id`", "\\connect a \\! id", "SELECT 1; \\i a", "\\o |id"])
  func aDumpHasNoCommandsThatRunPrograms(text: String) {
    #expect(translated(Self.header + text + "\n").contains("line 2 of the dump"))
    #expect(translated(text + "\n") == text + "\n")
  }
  @Test func psqlIsRestrictedThroughoutADump() {
    let connect: String = #"\connect -reuse-previous=on "dbname='a`b'""#
    let dump: String = Self.header + "\\restrict theirs\n\\unrestrict theirs\n\(connect)\n" + Self.trailer
    #expect(
      translated(dump, key: "k") == "\\restrict k\n\n\n\\unrestrict k \\\\ \(connect) \\\\ \\restrict k\n"
        + Self.trailer)
  }
  @Test func aSecondByteIsNoBackslash() throws {
    var script: PSQLScript = PSQLScript(owner: "postgres")
    let settings: String = "SET client_encoding = 'GB18030'; SET standard_conforming_strings = off;\n"
    let row: [UInt8] = Array("INSERT INTO t VALUES ('".utf8) + [0x81, 0x5C] + "');\n".utf8
    for line in [Array(Self.header.utf8), Array(settings.utf8), row, Array(Self.trailer.utf8)] {
      #expect(try script.translated(line[...]) == line)
    }
    #expect(try script.end().isEmpty)
  }
  @Test func includedFilesAreBesideTheScript() {
    #expect(translated("\\ir a.sql\n\\ir /b.sql\n\\i c\n", folder: "/d") == "\\i '/d'/a.sql\n\\ir /b.sql\n\\i c\n")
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
      "SELECT 'a\r\nb';\r\n", "SELECT '\\';\n.quit\n';\n",
    ])
  func others(text: String) { #expect(translated(text) == text) }
  @Test func commandsOfPsqlEndAStatement() {
    #expect(translated("SELECT 1 \\gx\n.quit\n") == "SELECT 1 \\gx\n\\q\n")
    #expect(translated("COPY t FROM stdin;\n1\n\\.\n.quit\n") == "COPY t FROM stdin;\n1\n\\.\n\\q\n")
  }
  @Test func aDumpOfAWholeServerLeavesItsNewOwnerAlone() {
    let head = "--\n-- PostgreSQL database cluster dump\n--\n"
    let roles = "CREATE ROLE clerk;\nCREATE ROLE postgres;\nALTER ROLE postgres WITH SUPERUSER PASSWORD 'md5';\n"
    #expect(translated(head + roles) == head + "CREATE ROLE clerk;\n\n\n")
    #expect(translated(roles) == roles)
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
    #expect(translated(head + own + others) == head + "\n\n\n\n\n" + others)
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
