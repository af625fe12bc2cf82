#!/usr/bin/env python3
"""Exports clusters of every engine, starts the exports with plain servers, and compares every row."""

import fcntl
import os
import shutil
import signal
import subprocess
from dataclasses import replace
from pathlib import Path

from support.checks import contains, equal, expect
from support.directory import Workspace
from support.exported import Exported
from support.login import MYSQL, POSTGRESQL, Login
from support.scenarios import run_scenarios
from support.system import family, free_port, send
from support.waiting import TIMEOUT, wait_until

SMALL = ("--replication", "single", "--readers", "0")
ROWS = "SELECT id, item FROM orders ORDER BY id"
DIGITS = "WITH RECURSIVE d(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM d WHERE i < 99)"


def fill(login: Login) -> list[list[str]]:
    login.sql("CREATE TABLE orders (id INT PRIMARY KEY, item TEXT)")
    login.sql(f"INSERT INTO orders {DIGITS} SELECT 100 * a.i + b.i, md5(concat(a.i, '-', b.i)) FROM d a, d b")
    return rows_of(login)


def rows_of(login: Login) -> list[list[str]]:
    return [line.replace("|", "\t").split("\t") for line in login.sql(ROWS).splitlines()]


def start(w: Workspace, engine: str, *parameters: str) -> Login:
    """Starts the cluster `shop`, and returns the login of its superuser."""
    port = free_port()
    w.up("shop", "--engine", engine, "--port", str(port), "--backup-to", str(w.path / "backups"), *SMALL)
    if parameters:
        w.tool("parameters", "shop", "set", *parameters)
        w.stop("shop")
        w.up("shop")
    password = w.tool("secrets", "password", "shop").strip()
    account = (POSTGRESQL, "postgres", "postgres") if engine == "postgresql" else (MYSQL, "admin", "main")
    return Login(account[0], "127.0.0.1", port, account[1], password, account[2])


def export(w: Workspace, login: Login, source: str, name: str, *options: str) -> tuple[str, Login]:
    """Returns the command's output, and the same login at the plain server."""
    port = free_port()
    said = w.tool("export", source, name, "--parameter", f"port={port}", *options)
    files = [Path(name), *Path(name).rglob("*")]
    equal({one.stat().st_uid for one in files}, {Path(name).stat().st_uid})
    equal(Path(name).stat().st_mode & 0o777, 0o700)
    expect_no_remains(w, name)
    return said, replace(login, port=port)


def expect_no_remains(w: Workspace, name: str) -> None:
    expect(not Path(f"{name}.incomplete").exists(), "the work directory remains")
    equal(w.objects("backups", "shop")[0]["holds"], [])


def sqlite(w: Workspace) -> None:
    """Also covers the sources and the target directories, which are the same for all engines."""
    w.tool("key", "create", f"file:{w.path}/key")
    w.up("shop", "--backup-to", str(w.path / "backups"), "--key", f"file:{w.path}/key", *SMALL)
    w.sql("shop", "CREATE TABLE orders (id INTEGER PRIMARY KEY, item TEXT)")
    w.sql("shop", f"INSERT INTO orders {DIGITS} SELECT 100 * a.i + b.i, hex(randomblob(200)) FROM d a, d b")

    def rows(cluster: str) -> list[list[str]]:
        output = w.run(w.binary, "sql", "--cluster", cluster, "--mode", "csv", ROWS).stdout
        return [line.split(",") for line in output.splitlines() if line[0].isdigit()]

    def check(expected: list[list[str]], sentence: str, *arguments: str) -> None:
        said = w.tool("export", arguments[0], "plain", *arguments[1:])
        contains(said, sentence, "the export is not")
        equal(Exported(said).rows("PRAGMA integrity_check"), [["ok"]])
        expect(expected and Exported(said).rows(ROWS) == expected, f"the rows of {arguments} differ")
        shutil.rmtree("plain")

    first = rows("shop")
    w.tool("snapshot", "shop", "first")
    w.sql("shop", "DELETE FROM orders WHERE id % 3 = 0")
    second = rows("shop")
    Path("plain").mkdir()
    check(second, "still running", "shop")
    check(first, "main.db", "shop", "--to", "snapshot:first")
    expect_no_remains(w, "plain")

    for taken, refusal in (("plain", "overwrites nothing"), ("plain.incomplete", "in use for something else")):
        Path(taken).mkdir()
        Path(taken, "mine").write_text("kept")
        contains(w.tool("export", "shop", "plain", code=1), refusal)
        equal([one.name for one in Path(taken).iterdir()], ["mine"])
        shutil.rmtree(taken)
    Path("plain.incomplete").mkdir()
    lock = os.open("plain.incomplete", os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)
    contains(w.tool("export", "shop", "plain", code=1), "another command")
    os.close(lock)
    contains(w.tool("at", "shop", "latest", "--exec", "true", code=1), "borealis export")

    w.tool("clone", "shop", "branch", "--at", "snapshot:first", *SMALL)
    w.up("branch")
    w.sql("branch", "UPDATE orders SET item = 'changed' WHERE id = 5")
    check(rows("branch"), "still running", "branch")
    w.stop("branch", signal.SIGKILL)
    contains(w.tool("export", "branch", "plain", code=1), "did not stop gracefully")

    w.tool("backtrack", "shop", "--to", "snapshot:first", "--yes")
    w.sql("shop", "INSERT INTO orders VALUES (20000, 'last')")
    w.stop("shop")
    check([*first, ["20000", "last"]], "last commit before the cluster was stopped", "shop")
    shutil.rmtree("shop")
    check([*first, ["20000", "last"]], "last commit in the backup", "backups", "--source-key", f"file:{w.path}/key")


