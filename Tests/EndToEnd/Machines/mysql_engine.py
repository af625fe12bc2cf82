#!/usr/bin/python3
"""Uses a MySQL or MariaDB cluster as its users do. The scenarios run in the given order on one cluster."""

import argparse
import concurrent.futures
import contextlib
import glob
import itertools
import os
import random
import re
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

sys.dont_write_bytecode = True
import pymysql
import sqlalchemy
from support.checks import expect
from support.hosts import Fleet, Place
from support.ledger import HostLedger
from support.sessions import MySQLSession, Refusal, login, session, sql
from support.system import family, send

NUMBERS = "WITH RECURSIVE s(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM s WHERE i < 999)"
JAVA = """
public class Client {
  public static void main(String[] arguments) throws Exception {
    try (var connection = java.sql.DriverManager.getConnection(arguments[0], "admin", System.getenv("MYSQL_PWD"));
         var insert = connection.prepareStatement("INSERT INTO orders (what) VALUES (?)")) {
      connection.setAutoCommit(false);
      for (int i = 0; i < 100; i++) { insert.setString(1, "java"); insert.addBatch(); }
      insert.executeBatch();
      connection.commit();
    }
  }
}
"""


def value(place: Place, statement: str, endpoint: str = "cluster") -> str:
    return sql(place, statement, endpoint=endpoint)[0][0]


def refusal(place: Place, statement: str, endpoint: str = "cluster") -> str:
    line = session(place, endpoint)
    try:
        line.run(statement)
    except Refusal as error:
        return str(error)
    finally:
        line.close()
    sys.exit(f"this was not refused on {endpoint}: {statement}")


def settle(place: Place) -> None:
    """Waits until all instances are available, and the reader endpoint leads to a reader."""

    def is_settled() -> bool:
        status = place.status()
        return status and all(one["state"] == "available" for one in status["instances"])

    fleet.until("all instances are available", is_settled)
    fleet.until("a reader answers", lambda: value(place, "SELECT @@read_only", "reader") == "1")


def agree(place: Place, table: str) -> None:
    statement = f"CHECKSUM TABLE {table}"
    wanted = sql(place, statement)
    fleet.until(f"the reader has {table}", lambda: sql(place, statement, endpoint="reader") == wanted)


def load(place: Place, table: str, mebibytes: int) -> None:
    line = session(place)
    line.run(f"CREATE TABLE IF NOT EXISTS {table} (n BIGINT AUTO_INCREMENT PRIMARY KEY, k INT, filling BLOB)")
    for _ in range(0, mebibytes, 4):
        rows = "SELECT b.i, RANDOM_BYTES(1000) FROM s a, s b WHERE a.i < 4"
        line.run(f"INSERT INTO {table} (k, filling) {NUMBERS} {rows}")
    line.close()


def dump_of(place: Place, arguments: str) -> bytes:
    printed = re.search(r"endpoint cluster:\n  (.*) main", place.said("up"))[1]
    program = printed.replace("mysql -h", "mysqldump -h").replace("mariadb -h", "mariadb-dump -h")
    return subprocess.check_output(f"{program} --single-transaction {arguments}", shell=True)


