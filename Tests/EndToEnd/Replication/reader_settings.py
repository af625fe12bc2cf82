#!/usr/bin/python3
"""Checks that settings which the binary log does not carry never make a MySQL or MariaDB reader differ from its writer.

The scenarios run in the given order on one cluster.
"""

import argparse
import contextlib
import itertools
import re
import signal
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True
from reader_cluster import Cluster, answer, cluster, run
from support.checks import Failure, contains, equal, expect

# The errors for a variable that has no session value or is read-only, and for a missing privilege.
NOT_SETTABLE, DENIED = ("error 1229", "error 1238", "error 1621"), "error 1227"
TOKYO, STEP = "SET time_zone = '+09:00'", "INSERT INTO steps () VALUES ()"
NUMBERS = itertools.count(1)


def search(table: str, word: str) -> str:
    return f"SELECT id FROM {table} WHERE MATCH (body) AGAINST ('+{word}' IN BOOLEAN MODE) ORDER BY id"


def classification(running: Cluster) -> None:
    """Each session variable of the server has a class, and the classes agree with the product."""
    text = re.sub(r"#.*", "", (Path(__file__).parent / "session_variables.txt").read_text())
    classes = {name: set(words.split()) for name, words in re.findall(r"\[(\w+)\]([^[]*)", text)}
    with contextlib.closing(running.session()) as line:
        names = {row[0].lower() for row in run(line, "SHOW SESSION VARIABLES")}
        results = {name: answer(line, f"SET SESSION {name} = @@SESSION.{name}") for name in sorted(names)}
        shown = run(line, r"SHOW SESSION STATUS LIKE 'Borealis\_guards\_session'")
    # A variable that needs a privilege counts too, because a parameter sets it for all sessions.
    settable = {name for name, result in results.items() if result not in NOT_SETTABLE}
    expect(len(settable) > 100, f"only these variables were found: {settable}")
    missing = settable.difference(*classes.values())
    expect(not missing, f"session_variables.txt has no class for {sorted(missing)}")
    aliases = {"old_alter_table"} if running.engine == "mariadb" else set()
    equal({word for row in shown for word in row[1].split()[::3]}, classes["compared"] & names - aliases)
    for name in sorted(classes["protected"] & settable):
        equal((name, results[name]), (name, DENIED))
        contains(running.place.ask("parameters", "set", f"{name}=1", fails=True), "cannot be set")


def generated_columns(running: Cluster) -> None:
    """Generated columns and their indexes have the writer's values, and no reader is replaced for that."""
    columns = ["day DATE AS (DATE(at)) STORED, KEY days (day)", "day DATE AS (DATE(at)) VIRTUAL, KEY days (day)"]
    if running.engine == "mysql":
        columns += ["day DATE AS (DATE(at)) VIRTUAL, KEY days ((DATE(at)))"]
    else:
        columns += ["day DATE AS (DATE(at)) STORED, KEY days (day), note TEXT, UNIQUE (note)"]
    servers = running.servers()
    for column in columns:
        name = f"sales{next(NUMBERS)}"
        insert = f"INSERT INTO {name} (id, at) VALUES (%d, '2026-03-01 03:00')"
        running.write(f"CREATE TABLE {name} (id INT PRIMARY KEY, at TIMESTAMP NULL, {column})")
        running.write(TOKYO, "BEGIN", STEP, insert % 1, "COMMIT")
        running.write("BEGIN", "INSERT INTO steps (at) VALUES (NOW())", TOKYO, insert % 2, insert % 3, "COMMIT")
        running.write("BEGIN", STEP, "SAVEPOINT a", TOKYO, insert % 4, "ROLLBACK TO a", insert % 4, "COMMIT")
        running.write("XA START 'a'", STEP, TOKYO, insert % 5, "XA END 'a'", "XA PREPARE 'a'", "XA COMMIT 'a'")
        running.write(f'PREPARE s FROM "{insert % 6}"', "BEGIN", STEP, TOKYO, "EXECUTE s", "COMMIT")
        running.write(f"CREATE PROCEDURE {name}() BEGIN {STEP}; {TOKYO}; {insert % 7}; END")
        running.write("BEGIN", f"CALL {name}()", f"UPDATE {name} SET at = '2026-03-02 03:00' WHERE id = 3", "COMMIT")
        running.write(TOKYO, "BEGIN", STEP, f"DELETE FROM {name} WHERE id = 2", "COMMIT")
        if running.engine == "mysql":
            hinted = insert.replace(" ", " /*+ SET_VAR(time_zone = '+09:00') */ ", 1)
            running.write("BEGIN", STEP, hinted % 8, "COMMIT")
            running.write(
                "SET autocommit = 0", f"LOCK TABLES {name} WRITE, steps WRITE", STEP, TOKYO, insert % 9, "COMMIT"
            )
            running.write(f"CREATE FUNCTION {name}() RETURNS INT BEGIN {STEP}; {TOKYO}; {insert % 10}; RETURN 1; END")
            running.write(f"SELECT {name}()")
            body = f"SET time_zone = '-08:00'; {STEP}; {TOKYO};"
            running.write(f"CREATE TRIGGER {name} BEFORE INSERT ON {name} FOR EACH ROW BEGIN {body} END")
            running.write(TOKYO, insert % 11 + ", (12, '2026-03-01 04:00')")
        lookup = f"SELECT id FROM {name} FORCE INDEX (days) WHERE %s = '2026-03-01' ORDER BY id"
        queries = [TOKYO, f"SELECT * FROM {name} ORDER BY id", lookup % "day", lookup % "DATE(at)"]
        equal(running.compare(queries)[2][:5], [(1,), (4,), (5,), (6,), (7,)])
    equal(running.servers(), servers)


