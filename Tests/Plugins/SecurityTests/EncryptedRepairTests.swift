import Borealis
import BorealisEncryption
import BorealisTestSupport
import Testing

@Suite struct EncryptedRepairTests {
  @Test("an encrypted part is repaired after a restart, although some of its other pages have changed")
  func flippedBit() async throws {
    let (key, directory, sink) = (try TestKey(), try TemporaryDirectory(), InMemoryBackupSink())
    func start() async throws -> Cluster {
      try await Cluster.start(
        ClusterConfiguration("shop") {
          Storage(.files(at: directory.path), replication: .single)
          Backup(to: BackupDestination("test", sink: sink))
          Encryption(key: key)
        })
    }
    func verify() async throws -> [String] {
      try await BackupHistory.find(in: BackupDestination("test", sink: sink).encrypted(with: key)).verify()
    }
    var cluster = try await start()
    try await cluster.writer.execute("CREATE TABLE hot (v); CREATE TABLE cold (v)")
    try await cluster.archive()
    try await cluster.writer.execute("INSERT INTO cold VALUES (randomblob(600000))")
    try await cluster.writeBaseBackup(isFull: true)
    try await cluster.snapshot("before")
    try await cluster.writer.execute("INSERT INTO hot VALUES (1)")
    await cluster.stop()

    let parts = try await sink.list("", after: nil, limit: 1000).filter { $0.name.contains("/pages/") }
    let name = try #require(parts.max { $0.size < $1.size }).name
    let original = try await sink.read(name, nil)
    var bytes = original
    bytes[bytes.count / 2] ^= 1
    try await sink.delete(name)
    try await sink.write(name, bytes)
    #expect(try await verify().contains { $0.contains(name) })

    cluster = try await start()
    #expect(try await cluster.repairBackup() == nil)
    await cluster.stop()
    let isRebuilt = try await sink.read(name, nil) == original
    #expect(isRebuilt)
    #expect(try await verify() == [])
    withExtendedLifetime(directory) {}
  }
}
