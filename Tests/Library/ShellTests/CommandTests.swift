import Foundation
import Testing

/// `borealis sql` as a process, on a volume in a directory.
@Suite("borealis sql", .timeLimit(.minutes(20)))
struct CommandTests {
  @Test("statements from arguments and from standard input, exit codes, what was committed is there the next time")
  func endToEnd() throws {
    try withLocalPath { path in
      let directory = (path as NSString).deletingLastPathComponent + "/volume"
      #expect(try run(["sql", "--volume", directory, "SELECT 1"]).status != 0)
      #expect(try run(["format", directory]).status == 0)
      let made = try run(
        ["sql", "--volume", directory],
        input:
          "CREATE TABLE orders (id INTEGER PRIMARY KEY, what TEXT);\nINSERT INTO orders (what)\nVALUES ('tea'), (NULL);\n"
      )
      #expect(made.status == 0)
      #expect(made.output == "")
      let failed = try run(
        ["sql", "--volume", directory],
        input: "INSERT INTO orders VALUES (7, 'x');\n\nSELECT * FROM nowhere;\nDELETE FROM orders;\n")
      #expect(failed.status == 1)
      #expect(failed.errors.contains("error in line 3: no such table: nowhere (SQLite code 1)"))
      let read = try run(["sql", "--volume", directory, "--mode", "csv", "SELECT * FROM orders", "SELECT 5"])
      #expect(read.status == 0)
      #expect(read.output == "id,what\n1,tea\n2,\n7,x\n5\n5\n")
      let other = try run(["sql", "--volume", directory, "--database", "/other.db", ".tables"])
      #expect(other.status == 0)
      #expect(other.output == "")
      let dump = try run(["sql", "--volume", directory, ".dump"])
      #expect(dump.output.contains("INSERT INTO \"orders\" VALUES(2,NULL);\n"))
      // To a disk that is full: half a dump must not pass for one.
      let shell = Process()
      shell.executableURL = URL(fileURLWithPath: "/bin/sh")
      shell.arguments = ["-c", #""$0" sql --volume "$1" .dump > /dev/full 2> /dev/null"#, try tool().path, directory]
      try shell.run()
      shell.waitUntilExit()
      #expect(shell.terminationStatus == 1)
    }
  }

  @Test("a file that is copied keeps its mode, and nothing is emptied for one that is not there")
  func copies() throws {
    try withLocalPath { path in
      let directory = (path as NSString).deletingLastPathComponent + "/volume"
      let made = try run(["format", directory])
      #expect(made.status == 0)
      let isMade = FileManager.default.createFile(
        atPath: path, contents: Data("key".utf8), attributes: [.posixPermissions: 0o600])
      #expect(isMade)
      #expect(try run(["fs", "put", directory, path, "/key"]).status == 0)
      #expect(try run(["fs", "ls", directory, "/key"]).output.contains("600"))
      #expect(try run(["fs", "get", directory, "/nowhere", path]).status != 0)
      #expect(try String(contentsOfFile: path, encoding: .utf8) == "key")
    }
  }

  @Test("a backup is a file of the machine, however its name is written")
  func backups() throws {
    try withLocalPath { path in
      let folder = (path as NSString).deletingLastPathComponent
      let sql = ["sql", "--volume", folder + "/volume"]
      #expect(try run(["format", folder + "/volume"]).status == 0)
      let targets = [
        "a 1.db": "INTO '\(folder)/a ' || (0 + 1) || '.db'", "b.db": "INTO \"\(folder)/b.db\"",
        "c.db": "main INTO printf('%s/c.db', '\(folder)')", "d.db": "/* into */ INTO '\(folder)/d.db' -- x\n",
        "e;'.db": "into('\(folder)/e;''.db')", "f g.db": "INTO 'file:\(folder)/f%20g.db'",
        "h.db": "\"main\"INTO'file://localhost\(folder)/h.db?cache=private#x'",
        "i.db": "INTO 'file:\(folder)/i.db?vfs=unix'",
      ]
      let script = "CREATE TABLE t (v);\n" + targets.values.map { "/* c */ VACUUM \($0);\n" }.joined()
      let made = try run(sql, input: script + "VACUUM; VACUUM INTO '\(folder)/last.db' -- without a semicolon")
      #expect(made.status == 0, "\(made.errors)")
      for name in Array(targets.keys) + ["last.db"] {
        #expect(FileManager.default.fileExists(atPath: "\(folder)/\(name)"), "\(name)")
      }
      for none in ["NULL", "5", "''", "':memory:'", "'file:x?mode=memory'", "'file://elsewhere/x'", ""] {
        #expect(try run(sql + ["VACUUM INTO \(none)"]).status == 1, "\(none)")
      }
      // ATTACH means the volume, and says so where the machine has such a file.
      for name in [
        "DATABASE /* c */ CAST('\(folder)/b' AS TEXT) || '.db'", "[\(folder)/b.db]", "'file:\(folder)/b.db'",
      ] {
        #expect(try run(sql + ["ATTACH \(name) AS b"]).errors.contains("'file:\(folder)/b.db?vfs=unix'"), "\(name)")
      }
    }
  }

  @Test("a database that is cut off replaces nothing")
  func cutDatabases() throws {
    try withLocalPath { path in
      let directory = (path as NSString).deletingLastPathComponent + "/volume"
      #expect(try run(["format", directory]).status == 0)
      #expect(try run(["sql", "--volume", directory, "CREATE TABLE t (v)", "VACUUM INTO '\(path)'"]).status == 0)
      let whole = try Data(contentsOf: URL(filePath: path))
      for length in [50, 6000, whole.count / 2, whole.count - 1, whole.count] {
        try whole.prefix(length).write(to: URL(filePath: path))
        let put = try run(["fs", "put", directory, path, "/main.db"])
        #expect(length == whole.count ? put.status == 0 : put.status == 1 && put.errors.contains("incomplete SQLite"))
        #expect(try run(["sql", "--volume", directory, ".tables"]).output == "t\n")
      }
    }
  }

  private func run(
    _ arguments: [String], input: String = ""
  ) throws -> (status: Int32, output: String, errors: String) {
    let process = Process()
    process.executableURL = try tool()
    process.arguments = arguments
    let (standardInput, output, errors) = (Pipe(), Pipe(), Pipe())
    process.standardInput = standardInput
    process.standardOutput = output
    process.standardError = errors
    try process.run()
    standardInput.fileHandleForWriting.write(Data(input.utf8))
    try standardInput.fileHandleForWriting.close()
    let text = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    let errorText = String(decoding: errors.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    process.waitUntilExit()
    return (process.terminationStatus, text, errorText)
  }
  /// The tool stands beside the test bundle.
  private func tool() throws -> URL {
    var folder = URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent()
    for argument in CommandLine.arguments where argument.contains(".xctest") {
      folder = URL(fileURLWithPath: argument).deletingLastPathComponent()
    }
    for _ in 0..<6 {
      let candidate = folder.appendingPathComponent("borealis")
      if FileManager.default.isExecutableFile(atPath: candidate.path) { return candidate }
      folder.deleteLastPathComponent()
    }
    throw CocoaError(.fileNoSuchFile)
  }
}