def full_text(running: Cluster) -> None:
    """A full-text index has the writer's stopwords."""
    running.write("CREATE TABLE stopwords (value VARCHAR(30)) CHARSET latin1", "INSERT INTO stopwords VALUES ('win')")
    off, own = "SET innodb_ft_enable_stopword = OFF", "SET innodb_ft_user_stopword_table = 'main/stopwords'"
    plain, indexed = "CREATE TABLE {0} (id INT, body TEXT)", "CREATE TABLE {0} (id INT, body TEXT, FULLTEXT (body))"
    cases = [(plain, off, "CREATE FULLTEXT INDEX words ON {0} (body)"), (indexed, own, "OPTIMIZE TABLE {0}")]
    cases += [("DO 0", off, indexed + " SELECT 0 AS id, 'who' AS body")]
    if running.engine == "mysql":
        cases += [(plain, off, "ALTER TABLE {0} ADD FULLTEXT (body) WITH PARSER ngram"), (indexed, off, "TRUNCATE {0}")]
    for before, setting, statement in cases:
        name = f"posts{next(NUMBERS)}"
        # A new MySQL server hides the first statement of each replication thread, and is replaced if that rebuilds.
        running.write(STEP, before.format(name))
        running.servers()
        running.write(setting, statement.format(name), f"INSERT INTO {name} VALUES (1, 'who will win')")
        expect((1,) in running.compare([search(name, word) for word in ("who", "will", "win")])[1], statement)
    contains(running.place.said("up"), "under another value of innodb_ft_enable_stopword")
    # The rebuild restores the default stopwords. The process list hides it, because it is a new server's first change.
    running.write(off, indexed.format("rebuilt"), "INSERT INTO rebuilt VALUES (1, 'who')")
    running.place.ask("reboot", running.readers()[0])
    running.servers()
    running.write("OPTIMIZE TABLE rebuilt")
    equal(running.compare([search("rebuilt", "who")]), [[]])


def ordinary_work(running: Cluster) -> None:
    """Sessions with unusual settings do not replace a reader unless a setting can affect their DDL."""
    running.write(STEP, "CREATE TABLE notes (id INT, body TEXT, FULLTEXT (body))", "ALTER TABLE notes FORCE")
    servers = running.servers()
    running.write(STEP, "TRUNCATE notes", "ALTER TABLE notes ADD n INT", "OPTIMIZE TABLE notes")
    equal(running.servers(), servers)
    settings = f"{TOKYO}, innodb_ft_enable_stopword = OFF, div_precision_increment = 8, default_week_format = 3"
    for _ in range(3):
        running.write(
            settings,
            "CREATE TEMPORARY TABLE scratch (id INT)",
            "CREATE TABLE work (id INT PRIMARY KEY)",
            "INSERT INTO work VALUES (1)",
            "INSERT INTO notes VALUES (1, 'who will win', 1 / 3)",
            "TRUNCATE work",
            "DROP TABLE work",
        )
    running.compare(["SELECT * FROM notes", search("notes", "who"), search("notes", "win")])
    equal(running.servers(), servers)


