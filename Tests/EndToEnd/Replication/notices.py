#!/usr/bin/env python3
"""A backtrack names the replication that it will end before it asks, and a metric counts the failures afterward.

Usage: notices.py BINARY [SCENARIO...]
"""

import urllib.request

from postgresql_partners import FEED, SLOT, Shop
from support.checks import contains, expect
from support.directory import Workspace
from support.scenarios import run_scenarios
from support.system import free_port
from support.waiting import wait_until

QUESTION = ("backtrack", "--to", "snapshot:before")


def add_replication(shop: Shop) -> None:
    shop.login.sql("SELECT pg_create_logical_replication_slot('export', 'pgoutput')")
    shop.login.sql("CREATE SUBSCRIPTION feed CONNECTION 'host=127.0.0.1' PUBLICATION feed WITH (connect = off)")
    shop.reports(export="idle", feed="stopped")


def paused(space: Workspace) -> None:
    """A cluster without replication gets no notice, and a paused one is resumed so that its writer can be asked."""
    shop = Shop(space).create("--class", "serverless 0-1 pause 3s")
    shop.ask("snapshot", "before")
    said = shop.ask(*QUESTION, code=1)
    expect("replication" not in said, said)
    add_replication(shop)
    wait_until("the cluster pauses", lambda: shop.status().get("isPaused"))
    contains(shop.ask(*QUESTION, code=1), f"  - {SLOT}\n", f"  - {FEED}\n", "nothing was changed")
    shop.reports(export="idle", feed="stopped")


def metric(space: Workspace) -> None:
    shop, port = Shop(space).create(), free_port()
    space.stop(shop.name)
    shop.up("--metrics", str(port))

    def await_failures(count: int) -> None:
        def is_shown() -> bool:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                f"http://127.0.0.1:{port}/metrics"
            ) as page:
                lines = page.read().decode().splitlines()
            values = [line.split()[-1] for line in lines if line.startswith("borealis_external_replication_failures")]
            return [float(value) for value in values] == [count]

        wait_until(f"the metric is {count}", is_shown)

    add_replication(shop)
    shop.ask("snapshot", "before")
    await_failures(0)
    contains(shop.ask(*QUESTION, "--yes"), SLOT, FEED, "Backtrack complete")
    await_failures(2)
    shop.login.sql("SELECT pg_drop_replication_slot('export')")
    await_failures(1)


if __name__ == "__main__":
    run_scenarios(paused, metric, setup=Workspace)
