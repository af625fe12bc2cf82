import Borealis
import BorealisFoundation
import Foundation
import Testing

extension CallChecks {
  var valueChecks: [@Sendable () async throws -> Void] {
    [
      numbersAreComparedAsNumbers, numbersAdaptToTheirContext, typesFollowTheSchema, listsAreBound,
      aZeroByteIsAnError, datesAreStoredAndCompared, nestedValuesAreDecoded, decimalsAreExact,
      numbersAreNotOrderedAsText,
      datesAreReadInTheOrderOfTheDatabase,
    ]
  }
  private func values(_ text: SQLText) async throws -> [SQLValue] {
    try await db.rows(literal: text).flatMap(\.values)
  }

  private func numbersAreComparedAsNumbers() async throws {
    try await db.execute("INSERT INTO t VALUES (1)")
    #expect(try await db.execute(literal: "UPDATE t SET id = \(100) WHERE \(100) <= \(25)") == 0)
    #expect(try await db.execute(literal: "UPDATE t SET id = \(9) WHERE \(9.5) <= \(25)") == 1)
    #expect(try await values("SELECT \(true), \(Int64.max), \(2.0), \("7")") == [1, .integer(.max), 2.0, "7"])
    #expect(try await values("SELECT max(v) FROM (SELECT \(100) AS v UNION ALL SELECT \(25)) AS s") == [100])
    #expect(try await values("SELECT \(2) + \(3), \(7.0) / \(2.0)") == [5, 3.5])
    #expect(try await values("SELECT id FROM t WHERE id > \(8.5) AND id < \(1 << 40)") == [9])
    guard kind == .postgreSQL else { return }
    #expect(try await values("SELECT \(100) <= \(Decimal(25.5)), \("100") <= \("25")") == [0, 1])
  }

