#!/usr/bin/env python3
"""Blue/green deployments under load. Usage: blue_green.py BINARY [SCENARIO...]"""

import contextlib
import json
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from psycopg import Connection
from support import places
from support.checks import equal, expect
from support.credentials import new_key, without_account
from support.hosts import Fleet, Place
from support.places import sql, start
from support.scenarios import run_scenarios
from support.system import free_port
from support.workload import (
    IS_FULL_SIZE,
    SINGLE,
    Load,
    add_proxy,
    checksum,
    connect,
    fill,
    fleet_with_package,
    install,
    shop,
    value,
)


@contextlib.contextmanager
def clusters(binary: str, *options: str, is_encrypted: bool = False) -> Iterator[tuple[Fleet, Place, Place]]:
    """A running blue cluster with logical WAL, and the place for green."""
    with fleet_with_package(binary) as fleet:
        install(fleet, "17.10")
        options += ("--key", new_key(fleet)) if is_encrypted else ()
        options += () if "--engine-version" in options else ("--engine-version", "16")
        blue, green = shop(fleet, *SINGLE, "--port", str(free_port()), *options), fleet.place("green")
        try:
            expect("wal_level" in blue.ask("blue-green create", green.directory, fails=True), "wal_level is not named")
            with open(f"{blue.directory}/cluster.json") as file:
                expect(json.load(file)["ports"]["name server"] > 60999, "a client could take the DNS server's port")
            blue.ask("parameters", "set", "wal_level=logical")
            blue.ask("patch")
            yield fleet, blue, green
        finally:
            green.ask("down", fails=None)


def major(address: str) -> int:
    with connect(address) as connection:
        return int(value(connection, "SHOW server_version_num")) // 10000


def superuser(place: Place, database: str = "postgres", **options: Any) -> Connection[Any]:
    """A connection that can write, even to a standby."""
    password = place.ask("secrets password").strip()
    options |= {"dbname": database, "options": "-c default_transaction_read_only=off"}
    return connect(places.address(place), "postgres", password, **options)


def execute(place: Place, *statements: str, database: str = "postgres") -> None:
    with superuser(place, database) as connection:
        for statement in statements:
            connection.execute(statement)


def expect_refusal(place: Place, *words: str, command: str = "blue-green switch") -> None:
    """Expects a refusal that has all the words, and that has not disturbed a client of production."""
    with connect(places.address(place)) as client:
        said = place.ask(command, fails=True)
        equal((value(client, "SHOW transaction_read_only"), [word for word in words if word not in said]), ("off", []))


def switches(binary: str) -> None:
    with clusters(binary) as (fleet, blue, green):
        fill(blue, 1024 if IS_FULL_SIZE else 5)
        tables = {
            "keyless": "n int",
            "documents": "j json[]",
            "derived": "n int, twice int GENERATED ALWAYS AS (2 * n) STORED",
        }
        sql(blue, *(f"CREATE TABLE {name} ({columns})" for name, columns in tables.items()))
        said = blue.ask("blue-green create", green.directory, fails=True)
        equal([name for name in tables if f"{name} REPLICA IDENTITY FULL" in said], ["keyless"])
        sql(blue, *(f"ALTER TABLE {name} REPLICA IDENTITY FULL" for name in tables))
        said = blue.ask("blue-green create", green.directory, fails=True)
        equal([name for name in tables if name in said], ["documents", "derived"])
        sql(blue, "DROP TABLE documents, derived", "CREATE DATABASE second")
        address, proxy, before = places.address(blue), add_proxy(blue), checksum(blue)
        old = major(address)
        with Load(fleet, [address, proxy], 8) as load:
            blue.ask("blue-green create", green.directory, "--engine-version", "17")
            sql(blue, "ALTER TABLE ledger ADD extra int", fails=True)
            sql(green, "INSERT INTO ledger VALUES (-1)", fails=True)
            blue.ask("failover")
            load.goes_on()
            load.longest_pause = 0
            for version in (17, old, 17):
                with connect(address, autocommit=False) as unfinished:
                    unfinished.execute("INSERT INTO ledger VALUES (-2)")
                    blue.ask("blue-green switch")
                    unfinished.close()
                load.goes_on()
                equal((major(address), major(proxy)), (version, version))
        print(f"three switches with an open transaction: {load.longest_pause:.2f} s at most")
        green.ask("blue-green status")
        for place in (blue, green):
            load.check(place, without_errors=False)
            equal((checksum(place), sql(place, "SELECT count(*) FROM ledger WHERE n < 0")), (before, "0"))
        green.ask("blue-green finish")
        sql(green, "ALTER TABLE ledger ADD extra int")
        equal(sql(green, "SELECT count(*) FROM pg_replication_slots"), "0")
        expect("dependsOn" not in green.status()["backup"], "production still needs the backup of the standby")
        sql(blue, "INSERT INTO ledger VALUES (-1)", fails=True)


