#!/usr/bin/python3
"""Replicates between a MySQL or MariaDB cluster and plain servers. The scenarios share a cluster and two servers."""

import argparse
import contextlib
import os
import shutil
import signal
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

sys.dont_write_bytecode = True
import pymysql
from support.checks import contains, equal, expect
from support.hosts import Fleet, Place
from support.outside_mysql import OutsideMySQL, neutral
from support.places import settle, start
from support.released import unpack
from support.sessions import Refusal, login, session, sql
from support.system import free_port

START, STOP = "CALL mysql.rds_start_replication", "CALL mysql.rds_stop_replication"
RESET, SKIP = "CALL mysql.rds_reset_external_source", "CALL mysql.rds_skip_repl_error"
servers: dict[str, OutsideMySQL] = {}


def outside(name: str) -> OutsideMySQL:
    """The source has no GTIDs, as by default, so that only the position keeps a commit from being repeated."""
    if name not in servers:
        servers[name] = OutsideMySQL(fleet.engine, f"{fleet.work}/{name}", has_gtids=name != "source")
        fleet.endings.append(servers[name].kill)
    return servers[name]


def create(name: str, *more: str) -> Place:
    return start(fleet.place(name), "--engine", fleet.engine, "--replication", "single", *more)


def restart(place: Place) -> None:
    place.stop()
    start(place)


def fail_over(place: Place, *command: str) -> None:
    epoch = place.status()["epoch"]
    place.ask(*command)
    fleet.until("there is a new writer", lambda: (place.status() or {}).get("epoch", 0) > epoch)
    settle(place)


def once(place: Place, *statements: str) -> None:
    """Runs statements that must not be repeated."""
    with contextlib.closing(session(place)) as line:
        for statement in statements:
            line.run(statement)


def refusal(place: Place, *statements: str) -> str:
    try:
        once(place, *statements)
    except Refusal as error:
        return str(error)
    sys.exit(f"this was not refused: {statements}")


def threads(place: Place) -> list[str]:
    """Whether the receiver and the applier run, according to the writer's server."""
    sql(place, "DO 0")
    with contextlib.closing(pymysql.connect(**login(place))) as line, line.cursor(pymysql.cursors.DictCursor) as cursor:
        cursor.execute("SHOW REPLICA STATUS")
        status = neutral(cursor.fetchone())
    return [status["Replica_IO_Running"], status["Replica_SQL_Running"]]


def reported(place: Place, kind: str) -> list[str]:
    instances = (place.status() or {}).get("instances", [])
    return [one["state"] for each in instances for one in each.get("externalReplication", []) if one["kind"] == kind]


def await_source(place: Place, state: str) -> None:
    fleet.until(f"the source of {place.name} is {state}", lambda: reported(place, "source") == [state])


def configure(place: Place, database: str) -> OutsideMySQL:
    """Gives both sides the empty table `t`, which has no key, so that a repeated commit shows as another row."""
    source = outside("source")
    once(place, RESET)
    tables = [f"CREATE DATABASE {database}", f"CREATE TABLE {database}.t (n INT)"]
    source.sql(*tables)
    once(place, *tables, source.source_call())
    return source


def catch_up(place: Place, database: str, endpoint: str = "cluster") -> None:
    source, query = outside("source"), f"SELECT n FROM {database}.t ORDER BY n"
    source.sql(f"INSERT INTO {database}.t SELECT COALESCE(MAX(n), 0) + 1 FROM {database}.t")
    rows = source.sql(query)
    fleet.until(f"{place.name} has the last row", lambda: rows[-1] in sql(place, query, endpoint=endpoint))
    found = sql(place, query, endpoint=endpoint)
    expect(found == rows, f"{place.name} has {len(found)} rows, and the source {len(rows)}")


@contextlib.contextmanager
def writing(database: str) -> Iterator[None]:
    is_over = threading.Event()

    def write() -> None:
        with contextlib.closing(outside("source").connect()) as line, line.cursor() as cursor:
            number = 1000
            while not is_over.wait(0.02):
                cursor.execute(f"INSERT INTO {database}.t VALUES ({(number := number + 1)})")

    (thread := threading.Thread(target=write, daemon=True)).start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


