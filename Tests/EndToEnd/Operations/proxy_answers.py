#!/usr/bin/env python3
"""Cases in which the proxy must answer as a server does. Usage: proxy_answers.py BINARY [SCENARIO...]"""

import contextlib
import os
import random
import signal
import socket
import struct
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import psycopg
from proxy_grammar import Grammar, Script
from proxy_wire import SYNC, Request, Session, message, occupied, outcome, parse, query, run, small_proxy
from support import places
from support.checks import equal, expect
from support.credentials import without_account
from support.hosts import Fleet, Place
from support.places import sql
from support.scenarios import run_scenarios
from support.system import family
from support.workload import PASSWORD, SINGLE, USER, add_proxy, connect, shop, value

SEED = int(os.environ.get("BOREALIS_PROXY_SEED", 12))


@contextlib.contextmanager
def pool(binary: str, connections: int, readers: int = 0) -> Iterator[tuple[Place, str]]:
    """A cluster, and the address of its proxy."""
    with Fleet(binary, "postgresql") as fleet:
        place = shop(fleet, *SINGLE, "--readers", str(readers))
        sql(place, f"GRANT ALL ON SCHEMA public TO {USER}")
        yield place, small_proxy(place, connections)


def take_turn(address: str, connections: int = 1) -> None:
    """Other clients use all server connections, which they cannot do while a client is pinned."""
    with occupied(address, connections):
        pass


def close_server_connections(place: Place) -> None:
    """Ends the application's server processes, so that idle clients need new ones."""
    sql(place, f"SELECT count(pg_terminate_backend(pid, 60000)) FROM pg_stat_activity WHERE usename = '{USER}'")


def clients(binary: str) -> None:
    """What outside programs rely on, while other clients take every server connection that they can get."""
    with Fleet(binary, "postgresql") as fleet:
        place = shop(fleet, *SINGLE, "--readers", "0")
        policy = "CREATE POLICY tenants ON ledger USING (current_setting('app.tenant', true) = '7')"
        sql(place, "INSERT INTO ledger VALUES (1)", "ALTER TABLE ledger ENABLE ROW LEVEL SECURITY", policy)
        sql(place, f"CREATE USER dumper PASSWORD '{PASSWORD}' IN ROLE pg_read_all_data")
        address = small_proxy(place, 2)
        for user, succeeds in [("dumper", False), (USER, True)]:
            dump = ["pg_dump", f"postgresql://{user}:{PASSWORD}@{address}/postgres"]
            result = subprocess.run(dump, capture_output=True, text=True, check=False)
            equal((result.returncode == 0, "1\t1\n" in result.stdout), (succeeds, succeeds))

        with connect(address, options="-c search_path=shop -c statement_timeout=5min") as first:
            with connect(address) as second, connect(address) as third:
                for _ in range(3):
                    first.execute("SET search_path = elsewhere; RESET ALL")
                    equal([value(one, "SHOW statement_timeout") for one in (second, third, first)], ["0", "0", "5min"])
                    equal(value(first, "SHOW search_path"), "shop")
                first.execute("LISTEN news")
                second.execute("NOTIFY news, 'first'")
                equal([one.payload for one in first.notifies(timeout=60, stop_after=1)], ["first"])
                fleet.until("the listener is pinned", lambda: place.status()["proxy"]["pinnedClients"] == 1)

                # Another client's value of a sequence is never returned.
                second.execute("INSERT INTO ledger VALUES (2)")
                try:
                    expect(False, f"lastval() is {value(third, 'SELECT lastval()')} before any insert")
                except psycopg.errors.ObjectNotInPrerequisiteState:
                    pass
        sql(place, f"ALTER ROLE {USER} SET work_mem = '7MB'")
        with connect(address) as later:
            equal(value(later, "SHOW work_mem"), "7MB")
        for options, words in [({"options": "-c unknown=1"}, "unrecognized"), ({"dbname": "none"}, "does not exist")]:
            try:
                connect(address, **options)
                expect(False, f"a client with {options} was admitted")
            except psycopg.OperationalError as error:
                expect(words in str(error), str(error))


