#!/usr/bin/env python3
"""Replication with outside PostgreSQL servers across upgrades from release 0.5.0 and rollbacks to it.

Usage: postgresql_releases.py BINARY OLD
"""

import os
import signal
import sys

from postgresql_partners import ENDED, Exchange, Shop, expect_ended, rows
from support.checks import equal
from support.directory import Workspace
from support.outside_postgresql import OutsidePostgreSQL


def run(space: Workspace, new: str, old: str) -> None:
    def change(shop: Shop, binary: str, how: signal.Signals = signal.SIGTERM) -> None:
        space.stop(shop.name, how)
        space.binary = binary
        shop.up()

    def backtrack(shop: Shop, snapshot: str) -> None:
        shop.ask("backtrack", "--to", f"snapshot:{snapshot}", "--yes")

    def upgrade(shop: Shop, exchange: Exchange, how: signal.Signals) -> None:
        events = shop.events(ENDED)
        with OutsidePostgreSQL(shop.login) as standby:
            with exchange.load():
                change(shop, new, how)
            exchange.flows()
            standby.sees(rows("sent"), shop.login.sql(rows("sent")))
        equal(shop.events(ENDED), events)

    # A clone of the old release, which still inherits its pages, is no fresh copy.
    space.binary = old
    Shop(space, "source").create()
    space.tool("clone", "source", "shop", "--live", "--replication", "single")
    space.stop("source")
    shop = Shop(space).up()
    shop.ask("snapshot", "empty")
    with OutsidePostgreSQL() as outside:
        exchange = Exchange(shop.login, outside)
        shop.ask("snapshot", "old")
        upgrade(shop, exchange, signal.SIGKILL)

        # A backtrack to a state of the old release is a rewind, and that release runs on the new timeline.
        length = len(outside.log())
        backtrack(shop, "old")
        expect_ended(shop, exchange, length, "backtracked")
        with exchange.load():
            change(shop, old)
        shop.ask("failover")
        exchange.flows()

    # Replication that was set up after a backtrack of the old release continues.
    backtrack(shop, "empty")
    with OutsidePostgreSQL() as outside:
        exchange = Exchange(shop.login, outside)
        upgrade(shop, exchange, signal.SIGTERM)

        # A replacement that the old release has restored but never started is a rewind.
        shop.ask("snapshot", "latest-state")
        exchange.flows()
        space.stop("shop")
        length = len(outside.log())
        space.environment["BOREALIS_SUPERUSER_PASSWORD"] = shop.login.password
        space.run(old, "restore", "shop", "replacement", "--replace", "--to", "snapshot:latest-state")
        expect_ended(Shop(space, "replacement").up(), exchange, length, "restored")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("The test was stopped."))
    binaries = [os.path.realpath(path) for path in sys.argv[1:]]
    with Workspace(binaries[0]) as workspace:
        run(workspace, *binaries)
    print("ok")
