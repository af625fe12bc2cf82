#!/usr/bin/env python3
"""Compares the proxy's answers with a server's, message by message. Usage: proxy_answers.py BINARY [SCENARIO...]"""

import os
import random
import socket
import struct
import subprocess
import time

import psycopg
from workload import (
    PASSWORD,
    SINGLE,
    USER,
    Fleet,
    Place,
    add_proxy,
    connect,
    equal,
    expect,
    shop,
    sites,
    sql,
    value,
)

SEED = int(os.environ.get("BOREALIS_PROXY_SEED", 12))
STEPS = int(os.environ.get("BOREALIS_PROXY_STEPS", 3000))
SCHEMA = """
CREATE TABLE notes (n int); INSERT INTO notes VALUES (1); CREATE TABLE shape (a int); INSERT INTO shape VALUES (1);
CREATE SCHEMA hidden; CREATE TABLE hidden.notes (n text); GRANT USAGE ON SCHEMA hidden TO other
"""
ROUTINES = """
CREATE FUNCTION enter(tenant text) RETURNS text LANGUAGE sql AS $$ SELECT set_config('app.inner', tenant, false) $$;
CREATE FUNCTION keep() RETURNS void LANGUAGE plpgsql AS $$ BEGIN CREATE TEMP TABLE scratch (kept bool); END $$
"""
SETTINGS = ["search_path", "work_mem", "TimeZone", "application_name", "role", "default_transaction_read_only"]
# A custom setting that any session of a server process has ever had is an empty text instead of NULL.
CUSTOM = [f"coalesce(current_setting('app.{name}', true), '')" for name in ("tenant", "inner", "bound")]
READS = [
    "SELECT " + ", ".join([f"current_setting('{name}')" for name in SETTINGS] + CUSTOM),
    "SELECT * FROM notes ORDER BY 1",
    "SELECT * FROM public.shape",
    "SELECT * FROM scratch",
    "SELECT pg_listening_channels()",
    "SELECT name FROM pg_cursors WHERE is_holdable",
    "SELECT 1 / 0",
    "syntax error",
    "",
]
MOVABLE = [
    "SET search_path = hidden, public",
    "SET work_mem = '{n}MB'",
    "SET TIME ZONE 'Etc/GMT+{n}'",
    "SET application_name = 'name {n}'",
    "SET app.tenant = 'it''s {n} ä'",
    "SET LOCAL app.tenant = 'local'",
    "SELECT set_config('app.tenant', '{n}', false)",
    "DO $$ BEGIN SET work_mem = '{n}0MB'; END $$",
    "SET ROLE other",
    "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY",
    "SET SESSION CHARACTERISTICS AS TRANSACTION READ WRITE",
    "RESET ROLE",
    "RESET search_path",
    "DEALLOCATE a",
    "DEALLOCATE ALL",
]
PINNING = [
    "SELECT pg_try_advisory_lock(42)",
    "SELECT pg_advisory_unlock_all()",
    "CREATE TEMP TABLE scratch AS SELECT {n} AS temporary",
    "SELECT {n} AS selected INTO TEMP scratch",
    "DISCARD TEMP",
    "LISTEN news",
    "UNLISTEN *",
    "PREPARE mine AS SELECT {n}",
    "DEALLOCATE mine",
    "DECLARE kept CURSOR WITH HOLD FOR SELECT 1",
    "CLOSE ALL",
    "BEGIN",
    "COMMIT",
    "ROLLBACK",
    "ROLLBACK; CLOSE ALL; UNLISTEN *; DISCARD TEMP; SELECT pg_advisory_unlock_all(); DEALLOCATE ALL",
]


def message(kind: str, *parts: str | bytes) -> bytes:
    body = b"".join(part.encode() + b"\0" if isinstance(part, str) else part for part in parts)
    return kind.encode() + struct.pack("!i", len(body) + 4) + body


def parse(name: str, text: str) -> bytes:
    return message("P", name, text, b"\0\0")


def run(name: str, *values: bytes) -> bytes:
    arguments = b"".join(struct.pack("!i", len(one)) + one for one in values)
    bind = message("B", "", name, struct.pack("!hh", 0, len(values)), arguments, b"\0\0")
    return bind + message("E", "", b"\0\0\0\0")


SYNC = message("S")


class Session:
    """A connection that libpq has opened, and that the test then uses without a driver."""

    def __init__(self, address: str, database: str, name: str) -> None:
        self.connection = connect(address, dbname=database, sslmode="disable", application_name=name)
        self.socket = socket.socket(fileno=os.dup(self.connection.fileno()))
        self.socket.settimeout(120)
        self.stream = self.socket.makefile("rb")

    def close(self) -> None:
        for one in (self.stream, self.socket, self.connection):
            one.close()

    def ask(self, request: bytes, batches: int) -> list[tuple[str, object]]:
        self.socket.sendall(request)
        replies: list[tuple[str, object]] = []
        while batches > 0:
            kind, length = struct.unpack("!ci", self.stream.read(5))
            body = self.stream.read(length - 4)
            batches -= kind == b"Z"
            if kind in b"EN":
                body = next(field for field in body.split(b"\0") if field.startswith(b"C"))
            # A server describes the parameters of a statement before it notices that the result has changed.
            if kind == b"E" and replies and replies[-1][0] == "t":
                replies.pop()
            # The numbers of tables differ between the two databases.
            replies.append((kind.decode(), len(body) if kind == b"T" else body))
        return replies


