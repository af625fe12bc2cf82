"""PostgreSQL clusters, installations and busy clients for the tests of proxies, patches and upgrades."""

import asyncio
import contextlib
import itertools
import os
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import asyncpg
import psycopg

from support import ROOT, places
from support.checks import equal, expect
from support.hosts import Fleet, Place
from support.ledger import Ledger
from support.login import Login
from support.places import settle, sql, start
from support.system import environment, free_port
from support.waiting import TIMEOUT

USER, PASSWORD = "app", "app-password"
SINGLE = ("--replication", "single")
# The soaks use more clients, data and faults than the other tiers can afford.
IS_FULL_SIZE = os.environ.get("BOREALIS_FULL_SIZE") == "1"
# Upgrades start from this version and not from the machine's own, because `pg_upgrade` fails if the source has received
# a security update that changes the catalog and the pinned target has not.
UPGRADE_SOURCE = "16.14"


def installation(version: str) -> str:
    """The prefix of a PostgreSQL that Borealis does not find by itself."""
    found = [Path(f"/opt/borealis-tests/postgresql-{version}"), ROOT / f".build-postgresql-{version}"]
    found = [path for path in found if (path / "bin/postgres").exists()]
    expect(found, f"PostgreSQL {version} is missing; Tests/install-dependencies.sh names the group that installs it")
    return str(found[0])


@contextlib.contextmanager
def fleet_with_package(binary: str, **options: Any) -> Iterator[Fleet]:
    """A fleet whose processes find `UPGRADE_SOURCE`, and the directory that `install` fills."""
    with Fleet(binary, "postgresql", **options) as fleet, environment(PATH=path_with_package(fleet.work)):
        yield fleet


def path_with_package(folder: object) -> str:
    return f"{os.environ['PATH']}:{installation(UPGRADE_SOURCE)}/bin:{folder}/pg/bin"


def install(fleet: Fleet, version: str) -> None:
    """Replaces the programs in one step, as a package manager does."""
    Path(fleet.work, "pg.next").symlink_to(installation(version))
    Path(fleet.work, "pg.next").replace(Path(fleet.work, "pg"))


def create_ledger(place: Place) -> None:
    ledger = "CREATE TABLE ledger (n bigint PRIMARY KEY, serial bigserial UNIQUE)"
    sql(place, f"CREATE USER {USER} PASSWORD '{PASSWORD}'", ledger, f"ALTER TABLE ledger OWNER TO {USER}")


def shop(fleet: Fleet, *options: str, name: str = "shop") -> Place:
    """Starts a cluster with the application's role and table."""
    place = start(fleet.place(name), "--engine", "postgresql", *options)
    create_ledger(place)
    return place


def add_proxy(place: Place, *options: str) -> str:
    """Adds a proxy, and returns its address."""
    place.ask("proxy add", "--port", str(free_port()), *options)
    return proxy_address(place)


def proxy_address(place: Place) -> str:
    return place.fleet.until("the proxy listens", lambda: (place.status() or {}).get("proxy", {}).get("address"))


def connect(address: str, user: str = USER, password: str = PASSWORD, **options: Any) -> psycopg.Connection[Any]:
    host, port = address.rsplit(":", 1)
    defaults = {"dbname": "postgres", "autocommit": True}
    return psycopg.connect(host=host, port=port, user=user, password=password, **defaults | options)


def connect_as(login: Login) -> psycopg.Connection:
    account = {"user": login.user, "password": login.password, "dbname": login.database}
    return psycopg.connect(host=login.host, port=login.port, autocommit=True, connect_timeout=TIMEOUT, **account)


def value(connection: psycopg.Connection[Any], statement: str) -> Any:
    return connection.execute(statement).fetchall()[0][0]


def versions(place: Place) -> set[str | None]:
    return {one.get("engineVersion") for one in settle(place)["instances"]}


def fill(place: Place, mebibytes: int) -> None:
    """Adds a table of about that size."""
    sql(place, "CREATE TABLE bulk (n bigint PRIMARY KEY, filling text)")
    for first in range(0, mebibytes * 900, 90_000):
        rows = f"generate_series({first}, {min(first + 90_000, mebibytes * 900) - 1})"
        sql(place, f"INSERT INTO bulk SELECT i, repeat(md5(i::text), 31) FROM {rows} i")


def checksum(place: Place, endpoint: str = "cluster") -> str:
    return sql(place, "SELECT count(*) || ' ' || sum(hashtext(n || filling)) FROM bulk", endpoint=endpoint)


class Load(Ledger):
    """Clients that insert numbers, each with one connection, from the start of a `with` block to its end.

    A client whose statement fails records the error, and connects again.
    """

    numbers = itertools.count(1)

    def __init__(self, fleet: Fleet, addresses: list[str], clients: int, statement: str | None = None) -> None:
        super().__init__()
        self.fleet, self.statement = fleet, statement
        self.addresses = list(itertools.islice(itertools.cycle(addresses), clients))
        self.errors: list[str] = []
        self.counts = [0] * clients
        # The longest time that one client has waited between two of its commits.
        self.longest_pause = 0.0
        self.is_over = False
        self.thread = threading.Thread(target=lambda: asyncio.run(self.run_all()), daemon=True)

    def __enter__(self) -> "Load":
        self.thread.start()
        self.goes_on()
        self.longest_pause = 0.0
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        if failure is None:
            self.goes_on()
        self.is_over = True
        self.thread.join(5 if failure else TIMEOUT)

    def goes_on(self) -> None:
        """Waits until every client has committed again."""
        before = list(self.counts)
        try:
            self.fleet.until("all clients commit", lambda: all(a > b for a, b in zip(self.counts, before, strict=True)))
        except Exception:
            print("The last errors of the clients:", self.errors[-3:])
            raise

    def check(self, place: Place, *, without_errors: bool) -> None:
        """Expects every acknowledged number exactly once; the primary key would report a repeated statement."""
        equal([error for error in self.errors if without_errors or "duplicate key" in error][:3], [])
        with connect(places.address(place)) as connection:
            stored = {row[0] for row in connection.execute("SELECT n FROM ledger")}
        self.expect_kept(stored, place.name)

    async def run_all(self) -> None:
        await asyncio.gather(*(self.run(index, address) for index, address in enumerate(self.addresses)))

    async def run(self, index: int, address: str) -> None:
        host, port = address.rsplit(":", 1)
        connection, last = None, None
        while not self.is_over:
            try:
                connection = connection or await asyncpg.connect(
                    host=host, port=port, user=USER, password=PASSWORD, database="postgres", timeout=TIMEOUT
                )
                await self.commit(connection, index)
            except (OSError, asyncpg.PostgresError, asyncpg.InterfaceError, asyncpg.InternalClientError) as error:
                self.errors.append(repr(error))
                if connection:
                    connection.terminate()
                connection = None
                await asyncio.sleep(0.05)
                continue
            now = time.monotonic()
            self.longest_pause, last = max(self.longest_pause, now - (last or now)), now
            self.counts[index] += 1
        if connection:
            connection.terminate()

    async def commit(self, connection: asyncpg.Connection, index: int) -> None:
        if self.statement:
            await connection.fetch(self.statement)
            return
        number, begin = next(self.numbers), time.monotonic()
        async with connection.transaction() if index % 2 else contextlib.nullcontext():
            await connection.execute("INSERT INTO ledger VALUES ($1)", number)
        self.acknowledge(number, index, begin)
