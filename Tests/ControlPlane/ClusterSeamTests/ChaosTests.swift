import Borealis
import BorealisTestSupport
import Testing

@Suite struct ChaosTests {
  @Test func aFaultOfAnInstanceIsRefusedWhileTheClusterIsPaused() async throws {
    let configuration = ClusterConfiguration("shop") { Writer(ServerlessScaler(0...4, pauseAfter: .seconds(1))) }
    try await Cluster.with(configuration) { cluster in
      try await waitUntil("the pause") { await cluster.isPaused }
      let chaos = cluster.chaos
      let errors: [ClusterError?] = [
        await #expect(throws: ClusterError.self) { try await chaos.killWriter() },
        await #expect(throws: ClusterError.self) { try await chaos.killWriterDuringNextCommit() },
        await #expect(throws: ClusterError.self) { try await chaos.kill("shop-1") },
        await #expect(throws: ClusterError.self) { try await chaos.isolate("shop-1") },
      ]
      #expect(errors.allSatisfy { $0.map { "\($0)" }?.contains("is paused") == true })
      let connection = try await cluster.writer.connect()
      defer { connection.close() }
      try await cluster.resume()
      try await chaos.killWriterDuringNextCommit()
      let error = await #expect(throws: SQLError.self) { try await connection.execute("CREATE TABLE t (n)") }
      #expect(error?.isOutcomeUnknown == true)
    }
  }

  @Test func anInstanceThatIsDownCannotBeIsolated() async throws {
    try await Cluster.with(ClusterConfiguration("shop") { Reader(zone: "c") }) { cluster in
      try await cluster.chaos.loseZone("c")
      try await waitUntil("the reader has failed") { cluster.instance("shop-2").targets.isEmpty }
      let error = await #expect(throws: ClusterError.self) { try await cluster.chaos.isolate("shop-2") }
      #expect(error.map { "\($0)" }?.contains("is not available") == true)
    }
  }
}
