#!/usr/bin/python3
"""Tests that differences between a MySQL or MariaDB reader and its writer are found, and that nothing else is.

The guards that prevent known differences are off, so that ordinary statements can cause one.
"""

import argparse
import contextlib
import glob
import json
import os
import random
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator

sys.dont_write_bytecode = True
import pymysql
from support.checks import contains, equal, expect
from support.hosts import Fleet, Place
from support.sessions import MySQLSession, Refusal, login, session, sql
from support.system import environment, family, free_port
from support.waiting import TIMEOUT

# The columns and keys of tables that are hard to read in ranges, and the values of their row number `i`.
SHAPES = {
    "numbers": ("a BIGINT UNSIGNED PRIMARY KEY, f FLOAT, d DOUBLE, KEY (f), KEY (d DESC)", "~i, i / 7, 1e300 / i"),
    "floats": ("a FLOAT, b DECIMAL(30, 20), PRIMARY KEY (a, b DESC)", "(i DIV 9) / 7, -i / 3"),
    "odd `'\\ näme": (
        "`a``b` VARCHAR(20) CHARSET latin1, c VARBINARY(9), PRIMARY KEY (`a``b` DESC, c)",
        "CONCAT(ELT(1 + i % 3, 'é', 'E', '\\''), i % 5), UNHEX(HEX(i * 255))",
    ),
    "times": (
        "a TIMESTAMP(6) PRIMARY KEY, b BIT(9), e ENUM('z', 'a'), y YEAR, j JSON, g POINT, KEY (b), KEY (e, y)",
        "FROM_UNIXTIME(1700000000 + i / 3), i % 512, 1 + i % 2, 1990 + i % 9, JSON_OBJECT('k', i / 3e0), POINT(i, 1)",
    ),
    "nulls": ("a INT, b VARCHAR(9), KEY (a DESC, b), UNIQUE (b)", "NULLIF(i % 4, 0), IF(i % 3, i, NULL)"),
    "prefixes": ("a TEXT, PRIMARY KEY (a(9))", "CONCAT(i, REPEAT('x', 20))"),
    "keyless": ("a INT, b TEXT, v INT AS (a * 2) VIRTUAL, KEY (v), FULLTEXT (b)", "i % 5, CONCAT('word', i)"),
    "texts": (
        "a INT PRIMARY KEY, b TEXT, c VARCHAR(40), FULLTEXT (b, c), KEY (c(3))",
        "i, CONCAT('who is word', i, ' +(\"*'), IF(i % 9, MD5(i), NULL)",
    ),
}


def start(fleet: Fleet, *arguments: str) -> Place:
    place = fleet.place("main").up("--engine", fleet.engine, "--replication", "single", *arguments)
    settle(place)
    return place


def settle(place: Place) -> None:
    def is_available() -> bool:
        status = place.status()
        return bool(status) and all(one["state"] == "available" for one in status["instances"])

    place.fleet.until("all instances are available", is_available, TIMEOUT)


def instance(place: Place, role: str) -> str:
    return next(one["identifier"] for one in place.status()["instances"] if one["role"] == role)


def quoted(name: str) -> str:
    return "`" + name.replace("`", "``") + "`"


def events(place: Place, *parts: str) -> list[str]:
    return [line for line in place.ask("events").splitlines() if all(part in line for part in parts)]


def wait_for_event(place: Place, *parts: str) -> str:
    def found() -> list[str]:
        time.sleep(0.5)
        return events(place, *parts)

    return place.fleet.until(f"an event has {parts}", found, TIMEOUT)[0]


def findings(place: Place, *arguments: str) -> list[dict]:
    report = json.loads(place.ask("check", "--json", *arguments, fails=None))
    return [one for one in report["findings"] if one["reason"] in ("reader-differs", "reader-not-compared")]


def cluster_account(place: Place, name: str) -> pymysql.Connection:
    (path,) = glob.glob(f"{place.directory}/*/*/secrets/cluster-password")
    with open(path) as file:
        account = {**login(place, name), "user": "borealisadmin", "password": file.read().strip()}
    return pymysql.connect(**account, autocommit=True)


