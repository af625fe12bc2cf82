import BorealisMachines
import Testing

/// A pooled call has the effect that it would have on a connection of the caller's own, or it throws.
@Suite struct SessionEffectTests {
  /// The ways in which a call reaches the writer.
  enum Route: CaseIterable { case direct, wrapped, forwarded, tentative }

  private struct Wrapper: WrappingEngine {
    let base: any ComputeEngine = SQLiteEngine()
    var name: String { "wrapper" }
    func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
      WrappedInstance(try await base.start(start))
    }
  }
  private final class WrappedInstance: WrappingEngineInstance {
    let base: any EngineInstance
    init(_ base: any EngineInstance) { self.base = base }
    func connect() async throws(SQLError) -> any SQLConnection { WrappedConnection(try await base.connect()) }
  }
  private final class WrappedConnection: WrappingSQLConnection {
    let base: any SQLConnection
    init(_ base: any SQLConnection) { self.base = base }
  }

  /// Runs `body` with a writer endpoint and its cluster, which has a table of parents and one of children.
  private func with(_ route: Route, _ body: (ClusterEndpoint, Cluster) async throws -> Void) async throws {
    func run(_ cluster: Cluster) async throws {
      let db: ClusterEndpoint = cluster.writer.patient
      try await db.execute(
        "CREATE TABLE p (id INTEGER PRIMARY KEY, v); CREATE TABLE c (p REFERENCES p ON DELETE CASCADE, v)")
      try await body(db, cluster)
    }
    var configuration = ClusterConfiguration("shop") { Writer() }
    if route == .wrapped { configuration.engine = Wrapper() }
    guard route == .forwarded || route == .tentative else { return try await Cluster.with(configuration, run) }
    configuration = ClusterConfiguration("shop") {
      Region("eu") { Writer(identifier: "eu-1") }
      Region("us") { Reader(identifier: "us-1") }
    }
    if route == .tentative { configuration.multipleWriters = MultipleWriters() }
    let database = try await GlobalDatabase.start(configuration)
    do { try await run(database.region("us")) } catch { Issue.record(error) }
    await database.stop()
  }
  private func warnings(of cluster: Cluster) -> [String] {
    cluster.recentEvents.filter { $0.name == "sessionSetting" }.map { "\($0)" }
  }

  @Test(arguments: Route.allCases) func aLoneSettingAppliesToLaterCalls(route: Route) async throws {
    try await with(route) { db, cluster in
      try await db.execute("PRAGMA foreign_keys = OFF")
      for _ in 0..<2 { try await db.execute("PRAGMA foreign_keys = ON; PRAGMA user_version = 1") }
      try await db.execute("PRAGMA user_version = 2")
      for try await _ in db.query("PRAGMA busy_timeout = 60001") {}
      await withDiscardingTaskGroup { group in
        for endpoint in [db, db, db, db.patient] {
          group.addTask {
            let error = await #expect(throws: SQLError.self) {
              try await endpoint.execute("INSERT INTO c (p) VALUES (1)")
            }
            #expect(error?.code == .constraint)
          }
        }
      }
      #expect(try await db.integer("PRAGMA busy_timeout") == 60001)
      #expect(try await db.integer("PRAGMA user_version") == 2)
      #expect(warnings(of: cluster).count { $0.contains("foreign_keys") } == 1)

      for other in [cluster.writer.patient, db.with(setup: []), db.withoutLoneSettings] {
        #expect(try await other.integer("PRAGMA foreign_keys") == 0)
      }
      let connection = try await db.connect()
      defer { connection.close() }
      #expect(try await connection.execute("INSERT INTO c (p) VALUES (1)") == 1)
    }
  }

  @Test(arguments: Route.allCases) func otherChangesOfTheSessionThrow(route: Route) async throws {
    try await with(route) { plain, cluster in
      let db: ClusterEndpoint = plain.with(setup: ["PRAGMA foreign_keys = ON"])
      try await db.execute("INSERT INTO p (id) VALUES (1); INSERT INTO c (p) VALUES (1)")
      for sql in [
        "PRAGMA foreign_keys = OFF", "PRAGMA case_sensitive_like = 1", "ATTACH ':memory:' AS a",
        "CREATE TEMP TABLE t (v)", "DELETE FROM c; PRAGMA query_only = 1",
      ] {
        let errors = [
          await #expect(throws: SQLError.self) { try await db.execute(sql) },
          await #expect(throws: SQLError.self) { try await db.rows(sql) },
          await #expect(throws: SQLError.self) { for try await _ in db.query(sql) {} },
        ]
        for error in errors { #expect(error?.code == .invalidArgument && error?.message.contains("connect()") == true) }
      }
      await #expect(throws: SQLError.self) { try await db.transaction { try $0.execute("CREATE TEMP TABLE t (v)") } }
      try await db.execute(
        """
        PRAGMA foreign_keys = OFF; BEGIN; CREATE TABLE n (id INTEGER PRIMARY KEY, v); INSERT INTO n SELECT * FROM p;
        DROP TABLE p; ALTER TABLE n RENAME TO p; COMMIT; PRAGMA foreign_keys = ON
        """)
      #expect(try await db.integer("SELECT count(*) FROM c") == 1)
      #expect(warnings(of: cluster).isEmpty)

      try await db.execute("PRAGMA cache_size = 7")
      let (off, on) = (route == .direct ? "" : "PRAGMA foreign_keys = OFF; SELECT 1; ", "PRAGMA foreign_keys = ON")
      try await plain.execute(off + on + "; CREATE TABLE u (v)")
      #expect(warnings(of: cluster).map { $0.contains("cache_size") } == [true, false])
    }
  }

  @Test(arguments: Route.allCases) func aTemporaryTableEndsWithItsCall(route: Route) async throws {
    try await with(route) { db, _ in
      let (script, probe) = (
        "CREATE TEMP TABLE t (v); INSERT INTO t VALUES (1)", "SELECT count(*) FROM temp.sqlite_master"
      )
      try await db.execute(script)
      #expect(try await db.integer(probe) == 0)
      _ = try await db.transaction { try $0.execute(script) }
      #expect(try await db.integer(probe) == 0)
    }
  }

  @Test(arguments: Route.allCases) func countersDescribeTheCallingTask(route: Route) async throws {
    try await with(route) { db, _ in
      let question: String = "SELECT last_insert_rowid(), changes(), total_changes()"
      func insertAsAnotherTask() async throws {
        _ = try await Task { try await db.execute("INSERT INTO p (v) VALUES ('other'), ('other'), ('other')") }.value
      }
      try await insertAsAnotherTask()
      let unknown = await #expect(throws: SQLError.self) { try await db.rows(question) }
      #expect(unknown?.message.contains("transaction { }") == true)

      try await db.execute("INSERT INTO p (id) VALUES (100), (101)")
      try await insertAsAnotherTask()
      #expect(try await db.rows(question)[0].values == [101, 2, 2])
      for try await row in db.query(question) { #expect(row.values == [101, 2, 2]) }
      try await db.execute("INSERT OR IGNORE INTO p (id) VALUES (100)")
      try await insertAsAnotherTask()
      #expect(try await db.transaction { try $0.query(question)[0].values } == [101, 0, 2])
      _ = try await db.transaction { try $0.execute("INSERT INTO c (rowid, p) VALUES (7, last_insert_rowid())") }
      try await insertAsAnotherTask()
      #expect(try await db.rows(question)[0].values == [7, 1, 3])
      #expect(try await db.integer("SELECT p FROM c") == 101)
      for try await _ in db.query("INSERT INTO p (id) VALUES (500) RETURNING id") { break }
      #expect(try await db.integer("SELECT last_insert_rowid()") == 500)

      try await withThrowingDiscardingTaskGroup { group in
        for task in 0..<8 {
          group.addTask {
            for _ in 0..<3 {
              try await db.execute("PRAGMA busy_timeout = 120000")
              try await db.execute("INSERT INTO p (v) VALUES ($1)", task)
              try await db.execute("INSERT INTO c VALUES (last_insert_rowid(), $1)", task)
            }
          }
        }
      }
      #expect(try await db.integer("SELECT count(*) FROM c JOIN p ON p.id = c.p AND p.v = c.v") == 24)
    }
  }
}