def stopped(place: Place) -> None:
    """Replication that was never started, or was stopped, does not start with a new writer."""
    source = configure(place, "shop")
    restart(place)
    equal(threads(place), ["No", "No"])
    await_source(place, "stopped")
    once(place, START)
    catch_up(place, "shop")
    await_source(place, "running")
    once(place, "SET autocommit = 0", STOP)
    place.kill()
    source.sql("DROP DATABASE shop")
    equal(threads(start(place)), ["No", "No"])
    fail_over(place, "failover")
    equal(threads(place), ["No", "No"])
    equal(sql(place, "SELECT n FROM shop.t"), [["1"]])


def running(place: Place) -> None:
    """Running replication applies every commit once across crashes, failovers and restarts."""
    source = configure(place, "busy")
    once(place, START)
    place.kill()
    catch_up(start(place), "busy")
    count = "SELECT count(*) FROM busy.t"
    with writing("busy"):
        for fault in (["chaos", "kill-writer"], ["failover"], None):
            least = int(source.sql(count)[0][0]) + 20
            fleet.until("it replicates", lambda least=least: int(sql(place, count)[0][0]) > least)
            fail_over(place, *fault) if fault else restart(place)
    # Ignoring the tables of RDS must not hold back other statements.
    statements = ["CREATE VIEW busy.v AS SELECT 7", "CREATE FUNCTION busy.f() RETURNS INT DETERMINISTIC RETURN 7"]
    if fleet.engine == "mariadb":
        statements += ["CREATE SEQUENCE busy.s", "ALTER SEQUENCE busy.s INCREMENT BY 7"]
    source.sql(*statements)
    catch_up(place, "busy")
    catch_up(place, "busy", "reader")
    equal(len(sql(place, "SHOW CREATE VIEW busy.v") + sql(place, "SHOW CREATE FUNCTION busy.f")), 2)
    if fleet.engine == "mariadb":
        equal(sql(place, "SELECT increment FROM busy.s"), [["7"]])


def errors(place: Place) -> None:
    """The tables of RDS are ignored. Another error is reported, outlasts a failover, and can be skipped."""
    once(place, RESET)
    outside("source").sql("CREATE TABLE mysql.rds_heartbeat2 (id INT PRIMARY KEY)", "CREATE DATABASE lacking")
    outside("source").sql("CREATE TABLE lacking.t (n INT)")
    source = configure(place, "faulty")
    once(place, START)
    source.sql("INSERT INTO mysql.rds_heartbeat2 VALUES (1)", *["INSERT INTO faulty.t VALUES (0)"] * 20)
    catch_up(place, "faulty")
    fail_over(place, "failover")
    source.sql("SET binlog_format = STATEMENT", "DELETE FROM mysql.rds_heartbeat2")
    catch_up(place, "faulty")
    if fleet.engine == "mariadb":
        beats = [f"INSERT INTO mysql.rds_heartbeat2 VALUES ({number})" for number in range(2, 6)]
        source.sql("CREATE SEQUENCE faulty.s", "FLUSH BINARY LOGS", *beats, "ALTER SEQUENCE faulty.s INCREMENT BY 7")
        catch_up(place, "faulty")
        equal(sql(place, "SELECT increment FROM faulty.s"), [["7"]])
    failure = f"replication from 127.0.0.1:{source.port} has failed: a transaction"
    expect(failure not in place.said("up"), "a change of a table of RDS was reported as a failure")
    contains(refusal(place, SKIP), "has not failed")
    for number in (10, 20):
        source.sql("INSERT INTO lacking.t VALUES (1)", f"INSERT INTO faulty.t VALUES ({number})")
    await_source(place, "failed")
    contains(fleet.tool("check", place.directory, fails=None), "external-replication-failed", "rds_skip_repl_error")
    contains(place.said("up"), failure)
    once(place, "SET autocommit = 0", SKIP)
    fleet.until("one transaction is skipped", lambda: ["10"] in sql(place, "SELECT n FROM faulty.t"))
    # The status may still show the first failure.
    fleet.until(
        "it has failed again", lambda: sql(place, "SELECT state FROM mysql.rds_borealis_source") == [["failed"]]
    )
    fail_over(place, "chaos", "kill-writer")
    equal(threads(place), ["No", "No"])
    await_source(place, "failed")
    once(place, SKIP)
    catch_up(place, "faulty")
    await_source(place, "running")


