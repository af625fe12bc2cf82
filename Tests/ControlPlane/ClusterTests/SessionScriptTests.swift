import Borealis
import Testing

@testable import BorealisCluster

@Suite("What the text of a call shows about its session") struct SessionScriptTests {
  private func expect(_ effects: [SessionStatement.Effect], _ dialect: SQLDialect, _ texts: String...) {
    for text in texts { #expect(SessionScript(text, dialect).unusedChanges.map(\.effect) == effects, "\(text)") }
  }
  private func isRefused(_ text: String, _ dialect: SQLDialect) -> Bool {
    var use = SessionUse(dialect)
    return (try? use.add(SessionScript(text, dialect), text)) == nil
  }

  @Test func sqlite() {
    expect(
      [.lone], .sqlite, "PRAGMA foreign_keys = ON", "/* ; */ pragma main.\"FOREIGN_KEYS\"('yes'); -- ;",
      "PRAGMA busy_timeout=5; PRAGMA user_version = 2", "CREATE TABLE t (v); PRAGMA foreign_keys = 1")
    expect([.tuning, .lone], .sqlite, "PRAGMA journal_mode = WAL; PRAGMA foreign_keys = ON")
    expect(
      [.state], .sqlite, "PRAGMA foreign_keys = OFF", "ATTACH 'a' AS a", "CREATE TEMP VIEW v AS SELECT 1",
      "BEGIN; CREATE TABLE IF NOT EXISTS temp.t (v); COMMIT",
      "CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; DELETE FROM u; END")
    expect(
      [], .sqlite, "", ";", "PRAGMA foreign_keys", "PRAGMA user_version = 1", "PRAGMA table_info(t)",
      "CREATE TABLE temp (v)", "CREATE VIEW v AS SELECT temp.v FROM temp", "SELECT 'it''s; ATTACH a AS a'",
      "SELECT [a; ATTACH]", "PRAGMA foreign_keys = OFF; BEGIN; DROP TABLE t; END; PRAGMA foreign_keys = ON")
    for text in ["SELECT last_insert_rowid ( )", "UPDATE t SET v = 1; SELECT last_insert_rowid()", "SELECT changes()"] {
      #expect(isRefused(text, .sqlite), "\(text)")
    }
    for text in [
      "INSERT INTO changes (v) VALUES (1)", "INSERT INTO t VALUES (1) RETURNING last_insert_rowid()",
      "WITH n AS (SELECT 1) INSERT INTO t SELECT * FROM n; SELECT last_insert_rowid(), changes()",
      "CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT changes(); SELECT last_insert_rowid(); END",
    ] { #expect(!isRefused(text, .sqlite), "\(text)") }
  }

  @Test func postgresql() {
    expect(
      [.lone], .postgresql, "SET lock_timeout TO '1s'", "SET SESSION statement_timeout = 5", "RESET lock_timeout",
      "SELECT set_config('lock_timeout', '1s', false)")
    expect([.tuning], .postgresql, "SET work_mem = 77", "SELECT set_config('enable_seqscan', $1, false)")
    expect([.discarding], .postgresql, "RESET ALL", "DISCARD ALL", "UNLISTEN *")
    expect(
      [.state], .postgresql, "SET ROLE a", "SET SESSION AUTHORIZATION a", "SET TIME ZONE 'UTC'", "SET app.cost = 1",
      "SET local.a = 1", "/* /* */ SELECT */ LISTEN a", "PREPARE p AS SELECT 1", "SELECT 1 INTO TEMP t",
      "SELECT pg_catalog.set_config('search_path', '', false)", "SELECT set_config('a.b', f(1, 2), false) FROM t",
      "SELECT id FROM t WHERE pg_try_advisory_lock(id)", "CREATE OR REPLACE TEMP VIEW v AS SELECT 1",
      "CREATE FUNCTION pg_temp.f() RETURNS int RETURN 1", "DECLARE c CURSOR WITH HOLD FOR SELECT 1")
    expect(
      [], .postgresql, "SET LOCAL ROLE a", "SELECT set_config('a.b', '1', true)", "PREPARE TRANSACTION 'a'",
      "SELECT set_config('a.b', '1', false), current_setting('a.b')", "SELECT pg_advisory_xact_lock(1)",
      "SET ROLE a; DELETE FROM t; RESET ROLE", "SELECT pg_advisory_lock(1); SELECT pg_advisory_unlock(1)",
      "DO $a$ BEGIN NULL; $$; SET ROLE a $a$", #"SELECT E'\'; SET ROLE a', $1"#, "INSERT INTO temp VALUES (1)",
      "UPDATE t SET role = 1", "ALTER ROLE a SET search_path = b")
  }

  @Test func mysql() {
    expect([.lone], .mysql, "SET innodb_lock_wait_timeout = 1", "SET @@session.lock_wait_timeout = 1")
    expect([.tuning], .mysql, "SET SESSION sort_buffer_size = 65536")
    expect(
      [.state], .mysql, "USE a", "SET sql_mode = ''", "SET @a = 1", "SELECT 1 INTO @a", "SELECT @a := 1", "SET ROLE a",
      "/*!40101 SET NAMES latin1 */", "SET GLOBAL a = 1, SESSION b = 2", "SET lock_wait_timeout = @a",
      "# a\nLOCK TABLES t WRITE", "DO GET_LOCK('a', 1)", "CREATE TEMPORARY TABLE t (v INT)", "PREPARE p FROM 'DO 1'",
      "SET TRANSACTION READ ONLY", "FLUSH TABLES WITH READ LOCK")
    expect(
      [], .mysql, "SET GLOBAL a = 1, b = 2", "SET @@global.a = 1", "SET PASSWORD = 'a'", "SET @a = 1; SELECT @a",
      "SELECT @n := @n + 1 FROM t", #"SELECT '\'; USE a'"#, "SET STATEMENT a = 1 FOR SELECT 1", "UNLOCK TABLES",
      "CREATE PROCEDURE p() BEGIN DECLARE a INT; SELECT ROW_COUNT(); SET a = 1; END")
    for text in ["SELECT LAST_INSERT_ID()", "SELECT @@identity", "SELECT ROW_COUNT()", "SHOW WARNINGS"] {
      #expect(isRefused(text, .mysql), "\(text)")
      #expect(!isRefused("INSERT INTO t VALUES (1); " + text, .mysql), "\(text)")
    }
    #expect(isRefused("CREATE TABLE copy AS SELECT LAST_INSERT_ID()", .mysql))
    #expect(!isRefused("CREATE VIEW last AS SELECT LAST_INSERT_ID()", .mysql))
    #expect(!isRefused("UPDATE t SET v = LAST_INSERT_ID(v + 1); SELECT LAST_INSERT_ID()", .mysql))
  }

  @Test func anyPrefixOfATextCanBeScanned() {
    let text: String = #"SET a.b = E'\'' /* /*! */ */ "x""y" `z` [w] $t$ é $t$ -- c"# + "\n; SELECT set_config(,,); END"
    for dialect in [SQLDialect.sqlite, .postgresql, .mysql] {
      for length in 1...text.count { #expect(!SessionScript(String(text.prefix(length)), dialect).statements.isEmpty) }
    }
  }
}
