import BorealisSQLShell
import Testing

@Suite("Scripts and dumps for the mysql client")
struct MySQLScriptTests {
  private static let (header, trailer): (String, String) = ("-- MySQL dump 10.13\n", "\n-- Dump completed\n")

  private func filter(bytes: [UInt8], note: @escaping (String) -> Void = { _ in }) throws -> [UInt8] {
    var (lines, script, output) = (ScriptLines(), MySQLScript(master: "admin", note: note), [UInt8]())
    lines.add(bytes)
    lines.end()
    while let line = lines.next() { output += try script.translated(line) }
    return try output + script.end()
  }
  private func filter(_ text: String, note: @escaping (String) -> Void = { _ in }) throws -> String {
    String(decoding: try filter(bytes: Array(text.utf8), note: note), as: UTF8.self)
  }

  @Test func privilegedStatementsAreDroppedAndLinesKeepTheirNumbers() throws {
    let dump = #"""
      /*M!999999\- enable the sandbox mode */
      SET @MYSQLDUMP_TEMP_LOG_BIN = @@SESSION.SQL_LOG_BIN;
      SET @@SESSION.SQL_LOG_BIN= 0;
      SET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ 'a:1-5,
      b:1-7';
      SET GLOBAL gtid_slave_pos='0-1-5';
      SET NAMES utf8mb4;
      SET @@SESSION.SQL_LOG_BIN = @MYSQLDUMP_TEMP_LOG_BIN;
      """#
    #expect(try filter(dump) == "\n\n\n\n\n\nSET NAMES utf8mb4;\n")
  }
  @Test(arguments: [
    ("CREATE ", "DEFINER=`root`@`%`", " PROCEDURE p() SELECT 1"),
    ("CREATE OR REPLACE ", "definer = CURRENT_USER()", " VIEW v AS SELECT 1"),
    ("ALTER ", "DEFINER=root@127.0.0.1", " EVENT e ENABLE"),
    ("/*!50003 CREATE*/ /*!50017 ", "DEFINER=`admin`", "*/ /*!50003 TRIGGER t */"),
    ("/*!50001 CREATE ALGORITHM=MERGE */\n/*!50013 ", "DEFINER='admin'@'b'", " SQL SECURITY DEFINER */ VIEW v"),
  ])
  func rootBecomesTheMasterUser(before: String, clause: String, after: String) throws {
    #expect(
      try filter(Self.header + before + clause + after + ";" + Self.trailer) == "\n" + before + " " + after + ";\n")
  }
  @Test func allOtherDefinersAreNamed() {
    let accounts: [String] = ["`app`@`%`", "`borealisadmin`@`%`", "`role`", "`ro``ot`@`%`", "`current_user`@`%`"]
    let dump: String = accounts.map { "CREATE DEFINER=\($0) PROCEDURE p() DO 1;\n" }.joined()
    let error: ScriptRefusal? = #expect(throws: ScriptRefusal.self) { try filter(dump) }
    #expect(error?.description.contains(accounts.joined(separator: ", ")) == true)
  }
  @Test func dataIsUnchanged() throws {
    var bytes = Array(
      "SET @OLD_A=1;\nUPDATE t SET definer='a';\nINSERT INTO t VALUES ('\\';\nSET @@SESSION.SQL_LOG_BIN= 0;\n".utf8)
    bytes += "CREATE DEFINER=`a`@`b` VIEW v;\nDELIMITER x\r\n".utf8
    bytes += (0..<1 << 20).map { UInt8(truncatingIfNeeded: $0) }.filter { $0 != 39 }
    bytes += "');\n".utf8
    let isUnchanged = try filter(bytes: bytes) == bytes
    #expect(isUnchanged)
  }
  @Test func aByteOrderMarkAndCarriageReturnsAreAccepted() throws {
    #expect(try filter("\u{FEFF}DELIMITER ;;\r\nDO 1; DO 2;;\r\n") == "DELIMITER ;;\nDO 1; DO 2;;\n")
  }
  @Test func onlyADumpLosesItsSystemDatabase() throws {
    let script = "CREATE DATABASE `mysql`;\nUSE `mysql`;\nDROP TABLE db;\nUSE `shop`;\n"
    var notes: [String] = []
    #expect(try filter("-- MySQL dump\n\(script)-- Dump completed\n") { notes.append($0) } == "\n\n\n\nUSE `shop`;\n")
    #expect(notes.count == 1)
    #expect(try filter(script) == script)
  }
  @Test(arguments: ["DELETE FROM t\n", "DO 1;\n", "DO 'a\n", "DO 1; /* a\n", "DO 1;\n" + header + trailer])
  func aTruncatedDumpFails(text: String) {
    #expect(throws: ScriptRefusal.self) { try filter(Self.header + text) }
  }
  @Test(arguments: ["\\! id\n;", "system id;", "DO 1; source a.sql;", "/*!50001 DO 1 \\! id */;", "pager cat;"])
  func aDumpHasNoCommands(text: String) {
    let error: ScriptRefusal? = #expect(throws: ScriptRefusal.self) { try filter(Self.header + text + Self.trailer) }
    #expect(error?.description.contains("line 2") == true)
  }
  @Test(arguments: [
    "SELECT 1", "/*!50503 set default_storage_engine = InnoDB */;\nsource a.sql\n# b\nSELECT 1\\G\n\\! ls\n",
    "CREATE DEFINER=app@localhost VIEW v AS SELECT 1;\nSET sql_log_bin = 0;\nDO '\n-- MySQL dump\n';\n",
  ])
  func aScriptIsUnchanged(text: String) throws {
    #expect(try filter(text) == text)
    #expect(!StatementReader.Dialect.mysql.beginsDump(Array(text.utf8)))
  }
  @Test func aSecondByteIsNoBackslash() throws {
    let rows: [UInt8] = Array("INSERT INTO t VALUES ('".utf8) + [0xA6, 0xA8, 0xA5, 0x5C] + "','a;  b');\n".utf8
    let names: [UInt8] = Array("/*!40101 SET NAMES big5 */;\n".utf8)
    let output: [UInt8] = try filter(bytes: Array(Self.header.utf8) + names + rows + Self.trailer.utf8)
    #expect(output == Array("\n/*!\\C big5 */ ".utf8) + names + rows)
  }
}
