#!/usr/bin/python3
"""Runs `borealis check --compare-readers` while clients write, and after a reader was given other rows."""

import argparse
import glob
import json
import os
import signal
import sys
import time

sys.dont_write_bytecode = True
from support.checks import expect
from support.hosts import Fleet, Place
from support.ledger import HostLedger
from support.sessions import PSQLSession, login, sql

TYPES = {
    "sqlite": "BLOB, j TEXT, at TEXT, g REAL",
    "postgresql": "BYTEA, j JSON, at TIMESTAMPTZ, g POINT",
    "mysql": "BLOB, j JSON, at TIMESTAMP(6) NULL, g POINT",
}


def compare(place: Place) -> list[dict]:
    """Returns the findings of the comparison."""
    report = json.loads(place.ask("check", "--compare-readers", "--json", fails=None))
    found = [one for one in report["findings"] if one["reason"] in ("reader-differs", "reader-not-compared")]
    expect(not found or report["result"] != "ok", f"the result is {report}")
    return found


def settled(place: Place) -> list[dict]:
    """Repeats a comparison that an overloaded machine has kept from locking a table in time."""

    def attempt() -> list | None:
        found = compare(place)
        return None if found and all(one["reason"] == "reader-not-compared" for one in found) else [found]

    return place.fleet.until("everything is compared", attempt)[0]


def plant(place: Place, reader: str) -> None:
    """Makes one value of the table `odd name` differ between a reader and the writer."""
    if place.fleet.engine == "postgresql":
        # While the catalog calls the table unlogged, its changes are not in the WAL.
        persistence = "UPDATE pg_class SET relpersistence = '{}' WHERE relname = 'odd name'"
        line = PSQLSession(place, "cluster")
        line.run("\\c other\nSELECT 1")
        for statement in (persistence.format("u"), """UPDATE "odd name" SET b = ''""", persistence.format("p")):
            line.run(statement)
        # Only the index of this table lacks a row.
        persistence = persistence.replace("odd name", "indexed_pkey")
        for statement in (persistence.format("u"), "INSERT INTO indexed VALUES (2)", persistence.format("p")):
            line.run(statement)
        return line.close()
    import pymysql

    (path,) = glob.glob(f"{place.directory}/*/*/secrets/cluster-password")
    account = {**login(place, reader), "user": "borealisadmin", "password": open(path).read().strip()}
    with pymysql.connect(**account, autocommit=True) as connection, connection.cursor() as cursor:
        if place.fleet.engine == "mysql":
            cursor.execute("SET GLOBAL super_read_only = OFF")
        cursor.execute("SET sql_log_bin = 0")
        cursor.execute("UPDATE `odd name` SET b = ''")


def run(fleet: Fleet) -> None:
    if options.hosts:
        fleet.join()
        for machine in fleet.machines:
            machine.start()
        place = fleet.others(fleet.whole())[0]
    else:
        place = fleet.place("main").up("--engine", fleet.engine, "--replication", "single")
    is_mysql = fleet.engine in ("mysql", "mariadb")
    table = "`odd name`" if is_mysql else '"odd name"'
    point = "1.5" if fleet.engine == "sqlite" else "POINT(1, 2)"
    statements = [f"CREATE TABLE {table} (t INT, b {TYPES['mysql' if is_mysql else fleet.engine]})"]
    statements += [f"INSERT INTO {table} VALUES (1, NULL, '[1]', CURRENT_TIMESTAMP, {point})"]
    statements += [f"CREATE INDEX ordered ON {table} (at DESC, t)"]
    if fleet.engine == "postgresql":
        statements = [
            "CREATE UNLOGGED TABLE cache AS SELECT 1",
            "CREATE DATABASE other",
            "\\c other\nSELECT 1",
            "CREATE TABLE indexed (n INT PRIMARY KEY)",
            "INSERT INTO indexed VALUES (1)",
        ] + statements
    sql(place, *statements)
    ledger = HostLedger(fleet, [place] * 2)
    for _ in range(options.rounds):
        ledger.goes_on([place])
        expect(not (found := settled(place)), f"equal readers have the findings {found}")
    if fleet.engine != "sqlite":
        reader = next(one["identifier"] for one in place.status()["instances"] if one["role"] == "reader")
        plant(place, reader)
        found = [one for one in settled(place) if one["reason"] == "reader-differs"]
        expect(reader in [one["subject"] for one in found], f"the planted difference has the findings {found}")
        if fleet.engine == "postgresql":
            in_index = [one for one in found if "in its index public.indexed_pkey" in one["message"]]
            expect(in_index, f"the difference of an index has the findings {found}")
            found = [one for one in found if one not in in_index]
            expect(found, "only the difference of the index was found")
        expect(all(one["severity"] == "critical" and table in one["message"] for one in found), f"they are {found}")
        if fleet.engine == "postgresql":
            # A new reader sees a change that is not in the WAL once the writer has written its page.
            sql(place, "CHECKPOINT")
        for name in {one["subject"] for one in found}:
            place.ask("reboot", name)
        expect(not (found := settled(place)), f"after a reboot, the findings are {found}")
    ledger.check([place])
    ledger.pause()
    if fleet.engine == "sqlite":
        # No connection of the comparison has this collation, so none can read the table.
        sql(place, "CREATE TABLE broken (a TEXT COLLATE NOCASE PRIMARY KEY) WITHOUT ROWID")
        version = int(sql(place, "PRAGMA schema_version")[0][0])
        change = "UPDATE sqlite_master SET sql = replace(sql, 'NOCASE', 'own') WHERE name = 'broken'"
        sql(place, "PRAGMA writable_schema = ON", change, f"PRAGMA schema_version = {version + 1}")
        found = compare(place)
        expect(found and all(one["severity"] == "unknown" and "broken" in one["message"] for one in found), f"{found}")


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("borealis")
parser.add_argument("engines", nargs="+", choices=["sqlite", "postgresql", "mysql", "mariadb"])
parser.add_argument("--hosts", action="store_true", help="use three hosts, and ask one that has a reader")
parser.add_argument("--rounds", type=int, default=3)
options = parser.parse_args()
# The background comparison would repair the planted difference before the command sees it.
os.environ["BOREALIS_READER_COMPARISON"] = "off"
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it was told to end"))
for engine in options.engines:
    began = time.monotonic()
    with Fleet(os.path.abspath(options.borealis), engine) as fleet:
        run(fleet)
    print(f"{engine}: {time.monotonic() - began:.0f} s", flush=True)
