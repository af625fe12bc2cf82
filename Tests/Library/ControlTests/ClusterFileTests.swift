import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisTestSupport
import Foundation
import Testing

/// `cluster.json` as people write it.
@Suite struct ClusterFileTests {
  private static let plain = """
    {
      "format": 1, "identifier": "shop", "engine": "postgresql", "replication": "aurora", "spares": 0,
      "zones": ["a", "b", "c"],
      "instances": [{"identifier": "shop-1", "role": "writer", "size": "local.small", "tier": 1, "zone": "a"}],
      "endpoints": [], "ports": {"cluster": 5432},
      "parameters": {"work_mem": "64MB"}
    }
    """

  private func load(_ data: Data) throws -> ClusterFile? {
    let directory = FileManager.default.temporaryDirectory.appending(path: "cluster-file-\(UUID().uuidString)").path
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: directory) }
    try data.write(to: URL(filePath: ClusterFile.path(in: directory)))
    return try ClusterFile.load(from: directory)
  }

  /// Editors of all systems save the same file.
  @Test func marksEncodingsAndLineEndsMeanNothing() throws {
    let right = try #require(try load(Data(Self.plain.utf8)))
    let windows = Self.plain.replacing("\n", with: "\r\n")
    for data in [
      Data(("\u{FEFF}" + Self.plain).utf8), Data(windows.utf8),
      Data([0xFF, 0xFE]) + windows.data(using: .utf16LittleEndian)!,
      Data([0xFE, 0xFF]) + windows.data(using: .utf16BigEndian)!, Data(("\n\n" + Self.plain + "\n\n").utf8),
    ] { #expect(try load(data) == right) }
  }
  @Test func letterCaseMeansNothingInTheProgramsOwnWords() throws {
    var text = Self.plain
    for word in ["postgresql", "engine", "aurora", "instances", "role", "writer", "local.small"] {
      text.replace(word, with: word.uppercased())
    }
    #expect(try load(Data(text.utf8)) == load(Data(Self.plain.utf8)))
  }
  @Test func parametersAreTakenAsTheyAreShown() throws {
    let text = Self.plain.replacing(
      "\"work_mem\": \"64MB\"",
      with: "\"TimeZone\": \"Europe/Berlin\", \"max_connections\": 200, \"jit\": false, \"random_page_cost\": 1.1")
    let file = try #require(try load(Data(text.utf8)))
    #expect(
      file.parameters == [
        "timezone": "Europe/Berlin", "max_connections": "200", "jit": "off", "random_page_cost": "1.1",
      ])
  }
  @Test(arguments: [
    ("\"parameters\"", "\"parameter\"", ["line 6", "parameter", "did you mean 'parameters'?"]),
    ("\"tier\"", "\"teir\"", ["line 4", "teir", "'tier'"]), ("5432", "99999", ["line 5", "cluster", "1 to 65535"]),
    ("\"spares\": 0", "\"spares\": \"none\"", ["line 2", "spares must be a number"]),
    ("\"tier\": 1", "\"tier\": 1.5", ["line 4", "tier", "0 to 15"]),
    ("\"size\": \"local.small\", ", "", ["'size' is missing in instances[0]"]),
    ("\"zones\": [", "\"zones\" [", ["not valid JSON, line 3", "colon"]),
    ("\"64MB\"", "[1]", ["line 6", "work_mem"]),
    // A text that ends early, as an editor leaves it when the disk is full.
    ("\"parameters\": {\"work_mem\": \"64MB\"}\n}", "\"parameters\": {", ["line 6", "ends before the closing }"]),
    ("\"spares\"", "// none\n  \"spares\"", ["line 2", "comments"]),
    ("\"work_mem\": ", "\"WORK_MEM\": \"1MB\", \"work_mem\": ", ["line 6", "twice"]),
    ("\"endpoints\": []", "\"spares\": 1", ["line 5", "'spares' is specified twice"]),
    ("\"writer\"", "\"master\"", ["line 4", "invalid role 'master'", "writer"]),
    ("postgresql", "oracle", ["line 2", "invalid engine 'oracle'", "sqlite, postgresql"]),
    ("\"endpoints\": []", "\"Spares\": 1", ["line 5", "'spares' is specified twice"]),
    ("local.small", "local.smal", ["line 4", "'local.smal' is not an instance class"]),
    ("\"aurora\"", "aurora", ["line 2", "aurora"]),
    ("5432", "\"5432\"", ["line 5", "number"]), ("[\"a\", \"b\", \"c\"]", "3", ["line 3", "zones must be an array"]),
  ])
  func whatIsWrongIsToldWithItsLine(right: String, wrong: String, words: [String]) throws {
    let error = #expect(throws: ControlError.self) { try load(Data(Self.plain.replacing(right, with: wrong).utf8)) }
    for word in words { #expect(error?.description.contains(word) == true, "\(String(describing: error))") }
  }
  /// What this version writes it can read.
  @Test func everySettingIsKnown() throws {
    var file = ClusterFile(identifier: "shop", readers: 2, size: "local.small")
    file.ports = ["cluster": 1]
    file.parameters = ["a": "b"]
    file.isBegun = true
    let directory = FileManager.default.temporaryDirectory.appending(path: "cluster-file-\(UUID().uuidString)").path
    defer { try? FileManager.default.removeItem(atPath: directory) }
    try file.save(in: directory)
    #expect(try ClusterFile.load(from: directory) == file)
  }

  private func withFile(_ body: (String) throws -> Void) throws {
    let directory = FileManager.default.temporaryDirectory.appending(path: "cluster-file-\(UUID().uuidString)").path
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: directory) }
    try Data(Self.plain.utf8).write(to: URL(filePath: ClusterFile.path(in: directory)))
    try body(directory)
  }
  /// Somebody edits the file of a cluster that runs, which then fails over and gets a reader.
  @Test func changesOfTheClusterAndOfPeopleAreBothKept() throws {
    try withFile { directory in
      let before = try #require(try ClusterFile.load(from: directory))
      let edited = Self.plain.replacing("\"spares\": 0", with: "\"spares\": 3").replacing("64MB", with: "1GB")
        .replacing("\"tier\": 1", with: "\"tier\": 7")
      try Data(edited.utf8).write(to: URL(filePath: ClusterFile.path(in: directory)))
      // Nothing has changed in the cluster: the file stays as it is, to the letter.
      #expect(try before.save(in: directory, since: before).putAside == nil)
      #expect(try String(contentsOfFile: ClusterFile.path(in: directory), encoding: .utf8) == edited)

      var now = before
      now.instances[0].role = .reader
      now.instances.append(ClusterFile(identifier: "x", readers: 0, size: "local.small").instances[0])
      now.ports?["reader"] = 5433
      let written = try now.save(in: directory, since: before)
      let found = try #require(try ClusterFile.load(from: directory))
      #expect(found == written.file && found.spares == 3 && found.parameters == ["work_mem": "1GB"])
      #expect(
        found.instances.map(\.identifier) == ["shop-1", "x-1"] && found.instances.map(\.role) == [.reader, .writer])
      #expect(found.instances[0].tier == 7 && found.ports == ["cluster": 5432, "reader": 5433])
    }
  }
  @Test func aFileThatIsNotUnderstoodIsPutAsideAndNotLost() throws {
    try withFile { directory in
      let before = try #require(try ClusterFile.load(from: directory))
      let path = ClusterFile.path(in: directory)
      let edited = Self.plain.replacing("\"spares\"", with: "\"spare\"")
      try Data(edited.utf8).write(to: URL(filePath: path))
      #expect(try before.save(in: directory, since: before).putAside == nil)
      #expect(try String(contentsOfFile: path, encoding: .utf8) == edited)
      var now = before
      now.instances[0].tier = 3
      let aside = try #require(try now.save(in: directory, since: before).putAside)
      #expect(aside.reason.contains("'spare'"))
      #expect(try String(contentsOfFile: aside.path, encoding: .utf8) == edited)
      #expect(try ClusterFile.load(from: directory) == now)
    }
  }

  @Test func theSpoolStaysInTheClustersFile() async throws {
    try await withTemporaryPath { directory in
      try ClusterDirectory.prepare(directory)
      var file = ClusterFile(identifier: "shop", readers: 0, size: InstanceClass.localSmall.name)
      (file.backupTo, file.backupSpool) = (directory + "/far", true)
      try file.save(in: directory)
      let found = try #require(try ClusterFile.load(from: directory))
      var configuration = try found.configuration(in: directory)
      #expect(configuration.backup.place?.sink is DirectoryBackupSink, "other processes keep out of the spool")
      found.addSpool(to: &configuration, in: directory)
      #expect(configuration.backup.place?.sink is SpoolingBackupSink)
    }
  }
}
