import Borealis
import Testing

@Suite struct IncompleteStopTests {
  @Test(arguments: [false, true])
  func aStopWarnsIfTheBackupLacksCommits(isFailing: Bool) async throws {
    let sink = FaultyBackupSink(InMemoryBackupSink())
    let cluster = try await Cluster.start(
      ClusterConfiguration("shop") { Backup(to: BackupDestination("faulty", sink: sink)) })
    try await cluster.archive()
    if isFailing { sink.fault = .failsBeforeStoring }
    try await cluster.writer.execute("CREATE TABLE t (v)")
    await cluster.stop()
    let hasWarned = cluster.recentEvents.contains { $0.name == "backupWarning" }
    #expect(hasWarned == isFailing)
  }
}
