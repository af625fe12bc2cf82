#if MySQL
  import Borealis
  import BorealisConformance
  import BorealisTestSupport
  import Testing

  @testable import BorealisMySQL

  /// The tests that start real servers, which run one at a time.
  ///
  /// Without a server they fail, and the failure says how to install one.
  @Suite(.serialized) enum ServerTests {
    @Suite struct SmokeTests {
      /// Uses MySQL if it is installed, and MariaDB otherwise.
      @Test func aClusterKeepsItsRowsAcrossARestartOfTheWriter() async throws {
        let hasMySQL = try await onOwnThread { (try? MySQLInstallation.find(.mysql)) != nil }
        try await withEngine(hasMySQL ? .mysql : .mariadb) { engine in
          var patient = HealthChecks()
          patient.timeoutMilliseconds = 20_000
          let checks = patient
          let cluster = try await Cluster.start(
            ClusterConfiguration("orders") {
              Engine(engine)
              Writer()
              checks
            })
          do { try await writeAndRestart(cluster) } catch { Issue.record(error) }
          await cluster.stop()
        }
      }
      private func writeAndRestart(_ cluster: Cluster) async throws {
        try await cluster.writer.execute("CREATE TABLE t (id INT PRIMARY KEY, v TEXT)")
        try await cluster.writer.execute("INSERT INTO t VALUES ($1, $2)", 1, "one")
        _ = try await cluster.chaos.killWriter()
        var rows: [[SQLValue]] = []
        try await eventually("the next writer answers") {
          rows = try await cluster.writer.rows("SELECT id, v FROM t").map(\.values)
          return true
        }
        let expected: [[SQLValue]] = [[1, "one"]]
        #expect(rows == expected)
      }
    }

    @Suite struct MySQLConformanceTests {
      @Test(arguments: ComputeEngineConformance.checks)
      func conforms(check: ComputeEngineConformance.Check) async throws {
        try await withEngine(.mysql) { try await check.run($0, patienceMilliseconds: 120_000) }
      }
    }
    @Suite struct MariaDBConformanceTests {
      @Test(arguments: ComputeEngineConformance.checks)
      func conforms(check: ComputeEngineConformance.Check) async throws {
        try await withEngine(.mariadb) { try await check.run($0, patienceMilliseconds: 120_000) }
      }
    }

    @Suite struct MySQLBehaviorTests {
      @Test func checksOnOneCluster() async throws { try await BehaviorChecks.run(.mysql) }
    }
    @Suite struct MariaDBBehaviorTests {
      @Test func checksOnOneCluster() async throws { try await BehaviorChecks.run(.mariadb) }
    }

    @Suite struct MySQLFlushTests {
      @Test func commitsWaitForTheQuorum() async throws { try await FlushChecks.commitsWaitForTheQuorum(.mysql) }
      @Test func aMissingFlushIsDetected() async throws { try await FlushChecks.aMissingFlushIsDetected(.mysql) }
    }
    @Suite struct MariaDBFlushTests {
      @Test func commitsWaitForTheQuorum() async throws { try await FlushChecks.commitsWaitForTheQuorum(.mariadb) }
      @Test func aMissingFlushIsDetected() async throws { try await FlushChecks.aMissingFlushIsDetected(.mariadb) }
    }
  }
#endif
