#!/usr/bin/env python3
"""Zeroes much of a full copy, adds a second fault, and checks what the cluster reports and whether the rows survive."""

import argparse
import json
import os
import shutil
import signal
import sys
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
from support.checks import contains, expect
from support.directory import Workspace
from support.waiting import wait_until

CHUNK = 16 << 20
FULL_COPIES = {"n0": "zone-a/node-0", "n1": "zone-b/node-1", "n2": "zone-c/node-2"}
DIGEST = "SELECT count(*), sum(id * unicode(hex(substr(b, 500, 1)))) FROM a"


def status(workspace: Workspace) -> dict[str, Any]:
    return workspace.objects("status", "db")[0]


def whole_copies(workspace: Workspace) -> int:
    return status(workspace)["redundancy"]["wholeFullCopies"]


def critical_reasons(workspace: Workspace) -> set[str]:
    findings = json.loads(workspace.run(workspace.binary, "check", "db", "--json", code=2).stdout)["findings"]
    return {one["reason"] for one in findings if one["severity"] == "critical"}


def load(workspace: Workspace, megabytes: int) -> str:
    """Starts a cluster with a table of this size, and returns the digest of its rows."""
    workspace.up("db", "--readers", "0", "--backup-to", "none")
    workspace.sql("db", "CREATE TABLE a (id INTEGER PRIMARY KEY, b BLOB)")
    numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000)"
    for first in range(0, megabytes * 1000, 5000):
        workspace.sql("db", f"{numbers} INSERT INTO a SELECT {first} + i, randomblob(1000) FROM n")
    wait_until("the log is coalesced", lambda: status(workspace)["nodes"][0]["uncoalescedBytes"] <= CHUNK)
    expect(whole_copies(workspace) == 3, "a healthy cluster does not have three whole copies")
    return workspace.sql("db", DIGEST)


def zero_pages() -> None:
    """Zeroes a quarter of each chunk of n0, and keeps the first pages, which a start of the cluster needs."""
    log = Path("db", FULL_COPIES["n0"], "log")
    with log.open("r+b") as file:
        for start in range(0, log.stat().st_size - CHUNK + 1, CHUNK):
            file.seek(start + CHUNK // 4)
            file.write(bytes(CHUNK // 4))


def chaos(workspace: Workspace, fault: str, *nodes: str) -> None:
    for node in nodes:
        workspace.tool("chaos", "db", fault, node)


def lose_other_copies(workspace: Workspace, digest: str) -> None:
    wait_until("n0 has every record", lambda: status(workspace)["nodes"][0]["lagRecords"] == 0)
    workspace.stop("db")
    for node in ("n1", "n2"):
        shutil.rmtree(Path("db", FULL_COPIES[node]))
    workspace.up("db")
    expect(workspace.sql("db", DIGEST) == digest, "the rows have changed")
    expect(workspace.sql("db", "PRAGMA integrity_check") == "ok", "the database is corrupt")


def requested(workspace: Workspace, digest: str) -> None:
    """After `borealis scrub`, the repaired copy alone has every row."""
    contains(workspace.tool("scrub", "db", "n9", code=1), "'n9' is not a storage node")
    zero_pages()
    contains(workspace.tool("scrub", "db"), "n0 is whole; damaged blocks repaired", "n5 is whole")
    contains(workspace.tool("status", "db"), "3 of 3 full copies whole")
    chaos(workspace, "kill-node", "n1", "n2")
    expect("too-few-full-copies" in critical_reasons(workspace), "a single full copy is not critical")
    contains(workspace.tool("scrub", "db", "n1", code=1), "n1 was not verified")
    lose_other_copies(workspace, digest)


def restarted(workspace: Workspace, digest: str) -> None:
    """A crash interrupts the repair, which then continues without a command."""
    zero_pages()
    workspace.launch("scrub", workspace.binary, "scrub", "db", "n0")
    wait_until("n0 finds damage", lambda: status(workspace)["nodes"][0]["damageRepaired"], 0.1)
    workspace.stop("scrub")
    workspace.stop("db", signal.SIGKILL)
    workspace.up("db")
    wait_until("all copies are whole", lambda: whole_copies(workspace) == 3)
    lose_other_copies(workspace, digest)


def stopped(workspace: Workspace, digest: str) -> None:
    """The damage happens while the node is down, so its start has to skip megabytes of the log."""
    workspace.stop("db", signal.SIGKILL)
    zero_pages()
    workspace.up("db")
    contains(workspace.tool("scrub", "db", "n0"), "n0 is whole")
    lose_other_copies(workspace, digest)


def unrepaired(workspace: Workspace, digest: str) -> None:
    """Damage on the last full copy is critical until the others return. This takes more than a minute."""
    # The restart empties the writer's cache, from which the pages would otherwise be repaired.
    workspace.stop("db")
    workspace.up("db")
    chaos(workspace, "kill-node", "n1", "n2")
    zero_pages()
    contains(workspace.tool("scrub", "db", "n0", code=1), "n0 has damage that could not be repaired")
    reasons = critical_reasons(workspace)
    expect({"too-few-full-copies", "damage-unrepaired"} <= reasons, f"only {reasons} are critical")
    chaos(workspace, "kill-node", "n0")
    chaos(workspace, "start-node", "n0")
    expect(status(workspace)["nodes"][0]["isUnverified"], "the restart has forgotten the damage")
    chaos(workspace, "start-node", "n1", "n2")
    wait_until("n0 is whole", lambda: not status(workspace)["nodes"][0]["isUnverified"])
    lose_other_copies(workspace, digest)


def replaced(workspace: Workspace, digest: str) -> None:
    """A lost node counts until a spare has replaced it, and afterward only if it is named."""
    workspace.stop("db")
    shutil.rmtree(Path("db", FULL_COPIES["n0"]))
    workspace.up("db")
    contains(workspace.tool("scrub", "db", code=1), "not known to be whole: n0")
    workspace.stop("db")
    workspace.tool("set", "db", "spares=3")
    workspace.up("db")
    wait_until("n0 is replaced", lambda: status(workspace)["nodes"][0]["segments"] == 0)
    wait_until("all copies are whole", lambda: whole_copies(workspace) == 3)
    contains(workspace.tool("scrub", "db"), "n0 is ignored", "n6 is whole")
    contains(workspace.tool("scrub", "db", "n0", code=1), "n0 was not verified")
    contains(workspace.tool("status", "db"), "retired")
    workspace.tool("check", "db", "--ignore", "backup-disabled,disk-nearly-full")
    expect(workspace.sql("db", DIGEST) == digest, "the rows have changed")


def flip(path: Path, offset: int) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 1]))