def clients(place: Place) -> None:
    """Drivers, the shell and TLS work as on a plain server."""
    sql(place, "CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY, what VARCHAR(50), data LONGBLOB)")
    arguments = login(place)
    url = sqlalchemy.engine.URL.create("mysql+pymysql", database="main")
    with sqlalchemy.create_engine(url, connect_args=arguments).begin() as connection:
        orders = sqlalchemy.Table("orders", sqlalchemy.MetaData(), autoload_with=connection)
        connection.execute(orders.insert(), [{"what": "Grüße 🌌 '\\", "data": bytes(range(256)) * 4096}])
    with open(f"{fleet.work}/Client.java", "w") as file:
        file.write(JAVA)
    address = f"jdbc:mariadb://{arguments['host']}:{arguments['port']}/main"
    command = ["java", "-cp", "/usr/share/java/mariadb-java-client.jar", file.name]
    command += [f"{address}?useSsl=true&serverSslCert={arguments['ssl_ca']}"]
    subprocess.run(command, env={**os.environ, "MYSQL_PWD": arguments["password"]}, check=True)
    agree(place, "orders")
    printed = re.search(r"endpoint reader:\n  (.*)", place.said("up"))[1]
    shown = subprocess.check_output(
        printed + " -Ne 'SELECT (SELECT count(*) FROM orders), @@read_only'", shell=True, text=True
    )
    expect(shown.split() == ["101", "1"], f"the printed command shows {shown}")
    shown = fleet.tool("sql", "--cluster", place.directory, 'SELECT `what` FROM orders WHERE what <> "java" # ;')
    expect("Grüße 🌌 '\\" in shown, f"borealis sql shows {shown}")
    expect("1290" in refusal(place, "INSERT INTO orders () VALUES ()", "reader"), "a reader's error is not 1290")
    if fleet.engine == "mysql":
        found = [value(place, "SELECT @@innodb_read_only", endpoint) for endpoint in ("cluster", "reader")]
        expect(found == ["0", "1"], f"innodb_read_only is {found}")


def privileges(place: Place) -> None:
    """The master user manages accounts and sessions, and cannot weaken durability."""
    statements = ["SET GLOBAL sync_binlog = 0", "SET sql_log_bin = 0", "GRANT SUPER ON *.* TO admin", "SHUTDOWN"]
    statements += ["CREATE TABLE unsafe (a INT) ENGINE = MyISAM", "SELECT 1 INTO OUTFILE 'out'", "STOP REPLICA"]
    if fleet.engine == "mysql":
        statements += ["UPDATE mysql.user SET Super_priv = 'Y'", "ALTER USER borealisadmin IDENTIFIED BY 'x'"]
        statements += ["GRANT borealisadmin TO admin", "ALTER INSTANCE DISABLE INNODB REDO_LOG"]
    for statement in statements:
        refusal(place, statement)
    sql(place, "CREATE USER IF NOT EXISTS clerk IDENTIFIED BY 'secret'", "GRANT SELECT ON main.* TO clerk")
    clerk = pymysql.connect(**{**login(place), "user": "clerk", "password": "secret"})
    sql(place, f"CALL mysql.rds_kill({clerk.thread_id()})")
    count = "SELECT count(*) FROM information_schema.processlist WHERE user = 'clerk'"
    fleet.until("the session has ended", lambda: value(place, count) == "0")
    own = value(place, "SELECT id FROM information_schema.processlist WHERE user = 'borealisadmin'")
    expect("cannot be killed" in refusal(place, f"CALL mysql.rds_kill({own})"), "the cluster's session was killed")
    sql(place, "CALL mysql.rds_set_configuration('binlog retention hours', 24)")
    expect(sql(place, "CALL mysql.rds_show_configuration")[0][1] == "24", "the retention is not shown")
    sql(place, "CALL mysql.rds_set_configuration('binlog retention hours', NULL)")
    refusal(place, "CALL mysql.rds_stop_replication", "reader")
    place.ask("secrets rotate-password")
    sql(place, "DROP USER IF EXISTS admin@localhost")
    question = ("sql", "--cluster", place.directory, "SELECT 6 * 7")
    fleet.until("the cluster has its account again", lambda: "42" in fleet.tool(*question, fails=None))


