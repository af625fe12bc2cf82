import BorealisClusterDirectory
import BorealisControl
import BorealisSQLShell
import BorealisSQLite
import Foundation
import Testing

/// A text as editors, spreadsheets, shells and old machines save it.
struct SavedFile: CustomTestStringConvertible, Sendable {
  var testDescription: String
  var data: Data

  static func variants(of text: String) -> [SavedFile] {
    let windows = text.replacing("\n", with: "\r\n")
    func utf16(_ text: String, _ encoding: String.Encoding, _ mark: [UInt8]) -> Data {
      Data(mark) + (text.data(using: encoding) ?? Data())
    }
    return [
      SavedFile(testDescription: "as it is", data: Data(text.utf8)),
      SavedFile(testDescription: "with a mark", data: Data(("\u{FEFF}" + text).utf8)),
      SavedFile(testDescription: "by Windows", data: Data(windows.utf8)),
      SavedFile(testDescription: "by Windows, with a mark", data: Data(("\u{FEFF}" + windows).utf8)),
      SavedFile(testDescription: "by an old Mac", data: Data(text.replacing("\n", with: "\r").utf8)),
      SavedFile(testDescription: "by PowerShell", data: utf16(windows, .utf16LittleEndian, [0xFF, 0xFE])),
      SavedFile(testDescription: "as UTF-16, the other way round", data: utf16(text, .utf16BigEndian, [0xFE, 0xFF])),
      SavedFile(testDescription: "without the last line end", data: Data(text.dropLast().utf8)),
      SavedFile(testDescription: "with empty lines around it", data: Data(("\n\n" + text + "\n\n\n").utf8)),
    ]
  }
}

/// Every kind of file that the tool reads gives the same, however it was saved, or is refused with the line and the
/// cause.
@Suite("Files as people save them") struct SavedFileTests {
  private func inFolder<T>(_ file: SavedFile, _ body: (String) throws -> T) throws -> T {
    try withLocalPath { path in
      let name = (path as NSString).deletingLastPathComponent + "/saved"
      try file.data.write(to: URL(fileURLWithPath: name))
      return try body(name)
    }
  }