def on_instance(place: Place, name: str, *statements: str) -> list[tuple]:
    """Runs statements on one server only, as the cluster's account."""
    with cluster_account(place, name) as connection, connection.cursor() as cursor:
        unlock = ["SET GLOBAL super_read_only = OFF"] if place.fleet.engine == "mysql" else []
        for statement in (*unlock, "SET sql_log_bin = 0", *statements):
            cursor.execute(statement)
        return list(cursor.fetchall())


def counter(place: Place, name: str, variable: str) -> int:
    return int(on_instance(place, name, f"SHOW GLOBAL STATUS LIKE '{variable}'")[0][1])


def numbers(count: int) -> str:
    digits = "(" + " UNION ALL ".join(f"SELECT {digit} AS n" for digit in range(10)) + ")"
    places = range(len(str(count - 1)))
    total = " + ".join(f"d{power}.n * {10**power}" for power in places)
    tables = ", ".join(f"{digits} AS d{power}" for power in places)
    return f"(SELECT 1 + {total} AS i FROM {tables}) AS numbers WHERE i <= {count}"


def create_shapes(place: Place) -> None:
    for name, (columns, values) in SHAPES.items():
        stored = "(a, b, mark)" if name == "keyless" else ""
        sql(place, f"CREATE TABLE {quoted(name)} ({columns}, mark INT)")
        sql(place, f"INSERT INTO {quoted(name)} {stored} SELECT {values}, i FROM {numbers(500)}")


def agree(place: Place, query: str) -> None:
    reader = instance(place, "reader")
    place.fleet.until(f"`{query}` agrees", lambda: sql(place, query) == sql(place, query, endpoint=reader), TIMEOUT)


def expect_repair(place: Place, table: str, part: str, query: str) -> None:
    """Waits until the difference that the last statement has caused is named and repaired."""
    began = time.monotonic()
    wait_for_event(place, f"table `main`.`{table}` on", f"differs from the writer in {part}")
    found = time.monotonic() - began
    wait_for_event(place, "has a new server", f"its table `main`.`{table}` differed")
    print(f"{table}: found after {found:.0f} s, repaired after {time.monotonic() - began:.0f} s", flush=True)
    agree(place, query)


def in_another_zone(place: Place, statement: str) -> None:
    """Runs a statement in a time zone that MySQL's binary log does not record."""
    sql(place, "CREATE TABLE IF NOT EXISTS steps (id INT AUTO_INCREMENT PRIMARY KEY)")
    sql(place, "SET time_zone = '+09:30'", "BEGIN", "INSERT INTO steps VALUES ()", statement, "COMMIT")


def add_differing_column(place: Place, table: str, column: str) -> None:
    if place.fleet.engine == "mariadb":
        sql(place, f"ALTER TABLE {table} ADD {column} CHAR(36) DEFAULT (UUID())")
        return
    # MySQL refuses that default.
    sql(place, f"ALTER TABLE {table} ADD {column}_at TIMESTAMP, ADD {column} DATETIME AS ({column}_at) STORED")
    in_another_zone(place, f"UPDATE {table} SET {column}_at = '2026-03-01 03:00'")


def on_reader(place: Place, endpoint: str) -> MySQLSession:
    """Opens sessions on an endpoint until one leads to a reader."""

    def attempt() -> MySQLSession | None:
        line = session(place, endpoint)
        return line if line.run("SELECT @@read_only") == [["1"]] else line.close()

    return place.fleet.until(f"{endpoint} leads to a reader", attempt)


def is_closed(line: MySQLSession) -> bool:
    with contextlib.suppress(Refusal):
        return not line.run("SELECT 1")
    return True


