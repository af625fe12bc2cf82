#if GRDB
  import Borealis
  import BorealisGRDB
  import BorealisTestSupport
  import Dispatch
  import GRDB
  import Testing

  @Suite struct GRDBFailoverTests {
    private static var count: ValueObservation<ValueReducers.Fetch<Int>> {
      ValueObservation.tracking { try Int.fetchOne($0, sql: "SELECT count(*) FROM t") ?? -1 }
    }
    private func open(_ endpoint: ClusterEndpoint) throws -> VolumeDatabasePool {
      try VolumeDatabasePool(try #require(endpoint.vfs), "/main.db")
    }
    private func withCluster(_ body: (Borealis.Cluster) async throws -> Void) async throws {
      try await Borealis.Cluster.with(ClusterConfiguration("shop") { Readers(2) }) { cluster in
        try await cluster.writer.execute("CREATE TABLE t (n)")
        for name in cluster.instances { _ = try await cluster.instance(name).rows("SELECT * FROM t") }
        try await body(cluster)
      }
    }

    /// The three instances are the old writer, the new writer, and a reader that remains one.
    @Test(arguments: [false, true])
    func anObservationEndsWithOneErrorAndANewOneContinues(isKilled: Bool) async throws {
      try await withCluster { cluster in
        let pools = try cluster.instances.map { try open(cluster.instance($0)) }
        let seen = pools.map { _ in Collected<String>() }
        let observations = zip(pools, seen).map { pool, seen in
          Self.count.start(
            in: pool, scheduling: .async(onQueue: DispatchQueue(label: "observer")),
            onError: { seen.add(($0 as? DatabaseError)?.resultCode == .SQLITE_IOERR ? "IOERR" : "\($0)") },
            onChange: { seen.add("\($0)") })
        }
        defer { for observation in observations { observation.cancel() } }
        try await waitUntil("the first values") { seen.allSatisfy { $0.values == ["0"] } }
        if isKilled { try await cluster.chaos.killWriter() } else { try await cluster.failover() }
        try await waitUntil("the errors") { seen.allSatisfy { $0.values.last != "0" } }

        try await eventually { try await cluster.writer.execute("INSERT INTO t VALUES (1)") == 1 }
        for try await count in Self.count.values(in: try open(cluster.writer)) {
          if count == 2 { break }
          try await cluster.writer.execute("INSERT INTO t SELECT 2 WHERE (SELECT count(*) FROM t) = 1")
        }
        #expect(seen.map { $0.values.filter { $0 != "0" } } == [["IOERR"], ["IOERR"], ["IOERR"]])
      }
    }

    @Test func anAsynchronousSequenceThrows() async throws {
      try await withCluster { cluster in
        let pool = try open(cluster.instance("shop-3"))
        let error = await #expect(throws: DatabaseError.self) {
          for try await _ in Self.count.values(in: pool) where await cluster.failoverReports.isEmpty {
            try await cluster.failover(to: "shop-2")
          }
        }
        #expect(error?.resultCode == .SQLITE_IOERR)
      }
    }

    @Test func aWriteThatIsCutOffThrowsAndIsWholeOrAbsent() async throws {
      try await withCluster { cluster in
        let pool = try open(cluster.writer)
        try await cluster.chaos.killWriterDuringNextCommit()
        let error = await #expect(throws: DatabaseError.self) {
          try await pool.write { try $0.execute(sql: "INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)") }
        }
        #expect(error?.resultCode == .SQLITE_IOERR)
        try await waitUntil("the failover") { await !cluster.failoverReports.isEmpty }
        #expect([0, 2].contains(try await cluster.writer.rows("SELECT n FROM t").count))
      }
    }
  }
#endif