def parameters(place: Place) -> None:
    """Parameters apply at once or after a restart, and unsafe or invalid ones are refused."""
    for text in ("sync_binlog=0", "skip_log_bin=1", "max_conn=5", "sql_mode=NONSENSE", "max_connections=-7"):
        place.ask("parameters", "set", text, fails=True)
    said = place.ask("parameters", "set", "long_query_time=0.2", "sort_buffer_size=1M", "ft_min_word_len=2")
    expect("restart" in said, f"no restart is announced: {said}")
    for endpoint in ("cluster", "reader"):
        fleet.until("it applies", lambda name=endpoint: value(place, "SELECT @@sort_buffer_size", name) == "1048576")
    sql(place, "SELECT SLEEP(0.3), 'slow one'")
    logs = glob.glob(f"{place.directory}/{fleet.engine}/*/*/slow-log/slow.log")
    # The server writes the entry after it has sent the result.
    fleet.until("the slow query log has the query", lambda: any("slow one" in open(path).read() for path in logs))
    place.ask("failover")
    settle(place)
    expect(value(place, "SELECT @@ft_min_word_len") == "2", "the restart has not applied the parameter")


def dump(place: Place) -> None:
    """A dump with default options loads through `borealis sql`."""
    statements = ["CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY, data BLOB)"]
    statements += ["CREATE TRIGGER shop.up BEFORE INSERT ON shop.t FOR EACH ROW BEGIN SET NEW.id = NEW.id + 1; END"]
    statements += [f"INSERT INTO shop.t {NUMBERS} SELECT i, RANDOM_BYTES(999) FROM s"]
    statements += ["CREATE VIEW shop.v AS SELECT id FROM shop.t", "CREATE FUNCTION shop.f() RETURNS INT RETURN 7"]
    sql(place, *statements)
    before = sql(place, "CHECKSUM TABLE shop.t")
    text = dump_of(place, "--routines --databases shop")
    expect(b"DEFINER=`admin`" in text and (b"GTID_PURGED" in text or fleet.engine != "mysql"), "the dump is unusual")
    sql(place, "DROP DATABASE shop")
    text = text.replace(b"DEFINER=`admin`@`%`", b"DEFINER=`root`@`localhost`")
    subprocess.run([fleet.binary, "sql", "--cluster", place.directory], input=text, check=True)
    expect(sql(place, "CHECKSUM TABLE shop.t") == before, "the loaded table differs")
    expect(value(place, "SELECT count(*) * shop.f() FROM shop.v") == "7000", "the view or the function fails")
    agree(place, "shop.t")


def migration(place: Place) -> None:
    """The cluster replicates from a source that is in use, through crashes, and applies each change exactly once."""
    source = fleet.place("source").up("--engine", fleet.engine, "--readers", "0", "--replication", "single")
    sql(source, "CREATE DATABASE old", "CREATE TABLE old.t (id INT AUTO_INCREMENT PRIMARY KEY, n INT)")
    is_over = threading.Event()

    def write() -> None:
        line = session(source)
        while not is_over.wait(0.005):
            line.run("INSERT INTO old.t (n) VALUES (1)")

    (writer := threading.Thread(target=write, daemon=True)).start()
    is_mysql = fleet.engine == "mysql"
    text = dump_of(source, f"{'--source-data=2' if is_mysql else '--master-data=2 --gtid'} --databases old")
    subprocess.run([fleet.binary, "sql", "--cluster", place.directory], input=text, check=True)
    pattern = rb"_LOG_FILE=('.*?'), \w+=(\d+)" if is_mysql else rb"gtid_slave_pos=('.*?')"
    position = b", ".join(re.search(pattern, text).groups()).decode()
    account = "'{host}', {port}, 'admin', '{password}'".format(**login(source))
    name = "rds_set_external_source" if is_mysql else "rds_set_external_master_gtid"
    sql(place, f"CALL mysql.{name}({account}, {position}, 1)", "CALL mysql.rds_start_replication")
    for fault in (["chaos", "kill-writer"], ["failover"]):
        count = int(value(source, "SELECT count(*) FROM old.t"))
        fleet.until("it replicates", lambda least=count: int(value(place, "SELECT count(*) FROM old.t")) > least)
        epoch = place.status()["epoch"]
        place.ask(*fault)
        fleet.until("there is a new writer", lambda old=epoch: place.status()["epoch"] > old)
        settle(place)
    is_over.set()
    writer.join()
    fleet.until("it has caught up", lambda: sql(place, "CHECKSUM TABLE old.t") == sql(source, "CHECKSUM TABLE old.t"))
    sql(place, "CALL mysql.rds_reset_external_source", "INSERT INTO old.t (n) VALUES (2)")
    agree(place, "old.t")
    source.stop()