def default(fleet: Fleet) -> None:
    """A difference is repaired once; when it returns, it is reported and the reader leaves the shared endpoints."""
    place = start(fleet)
    reader = instance(place, "reader")
    sql(place, "CREATE TABLE t (id INT PRIMARY KEY)", "INSERT INTO t VALUES (1), (2)")
    add_differing_column(place, "t", "a")
    expect_repair(place, "t", "its rows", "SELECT * FROM t")
    fleet.until("the reader is back", lambda: sql(place, "SELECT @@read_only", endpoint="reader") == [["1"]])
    equal(findings(place), [])

    place.ask("endpoint add", "reports", "--type", "any")
    shared = [on_reader(place, endpoint) for endpoint in ("reader", "reports")]
    own = session(place, reader)
    add_differing_column(place, "t", "b")
    wait_for_event(place, "table `main`.`t` on", "although the reader has had a new server")
    fleet.until("the clients of shared endpoints are disconnected", lambda: all(map(is_closed, shared)))
    equal([sql(place, "SELECT @@read_only", endpoint="reports") for _ in range(4)], [[["0"]]] * 4)
    equal(own.run("SELECT @@read_only"), [["1"]])
    fleet.until("the reader has left", lambda: sql(place, "SELECT @@read_only", endpoint="reader") == [["0"]])
    (found,) = findings(place)
    equal((found["severity"], found["subject"]), ("critical", reader))
    contains(place.ask("status"), found["message"])
    expect(sql(place, "SELECT b FROM t") != sql(place, "SELECT b FROM t", endpoint=reader), "the reader is equal")
    equal(len(events(place, "its table `main`.`t` differed")), 1)

    place.ask("reboot", reader)
    agree(place, "SELECT * FROM t")
    fleet.until("the reader is back", lambda: sql(place, "SELECT @@read_only", endpoint="reader") == [["1"]])
    equal(findings(place), [])


def causes(fleet: Fleet) -> None:
    """Each known cause of a difference is found, named and repaired; a lasting difference ends with its cause."""
    place = start(fleet)
    sql(place, "CREATE TABLE posts (id INT PRIMARY KEY, body TEXT)", "INSERT INTO posts VALUES (1, 'who will win')")
    sql(place, "SET innodb_ft_enable_stopword = OFF", "CREATE FULLTEXT INDEX words ON posts (body)")
    search = "SELECT count(*) FROM posts WHERE MATCH (body) AGAINST ('+who +will' IN BOOLEAN MODE)"
    expect_repair(place, "posts", "its index `words`", search)

    if fleet.engine == "mysql":
        for table, definition, part, day in (
            ("stored_day", "day DATE AS (DATE(at)) STORED", "its rows", "day"),
            ("functional_day", "KEY k ((DATE(at)))", "its index `k`", "DATE(at)"),
            ("virtual_day", "day DATE AS (DATE(at)) VIRTUAL, KEY k (day)", "its index `k`", "day"),
        ):
            sql(place, f"CREATE TABLE {table} (id INT PRIMARY KEY, at TIMESTAMP, {definition})")
            sql(place, f"INSERT INTO {table} (id, at) SELECT i, FROM_UNIXTIME(i * 86400) FROM {numbers(300)}")
            in_another_zone(place, f"INSERT INTO {table} (id, at) VALUES (301, '2026-03-01 03:00')")
            expect_repair(place, table, part, f"SELECT id FROM {table} WHERE {day} = '2026-02-28'")

    add_differing_column(place, "posts", "a")
    wait_for_event(place, "table `main`.`posts` on", "although the reader has had a new server")
    sql(place, "ALTER TABLE posts DROP a, DROP INDEX words")
    wait_for_event(place, "table `main`.`posts` on", "no longer differs")
    fleet.until("the reader is back", lambda: sql(place, "SELECT @@read_only", endpoint="reader") == [["1"]])