def transaction_ids(running: Cluster) -> None:
    """A MariaDB table that is versioned by transaction IDs has the writer's IDs, values and history."""
    if running.engine != "mariadb":
        return print("  MySQL has no system-versioned tables.")
    period = "s BIGINT UNSIGNED AS ROW START, e BIGINT UNSIGNED AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)"
    running.write(f"CREATE TABLE audited (id INT PRIMARY KEY, u CHAR(36), {period}) WITH SYSTEM VERSIONING")
    for change in ("INSERT INTO audited (id, u) VALUES (1, UUID())", "UPDATE audited SET u = UUID()"):
        running.write(change)
        running.compare(["SELECT * FROM audited FOR SYSTEM_TIME ALL ORDER BY s"])
    contains(running.place.said("up"), "versioned by transaction IDs")
    # This is the remedy in the manual.
    running.write(
        "SET system_versioning_alter_history = KEEP",
        "ALTER TABLE audited DROP PERIOD FOR SYSTEM_TIME, DROP s, DROP e, DROP SYSTEM VERSIONING",
        "ALTER TABLE audited ADD SYSTEM VERSIONING",
    )
    servers = running.servers()
    running.write("UPDATE audited SET u = UUID()")
    running.compare(["SELECT *, row_start, row_end FROM audited FOR SYSTEM_TIME ALL ORDER BY row_start"])
    equal(running.servers(), servers)


def parameters(running: Cluster) -> None:
    """A parameter that has changed since the writer or a reader started does not make them differ."""
    running.set_parameter("innodb_ft_enable_stopword", "OFF")
    running.write(
        STEP, "CREATE TABLE terms (id INT, body TEXT, FULLTEXT (body))", "INSERT INTO terms VALUES (1, 'who')"
    )
    equal(running.compare([search("terms", "who")]), [[(1,)]])
    # With the parameter, such DDL no longer replaces a reader.
    servers = running.servers()
    running.write(STEP, "CREATE TABLE more_terms (id INT, body TEXT, FULLTEXT (body))")
    equal(running.servers(), servers)
    running.set_parameter("innodb_ft_enable_stopword", "ON")

    running.place.ask("parameters", "set", "innodb_ft_min_token_size=2")
    running.place.ask("reboot", running.readers()[0])
    running.write("INSERT INTO terms VALUES (2, 'ox')")
    equal(running.compare([search("terms", "ox")]), [[]])
    running.place.ask("failover")
    running.readers()
    running.write("INSERT INTO terms VALUES (3, 'ax')")
    equal(running.compare([search("terms", "ax")]), [[(3,)]])


ROW = "INSERT INTO {0} (id, n, at) VALUES (1, 1000, '2027-01-02 03:00:00.7')"
COPY = "CREATE TABLE {0} (id SERIAL, t TIMESTAMP NULL ON UPDATE NOW()) CHARSET latin1 SELECT 1 AS n"
TRIGGER = "CREATE TRIGGER {0} BEFORE INSERT ON {0} FOR EACH ROW SET NEW.n = NEW.n + 1"
VERSIONED = " WITH SYSTEM VERSIONING"
BOTH, MYSQL, MARIADB = ("mysql", "mariadb"), ("mysql",), ("mariadb",)


def table(more: str = "m INT") -> str:
    return f"CREATE TABLE {{0}} (id INT PRIMARY KEY, n INT, at DATETIME(1), c CHAR(5) DEFAULT 'ab', {more})"


def later(setting: str) -> list[str]:
    """The statements that insert a row under a setting which the beginning of the transaction does not have."""
    return ["BEGIN", STEP, f"SET {setting}", ROW, "UPDATE {0} SET n = 2000", "COMMIT"]