def awake(_: Place) -> None:
    """Running replication keeps a serverless cluster awake while its source is down, until it is stopped."""
    place = create("serverless", "--readers", "0", "--class", "serverless 0-1 pause 5s")
    sql(place, "DO 0")
    source = configure(place, "sleepy")
    once(place, START)
    catch_up(place, "sleepy")
    source.stop()
    # This takes 30 seconds, and a paused cluster reports nothing.
    await_source(place, "failed")
    source.start()
    await_source(place, "running")
    catch_up(place, "sleepy")
    once(place, STOP)
    fleet.until("it pauses", lambda: place.status()["instances"][0]["state"] == "paused")
    equal(threads(place), ["No", "No"])
    place.stop()


def serve(place: Place, database: str) -> None:
    once(place, STOP, f"CREATE DATABASE {database}", f"CREATE TABLE {database}.t (n SERIAL)")


def deliver(place: Place, database: str, *replicas: OutsideMySQL) -> None:
    query = f"SELECT n FROM {database}.t ORDER BY n"
    sql(place, f"INSERT INTO {database}.t VALUES ()")
    rows = sql(place, query)
    for replica in replicas:
        fleet.until("the replica has the rows", lambda one=replica: one.error() or one.sql(query) == rows)
        equal(replica.error(), None)


def own_statements(place: Place) -> None:
    """The cluster's own changes reach its readers, and neither stop an outside replica nor change its accounts."""
    expect("query_rewrite" not in str(sql(place, "SHOW BINLOG EVENTS")), "the setup of the database was logged")
    serve(place, "served")
    replica = outside("replica")
    once(place, "CREATE USER follower IDENTIFIED BY 'secret'", "GRANT ALL ON served.* TO follower")
    once(place, "GRANT RELOAD, PROCESS, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO follower")
    replica.follow({**login(place), "user": "follower", "password": "secret"}, "served")
    fleet.until("the replica is reported", lambda: reported(place, "replica") == ["running"])
    reader = sql(place, "SELECT @@server_id", endpoint="reader")
    place.ask("secrets rotate")
    deliver(place, "served", replica)
    replica.sql("SET sql_log_bin = 0", "CREATE USER admin IDENTIFIED BY 'own'", "CREATE USER admin@localhost")
    accounts = "SELECT user, host, authentication_string FROM mysql.user WHERE host = '%' ORDER BY 1"
    before = replica.sql(accounts)
    old = login(place, "reader")
    place.ask("secrets rotate", "--overlap", "1h")
    sql(place, "DO 0", endpoint="reader")
    pymysql.connect(**old).close()
    place.ask("secrets rotate-password")
    once(place, "DROP USER admin@localhost")
    fleet.until("the account is restored", lambda: "so it was restored" in place.said("up"))
    once(place, "SET autocommit = 0", "CALL mysql.rds_set_configuration('binlog retention hours', 96)")
    show = "CALL mysql.rds_show_configuration"
    for endpoint in ("cluster", "reader"):
        fleet.until("the retention is shown", lambda name=endpoint: sql(place, show, endpoint=name)[0][1] == "96")
    contains(place.fleet.tool("sql", "--cluster", place.directory, "--endpoint", "reader", "SELECT 6 * 7"), "42")
    grants = "SHOW GRANTS FOR admin@localhost"
    equal(sql(place, grants, endpoint="reader"), sql(place, grants))
    with contextlib.suppress(pymysql.OperationalError):
        pymysql.connect(**old)
        sys.exit("the reader accepts an old password")
    equal(sql(place, "SELECT @@server_id", endpoint="reader"), reader)
    deliver(place, "served", replica)
    equal(replica.sql(accounts), before)
    replica.sql("STOP REPLICA")