def failover(binary: str) -> None:
    """Settings and prepared statements survive a failover, and a client that has lost other state is disconnected."""
    with Fleet(binary, "postgresql") as fleet:
        place = shop(fleet, *SINGLE)
        address = add_proxy(place)
        for change in [("failover",), ("chaos", "kill-writer")]:
            with connect(address, prepare_threshold=0) as moving, connect(address) as locking:
                moving.execute("SET app.tenant = '7'")
                equal(value(moving, "SELECT current_setting('app.tenant')"), "7")
                equal(value(locking, "SELECT pg_try_advisory_lock(42)"), True)
                fleet.until("the lock has pinned its client", lambda: place.status()["proxy"]["pinnedClients"] == 1)
                place.ask(*change)
                places.settle(place)
                equal(value(moving, "SELECT current_setting('app.tenant')"), "7")
                try:
                    expect(False, f"a client continues without its lock: {value(locking, 'SELECT 1')}")
                except psycopg.OperationalError:
                    pass


def malformed(binary: str) -> None:
    """Damaged messages end at most their own connection, before and after the login."""
    choice, script = random.Random(SEED), Script(Grammar(), str(SEED), 0, may_pin=True)
    with Fleet(binary, "postgresql") as fleet:
        address = small_proxy(shop(fleet, *SINGLE, "--readers", "0"), 3)
        host, port = address.rsplit(":", 1)
        start = message("?", struct.pack("!i", 3 << 16), "user", USER, "database", "postgres", "")[1:]
        login = start + message("p", "SCRAM-SHA-256", b"\0\0\0\x0b", b"n,,n=,r=abc") + message("p", b"c=biws,r=abc,p=")

        def damaged(request: bytes) -> bytes:
            result = bytearray(request)
            for _ in range(choice.randint(1, 3)):
                result[choice.randrange(len(result))] = choice.choice([0, 1, 4, 44, 127, 128, 255])
            return bytes(result)

        with connect(address) as bystander:
            for _ in range(300):
                with socket.create_connection((host, int(port))) as stranger:
                    stranger.sendall(damaged(login))
                    session = Session(address, "postgres", "damaged")
                    session.socket.sendall(damaged(script.request().data))
                    time.sleep(0.002)
                    session.close()
                expect(value(bystander, "SELECT 7") == 7, f"seed {SEED}")


def idle_in_crash(binary: str) -> None:
    """Clients keep their settings through a crash that follows their last answer at once."""
    with pool(binary, 6, readers=1) as (place, address), connect(places.address(place)) as witness:
        witness.execute("CREATE FUNCTION unused() RETURNS void LANGUAGE sql AS 'SET LOCAL work_mem = 100'")
        cases = {
            "SELECT 1": "",
            "SELECT set_config('app.tenant', '7', true)": "",
            "SELECT set_config('app.' || 'tenant', '8', false)": "8",
        }
        connections = [connect(address) for _ in cases]
        processes = family(place.running["up"].pid)
        writer = [tree for tree in map(family, processes) if witness.info.backend_pid in tree[1:]][-1][0]
        for connection, statement in [*zip(connections, cases, strict=True)] * 2:
            connection.execute(statement)
        # `borealis chaos` takes so long to start that a proxy could ask for the settings in the meantime.
        for process in family(writer):
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)
        endpoint = places.address(place)
        place.fleet.until("there is a new writer", lambda: not places.client("postgresql", endpoint, USER, PASSWORD))
        tenant = "SELECT coalesce(current_setting('app.tenant', true), '')"
        equal([value(one, tenant) for one in connections], list(cases.values()))


def pipelined_failover(binary: str) -> None:
    """A client that always has transactions in flight gets no error, and each of them commits once."""
    with pool(binary, 2, readers=1) as (place, address), ThreadPoolExecutor() as threads:
        session, sent = Session(address), 0
        insert = "INSERT INTO ledger SELECT $1::int FROM pg_sleep(0.03) RETURNING n"
        equal(outcome(session.ask(Request(parse("insert", insert) + SYNC))), [])
        failover = threads.submit(place.ask, "failover")
        while sent < 3 or not failover.done():
            sent += 1
            session.send(Request(run("insert", str(sent)) + SYNC))
            if sent > 2:
                equal(outcome(session.receive()), [str(sent - 2)])
        failover.result()
        equal(outcome(session.receive(2)), [str(sent - 1), str(sent)])
        equal(outcome(session.ask(query("SELECT count(*) FROM ledger"))), [str(sent)])


def cached_sequences(binary: str) -> None:
    """Clients that take turns use no more values of a sequence than they would with connections of their own."""
    with pool(binary, 2) as (_, address):
        connections = [connect(address) for _ in range(5)]
        connections[0].execute("CREATE TABLE events (id int GENERATED ALWAYS AS IDENTITY (CACHE 1000) PRIMARY KEY)")
        highest = max(value(one, "INSERT INTO events DEFAULT VALUES RETURNING id") for one in connections * 20)
        expect(highest <= 1000 * len(connections), f"100 rows have reached the ID {highest}")