# Each case has its engines and the statements for the table {0}. A pair of a name and a value sets a parameter.
SUSPECTS = [
    (BOTH, table("g VARCHAR(60) AS (n / 7) VIRTUAL, KEY (g)"), *later("div_precision_increment = 12")),
    (
        BOTH,
        table("g DOUBLE AS (n / 7) VIRTUAL"),
        "SET div_precision_increment = 0",
        ROW,
        "CREATE INDEX g ON {0} (g)",
    ),
    (BOTH, "SET default_week_format = 3", "CREATE VIEW {0} AS SELECT WEEK('2027-01-02') AS w"),
    (BOTH, "SET group_concat_max_len = 4, sql_mode = ''", "CREATE TABLE {0} SELECT GROUP_CONCAT('abcdefgh') AS g"),
    (BOTH, "SET max_sort_length = 64", table(), ROW, "ALTER TABLE {0} ORDER BY c"),
    (BOTH, "SET explicit_defaults_for_timestamp = 0", table("t TIMESTAMP"), ROW),
    (BOTH, "SET collation_server = latin1_bin", "CREATE DATABASE {0}"),
    (BOTH, "SET sql_mode = 'ANSI'", COPY),
    (BOTH, "SET sql_quote_show_create = 0", COPY),
    (BOTH, ("binlog_row_image", "MINIMAL"), table("u CHAR(36) DEFAULT (UUID())"), ROW),
    (BOTH, ("innodb_default_row_format", "compact"), table(), ROW),
    (MYSQL, "SET default_week_format = 3", table("g INT AS (WEEK(at)) STORED"), ROW),
    (MYSQL, table("g VARCHAR(20) AS (DAYNAME(at)) STORED"), *later("lc_time_names = 'de_DE'")),
    (MYSQL, table("g BLOB AS (AES_ENCRYPT(n, 'key')) STORED"), *later("block_encryption_mode = 'aes-256-ecb'")),
    (MYSQL, table("g DATETIME AS (at) STORED"), *later("sql_mode = 'TIME_TRUNCATE_FRACTIONAL'")),
    (MYSQL, "SET default_storage_engine = BLACKHOLE", table(), ROW),
    (MYSQL, "SET default_collation_for_utf8mb4 = utf8mb4_general_ci", table("u TEXT CHARSET utf8mb4")),
    (MYSQL, ("sql_generate_invisible_primary_key", "ON"), "CREATE TABLE {0} (n INT)", "INSERT INTO {0} VALUES (1)"),
    (MARIADB, "SET old_mode = ''", table("u TEXT CHARSET utf8")),
    (MARIADB, "SET sql_mode = 'NO_TABLE_OPTIONS,NO_FIELD_OPTIONS'", COPY),
    (MARIADB, "SET innodb_compression_default = 1", table(), ROW),
    (MARIADB, "SET innodb_strict_mode = 0", table() + " KEY_BLOCK_SIZE = 3", ROW),
    (MARIADB, "SET system_versioning_alter_history = KEEP", table() + VERSIONED, ROW, "ALTER TABLE {0} ADD k INT"),
    (
        MARIADB,
        "SET system_versioning_insert_history = 1",
        table() + VERSIONED,
        "INSERT INTO {0} (id, row_start, row_end) VALUES (1, '2020-01-01', '2021-01-01')",
    ),
    (MARIADB, "SET binlog_alter_two_phase = 1", table(), ROW, "ALTER TABLE {0} ADD u CHAR(36) DEFAULT (UUID())"),
    (
        MARIADB,
        f"{TOKYO}, binlog_alter_two_phase = 1",
        table("t TIMESTAMP NULL, g DATE AS (DATE(t)) VIRTUAL, KEY (g)"),
        "INSERT INTO {0} (id, t) VALUES (1, '2026-03-01 03:00')",
        "ALTER TABLE {0} FORCE",
    ),
    (MARIADB, ("slave_run_triggers_for_rbr", "ENFORCE"), table(), TRIGGER, ROW),
]


def suspects(running: Cluster) -> None:
    """The definitions and rows are equal under each setting that could be expected to affect them."""
    failures = []
    for steps in (case[1:] for case in SUSPECTS if running.engine in case[0]):
        name, parameters = f"suspect{next(NUMBERS)}", dict(step for step in steps if isinstance(step, tuple))
        before = {key: running.set_parameter(key, value) for key, value in parameters.items()}
        running.write(STEP, *(step.format(name) for step in steps if isinstance(step, str)))
        queries = [f"SHOW CREATE {kind} {name}" for kind in ("TABLE", "DATABASE")]
        queries += [f"SELECT * FROM {name}", f"SELECT g FROM {name} FORCE INDEX (g)"]
        queries += [TOKYO, f"SELECT id FROM {name} FORCE INDEX (g) WHERE g = '2026-03-01'"]
        try:
            running.compare([*queries, f"SELECT *, row_start, row_end FROM {name} FOR SYSTEM_TIME ALL"])
        except Failure as failure:
            failures.append(f"After {steps}: {failure}")
        for key, value in before.items():
            running.set_parameter(key, value)
    expect(not failures, "\n".join(failures))


SCENARIOS = [classification, generated_columns, ordinary_work, full_text, transaction_ids, suspects, parameters]


def main() -> None:
    known = {scenario.__name__: scenario for scenario in SCENARIOS}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("borealis")
    parser.add_argument("engine", choices=["mysql", "mariadb"])
    parser.add_argument("scenarios", nargs="*", help=f"all by default: {' '.join(known)}")
    options = parser.parse_args()
    scenarios = [known[name] for name in options.scenarios or known]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("The test was stopped."))
    with cluster(options.borealis, options.engine) as running:
        running.write("CREATE TABLE steps (id INT AUTO_INCREMENT PRIMARY KEY, at TIMESTAMP NULL)")
        for scenario in scenarios:
            began = time.monotonic()
            scenario(running)
            print(f"ok {options.engine} {scenario.__name__} ({time.monotonic() - began:.0f} s)", flush=True)


if __name__ == "__main__":
    main()
