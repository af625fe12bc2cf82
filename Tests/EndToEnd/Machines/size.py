#!/usr/bin/python3
"""Maintenance of large databases under a ledger. Each section prints what it has measured.

Usage: size.py BOREALIS [--gibibytes N] [--replication POLICY] [SECTION]...

No section fails because of its speed, except that a pause may not last as long as a copy of the data.
"""

import argparse
import contextlib
import json
import os
import pwd
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

sys.dont_write_bytecode = True
from changes import certs, on, started
from support.checks import expect
from support.hosts import Fleet, Machine, Place
from support.ledger import HostLedger
from support.sessions import session, sql

PATIENCE = 3600
ROWS_PER_GIBIBYTE = 3_100_000
TABLE = "(id bigint, customer int, placed timestamptz, amount numeric(10, 2), status text, email text, note text)"
WORDS = "please leave the parcel at the back door and ring twice if nobody answers call before the delivery "
ROWS = f"""SELECT i, (hashint8(i) & 1048575), '2026-01-01'::timestamptz + i * interval '1 s', (i * 37 % 99991) / 100.0,
(ARRAY['new', 'paid', 'shipped'])[1 + i % 3], left(md5(i::text), 12) || '@example.com',
substr('{WORDS * 4}', 1 + (hashint8(i) & 63), 250) FROM generate_series({{first}}::bigint, {{last}}) i"""
TOTAL = "SELECT count(*), coalesce(sum(id), 0) FROM orders"


def run(place: Place, statement: str, endpoint: str = "cluster") -> list[list[str]]:
    """Runs a statement once, however long it takes."""
    with contextlib.closing(session(place, endpoint)) as line:
        line.patience = PATIENCE
        return line.run(statement)


@contextlib.contextmanager
def timed(what: str) -> Iterator[None]:
    began = time.monotonic()
    yield
    print(f"  {what}: {time.monotonic() - began:.2f} s", flush=True)