def readers(place: Place) -> None:
    """A reader keeps up despite a transaction that blocks DDL, and despite a reset of the writer's binary log."""
    load(place, "items", 4)
    agree(place, "items")
    line = session(place, "reader")
    line.run("BEGIN")
    line.run("SELECT count(*) FROM items")
    sql(place, "ALTER TABLE items ADD INDEX (k)", "UPDATE items SET k = k + 1")
    agree(place, "items")
    expect("blocked replication" in place.said("up"), "no event tells why the session was ended")
    before = login(place, next(one["identifier"] for one in place.status()["instances"] if one["role"] == "reader"))
    is_old = fleet.engine == "mariadb" or value(place, "SELECT @@version").startswith("8.0")
    sql(place, "RESET MASTER" if is_old else "RESET BINARY LOGS AND GTIDS", "UPDATE items SET k = k + 1")
    agree(place, "items")
    expect("has a new server" in place.said("up"), f"the server on {before['host']} was not replaced")


def repeated_ddl(place: Place) -> None:
    """A reader never shows values of its own after DDL, and keeps its server for DDL that computes none."""
    count = "SELECT count(*) FROM drawn"
    sql(place, "CREATE TABLE drawn (n INT)")
    # The reader stores these rows in the order of their commits, which is not the writer's order.
    first, second = session(place), session(place)
    first.run("BEGIN")
    first.run("INSERT INTO drawn VALUES (1)")
    second.run("INSERT INTO drawn VALUES (2)")
    first.run("COMMIT")
    fleet.until("the reader has the rows", lambda: value(place, count, "reader") == "2")
    server = value(place, "SELECT @@server_id", "reader")
    sql(place, "ALTER TABLE drawn ADD c INT DEFAULT 7 COMMENT 'the default (ignore)', ADD INDEX (c), FORCE")
    fleet.until("the reader has the column", lambda: value(place, "SELECT sum(c) FROM drawn", "reader") == "14")
    expect(value(place, "SELECT @@server_id", "reader") == server, "harmless DDL has replaced the reader")
    # The reader must also find a keyword at the end of a long statement.
    changes = [f"ADD note INT COMMENT '{'x' * 1000}', ADD id INT AUTO_INCREMENT PRIMARY KEY"]
    if fleet.engine == "mariadb":
        changes += ["ADD u CHAR(36) DEFAULT (UUID())"]
    else:
        expect("1674" in refusal(place, "ALTER TABLE drawn ADD u CHAR(36) DEFAULT (UUID())"), "UUID() was accepted")
    for change in changes:
        query = "SELECT * FROM drawn ORDER BY n"
        before = sql(place, query)
        sql(place, f"ALTER TABLE drawn {change}")
        after = sql(place, query)

        def has_changed(query: str = query, before: list = before, after: list = after) -> bool:
            shown = sql(place, query, endpoint="reader")
            expect(shown in (before, after), f"the reader shows {shown}, and the writer {after}")
            return shown == after

        fleet.until(f"the reader shows {change}", has_changed)
    expect("could give other rows" in place.said("up"), "no event tells why the reader was replaced")
    for statement in ("SET binlog_format = STATEMENT", "SET sql_log_bin = 0"):
        expect("1227" in refusal(place, statement), f"{statement} has another error")


