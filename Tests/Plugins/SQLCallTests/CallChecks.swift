import Borealis
import BorealisMount
import BorealisPostgreSQL
import BorealisTestSupport
import Foundation
import Testing

#if MySQL
  import BorealisMySQL
#endif

/// Checks that share one cluster, because a server takes seconds to start.
struct CallChecks: Sendable {
  enum Kind: Sendable { case sqlite, postgreSQL, mariaDB, mysql }
  let kind: Kind
  let cluster: Cluster
  var db: ClusterEndpoint { cluster.writer.with(connectTimeout: .seconds(300)) }
  var isMySQL: Bool { kind == .mariaDB || kind == .mysql }

  /// Runs all checks, each with an empty table `t`, and continues after one has failed.
  static func run(_ kind: Kind, on engine: any ComputeEngine) async throws {
    var patient = HealthChecks()
    patient.timeoutMilliseconds = 120_000
    let health = patient
    let cluster = try await Cluster.start(
      ClusterConfiguration("calls") {
        Engine(engine)
        Writer()
        health
      })
    let checks = CallChecks(kind: kind, cluster: cluster)
    for (index, check) in (checks.valueChecks + checks.transactionChecks).enumerated() {
      do {
        try await checks.db.execute("DROP TABLE IF EXISTS t; CREATE TABLE t (id INT PRIMARY KEY)")
        try await check()
      } catch { Issue.record(error, "in check \(index)") }
    }
    await cluster.stop()
  }

  func ids() async throws -> [Int] { try await db.rows("SELECT id FROM t ORDER BY id").map { try $0.get(0) } }
  /// Returns the error of a call that must fail.
  func failure(at place: SourceLocation = #_sourceLocation, _ call: () async throws -> Void) async throws -> SQLError {
    try await #require(throws: SQLError.self, sourceLocation: place) { try await call() }
  }
}

@Suite(.timeLimit(.minutes(10))) struct SQLiteCallTests {
  @Test func callsKeepTheirPromises() async throws { try await CallChecks.run(.sqlite, on: SQLiteEngine()) }
}

@Suite(.serialized, .timeLimit(.minutes(20))) struct ServerCallTests {
  @Test func postgreSQL() async throws {
    try await withServerDirectory { directory in
      var options = PostgreSQLOptions()
      options.encryption = .none
      try await CallChecks.run(
        .postgreSQL, on: try PostgreSQLEngine(at: directory, mounter: FUSEMounter(), options: options))
    }
  }
  #if MySQL
    @Test func mariaDB() async throws { try await run(.mariaDB, .mariadb) }
    @Test func mysql() async throws { try await run(.mysql, .mysql) }

    private func run(_ kind: CallChecks.Kind, _ flavor: MySQLFlavor) async throws {
      try await withServerDirectory { directory in
        var options = MySQLOptions(flavor: flavor)
        options.progressTimeout = .seconds(300)
        try await CallChecks.run(kind, on: try MySQLEngine(at: directory, mounter: FUSEMounter(), options: options))
      }
    }
  #endif
}
