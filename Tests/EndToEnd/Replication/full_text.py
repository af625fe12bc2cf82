#!/usr/bin/python3
"""Tests that the full-text searches of MySQL and MariaDB are right after each operation that recovers a database."""

import argparse
import contextlib
import itertools
import os
import re
import signal
import sys
import threading
from collections.abc import Callable

sys.dont_write_bytecode = True
from support.checks import equal, expect
from support.hosts import Fleet, Place
from support.outside_mysql import OutsideMySQL
from support.places import settle, start
from support.sessions import session, sql

Query = Callable[..., list[list[str]]]
# The newest row of `late` is deleted only after the operation. `emptied` and `guarded` have to be rebuilt.
TABLES = ("plain", "`näme-x`", "late", "emptied", "guarded")
NUMBERS = itertools.count(10)


def create(fleet: Fleet, tables: tuple[str, ...]) -> Place:
    place = start(fleet.place("main"), "--engine", fleet.engine, "--replication", "single")
    for table in tables:
        definition = f"CREATE TABLE {table} (id INT PRIMARY KEY, body TEXT, FULLTEXT (body))"
        # A rebuild has to keep this setting, without which "who" is not found.
        sql(place, f"SET innodb_ft_enable_stopword = {table != 'guarded'}", definition)
    if "guarded" in tables:
        sql(place, "CREATE TRIGGER keep BEFORE UPDATE ON guarded FOR EACH ROW SET NEW.body = OLD.body")
    return place


def delete_newest(place: Place, tables: tuple[str, ...]) -> None:
    for table in tables:
        sql(place, f"INSERT INTO {table} VALUES ({next(NUMBERS)}, 'who')")
        sql(place, f"INSERT INTO {table} VALUES (1, 'gone'), (2, 'gone'), (3, 'gone')")
        if table != "late":
            sql(place, f"DELETE FROM {table} WHERE id < {10**9 if table == 'emptied' else 10}")

    def number(label: str) -> int:
        return int(re.search(label + r" (\d+)", sql(place, "SHOW ENGINE INNODB STATUS")[0][2])[1])

    # MySQL reuses only the IDs of rows that have been purged. The last commit also flushes the log of the purge.
    if place.fleet.engine == "mysql":
        last = number("Trx id counter")
        sql(place, f"CREATE TABLE later{next(NUMBERS)} (n INT)")
        place.fleet.until("the rows are purged", lambda: number("Purge done for trx's n:o <") >= last)
    sql(place, f"CREATE TABLE flushed{next(NUMBERS)} (n INT)")


def insert_and_search(fleet: Fleet, after: str, tables: tuple[str, ...], writer: Query, *readers: Query) -> None:
    for table in tables:
        rows = [next(NUMBERS) for _ in range(3)]
        word = f"word{rows[0]}"
        writer(f"DELETE FROM main.{table} WHERE id < 10")
        writer(f"INSERT INTO main.{table} VALUES " + ", ".join(f"({row}, '{word}')" for row in rows))
        for number, server in enumerate((writer, *readers)):
            has_rows = f"SELECT id FROM main.{table} WHERE id = {rows[0]}"
            fleet.until("the rows have arrived", lambda server=server, query=has_rows: server(query))
            for wanted in (word, "gone", *(["who"] if table == "guarded" else [])):
                found = server(f"SELECT id FROM main.{table} WHERE MATCH (body) AGAINST ('{wanted}' IN BOOLEAN MODE)")
                actual = server(f"SELECT id FROM main.{table} WHERE body = '{wanted}'")
                equal((after, number, table, sorted(found)), (after, number, table, sorted(actual)))
    print(f"{fleet.engine}: the searches are right after {after}", flush=True)


def reader_of(place: Place) -> str:
    return next(one["identifier"] for one in settle(place)["instances"] if one["role"] == "reader")


def verify(place: Place, after: str, tables: tuple[str, ...]) -> None:
    def on_reader(query: str) -> list[list[str]]:
        return sql(place, query, endpoint=reader_of(place))

    insert_and_search(place.fleet, after, tables, lambda query: sql(place, query), on_reader)
    expect("could not be checked or repaired" not in place.said("up"), "a table was not repaired")


def fail_over(place: Place, *command: str) -> None:
    epoch = settle(place)["epoch"]
    place.ask(*command)
    place.fleet.until("there is a new writer", lambda: (place.status() or {}).get("epoch", 0) > epoch)
    settle(place)


def crash(fleet: Fleet) -> None:
    """The writer and the reader are right after an unplanned failover."""
    tables = ("plain", "late", "emptied")
    place = create(fleet, tables)
    delete_newest(place, tables)
    fail_over(place, "chaos", "kill-writer")
    verify(place, "a crash", tables)