def coverage(fleet: Fleet) -> None:
    """`check --compare-readers` finds one wrong row wherever it is, and a missing index or table."""
    with environment(BOREALIS_READER_COMPARISON="off"):
        place = start(fleet)
    create_shapes(place)
    others = ["extra_row", "missing_row", "missing_index", "missing_table", "no_rows"]
    for name in others:
        sql(place, f"CREATE TABLE {name} (a INT PRIMARY KEY, b INT, KEY k (b))")
        sql(place, f"INSERT INTO {name} SELECT i, i FROM {numbers(300)} AND {name != 'no_rows'}")
    sql(place, "CREATE VIEW a_view AS SELECT 1", "CREATE DATABASE `other-one`", "CREATE TABLE `other-one`.t (a INT)")
    equal(findings(place, "--compare-readers"), [])

    generator = random.Random(options.seed)
    plants = [f"UPDATE {quoted(name)} SET mark = 0 WHERE mark = {generator.randint(1, 500)}" for name in SHAPES]
    plants += ["INSERT INTO extra_row VALUES (999, 1)", "DELETE FROM missing_row WHERE a = 300"]
    plants += ["DROP INDEX k ON missing_index", "DROP TABLE missing_table", "INSERT INTO no_rows VALUES (1, 1)"]
    on_instance(place, instance(place, "reader"), *plants)
    missing = {f"table `main`.{quoted(name)}" for name in [*SHAPES, *others]}
    expected = set(missing)

    def are_all_found() -> bool:
        # An overloaded machine can keep the reader from catching up while a row is locked.
        found = [one for one in findings(place, "--compare-readers") if one["reason"] == "reader-differs"]
        named = {one["message"].split(" on demo-")[0] for one in found}
        expect(named <= expected, f"the findings are {found}")
        missing.difference_update(named)
        print("not found yet:", sorted(missing), flush=True)
        return not missing

    fleet.until(f"all differences of seed {options.seed} are found", are_all_found, TIMEOUT)


@contextlib.contextmanager
def clients(place: Place, *workloads: Callable[[random.Random], list[str]]) -> Iterator[list[int]]:
    """Runs the statements of each workload in a session of its own, and yields the counts of their completed rounds."""
    done, rounds = threading.Event(), [0] * len(workloads)

    def work(number: int) -> None:
        generator = random.Random(options.seed + number)
        while not done.is_set():
            # DDL, deadlocks and failovers make statements fail.
            with contextlib.suppress(Refusal), contextlib.closing(session(place)) as line:
                while not done.is_set():
                    for statement in workloads[number](generator):
                        line.run(statement)
                    rounds[number] += 1
            time.sleep(0.1)

    threads = [threading.Thread(target=work, args=(number,)) for number in range(len(workloads))]
    for thread in threads:
        thread.start()
    try:
        yield rounds
    finally:
        done.set()
        for thread in threads:
            thread.join()


def hot_rows(generator: random.Random) -> list[str]:
    """Values that return to what they were, and a row that two sessions keep locked."""
    return ["UPDATE hot SET n = 1 - n WHERE id = 1", f"UPDATE hot SET n = n + 1 WHERE id = {generator.randint(2, 4)}"]


def changes(generator: random.Random) -> list[str]:
    mark, zone = generator.randint(1, 500), generator.choice(["+09:00", "-07:00", "+00:00"])
    name = f"'x{generator.getrandbits(60)}'"
    return generator.choice(
        [
            [f"UPDATE {quoted(generator.choice(list(SHAPES)))} SET mark = -mark WHERE ABS(mark) = {mark}"],
            [f"REPLACE INTO texts VALUES ({mark}, 'the other word{generator.randint(1, 9)}', 'abc', {mark})"],
            [f"DELETE FROM texts WHERE a = {mark}"],
            ["INSERT INTO queue VALUES ()", "DELETE FROM queue ORDER BY id LIMIT 1"],
            [f"REPLACE INTO parent VALUES ({mark % 9})", f"INSERT INTO child (p) VALUES ({mark % 9})"],
            # The statement uses the time zone, so both servers compute the same index entry, which other zones do not.
            [f"SET time_zone = '{zone}'", "INSERT INTO zones (at) VALUES (FROM_UNIXTIME(1772301600))"],
            [f"XA START {name}", f"INSERT INTO xa VALUES ({name})"]
            + [f"XA {step} {name}" for step in ("END", "PREPARE", generator.choice(["COMMIT", "ROLLBACK"]))],
        ]
    )


