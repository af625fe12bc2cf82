#!/usr/bin/env python3
"""Measures branches on three machines. Run it alone, on a release build.

BOREALIS_MEBIBYTES is the size of the parent's table, and BOREALIS_BRANCHES the number of idle branches.
"""

import os
import statistics
import time

from machines import PAUSING, usage
from support.branches import branch, create_branch
from support.checks import equal
from support.login import DATABASE, PASSWORD, USER
from support.machines import Fleet, isolate
from support.scenarios import run_scenarios
from support.system import environment, run
from support.waiting import wait_until

MEBIBYTES, BRANCHES = int(os.environ.get("BOREALIS_MEBIBYTES", 15)), int(os.environ.get("BOREALIS_BRANCHES", 2))


def first_query(fleet: Fleet) -> None:
    """The time from the start of `borealis branch create` to the answer of the first query."""
    parent, times = fleet.create("shop"), []
    with environment(PGPASSWORD=PASSWORD):
        # Each unit of pgbench's scale takes 15 MiB.
        run("pgbench", "-iq", "-s", max(1, MEBIBYTES // 15), f"host={parent.host} user={USER} dbname={DATABASE}")
    parent.sql("CHECKPOINT")
    loaded = time.time()

    def is_archived() -> bool:
        latest = fleet.cluster("shop").get("LatestRestorableTime")
        return bool(latest and latest.timestamp() >= loaded)

    wait_until("the backup has the data", is_archived, 1, patience=1800)
    time.sleep(min(60, MEBIBYTES / 15))
    for number in range(3):
        began = time.monotonic()
        copy = create_branch(fleet, "shop", f"shop-{number}")
        equal(copy.sql("SELECT abalance FROM pgbench_accounts WHERE aid = 77777"), "0")
        times.append(round(time.monotonic() - began, 2))
        branch(fleet, "delete", f"shop-{number}")
    size = parent.sql("SELECT pg_size_pretty(pg_database_size(current_database()))")
    print(f"A branch of {size} answers after {statistics.median(times)} s (all: {times}; the target is 5 s).")


def idle_cost(fleet: Fleet) -> None:
    """Paused clusters are replaced with as many paused branches."""

    def report(what: str) -> None:
        wait_until("no cluster has a process", lambda: not fleet.hosts(), 1, patience=1800)
        time.sleep(5)
        cost = usage(fleet, min(60, 5 * BRANCHES))
        folders = [[one.directory for one in fleet.machines.values()], [fleet.work / "backups"]]
        disks, backups = (run("du", "-smc", *paths).split()[-2] for paths in folders)
        print(f"With {what}: {cost}, {disks} MiB on the machines and {backups} MiB of backups.", flush=True)

    fleet.create("shop", **PAUSING).sql("CREATE TABLE t (n int)")
    report("only the parent")
    for number in range(BRANCHES):
        fleet.create(f"idle{number}", **PAUSING)
    report(f"{BRANCHES} paused clusters")
    for number in range(BRANCHES):
        fleet.delete(f"idle{number}")
    for number in range(BRANCHES):
        create_branch(fleet, "shop", f"shop-{number}")
        fleet.rds.modify_db_cluster(DBClusterIdentifier=f"shop-{number}", **PAUSING)
    report(f"{BRANCHES} idle branches")


if __name__ == "__main__":
    isolate()
    run_scenarios(first_query, idle_cost, setup=Fleet)
