#!/usr/bin/python3
"""Runs random DDL and DML under random session settings, with new readers and failovers, and compares the definitions,
rows, index lookups and full-text searches of the writer and the readers.

The statements depend only on the seed and the engine. A failure prints the command and the statements that repeat it.
"""

import argparse
import itertools
import random
import signal
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

sys.dont_write_bytecode = True
import pymysql
from reader_cluster import Cluster, cluster, is_lost, run
from support.checks import expect

ZONES = ["SYSTEM", "+00:00", "+09:00", "-08:00", "Asia/Kathmandu", "America/New_York"]
DAYS = ["2026-02-27", "2026-02-28", "2026-03-01", "2026-03-02", "2027-01-02"]
WORDS = ["who", "will", "win", "the", "about", "apple", "pear", "at", "zebra"]
STEP = "INSERT INTO steps () VALUES ()"
SWITCH = ["0", "1"]

# The settings that a session changes at any time, also within a transaction.
SETTINGS = {
    "time_zone": [f"'{zone}'" for zone in ZONES],
    "lc_time_names": ["'en_US'", "'de_DE'", "'ja_JP'"],
    "sql_mode": [
        "DEFAULT",
        "''",
        "'ANSI'",
        "'TRADITIONAL'",
        "'PAD_CHAR_TO_FULL_LENGTH'",
        "'NO_AUTO_VALUE_ON_ZERO,ANSI_QUOTES'",
    ],
    "auto_increment_increment": ["1", "3"],
    "collation_connection": ["utf8mb4_bin", "utf8mb4_general_ci", "latin1_swedish_ci"],
    "explicit_defaults_for_timestamp": SWITCH,
    "foreign_key_checks": SWITCH,
    "group_concat_max_len": ["4", "1024"],
    "max_sort_length": ["64", "1024"],
    "sql_auto_is_null": SWITCH,
    "sql_quote_show_create": SWITCH,
    "timestamp": ["DEFAULT", "1772300000.25"],
}
OWN_SETTINGS = {
    "mysql": {
        "sql_mode": [*SETTINGS["sql_mode"], "'TIME_TRUNCATE_FRACTIONAL'"],
        "show_create_table_verbosity": SWITCH,
    },
    "mariadb": {
        "sql_mode": [*SETTINGS["sql_mode"], "'TIME_ROUND_FRACTIONAL'", "'SIMULTANEOUS_ASSIGNMENT'"],
        "binlog_alter_two_phase": SWITCH,
        "check_constraint_checks": SWITCH,
        "column_compression_threshold": ["0", "100"],
        "default_regex_flags": ["''", "'DOTALL'"],
        "innodb_strict_mode": SWITCH,
        "skip_parallel_replication": SWITCH,
        "skip_replication": SWITCH,
        "sql_if_exists": SWITCH,
        "system_versioning_alter_history": ["ERROR", "KEEP"],
    },
}
# These are set for one transaction.
ROW_SETTINGS = {"mysql": ["block_encryption_mode = 'aes-256-ecb'"], "mariadb": []}
# These are set for one DDL statement. They can replace the readers, which takes time and hides earlier differences.
STOPWORD_SETTINGS = ["innodb_ft_enable_stopword = 0", "innodb_ft_user_stopword_table = 'main/stopwords'"]
DDL_SETTINGS = {
    "mysql": ["default_week_format = 3", "old_alter_table = 1", "default_storage_engine = BLACKHOLE"],
    "mariadb": ["default_week_format = 3", "alter_algorithm = COPY", "old_mode = ''", "innodb_compression_default = 1"],
}
PARAMETERS = [
    ("binlog_row_image", ["FULL", "MINIMAL", "NOBLOB"]),
    ("innodb_default_row_format", ["dynamic", "compact"]),
    ("innodb_ft_enable_stopword", ["ON", "OFF"]),
]