def definitions(generator: random.Random) -> list[str]:
    statements = generator.choice(
        [
            ["RENAME TABLE one TO spare, two TO one, spare TO two"],
            ["ALTER TABLE one ADD c INT DEFAULT 7, ADD KEY k (c)", "ALTER TABLE one DROP c"],
            ["TRUNCATE two", f"INSERT INTO two (id) SELECT i FROM {numbers(generator.randint(2, 300))}"],
            ["DROP TABLE IF EXISTS brief", "CREATE TABLE brief (a INT)", "INSERT INTO brief VALUES (1)"],
        ]
    )
    return ["SET lock_wait_timeout = 5", *statements, "DO SLEEP(0.5)"]


def false_alarms(fleet: Fleet) -> None:
    """Nothing is found under concurrent changes, failovers and restarts, but a difference beside busy rows is."""
    place = start(fleet)
    create_shapes(place)
    key = "id INT AUTO_INCREMENT PRIMARY KEY"
    for definition in (
        "hot (id INT PRIMARY KEY, n INT, KEY (n))",
        f"queue ({key})",
        "parent (id INT PRIMARY KEY)",
        f"child ({key}, p INT, FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE)",
        f"zones ({key}, at TIMESTAMP NULL, day DATE AS (DATE(at)) VIRTUAL, KEY (day))",
        "xa (name VARCHAR(30) PRIMARY KEY)",
        "one (id INT PRIMARY KEY)",
        "two (id INT PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 2",
    ):
        sql(place, f"CREATE TABLE {definition}")
    sql(place, f"INSERT INTO hot SELECT i, 0 FROM {numbers(5)}")
    if fleet.engine == "mariadb":
        sql(place, "CREATE SEQUENCE counter", "CREATE TABLE versions (id INT PRIMARY KEY) WITH SYSTEM VERSIONING")
        sql(place, "INSERT INTO versions VALUES (NEXTVAL(counter)), (NEXTVAL(counter))", "DELETE FROM versions LIMIT 1")
    else:
        sql(
            place,
            "ALTER TABLE times ADD KEY ((CAST(j->>'$.k' AS CHAR(30)) COLLATE utf8mb4_bin)), ADD KEY ((mark * 1.5))",
        )
        sql(place, "ALTER TABLE times ADD KEY ((CAST(j->'$.none' AS UNSIGNED ARRAY)))")

    with clients(place, hot_rows, hot_rows, changes, changes, definitions) as rounds:
        for number in range(options.rounds):
            operation = [(), ("failover",), ("reboot", instance(place, "reader")), ("chaos", "kill-writer")][number % 4]
            if operation:
                place.ask(*operation)
            for client, old in enumerate(list(rounds)):
                fleet.until("the clients work", lambda client=client, old=old: rounds[client] > old + 5, TIMEOUT)
            settle(place)
            found = findings(place, "--compare-readers")
            expect(all(one["reason"] == "reader-not-compared" for one in found), f"seed {options.seed}: {found}")
            print(f"round {number}: {rounds}; {[one['message'] for one in found]}", flush=True)
        equal(events(place, "differs from the writer"), [])
    with clients(place, hot_rows):
        add_differing_column(place, "hot", "a")
        expect_repair(place, "hot", "its rows", "SELECT a FROM hot ORDER BY id")
    equal(len(events(place, "differs from the writer")), 1)
    equal(findings(place, "--compare-readers"), [])


