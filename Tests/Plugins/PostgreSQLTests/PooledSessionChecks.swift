import Borealis
import BorealisTestSupport
import Testing

/// Checks of pooled calls, which use the cluster of another test because a start takes seconds.
struct PooledSessionChecks {
  let cluster: Cluster

  func run() async throws {
    try await changesOfTheSessionHaveTheirEffectOrThrow(cluster.writer.with(connectTimeout: .seconds(120)))
    try await theReaderShowsTheCommitsOfOwnConnections()
    try await idleConnectionsLeavePlacesToDrivers()
  }

  private func changesOfTheSessionHaveTheirEffectOrThrow(_ db: ClusterEndpoint) async throws {
    try await db.execute("CREATE ROLE tenant; CREATE TABLE numbered (id serial, v int)")
    try await db.execute("INSERT INTO numbered (v) VALUES (1)")
    for sql in [
      "SET ROLE tenant", "SET SESSION AUTHORIZATION tenant", "SET search_path = a", "SET app.tenant = '7'",
      "SELECT set_config('app.tenant', '7', false)", "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY",
      "CREATE TEMP TABLE a (v int)", "PREPARE p AS SELECT 1", "LISTEN a", "SELECT pg_advisory_lock(1)",
      "SELECT lastval()", "SELECT currval('numbered_id_seq')",
    ] {
      let errors = [
        await #expect(throws: SQLError.self) { try await db.execute(sql) },
        await #expect(throws: SQLError.self) { for try await _ in db.query(sql) {} },
        await #expect(throws: SQLError.self) { try await db.transaction { try $0.execute(sql) } },
      ]
      for error in errors { #expect(error?.message.contains("connect()") == true, "\(sql)") }
    }
    for sql in ["SET client_encoding = 'UTF8'", "RESET ROLE", "RESET ALL", "SET work_mem = 77"] {
      try await db.execute(sql)
    }
    let tenant: ClusterEndpoint = db.with(setup: ["SET ROLE tenant"])
    await #expect(throws: SQLError.self) { try await tenant.execute("RESET ROLE") }
    #expect(try await tenant.rows("SELECT current_user::text")[0][0] == "tenant")
    #expect(try await db.rows("SET ROLE tenant; SELECT current_user::text")[0][0] == "tenant")
    #expect(try await db.rows("INSERT INTO numbered (v) VALUES (2); SELECT lastval()")[0][0] == 2)

    try await db.execute("SET lock_timeout = '77s'")
    #expect(try await db.rows("SHOW lock_timeout")[0][0] == "77s")
    #expect(try await cluster.writer.rows("SHOW lock_timeout")[0][0] == "0")
    try await db.execute("RESET lock_timeout")
    #expect(try await db.rows("SHOW lock_timeout")[0][0] == "0")
  }

  private func theReaderShowsTheCommitsOfOwnConnections() async throws {
    let reader: ClusterEndpoint = cluster.reader.with(connectTimeout: .seconds(120))
    try await waitUntil("the reader is available") { reader.members.map(\.role) == [.reader] }
    let connection = try await cluster.writer.connect()
    defer { connection.close() }
    for number in 1...20 {
      try await connection.execute("UPDATE numbered SET v = $1", number)
      if number == 20 { connection.close() }
      #expect(try await reader.rows("SELECT min(v) FROM numbered")[0].get(0, as: Int.self) == number)
    }
  }

  private func idleConnectionsLeavePlacesToDrivers() async throws {
    var streams: [SQLRows.Iterator] = (0..<16).map { _ in cluster.writer.query("SELECT 1").makeAsyncIterator() }
    for _ in 0..<2 {
      for index in streams.indices { _ = try await streams[index].next() }
    }
    let limit: Int = await cluster.status().instances[0].connectionsMax
    var open: [any SQLConnection] = []
    defer { for connection in open { connection.close() } }
    for _ in 0..<(limit / 2) { open.append(try await cluster.writer.connect()) }
    try await waitUntil("idle connections are closed") {
      await cluster.status().instances[0].connections <= limit * 3 / 4
    }
  }
}