def operations(fleet: Fleet) -> None:
    """Searches are right after failovers, a new reader, a backtrack, a clone, a restore and an export."""
    place = create(fleet, TABLES)
    for command in (["chaos", "kill-writer"], ["failover"]):
        delete_newest(place, TABLES)
        fail_over(place, *command)
        verify(place, " ".join(command), TABLES)
    delete_newest(place, TABLES)
    place.ask("reboot", reader_of(place))
    verify(place, "the start of a reader", TABLES)

    delete_newest(place, TABLES)
    place.ask("snapshot", "deleted")
    for command, *more in (["clone"], ["restore", "--to", "snapshot:deleted"]):
        copy = fleet.place(command)
        fleet.tool(command, place.directory, copy.directory, *more)
        verify(start(copy), f"a {command}", TABLES)
        copy.stop()
    os.mkdir(f"{fleet.work}/plain")
    place.ask("export", f"{fleet.work}/plain/data")
    plain = OutsideMySQL(fleet.engine, f"{fleet.work}/plain", options=["--skip-grant-tables"])
    fleet.endings.append(plain.kill)
    insert_and_search(fleet, "an export", TABLES, plain.sql)
    plain.kill()
    fail_over(place, "backtrack", "--to", "snapshot:deleted", "--yes")
    verify(place, "a backtrack", TABLES)


def open_transaction(fleet: Fleet) -> None:
    """A planned failover keeps a row whose transaction was open while InnoDB stored the index."""
    place = create(fleet, ())
    sql(place, "CREATE TABLE t (id SERIAL, body TEXT, FULLTEXT (body))")
    with contextlib.closing(session(place)) as line:
        line.run("BEGIN")
        line.run("INSERT INTO t (body) VALUES ('slowly')")
        for batch in range(60):
            words = " ".join(f"word{batch}x{number}" for number in range(1000))
            sql(place, f"INSERT INTO t (body) VALUES ('{words}')")
        fleet.until("the index is stored", lambda: is_stored(place))
        line.run("COMMIT")
    fail_over(place, "failover")
    for endpoint in ("cluster", reader_of(place)):
        equal(sql(place, "SELECT id FROM t WHERE MATCH (body) AGAINST ('slowly')", endpoint=endpoint), [["1"]])


def is_stored(place: Place) -> bool:
    """Whether the table has auxiliary files that have grown, as they do when the cache of its index is written."""
    table = "innodb_sys_tablespaces" if place.fleet.engine == "mariadb" else "innodb_tablespaces"
    query = f"SELECT MAX(file_size) FROM information_schema.{table} WHERE LOWER(name) LIKE 'main/fts%index%'"
    return int(sql(place, query)[0][0]) > 200_000


def phrases(fleet: Fleet) -> None:
    """A reader applies transactions one at a time from the first index on, and finds all phrases."""
    place = create(fleet, ())
    workers = "SELECT @@" + ("replica_parallel_workers" if fleet.engine == "mysql" else "slave_parallel_threads")
    expect(int(sql(place, workers, endpoint=reader_of(place))[0][0]) > 1, "the reader has one worker without an index")
    sql(place, "CREATE TABLE t (id SERIAL, body TEXT, FULLTEXT (body))")
    lock = threading.Lock()

    def write(rows: int) -> None:
        with contextlib.closing(session(place)) as line:
            for _ in range(100):
                # The writer commits in the order of insertion, and a reader's workers may still overlap.
                with lock:
                    line.run("INSERT INTO t (body) VALUES " + ", ".join(["('quick brown fox')"] * rows))

    threads = [threading.Thread(target=write, args=(rows,)) for rows in (1, 20)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    count = "SELECT COUNT(*) FROM t"
    fleet.until("the reader has the rows", lambda: sql(place, count, endpoint=reader_of(place)) == [["2100"]])
    search = """SELECT COUNT(body) FROM t WHERE MATCH (body) AGAINST ('"quick brown"' IN BOOLEAN MODE)"""
    for endpoint in ("cluster", reader_of(place)):
        equal(sql(place, search, endpoint=endpoint), [["2100"]])
    equal(sql(place, workers, endpoint=reader_of(place)), [["1"]])


SCENARIOS = {one.__name__: one for one in (crash, operations, open_transaction, phrases)}
parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("borealis")
parser.add_argument("engine", choices=["mysql", "mariadb"])
parser.add_argument("scenarios", nargs="+", choices=list(SCENARIOS))
options = parser.parse_args()
signal.signal(signal.SIGTERM, lambda *_: sys.exit("The test was stopped."))
# The comparison would replace a reader whose index is wrong.
os.environ["BOREALIS_READER_COMPARISON"] = "off"
for scenario in options.scenarios:
    with Fleet(os.path.abspath(options.borealis), options.engine) as running:
        SCENARIOS[scenario](running)
    print(f"ok {scenario} on {options.engine}", flush=True)
