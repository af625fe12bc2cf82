import Borealis
import BorealisSystem
import BorealisTestSupport
import BorealisWire
import Testing

@Suite("Parallel Query") struct ParallelQueryTests {
  private static let rows = 600

  /// Runs a query with and without the filter at one snapshot, and returns whether pages were pruned.
  private static func compare(_ query: (sql: String, parameters: [SQLValue]), in db: any SQLSession) throws -> Bool {
    func run(_ mode: String) throws -> (result: Result<[SQLRow], SQLError>, isPruned: Bool) {
      try db.execute("PRAGMA parallel_query = \(mode)")
      let result = Result { () throws(SQLError) in try db.query(query.sql, parameters: query.parameters) }
      if case .failure(let error) = result, !error.message.contains("integer overflow") { throw error }
      return (result, try !db.query("PRAGMA parallel_query_status").isEmpty)
    }
    let (filtered, plain) = (try run("force"), try run("off"))
    let isSame = filtered.result == plain.result && !plain.isPruned
    try #require(isSame, "\(query)")
    return filtered.isPruned
  }

  @Test func randomStatementsGiveTheSameResultsBesideAWriterAndStoppedNodes() async throws {
    let (count, seed) = (environment("BOREALIS_STATEMENTS", default: 3000), environment("SEED", default: UInt64(1)))
    try await withCluster {
      Storage(.inMemory, replication: .aurora)
      Writer()
      Reader()
      ParallelQuery()
    } body: { cluster in
      var source = RandomStatements(seed: seed)
      let load = (1...Self.rows).map {
        source.write(id: $0) + ($0 == Self.rows / 2 ? ";" + RandomStatements.laterColumn : "")
      }
      try await cluster.writer.execute((["BEGIN", RandomStatements.schema] + load + ["COMMIT"]).joined(separator: ";"))
      let writing = Task { [source] in
        var source = source
        while (try? await Task.sleep(for: .milliseconds(5))) != nil {
          let id = Int.random(in: 1...Self.rows)
          _ = try? await cluster.writer.execute("DELETE FROM a WHERE id = \(id + 1); \(source.write(id: id))")
        }
      }
      let restarting = Task {
        while let node = cluster.fleet.topology.randomElement()?.node, !Task.isCancelled {
          await onThread { cluster.fleet.stop(node) }
          try? await Task.sleep(for: .milliseconds(300))
          try await onThread(throwing: { try cluster.fleet.start(node) })
          try? await Task.sleep(for: .milliseconds(300))
        }
      }
      defer { _ = (writing.cancel(), restarting.cancel()) }
      var pruned = 0
      for round in 0..<count / 10 {
        let queries = (0..<10).map { _ in source.query() }
        pruned += try await (round % 2 == 0 ? cluster.writer : cluster.reader).patient.transaction(.read) { db in
          try queries.count { try Self.compare($0, in: db) }
        }
      }
      print("seed \(seed): \(pruned) of \(count) statements were filtered")
      #expect(pruned > count / 3)
      restarting.cancel()
      try await restarting.value
      #expect(try await cluster.writer.patient.rows("PRAGMA integrity_check").map(\.values) == [["ok"]])
    }
  }