def parameters(fleet: Fleet) -> None:
    """The comparison works under unusual parameters, and does not change how a server computes generated columns."""
    settings = ["div_precision_increment=12", "time_zone=+09:00"]
    if fleet.engine == "mariadb":
        settings += ["sql_mode=ORACLE,EMPTY_STRING_IS_NULL,NO_BACKSLASH_ESCAPES", "autocommit=0"]
    else:
        settings += ["sql_mode=ANSI,NO_BACKSLASH_ESCAPES", "transaction_isolation=SERIALIZABLE"]
    place = start(fleet)
    fleet.tool("parameters", place.directory, "set", *settings)
    place.stop()
    settle(place.up())
    sql(place, "CREATE TABLE t (id INT PRIMARY KEY, q DECIMAL(30, 20) AS (id / 7) STORED)")
    sql(place, "INSERT INTO t (id) VALUES (1)", "FLUSH TABLES")
    # Each session uses one of several table caches, in which the comparison is now the first to open the table.
    for _ in range(4):
        equal(findings(place, "--compare-readers"), [])
    for number in range(2, 40):
        sql(place, f"INSERT INTO t (id) VALUES ({number})")
    equal(sql(place, "SELECT COUNT(*) FROM t WHERE ABS(q * 7 - id) > 1e-11"), [["0"]])
    on_instance(place, instance(place, "reader"), "DELETE FROM t WHERE id = 1")
    sql(place, "INSERT INTO t (id) VALUES (99)")
    wait_for_event(place, "table `main`.`t` on", "differs from the writer in its rows")


def locks(fleet: Fleet) -> None:
    """Neither a long transaction nor a frozen comparison makes a commit wait for the comparison for long."""
    with environment(BOREALIS_READER_COMPARISON="off"):
        place = start(fleet)
    sql(place, "CREATE TABLE t (id INT PRIMARY KEY, n INT)", "INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)")
    add_differing_column(place, "t", "a")
    agree(place, "SELECT COUNT(a) FROM t")
    with contextlib.closing(session(place)) as holder, contextlib.closing(session(place)) as other:
        holder.run("BEGIN")
        holder.run("UPDATE t SET n = 1 WHERE id = 1")
        place.launch("check", [fleet.binary, "check", place.directory, "--compare-readers"])
        check, longest = place.running.pop("check"), 0.0
        other.run("SET innodb_lock_wait_timeout = 20, lock_wait_timeout = 20")
        while check.poll() is None:
            began = time.monotonic()
            other.run("UPDATE t SET n = n + 1 WHERE id = 3")
            longest = max(longest, time.monotonic() - began)
        contains(place.said("check"), "reader-not-compared: table `main`.`t`", "could not be locked")
        print(f"the longest commit beside a long transaction took {longest:.2f} s", flush=True)
        holder.run("ROLLBACK")

        # The command runs in short slices, until it is frozen while it holds its lock.
        try:
            deadline = time.monotonic() + TIMEOUT
            while True:
                expect(time.monotonic() < deadline, "the comparison was never frozen with a lock")
                if check.poll() is not None:
                    place.launch("check", [fleet.binary, "check", place.directory, "--compare-readers"])
                    check = place.running.pop("check")
                check.send_signal(signal.SIGSTOP)
                try:
                    other.run("SELECT * FROM t WHERE id = 1 FOR UPDATE NOWAIT")
                except Refusal:
                    break
                check.send_signal(signal.SIGCONT)
                time.sleep(0.0002)
            began = time.monotonic()
            other.run("UPDATE t SET n = n + 1 WHERE id = 1")
            print(f"a commit waited {time.monotonic() - began:.2f} s for a frozen comparison", flush=True)
        finally:
            check.kill()
            check.wait()