def random_request(choice: random.Random, may_pin: bool, has_routines: bool) -> tuple[bytes, int]:
    """Returns messages and the number of their batches."""

    def statement(*others: str) -> str:
        routines = ["SELECT public.enter('{n}')"] + ["SELECT public.keep()"] * may_pin
        kinds = [READS, [*READS, *others], MOVABLE] + [PINNING] * may_pin + [routines] * has_routines
        return choice.choice(choice.choice(kinds)).replace("{n}", str(choice.randint(1, 9)))

    def step() -> bytes:
        name = choice.choice(["a", "b", "c"])
        setting = parse("", "SELECT set_config($1, $2, false)") + run("", b"app.bound", name.encode())
        # In an aborted transaction, the proxy cannot prepare a statement in order to describe it.
        described = run(name) if may_pin else message("D", b"S", name)
        closed = message("C", b"S", name)
        unnamed = parse("", statement()) + run("")
        return choice.choice([parse(name, statement()), run(name), run(name), described, closed, unnamed, setting])

    kind = choice.randrange(10)
    if kind < 4:
        return message("Q", statement("EXECUTE mine", "EXECUTE a", "EXECUTE b")), 1
    if kind == 4:
        return parse("", "COPY public.notes FROM STDIN WHERE false") + run("") + SYNC, 0
    batches = choice.randint(1, 3)
    return b"".join(b"".join(step() for _ in range(choice.randint(1, 3))) + SYNC for _ in range(batches)), batches


def copy(session: Session, request: bytes) -> list[tuple[str, object]]:
    """Sends the data of a COPY after the server has asked for it, as libpq does."""
    session.socket.sendall(request)
    while True:
        kind, length = struct.unpack("!ci", session.stream.read(5))
        session.stream.read(length - 4)
        if kind in b"EG":
            return session.ask(message("d", b"7\n") + message("c") + SYNC if kind == b"G" else b"", 1)


def small_proxy(place: Place, connections: int) -> str:
    """Adds a proxy that has so many server connections for its clients."""
    offered = int(sql(place, "SELECT current_setting('max_connections')::int - 5"))
    return add_proxy(place, "--max-connections-percent", str(-(-100 * (connections + 1) // offered)))


def sessions(binary: str) -> None:
    """Six clients share three server connections; two of them may have transactions and state that pins them."""
    choice = random.Random(SEED)
    with Fleet(binary, "postgresql") as fleet:
        place = shop(fleet, *SINGLE, "--readers", "0")
        sql(place, "CREATE ROLE other", f"GRANT other TO {USER}")
        places = {"direct": sites.address(place), "pooled": small_proxy(place, 3)}
        for name in places:
            sql(place, f"CREATE DATABASE {name} OWNER {USER}")

        def change(statements: str) -> None:
            for name, address in places.items():
                with connect(address, dbname=name) as connection:
                    connection.execute(statements)

        def open_pair(number: int) -> list[Session]:
            return [Session(address, name, f"client {number % 2}") for name, address in places.items()]

        change(SCHEMA)
        pairs = [open_pair(number) for number in range(6)]
        for step in range(STEPS):
            if step % 300 == 299:
                for pair in pairs[:2]:
                    equal(*(one.ask(message("Q", "ROLLBACK; CLOSE ALL"), 1) for one in pair))
                change(ROUTINES if step // 300 == STEPS // 600 else f"ALTER TABLE shape ADD c{step} int")
            number = choice.randrange(len(pairs))
            if choice.random() < 0.02:
                # A server releases the locks of a client some time after it has disconnected.
                for one in pairs[number]:
                    one.ask(message("Q", "ROLLBACK") + message("Q", "SELECT pg_advisory_unlock_all()"), 2)
                    one.close()
                pairs[number] = open_pair(number)
            request, batches = random_request(choice, number < 2, step // 300 > STEPS // 600)
            direct, pooled = (one.ask(request, batches) if batches else copy(one, request) for one in pairs[number])
            expect(direct == pooled, f"seed {SEED}, step {step}, client {number}: {request!r}\n{direct}\n{pooled}")
        print(f"{STEPS} requests had the same answers; seed {SEED}")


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
                sites.settle(place)
                equal(value(moving, "SELECT current_setting('app.tenant')"), "7")
                try:
                    expect(False, f"a client continues without its lock: {value(locking, 'SELECT 1')}")
                except psycopg.OperationalError:
                    pass


def malformed(binary: str) -> None:
    """Damaged messages end at most their own connection, before and after the login."""
    choice = random.Random(SEED)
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
                    session.socket.sendall(damaged(random_request(choice, True, False)[0]))
                    time.sleep(0.002)
                    session.close()
                expect(value(bystander, "SELECT 7") == 7, f"seed {SEED}")


if __name__ == "__main__":
    sites.run_scenarios(sessions, clients, failover, malformed)
