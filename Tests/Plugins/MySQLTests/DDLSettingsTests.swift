#if MySQL
  import Testing

  @testable import BorealisMySQL

  @Suite struct DDLSettingsTests {
    private let own = DDLSettings("old_mode a 0 default_week_format b 0 ")

    private func difference(_ logged: String, names: [String] = DDLSettings.names) throws -> String? {
      let position = try #require(DDLSettings.position(file: "binlog.000002", bytes: 0x100))
      return DDLSettings(logged).difference(from: own, after: position, among: names)
    }
    private func settings(_ statement: String, file: String = "t.ibd") -> [String] {
      AlterationGuard.settings(affecting: [statement], file: file)
    }

    @Test func ddlUnderAnotherValueIsFoundUnlessTheViewHasIt() throws {
      #expect(try difference("old_mode a 0 default_week_format c 0 ") == "default_week_format")
      #expect(try difference("old_mode a 20000000101 default_week_format b 0 ") == "old_mode")
      #expect(try difference("old_mode a 30000000004 ") == "old_mode")
      #expect(try difference("old_mode a 20000000100 default_week_format b 1ffffffffff ") == nil)
      #expect(try difference("old_mode c 0 ", names: ["default_week_format"]) == nil)
    }

    @Test(arguments: ["", "old_mode", "old_mode c", "old_mode x y", "alter_algorithm c 0"])
    func aWriterThatReportsNothingKnownStopsNoReader(logged: String) throws { #expect(try difference(logged) == nil) }

    @Test(arguments: [
      "CREATE TABLE t (a TEXT, FULLTEXT (a))", "create fulltext index i on t (a)", "CREATE TABLE t LIKE u",
      "OPTIMIZE TABLE t", "ALTER TABLE t FORCE", "DROP INDEX i ON t",
    ])
    func stopwordsAffectWhatCanBuildAFullTextIndex(statement: String) {
      #expect(settings(statement).contains("innodb_ft_enable_stopword"))
    }

    @Test func aSettingDoesNotAffectUnrelatedStatements() {
      #expect(settings("TRUNCATE t").isEmpty)
      #expect(settings("INSERT INTO t VALUES ('alter')").isEmpty)
      #expect(settings("TRUNCATE t", file: "fts_0000000000000432_config.ibd").contains("innodb_ft_enable_stopword"))
      let plain = settings("CREATE TABLE t (a INT, INDEX (a))")
      #expect(plain.contains("default_storage_engine"))
      #expect(!plain.contains("innodb_ft_enable_stopword") && !plain.contains("default_week_format"))
      #expect(settings("CREATE VIEW v AS SELECT WEEK(a) FROM t") == ["default_week_format"])
    }
  }
#endif