def serverless(fleet: Fleet) -> None:
    """The comparison neither scales a cluster nor keeps it from pausing, and no check resumes it."""
    place = start(fleet, "--class", "serverless 0-4 pause 40s")
    sql(place, "CREATE TABLE t (id INT PRIMARY KEY, a CHAR(32), KEY (a))")
    for batch in range(20):
        sql(place, f"INSERT INTO t SELECT i + {batch * 1000}, MD5(i) FROM {numbers(1000)}")

    def states() -> set[str]:
        return {one["state"] for one in place.status()["instances"]}

    def sizes() -> set[float]:
        return {one["load"]["acu"] for one in place.status()["instances"]}

    fleet.until("the cluster has paused", lambda: states() == {"paused"}, TIMEOUT)
    equal(findings(place, "--compare-readers"), [])
    equal(states(), {"paused"})
    with contextlib.closing(session(place)) as line:
        settle(place)
        # The start of a server can itself make an instance grow.
        fleet.until("the instances have their minimum", lambda: sizes() == {0.5}, TIMEOUT)
        read = int(line.run("SHOW GLOBAL STATUS LIKE 'Handler_read_next'")[0][1])
        line.run("UPDATE t SET a = '' WHERE id = 1")

        def is_compared() -> bool:
            equal(sizes(), {0.5})
            time.sleep(1)
            return int(line.run("SHOW GLOBAL STATUS LIKE 'Handler_read_next'")[0][1]) > read + 40_000

        fleet.until("the table has been compared", is_compared, TIMEOUT)
        equal(findings(place, "--compare-readers"), [])
        line.run("UPDATE t SET a = '' WHERE id = 2")
    fleet.until("the cluster has paused again", lambda: expect(max(sizes()) <= 0.5, sizes()) or states() == {"paused"})


def large(fleet: Fleet) -> None:
    """A table that is larger than the buffer pool is read at a bounded rate, and keeps no other table waiting."""
    place = start(fleet)
    writer, reader = instance(place, "writer"), instance(place, "reader")
    sql(place, "CREATE TABLE big (id INT PRIMARY KEY, a VARCHAR(4000))")
    for batch in range(40):
        sql(place, f"INSERT INTO big SELECT i + {batch * 1000}, REPEAT(MD5(i), 120) FROM {numbers(1000)}")
    agree(place, "SELECT MAX(id) FROM big")
    pool = int(sql(place, "SELECT @@innodb_buffer_pool_size")[0][0])
    expect(pool < 40_000 * 3840, f"the buffer pool has {pool} bytes")

    began, before = time.monotonic(), counter(place, writer, "Innodb_data_read")
    sql(place, "CREATE TABLE t (id INT PRIMARY KEY)", "INSERT INTO t VALUES (1)")
    add_differing_column(place, "t", "a")
    expect_repair(place, "t", "its rows", "SELECT * FROM t")
    seconds, read = time.monotonic() - began, counter(place, writer, "Innodb_data_read") - before
    print(f"the writer has read {read >> 10} KiB in {seconds:.0f} s", flush=True)
    # The limit is 512 MiB in 5 minutes, and the last step may have begun just before the end.
    expect(read < (512 << 20) * seconds / 300 + (32 << 20), "the comparison has read too much")

    on_instance(place, reader, "UPDATE big SET a = '' WHERE id = 39990")
    wanted = f"table `main`.`big` on {reader} differs"
    fleet.until("it is found", lambda: any(wanted in one["message"] for one in findings(place, "--compare-readers")))


