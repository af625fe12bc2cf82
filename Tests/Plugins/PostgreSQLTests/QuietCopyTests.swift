import Borealis
import BorealisTestSupport
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  /// Clones in Swift, which share the engine and therefore the parameters of their original.
  @Suite(.serialized) struct QuietCopyTests {
    private static func configuration(_ name: String, _ engine: PostgreSQLEngine, in path: String)
      -> ClusterConfiguration
    {
      ClusterConfiguration(name) {
        Engine(engine)
        Storage(.files(at: "\(path)/\(name)"), replication: .single)
        HealthChecks.patient
      }
    }
    /// Stops a cluster, and returns the settings with which it has run and whether its status has reported them.
    private static func outcome(of cluster: Cluster) async throws -> String {
      let rows: [SQLRow] = try await cluster.writer.rows(
        """
        SELECT concat_ws(' ', current_setting('archive_mode'), current_setting('max_logical_replication_workers'),
          current_setting('borealis.scheduled_jobs', true))
        """)
      let isReported: Bool = await cluster.status().disabledActions != nil
      await cluster.stop()
      return try rows[0].get(0, as: String.self) + (isReported ? ", reported" : "")
    }

    @Test func aCopyStaysQuietUntilItIsStartedLive() async throws {
      let directory: TemporaryDirectory = try TemporaryDirectory()
      defer { withExtendedLifetime(directory) {} }
      try await withEngine({ $0.parameters = ["archive_mode": "on", "archive_command": "true"] }) { engine in
        let original: Cluster = try await Cluster.start(Self.configuration("orders", engine, in: directory.path))
        let plain: ClusterConfiguration = Self.configuration("copy", engine, in: directory.path)
        var live: ClusterConfiguration = plain
        LiveCopy().add(to: &live)
        var outcomes: [String] = [
          try await Self.outcome(of: original.clone(plain)), try await Self.outcome(of: original),
        ]
        for configuration in [plain, live, plain] {
          outcomes.append(try await Self.outcome(of: Cluster.start(configuration)))
        }
        #expect(outcomes == ["off 0 off, reported", "on 4", "off 0 off, reported", "on 4", "on 4"])
      }
    }
  }
}
