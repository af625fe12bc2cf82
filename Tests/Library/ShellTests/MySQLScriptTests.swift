import BorealisSQLShell
import Testing

@Suite("Dumps are prepared for the mysql client")
struct MySQLScriptTests {
  private func filter(bytes: [UInt8], note: @escaping (String) -> Void = { _ in }) throws -> [UInt8] {
    var (lines, script, output) = (ScriptLines(), MySQLScript(note: note), [UInt8]())
    lines.add(bytes)
    lines.end()
    while let line = lines.next() { output += script.translated(line) }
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
    ("CREATE ", "DEFINER=`a``b`@`%`", " PROCEDURE p() SELECT 1"),
    ("CREATE OR REPLACE ", "definer = CURRENT_USER()", " VIEW v AS SELECT 1"),
    ("ALTER ", "DEFINER=root@127.0.0.1", " EVENT e ENABLE"),
    ("/*!50003 CREATE*/ /*!50017 ", "DEFINER=`role`", "*/ /*!50003 TRIGGER t */"),
    ("/*!50001 CREATE ALGORITHM=MERGE */\n/*!50013 ", "DEFINER='a'@'b'", " SQL SECURITY DEFINER */ VIEW v"),
  ])
  func definersAreDropped(before: String, clause: String, after: String) throws {
    #expect(try filter(before + clause + after + ";\n") == before + " " + after + ";\n")
  }
  @Test func dataIsUnchanged() throws {
    var bytes = Array("UPDATE t SET definer='a';\nINSERT INTO t VALUES ('\\';\nSET @@SESSION.SQL_LOG_BIN= 0;\n".utf8)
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
  @Test(arguments: ["-- MariaDB dump\nDELETE FROM t\n", "DO 1;\nINSERT INTO t VALUES (1)", "DO 'a\n", "DO 1; /* a\n"])
  func truncatedInputFails(text: String) {
    #expect(throws: MySQLScript.Truncation.self) { try filter(text) }
  }
  @Test func aHandwrittenScriptNeedsNoLastDelimiter() throws {
    #expect(try filter("SELECT 1") == "SELECT 1\n;\n")
    #expect(try filter("DO 1;\nSELECT 1 -- a\n") == "DO 1;\nSELECT 1 -- a\n\n;\n")
  }
}
