#!/usr/bin/env python3
"""Upgrades clusters of release 0.5.0 that replicate with outside PostgreSQL servers. It needs root.

Usage: postgresql_releases.py BINARY [SCENARIO...]
"""

import contextlib
from collections.abc import Iterator

from postgresql_partners import ENDED, Exchange, Shop, expect_ended, rows
from support.checks import equal
from support.directory import Workspace
from support.machines import isolate
from support.outside_postgresql import OutsidePostgreSQL
from support.released import private_place, unpack
from support.scenarios import run_scenarios

PROGRAMS, PARTNER_PORT, STANDBY_PORT = "/usr/lib/postgresql/15/bin", 29941, 29942


@contextlib.contextmanager
def stored(binary: str, state: str) -> Iterator[tuple[Workspace, OutsidePostgreSQL]]:
    """Unpacks a state of the clusters, and runs the outside server with which they exchange rows."""
    space = Workspace(binary)
    space.path.rmdir()
    space.path = unpack("d8bf3f08", "outside", state)
    with space, OutsidePostgreSQL(programs=PROGRAMS, path=space.path / "partner", port=PARTNER_PORT) as outside:
        yield space, outside


def upgrade(space: Workspace, outside: OutsidePostgreSQL) -> tuple[Shop, Exchange]:
    """Starts the cluster, and expects that both subscriptions and a physical standby continue."""
    shop = Shop(space).up()
    exchange = Exchange(shop.login, outside, is_new=False)
    with OutsidePostgreSQL(shop.login, programs=PROGRAMS, path=space.path / "standby", port=STANDBY_PORT) as standby:
        exchange.flows()
        standby.sees(rows("sent"), shop.login.sql(rows("sent")))
        shop.login.sees("SHOW full_page_writes", "on")
    equal(shop.events(ENDED), [])
    return shop, exchange


def clone(binary: str) -> None:
    """A killed clone that still inherits its pages is no fresh copy, but a backtrack to its past is a rewind."""
    with stored(binary, "clone") as (space, outside):
        shop, exchange = upgrade(space, outside)
        length = len(outside.log())
        shop.ask("backtrack", "--to", "snapshot:old", "--yes")
        expect_ended(shop, exchange, length, "backtracked")


def backtracked(binary: str) -> None:
    """Replication that was set up after a backtrack of the release continues."""
    with stored(binary, "backtracked") as (space, outside):
        upgrade(space, outside)


def replaced(binary: str) -> None:
    """A replacement that the release has restored but never started is a rewind."""
    with stored(binary, "replaced") as (space, outside):
        length = len(outside.log())
        shop = Shop(space, "replacement").up()
        expect_ended(shop, Exchange(shop.login, outside, is_new=False), length, "restored")


if __name__ == "__main__":
    isolate()
    run_scenarios(clone, backtracked, replaced, setup=private_place)