def hidden_ddl(place: Place) -> None:
    """A reader also checks DDL whose text the process list could omit or cut, and DDL that creates no file."""
    numbering = f"ADD note INT COMMENT '{'x' * 1000}', ADD id INT AUTO_INCREMENT PRIMARY KEY"
    # Each case has a table, an algorithm, parameters, and whether the ALTER TABLE is the reader's first change.
    cases = [("first_in_place", "DEFAULT", {}, True), ("first_copy", "COPY", {}, True)]
    cases += [("shared_file", "DEFAULT", {"innodb_file_per_table": "OFF"}, False)]
    if fleet.engine == "mysql":
        cases += [("cut", "DEFAULT", {"performance_schema": "ON", "performance_schema_show_processlist": "ON"}, False)]
    for table, algorithm, changes, is_first in cases:
        for name, setting in changes.items():
            fleet.tool("parameters", place.directory, "set", f"{name}={setting}")
            if name == "innodb_file_per_table":
                fleet.until("the parameter applies", lambda: value(place, "SELECT @@innodb_file_per_table") == "0")
        sql(place, f"CREATE TABLE {table} (n INT)")
        sql(place, f"INSERT INTO {table} VALUES (1), (2)")
        place.stop()
        settle(place.up())
        server = value(place, "SELECT @@server_id", "reader")
        if not is_first:
            sql(place, f"CREATE TABLE beside_{table} (n INT)")
            agree(place, f"beside_{table}")
            sql(place, f"ALTER TABLE beside_{table} ADD m INT, FORCE")
            sql(place, f"INSERT INTO beside_{table} VALUES (1, 2)")
            agree(place, f"beside_{table}")
            expect(value(place, "SELECT @@server_id", "reader") == server, "harmless DDL has replaced the reader")
        sql(place, f"ALTER TABLE {table} {numbering}, ALGORITHM = {algorithm}")
        agree(place, table)
        settle(place)
        expect(value(place, "SELECT @@server_id", "reader") != server, f"the reader has numbered the rows of {table}")
        for name, setting in changes.items():
            fleet.tool("parameters", place.directory, "set", f"{name}={'ON' if setting == 'OFF' else 'OFF'}")


def parallel_ddl(place: Place) -> None:
    """A new MySQL reader keeps its server when it applies DDL in parallel with account statements."""
    sql(place, "CREATE TABLE rebuilt (n INT)")
    # Statements that wait for their commit together on the writer run in parallel on the reader.
    fleet.tool("parameters", place.directory, "set", "binlog_group_commit_sync_delay=900000")
    place.stop()
    settle(place.up())
    # A worker does not show the statement of its first change.
    sql(place, "INSERT INTO rebuilt VALUES (0)")
    agree(place, "rebuilt")
    server = value(place, "SELECT @@server_id", "reader")
    with contextlib.closing(session(place)) as line, concurrent.futures.ThreadPoolExecutor(1) as pool:
        for statement in ("CREATE USER clerk", "GRANT SELECT ON *.* TO clerk", "DROP USER clerk"):
            # This transaction delays the reader's DDL until the account statement waits for it.
            with contextlib.closing(session(place, "reader")) as reader:
                reader.run("BEGIN")
                reader.run("SELECT * FROM rebuilt")
                altered = pool.submit(line.run, "ALTER TABLE rebuilt FORCE")
                time.sleep(0.5)
                sql(place, statement)
                altered.result()
                time.sleep(0.1)
            line.run("INSERT INTO rebuilt VALUES (1)")
            agree(place, "rebuilt")
            settle(place)
            expect(value(place, "SELECT @@server_id", "reader") == server, f"{statement} has replaced the reader")
    fleet.tool("parameters", place.directory, "set", "binlog_group_commit_sync_delay=0")


def prepare(line: MySQLSession, name: str, number: int) -> None:
    for statement in (f"XA START {name}", f"INSERT INTO branches VALUES ({number})", f"XA END {name}"):
        line.run(statement)
    line.run(f"XA PREPARE {name}")


