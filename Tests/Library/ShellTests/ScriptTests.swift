import BorealisSQLShell
import BorealisSQLite
import Foundation
import Testing

/// Scripts and files as people and their programs save them.
@Suite struct ScriptTests {
  private final class Output { var (text, errors) = ("", "") }

  /// Runs a script on a new local database; the results, and whether it ended well.
  private func run(_ script: String, files: [String: Data] = [:]) throws -> (
    output: Output, isFine: Bool, session: SQLiteSession
  ) {
    let folder = FileManager.default.temporaryDirectory.appending(path: "script-\(UUID().uuidString)")
    try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
    for (name, data) in files { try data.write(to: folder.appending(path: name)) }
    let session = try SQLiteSession(localFile: folder.appending(path: "test.db").path)
    let output = Output()
    let shell = SQLShell(
      SessionExecutor(session), name: "test", output: { output.text += $0 }, errors: { output.errors += $0 })
    let isFine = shell.run(TextInput(script.replacing("FOLDER", with: folder.path)))
    return (output, isFine, session)
  }

  private static let script = """
    -- as sqlite3's scripts begin
    .mode column
    .headers on
    .bail on
    .width 10 20
    .timeout 1000
    PRAGMA journal_mode = DELETE;
    CREATE TABLE t (a INTEGER, b TEXT);

    INSERT INTO t VALUES (1, 'tea; milk');
    insert into t values (2, 'it''s');
    CREATE TRIGGER g AFTER INSERT ON t BEGIN DELETE FROM t WHERE a = 3; END;
    INSERT INTO t VALUES (3, 'gone');
    .print done
    SELECT count(*), sum(a) FROM t;
    """

  @Test func aScriptMeansTheSameHoweverItWasSaved() throws {
    let (plain, isFine, _) = try run(Self.script)
    #expect(isFine && plain.text.contains("done") && plain.text.contains("2 |      3"), "\(plain.text) \(plain.errors)")
    let windows = Self.script.replacing("\n", with: "\r\n")
    for data in [
      Data(Self.script.utf8), Data(("\u{FEFF}" + Self.script).utf8), Data(windows.utf8),
      Data([0xFF, 0xFE]) + windows.data(using: .utf16LittleEndian)!, Data(Self.script.replacing("\n", with: "\r").utf8),
      Data((Self.script + "\n\n\n").utf8),
    ] {
      let (other, isFine, _) = try run(".read FOLDER/s.sql", files: ["s.sql": data])
      #expect(isFine && other.text == plain.text, "\(other.text) \(other.errors)")
    }
    #expect(try run("\u{FEFF}.mode csv\nSELECT 1;").output.text == "1\n1\n")
  }
  @Test func errorsNameTheirLineAndEndAScriptUnlessToldNotTo() throws {
    let script =
      "CREATE TABLE t (a PRIMARY KEY);\nINSERT INTO t VALUES (1);\nINSERT INTO t VALUES (1);\nINSERT INTO t VALUES (2);\n"
    let (stopped, isFine, session) = try run(script)
    #expect(!isFine && stopped.errors.contains("line 3"), "\(stopped.errors)")
    #expect(try session.query("SELECT count(*) FROM t")[0].get(0) == 1)
    let (_, goesOn, other) = try run(".bail off\n" + script)
    #expect(goesOn)
    #expect(try other.query("SELECT count(*) FROM t")[0].get(0) == 2)
  }

  @Test func anErrorShowsTheBeginningOfItsStatement() throws {
    let (output, isFine, _) = try run("SELECT nosuch('\(String(repeating: "long ", count: 100_000))');\n")
    #expect(!isFine && output.errors.contains("SELECT nosuch('long long") && output.errors.hasSuffix(" ...\n"))
    #expect(output.errors.count < 500, "\(output.errors.prefix(1000))")
  }

