import BorealisMachines
import BorealisTestSupport
import Testing

/// Idle pooled connections do not keep a caller out, and do not count as load.
@Suite struct IdleConnectionTests {
  private static let tiny = InstanceClass("tiny", processors: 1, memory: .mebibytes(64))

  /// Runs `count` calls at the same time, whose connections are idle afterward.
  private func fill(_ endpoint: ClusterEndpoint, count: Int) async throws {
    var streams: [SQLRows.Iterator] = (0..<count).map { _ in endpoint.query("SELECT 1").makeAsyncIterator() }
    for _ in 0..<2 {
      for index in streams.indices { _ = try await streams[index].next() }
    }
  }
  /// Checks that an endpoint gets all ten connections of a tiny instance, and no more.
  private func takeAll(of endpoint: ClusterEndpoint) async throws {
    var open: [any SQLConnection] = []
    defer { for connection in open { connection.close() } }
    for _ in 0..<10 { open.append(try await endpoint.connect()) }
    let error = await #expect(throws: SQLError.self) { try await endpoint.connect() }
    #expect(error?.code == .tooManyConnections)
  }

  @Test func otherEndpointsGetThePlaces() async throws {
    try await withCluster {
      Writer(.provisioned(Self.tiny))
    } body: { cluster in
      let (db, prepared) = (cluster.writer, cluster.writer.with(setup: ["PRAGMA foreign_keys = ON"]))
      try await fill(db, count: 6)
      try await fill(prepared, count: 4)
      #expect(db.members.map(\.connections) == [0])
      #expect(try await db.with(setup: ["PRAGMA query_only = 1"]).integer("PRAGMA query_only") == 1)
      let connection = try await db.connect()
      #expect(db.members.map(\.connections) == [1])
      connection.close()
      try await takeAll(of: db)
      #expect(try await prepared.integer("PRAGMA foreign_keys") == 1)
    }
  }

  @Test func thePoolsOfOtherHostsGiveUpTheirPlaces() async throws {
    let database = try await GlobalDatabase.start(
      ClusterConfiguration("shop") {
        Region("eu") { Writer(.provisioned(Self.tiny)) }
        Region("us") { Reader() }
      })
    do {
      let local: ClusterEndpoint = try database.region("eu").writer.patient
      let remote: ClusterEndpoint = try database.region("us").writer.patient.with(setup: ["PRAGMA foreign_keys = ON"])
      for pool in [remote, database.writer.patient] {
        try await fill(pool, count: 10)
        #expect(local.members.map(\.connections) == [0])
        try await takeAll(of: local)
      }
      // The other host still has these connections in its pool, and they get their setup again.
      #expect(try await remote.integer("PRAGMA foreign_keys") == 1)
      #expect(try await remote.transaction { try $0.query("PRAGMA foreign_keys")[0][0] } == 1)
      try await fill(local, count: 10)
      try await takeAll(of: remote)
    } catch { Issue.record(error) }
    await database.stop()
  }
}
