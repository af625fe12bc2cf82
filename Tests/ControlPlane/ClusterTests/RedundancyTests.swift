import Borealis
import BorealisTestSupport
import Foundation
import Synchronization
import Testing

@Suite struct RedundancyTests {
  /// A disk whose flushes block while it hangs, without an error.
  private final class HangingDisk: WrappingStorageBackend {
    let base: any StorageBackend = InMemoryStorageBackend()
    let hangs = Atomic(false)

    var queuesLogJobs: Bool { false }
    var leadership: (any FlushLeadership)? { nil }
    func begin(_ job: StorageJob, for lane: any LogLane) -> Bool { false }
    func sync(_ file: StorageFile) throws(StorageBackendError) {
      while hangs.load(ordering: .relaxed) { Thread.sleep(forTimeInterval: 0.01) }
      try base.sync(file)
    }
  }

  @Test func aCopyOnADiskThatHangsIsReportedAlthoughItLacksFewRecords() async throws {
    let directory = NSTemporaryDirectory() + "borealis-\(UUID().uuidString)"
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let disk = HangingDisk()
    let configuration = ClusterConfiguration("orders") {
      Storage(
        .custom(metadataIn: directory) { place -> any StorageBackend in
          place.node == NodeID(5) ? disk : InMemoryStorageBackend()
        })
    }
    try await Cluster.with(configuration) { cluster in
      func isReported() async -> Bool {
        var check = HealthCheck()
        check.maxLag = .milliseconds(500)
        return check.findings(in: HealthCheck.Observation(await cluster.status(), now: 0)).contains {
          $0.reason == "storage-node-behind" && $0.subject == "n5"
        }
      }
      disk.hangs.store(true, ordering: .relaxed)
      defer { disk.hangs.store(false, ordering: .relaxed) }
      try await cluster.writer.execute("CREATE TABLE t (id INTEGER)")
      try await eventually("the lag is reported") { await isReported() }
      disk.hangs.store(false, ordering: .relaxed)
      try await eventually("the copy catches up") { await cluster.status().nodes[5].lagMilliseconds == nil }
    }
  }
}
