import Borealis
import BorealisClusterDirectory
import BorealisEncryption
import BorealisMachines
import BorealisSystem
import Foundation
import Testing

@testable import BorealisLifecycle

/// Reads and rewraps real envelopes, which the simulator replaces with a model.
struct StoredKeyTests {
  private struct Place {
    let root: String = "/tmp/keys-\(UInt32.random(in: 0...UInt32.max))"
    var old: String { "file:\(root)/old" }
    var new: String { "file:\(root)/new" }
    var change: KeyChange { get throws { KeyChange(probe: try #require(KeyProbe(new).sample), others: [old]) } }

    func needs(_ place: KeyPlace, former: [String]? = nil) throws -> [String] {
      let found: StoredKeys = platform.keys(in: place, nodes: nil)
      #expect(found.failure == nil && found.missing == nil && !found.wrapped.isEmpty)
      var judge = KeyJudge(probes: [KeyProbe(new)], formerKeys: former ?? [old])
      return judge.needs(of: KeyItem(title: "", found: found, key: new)).map(\.key)
    }
    func write(_ folder: String, key: String) throws {
      let base = FolderSink(base: DirectoryBackupSink(at: root + "/backup"), folder: folder)
      let sink = EncryptedBackupSink(base, key: try KeyName.provider(key))
      try blocking { try await sink.write("object", [7]) }
    }
  }
  private func withKeys(_ body: @escaping @Sendable (Place) throws -> Void) async throws {
    try await onThread(throwing: {
      let place = Place()
      try Files.makeDirectory(place.root, mode: 0o700)
      defer { Files.removeAll(place.root) }
      for name in ["old", "new"] { try FileKey.create(at: "\(place.root)/\(name)") }
      try body(place)
    })
  }

  @Test func rewrapsEveryHistoryAndChainOfABackup() async throws {
    try await withKeys { place in
      let folders: [String] = [
        "0000000000000001/", "ffffffffffffffff/", "audit/a/1.encrypted/", "audit/b/2.encrypted/",
      ]
      for folder in folders { try place.write(folder, key: place.old) }
      let backup: KeyPlace = .backup(place.root + "/backup")
      #expect(platform.keys(in: backup, nodes: nil).wrapped.count == folders.count)
      #expect(try place.needs(backup) == [place.old])
      try platform.rewrap(backup, place.change)
      Files.removeAll(place.root + "/old")
      #expect(try place.needs(backup) == [])
      for folder in folders {
        let base = FolderSink(base: DirectoryBackupSink(at: place.root + "/backup"), folder: folder)
        let sink = EncryptedBackupSink(base, key: try KeyName.provider(place.new))
        let bytes: [UInt8] = try blocking { try await sink.read("object", nil) }
        #expect(bytes == [7])
      }
    }
  }

  @Test func theContentsOfAKeyDecideAndNotItsName() async throws {
    try await withKeys { place in
      try place.write("0000000000000001/", key: place.new)
      try Files.move(place.root + "/new", to: place.root + "/moved")
      try FileKey.create(at: place.root + "/new")
      let moved: String = "file:\(place.root)/moved"
      #expect(try place.needs(.backup(place.root + "/backup"), former: [place.old, moved]) == [moved])
      try FileManager.default.createSymbolicLink(atPath: place.root + "/link", withDestinationPath: "new")
      var judge = KeyJudge(probes: [KeyProbe(place.new)], formerKeys: [])
      let same: [String?] = [judge.currentKey(behind: "file:\(place.root)/link"), judge.currentKey(behind: moved)]
      #expect(same == [place.new, nil])
    }
  }

  @Test func aDamagedOrMissingDataKeyIsNotTakenForNone() async throws {
    try await withKeys { place in
      let backup: KeyPlace = .backup(place.root + "/backup")
      #expect(platform.keys(in: backup, nodes: nil).missing != nil)
      try place.write("0000000000000001/", key: place.old)
      let folder: String = place.root + "/backup/0000000000000001/zz.keys"
      for name in Files.names(in: folder) { try Files.write("damaged", to: "\(folder)/\(name)", mode: 0o600) }
      #expect(platform.keys(in: backup, nodes: nil).failure != nil)
    }
  }

  @Test(arguments: [false, true]) func rewrapsAStoppedClusterButNotItsLostCommits(hasBackend: Bool) async throws {
    try await withKeys { place in
      let (directory, keyring) = (place.root + "/cluster", Keyring(key: try KeyName.provider(place.old)))
      NamedBackend.registered.withLock {
        $0["key-test"] = { node, _, directory in
          try FileStorageBackend(directory: "\(directory)/own/\(node.node.value)")
        }
      }
      var file = ClusterFile(identifier: "shop", readers: 0, size: InstanceClass.localSmall.name)
      (file.key, file.replication, file.backend) = (place.old, "single", hasBackend ? "key-test" : nil)
      try ClusterDirectory.prepare(directory)
      try file.save(in: directory)
      #expect(platform.keys(in: .cluster(directory), nodes: nil).missing != nil)
      for node in StorageFleet.topology(for: try PluginRegistry.policy("single"), spares: 0) {
        let path: String = hasBackend ? "own/\(node.node.value)" : "zone-\(node.zone)/node-\(node.node.value)"
        try keyring.wrap(FileStorageBackend(directory: "\(directory)/\(path)")).close()
      }
      try keyring.protect(file.secretFolder(in: directory))
      file.secretFolder(in: directory).release()
      #expect(try place.needs(.cluster(directory)) == [place.old])
      try platform.rewrap(.cluster(directory), place.change)
      #expect(try place.needs(.cluster(directory)) == [])

      let envelope: [UInt8] = try keyring.newCipher().envelope
      let length: [UInt8] = withUnsafeBytes(of: UInt32(envelope.count).littleEndian) { Array($0) }
      let lost: [[UInt8]] = [[1, 2], EncryptedFormat.lostCommitsMagic, length, envelope]
      try Files.write(Array(lost.joined()), to: directory + "/lost-commits-1-2", mode: 0o600)
      #expect(try place.needs(.cluster(directory)) == [place.old])
    }
  }

  /// A key with versions in the form of Vault, which counts its requests to unwrap.
  private struct VersionedKey: KeyProvider {
    let name: String
    let state: Guarded<(version: Int, requests: Int)> = Guarded((1, 0))

    func wrap(_ dataKey: [UInt8]) -> [UInt8] { Array("vault:v\(state.withLock { $0.version }):".utf8) + dataKey }
    func unwrap(_ wrappedKey: [UInt8]) -> [UInt8] {
      state.withLock { $0.requests += 1 }
      return name == "unrelated" ? [] : Array(wrappedKey.suffix(32))
    }
  }
  @Test func aLongLivedKeyringGivesNewSecretsTheNewestVersion() async throws {
    try await withKeys { place in
      let key = VersionedKey(name: "versioned")
      let (keyring, folder) = (Keyring(key: key), SecretFolder(place.root))
      defer { folder.release() }
      _ = try keyring.newCipher()
      key.state.withLock { $0.version = 2 }
      try keyring.protect(folder)
      #expect(try folder.envelope().flatMap { WrappedKey(envelope: $0) }?.version == 2)
    }
  }
  @Test func secretsDoNotKeepAskingAnUnrelatedKey() async throws {
    try await withKeys { place in
      let (keyring, folder) = (Keyring(key: VersionedKey(name: "own")), SecretFolder(place.root))
      try keyring.protect(folder)
      defer { folder.release() }
      let other = VersionedKey(name: "unrelated")
      try withExtendedLifetime((keyring, Keyring(key: other))) { for _ in 0..<1000 { _ = try folder.sealed("text") } }
      // Tests that run at the same time can make the other keyring be asked too.
      #expect(other.state.withLock { $0.requests } < 1000)
    }
  }

  /// A sink in which each deletion coincides with that of all other objects, as by a process with another key.
  private struct ContendedSink: BackupSink {
    let base = InMemoryBackupSink()

    func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) { try await base.write(name, bytes) }
    func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
      try await base.read(name, range)
    }
    func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
      try await base.list(prefix, after: after, limit: limit)
    }
    func delete(_ name: String) async throws(BackupSinkError) {
      for object in try await base.listAll(EncryptedFormat.keyFolder) { try await base.delete(object.name) }
    }
  }
  @Test func twoRotationsInOppositeDirectionsLeaveADataKey() async throws {
    let (sink, old) = (ContendedSink(), VersionedKey(name: "old"))
    try await EncryptedBackupSink(sink, key: old).write("object", [7])
    try await Keyring(key: VersionedKey(name: "new"), otherKeys: [old]).rewrap(sink: sink)
    #expect(try await WrappedKey.all(inSink: sink).map(\.keyName) == ["new"])
  }
}