def xa(place: Place) -> None:
    """A reader cannot end the writer's XA transactions, and one that starts among them gets them all."""
    sql(place, "CREATE TABLE IF NOT EXISTS branches (n INT PRIMARY KEY)")
    sql(place, "CREATE PROCEDURE finish() XA COMMIT 'held'")
    line = session(place)
    prepare(line, "'held'", 0)
    # The transaction outlives its session.
    line.close()
    fleet.until("the reader has prepared it", lambda: sql(place, "XA RECOVER", endpoint="reader"))
    for statement in ("XA COMMIT 'held'", "XA ROLLBACK 'held'", "CALL finish()"):
        expect("1290" in refusal(place, statement, "reader"), f"{statement} has another error on a reader")
    sql(place, "XA ROLLBACK 'held'")
    is_over = threading.Event()

    def write(first: int) -> None:
        own = session(place)
        for number in itertools.takewhile(lambda _: not is_over.is_set(), itertools.count(first, 3)):
            prepare(own, f"'x{number}'", number)
            own.run(f"XA COMMIT 'x{number}'")
            if first == 1:
                own.run(f"CREATE USER u{number}")

    replacements = place.said("up").count("has a new server")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, first) for first in (1, 2, 3)]
        try:
            place.ask("add-reader", "--name", "late")
        finally:
            is_over.set()
    for writer in writers:
        writer.result()
    settle(place)
    for query in ("SELECT n FROM branches ORDER BY n", "SELECT user FROM mysql.user ORDER BY 1"):
        fleet.until(query, lambda q=query: sql(place, q, endpoint="late") == sql(place, q))
    if "opened during commits" not in "".join(map(Path.read_text, Path(place.directory).glob("*/*/late/log"))):
        expect(place.said("up").count("has a new server") == replacements, "the new reader had to be replaced")
    place.ask("remove", "late")


def accounts(place: Place) -> None:
    """A reader that starts during an account statement gets its effect."""
    names, query = itertools.count(), "SELECT user FROM mysql.user ORDER BY 1"
    is_over = threading.Event()

    def create_users() -> None:
        with contextlib.closing(session(place)) as line:
            while not is_over.is_set():
                line.run(f"CREATE USER a{next(names)}")

    for turn in range(10):
        is_over.clear()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(create_users)
            try:
                place.ask("add-reader", "--name", f"new{turn}")
            finally:
                is_over.set()
        writer.result()
        settle(place)
        fleet.until("it has all users", lambda t=turn: sql(place, query, endpoint=f"new{t}") == sql(place, query))
        place.ask("remove", f"new{turn}")


def acknowledged(_: Place) -> None:
    """Each kind of statement survives a kill that follows its answer at once."""
    place = fleet.place("killed").up("--engine", fleet.engine, "--readers", "0", "--replication", "single")
    sql(place, "CREATE TABLE branches (n INT PRIMARY KEY)", "CREATE USER clerk")
    binary = "X'ff00c3', 'b', 7"
    state = "SELECT COALESCE(GROUP_CONCAT(n), '') FROM branches"
    # Each case has the last statement, the XA transaction to prepare before it, a query, and that query's first value.
    cases = [(None, "'a'", "XA RECOVER", "1"), ("XA COMMIT 'a'", None, state, "1")]
    cases += [(f"XA ROLLBACK {binary}", binary, "XA RECOVER", None)]
    if fleet.engine == "mariadb":
        sql(place, "CREATE SEQUENCE s NOCACHE")
        cases += [("SELECT NEXTVAL(s)", None, "SELECT NEXTVAL(s)", "2")]
        cases += [("ALTER SEQUENCE s RESTART WITH 100", None, "SELECT NEXTVAL(s)", "100")]
    if options.all_statements:
        cases += [("GRANT SELECT ON main.* TO clerk", None, "SELECT count(*) FROM mysql.db WHERE user = 'clerk'", "1")]
        cases += [("DROP USER clerk", None, "SELECT count(*) FROM mysql.user WHERE user = 'clerk'", "0")]
        cases += [("CREATE FUNCTION f() RETURNS INT RETURN 7", None, "SELECT f()", "7")]
        cases += [("ALTER TABLE branches ADD c INT DEFAULT 5", None, "SELECT c FROM branches", "5")]
        cases += [("TRUNCATE branches", None, state, "")]
    for number, (statement, branch, query, wanted) in enumerate(cases, 1):
        line, processes = session(place), family(place.running["up"].pid)
        if branch:
            prepare(line, branch, number)
        if statement:
            line.run(statement)
        send(processes, signal.SIGKILL)
        place.kill()
        rows = sql(place.up(), query)
        expect((rows[0][0] if rows else None) == wanted, f"after {statement or 'XA PREPARE'}, {query} gives {rows}")
    place.stop()