def interrupt(w: Workspace, number: signal.Signals) -> None:
    """Sends a signal to an export whose server is recovering, and which cannot finish before that."""
    process = subprocess.Popen([w.binary, "export", "shop", "plain"], env=w.environment, stderr=subprocess.DEVNULL)
    lock = Path("plain.incomplete/data/postmaster.pid")
    server = int(wait_until("the server starts", lambda: lock.exists() and lock.read_text(), 0.001).split()[0])
    send([server], signal.SIGSTOP)
    servers = family(server)
    process.send_signal(number)
    send([server], signal.SIGCONT)
    equal(process.wait(TIMEOUT), -number if number == signal.SIGKILL else 128 + number)
    wait_until("the server has ended", lambda: not any(Path(f"/proc/{one}/cwd").exists() for one in servers))
    expect(not Path("plain").exists(), "an interrupted export has created its directory")


def postgresql(w: Workspace) -> None:
    parameters = ["wal_level=logical", "max_prepared_transactions=5", "work_mem=7MB", "full_page_writes=off"]
    parameters += ["shared_preload_libraries=auto_explain", "archive_mode=on", "archive_command=true"]
    login = start(w, "postgresql", *parameters)
    first = fill(login)
    w.tool("snapshot", "shop", "first")
    nowhere = "CONNECTION 'host=/dev/null' PUBLICATION p WITH (connect = false)"
    for statement in (
        "SELECT pg_create_logical_replication_slot('consumer', 'pgoutput')",
        f"CREATE SUBSCRIPTION feed {nowhere}",
        "ALTER SUBSCRIPTION feed ENABLE",
        "ALTER SYSTEM SET fsync = off",
        "ALTER SYSTEM SET ssl = on",
        "ALTER SYSTEM SET shared_preload_libraries = pg_stat_statements, pg_cron",
        "ALTER SYSTEM SET random_page_cost = 1.5",
        "UPDATE orders SET item = 'changed' WHERE id % 7 = 0",
        "BEGIN; INSERT INTO orders VALUES (30000, 'prepared'); PREPARE TRANSACTION 'open'",
    ):
        login.sql(statement)
    login.sql("CREATE TABLESPACE inner_space LOCATION ''", "options=-callow_in_place_tablespaces=on")
    login.sql("CREATE TABLE placed TABLESPACE inner_space AS SELECT 42 AS n")

    interrupt(w, signal.SIGINT)
    expect_no_remains(w, "plain")
    interrupt(w, signal.SIGKILL)
    login.sql("INSERT INTO orders VALUES (20000, 'last')")
    said, plain = export(w, login, "shop", "plain")
    contains(said, "feed (slot feed)", "left out: consumer", "'open'")
    contains(said, "archive_mode, fsync, full_page_writes, shared_preload_libraries, ssl")
    with Exported(said) as server:
        contains(server.log(), "database system was shut down at")
        equal(rows_of(plain), rows_of(login))
        equal(plain.sql("SELECT n FROM placed"), "42")
        settings = {"fsync": "on", "full_page_writes": "on", "archive_mode": "off", "work_mem": "7MB"}
        settings |= {"random_page_cost": "1.5", "shared_preload_libraries": "pg_stat_statements"}
        equal({name: server.administer(f"SHOW {name}") for name in settings}, settings)
        equal(server.administer("SELECT rolname FROM pg_roles WHERE rolcanlogin"), "postgres")
        equal(server.administer("SELECT subenabled, subslotname FROM pg_subscription"), "f|")
        equal(server.administer("SELECT count(*) FROM pg_replication_slots"), "0")
        equal(server.administer("SELECT timeline_id > 1 FROM pg_control_checkpoint()"), "t")
        server.administer("COMMIT PREPARED 'open'")
        equal(plain.sql("SELECT item FROM orders WHERE id = 30000"), "prepared")
        server.administer("CREATE EXTENSION amcheck; SELECT bt_index_check('orders_pkey', true)")

    failure = w.tool("export", "shop", "past", "--parameter", "shared_preload_libraries=missing", code=1)
    contains(failure, '"missing"', "--parameter")
    expect_no_remains(w, "past")
    said, plain = export(w, login, "backups", "past", "--to", "snapshot:first")
    contains(said, "left out: archive_command")
    with Exported(said):
        equal(rows_of(plain), first)