def follow(place: Place, database: str, *others: str) -> list[OutsideMySQL]:
    """Starts one replica that is positioned by GTID, and one that is positioned by file and offset."""
    replicas = [outside("replica"), outside("second")]
    for replica, by_gtid in zip(replicas, (True, False), strict=True):
        replica.follow(login(place), database, *others, by_gtid=by_gtid)
    deliver(place, database, *replicas)
    return replicas


def expect_ended(place: Place, database: str, replicas: list[OutsideMySQL]) -> None:
    """Lets stopped replicas connect once the new history has passed their positions, and expects them to be refused."""
    query = f"SELECT n FROM {database}.t"
    before = [replica.sql(query) for replica in replicas]
    once(place, *[f"INSERT INTO {database}.t VALUES ()", "FLUSH BINARY LOGS"] * 8)
    for replica, rows in zip(replicas, before, strict=True):
        replica.sql("START REPLICA")
        fleet.until("the replica reacts", lambda one=replica, old=rows: one.error() or one.sql(query) != old)
        contains(replica.error() or "it continues", "1236")
        equal(replica.sql(query), rows)


def backtrack(place: Place) -> None:
    """Outside replicas continue after a failover, and get an error after a backtrack and after its undo."""
    serve(place, "undone")
    replicas = follow(place, "undone")
    fail_over(place, "chaos", "kill-writer")
    deliver(place, "undone", *replicas)
    place.ask("snapshot", "early")
    deliver(place, "undone", *replicas)
    place.ask("snapshot", "late")
    for snapshot in ("early", "late"):
        fleet.until("the replicas are reported", lambda: len(reported(place, "replica")) >= 2)
        events = place.said("up").count("ended replication to admin@")
        # One replica stays connected. The other connects only when the new history has passed its position.
        for replica in replicas:
            replica.sql("STOP REPLICA")
        replicas[0].sql("START REPLICA")
        place.ask("backtrack", "--to", f"snapshot:{snapshot}", "--yes")
        settle(place)
        fleet.until("the connected replica stops", replicas[0].error)
        replicas[0].sql("STOP REPLICA")
        expect_ended(place, "undone", replicas)
        equal(place.said("up").count("ended replication to admin@"), events + 1)
        follow(place, "undone")
    fail_over(place, "failover")
    deliver(place, "undone", *replicas)
    query = "SELECT n FROM undone.t"
    fleet.until("the reader has the rows", lambda: sql(place, query, endpoint="reader") == sql(place, query))
    for replica in replicas:
        replica.sql("STOP REPLICA")


def backtrack_source(place: Place) -> None:
    """A backtrack does not restart replication that the user has stopped since, and the user can continue it."""
    configure(place, "rewound")
    once(place, START)
    catch_up(place, "rewound")
    place.ask("snapshot", "replicating")
    catch_up(place, "rewound")
    once(place, STOP)
    place.ask("backtrack", "--to", "snapshot:replicating", "--yes")
    settle(place)
    equal(threads(place), ["No", "No"])
    await_source(place, "failed")
    contains(place.said("up"), "ended replication from 127.0.0.1")
    fail_over(place, "failover")
    equal(threads(place), ["No", "No"])
    once(place, START)
    catch_up(place, "rewound")
    catch_up(place, "rewound", "reader")


def copies(place: Place) -> None:
    """A copy replicates from the original's source only with `--live`."""
    source = configure(place, "copied")
    once(place, START)
    catch_up(place, "copied")
    connections = "SHOW GLOBAL STATUS LIKE 'Connections'"
    before = int(source.sql(connections)[0][1])
    fleet.tool("at", place.directory, "latest", "--", "SELECT SLEEP(1)")
    place.ask("backups verify", "--rehearse")
    copy = fleet.place("clone")
    fleet.tool("clone", place.directory, copy.directory, "--readers", "0")
    equal(threads(start(copy)), ["No", "No"])
    await_source(copy, "stopped")
    copy.ask("parameters", "reset", "skip_replica_start")
    restart(copy)
    equal(threads(copy), ["No", "No"])
    copy.stop()
    # Only this query has connected to the source meanwhile.
    equal(int(source.sql(connections)[0][1]), before + 1)
    catch_up(place, "copied")
    live = fleet.place("live")
    fleet.tool("restore", place.directory, live.directory, "--readers", "0", "--live")
    once(place, STOP)
    source.sql("INSERT INTO copied.t VALUES (50)")
    catch_up(start(live), "copied")
    live.stop()