def load(place: Place, gibibytes: float, *, freeze: bool = False) -> list[list[str]]:
    """Loads the table with one COPY, and returns its totals. The rows repeat, except for their keys."""
    count, sample = int(gibibytes * ROWS_PER_GIBIBYTE), Path(place.fleet.work, "sample.tsv")
    with contextlib.closing(session(place)) as line:
        psql = [*place.prefix, "psql", "-XqAtw", line.target, "-c"]
        with sample.open("w") as file:
            query = f"COPY ({ROWS.format(first=1, last=100_000)}) TO STDOUT"
            subprocess.run([*psql, query], env=line.environment, stdout=file, check=True)
        create = f"CREATE TABLE orders {TABLE} WITH (autovacuum_enabled = off)"
        copy = ["BEGIN", "-c", create, "-c", f"COPY orders FROM STDIN (FREEZE {freeze})", "-c", "COMMIT"]
        program = '{ r[NR] = substr($0, index($0, "\\t")) } END { for (i = 1; i <= n; i++) print i r[i % NR + 1] }'
        with subprocess.Popen(["awk", "-v", f"n={count}", program, sample], stdout=subprocess.PIPE) as rows:
            subprocess.run([*psql, *copy], env=line.environment, stdin=rows.stdout, check=True)
    return [[str(count), str(count * (count + 1) // 2)]]


def on_nodes(fleet: Fleet, *options: str) -> Place:
    """Starts a cluster in one process, with its volume on three machines, or on one for a single copy."""
    fleet.join()
    machines = fleet.machines[:1] if "single" in options else fleet.machines
    for machine in machines:
        machine.start("node")
    nodes = ",".join(f"{machine.address}:7400" for machine in machines)
    access = ["--nodes", nodes, "--bundle", f"{fleet.work}/keys/shop.pem"]
    return fleet.place("orders").up("--name", "orders", "--engine", fleet.engine, *access, *options)


def findings(place: Place, *options: str) -> dict[str, str]:
    report = json.loads(place.ask("check", "--json", *options, fails=None))
    return {finding["reason"]: finding["message"] for finding in report["findings"]}


def has_all_copies(place: Place) -> bool:
    status = place.status() or {}
    copies = status.get("redundancy") or {"availableCopies": 0, "requiredCopies": 1}
    is_calm = all(node["isRunning"] and not node.get("trouble") for node in status.get("nodes", []))
    return is_calm and copies["availableCopies"] == copies["requiredCopies"]


@contextlib.contextmanager
def standby(place: Place) -> Iterator[list[str]]:
    """Runs a stock streaming standby of the writer on local files, and yields the command of its psql."""
    folder, as_user = Path(place.fleet.work, "standby"), ["runuser", "-u", "postgres", "--"] * (os.geteuid() == 0)
    folder.mkdir(0o700)
    if as_user:
        os.chown(folder, *pwd.getpwnam("postgres")[2:4])
    with contextlib.closing(session(place)) as line:
        programs = line.run("SELECT setting FROM pg_config WHERE name = 'BINDIR'")[0][0]
        names = "'max_connections', 'max_wal_senders', 'max_locks_per_transaction', 'max_worker_processes'"
        settings = line.run(f"SELECT name, setting FROM pg_settings WHERE name IN ({names})")
        source = " ".join(word for word in line.target.split() if not word.startswith("ssl"))
        copy = [f"{programs}/pg_basebackup", "-R", "-c", "fast", "-D", folder, "-d", source]
        subprocess.run([*as_user, *copy], env=line.environment, cwd="/", check=True)
    settings += [["listen_addresses", "''"], ["unix_socket_directories", f"'{folder}'"], ["hot_standby_feedback", "on"]]
    (folder / "postgresql.conf").write_text("".join(f"{name} = {value}\n" for name, value in settings))
    (folder / "pg_hba.conf").write_text("local all all trust\n")
    control = [*as_user, f"{programs}/pg_ctl", "-s", "-w", "-D", folder]
    subprocess.run([*control, "-l", folder / "log", "start"], cwd="/", check=True)
    try:
        yield ["psql", "-XqAt", "-h", str(folder), "-U", "postgres"]
    finally:
        subprocess.run([*control, "-m", "immediate", "stop"], cwd="/", check=False)


@contextlib.contextmanager
def lags(ledger: HostLedger, replicas: dict[str, Callable[[], int]]) -> Iterator[dict[str, float]]:
    """Samples the age of the oldest commit that each replica lacks, and yields the maxima."""
    worst, is_over = dict.fromkeys(replicas, 0.0), threading.Event()

    def sample(name: str) -> None:
        is_current = False
        while not (is_over.is_set() and is_current):
            now, shown = time.monotonic(), replicas[name]()
            lacking = ledger.acknowledged.get(shown + 1)
            lag = max(0, now - lacking[2]) if lacking else 0
            worst[name], is_current = max(worst[name], lag), lag < 0.5
            time.sleep(0.2)

    threads = [threading.Thread(target=sample, args=(name,), daemon=True) for name in replicas]
    for thread in threads:
        thread.start()
    yield worst
    is_over.set()
    for thread in threads:
        thread.join(PATIENCE)


def readers(fleet: Fleet, options: argparse.Namespace) -> None:
    """A reader and an open report on it survive COPY, VACUUM, VACUUM FULL and CREATE INDEX."""
    place = on_nodes(fleet, "--readers", "1", "--replication", options.replication, "--backup-to", "none")
    ledger, newest = HostLedger(fleet, [place]), "SELECT coalesce(max(n), 0) FROM ledger"
    sql(place, "CREATE TABLE report AS SELECT 1 AS n")
    ledger.check()
    report, probe = session(place, "reader"), session(place, "reader")
    # A snapshot would keep VACUUM from marking pages as all-visible, so the report holds only a lock and a session.
    expect(report.run("BEGIN; SELECT n, pg_is_in_recovery() FROM report") == [["1", "t"]], "no reader answers")
    with standby(place) as psql:
        peer = subprocess.Popen(psql, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
        fleet.endings.append(peer.kill)

        def on_standby() -> int:
            print(newest + ";", file=peer.stdin)
            return int(peer.stdout.readline())

        replicas = {"reader": lambda: int(probe.run(newest)[0][0]), "standby": on_standby}
        wanted = []
        for statement in ("COPY", "VACUUM orders", "VACUUM FULL orders", "CREATE INDEX ON orders (customer, note)"):
            began = time.monotonic()
            with lags(ledger, replicas) as worst:
                wanted = load(place, options.gibibytes) if statement == "COPY" else run(place, statement) or wanted
                took = time.monotonic() - began
            print(
                f"  {statement}: {took:.0f} s; longest lag {worst['reader']:.2f} s, standby {worst['standby']:.2f} s;"
                f" longest commit pause {ledger.longest_wait(began):.2f} s",
                flush=True,
            )
            expect(report.run("SELECT n FROM report") == [["1"]], "the report has not survived")
    expect(run(place, TOTAL, "reader") == wanted, "the reader has other rows than the writer")
    expect(not ledger.failures, f"clients have failed: {ledger.failures[:5]}")
    ledger.check()


def operations(fleet: Fleet, options: argparse.Namespace) -> None:
    """Load, failover, a new reader, a snapshot, a clone, a restore and the repair of a lost disk."""
    place = on_nodes(fleet, "--readers", "0", "--replication", options.replication)
    ledger, began = HostLedger(fleet, [place]), time.monotonic()
    with timed("load"):
        wanted = load(place, options.gibibytes, freeze=True)
    size = sql(place, "SELECT pg_size_pretty(pg_database_size(current_database()))")[0][0]
    print(f"  size {size}; longest commit pause {ledger.longest_wait(began):.2f} s")
    sql(place, "CHECKPOINT")
    with timed("snapshot"):
        snapshot = set(ledger.acknowledged)
        place.ask("snapshot", "loaded")
    first = "SELECT id FROM orders LIMIT 1"
    for turn in range(3):
        with timed("new reader, first query"):
            place.ask("add-reader")
            name = max(one["identifier"] for one in place.status()["instances"] if one["role"] == "reader")
            fleet.tool("sql", "--cluster", place.directory, "--endpoint", name, first)
        ledger.goes_on()
        began, old = time.monotonic(), place.status()["instances"][0]["identifier"]
        place.ask("chaos", "kill-writer")
        fleet.until("the writer has moved", lambda old=old: place.status()["instances"][0]["identifier"] != old)
        ledger.goes_on()
        print(f"  failover, commit pause: {ledger.longest_wait(began):.2f} s", flush=True)
        fleet.until("the former writer is a reader", lambda: "reader-unavailable" not in findings(place))
        place.ask("remove", old)
        clone = fleet.place(f"clone-{turn}")
        with timed("clone, first query"):
            fleet.tool("clone", place.directory, clone.directory, "--readers", "0", "--replication", "single")
            sql(clone.up(), first)
        clone.stop()
    lost, began = fleet.machines[0], time.monotonic()
    with timed("repair"):
        lost.kill("node")
        lost.wipe("node")
        lost.start("node", options=["--replace"])
        fleet.until("the loss is noticed", lambda: not has_all_copies(place))
        fleet.until("all copies are complete", lambda: has_all_copies(place), PATIENCE)
    print(f"  repair, longest commit pause: {ledger.longest_wait(began):.2f} s", flush=True)
    ledger.check()
    ledger.pause()
    expect(run(place, TOTAL) == wanted, "the table has changed")
    # The restore gets the space of the original's nodes.
    place.stop()
    for machine in fleet.machines:
        machine.kill()
        machine.wipe("node")
    copy, choices = fleet.place("restored"), ["--readers", "0", "--replication", "single", "--backup-to", "none"]
    with timed("restore, first query"):
        fleet.tool("restore", place.directory + "/backup", copy.directory, "--to", "snapshot:loaded", *choices)
        sql(copy.up(), first)
    with timed("restore, rest of the copy"):
        fleet.until("all pages are copied", lambda: not copy.status()["backup"].get("origin"), PATIENCE)
    expect(run(copy, TOTAL) == wanted and snapshot <= ledger.numbers_on(copy), "the restore lacks rows")


def move(fleet: Fleet, options: argparse.Namespace) -> None:
    """A machine is lost while another one is drained, and then a recovery lacks complete copies."""
    ledger = started(fleet)
    a, b, c = fleet.machines
    c.ask("failover", "orders-c-1", fails=None)
    wanted = load(fleet.writer(), options.gibibytes)
    fleet.network.addresses["d"] = a.address[:-1] + "4"
    certs(fleet, "d=" + fleet.network.addresses["d"], "--zone", "a")
    d = Machine(fleet, "d")
    on(d, "machine add")
    d.start()

    def is_copying(machine: Machine) -> bool:
        nodes = (c.status() or {}).get("nodes", [])
        return any(node.get("copy") and node["address"].startswith(machine.address) for node in nodes)

    fleet.until("a copy moves to the new machine", lambda: is_copying(d))
    expect("next-failure-not-survived" not in findings(c), "a move has lowered the fault tolerance")
    # The copy cannot end while its destination is suspended.
    d.freeze("node")
    began = time.monotonic()
    b.kill()
    ledger.goes_on()
    pause = ledger.longest_wait(began)
    print(f"  longest commit pause: {pause:.2f} s", flush=True)
    expect(pause < 9, "commits have waited until the move was given up")
    d.thaw()
    b.start()
    fleet.machines.append(d)
    fleet.until("the moves have ended", lambda: has_all_copies(c) and not findings(c), PATIENCE)
    ledger.check()

    b.freeze("node")
    a.freeze("node")
    problem = fleet.until("the wait is critical", lambda: findings(c).get("write-quorum-lost"))
    expect("machine a and b" in problem or "network" in problem, problem)
    a.thaw()
    b.kill("node")
    c.kill("node", "host")
    problem = fleet.until("the recovery names what it needs", lambda: findings(a).get("recovery-waiting"))
    expect("bring back" in problem and "machine b and c" in problem and problem in a.ask("status"), problem)
    b.start("node")
    c.start("node", "host")
    ledger.check()
    expect(run(fleet.writer(), TOTAL) == wanted, "the table has changed")


def stale(fleet: Fleet, _: argparse.Namespace) -> None:
    """The reader endpoint of every host avoids a reader whose replay is paused, and `check` reports it."""
    fleet.join()
    for machine in fleet.machines:
        machine.start("etcd", "node", "control")
        machine.start("host", options=["--max-reader-lag", "2s"])
    writer = fleet.whole()
    ledger, (paused, other) = HostLedger(fleet, [writer]), fleet.others(writer)
    name = "SHOW cluster_name"
    line = session(paused, "reader")
    expect(line.run(name) == [[f"orders-{paused.name}-1"]], "a host does not prefer its own reader")
    line.run("SELECT pg_wal_replay_pause()")
    for machine in fleet.machines:
        fleet.until(
            f"{machine.name} avoids the stale reader",
            lambda m=machine: all(sql(m, name, endpoint="reader") == [[f"orders-{other.name}-1"]] for _ in range(6)),
        )
    expect("reader-behind" in findings(writer, "--max-lag", "1s"), "`check` does not report the lag")
    savepoints = session(writer)
    savepoints.run("CREATE TABLE t (n int); BEGIN; " + "SAVEPOINT s; INSERT INTO t VALUES (1); " * 80 + "SELECT 1")
    other.stop("host")
    fleet.until("the stale reader is the only one", lambda: sql(writer, name, endpoint="reader") == line.run(name))
    # The restarted reader waits for the transaction with many savepoints.
    other.start("host")
    fleet.until("the answer names the last reader", lambda: "only available" in paused.ask("maintenance", fails=None))
    savepoints.close()
    fleet.whole()
    line.run("SELECT pg_wal_replay_resume()")
    fleet.until("the reader is used again", lambda: sql(paused, name, endpoint="reader") == line.run(name))
    expect(sql(writer, "SHOW wal_sender_timeout") == [["1min"]], "other consumers get the readers' timeout")
    writer.ask("failover")
    fleet.whole()
    ledger.check()
    warnings = [text for one in fleet.machines for text in one.said("host").splitlines() if "has failed" in text]
    expect(not warnings, f"a planned failover is reported as a failure: {warnings}")


def mysql_reader(fleet: Fleet, options: argparse.Namespace) -> None:
    """A new MySQL reader answers right after a bulk load."""
    place = on_nodes(fleet, "--readers", "0", "--replication", options.replication)
    sql(place, "CREATE TABLE digits (n INT)", "INSERT INTO digits VALUES " + ",".join(f"({n})" for n in range(200)))
    sql(place, "CREATE TABLE orders (id BIGINT AUTO_INCREMENT PRIMARY KEY, note TEXT)")
    batch = "INSERT INTO orders (note) SELECT REPEAT(MD5(RAND()), 12) FROM digits AS a, digits AS b"
    for _ in range(3):
        with timed("load"):
            sql(place, *[batch] * max(1, int(options.gibibytes * 20)))
        last = sql(place, "SELECT max(id) FROM orders")
        with timed("new reader, first query"):
            place.ask("add-reader")
            fleet.until("the reader answers", lambda: sql(place, "SELECT @@read_only", endpoint="reader") == [["1"]])
        newest = "SELECT max(id) FROM orders"
        fleet.until("it has all rows", lambda last=last, newest=newest: sql(place, newest, endpoint="reader") == last)
        place.ask("remove", place.status()["instances"][1]["identifier"])


def main() -> None:
    sections = {section.__name__: section for section in (stale, move, readers, operations, mysql_reader)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", help="the borealis program")
    parser.add_argument("sections", nargs="*", metavar="SECTION", help=f"any of {', '.join(sections)} (default: all)")
    parser.add_argument("--gibibytes", type=float, default=0.3, help="the size of the table (default: 0.3)")
    parser.add_argument("--replication", default="full-and-tail", help="the policy (default: full-and-tail)")
    options = parser.parse_intermixed_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("the test was stopped"))
    for name in options.sections or sections:
        with Fleet(os.path.realpath(options.binary), "mysql" if name == "mysql_reader" else "postgresql") as fleet:
            print(name, flush=True)
            sections[name](fleet, options)
    print(f"ok {' '.join(options.sections or sections)}")


if __name__ == "__main__":
    main()
