#!/usr/bin/python3
"""One client cannot take a MySQL or MariaDB reader from the others. The scenarios run in order on one cluster."""

import argparse
import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass

sys.dont_write_bytecode = True
import pymysql
from support.checks import contains, equal, expect
from support.hosts import Fleet, Place
from support.outside_mysql import OutsideMySQL, program
from support.sessions import login, sql
from support.waiting import PATIENCE

UPDATE, LONG_QUERY = "UPDATE t SET n = n + 1", "SELECT SLEEP(1000) FROM t"
ALTER = "ALTER TABLE t COMMENT 'changed'"
READ_COMMITTED = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED"
NO_LOG = "connect to the cluster endpoint"


def connect(place: Place, endpoint: str, **changes: str) -> pymysql.Connection:
    return pymysql.connect(**login(place, endpoint) | changes, autocommit=True, read_timeout=3 * PATIENCE)


def run(connection: pymysql.Connection, *statements: str) -> tuple:
    with connection.cursor() as cursor:
        for statement in statements:
            cursor.execute(statement)
        return cursor.fetchall() if statements else ()


def reader_name(place: Place) -> str:
    return next(one["identifier"] for one in place.status()["instances"] if one["role"] == "reader")


def settle(place: Place) -> None:
    fleet.until("all are available", lambda: all(one["state"] == "available" for one in place.status()["instances"]))
    fleet.until("a reader answers", lambda: sql(place, "SELECT @@read_only", endpoint="reader") == [["1"]])
    catch_up(place)


def catch_up(place: Place) -> None:
    wanted = sql(place, "UPDATE marks SET n = n + 1", "SELECT * FROM marks")
    fleet.until("the reader is current", lambda: sql(place, "SELECT * FROM marks", endpoint="reader") == wanted)


@dataclass
class Conflict:
    """Each session is a list of statements, and the last one may keep running.

    The sessions in `older` begin before those in `blocking`, and the sessions in `newer` after the writer's changes.
    """

    blocking: list[list[str]]
    changes: list[str]
    older: tuple[list[str], ...] = ()
    newer: tuple[list[str], ...] = ()


def shared_lock(key: int, table: str = "t") -> list[str]:
    return ["BEGIN", f"SELECT * FROM {table} WHERE id = {key} LOCK IN SHARE MODE"]


def conflicts() -> dict[str, Conflict]:
    snapshot, other_query = ["BEGIN", "SELECT * FROM t"], ["SELECT SLEEP(1000) FROM other"]
    report = "CREATE TEMPORARY TABLE report AS SELECT id, SLEEP(1000) AS s FROM t"
    first = f"{UPDATE} WHERE id = 1"
    branch = ["XA START 'own'", shared_lock(1)[1], "XA END 'own'", "XA PREPARE 'own'"]
    shared = {
        "row": Conflict([shared_lock(1)], [first], (snapshot, shared_lock(2), shared_lock(1, "other"), [LONG_QUERY])),
        "report": Conflict([[report]], [UPDATE], (snapshot, [READ_COMMITTED, report])),
        "gap": Conflict([shared_lock(5)], ["INSERT INTO t VALUES (6, 0)"], (shared_lock(1),)),
        "series": Conflict([shared_lock(key) for key in (1, 2, 10)], [f"{UPDATE} WHERE id = {k}" for k in (1, 2, 10)]),
        "metadata": Conflict([snapshot, [LONG_QUERY]], [ALTER], (shared_lock(1, "other"),), (["SELECT * FROM t"],)),
        "handler": Conflict([["HANDLER t OPEN"]], [ALTER], (other_query,)),
        "routine": Conflict([["SELECT pause()"]], ["ALTER FUNCTION pause COMMENT 'changed'"], (snapshot,)),
        "lock_tables": Conflict([["LOCK TABLES t READ"]], [UPDATE], (snapshot, [LONG_QUERY])),
        "dump": Conflict([["LOCK TABLES t READ, other READ", *other_query]], [UPDATE], ([LONG_QUERY],)),
        "read_lock": Conflict([["FLUSH TABLES WITH READ LOCK"]], [UPDATE], (snapshot,)),
        "export": Conflict([["FLUSH TABLES t FOR EXPORT"]], [UPDATE], (other_query,)),
        "flush_one": Conflict([[LONG_QUERY]], ["FLUSH TABLES t"], (other_query,)),
    }
    if is_mysql:
        return shared | {
            "variable": Conflict([["BEGIN", "SET @x = (SELECT n FROM t WHERE id = 1)"]], [first], (snapshot,)),
            "own_flush": Conflict([[LONG_QUERY], ["FLUSH TABLES t WITH READ LOCK"]], [UPDATE], (other_query,)),
            "flush": Conflict([[LONG_QUERY]], ["FLUSH TABLES"], (snapshot,), (other_query,)),
        }
    return shared | {
        "queued": Conflict([["FLUSH LOCAL TABLES t"]], [UPDATE], ([LONG_QUERY],)),
        "backup": Conflict([["BACKUP STAGE START", "BACKUP STAGE BLOCK_COMMIT"]], [UPDATE], (snapshot, [LONG_QUERY])),
        "backup_lock": Conflict([["BACKUP LOCK t"]], [ALTER], (other_query,)),
        "grant_tables": Conflict([["LOCK TABLES mysql.global_priv READ"]], ["CREATE USER late"], ([LONG_QUERY],)),
        "xa": Conflict([branch], [first], (shared_lock(2),)),
    }


