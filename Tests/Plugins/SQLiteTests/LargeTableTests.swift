import Borealis
import BorealisFileSystem
import BorealisSQLite
import CBorealisSQLite
import Testing

@Suite("SQLite on a volume: tables larger than a transaction may change", .timeLimit(.minutes(20)))
struct LargeTableTests {
  /// A table and an index of four times what a transaction may change.
  private func fill(_ session: SQLiteSession) throws {
    try session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, k BLOB, v BLOB); CREATE INDEX i ON t (k)")
    for part in 0..<40 {
      try session.execute(
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 40) "
          + "INSERT INTO t SELECT \(part) * 1000 + i, randomblob(2000), randomblob(2000) FROM n")
    }
  }
  private func small(_ files: VolumeFileSystem) throws -> SQLiteVFS {
    var options = SQLiteVFSOptions()
    options.transactionBytesMax = 2 << 20
    return try SQLiteVFS(writer: files, options: options)
  }

  @Test(
    "what frees pages writes none of them",
    arguments: [
      "DROP TABLE t", "DELETE FROM t", "DROP INDEX i", "BEGIN; DROP INDEX i; DELETE FROM t; COMMIT",
      "CREATE TABLE u (v); DROP TABLE t; INSERT INTO u VALUES (randomblob(500000))",
    ], [true, false])
  func freeing(sql: String, byHandle: Bool) throws {
    let one = try Instance()
    defer { one.fleet.stop() }
    let vfs = try small(one.files)
    let session = try SQLiteSession(vfs, "/test.db")
    try fill(session)
    let before = one.volume.statistics.recordBytes
    if byHandle {
      try RawConnection("/test.db", vfs: vfs.name).execute(sql)
    } else {
      try session.execute(sql)
    }
    #expect(one.volume.statistics.recordBytes - before < 1 << 20)
    #expect(try session.query("PRAGMA integrity_check")[0][0] == "ok")
    #expect(try integer(session, "PRAGMA freelist_count") > 300)
    if !sql.contains("INDEX") {
      // What is left is small, and fits one transaction.
      try session.execute("VACUUM")
      #expect(try integer(session, "PRAGMA page_count") < 80)
      #expect(try session.query("PRAGMA integrity_check")[0][0] == "ok")
    }
  }

  @Test("pages that are free are given back in steps, where the database keeps count of them")
  func incrementalVacuum() throws {
    let one = try Instance()
    defer { one.fleet.stop() }
    let session = try SQLiteSession(try small(one.files), "/test.db")
    try session.execute("PRAGMA auto_vacuum = INCREMENTAL")
    try fill(session)
    try session.execute("CREATE TABLE last (v); INSERT INTO last VALUES (1); DROP TABLE t")
    while try integer(session, "PRAGMA freelist_count") > 0 { try session.execute("PRAGMA incremental_vacuum(100)") }
    #expect(try integer(session, "PRAGMA page_count") < 20)
    #expect(try integer(session, "SELECT v FROM last") == 1)
    #expect(try session.query("PRAGMA integrity_check")[0][0] == "ok")
  }

  @Test("who asks for secure_delete has it; a VACUUM that does not fit says so before it writes")
  func asked() throws {
    let one = try Instance()
    defer { one.fleet.stop() }
    let session = try SQLiteSession(try small(one.files), "/test.db")
    try fill(session)
    do throws(SQLiteError) {
      try session.execute("VACUUM")
      Issue.record("the database does not fit one transaction")
    } catch {
      #expect(error.code == SQLITE_FULL)
      #expect("\(error)".contains("VACUUM rewrites all "))
    }
    #expect(try session.query("PRAGMA secure_delete = ON")[0][0] == 1)
    #expect(codeOf { try session.execute("DROP TABLE t") } == SQLITE_FULL)
    try session.execute("PRAGMA secure_delete = FAST; DROP TABLE t")
    #expect(try session.query("PRAGMA integrity_check")[0][0] == "ok")
    // Local databases of the same process are none of ours.
    #expect(try RawConnection(":memory:", vfs: nil).query("PRAGMA secure_delete") != ["2"])
  }
}