def cost(fleet: Fleet) -> None:
    """Measures the times and the CPU use that the manual states: for a long table, and beside many tables."""
    place = start(fleet)

    def processor_seconds() -> float:
        ticks = 0
        for pid in family(place.running["up"].pid):
            with contextlib.suppress(OSError), open(f"/proc/{pid}/stat") as file:
                name, rest = file.read().rsplit(")", 1)
                ticks += sum(map(int, rest.split()[11:13])) if name.endswith(("mysqld", "mariadbd")) else 0
        return ticks / os.sysconf("SC_CLK_TCK")

    def measure(what: str, wait: Callable[[], object]) -> None:
        began, used = time.monotonic(), processor_seconds()
        wait()
        print(f"{what}: {time.monotonic() - began:.0f} s, {processor_seconds() - used:.2f} CPU seconds", flush=True)

    def find(table: str, row: int) -> None:
        on_instance(place, instance(place, "reader"), f"UPDATE {table} SET b = -1 WHERE id = {row}")
        sql(place, f"UPDATE {table} SET b = b + 1 WHERE id = 1")
        wait_for_event(place, f"table `main`.`{table}` on", "differs from the writer")

    measure("idle", lambda: time.sleep(20))
    sql(place, "CREATE TABLE long_one (id INT PRIMARY KEY, a CHAR(32), b INT, c DATETIME)")
    sql(place, f"INSERT INTO long_one SELECT i, MD5(i), i, NOW() FROM {numbers(500_000)}")
    agree(place, "SELECT MAX(id) FROM long_one")
    place.ask("reboot", instance(place, "reader"))
    settle(place)
    measure("the last of 500,000 rows", lambda: find("long_one", 500_000))
    wait_for_event(place, "its table `main`.`long_one` differed")
    sql(place, "DROP TABLE long_one")
    sql(place, *(f"CREATE TABLE t{number:03} (id INT PRIMARY KEY, b INT)" for number in range(500)))
    sql(place, "INSERT INTO t499 VALUES (1, 1), (2, 2)")
    agree(place, "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = 'main'")
    agree(place, "SELECT * FROM t499")
    measure("the last of 500 changed tables", lambda: find("t499", 2))


def hosts(fleet: Fleet) -> None:
    """The readers of other hosts are repaired, and no host routes to a reader whose difference has returned."""
    fleet.join()
    for machine in fleet.machines:
        machine.start()
    place = fleet.whole()
    sql(place, "CREATE TABLE t (id INT PRIMARY KEY)", "INSERT INTO t VALUES (1)")
    add_differing_column(place, "t", "a")
    fleet.until("both readers are repaired", lambda: len(events(place, "`main`.`t` differed")) == 2, TIMEOUT)
    add_differing_column(place, "t", "b")
    fleet.until("both readers are reported", lambda: len(events(place, "although the reader")) == 2, TIMEOUT)
    for machine in fleet.machines:
        fleet.until("they have left", lambda at=machine: sql(at, "SELECT @@read_only", endpoint="reader") == [["0"]])
        fleet.until("both are in the check", lambda at=machine: len(findings(at)) == 2)


def regions(fleet: Fleet) -> None:
    """The reader of a secondary Region is compared with the primary's writer."""
    address = f"127.0.0.1:{free_port()}"
    first = start(fleet, "--readers", "0", "--region", "eu", "--listen", address)
    second = fleet.place("us").up(
        "--follow", address, "--listen", f"127.0.0.1:{free_port()}", "--replication", "single"
    )
    fleet.until("the Region has instances", lambda: second.status()["instances"], TIMEOUT)
    settle(second)
    sql(first, "CREATE TABLE t (id INT PRIMARY KEY)", "INSERT INTO t VALUES (1)")
    add_differing_column(first, "t", "a")
    wait_for_event(second, "has a new server", "its table `main`.`t` differed")
    rows = sql(first, "SELECT * FROM t")
    fleet.until("the reader is equal", lambda: sql(second, "SELECT * FROM t", endpoint="reader") == rows, TIMEOUT)


REPAIRS = (default, causes, coverage, large, hosts, regions)
SCENARIOS = {one.__name__: one for one in (*REPAIRS, false_alarms, parameters, locks, serverless, cost)}
parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("borealis")
parser.add_argument("engine", choices=["mysql", "mariadb"])
parser.add_argument("scenarios", nargs="+", choices=list(SCENARIOS))
parser.add_argument("--rounds", type=int, default=4)
parser.add_argument("--seed", type=int, default=random.randrange(1 << 30))
options = parser.parse_args()
signal.signal(signal.SIGTERM, lambda *_: sys.exit("The test was stopped."))
os.environ["BOREALIS_MYSQL_READER_GUARDS"] = "off"
for scenario in options.scenarios:
    started = time.monotonic()
    with Fleet(os.path.abspath(options.borealis), options.engine) as running:
        SCENARIOS[scenario](running)
    print(f"ok {scenario} on {options.engine} ({time.monotonic() - started:.0f} s)", flush=True)