def begin(place: Place, observer: pymysql.Connection, statements: list[str]) -> pymysql.Connection:
    """Returns a session of the reader once its last statement has ended, sleeps or waits for a lock."""
    session = connect(place, "reader")
    run(session, *statements[:-1])
    failures = []

    def finish() -> None:
        try:
            run(session, statements[-1])
        except pymysql.MySQLError as error:
            failures.append(error)

    (thread := threading.Thread(target=finish, daemon=True)).start()
    waits = "SELECT 1 FROM information_schema.processlist WHERE state REGEXP 'User sleep|Waiting for' AND id = "
    fleet.until(statements[-1], lambda: not thread.is_alive() or run(observer, f"{waits}{session.thread_id()}"))
    equal(failures, [])
    return session


def check_conflict(place: Place, conflict: Conflict) -> None:
    sql(place, "DELETE FROM t WHERE id = 6", "DROP USER IF EXISTS late")
    catch_up(place)
    observer, said = connect(place, "reader"), len(place.said("up"))
    innocent = [begin(place, observer, statements) for statements in conflict.older]
    blocking = [begin(place, observer, statements) for statements in conflict.blocking]
    began = time.monotonic()
    sql(place, *conflict.changes)
    if conflict.newer:
        waits = "SELECT 1 FROM information_schema.processlist WHERE user = 'system user' AND state LIKE '%for table%'"
        fleet.until("replication waits", lambda: run(observer, waits))
        innocent += [begin(place, observer, statements) for statements in conflict.newer]
    catch_up(place)
    expect(time.monotonic() - began > 5, "replication has not waited for five seconds")

    def events() -> set[int]:
        return {int(one) for one in re.findall(r'session (\d+) of the user "admin"', place.said("up")[said:])}

    expect("has a new server" not in place.said("up")[said:], "the reader's server was replaced")
    fleet.until("events name the sessions", lambda: len(events()) >= len(blocking))
    equal(events(), {session.thread_id() for session in blocking})
    alive = {row[0] for row in run(observer, "SELECT id FROM information_schema.processlist WHERE command <> 'Killed'")}
    for session in innocent:
        expect(session.thread_id() in alive, "a session that did not block replication was ended")
        run(observer, f"KILL {session.thread_id()}")
    observer.close()


def locks(place: Place) -> None:
    """Whatever blocks replication is ended alone."""
    for name, conflict in conflicts().items():
        if not options.conflicts or name in options.conflicts:
            check_conflict(place, conflict)
            print(f"  ok {name}", flush=True)


def own_instruments(place: Place) -> None:
    """Locks are also found if the user has enabled the Performance Schema and a short timeout."""
    changes = {"performance_schema": "ON", "innodb_lock_wait_timeout": "1"}
    for command in (["set", *map("=".join, changes.items())], ["reset", *changes]):
        place.ask("parameters", *command)
        place.ask("reboot", reader_name(place))
        settle(place)
        if command[0] == "set":
            expect(sql(place, "SELECT @@performance_schema_digests_size", endpoint="reader") != [["0"]], "no digests")
            for name in ("row", "lock_tables"):
                check_conflict(place, conflicts()[name])


def account_statement(place: Place) -> None:
    """MySQL parses no statement while a replicated account statement waits behind blocked DDL."""
    # Statements that wait for their commit together on the writer run in parallel on the reader.
    with parameter(place, "binlog_group_commit_sync_delay", 900000, 0):
        observer, said = connect(place, "reader"), len(place.said("up"))
        blocking = begin(place, observer, ["BEGIN", "SELECT * FROM t"])
        with connect(place, "cluster") as first, connect(place, "cluster") as second:
            (thread := threading.Thread(target=run, args=(first, ALTER))).start()
            time.sleep(0.4)
            run(second, "CREATE USER behind")
            thread.join()
    catch_up(place)
    contains(place.said("up")[said:], f"session {blocking.thread_id()} of")
    equal(run(observer, "SELECT 1"), ((1,),))