def journals(workspace: Workspace, digest: str) -> None:
    """Damage that only a start would find is repaired by a scrub, and what stays damaged fails the scrub."""
    for directory in FULL_COPIES.values():
        flip(max(Path("db", directory).glob("journal-?"), key=lambda path: path.stat().st_size), 1068)
    for name in ("volume.id", "volume.meta"):
        flip(Path("db", name), 10)
    contains(workspace.tool("scrub", "db"), *(f"{node} is whole; damaged blocks repaired: 1" for node in FULL_COPIES))
    flip(Path("db/cluster.json"), 0)
    contains(workspace.tool("scrub", "db", "n3", code=1), "n3 was not verified", "cluster.json", "or delete it")
    Path("db/cluster.json").unlink()
    contains(workspace.tool("scrub", "db", "n3"), "n3 is whole")
    workspace.stop("db")
    workspace.up("db")
    contains(workspace.tool("scrub", "db"), *(f"n{number} is whole" for number in range(6)))
    found = [node["damageFound"] for node in status(workspace)["nodes"]]
    expect(not any(found), f"the nodes have found damage after the restart: {found}")
    lose_other_copies(workspace, digest)


def main() -> None:
    scenarios = {one.__name__: one for one in (requested, restarted, stopped, unrepaired, replaced, journals)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.realpath)
    parser.add_argument("scenarios", nargs="*", help=f"any of {', '.join(scenarios)} (default: the first two)")
    parser.add_argument("--megabytes", type=int, default=35, help="the size of the table (default: 35)")
    arguments = parser.parse_args()
    if unknown := set(arguments.scenarios) - set(scenarios):
        parser.error(f"unknown scenarios: {', '.join(sorted(unknown))}")
    for name in arguments.scenarios or ["requested", "restarted"]:
        with Workspace(arguments.binary) as workspace:
            scenarios[name](workspace, load(workspace, arguments.megabytes))
        print(f"ok {name}", flush=True)


if __name__ == "__main__":
    main()
