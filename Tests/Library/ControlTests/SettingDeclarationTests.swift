import Borealis
import BorealisEncryption
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisClusterDirectory

@Suite struct SettingDeclarationTests {
  private static let plain = ClusterFile(identifier: "shop", readers: 0, size: "local.small")

  @Test func oneDeclarationReachesEverything() async throws {
    let setting = ClusterSetting(
      "spareLimit", nil, .region, .restart, copy: .restore, default: "0", "An example.",
      values: .range(1...9), formatLevel: FormatLevel.supported,
      apply: { (limit: Int?, cluster) in if let limit { cluster.storage.spares = limit } })
    PluginRegistry.state.withLock { $0.settings = [setting] }
    var file = Self.plain
    file.host = ClusterFile.Host(name: "a", listen: "127.0.0.1:1", etcd: [])
    // The options and `borealis set`.
    #expect(throws: ControlError.self) { try file.assign("spareLimit", "10") }
    try file.assign("sparelimit", "7")
    #expect(file.listing.contains { $0.name == "spareLimit" && $0.value == "7" && $0.applies == "at a restart" })
    // The file and the running cluster.
    try withTemporaryDirectory { directory in
      try file.save(in: directory)
      #expect(try ClusterFile.load(from: directory) == file)
      #expect(try file.configuration(in: directory).storage.spares == 7)
    }
    // Another host receives it, and a new Region starts with it.
    var other = Self.plain
    other.host = ClusterFile.Host(name: "b", listen: "127.0.0.1:2", etcd: [])
    var state = DefinitionState(other)
    state.definition.change(file.settings.mapValues { $0 }, now: 1)
    state.update(&other)
    var region = Self.plain
    region.inherit(from: file, except: [])
    #expect(other[stored: "spareLimit"] == 7 && region[stored: "spareLimit"] == 7)
    // The backup, the report of differences and the reference page.
    let backup = try BackupDefinition(text: BackupDefinition(file, in: "/nonexistent").text(revision: 1), at: "")
    #expect(backup.copy(named: "copy")[stored: "spareLimit"] == 7)
    let differences = backup.differences(of: Self.plain, isReplacement: false)
    #expect(differences.contains("The setting spareLimit has the default; the original had 7."))
    #expect(GeneratedPages.settings(ClusterSetting.all).contains("| `spareLimit` | 0 | At a restart | All hosts |"))
    // The refusal until the upgrade is finished, for a stopped cluster and for a running one on other machines.
    func refusal(_ old: ClusterFile, in directory: String, running: Int? = nil) -> String {
      var new = old
      new[stored: "spareLimit"] = 7
      do { try new.checkChange(from: old, in: directory, formatLevel: running) } catch { return "\(error)" }
      return ""
    }
    try withTemporaryDirectory { directory in
      var old = Self.plain
      let store = FileMetadataStore(directory: directory)
      var metadata = VolumeMetadata(
        volume: VolumeID(1), epoch: .zero, pageSize: 8192, extentPages: 1, groupPages: 1, policy: "single",
        allocationLimit: 1)
      (old.isBegun, metadata.formatLevel) = (nil, FormatLevel.previous)
      try store.create(metadata)
      #expect(refusal(old, in: directory).contains("`borealis upgrade finish DIRECTORY`"))
      _ = try store.change(.raise(formatLevel: FormatLevel.supported))
      #expect(refusal(old, in: directory) == "")
      old.nodes = ["127.0.0.1:1"]
      #expect(refusal(old, in: directory).contains("start it first"))
      #expect(refusal(old, in: directory, running: FormatLevel.previous).contains("upgrade finish"))
      #expect(refusal(old, in: directory, running: FormatLevel.supported) == "")
    }
  }

  @Test(arguments: [
    ("backupDays", "7d", "7"), ("backupDays", "30d", "30"), ("maxReaderLag", "500ms", "0.5"),
    ("allow", "10.0.0.1, 10.1.0.0/16", #"["10.0.0.1/32","10.1.0.0/16"]"#),
    ("allow", "none", "[]"), ("allow", "all", nil), ("storageTier", "IO-Optimized", #""io-optimized""#),
    ("storageTier", "standard", nil), ("healthChecks.failuresMax", "5", #"{"failuresMax":5}"#),
    ("parallelQuery", "false", nil), ("ports.cluster", "5432", #"{"cluster":5432}"#), ("spares", "0", "0"),
    ("parameters.Pg_Stat_Statements.Max", "100", #"{"pg_stat_statements.max":"100"}"#),
    ("parameters.log_statement", "none", #"{"log_statement":"none"}"#), ("database", "123", #""123""#),
    ("localCache", "OFF", #""off""#), ("localCache", "auto", nil), ("localCache", "1.5 GB", #""1536MiB""#),
    ("localCache", "/a,b", #""/a,b""#), ("localCache", "/a,b, 2g", #""/a,b,2GiB""#),
  ])
  func textsBecomeValues(name: String, text: String, json: String?) throws {
    var file = Self.plain
    try file.assign(name, text)
    #expect(try ClusterSetting.named(name).json(file) == json)
  }

  @Test(arguments: [
    ("backupDay", "7", "did you mean 'backupDays'"), ("backupDays", "36", "1 to 35"), ("balancing", "x", "zone-aware"),
    ("healthChecks.failures", "5", "failuresMax"), ("healthChecks.failuresMax", "0", "specify 1 or more"),
    ("healthChecks.failuresMax", "-1", "invalid value"), ("parallelQuery", "maybe", "true or false"),
    ("replication", "single", "new cluster"), ("key", "file:/a", "borealis key rotate"),
    ("spares", "default", "missing"),
    ("allow", "10.0.0.0/8", "sqlite does not support allow-lists"), ("isBegun", "true", "cannot be changed"),
    ("backupScrubDays", "366", "1 to 365"), ("backupScrubDays", "12h", "whole days"),
    ("backupDays.x", "1", "must be a number"), ("maxReaderLag", "1e400", "invalid value"),
    ("localCache", "100", "a size such as"), ("localCache", "1MiB", "at least 16 MiB"),
    ("localCache", "cache,1GiB", "absolute path"), ("localCache", "/nonexistent", "existing, writable directory"),
  ])
  func invalidChangesAreRefused(name: String, text: String, reason: String) {
    let error = #expect(throws: ControlError.self) {
      var file = Self.plain
      try file.assign(name, text)
      try file.checkChange(from: Self.plain, in: "/nonexistent")
    }
    #expect(error?.description.contains(reason) == true, "\(error?.description ?? "")")
  }

  @Test func aSealedTextIsAuthenticatedAndItsFormatIsRead() throws {
    let fixture = repositoryURL("Tests/EndToEnd/Machines/Fixtures/sealed-text-2.txt")
    let sealed = try String(contentsOf: fixture, encoding: .utf8).trimmingCharacters(in: .newlines)
    #expect(SealedText.open(sealed, password: "example") == "a secret")
    for changed in [String(sealed.dropLast(2)), sealed + "00", "2:", "2:00", ""] {
      #expect(SealedText.open(changed, password: "example") == nil)
    }
  }
}
