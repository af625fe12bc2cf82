#!/usr/bin/env python3
"""Damages one page on every remaining full copy, and then loses storage nodes.

With a backup, the page must return to all copies. Without one, only the reads of that page may fail.
"""

import argparse
import mmap
import shutil
from collections.abc import Callable
from pathlib import Path

from support.checks import contains, expect
from support.directory import Workspace
from support.waiting import wait_until

MARKER = b"pQ7x-Kd2Zr9_Wm4T"
FULL_COPIES = ["zone-a/node-0", "zone-b/node-1", "zone-c/node-2"]
MARKED = "SELECT hex(b) FROM marked"
OTHERS = "SELECT count(*), sum(unicode(hex(substr(b, -1)))) FROM others"


def is_coalesced(work: Workspace, name: str) -> bool:
    return all(node["uncoalescedBytes"] <= 16 << 20 for node in work.objects("status", name)[0]["nodes"])


def are_replaced(work: Workspace, name: str) -> bool:
    nodes = work.objects("status", name)[0]["nodes"]
    return all(node["segments"] == 0 for node in nodes if node["identifier"] in ("n0", "n1"))


def load(work: Workspace, name: str, backup: str, megabytes: int) -> tuple[str, str]:
    """Creates and stops a cluster, and returns the results of the two queries."""
    work.up(name, "--readers", "0", "--spares", "3", "--backup-to", backup)
    work.sql(name, "CREATE TABLE others (id INTEGER PRIMARY KEY, b BLOB)")
    work.sql(name, "CREATE TABLE marked (id INTEGER PRIMARY KEY, b BLOB)")
    work.sql(name, f"INSERT INTO marked VALUES (1, CAST(x'{MARKER.hex()}' || randomblob(3000) AS BLOB))")
    rows = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10000)"
    for _ in range(megabytes // 10):
        work.sql(name, f"{rows} INSERT INTO others SELECT NULL, randomblob(1000) FROM n")
    if backup != "none":
        work.tool("snapshot", name, "loaded")
    wait_until("the marked page is coalesced", lambda: is_coalesced(work, name))
    results = work.sql(name, MARKED), work.sql(name, OTHERS)
    work.stop(name)
    return results


def damage(node: Path) -> None:
    """Flips a bit behind every occurrence of the marker."""
    count = 0
    for path in (node / "log", node / "pages"):
        if not path.exists() or path.stat().st_size == 0:
            continue
        with path.open("r+b") as file, mmap.mmap(file.fileno(), 0) as data:
            at = -1
            while (at := data.find(MARKER, at + 1)) >= 0:
                data[at + 100] ^= 1
                count += 1
    expect(count > 0, f"{node} does not have the marked page")


def rebuild_and_lose_the_source(work: Workspace, name: str, is_repaired: Callable[[], bool]) -> None:
    """Rebuilds two full copies from a damaged one, and then starts the cluster without that one."""
    damage(Path(name, FULL_COPIES[2]))
    for node in FULL_COPIES[:2]:
        shutil.rmtree(Path(name, node))
    work.up(name)
    wait_until("the lost nodes are replaced", lambda: are_replaced(work, name))
    wait_until("the damage is repaired", is_repaired)
    work.stop(name)
    shutil.rmtree(Path(name, FULL_COPIES[2]))
    work.up(name)


def query(work: Workspace, name: str, megabytes: int) -> None:
    """A query finds the damage, and afterward the page survives without the backup."""
    marked, _ = load(work, name, f"{name}-backup", megabytes)
    for node in FULL_COPIES:
        damage(Path(name, node))
    work.up(name)
    expect(work.sql(name, MARKED) == marked, "the restored row differs")
    wait_until("the restored page is logged", lambda: "was read from the backup" in work.log(name))
    work.stop(name)
    shutil.rmtree(f"{name}-backup")
    work.up(name)
    expect(work.sql(name, MARKED) == marked, "the row differs after the loss of the backup")


def rebuild(work: Workspace, name: str, megabytes: int) -> None:
    """A rebuild finds the damage, and the backup supplies the page."""
    expected = load(work, name, f"{name}-backup", megabytes)
    rebuild_and_lose_the_source(work, name, lambda: "was read from the backup" in work.log(name))
    expect((work.sql(name, MARKED), work.sql(name, OTHERS)) == expected, "the rebuilt copies differ")
    expect(work.sql(name, "PRAGMA integrity_check") == "ok", "the database is corrupt")


def no_backup(work: Workspace, name: str, megabytes: int) -> None:
    """A rebuild copies all other pages, and a read of the lost page fails with an explanation."""
    _, others = load(work, name, "none", megabytes)
    rebuild_and_lose_the_source(work, name, lambda: True)
    expect(work.sql(name, OTHERS) == others, "the intact table differs")
    contains(work.tool("sql", "--cluster", name, MARKED, code=1), "no reachable copy can read the page")
    work.sql(name, "INSERT INTO others VALUES (NULL, x'00')")


SCENARIOS = {"query": query, "rebuild": rebuild, "no-backup": no_backup}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--scenario", choices=SCENARIOS, action="append")
    parser.add_argument("--megabytes", type=int, default=40, help="the size of the database, at least 40")
    arguments = parser.parse_args()
    with Workspace(arguments.binary) as work:
        for name in arguments.scenario or SCENARIOS:
            SCENARIOS[name](work, name, max(40, arguments.megabytes))
            work.stop(name)
            print(f"{name}: passed", flush=True)


if __name__ == "__main__":
    main()
