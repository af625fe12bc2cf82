import Borealis
import Testing

/// A sink in memory that refuses to delete holds.
private struct HoldKeepingSink: BackupSink {
  let base: InMemoryBackupSink = InMemoryBackupSink()

  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) { try await base.write(name, bytes) }
  func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    try await base.read(name, range)
  }
  func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    try await base.list(prefix, after: after, limit: limit)
  }
  func delete(_ name: String) async throws(BackupSinkError) {
    if name.contains("/holds/") { throw BackupSinkError(.denied, name) }
    try await base.delete(name)
  }
}

@Suite struct UnreleasedHoldTests {
  @Test func aHoldThatCannotBeReleasedIsReported() async throws {
    let destination = BackupDestination("memory:holds", sink: HoldKeepingSink())
    let cluster = try await Cluster.start(ClusterConfiguration("shop") { Backup(to: destination) })
    try await cluster.writer.execute("CREATE TABLE t (v)")

    let clone = try await cluster.clone("copy")
    await clone.stop()
    #expect(clone.recentEvents.contains { $0.name == "holdNotReleased" })

    let invalid = ClusterConfiguration("copy") { Readers(16) }
    let error = await #expect(throws: BackupError.self) { try await cluster.clone(invalid) }
    #expect(error?.description.contains("borealis backups release") == true)
    await cluster.stop()
  }
}