# Objects that pg_upgrade rewrites, which must not pass for differences.
SCHEMA = """
    CREATE ROLE leaver; CREATE ROLE team NOINHERIT; GRANT team TO app WITH ADMIN OPTION; GRANT pg_monitor TO team;
    ALTER ROLE team SET search_path = "$user", public; ALTER ROLE team SET DateStyle = 'iso, dmy';
    CREATE TYPE mood AS ENUM ('calm'); CREATE TYPE span AS RANGE (subtype = float8); CREATE DOMAIN code AS text;
    CREATE TABLE "Odd's $$ name" (t int PRIMARY KEY, gone int, kind varchar CHECK (kind IN ('a', 'b')), at timestamptz);
    ALTER TABLE "Odd's $$ name" DROP gone; INSERT INTO "Odd's $$ name" VALUES (1, 'a', now());
    GRANT ALL ON "Odd's $$ name" TO team; GRANT SELECT (kind) ON "Odd's $$ name" TO app;
    CREATE TABLE parts (n int PRIMARY KEY, note text) PARTITION BY LIST (n);
    CREATE TABLE part PARTITION OF parts DEFAULT;
    CREATE TABLE halves (n int PRIMARY KEY) PARTITION BY LIST (n);
    CREATE TABLE half PARTITION OF halves FOR VALUES IN (1);
    INSERT INTO halves VALUES (1); CREATE INDEX by_serial ON ledger (serial, n);
    CREATE TABLE owned (n int GENERATED ALWAYS AS IDENTITY PRIMARY KEY); ALTER TABLE owned OWNER TO leaver;
    CREATE POLICY own ON owned TO team USING (n > 0); REVOKE ALL ON owned FROM leaver;
    CREATE VIEW recent AS SELECT n FROM ledger WHERE n > 5;
    CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM halves;
    CREATE FUNCTION same() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
    CREATE TRIGGER same BEFORE INSERT ON parts FOR EACH ROW EXECUTE FUNCTION same();
    ALTER DEFAULT PRIVILEGES FOR ROLE app IN SCHEMA public GRANT SELECT ON TABLES TO team;
"""


SLOT = "pg_replication_slots WHERE database = current_database()"


def as_guard(statement: str) -> tuple[str, ...]:
    """Statements that run DDL as the deployment itself does."""
    return "SET application_name = 'borealis role'", "SET session_replication_role = replica", statement