def writer_process(place: Place) -> int | None:
    for pid in family(place.running["up"].pid):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/cmdline") as arguments:
            if "--read_only=OFF" in arguments.read():
                return pid
    return None


def kills(place: Place) -> None:
    """No acknowledged commit is lost, and no reader has shown a commit that the next writer lacks."""
    ledger, seen, is_over = HostLedger(fleet, [place] * 4), set(), threading.Event()

    def watch() -> None:
        while not is_over.wait(0.01):
            try:
                line = session(place, "reader")
                while not is_over.wait(0.01):
                    seen.update(int(row[0]) for row in line.run("SELECT n FROM ledger ORDER BY n DESC LIMIT 20"))
            except Refusal:
                time.sleep(0.1)

    threading.Thread(target=watch, daemon=True).start()
    waits = {"server": [], "process": [], "planned": []}
    for kind in ["planned", *(["server", "process"] * options.kills)[: options.kills]]:
        ledger.goes_on([place])
        time.sleep(random.random() / 2)
        begin = time.monotonic()
        if kind == "planned":
            place.ask("failover")
        elif kind == "server":
            os.kill(fleet.until("the writer's server is found", lambda: writer_process(place)), signal.SIGKILL)
        else:
            place.kill()
            place.up()
        ledger.goes_on([place])
        waits[kind].append(round(ledger.longest_wait(begin), 1))
        settle(place)
        shown = set(seen)
        ledger.check([place])
        expect(shown and shown <= ledger.numbers_on(place), "a reader has shown a commit that the writer lacks")
    is_over.set()
    ledger.pause()
    agree(place, "ledger")
    print(f"  {len(ledger.acknowledged)} commits; seconds without one:")
    for kind, times in waits.items():
        times.sort()
        print(f"  {kind}: p50 {times[len(times) // 2]}, p95 {times[len(times) * 95 // 100]}, longest {times[-1]}")


def history(place: Place) -> None:
    """Clones, restores and backtracks show their point in time, and do not reuse the GTIDs of later commits."""
    identity = "SELECT @@server_uuid" if fleet.engine == "mysql" else "SELECT @@server_id"
    sql(place, "CREATE TABLE steps (n INT PRIMARY KEY)", "INSERT INTO steps VALUES (1)")
    time.sleep(0.1)
    point = f"lsn:{place.status()['vdl']}"
    sql(place, "INSERT INTO steps VALUES (2)")
    identities = [value(place, identity)]
    place.ask("failover")
    expect(value(place, identity) == identities[0], "a failover has changed the identity")
    for command, arguments, count in (("clone", [], "2"), ("restore", ["--to", point], "1")):
        copy = fleet.place(command)
        fleet.tool(command, place.directory, copy.directory, *arguments)
        settle(copy.up())
        expect(value(copy, "SELECT count(*) FROM steps", "reader") == count, f"the {command} has other rows")
        sql(copy, "INSERT INTO steps VALUES (3)")
        agree(copy, "steps")
        identities.append(value(copy, identity))
        copy.stop()
    place.ask("backtrack", "--to", point, "--yes")
    settle(place)
    expect(value(place, "SELECT count(*) FROM steps", "reader") == "1", "the backtrack has left other rows")
    identities.append(value(place, identity))
    expect(len(set(identities)) == 4, f"histories share an identity: {identities}")
    place.ask("backups verify", "--rehearse")


