import BorealisMachines
import Testing

/// One call starts a configuration with Regions or without.
@Suite struct DeploymentTests {
  @Test(arguments: [false, true])
  func theSameCodeRunsBoth(hasRegions: Bool) async throws {
    let configuration = ClusterConfiguration("orders") {
      Writer()
      if hasRegions { Region("far") }
    }
    let writer = try await Deployment.with(configuration) { deployment in
      try await deployment.writer.execute("CREATE TABLE t (id INTEGER); INSERT INTO t VALUES (7)")
      #expect(deployment.globalDatabase?.regions == (hasRegions ? ["primary", "far"] : nil))
      let first = try deployment.primary
      try await deployment.globalDatabase?.switchover(to: "far")
      #expect((try deployment.primary !== first) == hasRegions)
      #expect(try await deployment.writer.execute("UPDATE t SET id = 8 WHERE id = 7") == 1)
      return deployment.writer
    }
    await #expect(throws: SQLError.self, "the deployment has stopped") { try await writer.execute("SELECT 1") }
  }
}