  private static let script = """
    -- as scripts for sqlite3 begin; so
    .mode list
    .headers off
    PRAGMA journal_mode = WAL;
    CREATE TABLE t (a INTEGER, b TEXT);

    INSERT INTO t VALUES (1, 'tea; 日本 🎉'); -- and; more
    INSERT INTO t VALUES (2, 'it''s'),
      (3, 'gone');
    CREATE TRIGGER g AFTER INSERT ON t BEGIN DELETE FROM t WHERE a = 3; END;
    INSERT INTO t VALUES (4, '');
    .print done
    SELECT a, b FROM t ORDER BY a;

    """
  @Test(arguments: SavedFile.variants(of: script)) func aScript(file: SavedFile) throws {
    try inFolder(file) { path in
      let terminal = try Terminal()
      let text = terminal.run(".read \(path)")
      #expect(terminal.isFine, "\(terminal.errors)")
      #expect(text.hasSuffix("done\n1|tea; 日本 🎉\n2|it's\n4|\n"), "\(text)")
    }
  }
  @Test func wordsOfCommandsHaveNoCase() throws {
    let terminal = try Terminal()
    #expect(
      terminal.run(".MODE List  \n.Headers OFF\t\n.TABLES\nSELECT 1, 2;  \n  .Print x ") == "1|2\nx\n",
      "\(terminal.errors)")
  }
  @Test func textOfSeveralLinesHasTheLineEndsOfTheCleanFile() throws {
    for (file, value) in [
      ("CREATE TABLE t (a);\r\nINSERT INTO t VALUES ('x\r\ny');\r\n", "x\ny"),
      // Lines end otherwise here, so that this is data.
      ("CREATE TABLE t (a);\nINSERT INTO t VALUES ('x\r\ny');\n", "x\r\ny"),
      ("CREATE TABLE t (a);\rINSERT INTO t VALUES ('x\ry');\r", "x\ry"),
    ] {
      try inFolder(SavedFile(testDescription: "", data: Data(file.utf8))) { path in
        let session = try SQLiteSession(localFile: ":memory:")
        let terminal = Terminal(SessionExecutor(session))
        terminal.run(".read \(path)")
        #expect(try session.query("SELECT a FROM t").map { $0[0] } == [.text(value)], "\(terminal.errors)")
      }
    }
  }
  @Test func aScriptOfAnotherEncodingIsRefusedWithItsLine() throws {
    let latin = Data("CREATE TABLE t (a);\nINSERT INTO t VALUES ('caf".utf8) + [0xE9] + Data("');\n".utf8)
    try inFolder(SavedFile(testDescription: "", data: latin)) { path in
      let terminal = try Terminal()
      terminal.run(".read \(path)")
      #expect(
        !terminal.isFine && terminal.errors.contains("line 2") && terminal.errors.contains("UTF-8"),
        "\(terminal.errors)")
    }
  }
  @Test(arguments: [String.Encoding.utf16LittleEndian, .utf16BigEndian])
  func utf16WithoutAMarkIsRefusedWithTheRemedy(encoding: String.Encoding) throws {
    let data = try #require("CREATE TABLE t (a);\nSELECT 1;\n".data(using: encoding))
    try inFolder(SavedFile(testDescription: "", data: data)) { path in
      for command in [".read \(path)", ".import \(path) items"] {
        let session = try SQLiteSession(localFile: ":memory:")
        let terminal = Terminal(SessionExecutor(session))
        terminal.run(command)
        #expect(!terminal.isFine && terminal.errors.contains("byte-order mark; save it as UTF-8"), "\(terminal.errors)")
        #expect(try session.query("SELECT * FROM sqlite_master").isEmpty)
      }
      let folder = (path as NSString).deletingLastPathComponent
      try data.write(to: URL(fileURLWithPath: ClusterFile.path(in: folder)))
      let error = #expect(throws: ControlError.self) { try ClusterFile.load(from: folder) }
      #expect(error?.description.contains("byte-order mark; save it as UTF-8") == true)
    }
  }
  @Test(arguments: SavedFile.variants(of: "SELECT 'tea';\nSELECT '日本 🎉';\n"))
  func aScriptMayArriveByteByByte(file: SavedFile) {
    var (lines, found) = (ScriptLines(), [String]())
    for byte in file.data { lines.add([byte]) }
    lines.end()
    while let line = lines.next() { found.append(String(decoding: line, as: UTF8.self).filter { !$0.isNewline }) }
    #expect(found.filter { !$0.isEmpty } == ["SELECT 'tea';", "SELECT '日本 🎉';"])
  }

  private static let values = "id,name,note\n1,\"tea, green\",日本\n2,\"it \"\"is\"\"\",\n"
  private static let saved =
    SavedFile.variants(of: values)
    + SavedFile.variants(
      of: "sep=;\n" + values.replacing("tea,", with: "tea!").replacing(",", with: ";").replacing("tea!", with: "tea,"))
    + SavedFile.variants(
      of: values.replacing("tea,", with: "tea!").replacing(",", with: "\t").replacing("tea!", with: "tea,"))
  @Test(arguments: saved) func commaSeparatedValues(file: SavedFile) throws {
    try inFolder(file) { path in
      let session = try SQLiteSession(localFile: ":memory:")
      let terminal = Terminal(SessionExecutor(session))
      #expect(terminal.run(".import \(path) items") == "imported 2 rows into items\n", "\(terminal.errors)")
      let rows = try session.query("SELECT id, name, note FROM items ORDER BY id").map(\.values)
      #expect(rows == [["1", "tea, green", "日本"], ["2", "it \"is\"", ""]])
    }
  }
  @Test func valuesThatCannotBeReadAreRefusedWithTheirLine() throws {
    for (data, line) in [
      (Data("a,b\n1,2\n3,\"open\n4,5\n".utf8), "line 3"), (Data("a,b\n1,caf".utf8) + [0xE9, 10], "line 2"),
    ] {
      try inFolder(SavedFile(testDescription: "", data: data)) { path in
        let session = try SQLiteSession(localFile: ":memory:")
        let terminal = Terminal(SessionExecutor(session))
        terminal.run(".import \(path) items")
        #expect(!terminal.isFine && terminal.errors.contains(line), "\(terminal.errors)")
        #expect(try session.query("SELECT * FROM sqlite_master").isEmpty)
      }
    }
  }

  @Test func settingsOfACluster() throws {
    try withLocalPath { path in
      let folder = (path as NSString).deletingLastPathComponent
      let file = URL(fileURLWithPath: ClusterFile.path(in: folder))
      var settings = ClusterFile(identifier: "shop", readers: 1, size: "local.small")
      settings.engine = "postgresql"
      settings.parameters = ["work_mem": "8MB"]
      try settings.save(in: folder)
      let text = try String(contentsOf: file, encoding: .utf8)
      for variant in SavedFile.variants(of: text) {
        try variant.data.write(to: file)
        #expect(try ClusterFile.load(from: folder) == settings, "\(variant)")
      }
    }
  }
}