def replacement(_: Place) -> None:
    """After `restore --replace`, neither direction continues by itself under the old address."""
    place = create("lost", "--readers", "0", "--port", str(free_port()), "--backup-to", f"{fleet.work}/backups")
    # A cluster has this value if it was itself made with `--live`.
    place.ask("parameters", "set", "skip_replica_start=OFF")
    serve(place, "kept")
    configure(place, "received")
    once(place, START)
    catch_up(place, "received")
    place.ask("snapshot", "last")
    replicas = follow(place, "kept")
    password = f"{fleet.work}/password"
    with open(password, "w") as file:
        file.write(login(place)["password"])
    for replica in replicas:
        replica.sql("STOP REPLICA")
    place.stop()
    new = fleet.place("replacement")
    fleet.tool(
        "restore",
        f"{fleet.work}/backups",
        new.directory,
        "--replace",
        "--to",
        "snapshot:last",
        "--password-file",
        password,
    )
    equal(threads(start(new)), ["No", "No"])
    await_source(new, "failed")
    expect_ended(new, "kept", replicas)
    once(new, START)
    catch_up(new, "received")
    new.stop()


def regions(_: Place) -> None:
    """Both directions continue after a switchover to another Region, and neither does after a failover."""
    address = f"127.0.0.1:{free_port()}"
    first = create("eu", "--readers", "0", "--name", "orders", "--region", "eu", "--listen", address)
    serve(first, "spread")
    configure(first, "arriving")
    once(first, START)
    replicas = follow(first, "spread", "arriving")
    second = fleet.place("us").up(
        "--follow", address, "--listen", f"127.0.0.1:{free_port()}", "--replication", "single"
    )

    def move(target: Place) -> None:
        fleet.until(
            "it has a writer",
            lambda: any(one["role"] == "writer" for one in (target.status() or {}).get("instances", [])),
        )
        sql(target, "DO 0")
        host, port = login(target)["host"], login(target)["port"]
        for replica in replicas:
            change, prefix = (
                ("CHANGE REPLICATION SOURCE TO", "SOURCE")
                if fleet.engine == "mysql"
                else ("CHANGE MASTER TO", "MASTER")
            )
            replica.sql("STOP REPLICA")
            status = replica.status()
            options = [f"HOST = '{host}'", f"PORT = {port}"]
            if replica is replicas[1]:
                options += [
                    f"LOG_FILE = '{status['Relay_Source_Log_File']}'",
                    f"LOG_POS = {status['Exec_Source_Log_Pos']}",
                ]
            replica.sql(f"{change} {', '.join(f'{prefix}_{option}' for option in options)}")

    def follows() -> bool:
        return "following" in fleet.tool("global", "status", first.directory, fails=None)

    fleet.until("the second Region follows", follows)
    fleet.tool("global", "switchover", first.directory)
    move(second)
    for replica in replicas:
        replica.sql("START REPLICA")
    deliver(second, "spread", *replicas)
    catch_up(second, "arriving")
    fleet.until("the first Region follows", follows)
    first.kill()
    deliver(second, "spread", *replicas)
    second.kill()
    fleet.tool("global", "failover", first.up().directory, "--allow-data-loss")
    move(first)
    equal(threads(first), ["No", "No"])
    expect_ended(first, "spread", replicas)
    once(first, START)
    catch_up(first, "arriving")
    first.stop()


@contextlib.contextmanager
def stored(state: str) -> Iterator[Place]:
    """Gives a cluster of release 0.5.0 that has not started yet, and replaces the outside servers with its own."""
    folder, former = unpack("d8bf3f08", fleet.engine, state, into=Path(fleet.work)), dict(servers)
    for name, port in {"source": 29950, "replica": 29951, "second": 29952}.items():
        if (folder / name).exists():
            # Both engines can be tested at the same time.
            port += 10 * (fleet.engine == "mariadb")
            servers[name] = OutsideMySQL(fleet.engine, str(folder / name), has_gtids=name != "source", port=port)
            fleet.endings.append(servers[name].kill)
    place = Place(fleet, state, str(folder / "moved"))
    yield place
    place.stop()
    for name in [name for name, server in servers.items() if server is not former.get(name)]:
        servers.pop(name).kill()
    servers.update(former)
    shutil.rmtree(folder)