def agreement(binary: str) -> None:
    """Whatever replication does not carry is copied, or prevents the switch."""
    with clusters(binary, "--readers", "0") as (fleet, blue, green):
        execute(blue, SCHEMA, "CREATE DATABASE model IS_TEMPLATE true")
        execute(blue, "CREATE TABLE seeds (n int PRIMARY KEY)", database="model")
        blue.ask("blue-green create", green.directory, "--engine-version", "17")
        execute(blue, "INSERT INTO seeds VALUES (1)", database="model")
        for statement in (
            "ALTER TABLE halves DETACH PARTITION half CONCURRENTLY",
            "DROP INDEX CONCURRENTLY by_serial",
            "CREATE INDEX CONCURRENTLY ON ledger (n)",
            "SET session_replication_role = replica; DROP VIEW recent",
        ):
            expect("not allowed during" in blue.ask("sql --cluster", statement, fails=True), statement)
        invalid = "SELECT count(*) FROM pg_index WHERE NOT indisvalid"
        equal((sql(blue, "SELECT count(*) FROM halves"), sql(blue, invalid)), ("1", "0"))
        for place in (blue, green):
            place.ask("snapshot", "during")
            said = place.ask("backtrack", "--to", "snapshot:during", "--yes", fails=True)
            expect("cannot be backtracked" in said, said)

        changes = {
            "search_path of role app": "ALTER ROLE app IN DATABASE postgres SET search_path = v2, public",
            "the role leaver": "ALTER ROLE leaver CONNECTION LIMIT 3",
            "the database model": "REVOKE CONNECT ON DATABASE model FROM PUBLIC",
            "work_mem of ALTER SYSTEM": "ALTER SYSTEM SET work_mem = '5MB'",
            "the relation public.owned": "REASSIGN OWNED BY leaver TO app",
        }
        commands = {
            "the parameter statement_timeout": ("parameters", "set", "statement_timeout=5min"),
            '"allow"': ("allow", "10.0.0.0/8"),
        }
        for place in (blue, green):
            execute(place, *changes.values())
            for command in commands.values():
                place.ask(*command)
            if place is blue:
                expect_refusal(blue, *changes, *commands)

        # The standby misses a commit, as it does after a backtrack, and gets a row of its own.
        execute(green, *as_guard("ALTER SUBSCRIPTION borealis_blue_green DISABLE"))
        fleet.until("the slot is idle", lambda: sql(blue, f"SELECT active::text FROM {SLOT}") == "false")
        sql(blue, "INSERT INTO ledger VALUES (-1)")
        sql(blue, f"SELECT pg_replication_slot_advance(slot_name, pg_current_wal_flush_lsn()) FROM {SLOT}")
        execute(green, *as_guard("ALTER SUBSCRIPTION borealis_blue_green ENABLE"), "INSERT INTO parts VALUES (1)")
        with Load(fleet, [places.address(blue)], 2) as load:
            expect_refusal(blue, "other rows in public.ledger", "other rows in public.part ")
        load.check(blue, without_errors=True)
        sql(blue, "DELETE FROM ledger WHERE n = -1")
        expect_refusal(blue, "other rows in public.part ", command="blue-green status")
        execute(green, "DELETE FROM parts")

        # The comparison of the last database waits for a lock, after that of the first one has succeeded.
        with superuser(blue, "model", autocommit=False) as blocker, superuser(blue) as observer:
            blocker.execute("LOCK TABLE seeds")
            command = [binary, "blue-green", "switch", blue.directory]
            with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as switching:
                fleet.until(
                    "the comparison waits", lambda: value(observer, "SELECT bool_or(NOT granted) FROM pg_locks")
                )
                execute(green, "INSERT INTO parts VALUES (2)")
                blocker.rollback()
                said = switching.communicate()[0]
        expect("nothing was switched" in said and "a client has written" in said, said)
        execute(green, "DELETE FROM parts")

        for step in ("start", "switch", "finish"):
            blue.ask("secrets rotate-authority", step)
        authority = blue.status()["certificateAuthority"]
        blue.ask("blue-green switch")
        with superuser(green, "model", sslmode="verify-full", sslrootcert=authority) as connection:
            equal((connection.info.server_version // 10000, value(connection, "SELECT count(*) FROM seeds")), (17, 1))

        # The way back is checked in the same way.
        execute(blue, "DELETE FROM halves")
        expect_refusal(green, "other rows in public.half ")
        execute(green, *as_guard("ALTER POLICY own ON owned USING (n > 1)"))
        expect_refusal(green, "bypassed the guard")


def remains(binary: str) -> None:
    """A stopped standby is reported, and states from a deployment are ordinary ones outside of it."""
    with clusters(binary, "--readers", "0") as (fleet, blue, green):
        blue.ask("blue-green create", green.directory)
        green.ask("snapshot", "during")
        blue.ask("snapshot", "during")
        green.ask("down")

        def is_ordinary(place: Place) -> None:
            sql(place, "CREATE TABLE fresh (n int)", "INSERT INTO fresh VALUES (1)")
            counts = (
                f"(SELECT count(*) FROM pg_{name})" for name in ("replication_slots", "subscription", "publication")
            )
            equal(sql(place, f"SELECT {' + '.join(counts)}"), "0")

        for source in (blue, green):
            copy = fleet.place(f"copy-of-{source.name}")
            source.ask("clone", copy.directory, "--readers", "0")
            is_ordinary(start(copy))
            copy.stop()
        fleet.until(
            "check warns", lambda: any("does not follow" in one for one in blue.status().get("definitionProblems", []))
        )
        findings = json.loads(blue.ask("check", "--json", fails=True))["findings"]
        expect(any("does not follow" in one["message"] for one in findings), str(findings))
        blue.ask("blue-green finish")
        expect("does not follow" not in blue.ask("check", fails=None), "the warning has outlasted the deployment")
        blue.ask("backtrack", "--to", "snapshot:during", "--yes")
        is_ordinary(blue)
        start(green)
        sql(green, "INSERT INTO ledger VALUES (1)", fails=True)
        equal(sql(green, "SELECT count(*) FROM pg_subscription"), "0")


def passwords(binary: str) -> None:
    """The standby accepts exactly the passwords that production did."""
    with clusters(binary, "--engine-version", "17", "--readers", "0", is_encrypted=True) as (_, blue, green):

        def rotate(place: Place, overlap: str) -> str:
            place.ask("secrets rotate", "--overlap", overlap)
            return place.ask("secrets password").strip()

        def accepted(place: Place) -> list[bool]:
            return [places.client("postgresql", places.address(place), "postgres", one) is None for one in known]

        known = [blue.ask("secrets password").strip()]
        blue.ask("blue-green create", green.directory)
        known.append(rotate(blue, "1h"))
        blue.ask("secrets rotate-authority", "start")
        blue.ask("blue-green switch")
        equal((accepted(green), green.ask("secrets password").strip()), ([True, True], known[1]))
        known.append(rotate(green, "0"))
        blue.ask("blue-green switch")
        equal(accepted(blue), [False, False, True])


def placement(binary: str) -> None:
    """A cluster on storage machines is not moved to a local disk."""
    with fleet_with_package(binary) as fleet:
        node, address = fleet.place("node"), f"127.0.0.1:{free_port()}"
        node.launch("node", [binary, "node", node.directory, "--listen", address, "--zone", "a"])
        fleet.until("the node listens", lambda: "listens on" in node.said("node"))
        blue = shop(fleet, *SINGLE, "--readers", "0", "--nodes", address)
        green = fleet.place("green")
        try:
            said = blue.ask("blue-green create", green.directory, fails=True)
        finally:
            green.ask("down", fails=None)
        expect("remote storage does not support" in said, said)
        sql(blue, "CREATE TABLE unguarded (n int)")


def interruptions(binary: str) -> None:
    """The command and then a cluster are killed during switches, and no commit is lost."""
    with clusters(binary) as (fleet, blue, green):
        address = places.address(blue)
        blue.ask("blue-green create", green.directory, "--engine-version", "17")
        with Load(fleet, [address], 4) as load:
            for number in range(12 if IS_FULL_SIZE else 4):
                with subprocess.Popen([binary, "blue-green", "switch", blue.directory]) as switching:
                    record = f"{blue.directory}/blue-green.json"
                    while switching.poll() is None and not is_switching(record):
                        time.sleep(0.002)
                    time.sleep(0.04 * number * (1 if IS_FULL_SIZE else 3))
                    switching.kill()
                if number % 2:
                    blue.kill()
                    fleet.unmount(blue.directory)
                    start(blue)
                blue.ask("blue-green switch")
                load.goes_on()
        blue.ask("blue-green status")
        for place in (blue, green):
            load.check(place, without_errors=False)
        equal(*(sql(place, "SELECT count(*) FROM ledger") for place in (blue, green)))


def is_switching(record: str) -> bool:
    with open(record) as file:
        return '"unfinished"' in file.read()


if __name__ == "__main__":
    run_scenarios(switches, agreement, remains, passwords, placement, interruptions, setup=without_account)