# Expressions whose result depends on the session. Those that a server binds when it opens the table, such as a
# division, are left out, because the writer's own results then depend on its table cache.
STORED = {
    "mysql": [
        "DATE AS (DATE(at))",
        "TIMESTAMP AS (local)",
        "DATETIME AS (local)",
        "DATETIME AS (FROM_UNIXTIME(n))",
        "INT AS (WEEK(local))",
        "VARCHAR(40) AS (DATE_FORMAT(local, '%W'))",
        "VARCHAR(40) AS (CONCAT(code, '|'))",
        "VARCHAR(99) AS (HEX(AES_ENCRYPT(n, 'key')))",
    ],
    "mariadb": ["DATE AS (DATE(at))", "BIGINT AS (UNIX_TIMESTAMP(local))", "INT AS (HOUR(at))"],
}


@dataclass
class Table:
    name: str
    # An index on a computed value is consistent on the writer only if all changes of the table use one time zone.
    zone: str | None
    is_versioned: bool = False
    may_have_ngrams: bool = False
    serial: Iterator[int] = field(default_factory=itertools.count)


class Workload:
    """Generates steps, each of which is a list of statements for one session."""

    def __init__(self, seed: int, engine: str) -> None:
        self.random, self.engine = random.Random(seed), engine
        self.tables: list[Table] = []
        self.numbers = itertools.count(1)
        self.settings = SETTINGS | OWN_SETTINGS[engine]

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def setting(self) -> str:
        name = "time_zone" if self.chance(0.4) else self.random.choice(sorted(self.settings))
        return f"SET {name} = {self.random.choice(self.settings[name])}"

    def moment(self) -> str:
        return f"'{self.random.choice(DAYS)} {self.random.randrange(24)}:30:00.{self.random.randrange(10)}'"

    def text(self) -> str:
        return f"'{' '.join(self.random.sample(WORDS, 3))}'"

    def full_text_index(self) -> str:
        return "words (body)" + (" WITH PARSER ngram" if self.engine == "mysql" and self.chance(0.3) else "")

    def computed_index(self) -> str:
        if self.engine == "mysql" and self.chance(0.5):
            return "KEY days ((DATE(at)))"
        return "KEY days (day)"

    def under_ddl_settings(self, table: Table, statement: str) -> list[str]:
        statements = [f"SET time_zone = '{table.zone}'"] if table.zone else [self.setting()]
        has_words = "FULLTEXT" in statement
        table.may_have_ngrams |= "ngram" in statement
        if not self.chance(0.5 if has_words else 0.1):
            return [*statements, statement]
        setting = self.random.choice(STOPWORD_SETTINGS + ([] if has_words else DDL_SETTINGS[self.engine]))
        return [*statements, f"SET {setting}", statement, f"SET {setting.split()[0]} = DEFAULT"]

    def create(self) -> list[str]:
        table = Table(f"t{next(self.numbers)}", self.random.choice(ZONES) if self.chance(0.5) else None)
        parts = ["id INT AUTO_INCREMENT PRIMARY KEY", "n INT", "code CHAR(6) CHARACTER SET utf8", "body TEXT"]
        parts += ["at TIMESTAMP(1) NULL", "local DATETIME(1)", "KEY numbers (n)"]
        table.is_versioned = self.engine == "mariadb" and self.chance(0.25)
        # If a versioned row's stored columns are from another time zone, MariaDB logs values that it does not store.
        stored = 0 if table.is_versioned and not table.zone else self.random.randrange(4)
        parts += [f"g{i} {self.random.choice(STORED[self.engine])} STORED" for i in range(stored)]
        if table.zone:
            parts += ["day DATE AS (DATE(at)) VIRTUAL", self.computed_index()]
        if self.chance(0.3):
            parts.append(f"FULLTEXT {self.full_text_index()}")
        options = ""
        if self.engine == "mariadb" and table.zone and not table.is_versioned and self.chance(0.5):
            # A replica computes even the stored columns of a table with such a key again.
            parts += ["long_key TEXT", "UNIQUE (long_key)"]
        elif table.is_versioned:
            kind = "BIGINT UNSIGNED" if self.chance(0.25) else "TIMESTAMP(6)"
            parts += [f"s {kind} AS ROW START", f"e {kind} AS ROW END", "PERIOD FOR SYSTEM_TIME (s, e)"]
            options = " WITH SYSTEM VERSIONING"
        self.tables.append(table)
        return self.under_ddl_settings(table, f"CREATE TABLE {table.name} ({', '.join(parts)}){options}")

    def alter(self) -> list[str]:
        table = self.random.choice(self.tables)
        name, column = table.name, f"c{next(table.serial)}"
        choices = [
            f"CREATE FULLTEXT INDEX {self.full_text_index().replace('(body)', f'ON {name} (body)')}",
            f"ALTER TABLE {name} ADD FULLTEXT {self.full_text_index()}",
            f"DROP INDEX words ON {name}",
            f"ALTER TABLE {name} ADD {column} INT DEFAULT 7",
            f"ALTER TABLE {name} ADD {column} TIMESTAMP NULL DEFAULT '2026-03-01 03:00:00'",
            f"ALTER TABLE {name} ADD {column} VARCHAR(9) CHARACTER SET utf8",
            f"ALTER TABLE {name} FORCE",
            f"ALTER TABLE {name} ADD KEY {column} (code, n), ALGORITHM = COPY",
            f"OPTIMIZE TABLE {name}",
            f"TRUNCATE {name}",
            f"CREATE OR REPLACE VIEW {name}_view AS SELECT id, WEEK(local) AS w FROM {name}",
            f"CREATE TABLE {name}_copy CHARSET latin1 SELECT id, GROUP_CONCAT(at) AS b FROM {name} GROUP BY id",
            f"CREATE TRIGGER {name}_count AFTER INSERT ON {name} FOR EACH ROW INSERT INTO steps (at) VALUES (NEW.at)",
        ]
        if table.zone:
            choices.append(f"ALTER TABLE {name} DROP KEY days, ADD {self.computed_index()}")
        return self.under_ddl_settings(table, self.random.choice(choices))

    def drop(self) -> list[str]:
        name = self.tables.pop(self.random.randrange(len(self.tables))).name
        return [f"DROP VIEW IF EXISTS {name}_view", f"DROP TABLE IF EXISTS {name}, {name}_copy"]

    def change(self) -> list[str]:
        table = self.random.choice(self.tables)
        name, some = table.name, f"id % 3 = {self.random.randrange(3)}"
        values = f"{self.random.randrange(100_000)}, 'ab', {self.text()}, {self.moment()}, {self.moment()}"
        columns, key = "n, code, body, at, local", self.random.randrange(1, 20)
        statement = self.random.choice(
            [
                *[f"INSERT INTO {name} ({columns}) VALUES ({values})"] * 4,
                f"INSERT INTO {name} (id, {columns}) VALUES ({key}, {values}) ON DUPLICATE KEY UPDATE n = n + 1",
                f"REPLACE INTO {name} (id, {columns}) VALUES ({key}, {values})",
                f"INSERT INTO {name} ({columns}) SELECT {columns} FROM {name} ORDER BY id LIMIT 2",
                f"INSERT INTO {name} (id, {columns}) VALUES (100000, {values}), (100000, {values})",
                f"UPDATE {name} SET n = n + 1 WHERE {some}",
                f"UPDATE {name} SET at = {self.moment()}, local = NOW(1) WHERE {some}",
                f"UPDATE {name} SET body = {self.text()}, code = LEFT(RAND({key}), 6) WHERE {some}",
                f"DELETE FROM {name} WHERE {some} ORDER BY id LIMIT 2",
            ]
        )
        if not table.zone:
            # If the row's stored columns are from another time zone, MariaDB logs values that it does not store.
            is_misreported = self.engine == "mariadb" and "ON DUPLICATE" in statement
            return [STEP if is_misreported else statement]
        if self.engine == "mysql" and self.chance(0.2):
            return [statement.replace(" ", f" /*+ SET_VAR(time_zone = '{table.zone}') */ ", 1)]
        return [f"SET time_zone = '{table.zone}'", statement]

    def transaction(self) -> list[str]:
        statements = []
        for _ in range(self.random.randrange(1, 7)):
            statements += self.random.choice(
                [self.change] * 5
                + [lambda: [self.setting()]] * 3
                + [lambda: [STEP], lambda: ["CALL step_in_tokyo()"]]
                + [lambda: [self.random.choice(["SAVEPOINT a", "SAVEPOINT a", "ROLLBACK TO a"])]]
            )()
        name = f"'x{next(self.numbers)}'"
        begin, end = self.random.choice(
            [([], [])] * 2
            + [(["BEGIN"], ["COMMIT"])] * 5
            + [(["BEGIN", STEP], ["COMMIT"])] * 3
            + [(["BEGIN"], ["ROLLBACK"])]
            + [([f"XA START {name}"], [f"XA END {name}", f"XA PREPARE {name}", f"XA COMMIT {name}"])]
        )
        if ROW_SETTINGS[self.engine] and self.chance(0.2):
            setting = self.random.choice(ROW_SETTINGS[self.engine])
            statements.insert(self.random.randrange(len(statements)), f"SET {setting}")
            end = [*end, f"SET {setting.split()[0]} = DEFAULT"]
        return begin + statements + end

    def statements(self) -> list[str]:
        if len(self.tables) < 3 or len(self.tables) < 6 and self.chance(0.04):
            return self.create()
        return self.random.choices([self.transaction, self.alter, self.drop], [85, 13, 2])[0]()

    def queries(self) -> list[str]:
        queries = ["SET time_zone = '+00:00'", "SELECT * FROM steps ORDER BY id"]
        for table in self.tables:
            name = table.name
            queries += [f"SET time_zone = '{table.zone or '+00:00'}'", f"SHOW CREATE TABLE {name}"]
            queries += [f"SELECT * FROM {name}{suffix} ORDER BY id" for suffix in ("", "_view", "_copy")]
            queries += [f"SELECT n, id FROM {name} FORCE INDEX (numbers) ORDER BY n, id"]
            if table.is_versioned:
                queries += [f"SELECT * FROM {name} FOR SYSTEM_TIME ALL ORDER BY id, s, e, n, at, body"]
            for day, key in itertools.product(DAYS if table.zone else [], ("day", "DATE(at)")):
                queries += [f"SELECT id FROM {name} FORCE INDEX (days) WHERE {key} = '{day}' ORDER BY id"]
            search = f"SELECT id FROM {name} WHERE MATCH (body) AGAINST ('+%s' IN BOOLEAN MODE) ORDER BY id"
            # Several n-grams are a phrase, which InnoDB can miss after parallel inserts, also on a plain server.
            queries += [search % (word[:2] if table.may_have_ngrams else word) for word in WORDS]
        return queries