  private static let csv = "id,name,note\n1,\"tea, green\",\"two\nlines\"\n2,\"it \"\"is\"\"\",\n"
  @Test func valuesAreImportedHoweverASpreadsheetSavesThem() throws {
    let semicolons = "id;name;note\r\n1;tea, green;\"two\nlines\"\r\n2;\"it \"\"is\"\"\";\r\n"
    for data in [
      Data(Self.csv.utf8), Data(("\u{FEFF}" + Self.csv).utf8), Data(semicolons.utf8),
      Data([0xFF, 0xFE]) + Self.csv.replacing(",", with: "\t").replacing("tea\t", with: "tea,").data(
        using: .utf16LittleEndian)!,
      Data((Self.csv + "\n\n").utf8),
    ] {
      let (output, isFine, session) = try run(".import FOLDER/items.csv items", files: ["items.csv": data])
      #expect(isFine && output.text == "imported 2 rows into items\n", "\(output.text) \(output.errors)")
      let rows = try session.query("SELECT id, name, note FROM items ORDER BY id").map(\.values)
      #expect(
        rows == [[.text("1"), .text("tea, green"), .text("two\nlines")], [.text("2"), .text("it \"is\""), .text("")]])
    }
  }
  @Test(arguments: [
    ("Items\nid,name\n1,\"a, b\"\n", "title"), ("Items,\n,\nid,name\n1,\"a, b\"\n", "title"),
    ("Items\n\nid;name\n1;a, b\n", "title"), ("id, \"name\"\n1, \"a, b\"\n", "space"),
  ])
  func aTitleAndSpacesAreRemovedWithANote(text: String, word: String) throws {
    let (output, isFine, session) = try run(".import FOLDER/i.csv items", files: ["i.csv": Data(text.utf8)])
    #expect(isFine && output.errors.contains(word), "\(output.errors)")
    #expect(try session.query("SELECT id, name FROM items").map(\.values) == [[.text("1"), .text("a, b")]])
  }
  @Test func linesThatOnlyResembleATitleAreImported() throws {
    for (options, text, rows) in [
      ("", "name\nx\na,b\nc\n", 3), ("", "id,name\n1, a\n", 1), ("--skip 0", "n\na,b\nc,d\n", 2),
    ] {
      let (output, _, _) = try run(".import \(options) FOLDER/i.csv t", files: ["i.csv": Data(text.utf8)])
      #expect(output.text.hasPrefix("imported \(rows) row") && !output.errors.contains("removed"), "\(output.errors)")
    }
  }
  @Test func aHeaderThatIsImportedAsARowIsPointedOut() throws {
    let files = ["i.csv": Data("Items\nid;name\n1,5;a\n".utf8)]
    let (output, _, _) = try run("CREATE TABLE t (id, name);\n.import --skip 1 FOLDER/i.csv t", files: files)
    #expect(output.errors.contains("line 2 of") && output.errors.contains("has the column names"))
    let (_, _, session) = try run("CREATE TABLE t (id, name);\n.import --skip 2 FOLDER/i.csv t", files: files)
    #expect(try session.query("SELECT * FROM t").map(\.values) == [[.text("1,5"), .text("a")]])
  }
  @Test(arguments: [("--skip 1", "name,id,city"), ("", "name,id,city"), ("--skip 1", "Name,number,town")])
  func aHeaderThatContradictsTheTableIsRefused(options: String, header: String) throws {
    let (output, isFine, session) = try run(
      "CREATE TABLE e (id, name, city);\n.import \(options) FOLDER/i.csv e",
      files: ["i.csv": Data("\(header)\nAnna,1,Lund\n".utf8)])
    #expect(!isFine && output.errors.contains("in another position"), "\(output.errors)")
    #expect(try session.query("SELECT * FROM e").isEmpty)
  }
  @Test func whatIsNoDatabaseReplacesNone() throws {
    for (data, words) in [(Data(), "is empty"), (Data(Self.csv.utf8), ".import")] {
      let (output, isFine, _) = try run(
        "CREATE TABLE kept (a);\n.import FOLDER/x --replace\n", files: ["x": data])
      #expect(!isFine && output.errors.contains(words), "\(output.errors)")
    }
    let latin = try run(".import FOLDER/l.csv t", files: ["l.csv": Data([0x61, 0x0A, 0xE9, 0x0A])])
    #expect(!latin.isFine && latin.output.errors.contains("UTF-8"))
  }
  @Test func escapesOfLaterVersionsAreKnown() throws {
    let (_, isFine, session) = try run("CREATE TABLE t (a); INSERT INTO t VALUES (unistr('a\\u000ab\\\\c\\+01F600'));")
    #expect(isFine)
    #expect(try session.query("SELECT a FROM t")[0][0] == .text("a\nb\\c\u{1F600}"))
  }
}
