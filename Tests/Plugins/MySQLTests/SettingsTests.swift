#if MySQL
  import Borealis
  import BorealisDatabaseServer
  import BorealisMount
  import Foundation
  import Testing

  @testable import BorealisMySQL

  @Suite("Parameters of the servers")
  struct SettingsTests {
    private func refusal(_ name: String, _ value: String = "1") -> ServerError? {
      do throws(ServerError) { try ServerSettings.check(name, value) } catch { return error }
      return nil
    }

    @Test(arguments: [
      "sync_binlog", "innodb_flush_log_at_trx_commit", "innodb_doublewrite", "innodb_doublewrite_pages",
      "innodb_force_recovery", "persisted_globals_load", "log_bin", "sql_log_bin", "binlog_format", "gtid_mode",
      "server_id", "replicate_ignore_db", "read_only", "max_binlog_size", "innodb_buffer_pool_size",
      "lower_case_table_names", "datadir", "init_file", "plugin_load", "ssl_key", "core_file",
    ])
    func aManagedParameterIsRefusedByName(name: String) {
      #expect(refusal(name)?.code == .refusedParameter)
      #expect(refusal(name)?.subject == name)
    }

    @Test(arguments: [
      "loose_sync_binlog", "loose_long_query_time", "skip_log_bin", "skip_grant_tables", "disable_log_bin",
      "enable_read_only", "maximum_sync_binlog", "autoset_sync_binlog",
    ])
    func aPrefixOfTheOptionParserIsRefused(name: String) { #expect(refusal(name)?.code == .refusedParameter) }

    @Test(arguments: ["", "sync-binlog", "SYNC_BINLOG", " sync_binlog", "_a", "1a", "a.b", "a=b", "a\nb", "é"])
    func anotherSpellingIsRefused(name: String) { #expect(refusal(name)?.code == .refusedParameter) }

    @Test(arguments: ["1\nsync_binlog = 0", "a\r", "a\0", "a\u{7F}"])
    func aControlCharacterInAValueIsRefused(value: String) {
      #expect(refusal("long_query_time", value)?.code == .refusedParameter)
    }

    @Test(arguments: [
      "long_query_time", "max_connections", "sql_mode", "log_bin_trust_function_creators", "innodb_lock_wait_timeout",
      "event_scheduler", "skip_replica_start", "skip_show_database",
    ])
    func anOrdinaryParameterIsAccepted(name: String) { #expect(refusal(name, #"a "b" \ é"#) == nil) }

    @Test(arguments: [MySQLFlavor.mysql, .mariadb])
    func noFixedValueOfAWriterCanBeSet(flavor: MySQLFlavor) {
      let capacity = InstanceClass.localSmall.capacity
      let settings = ServerSettings(flavor: flavor, isReader: false, bounds: capacity...capacity)
      #expect(settings.fixed.keys.filter { refusal($0) == nil } == [])
      #expect(settings.fixed["sync_binlog"] == "1")
    }

    @Test func theEngineChecksItsParametersWhenItIsCreated() {
      var options = MySQLOptions()
      options.parameters = ["sync_binlog": "0"]
      let chosen = options
      let error = #expect(throws: ServerError.self) {
        try MySQLEngine(at: "/tmp/unused", mounter: FUSEMounter(), options: chosen)
      }
      #expect(error?.subject == "sync_binlog")
    }

    @Test func aValueOfAnOptionFileBecomesAnExpression() {
      let expected = [
        "0": "0", "-1": "-1", "0.25": "0.25", "16K": "16384", "64m": "67108864", "2G": "2147483648",
        "1T": "1099511627776", "true": "true", "FALSE": "FALSE", "ON": "'ON'", "": "''", "M": "'M'", "-": "'-'",
        "1.2.3": "'1.2.3'", "1.5G": "'1.5G'", "4294967295T": "'4294967295T'", "inf": "'inf'", "+02:00": "'+02:00'",
        #"a'b\c"#: #"'a''b\\c'"#,
      ]
      for (value, expression) in expected { #expect(MySQLServer.literal(value) == expression) }
    }
  }

  @Suite("Reasons to replace a reader's server")
  struct ReaderConditionTests {
    @Test func aReaderWithinItsLimitsIsKept() {
      #expect(ReaderCondition().verdict == nil)
      #expect(ReaderCondition(privateBytes: 100, limit: 100, backlogSeconds: 10).verdict == nil)
    }

    @Test func aProblemOfTheViewIsNotUrgent() {
      #expect(ReaderCondition(privateBytes: 101, limit: 100).verdict?.isUrgent == false)
      let verdict = ReaderCondition(viewFailure: "a gap").verdict
      #expect(verdict == ReaderCondition.Verdict(reason: "a gap", isUrgent: false))
    }

    @Test func theLagMustExceedTenSecondsAndTwoStarts() {
      #expect(ReaderCondition(backlogSeconds: 11, startSeconds: 1).verdict?.isUrgent == true)
      #expect(ReaderCondition(backlogSeconds: 9, startSeconds: 1).verdict == nil)
      #expect(ReaderCondition(backlogSeconds: 39, startSeconds: 20).verdict == nil)
      #expect(ReaderCondition(backlogSeconds: 41, startSeconds: 20).verdict?.isUrgent == true)
    }

    @Test func staleDataTakesPrecedenceOverProblemsOfTheView() {
      var condition = ReaderCondition(viewFailure: "a gap", privateBytes: 101, limit: 100, backlogSeconds: 11)
      #expect(condition.verdict?.isUrgent == true)
      (condition.backlogSeconds, condition.replicationError) = (0, "error 1062")
      #expect(condition.verdict?.isUrgent == true)
      #expect(condition.verdict?.reason.contains("error 1062") == true)
    }
  }
#endif
