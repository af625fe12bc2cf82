import Borealis

/// Prepares one database, and gives each of a thousand tests its own copy-on-write clone to modify.
///
///     swift run -c release BranchPerTest [TESTS]
@main
struct BranchPerTest {
  struct FalseClaim: Error { let what: String }

  static func main() async throws {
    let tests = CommandLine.arguments.dropFirst().first.flatMap { Int($0) } ?? 1000
    let prepared = try await Cluster.inMemory("shop", readers: 0)
    try await prepared.writer.execute(
      """
      CREATE TABLE stock (item INTEGER PRIMARY KEY, pieces INTEGER NOT NULL, label TEXT NOT NULL);
      WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100000)
      INSERT INTO stock SELECT i, 10, printf('%0100d', i) FROM n
      """)
    let begin = ContinuousClock.now
    for test in 0..<tests {
      // Nothing is copied: the clone shares every page that it does not change.
      let branch = try await prepared.clone("test-\(test)")
      try await branch.writer.execute("UPDATE stock SET pieces = pieces - 1 WHERE item = 1")
      let left = try await branch.writer.rows("SELECT pieces FROM stock WHERE item = 1")[0].get(0, as: Int.self)
      await branch.stop()
      guard left == 9 else { throw FalseClaim(what: "test \(test) saw the changes of another test") }
      if (test + 1) % 100 == 0 { print("\(test + 1) tests") }
    }
    let each = (ContinuousClock.now - begin) / max(1, tests) / .milliseconds(1)
    print("\(tests) tests, each on its own branch of 100,000 rows: \(Int(each)) ms each")
    await prepared.stop()
  }
}