  /// These statements rely on the types that PostgreSQL infers.
  private func numbersAdaptToTheirContext() async throws {
    guard kind == .postgreSQL else { return }
    try await db.execute("CREATE TABLE kinds (s text, b boolean, r real, j jsonb, i int)")
    try await db.execute(literal: "INSERT INTO kinds VALUES (\(5), \(true), \(0.1), '{\"1\": 2}', \(3))")
    for number in [2.0, 1e-7, -0.0, 1e20, Double.infinity] {
      let stored = try await values("INSERT INTO kinds (s) VALUES (\(number)) RETURNING s")
      #expect(stored == [.text(number.isFinite ? "\(number)" : "Infinity")])
    }
    let many: [Int] = Array(1...100)
    // In a transaction, the types that the server rejects must not abort it.
    let rows = try await db.transaction { (session: any SQLSession) throws -> [SQLRow] in
      try session.rows(literal: "SELECT i FROM kinds WHERE s = \(5) AND b = \(true) AND r = \(0.1) AND \(9) < \(10)")
        + session.rows(literal: "SELECT i FROM kinds WHERE s IN (\(list: many)) AND \(9) < \(10)")
    }
    #expect(rows.map(\.values) == [[3], [3]])
    #expect(try await values("SELECT j ->> \("1"), '[4, 5]'::jsonb ->> \(1) FROM kinds WHERE b") == ["2", "5"])
    #expect(
      try await values("SELECT repeat('a', \(2)), substring('abc' FROM \(2)), 'v' || \(1.0)") == ["aa", "bc", "v1.0"])
    #expect(try await values("SELECT CASE WHEN false THEN \(5) ELSE \("007") END") == ["007"])
    #expect(try await failure { try await db.execute(literal: "INSERT INTO t VALUES (\(2.5))") }.code == .statement)
    #expect(try await failure { try await db.execute("INSERT INTO t VALUES ($1)", 1, 2) }.code == .statement)
  }

  private func decimalsAreExact() async throws {
    let texts: [String] = ["-19.99", "20", "0.00001", "12345678901234567890.123456789"]
    let numbers: [Decimal] = texts.compactMap { Decimal(string: $0) }
    try await db.execute("CREATE TABLE prices (id INT, s TEXT, n DECIMAL(38, 10))")
    for (id, number) in numbers.enumerated() {
      try await db.execute(literal: "INSERT INTO prices VALUES (\(id), \(number), \(number))")
      #expect(try await values("SELECT id FROM prices WHERE n = \(number)") == [id.sqlValue])
    }
    #expect(try await values("SELECT s FROM prices ORDER BY id") == texts.map(\.sqlValue))
    let third: Decimal = Decimal(1) / 3
    #expect(try await values("SELECT \(Decimal(100)) <= \(Decimal(25)), 1 + 0 > \(third)") == [0, 1])
    #expect(try await values("SELECT count(*) FROM prices HAVING sum(n) > \(numbers[0])") == [4])
    let injection: SQLValue = .decimal("1 OR 1 = 1")
    #expect(try await failure { _ = try await db.rows("SELECT $1", injection) }.code == .invalidArgument)
    guard kind == .sqlite else {
      let half: [SQLValue] = try await values("SELECT id / \(Decimal(2)) FROM prices WHERE id = \(Decimal(1))")
      return #expect(half.map { Double(sqlValue: $0) } == [0.5])
    }
    try await db.execute("INSERT INTO prices (id, s) VALUES (4, ?), (5, :named)", third, third)
    #expect(try await values("SELECT id FROM prices WHERE s IN (\(list: [third]))") == [4, 5])
    #expect(try await failure { _ = try await values("SELECT coalesce(\(third), 0)") }.code == .mismatch)
  }

  private func numbersAreNotOrderedAsText() async throws {
    guard kind == .postgreSQL else { return }
    let source: String = #"FROM (SELECT '{"n": 9}'::jsonb ->> 'n' AS n) AS s"#
    let refused: [(String, SQLValue)] = [
      ("n > $1", 10), ("n BETWEEN '0' AND $1", 10), ("(n, 1) > ($1, 1)", 10), ("greatest(n, $1) = n", 10),
      ("n::char(2) > $1", 10), ("n = $1", 9.0),
    ]
    for (test, number) in refused {
      #expect(try await failure { _ = try await db.rows("SELECT \(test) \(source)", number) }.code == .mismatch)
    }
    let rows: [SQLRow] = try await db.transaction { (session: any SQLSession) throws -> [SQLRow] in
      #expect(throws: SQLError.self) { try session.rows("SELECT n > $1 \(source)", 10) }
      return try session.rows("SELECT n = $1, n::numeric > $2 \(source)", 9, 10)
    }
    #expect(rows.map(\.values) == [[1, 0]])
  }

  private func datesAreReadInTheOrderOfTheDatabase() async throws {
    guard kind == .postgreSQL else { return }
    for style in ["ISO, DMY", "German"] {
      try await db.execute("ALTER DATABASE postgres SET DateStyle = '\(style)'")
      // Another setup needs a new connection, whose second call follows a reset.
      let endpoint: ClusterEndpoint = db.with(setup: ["SELECT '\(style)'"])
      for _ in 0..<2 { #expect(try await endpoint.rows("SELECT '03/04/2027'::date")[0][0] == "2027-04-03") }
    }
    try await db.execute("ALTER DATABASE postgres RESET DateStyle")
  }

  private func typesFollowTheSchema() async throws {
    let connection = try await db.connect()
    defer { connection.close() }
    for (type, stored): (String, SQLValue) in [("TEXT", "1"), ("BOOLEAN", 1), ("TEXT", "1")] {
      try await connection.execute("DROP TABLE t; CREATE TABLE t (v \(type))")
      for _ in 0..<2 { try await connection.execute("INSERT INTO t VALUES ($1)", true) }
      #expect(try await connection.rows("SELECT v FROM t").map { $0[0] } == [stored, stored])
    }
  }

  private func listsAreBound() async throws {
    try await db.execute("INSERT INTO t VALUES (1), (2), (3)")
    let none: [Int] = []
    #expect(try await values("SELECT id FROM t WHERE id IN (\(list: [1, 3, 5])) AND id > \(1)") == [3])
    #expect(try await values("SELECT id FROM t WHERE id NOT IN \(list: 1...2)") == [3])
    #expect(try await values("SELECT id FROM t WHERE id IN (\(list: none)) OR id = 2") == [2])
    #expect(try await values("SELECT id FROM t WHERE id NOT IN ( \(list: none) ) AND id = 2") == [2])
    #expect(try await values("SELECT count(*) FROM t WHERE NOT id IN \(list: none)") == [3])
    #expect(try await values("SELECT count(*) FROM t WHERE id NOT IN (2, \(list: none))") == [2])
    #expect(try await values("SELECT id FROM t WHERE id NOT IN (\(list: none), \(1), \(list: none), 2)") == [3])
    #expect(try await values("SELECT count(*) FROM t WHERE id NOT IN (\(list: none), \(list: none))") == [3])
  }

  private func aZeroByteIsAnError() async throws {
    try await db.execute("INSERT INTO t VALUES (1), (2)")
    let sql = "DELETE FROM t \0 WHERE id = 1"
    #expect(try await failure { try await db.execute(sql) }.code == .invalidArgument)
    #expect(try await failure { for try await _ in db.query(sql) {} }.code == .invalidArgument)
    #expect(try await ids() == [1, 2])
  }

  private func datesAreStoredAndCompared() async throws {
    let (date, later) = (Date(timeIntervalSince1970: 1_700_000_000.25), Date(timeIntervalSince1970: 1_800_000_000))
    let type = isMySQL ? "DATETIME(6)" : kind == .sqlite ? "TEXT" : "timestamptz"
    try await db.execute("CREATE TABLE dates (s TEXT, a \(type), b \(type))")
    try await db.execute(
      literal: "INSERT INTO dates VALUES (\(date), \(date), \(date)), (\(later), \(later), \(later))")
    let changed = try await db.transaction { (session: any SQLSession) throws -> Int in
      try session.execute(literal: "UPDATE dates SET b = \(later) WHERE s = \(date) AND a >= \(later) OR a < \(later)")
    }
    #expect(changed == 1)
    let stored = try await values("SELECT s, a, b FROM dates WHERE a IN (\(list: [date, later])) ORDER BY a")
    #expect(stored.map { Date(sqlValue: $0) } == [date, date, later, later, later, later])
    #expect(stored.first == "2023-11-14 22:13:20.250000Z")
  }

  private func nestedValuesAreDecoded() async throws {
    struct Event: Codable, Equatable { var at: Date }
    struct Row: Decodable, Equatable {
      var event: Event
      var numbers: [[Int?]]
      var texts: [String?]
      var flags: [Bool]
      var reals: [Double]
      var dates: [Date]
      var blobs: [Data]
      var events: [Event]
      var empty: [Int]
    }
    let date = Date(timeIntervalSince1970: 1_700_000_000.25)
    let encoded = String(decoding: try JSONEncoder().encode([Event(at: date)]), as: UTF8.self)
    struct Log: Decodable { var events: [Event] }
    let number = try await failure { _ = try await db.rows(as: Log.self, literal: "SELECT \(encoded) AS events") }
    #expect(number.code == .mismatch)
    guard kind == .postgreSQL else { return }
    let sql = #"""
      SELECT json_build_object('at', d) AS event, ARRAY[[1, NULL], [-3, 4]] AS numbers,
        ARRAY['t', 'NULL', NULL, '', 'a "b", {c}: \'] AS texts, ARRAY[true, false] AS flags,
        ARRAY[1e20, 0.5]::float8[] AS reals, ARRAY[d] AS dates, ARRAY['\x00ff'::bytea] AS blobs,
        ARRAY[jsonb_build_object('at', d)] AS events, '{}'::int[] AS empty
      FROM (SELECT $1::timestamptz AS d) AS s
      """#
    let expected = Row(
      event: Event(at: date), numbers: [[1, nil], [-3, 4]], texts: ["t", "NULL", nil, "", #"a "b", {c}: \"#],
      flags: [true, false], reals: [1e20, 0.5], dates: [date], blobs: [Data([0, 255])], events: [Event(at: date)],
      empty: [])
    #expect(try await db.rows(as: Row.self, sql, date) == [expected])
  }
}
