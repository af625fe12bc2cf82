import Borealis
import Testing

@testable import BorealisCluster

extension Cluster {
  /// Acts as a host that loses the writer role just after it has opened the volume.
  fileprivate func refuseNextWriter() {
    hosts = OtherHosts()
    setRoleCheck { isOpen in isOpen ? "the role has moved" : nil }
  }
}

/// Changes to a cluster during which its surroundings fail.
@Suite struct InterruptedChangeTests {
  @Test func aBacktrackKeepsItsHoldIfTheNewWriterIsRefused() async throws {
    let cluster = try await Cluster.start(ClusterConfiguration("shop") { Readers(1) })
    try await cluster.writer.execute("CREATE TABLE t (v)")
    try await cluster.archive()
    let history = try await cluster.backups()
    await cluster.refuseNextWriter()
    let error = await #expect(throws: BackupError.self) { try await cluster.backtrack(to: .latest) }
    #expect(error?.description.contains("the role has moved") == true)
    let holds = try await history.summary().holds
    #expect(!holds.isEmpty)
    await cluster.stop()
  }

  @Test(arguments: [FailoverReport.Cause.planned, .writerEnded])
  func aFailoverTakesNoTimeIfTheClockIsSetBack(cause: FailoverReport.Cause) {
    let report = FailoverReport(
      cause: cause, oldWriter: "a", newWriter: "b", oldEpoch: 1, newEpoch: 2, failedAt: 100, detectedAt: 110,
      fencedAt: 10, promotedAt: 20, endpointMovedAt: 30)
    #expect(report.milliseconds == 0)
  }
}
