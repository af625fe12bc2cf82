import BorealisLeadership
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisMachines

private struct UnsuitableEngine: ComputeEngine {
  var name: String { SQLiteEngine().name }

  func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
    try await SQLiteEngine().start(start)
  }
  func writerObstacle(of cluster: String) -> String? { "it sorts differently" }
}

@Suite struct RestrictedEngineTests {
  @Test func theWriterIsNotHandedToAHostThatWouldRefuseIt() async throws {
    try await TestMachines.with { machines in
      let first = try await machines.writingHost()
      var options = ClusterHost.Options("two", nodes: machines.addresses)
      options.failover = ClusterHost.FailoverOptions(listening: "127.0.0.1:0", store: machines.store)
      var configuration = ClusterConfiguration("orders") { Writer() }
      configuration.engine = UnsuitableEngine()
      let second = try await ClusterHost.start(configuration, options)
      machines.atEnd { await second.stop() }
      try await eventually("the second host reports a tier after all valid ones") {
        first.state.withLock { $0.detector.recentStates(now: SystemClock.now) }.contains {
          $0.reachesQuorum && $0.tier > PromotionTier.range.upperBound
        }
      }
      #expect(try await first.handOver(to: nil) == nil)
      #expect(machines.assignment?.host == first.name)
    }
  }
}
