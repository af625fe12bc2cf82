#if MySQL
  import Borealis
  import BorealisSystem
  import BorealisTestSupport
  import Testing

  @testable import BorealisMySQL

  /// Checks that share one writer and one reader, because a new database takes several seconds to create.
  struct BehaviorChecks: Sendable {
    let cluster: TestCluster
    let writer: MySQLEngineInstance
    let reader: MySQLEngineInstance

    /// Runs all checks, each on tables of its own, and continues after one has failed.
    static func run(_ flavor: MySQLFlavor) async throws {
      try await TestCluster.run(flavor) { cluster in
        let writer = try await cluster.startWriter()
        let checks = BehaviorChecks(cluster: cluster, writer: writer, reader: try await cluster.startReader(of: writer))
        await check("values") { try await checks.valuesSurviveARoundTrip() }
        await check("identifiers") { try await checks.identifiersAreQuoted() }
        await check("pooled sessions") { try await checks.aPooledSessionIsReset() }
        await check("error codes") { try await checks.errorsHaveCodes() }
        await check("deadlock") { try await checks.aSwallowedDeadlockCommitsNothing() }
        await check("privileges") { try await checks.theMasterUserCannotDisableFlushes() }
        await check("resize") { try await checks.resizingChangesTheBufferPool() }
        await check("replacement") { try await checks.aReaderBeyondItsViewLimitIsReplaced() }
      }
    }
    private static func check(_ name: String, _ body: () async throws -> Void) async {
      do { try await body() } catch { Issue.record(error, "in the check '\(name)'") }
    }
    /// Returns the error of a statement, or nil if it succeeds.
    private func failure(_ sql: String, on connection: any SQLConnection) async -> SQLError? {
      do throws(SQLError) { try await connection.execute(sql, parameters: []) } catch { return error }
      return nil
    }

    private func valuesSurviveARoundTrip() async throws {
      let texts = ["", #"it's "quoted" `and` \ \' $1 -- # /*"#, "a\0b\0", "😀 é 漢\r\n\u{1A} "]
      let blobs: [[UInt8]] = [[], [0], Array(0...255), [UInt8](repeating: 0x5C, count: 100_000)]
      let reals: [Double] = [0.1, 1.0 / 3, -Double.greatestFiniteMagnitude, Double.leastNormalMagnitude]
      let integers: [Int64] = [0, -1, .min, .max]
      var rows: [[SQLValue]] = [[.integer(0), .null, .null, .null, .null]]
      for i in texts.indices {
        rows.append([.integer(Int64(i + 1)), .text(texts[i]), .blob(blobs[i]), .real(reals[i]), .integer(integers[i])])
      }
      try await writer.values("CREATE TABLE kinds (id INT PRIMARY KEY, t LONGTEXT, b LONGBLOB, d DOUBLE, i BIGINT)")
      for row in rows { try await writer.values("INSERT INTO kinds VALUES ($1, $2, $3, $4, $5)", row) }
      try await reader.catchUp(with: writer)
      for instance in [writer, reader] {
        for row in rows {
          let stored = try await instance.values("SELECT * FROM kinds WHERE id = $1", [row[0]])
          let echoed = try await instance.values("SELECT $1, $2, $3, $4, $5", row)
          #expect(stored == [row])
          #expect(echoed == [row])
        }
      }
    }

    private func identifiersAreQuoted() async throws {
      let (table, column) = (#"a "b" `c` 'd' $2"#, #"select $1 \"#)
      let create: SQLText = "CREATE TABLE \(identifier: table) (\(identifier: column) INT PRIMARY KEY)"
      let insert: SQLText = "INSERT INTO \(identifier: table) (\(identifier: column)) VALUES (\(7))"
      let select: SQLText = "SELECT \(identifier: column) FROM \(identifier: table) WHERE \(identifier: column) = \(7)"
      for text in [create, insert] { try await writer.values(text.sql, text.parameters) }
      try await reader.catchUp(with: writer)
      for instance in [writer, reader] {
        let connection = try await instance.connect()
        defer { connection.close() }
        let rows = try await connection.rows(select.sql, parameters: select.parameters)
        #expect(rows == [SQLRow(columns: [column], values: [.integer(7)])])
      }
    }

    private func aPooledSessionIsReset() async throws {
      for instance in [writer, reader] {
        let connection = try #require(try await instance.connect() as? any PreparableConnection)
        defer { connection.close() }
        #expect(try await connection.adopt(SessionSetup(["SET @a = 1"], isPooled: true)))
        let state = "SELECT @a, @b, @@sql_mode, @@collation_connection, DATABASE(), CONNECTION_ID()"
        let before = try await connection.rows(state)
        #expect(before[0][0] == 1)
        try await connection.execute("SET @a = 2, @b = 2, sql_mode = ''; SET NAMES latin1; USE information_schema")
        #expect(try await connection.rows(state) == before)
      }
    }

    private func errorsHaveCodes() async throws {
      let (connection, other) = (try await writer.connect(), try await writer.connect())
      defer { for one in [connection, other] { one.close() } }
      try await connection.execute("CREATE TABLE codes (id INT PRIMARY KEY, n INT NOT NULL CHECK (n > 0))")
      try await connection.execute("INSERT INTO codes VALUES (1, 1)")
      try await connection.execute("SET innodb_lock_wait_timeout = 1")
      try await other.execute("START TRANSACTION")
      try await other.execute("INSERT INTO codes VALUES (9, 1)")
      let expected: [(sql: String, code: SQLError.Code)] = [
        ("INSERT INTO codes VALUES (1, 1)", .constraint), ("INSERT INTO codes VALUES (2, NULL)", .constraint),
        ("INSERT INTO codes VALUES (2, 0)", .constraint), ("INSERT INTO codes (id) VALUES (2)", .constraint),
        ("INSERT INTO codes VALUES (2, 'text')", .statement), ("SELEC 1", .statement),
        ("SELECT * FROM missing", .statement), ("INSERT INTO codes VALUES (9, 2)", .busy),
      ]
      for (sql, code) in expected {
        let error = await failure(sql, on: connection)
        #expect(error?.code == code, "\(sql): \(String(describing: error))")
        #expect(error?.isOutcomeUnknown == false, "\(sql)")
      }
      let duplicate = await failure(expected[0].sql, on: connection)
      #expect(duplicate?.engineCode == "SQLSTATE 23000, error 1062")
      try await other.execute("ROLLBACK")

      try await reader.catchUp(with: writer)
      let reading = try await reader.connect()
      defer { reading.close() }
      for sql in ["INSERT INTO codes VALUES (3, 1)", "DROP TABLE codes"] {
        let error = await failure(sql, on: reading)
        #expect(error?.code == .readOnly, "\(sql): \(String(describing: error))")
      }
    }

    /// A deadlock ends the transaction in the server, so that each later statement would commit by itself.
    private func aSwallowedDeadlockCommitsNothing() async throws {
      let (victim, winner) = (try await writer.connect(), try await writer.connect())
      defer { for one in [victim, winner] { one.close() } }
      for one in [victim, winner] { try await one.execute("SET innodb_lock_wait_timeout = 300") }
      try await winner.execute("CREATE TABLE locks (id INT PRIMARY KEY, n INT)")
      try await winner.execute("INSERT INTO locks VALUES (1, 0), (2, 0)")
      // InnoDB rolls back the transaction that has changed fewer rows, whichever of the two waits first.
      try await winner.execute("START TRANSACTION")
      try await winner.execute("INSERT INTO locks VALUES " + (100..<200).map { "(\($0), 0)" }.joined(separator: ", "))
      try await winner.execute("UPDATE locks SET n = n + 1 WHERE id = 2")
      let hasLock = Flag()
      let transaction = Task {
        try await victim.transaction(.write) { (session: any SQLSession) throws -> Void in
          try session.execute("UPDATE locks SET n = n + 10 WHERE id = 1")
          hasLock.isOn = true
          _ = try? session.execute("UPDATE locks SET n = n + 10 WHERE id = 2")
          _ = try? session.execute("INSERT INTO locks VALUES (3, 10)")
        }
      }
      try await waitUntil("the victim has locked its first row") { hasLock.isOn }
      try await winner.execute("UPDATE locks SET n = n + 1 WHERE id = 1")
      try await winner.execute("COMMIT")
      let error = await #expect(throws: SQLError.self) { try await transaction.value }
      #expect(error?.has(1213) == true, "\(String(describing: error))")
      #expect(error?.isRetryable == true)
      #expect(!victim.isInTransaction)
      let rows = try await victim.rows("SELECT id, n FROM locks WHERE id < 100 ORDER BY id").map(\.values)
      let expected: [[SQLValue]] = [[1, 1], [2, 1]]
      #expect(rows == expected)
    }

    private func theMasterUserCannotDisableFlushes() async throws {
      let connection = try await writer.connect()
      defer { connection.close() }
      for sql in ["SET GLOBAL sync_binlog = 0", "SET sql_log_bin = 0", "SET GLOBAL innodb_flush_log_at_trx_commit = 0"]
      {
        let error = await failure(sql, on: connection)
        #expect(error?.has(1227) == true, "\(sql): \(String(describing: error))")
      }
      let rows = try await connection.rows("SELECT @@sync_binlog, @@sql_log_bin + 0").map(\.values)
      let expected: [[SQLValue]] = [[1, 1]]
      #expect(rows == expected)
    }

    private func resizingChangesTheBufferPool() async throws {
      let (small, large) = (TestCluster.bounds.lowerBound, TestCluster.bounds.upperBound)
      let settings = ServerSettings(flavor: cluster.engine.options.flavor, isReader: false, bounds: TestCluster.bounds)
      try #require(settings.bufferPoolBytes(for: small) < settings.bufferPoolBytes(for: large))
      let connection = try await writer.connect()
      defer { connection.close() }
      for capacity in [large, small] {
        let bytes = Int64(settings.bufferPoolBytes(for: capacity))
        await writer.resize(to: capacity)
        try await waitUntil("the buffer pool has \(bytes) bytes") {
          try await connection.rows("SELECT @@innodb_buffer_pool_size")[0][0] == .integer(bytes)
        }
      }
    }

    private func aReaderBeyondItsViewLimitIsReplaced() async throws {
      // The private pages of the shared reader show how much a server needs just to start.
      let wanted = ByteCount((reader.privateBytes ?? 0) + (8 << 20))
      reader.terminate()
      try await writer.values("CREATE TABLE growing (id INT PRIMARY KEY, padding LONGTEXT)")
      let limited = try await cluster.startReader("limited", of: writer, viewLimit: wanted)
      let first = try #require(limited.database?.server)
      let limit = try #require(limited.database?.replica?.view.limit)
      let (writing, reading) = (try await writer.connect(), try await limited.connect())
      defer { for one in [writing, reading] { one.close() } }
      let resources = try #require(limited.context.resources)
      let memory = resources.memoryLimit
      var count = 0
      /// Commits a row, and requires that the one connection to the reader shows it.
      func addRow(bytes: Int) async throws {
        count += 1
        let id = count
        try await writing.execute("INSERT INTO growing VALUES ($1, REPEAT('x', $2))", id, bytes)
        // The double quotes show that the connection keeps its SQL mode.
        try await waitUntil("row \(id) is visible") {
          try await reading.rows(#"SELECT MAX("id") FROM growing"#)[0][0] == .integer(Int64(id))
        }
      }
      try await limited.catchUp(with: writer)
      try await waitUntil("the private pages exceed the limit", seconds: 600) {
        try await addRow(bytes: 256 << 10)
        return (limited.privateBytes ?? 0) > limit
      }
      try await waitUntil("the reader has a new server", seconds: 600) {
        // A health check starts the replacement.
        try await limited.checkHealth(timeoutMilliseconds: TestCluster.patience)
        try await addRow(bytes: 100)
        return limited.serverProcess != first.pid
      }
      // The limit is read first, because it falls only after the first server's process has disappeared.
      #expect(resources.memoryLimit >= 2 * memory || !Files.exists("/proc/\(first.pid)"))
      try await waitUntil("the first server has exited", seconds: 600) {
        try await addRow(bytes: 100)
        return !first.isRunning
      }
      try await waitUntil("the memory limit is that of one server", seconds: 600) { resources.memoryLimit == memory }
      try await addRow(bytes: 100)
      for sql in ["CHECKSUM TABLE growing", "SELECT COUNT(*), SUM(CRC32(padding)) FROM growing"] {
        let (written, read) = (try await writing.rows(sql), try await reading.rows(sql))
        #expect(written == read)
        #expect(written.first?[1] != SQLValue.null)
      }
    }
  }
#endif
