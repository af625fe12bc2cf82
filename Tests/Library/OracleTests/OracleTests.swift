import Borealis
import BorealisMount
import BorealisMySQL
import BorealisPostgreSQL
import BorealisTestSupport
import Testing

/// Runs generated programs on an endpoint, and compares each call with a plain connection of its caller.
///
/// `BOREALIS_ORACLE_SEED` is the seed of the first program, and `BOREALIS_ORACLE_PROGRAMS` is their number. A seed
/// decides the calls and the faults, but not their timing.
@Suite(.serialized) struct OracleTests {
  @Test func sqlite() async throws { try await Campaign.run(.sqlite, programs: 24) { _ in SQLiteEngine() } }

  @Test func postgresql() async throws {
    try await Campaign.run(.postgresql, programs: 8) { try PostgreSQLEngine(at: $0, mounter: FUSEMounter()) }
  }

  #if MySQL
    @Test func mariadb() async throws {
      try await Campaign.run(.mariadb, programs: 8) {
        try MySQLEngine(at: $0, mounter: FUSEMounter(), options: MySQLOptions(flavor: .mariadb))
      }
    }
    @Test func mysql() async throws {
      try await Campaign.run(.mysql, programs: 8) {
        try MySQLEngine(at: $0, mounter: FUSEMounter(), options: MySQLOptions(flavor: .mysql))
      }
    }
  #endif
}

/// A series of programs on one pair of clusters.
private struct Campaign {
  private static let callersMax: Int = 4
  private static let scenariosPerCaller: Int = 16

  let dialect: Dialect
  let tested: Cluster
  let reference: Cluster

  static func run(_ dialect: Dialect, programs: UInt64, engine: (String) throws -> any ComputeEngine) async throws {
    try await withServerDirectory { directory in
      let (first, second) = (try engine(directory + "/a"), try engine(directory + "/b"))
      let tested: Cluster = try await Cluster.start(
        ClusterConfiguration("tested") {
          // Commits must wait while any three nodes are stopped.
          Storage(.inMemory, replication: .aurora)
          Engine(first)
          Writer()
          Reader()
        })
      let reference: Cluster = try await Cluster.start(
        ClusterConfiguration("reference") {
          Engine(second)
          Writer()
        })
      do { try await Campaign(dialect: dialect, tested: tested, reference: reference).run(programs) } catch {
        Issue.record(error)
      }
      await tested.stop()
      await reference.stop()
    }
  }

  private func run(_ programs: UInt64) async throws {
    if dialect.isMySQL { try await execute(["CREATE DATABASE \(dialect.schema.dropLast())"]) }
    try await execute((0..<Self.callersMax).flatMap { Tables(dialect: dialect, caller: $0).creation })
    try await execute(dialect.routines)
    let first: UInt64 = environment("BOREALIS_ORACLE_SEED", default: 0)
    var verdicts: [Oracle.Verdict] = []
    for seed in first..<first + environment("BOREALIS_ORACLE_PROGRAMS", default: programs) {
      verdicts += try await runProgram(seed)
    }
    let (plain, refused) = (verdicts.count { $0 == .plainResult }, verdicts.count { $0 == .refusal })
    print("\(dialect): of \(verdicts.count) calls, \(plain) had the plain result, and \(refused) were refused")
    #expect(plain > verdicts.count / 2, "an error is always allowed after a fault, so most calls must not have one")
  }

  /// Runs a program; odd seeds have several callers, and two of every eight seeds have a failover.
  private func runProgram(_ seed: UInt64) async throws -> [Oracle.Verdict] {
    let callers: [Tables] = (0..<(seed % 2 == 0 ? 1 : Self.callersMax)).map { Tables(dialect: dialect, caller: $0) }
    try await eventually("the tables are reset") {
      try await execute(callers.flatMap(\.reset))
      return true
    }
    try await waitUntil("the reader is available") { tested.reader.members.contains { $0.role == .reader } }
    // Each program gets its own endpoint, because a setting can stay in force for an endpoint.
    let endpoint: ClusterEndpoint = tested.writer.with(connectTimeout: .seconds(120))
    return try await withThrowingTaskGroup(of: [Oracle.Verdict].self) { group in
      for tables in callers {
        let caller = EndpointCaller(cluster: tested, endpoint: endpoint, tables: tables)
        group.addTask { try await run(caller, seed: seed, hasCompetitors: callers.count > 1) }
      }
      return try await group.reduce([], +)
    }
  }
  private func run(_ caller: EndpointCaller, seed: UInt64, hasCompetitors: Bool) async throws -> [Oracle.Verdict] {
    var generator = ScenarioGenerator(caller.tables, seed: seed &* 16 &+ UInt64(caller.tables.caller))
    var oracle: Oracle = try await Oracle(caller, reference: reference, hasCompetitors: hasCompetitors)
    defer { oracle.close() }
    var verdicts: [Oracle.Verdict] = []
    for index in 0..<Self.scenariosPerCaller {
      let scenario: Scenario =
        switch (caller.tables.caller, index, seed % 8) {
        case (0, 4, 2), (0, 4, 5): generator.failover(isDuringCommit: seed % 16 == 2)
        case (0, 2, 4): generator.lostQuorum()
        default: generator.next()
        }
      do { verdicts += try await oracle.run(scenario) } catch let violation as Oracle.Violation {
        // The two clusters may now differ, so this caller cannot continue.
        Issue.record("\(dialect), seed \(seed), caller \(caller.tables.caller), \(violation)")
        break
      }
    }
    return verdicts
  }
  private func execute(_ statements: [String]) async throws {
    for cluster in [tested, reference] {
      let connection: any SQLConnection = try await cluster.writer.connect()
      defer { connection.close() }
      for sql in statements { try await connection.execute(sql) }
    }
  }
}
