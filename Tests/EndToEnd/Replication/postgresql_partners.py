"""A PostgreSQL cluster and the outside servers that replicate with it, for the scripts of this folder."""

import contextlib
import itertools
import threading
from collections.abc import Iterator
from typing import Any

from support.checks import contains, equal
from support.directory import Workspace
from support.login import POSTGRESQL, Login
from support.outside_postgresql import OutsidePostgreSQL, connection_string
from support.system import free_port
from support.waiting import wait_until

SLOT, FEED = "replication slot export of database postgres", "subscription feed of database postgres"
ENDED = " ended "
# The errors of a subscriber whose slot is invalid, in the wording of different versions.
INVALID = ("has been invalidated", "can no longer get changes", "can no longer access", "cannot be used for logical")


class Shop:
    """A cluster of `borealis up`."""

    def __init__(self, space: Workspace, name: str = "shop") -> None:
        self.space, self.name = space, name

    def create(self, *options: str, readers: int = 0) -> "Shop":
        """Creates and starts the cluster, with `wal_level=logical`."""
        options += ("--engine", "postgresql", "--replication", "single", "--readers", str(readers))
        self.space.up(self.name, "--port", str(free_port()), *options)
        self.ask("parameters", "set", "wal_level=logical")
        return self.restart()

    def up(self, *options: str) -> "Shop":
        self.space.up(self.name, *options)
        host, port = self.endpoint("cluster").rsplit(":", 1)
        password = self.space.tool("secrets", "password", self.name).strip()
        self.login = Login(POSTGRESQL, host, int(port), "postgres", password, "postgres")
        return self

    def restart(self) -> "Shop":
        self.space.stop(self.name)
        return self.up()

    def ask(self, command: str, *arguments: str, code: int = 0) -> str:
        return self.space.tool(*command.split(), self.name, *arguments, code=code)

    def status(self) -> dict[str, Any]:
        return self.space.objects("status", self.name)[0]

    def endpoint(self, name: str) -> str:
        return next(one["address"] for one in self.status()["endpoints"] if one["name"] == name)

    def replication(self) -> dict[str, dict[str, str]] | None:
        """The writer's report by name, or None if it has made none."""
        reports = [one["externalReplication"] for one in self.status()["instances"] if "externalReplication" in one]
        return {one["name"]: one for one in reports[0]} if reports else None

    def reports(self, **states: str) -> None:
        """Waits until the slots and subscriptions are exactly those of `states`."""

        def is_reported() -> bool:
            found = self.replication()
            named = {name: one["state"] for name, one in (found or {}).items() if one["kind"] != "replica"}
            return found is not None and named == states

        wait_until(f"{self.name} reports {states}", is_reported, 0.5)

    def events(self, text: str) -> list[str]:
        """The events of the running process that contain `text`."""
        return [line for line in self.ask("events").splitlines() if text in line]

    def failed_checks(self) -> str:
        """The findings of the health check about replication."""
        done = self.space.run("sh", "-c", '"$0" check "$1" --json || true', self.space.binary, self.name)
        return done.stdout if "external-replication-failed" in done.stdout else ""


class Exchange:
    """Replicates the table `sent` from a cluster to an outside server, and the table `received` from there.

    The tables have no key, so that a row that arrives twice is noticed. Unless `is_new`, they already replicate.
    """

    def __init__(self, cluster: Login, outside: OutsidePostgreSQL, is_new: bool = True) -> None:
        self.cluster, self.outside = cluster, outside
        self.numbers = itertools.count(1 if is_new else 1_000_000)
        if not is_new:
            return
        for login in (cluster, outside.login):
            login.sql("CREATE TABLE sent (n int); CREATE TABLE received (n int)")
        cluster.sql("CREATE PUBLICATION export FOR TABLE sent")
        outside.sql("CREATE PUBLICATION feed FOR TABLE received")
        self.subscribe()

    def subscribe(self) -> None:
        self.outside.sql(
            f"CREATE SUBSCRIPTION export CONNECTION '{connection_string(self.cluster)}' PUBLICATION export"
        )
        self.cluster.sql(f"CREATE SUBSCRIPTION feed CONNECTION '{self.outside.connection}' PUBLICATION feed")
        for login in (self.cluster, self.outside.login):
            login.sees("SELECT string_agg(srsubstate::text, '') FROM pg_subscription_rel", "r")
        self.flows()

    def write(self) -> None:
        self.cluster.sql(f"INSERT INTO sent VALUES ({next(self.numbers)})")
        self.outside.sql(f"INSERT INTO received VALUES ({next(self.numbers)})")

    def flows(self) -> None:
        """Writes on both sides, and waits until both have the same rows."""
        self.write()
        self.outside.sees(rows("sent"), self.cluster.sql(rows("sent")))
        self.cluster.sees(rows("received"), self.outside.sql(rows("received")))

    @contextlib.contextmanager
    def load(self) -> Iterator[None]:
        """Keeps writing on both sides, whether or not the cluster is available."""
        is_done = threading.Event()

        def write() -> None:
            while not is_done.wait(0.1):
                for login, table in ((self.cluster, "sent"), (self.outside.login, "received")):
                    login.attempt(
                        ";".join(f"BEGIN; INSERT INTO {table} VALUES ({next(self.numbers)}); COMMIT" for _ in range(10))
                    )

        thread = threading.Thread(target=write)
        thread.start()
        try:
            yield
        finally:
            is_done.set()
            thread.join()

    def has_ended(self, log_length: int) -> None:
        """Expects errors in both directions, and that no row passes even when the WAL has overtaken its old end."""
        before = self.outside.sql(rows("sent")), self.cluster.sql(rows("received"))
        equal(self.cluster.sql("SELECT subenabled FROM pg_subscription"), "f")
        self.cluster.denied("ALTER SUBSCRIPTION feed ENABLE", "does not have a slot name")
        self.write()
        self.outside.await_log(*INVALID, after=log_length)
        self.cluster.sql("SELECT pg_logical_emit_message(true, 'test', repeat('x', 4000000))")
        self.write()
        self.outside.await_log(*INVALID, after=len(self.outside.log()))
        equal((self.outside.sql(rows("sent")), self.cluster.sql(rows("received"))), before)

    def set_up_again(self) -> None:
        """Carries out the remedies that the messages name."""
        self.outside.sql("DROP SUBSCRIPTION export")
        self.cluster.sql("DROP SUBSCRIPTION feed")
        self.outside.sql("SELECT pg_drop_replication_slot('feed'); TRUNCATE sent")
        self.cluster.sql("TRUNCATE received")
        self.subscribe()


def rows(table: str) -> str:
    return f"SELECT count(*), count(DISTINCT n), sum(n) FROM {table}"


def expect_ended(shop: Shop, exchange: Exchange, log_length: int, cause: str) -> None:
    """Expects the errors and all reports of a rewind, and that the replication can be set up again."""
    exchange.has_ended(log_length)
    shop.reports(export="failed", feed="failed")
    contains(shop.events(ENDED)[-1], SLOT, FEED, cause)
    contains(shop.failed_checks(), SLOT, FEED)
    exchange.set_up_again()
    shop.reports(export="running", feed="running")