def upgrade(_: Place) -> None:
    """Replication of release 0.5.0 continues unless it was evidently stopped."""
    with stored("running") as place:
        start(place)
        outside("source").sql("INSERT INTO mysql.rds_history VALUES (1)")
        catch_up(place, "moved")
        contains(place.said("up"), "did not record whether it was running")
        deliver(place, "main", outside("replica"), outside("second"))
        restart(place)
        equal(sql(place, "CALL mysql.rds_show_configuration")[0][1], "48")
        catch_up(place, "moved")
        deliver(place, "main", outside("replica"), outside("second"))
    for state, rows in (("cutover", "2"), ("unused", "0")):
        with stored(state) as place:
            outside("source").sql("DROP DATABASE moved")
            equal(threads(start(place)), ["No", "No"])
            await_source(place, "failed")
            equal(sql(place, "SELECT count(*) FROM moved.t"), [[rows]])


def master_user(place: Place) -> None:
    """The master user has the procedures and the role of RDS, and the limits and remedies that the manual states."""
    source = configure(place, "named")
    call = source.source_call().replace("rds_set_external_source", "rds_set_external_master")
    once(place, "CALL mysql.rds_reset_external_master", "SET autocommit = 0", "SELECT * FROM named.t", call, START)
    catch_up(place, "named")
    once(place, RESET)
    contains(refusal(place, "CREATE DEFINER = root@localhost PROCEDURE named.p() DO 0"), "1227")
    memory = "CREATE TEMPORARY TABLE named.m (n INT) ENGINE = MEMORY"
    refusal(place, memory)
    substitution = "SET sql_mode = REPLACE(@@sql_mode, 'NO_ENGINE_SUBSTITUTION', '')"
    contains(sql(place, substitution, memory, "SHOW CREATE TABLE named.m")[0][1], "InnoDB")
    if fleet.engine == "mariadb":
        contains(refusal(place, "CALL mysql.rds_set_external_master('h', 1, 'u', 'p', 'f', 4, 0)"), "BINLOG_GTID_POS")
        return
    contains(refusal(place, "SET sql_require_primary_key = 0"), "1227")
    once(place, "CREATE USER deputy IDENTIFIED BY 'secret' DEFAULT ROLE rds_superuser_role")
    with contextlib.closing(pymysql.connect(**{**login(place), "user": "deputy", "password": "secret"})) as line:
        line.cursor().execute("CREATE DATABASE deputized")
        statements = ["SET sql_log_bin = 0", "SET binlog_format = STATEMENT", "UPDATE mysql.user SET Super_priv = 'Y'"]
        statements += [
            "DROP VIEW mysql.rds_borealis_source",
            "ALTER USER borealisadmin IDENTIFIED BY 'x'",
            "STOP REPLICA",
        ]
        for statement in statements:
            with contextlib.suppress(pymysql.OperationalError):
                line.cursor().execute(statement)
                sys.exit(f"the role may run {statement}")


SCENARIOS = [stopped, running, errors, awake, own_statements, backtrack, backtrack_source, copies, replacement, regions]
SCENARIOS += [upgrade, master_user]
parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("borealis")
parser.add_argument("engine", choices=["mysql", "mariadb"])
parser.add_argument("scenarios", nargs="+", choices=[scenario.__name__ for scenario in SCENARIOS])
options = parser.parse_args()
signal.signal(signal.SIGTERM, lambda *_: sys.exit("The test was stopped."))
with Fleet(os.path.abspath(options.borealis), options.engine) as fleet:
    main = None
    for name in options.scenarios:
        began = time.monotonic()
        if name not in ("awake", "replacement", "regions", "upgrade"):
            main = main or create("main")
        globals()[name](main)
        print(f"{options.engine}, {name}: {time.monotonic() - began:.0f} s", flush=True)
    if main:
        main.stop()