def follow(server: Exported, login: Login, engine: str, position: str) -> None:
    """Makes an export a replica of its cluster."""
    options = [f"HOST = '{login.host}'", f"PORT = {login.port}", f"USER = '{login.user}'", "SSL = 1"]
    options += [f"PASSWORD = '{login.password}'", "AUTO_POSITION = 1" if engine == "mysql" else "USE_GTID = slave_pos"]
    if engine == "mariadb":
        server.administer(f"SET GLOBAL gtid_slave_pos = '{position}'")
    change, prefix = ("REPLICATION SOURCE", "SOURCE") if engine == "mysql" else ("MASTER", "MASTER")
    server.administer(f"CHANGE {change} TO {', '.join(f'{prefix}_{one}' for one in options)}; START REPLICA")


def mysql_family(w: Workspace, engine: str) -> None:
    login = start(w, engine, "time_zone=Europe/Berlin", "event_scheduler=ON")
    fill(login)
    w.sql("shop", "CREATE VIEW totals AS SELECT count(*) AS n FROM orders")
    login.sql("CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM orders")
    login.sql("CREATE USER reports IDENTIFIED WITH AWSAuthenticationPlugin AS 'RDS'")
    previous = login.password
    w.tool("secrets", "rotate", "shop", "--overlap", "1h")
    login = replace(login, password=w.tool("secrets", "password", "shop").strip())
    replace(login, password=previous).sql("UPDATE orders SET item = 'changed' WHERE id % 7 = 0")
    login.sql("XA START 'open'; INSERT INTO orders VALUES (30000, 'prepared'); XA END 'open'; XA PREPARE 'open'")
    identity = "SELECT @@server_uuid" if engine == "mysql" else "SELECT @@gtid_domain_id"
    position = login.sql("SELECT @@gtid_executed" if engine == "mysql" else "SELECT @@gtid_binlog_pos")

    said, plain = export(w, login, "shop", "plain")
    contains(said, "'reports'@'%'", "XA RECOVER", "event_scheduler", f"'{position}'")
    with Exported(said) as server:
        expect("crash recovery" not in server.log().replace("XA crash", "").lower(), server.log())
        expect("[ERROR]" not in server.log(), server.log())
        equal(rows_of(plain), rows_of(login))
        equal(plain.sql("SELECT n FROM totals"), "10000")
        replace(plain, password=previous).denied("SELECT 1", "Access denied")
        equal(server.administer("SELECT @@time_zone, @@event_scheduler"), "Europe/Berlin\tOFF")
        expect(server.administer("SELECT @@innodb_doublewrite") in ("1", "ON"), "pages can be torn")
        expect(server.administer(identity) != login.sql(identity), "the export has the identity of the cluster")
        equal(server.administer("SELECT user FROM mysql.user WHERE user LIKE 'borealis%' OR plugin LIKE 'AWS%'"), "")
        equal(server.administer("SHOW PROCEDURE STATUS LIKE 'rds%'; SHOW TABLES FROM mysql LIKE 'rds%'"), "")
        equal(server.administer("SELECT name FROM mysql.func; SHOW DATABASES LIKE 'query_rewrite'"), "")
        follow(server, login, engine, position)
        login.sql("INSERT INTO orders VALUES (20000, 'later')")
        plain.sees("SELECT item FROM orders WHERE id = 20000", "later")
        server.administer("STOP REPLICA; XA COMMIT 'open'; ALTER USER reports IDENTIFIED BY 'new-password'")
        equal(plain.sql("SELECT item FROM orders WHERE id = 30000"), "prepared")
    login.sql("XA ROLLBACK 'open'")


def mysql(w: Workspace) -> None:
    mysql_family(w, "mysql")


def mariadb(w: Workspace) -> None:
    mysql_family(w, "mariadb")


if __name__ == "__main__":
    run_scenarios(sqlite, postgresql, mysql, mariadb, setup=Workspace)
