import Borealis
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisClusterDirectory

/// The rules by which copies of the cluster definition merge, and its form in a backup.
@Suite struct ClusterDefinitionTests {
  /// The two files of one host's directory.
  private struct Directory {
    var file: ClusterFile
    var state: DefinitionState

    init(_ host: String, parameters: [String: String]? = nil) {
      file = ClusterFile(identifier: "shop", readers: 0, size: "local.small")
      file.host = ClusterFile.Host(name: host, listen: "127.0.0.1:1", etcd: [])
      file.parameters = parameters
      state = DefinitionState(file)
      record(at: 1)
    }
    mutating func record(at time: UInt64) { state.record(state.changes(in: file), now: time) }
    mutating func start(withDays days: Int) {
      file.backupDays = days
      state.ignoreRepeatedOptions(["backupDays"], in: &file)
      record(at: 5)
    }
    mutating func receive(from other: Directory) {
      state.definition.merge(other.state.definition)
      state.update(&file)
    }
  }

  @Test func aCopyThatWasNotEditedNeverOverwritesARevision() {
    var (edited, stale) = (Directory("a", parameters: ["x": "1", "y": "1"]), Directory("b", parameters: ["x": "1"]))
    edited.file.parameters = ["y": "2"]
    edited.record(at: 10)
    stale.record(at: 99)
    edited.receive(from: stale)
    stale.receive(from: edited)
    #expect(edited.file.parameters == ["y": "2"] && stale.file.parameters == ["y": "2"])
    #expect(stale.state.definition == edited.state.definition && stale.state.definition.revision == 1)
    #expect(stale.state.changes(in: stale.file).isEmpty)
  }
  @Test func editsOfDifferentSettingsAreBothKeptAndASlowClockStillWins() {
    var (one, other) = (Directory("a"), Directory("b"))
    one.file.parameters = ["x": "1"]
    one.record(at: 1000)
    (other.file.backupDays, other.file.readerScaling) = (7, "1-2 cpu 0.5")
    other.record(at: 5)
    other.receive(from: one)
    other.file.parameters?["x"] = "2"
    other.record(at: 6)
    one.receive(from: other)
    #expect(one.file.parameters == ["x": "2"] && one.file.backupDays == 7)
    #expect(one.file.readerScaling == nil, "a host's own settings stay with it")
  }
  @Test func anEditThatWasNotCheckedYetStaysInTheFileAndOutOfTheDefinition() {
    var (one, other) = (Directory("a"), Directory("b"))
    one.file.parameters = ["x": "invalid"]
    other.file.parameters = ["x": "1"]
    other.record(at: 5)
    one.receive(from: other)
    #expect(one.file.parameters == ["x": "invalid"] && one.state.accepted(one.file).parameters == ["x": "1"])
  }
  @Test func directoriesThatDifferedBeforeKeepTheirValuesUntilOneIsEdited() {
    var (one, other) = (Directory("a", parameters: ["x": "1", "y": "1"]), Directory("b", parameters: ["x": "2"]))
    one.receive(from: other)
    other.receive(from: one)
    #expect(one.file.parameters == ["x": "1", "y": "1"] && other.file.parameters == ["x": "2", "y": "1"])
    #expect(one.state.conflicts(in: one.file) == ["parameters/x"])
    one.file.parameters?["x"] = "2"
    one.record(at: 5)
    #expect(one.state.conflicts(in: one.file).isEmpty && one.file.parameters?["x"] == "2")
  }
  @Test func aRepeatedOptionIsNotAnEditButAChangedOneIs() {
    var host = Directory("a")
    host.start(withDays: 2)
    #expect(host.file.backupDays == 2)
    host.file.backupDays = 9
    host.record(at: 5)
    host.start(withDays: 2)
    #expect(host.file.backupDays == 9)
    host.start(withDays: 3)
    #expect(host.file.backupDays == 3)
  }

  @Test func theFirstFormatsAreRead() async throws {
    let folder = repositoryURL("Tests/EndToEnd/Machines/Fixtures").path
    var host = Directory("a", parameters: ["jit": "off"])
    host.file.backupDays = 7
    host.state = try #require(try DefinitionState.load(from: folder))
    host.receive(from: host)
    #expect(host.file.parameters == ["work_mem": "8MB"] && host.file.ports == ["cluster": 5432])
    let text = try #require(Files.text(of: folder + "/backup-definition.json"))
    let file = try await onThread(throwing: {
      var definition = try BackupDefinition(text: text, at: folder)
      try definition.unlock(password: "example")
      return definition.replacement()
    })
    #expect(file.parameters == ["work_mem": "8MB", "archive_command": "true"] && file.identifier == "shop")
    let error = #expect(throws: ControlError.self) { try ClusterDefinition(#"{"format":2}"#, at: "etcd") }
    #expect(error?.description.contains("etcd has format 2") == true)
  }

  @Test func theSecretsOfABackupNeedThePassword() async throws {
    let directory = FileManager.default.temporaryDirectory.appending(path: "definition-\(UUID().uuidString)").path
    defer { Files.removeAll(directory) }
    var file = ClusterFile(identifier: "shop", readers: 1, size: "local.medium")
    (file.engine, file.ports, file.backupTo) = ("postgresql", ["cluster": 5432], "/mnt/backups")
    file.parameters = ["work_mem": "8MB", "archive_command": "upload hunter2"]
    file.endpoints = [ClusterFile.Endpoint(name: "reports", kind: .reader, only: ["shop-2"])]
    let secrets = ["superuser-password": "it's $ecret\n", "ca.key": "private key", "ca.crt": "certificate"]
    let text = try await onThread(throwing: { [file] in
      try ServerSecrets(in: directory + "/old/postgresql/shop").write(secrets)
      return BackupDefinition(file, in: directory + "/old").text(revision: 3)
    })
    #expect(!text.contains("hunter2") && !text.contains("private key") && !text.contains("ecret\\n"))
    let history = BackupHistory(7, in: .inMemory())
    #expect(try await BackupDefinition.read(from: history) == nil)
    for stored in ["replaced", text] { _ = try await BackupDefinition.store(stored, in: history) }
    #expect(try await BackupDefinition.names(in: history).count == 1)
    let locked = try #require(try await BackupDefinition.read(from: history))

    let copy = locked.copy(named: "test")
    #expect(locked.isLocked && copy.parameters == ["work_mem": "8MB"] && copy.ports == nil && copy.backupTo == nil)
    #expect(copy.instances.map(\.identifier) == ["test-1", "test-2"] && copy.endpoints.first?.only == ["test-2"])
    let sentences = locked.differences(of: locked.replacement(), isReplacement: true).joined()
    #expect(sentences.contains("archive_command") && sentences.contains("The certificate authority is new"))

    let (wasRefused, unlocked) = try await onThread(throwing: {
      var definition = locked
      try definition.installSecrets(for: definition.replacement(), in: directory + "/locked")
      let wasRefused = (try? definition.unlock(password: "wrong")) == nil
      try definition.unlock(password: "it's $ecret")
      try definition.installSecrets(for: definition.replacement(), in: directory + "/new")
      return (wasRefused, definition)
    })
    #expect(wasRefused && unlocked.replacement() == file)
    #expect(unlocked.differences(of: file, isReplacement: true).isEmpty)
    #expect(ServerSecrets(in: directory + "/new/postgresql/shop").read() == secrets)
    #expect(ServerSecrets(in: directory + "/locked/postgresql/shop").read() == [ServerSecrets.unknownMark: ""])
  }
}