@contextlib.contextmanager
def parameter(place: Place, name: str, value: int, shown_afterwards: int, added: int = 0) -> Iterator[None]:
    def applies(shown: int) -> None:
        for endpoint in ("cluster", "reader"):
            fleet.until(name, lambda end=endpoint: sql(place, f"SELECT @@{name}", endpoint=end) == [[str(shown)]])

    place.ask("parameters", "set", f"{name}={value}")
    applies(value + added)
    yield
    place.ask("parameters", "reset", name)
    applies(shown_afterwards)


def client(place: Place, endpoint: str, name: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    account = login(place, endpoint)
    path = program(fleet.engine, f"mysql{name}" if is_mysql else f"mariadb-{name}")
    command = [path, "--no-defaults", "--protocol=tcp", f"-h{account['host']}", f"-P{account['port']}", "-uadmin"]
    environment = os.environ | {"MYSQL_PWD": account["password"]}
    return subprocess.run(
        [*command, *arguments], env=environment, capture_output=True, text=True, timeout=PATIENCE, check=False
    )


def binary_log(place: Place) -> None:
    """A reader gives out neither its binary log nor a position in it, and the writer gives out both."""
    position = ["--source-data=2"] if is_mysql else ["--master-data=2", "--gtid"]
    for endpoint in ("reader", reader_name(place), "cluster"):
        file = sql(place, "SHOW BINARY LOGS", endpoint=endpoint)[-1][0]
        results = [client(place, endpoint, "binlog", "--read-from-remote-server", "--base64-output=decode-rows", file)]
        results += [
            client(place, endpoint, "dump", *position, *more, "main") for more in ([], ["--single-transaction"])
        ]
        for done in results:
            is_refused = done.returncode != 0 and NO_LOG in done.stderr
            expect(done.returncode == 0 if endpoint == "cluster" else is_refused, f"{done.args}: {done.stderr}")
    with connect(place, "reader") as session:
        for statement in ("/* tool */ show  BINLOG events", "SHOW RELAYLOG EVENTS"):
            contains(refusal(session, statement), NO_LOG)
        if is_mysql:
            is_old = run(session, "SELECT @@version")[0][0].startswith("8.0")
            contains(refusal(session, "RESET MASTER" if is_old else "RESET BINARY LOGS AND GTIDS"), "on a reader")
        # COM_BINLOG_DUMP, from a consumer that sends nothing before it.
        session._execute_command(18, (4).to_bytes(4, "little") + bytes(2) + (77).to_bytes(4, "little"))
        try:
            session._read_packet()
            expect(False, "the reader has sent its binary log")
        except pymysql.MySQLError as error:
            equal(error.args[0], 1236 if is_mysql else 1381)

    catch_up(place)
    dump = client(place, "reader", "dump", "--single-transaction", "main")
    contains(dump.stdout, "INSERT INTO `marks`", "Dump completed")
    if is_mysql:
        # The set can also have a GTID of the reader, which it assigns to the FLUSH TABLES of mysqldump 8.0.
        purged = re.search(r"GTID_PURGED=.*'([^']+)';", dump.stdout)[1].split(",\n")
        expect(sql(place, "SELECT @@gtid_executed")[0][0] in purged, f"the dump has the GTIDs {purged}")


def refusal(session: pymysql.Connection, statement: str) -> str:
    try:
        return f"the result {run(session, statement)}"
    except pymysql.MySQLError as error:
        return str(error)


def replica(place: Place) -> None:
    """An outside replica of a reader stops with the reason."""
    outside = OutsideMySQL(fleet.engine, f"{fleet.work}/outside")
    fleet.endings.append(outside.kill)
    outside.follow(login(place), "main")
    change, side = ("CHANGE REPLICATION SOURCE TO", "SOURCE") if is_mysql else ("CHANGE MASTER TO", "MASTER")
    for endpoint in ("reader", reader_name(place)):
        address = "{0}_HOST = '{host}', {0}_PORT = {port}".format(side, **login(place, endpoint))
        outside.sql("STOP REPLICA", f"{change} {address}", "START REPLICA")
        contains(fleet.until("the replica stops", outside.error), NO_LOG)
    outside.remove()


def fill(place: Place, endpoint: str) -> list[pymysql.Connection]:
    """Connects with several accounts until the server is full."""
    sessions = []
    while True:
        try:
            sessions.append(connect(place, endpoint, user=f"app{len(sessions) % 4}", password="secret"))
        except pymysql.MySQLError as error:
            equal(error.args[0], 1040)
            return sessions


def check_full(place: Place, limit: int) -> None:
    name = reader_name(place)
    others = "SELECT count(*) FROM information_schema.processlist WHERE user LIKE 'app%' OR user = 'admin'"
    for endpoint in ("cluster", "reader"):
        fleet.until("earlier clients have left", lambda end=endpoint: sql(place, others, endpoint=end) == [["1"]])
    sessions = fill(place, "cluster")
    equal(len(sessions), limit)
    # These connections never log in. They go to the instance, because an endpoint has a limit of its own.
    writer = login(place, next(one["identifier"] for one in place.status()["instances"] if one["role"] == "writer"))
    silent = [socket.create_connection((writer["host"], writer["port"]), PATIENCE) for _ in range(250)]
    expect(all(one.recv(5)[4] == 10 for one in silent), "the server has had no connection left for a login")

    server = sql(place, "SELECT @@server_id", endpoint=name)
    place.ask("reboot", name)
    fleet.until("the reader has restarted", lambda: sql(place, "SELECT @@server_id", endpoint=name) != server)
    on_reader = fleet.until("the reader is full", lambda: fill(place, name))
    run(sessions[0], "UPDATE marks SET n = n + 1")
    query = "SELECT * FROM marks"
    fleet.until("the reader follows", lambda: run(on_reader[0], query) == run(sessions[0], query))

    def lag() -> float:
        return next(one for one in place.status()["instances"] if one["identifier"] == name).get("lagMilliseconds")

    fleet.until("the reader reports no lag", lambda: lag() == 0)
    for endpoint in ("cluster", "reader"):
        contains(fleet.tool("sql", "--cluster", place.directory, "--endpoint", endpoint, "SELECT 6 * 7"), "42")
    for session in sessions + on_reader:
        run(session, "SELECT 1")
    for one in sessions + on_reader + silent:
        one.close()


def create_accounts(place: Place) -> None:
    for number in range(4):
        account = f"app{number} IDENTIFIED BY 'secret' WITH MAX_USER_CONNECTIONS 1000"
        sql(place, f"CREATE USER IF NOT EXISTS {account}", f"GRANT SELECT, UPDATE ON main.* TO app{number}")
    catch_up(place)


def connections(place: Place) -> None:
    """Clients cannot use the cluster's connections."""
    create_accounts(place)
    check_full(place, place.status()["instances"][0]["connectionsMax"] + 36)


def own_limit(place: Place) -> None:
    """The user's `max_connections` is the limit of the clients."""
    create_accounts(place)
    with parameter(place, "max_connections", 12, int(sql(place, "SELECT @@max_connections")[0][0]), added=160):
        check_full(place, 12)


ALL = locks, own_instruments, account_statement, binary_log, replica, connections, own_limit
SCENARIOS = {one.__name__: one for one in ALL}
parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("borealis")
parser.add_argument("engine", choices=["mysql", "mariadb"])
parser.add_argument("scenarios", nargs="+", choices=SCENARIOS)
parser.add_argument("--conflicts", nargs="+", help="the cases of the scenario `locks`; by default all of them")
options = parser.parse_args()
is_mysql = options.engine == "mysql"
expect(set(options.conflicts or []) <= set(conflicts()), f"the conflicts are {list(conflicts())}")
signal.signal(signal.SIGTERM, lambda *_: sys.exit("The test was stopped."))
with Fleet(os.path.abspath(options.borealis), options.engine) as fleet:
    main = fleet.place("main").up("--engine", options.engine, "--replication", "single", "--readers", "1")
    sql(main, *(f"CREATE TABLE IF NOT EXISTS {name} (id INT PRIMARY KEY, n INT)" for name in ("t", "other", "marks")))
    sql(main, *(f"REPLACE INTO {name} VALUES (1, 0), (2, 0), (10, 0)" for name in ("t", "other", "marks")))
    sql(main, "CREATE FUNCTION IF NOT EXISTS pause() RETURNS INT RETURN SLEEP(1000)")
    for scenario in options.scenarios:
        settle(main)
        started = time.monotonic()
        SCENARIOS[scenario](main)
        print(f"ok {options.engine}, {scenario} ({time.monotonic() - started:.0f} s)", flush=True)
    main.stop()