SETUP = [
    "CREATE TABLE stopwords (value VARCHAR(30)) CHARACTER SET latin1",
    "INSERT INTO stopwords VALUES ('apple'), ('win')",
    "CREATE TABLE steps (id INT AUTO_INCREMENT PRIMARY KEY, at TIMESTAMP NULL, h INT AS (HOUR(at)) STORED)",
    "CREATE PROCEDURE step_in_tokyo() BEGIN SET @zone = @@time_zone, time_zone = '+09:00'; "
    "INSERT INTO steps (at) VALUES ('2026-03-01 03:00'); SET time_zone = @zone; END",
]


class Run:
    def __init__(self, running: Cluster, seed: int) -> None:
        self.cluster, self.workload = running, Workload(seed, running.engine)
        self.history: list[str] = []
        self.sessions: dict[int, pymysql.Connection] = {}
        self.accepted = self.refused = self.rows = 0
        self.has_second_reader = False

    def execute(self, number: int, statement: str) -> None:
        if number not in self.sessions:
            self.sessions[number] = self.cluster.session()
        self.history.append(f"/* session {number} */ {statement};")
        try:
            run(self.sessions[number], statement)
            self.accepted += not statement.startswith("SET ")
        except pymysql.MySQLError as error:
            # The servers refuse a few settings within a transaction.
            if is_lost(error) or statement.startswith("SET ") and error.args[0] not in (1179, 1766, 1929):
                raise
            self.history[-1] += f"  -- error {error.args[0]}"
            self.refused += 1

    def operate(self) -> None:
        """Changes the cluster, after which the sessions connect again."""
        while self.sessions:
            self.sessions.popitem()[1].close()
        choice = self.workload.random.choice(["failover", "reader", "reader", "parameter"])
        name, values = self.workload.random.choice(PARAMETERS)
        value = self.workload.random.choice(values)
        if choice == "parameter":
            self.history.append(f"-- borealis parameters DIR set {name}={value}; all sessions are new")
            self.cluster.set_parameter(name, value)
            return
        command = ["failover"]
        if choice == "reader":
            command = ["reboot", self.cluster.readers()[0]] if self.has_second_reader else ["add-reader"]
            self.has_second_reader = True
        self.history.append(f"-- borealis {command[0]} DIR {' '.join(command[1:])}; all sessions are new")
        self.cluster.place.ask(*command)
        self.cluster.readers()

    def compare(self, queries: list[str]) -> None:
        answers = self.cluster.compare(queries)
        self.rows += sum(len(rows) for rows in answers if isinstance(rows, list))

    def play(self, steps: int, operations: int) -> None:
        for statement in SETUP:
            self.execute(0, statement)
        for step in range(1, steps + 1):
            queries = self.workload.queries()
            number, statements = self.workload.random.randrange(3), self.workload.statements()
            # DDL can replace the readers, which would hide a difference that an earlier statement has caused.
            if any(one.startswith(("ALTER", "CREATE", "DROP", "OPTIMIZE", "TRUNCATE")) for one in statements):
                self.compare(queries)
            for statement in statements:
                self.execute(number, statement)
            if operations and step % (steps // (operations + 1) + 1) == 0:
                self.compare(self.workload.queries())
                self.operate()
        self.compare(self.workload.queries())
        expect(self.accepted > 2 * self.refused, f"{self.refused} statements failed, and only {self.accepted} ran")
        expect(self.rows > steps, f"only {self.rows} rows were compared")


def try_seed(options: argparse.Namespace, engine: str, seed: int) -> None:
    print(f"{engine}, seed {seed}", flush=True)
    with cluster(options.borealis, engine) as running:
        attempt = Run(running, seed)
        try:
            attempt.play(options.steps, options.operations)
        except Exception:
            print(*attempt.history, sep="\n")
            arguments = f"{engine} --seed {seed} --steps {options.steps} --operations {options.operations}"
            print(f"To repeat this failure: {sys.argv[0]} {options.borealis} {arguments}", flush=True)
            raise
        replacements = running.place.said("up").count("has a new server")
        print(f"  {attempt.accepted} statements, {attempt.rows} rows compared, {replacements} replacements", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("borealis")
    parser.add_argument("engines", nargs="+", choices=["mysql", "mariadb"])
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--steps", type=int, default=300, help="the transactions and DDL statements of each seed")
    parser.add_argument("--operations", type=int, default=3, help="the failovers, new readers and parameter changes")
    parser.add_argument("--minutes", type=float, default=0, help="continue with the next seeds for this long")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("The test was stopped."))
    deadline = time.monotonic() + 60 * options.minutes
    for seed in itertools.count(options.seed):
        for engine in options.engines:
            try_seed(options, engine, seed)
        if time.monotonic() >= deadline:
            return


if __name__ == "__main__":
    main()
