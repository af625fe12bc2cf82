#if GRDB
  import Borealis
  import BorealisGRDB
  import BorealisSQLite
  import GRDB
  import Testing

  @Suite("GRDB on a volume: settings of its connections", .timeLimit(.minutes(20)))
  struct SettingsTests {
    @Test("a table larger than a transaction may change can be dropped; who asks for secure_delete has it")
    func freedPages() throws {
      let cluster = try Cluster()
      defer { cluster.fleet.stop() }
      var options = SQLiteVFSOptions()
      options.transactionBytesMax = 1 << 20
      let vfs = try SQLiteVFS(writer: cluster.files, options: options)
      let queue = try DatabaseQueue(borealis: vfs, "/large.db")
      try queue.write { try $0.execute(sql: "CREATE TABLE t (v)") }
      for _ in 0..<4 { try queue.write { try $0.execute(sql: "INSERT INTO t VALUES (randomblob(700000))") } }
      var configuration = Configuration()
      configuration.prepareDatabase { try $0.execute(sql: "PRAGMA secure_delete = ON") }
      let careful = try DatabaseQueue(borealis: vfs, "/large.db", configuration: configuration)
      #expect(throws: DatabaseError.self) { try careful.write { try $0.execute(sql: "DELETE FROM t") } }
      try queue.write { try $0.execute(sql: "DROP TABLE t") }
      #expect(try queue.read { try String.fetchOne($0, sql: "PRAGMA integrity_check") } == "ok")
    }
  }
#endif