def serverless(_: Place) -> None:
    """The buffer pool follows the size, and a paused cluster resumes for a client."""
    place = fleet.place("serverless")
    place.up("--engine", fleet.engine, "--readers", "0", "--class", "serverless 0-2 pause 5s")
    sql(place, "CREATE TABLE t AS SELECT 1 AS n")
    fleet.until("it pauses", lambda: place.status()["instances"][0]["state"] == "paused")
    expect(len(family(place.running["up"].pid)) == 1, "a paused cluster has a server")
    line = session(place)
    before = int(line.run("SELECT n * @@innodb_buffer_pool_size FROM t")[0][0])
    place.ask("modify", "demo-1", "--class", "serverless 1-2")
    fleet.until("the pool grows", lambda: int(line.run("SELECT @@innodb_buffer_pool_size")[0][0]) > before)
    place.stop()


def full_disk(_: Place) -> None:
    """On a full disk, tables stop growing while the server goes on, and they grow again once there is space."""
    place = Place(fleet, "small", f"{fleet.work}/disk/small")
    os.mkdir(disk := os.path.dirname(place.directory))
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1100m,mode=755", "tmpfs", disk], check=True)
    fleet.endings.append(lambda: subprocess.run(["umount", "-l", disk]))
    place.up("--engine", fleet.engine, "--readers", "0", "--replication", "single", "--backup-to", "none")
    load(place, "kept", 4)
    processes = family(place.running["up"].pid)
    try:
        load(place, "large", 2000)
        sys.exit("the disk did not fill up")
    except Refusal as error:
        expect("1114" in str(error), f"the error on a full disk is {error}")
    sql(place, "UPDATE kept SET k = 7 WHERE n = 1", "DROP TABLE large")
    sql(place, f"CREATE TABLE again {NUMBERS} SELECT RANDOM_BYTES(999) AS r FROM s a, s b WHERE a.i < 20")
    expect(family(place.running["up"].pid) == processes, "the server has failed")
    place.stop()


def large(place: Place) -> None:
    """A reader follows a large load, updates and a restart, while a client reads through its endpoint."""
    failures, is_over = [], threading.Event()

    def read() -> None:
        while not is_over.wait(0.1):
            try:
                line = session(place, "reader")
                line.run("SELECT 1")
                line.close()
            except Refusal as error:
                failures.append(str(error))

    threading.Thread(target=read, daemon=True).start()
    begin = time.monotonic()
    load(place, "large", options.mebibytes)
    print(f"  loaded {options.mebibytes} MiB in {time.monotonic() - begin:.0f} s", flush=True)
    agree(place, "large")
    is_over.set()
    place.stop()
    settle(place.up())
    for first in range(0, options.mebibytes * 500, 8000):
        sql(place, f"UPDATE large SET k = k + 1 WHERE n BETWEEN {first} AND {first + 7999} AND n % 10 = 0")
    agree(place, "large")
    sql(place, "DROP TABLE large")
    print(f"  {place.said('up').count('has a new server')} replacements, failed reads: {failures[:3]}")


SCENARIOS = [clients, privileges, parameters, dump, migration, readers, kills, history, serverless, full_disk, large]
SCENARIOS += [repeated_ddl, hidden_ddl, parallel_ddl, xa, accounts, acknowledged]
parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("borealis")
parser.add_argument("engine", choices=["mysql", "mariadb"])
parser.add_argument("scenarios", nargs="+", choices=[scenario.__name__ for scenario in SCENARIOS])
parser.add_argument("--kills", type=int, default=2)
parser.add_argument("--all-statements", action="store_true", help="also kill after DDL and account statements")
parser.add_argument("--mebibytes", type=int, default=256)
parser.add_argument("--replication", default="full-and-tail")
options = parser.parse_args()
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it was told to end"))
with Fleet(os.path.abspath(options.borealis), options.engine) as fleet:
    main = fleet.place("main").up("--engine", options.engine, "--replication", options.replication)
    for name in options.scenarios:
        settle(main)
        began = time.monotonic()
        globals()[name](main)
        print(f"{options.engine}, {name}: {time.monotonic() - began:.0f} s", flush=True)
    main.stop()