def current_values(binary: str) -> None:
    """`currval` and `lastval` work in a later transaction, although another client has advanced the sequence."""
    with pool(binary, 1) as (place, address), connect(address) as other:
        current = "currval('orders_id_seq')"
        other.execute("CREATE TABLE orders (id serial); CREATE TABLE lines (id int)")
        other.execute(f"CREATE FUNCTION latest() RETURNS bigint RETURN {current}")
        insert = "INSERT INTO orders DEFAULT VALUES RETURNING id"
        reads = [f"SELECT {one}" for one in (current, "lastval()", "latest()")]
        for read in [*reads, f"INSERT INTO lines VALUES ({current}) RETURNING id"]:
            with contextlib.closing(Session(address)) as session:
                equal(outcome(session.ask(query(read))), ["55000"])
                own = outcome(session.ask(query(insert)))
                session.ask(query("DEALLOCATE ALL"))
                other.execute(insert)
                equal(outcome(session.ask(query(read))), own)
                take_turn(address)
                close_server_connections(place)
                equal(outcome(session.ask(query(read))), own)


def same_password(binary: str) -> None:
    """A client gets new server connections after its password was set again, although no other client has logged in."""
    with pool(binary, 2, readers=1) as (place, address), connect(address) as client:
        for execute in (client.execute, lambda statement: sql(place, statement)):
            execute(f"ALTER ROLE {USER} PASSWORD '{PASSWORD}'")
            place.ask("failover")
            places.settle(place)
            equal(value(client, "SELECT 7"), 7)


def temp_buffers(binary: str) -> None:
    """The setting can be changed and restored after another client has used a temporary table."""
    with pool(binary, 2) as (_, address), connect(address) as earlier:

        def use_tables() -> None:
            with connect(address, autocommit=False) as first, connect(address, autocommit=False) as second:
                for one in (first, second):
                    one.execute("CREATE TEMP TABLE scratch ON COMMIT DROP AS SELECT 1")

        earlier.execute("SET temp_buffers = '32MB'")
        use_tables()
        equal(value(earlier, "SHOW temp_buffers"), "32MB")
        use_tables()
        with connect(address) as later:
            later.execute("SET temp_buffers = '64MB'")
            equal(value(later, "SHOW temp_buffers"), "64MB")


def harmless_texts(binary: str) -> None:
    """Texts that only look like settings or like calls pin no client."""
    with pool(binary, 1) as (_, address), connect(address) as client:
        client.execute("CREATE FUNCTION unused() RETURNS void LANGUAGE sql AS 'SET LOCAL work_mem = 100'")
        client.execute("VALUES " + ", ".join(f"('first.last{n}@example.org')" for n in range(1200)))
        client.execute("SELECT 1 AS setseed, 'dblink_connect' -- LOAD, LISTEN and lastval()")
        take_turn(address)


def application_names(binary: str) -> None:
    """A reset returns to the name of the client's own login."""
    with pool(binary, 1) as (_, address):
        connections = {name: connect(address, application_name=name) for name in ("first", "second", "")}
        for reset in ("DISCARD ALL", "RESET ALL", "RESET application_name"):
            for name, connection in connections.items():
                connection.execute("SET application_name = 'changed'")
                connection.execute(reset)
                equal(connection.info.parameter_status("application_name"), name)
                equal(value(connection, "SHOW application_name"), name)


def role_defaults(binary: str) -> None:
    """A role's new defaults apply only to later logins."""
    with pool(binary, 2) as (place, address):
        sql(place, f"ALTER ROLE {USER} SET work_mem = '7MB'")
        settings = "SELECT ARRAY[current_setting('TimeZone'), current_setting('work_mem')]"
        with connect(address) as earlier:
            before = value(earlier, settings)
            sql(place, f"ALTER ROLE {USER} SET timezone = 'Pacific/Chatham'", f"ALTER ROLE {USER} SET work_mem = '9MB'")
            take_turn(address, 2)
            close_server_connections(place)
            equal(value(earlier, settings), before)
            earlier.execute("RESET ALL")
            equal(value(earlier, settings), before)
            with connect(address) as later:
                equal(value(later, settings), ["Pacific/Chatham", "9MB"])


