#if MySQL
  import Testing

  @testable import BorealisMySQL

  @Suite struct AlterationGuardTests {
    @Test func aFullTextIndexIsRecognizedByItsStatementOrItsFiles() {
      #expect(AlterationGuard.createsFullText(["CREATE FULLTEXT INDEX k ON t (b)"], file: "#ddl-check-7.ibd"))
      #expect(AlterationGuard.createsFullText([], file: "FTS_000000000000001a_CONFIG.ibd"))
      #expect(!AlterationGuard.createsFullText(["CREATE TABLE fts_log (`fulltext` TEXT)"], file: "fts_log.ibd"))
    }

    @Test(arguments: [
      "ALTER TABLE t ADD u CHAR(36) DEFAULT (UUID())", "alter table t add u double default rand()",
      "ALTER TABLE t ADD u DATETIME(6) DEFAULT SYSDATE(6)", "ALTER TABLE t ADD u INT DEFAULT NEXT VALUE FOR s",
      "ALTER TABLE t ADD u TEXT DEFAULT ('a' || UUID())", "ALTER TABLE t ADD u TEXT DEFAULT /* 1 */ USER()",
      "ALTER TABLE t ADD id INT AUTO_INCREMENT PRIMARY KEY", "ALTER TABLE t ADD id SERIAL",
      "ALTER IGNORE TABLE t ADD UNIQUE (a)", "ALTER /*!50100IGNORE*/ TABLE t ADD UNIQUE (a)",
      "ALTER TABLE t ADD u DOUBLE AS (a / b) STORED", "ALTER TABLE t ADD SYSTEM VERSIONING",
      "/* it's */ ALTER TABLE t ADD u INT DEFAULT RAND() COMMENT 'a'",
      "# it's\nALTER TABLE t ADD u INT DEFAULT RAND() COMMENT 'a'",
      #"ALTER TABLE t ADD a INT COMMENT 'it\'s #', ADD u INT DEFAULT RAND() COMMENT 'a'"#,
      "SET STATEMENT lock_wait_timeout = 1 FOR ALTER TABLE t ADD u INT DEFAULT @@server_id",
    ])
    func aStatementThatComputesValuesStopsAReader(statement: String) { #expect(AlterationGuard.mayDiffer(statement)) }

    @Test(arguments: [
      "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, u CHAR(36) DEFAULT (UUID()))", "ALTER TABLE t ADD INDEX (a)",
      "ALTER TABLE t ADD a INT DEFAULT -1, ADD b TEXT DEFAULT 'a', ADD c BIT DEFAULT b'1', ADD d INT DEFAULT NULL",
      "ALTER TABLE t ADD a DATETIME(6) DEFAULT CURRENT_TIMESTAMP(6)", "ALTER TABLE t ALTER a DROP DEFAULT, ADD b INT",
      "ALTER TABLE t AUTO_INCREMENT = 5, ROW_FORMAT = DEFAULT, DEFAULT CHARSET utf8mb4",
      "ALTER TABLE `ignore` ADD is_default INT COMMENT 'the default (serial)' -- ignore", "",
    ])
    func otherStatementsAreRepeated(statement: String) { #expect(!AlterationGuard.mayDiffer(statement)) }

    /// Returns whether a file may grow while one worker is idle, and another passes through the given states.
    private func allows(_ states: [(String, String?)], isRebuild: Bool = true) throws -> Bool {
      var states = states[...]
      let objection = try AlterationGuard.objection(isRebuild: { isRebuild }) {
        let (state, statement) = states.count > 1 ? states.removeFirst() : states[states.startIndex]
        return [
          .init(id: "1", state: "Waiting for an event from Coordinator", statement: nil),
          .init(id: "2", state: state, statement: statement),
        ]
      }
      return objection == nil
    }

    @Test func aRebuildWhoseStatementIsHiddenStopsAReader() throws {
      #expect(try !allows([("preparing for alter table", nil)]))
      #expect(try !allows([("", nil), ("preparing for alter table", "ALTER TABLE t ADD id SERIAL")]))
      #expect(try allows([("preparing for alter table", "ALTER TABLE t FORCE")]))
      #expect(try allows([("creating table", nil)], isRebuild: false))
    }

    @Test func aWorkerThatChangesRowsDoesNotStopAReader() throws {
      #expect(try allows([("Applying batch of row changes (write)", nil)]))
      #expect(try allows([("Opening tables", nil), ("Opening tables", nil), ("closing tables", nil)]))
    }
  }
#endif