  @Test func filteredPagesAreNeverSeenOrWrittenByLaterStatements() async throws {
    try await withCluster {
      Writer()
      ParallelQuery()
    } body: { cluster in
      try await cluster.writer.execute("CREATE TABLE t AS \(numbers(20_000)) SELECT i, 'text ' || i AS v FROM n")
      let connection = try await cluster.writer.connect()
      try await connection.execute("PRAGMA parallel_query = force")
      try await connection.execute("BEGIN")
      #expect(try await connection.rows("SELECT i FROM t WHERE i > 19999").map(\.values) == [[20_000]])
      #expect(try await connection.rows("PRAGMA parallel_query_status").count == 1)
      try await connection.execute("UPDATE t SET i = i + 1")
      try await connection.execute("COMMIT")
      // A result that is read only in part must not leave its pages to the next statement.
      for try await _ in connection.query("SELECT i FROM t WHERE i > 5") { break }
      #expect(try await connection.rows("SELECT v FROM t WHERE rowid = 3").map(\.values) == [["text 3"]])
      #expect(try await cluster.writer.integer("SELECT count(v) FROM t WHERE v = 'text ' || (i - 1)") == 20_000)
    }
  }
  @Test func itCannotBeSwitchedOnWithoutTheSetting() async throws {
    try await withCluster {
      Writer()
    } body: { cluster in
      let error = await #expect(throws: SQLError.self) {
        try await cluster.writer.execute("PRAGMA parallel_query = on")
      }
      #expect(error?.message.contains("--parallel-query") == true)
    }
  }

  private static func filter() throws -> LeafFilter {
    let tests = [
      ColumnTest(column: 0, rejecting: .less, .number(low: 40, high: 40)),
      ColumnTest(column: 1, rejecting: .equal, .text(Array("abc".utf8), keepsNumerals: true)),
    ]
    return try #require(LeafFilter(columns: [3], tests: tests))
  }
  /// A valid leaf with rows of a number, a text, an unused number and a blob.
  private static func leaf() -> [UInt8] {
    var page = [UInt8](repeating: 0, count: 1024)
    (page[0], page[4]) = (0x0D, 50)
    for row in 0..<50 {
      let (start, number) = (1024 - 16 * (row + 1), UInt8(row))
      page.replaceSubrange(
        start..<start + 14, with: [12, number, 5, 1, 19, 1, 16, number, 97, 98, 99 + number % 2, 7, 8, 9])
      (page[8 + 2 * row], page[9 + 2 * row]) = (UInt8(start >> 8), UInt8(start & 0xFF))
    }
    return page
  }

  @Test func aRequestOfTheFirstFormatIsReadAndApplied() throws {
    let stored = try fixture("filtered-read-1.hex")
    let (header, read, filtered) = try FilteredRead.decode(stored)
    #expect(try filtered == FilteredRead(Self.filter(), wanted: 5) && filtered.encoded(read, header) == stored)
    var reduced: [UInt8] = []
    let filter = try #require(LeafFilter(filtered.filter))
    #expect(Self.leaf().withUnsafeBytes { filter.reduce($0, into: &reduced) })
    #expect(reduced[4] == 5 && reduced.suffix(13) == [11, 49, 5, 1, 19, 0, 16, 49, 97, 98, 100, 8, 9])
  }
  @Test func fuzzedPagesAndFiltersNeverTrap() throws {
    var random = DeterministicGenerator(seed: environment("SEED", default: 1))
    func damage(_ bytes: [UInt8], times: Int) -> [UInt8] {
      var bytes = bytes
      for _ in 0..<times {
        let (start, byte) = (random.index(bytes.count), random.chance(1, in: 3) ? 0xFF : UInt8(random.below(256)))
        for at in start..<min(bytes.count, start + (random.chance(1, in: 8) ? 10 : 1)) { bytes[at] = byte }
      }
      return random.chance(1, in: 20) ? Array(bytes.prefix(random.index(bytes.count))) : bytes
    }
    let (page, encoded, request) = (Self.leaf(), try Self.filter().encoded, try fixture("filtered-read-1.hex"))
    var outcomes = [false: 0, true: 0]
    for round in 0..<environment("BOREALIS_STATEMENTS", default: 3000) * 30 {
      var (message, output) = (damage(request, times: 2) + [UInt8](repeating: 0, count: round % 2 * 64), [UInt8]())
      if message.count >= MessageHeader.encodedSize { Message.seal(&message) }
      _ = try? FilteredRead.decode(message)
      guard let filter = LeafFilter(damage(encoded, times: round % 3)) else { continue }
      let damaged = damage(page, times: round % 7)
      let isReduced = damaged.withUnsafeBytes { filter.reduce($0, into: &output) }
      outcomes[isReduced]? += 1
      if output.count > damaged.count { Issue.record("the page has grown in round \(round)") }
    }
    #expect(outcomes.values.allSatisfy { $0 > 1000 })
  }
}
