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
        try await checkSessions(cluster.writer)
      }
      private func checkSessions(_ db: ClusterEndpoint) async throws {
        try await db.execute(
          "CREATE TABLE numbered (id INT AUTO_INCREMENT PRIMARY KEY); INSERT INTO numbered VALUES ()")
        for sql in [
          "USE information_schema", "SET sql_mode = ''", "SET @a = 1", "SET NAMES latin1", "SET foreign_key_checks = 0",
          "CREATE TEMPORARY TABLE a (v INT)", "SELECT GET_LOCK('a', 0)", "SELECT LAST_INSERT_ID()",
        ] {
          let error = await #expect(throws: SQLError.self) { try await db.execute(sql) }
          #expect(error?.message.contains("connect()") == true, "\(sql)")
        }
        for sql in ["SET NAMES utf8mb4", "SET autocommit = 1", "SET ROLE NONE", "SET innodb_lock_wait_timeout = 77"] {
          try await db.execute(sql)
        }
        #expect(try await db.rows("SELECT @@innodb_lock_wait_timeout")[0][0] == 77)
        let key: SQLValue = try await db.transaction { session in
          try session.execute("INSERT INTO numbered VALUES ()")
          return try session.query("SELECT LAST_INSERT_ID()")[0][0]
        }
        #expect(key == 2)
      }
    }

    @Suite struct QuietCopyTests {
      @Test(arguments: [MySQLFlavor.mysql, .mariadb])
      func aCloneRunsEventsOnlyOnRequest(flavor: MySQLFlavor) async throws {
        try await withEngine(flavor) { engine in
          try engine.parameters.set(["event_scheduler": "ON"])
          var configuration: ClusterConfiguration = ClusterConfiguration("orders") { Engine(engine) }
          configuration.healthChecks.timeoutMilliseconds = 20_000
          let states: [String] = try await Cluster.with(configuration) { original in
            var states: [String] = []
            for copy in [ClusterConfiguration("quiet"), ClusterConfiguration("live") { LiveCopy() }] {
              let clone: Cluster = try await original.clone(copy)
              states.append(try await clone.writer.rows("SELECT @@event_scheduler")[0].get(0))
              await clone.stop()
            }
            return states
          }
          #expect(states == ["OFF", "ON"])
        }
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