def idle_connections(binary: str) -> None:
    """An idle client needs no new server process, but the pool does not keep a database from being dropped."""
    with pool(binary, 3) as (place, address), connect(address) as client:
        port = value(client, "SELECT inet_client_port()")
        time.sleep(5)
        equal(value(client, "SELECT inet_client_port()"), port)
        sql(place, "CREATE DATABASE brief")
        with connect(address, dbname="brief") as visitor:
            value(visitor, "SELECT 1")
            time.sleep(4)
            sql(place, "DROP DATABASE brief")


def unset_settings(binary: str) -> None:
    """A custom setting is NULL for a client that has never set it."""
    with pool(binary, 1) as (_, address), connect(address) as first, connect(address) as second:
        for is_local in ("true", "false"):
            first.execute(f"SELECT set_config('app.user', gen_random_uuid()::text, {is_local})")
            equal(value(second, "SELECT current_setting('app.user', true)::uuid"), None)


def string_syntax(binary: str) -> None:
    """A prepared statement is parsed with its own client's settings, which discarding the plans does not achieve."""
    with pool(binary, 1) as (_, address):
        sessions = {"2": Session(address), "1": Session(address)}
        sessions["1"].ask(query("SET standard_conforming_strings = off"))
        for session in sessions.values():
            session.ask(Request(parse("same", r"SELECT length('\n')") + SYNC))
        for length, session in [*sessions.items()] * 2:
            equal(outcome(session.ask(Request(run("same") + SYNC))), [length])


def domain_checks(binary: str) -> None:
    """A domain's constraint is planned with the client's own settings, although it is not in the cache of plans."""
    with pool(binary, 1) as (_, address), connect(address) as first, connect(address) as second:
        first.execute("CREATE FUNCTION tenant() RETURNS text IMMUTABLE RETURN current_setting('app.tenant', true)")
        first.execute("CREATE DOMAIN own AS text CHECK (VALUE = tenant())")
        for tenant, connection in [("t1", first), ("t2", second)]:
            connection.execute(f"SET app.tenant = {tenant}")
            equal(value(connection, f"SELECT '{tenant}'::own"), tenant)


def extension_variables(binary: str) -> None:
    """State that an extension keeps in its own memory reaches no other client."""
    with pool(binary, 1) as (place, address):
        sql(place, "CREATE EXTENSION isn")
        with connect(address) as first:
            equal(value(first, "SELECT isn_weak(true)"), True)
        with connect(address) as second:
            equal(value(second, "SELECT isn_weak()"), False)


def direct_tls(binary: str) -> None:
    """A client can begin with the TLS handshake, as libpq 17 does on request."""
    with pool(binary, 1) as (_, address):
        for negotiation in ("postgres", "direct"):
            with connect(address, sslmode="require", sslnegotiation=negotiation) as client:
                equal((client.pgconn.ssl_in_use, value(client, "SELECT 7")), (True, 7))


def pin_reasons(binary: str) -> None:
    """`borealis proxy` names the state that pins a client, for as long as that state exists."""
    with pool(binary, 1) as (place, address):

        def reasons() -> dict[str, int]:
            return place.status()["proxy"].get("pinReasons", {})

        for word, statement, release in [
            ("temporary", "CREATE TEMP TABLE scratch ()", "DROP TABLE scratch"),
            ("lock", "SELECT pg_advisory_lock(1)", "SELECT pg_advisory_unlock(1)"),
            ("listen", "LISTEN news", "UNLISTEN news"),
            ("prepare", "PREPARE mine AS SELECT 1", "DEALLOCATE mine"),
            ("cursor", "DECLARE kept CURSOR WITH HOLD FOR SELECT 1", "CLOSE kept"),
            ("seed", "SELECT setseed(0.5)", None),
        ]:
            with connect(address) as client:
                client.execute(f"DO $$ BEGIN EXECUTE reverse('{statement[::-1]}'); END $$")
                ((reason, count),) = place.fleet.until(f"{statement} has pinned its client", reasons).items()
                expect(word in reason.lower() and count == 1, f"{statement} has pinned {count} clients by {reason}")
                expect(f"1 pinned by {reason}" in (shown := place.ask("proxy")), shown)
                if release:
                    client.execute(release)
                    take_turn(address)
            place.fleet.until(f"no client is pinned by {reason}", lambda: not reasons())


if __name__ == "__main__":
    run_scenarios(
        clients, failover, malformed, idle_in_crash, pipelined_failover, cached_sequences, current_values,
        same_password, temp_buffers, harmless_texts, application_names, role_defaults, idle_connections,
        unset_settings, string_syntax, domain_checks, extension_variables, direct_tls, pin_reasons,
        setup=without_account,
    )  # fmt: skip
