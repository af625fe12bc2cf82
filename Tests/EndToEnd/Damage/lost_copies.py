#!/usr/bin/env python3
"""Loses several copies of a volume permanently, and follows the advice of the messages."""

import argparse
import os
import re
import shutil
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from support.checks import expect
from support.hosts import Fleet, Place
from support.scenarios import run_in_parallel
from support.sessions import sql
from support.waiting import PATIENCE

OPTIONS = ("--readers", "0", "--backup-to", "none")
LOST = ("n0", "n1", "n3")
ROWS = 4000  # Each row has a kilobyte.


def create(place: Place) -> None:
    numbers = f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {ROWS})"
    sql(place, "CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, b)")
    sql(place, f"{numbers} REPLACE INTO t SELECT i, randomblob(1000) FROM n")


def contents(place: Place, endpoint: str = "cluster") -> object:
    return sql(place, "SELECT id, hex(substr(b, -8)) FROM t ORDER BY id", endpoint=endpoint)


def rewrite(place: Place, megabytes: int) -> object:
    """Produces that much log, and returns the resulting contents."""
    for _ in range(max(1, megabytes * 1000 // ROWS)):
        sql(place, "UPDATE t SET b = randomblob(1000)")
    return contents(place)


def folder(place: Place, node: str) -> Path:
    return Path(place.directory, f"zone-{'abc'[int(node[1:]) % 3]}", f"node-{node[1:]}")


def running(place: Place) -> set[str]:
    return {node["identifier"] for node in (place.status() or {}).get("nodes", []) if node["isRunning"]}


def wait_for(place: Place, field: str, count: int) -> None:
    place.fleet.until(f"{field} is {count}", lambda: (place.status() or {}).get("redundancy", {}).get(field) == count)


def zone_and_one(fleet: Fleet, megabytes: int) -> None:
    """The command in the error opens the cluster, and the lost disks stay unused when they return, even alone."""
    place = fleet.place("orders").up(*OPTIONS)
    create(place)
    wanted = rewrite(place, megabytes)
    expect("borealis down" in place.ask("declare-lost", *LOST, "--yes", fails=True), "a running cluster is not named")
    place.kill()
    for node in LOST:
        folder(place, node).rename(Path(fleet.work, node))
    said = place.ask("up", fails=True)
    expect("`borealis declare-lost DIR n0 n1 n3`" in said, said)
    expect("--yes" in place.ask("declare-lost", *LOST, fails=True), "no confirmation is required")
    expect("still running" in place.ask("declare-lost", *LOST, "n4", "--yes", fails=True), "n4 is not refused")
    place.ask("declare-lost", *LOST, "--yes")
    expect(contents(place.up()) == wanted, "commits were lost")
    wanted = rewrite(place, megabytes)
    place.kill()
    for node in LOST:
        Path(fleet.work, node).rename(folder(place, node))
    expect(contents(place.up()) == wanted, "the old disks have changed the data")
    others = running(place)
    expect(not others & set(LOST), "a lost node runs")
    place.kill()
    for node in others:
        folder(place, node).rename(Path(fleet.work, node))
    for said in (place.ask("up", fails=True), place.ask("declare-lost", *others, "--yes", fails=True)):
        expect("were declared lost" in said and "declare-lost DIR" not in said, said)
    for node in others:
        Path(fleet.work, node).rename(folder(place, node))
    expect(contents(place.up()) == wanted, "the refused declaration has changed the data")


def after_outage(fleet: Fleet, megabytes: int) -> None:
    """Two of the four copies are lost while a zone is given up; the second pair leaves only that zone's pages."""
    places = {lost: fleet.place("-".join(lost)).up(*OPTIONS) for lost in (("n0", "n3"), ("n0", "n1"))}
    for place in places.values():
        create(place)
        place.ask("chaos", "zone-down", "c")
    for lost, place in places.items():
        fleet.until("the zone is given up", partial(has_given_up_zone, place), 3 * PATIENCE)
        wanted = rewrite(place, min(megabytes, 400))  # The tail copies keep 512 MiB for the missing full copy.
        for node in lost:
            place.ask("chaos", "kill-node", node)
            shutil.rmtree(folder(place, node))
        place.ask("chaos", "zone-up", "c")
        command = f"`borealis declare-lost DIR {' '.join(lost)}`"
        fleet.until("the status names the command", partial(advises, place, command))
        place.kill()
        said = place.ask("up", fails=True)
        expect(command in said, said)
        place.ask("declare-lost", *lost, "--yes")
        expect(contents(place.up()) == wanted, "commits were lost")
        rewrite(place, 1)
        wait_for(place, "availableCopies", 6)
        place.stop()


def has_given_up_zone(place: Place) -> bool:
    time.sleep(1)  # Each call starts a process.
    return any(len(found.split(", ")) == 4 for found in re.findall("the copies are on (.*)", place.ask("events")))


def advises(place: Place, command: str) -> bool:
    return command in place.ask("status")


def spares(fleet: Fleet, megabytes: int) -> None:
    """An encrypted cluster returns to six copies, and then survives the loss of another zone and one more copy."""
    fleet.tool("key", "create", f"{fleet.work}/key")
    place = fleet.place("orders").up(*OPTIONS, "--spares", "3", "--key", f"file:{fleet.work}/key")
    create(place)
    for lost in (LOST, ("n2", "n4", "n5")):
        wait_for(place, "availableCopies", 6)
        wanted = rewrite(place, megabytes)
        place.kill()
        for node in lost:
            shutil.rmtree(folder(place, node))
        place.ask("declare-lost", *lost, "--yes")
        expect(contents(place.up()) == wanted, "commits were lost")


def two_full_copies(fleet: Fleet, megabytes: int) -> None:
    """A tail copy becomes a full one, which has all pages when the last original one is lost too."""
    place = fleet.place("orders").up(*OPTIONS)
    create(place)
    rewrite(place, 40)
    for node in ("n0", "n1"):
        place.ask("chaos", "kill-node", node)
        shutil.rmtree(folder(place, node))
    wanted = rewrite(place, megabytes)
    fleet.until("the copy is complete", lambda: re.search("(?s)second one.*the copies are on", place.ask("events")))
    place.kill()
    place.up()
    wait_for(place, "availableFullCopies", 2)
    place.ask("chaos", "kill-node", "n2")
    expect(contents(place) == wanted, "the new full copy has other data")


def hosts(fleet: Fleet, megabytes: int) -> None:
    """Running hosts continue after the declaration, and a machine that returns stops its nodes."""
    fleet.join()
    a, b, c = fleet.machines
    for machine in fleet.machines:
        machine.start()
    create(fleet.whole())
    wanted = rewrite(fleet.writer(), megabytes)
    a.kill()
    b.kill("node")
    shutil.rmtree(b.directory + ".node/node-1")
    b.start("node")
    fleet.until("three nodes run", lambda: running(c) == {"n2", "n4", "n5"})
    expect("still running" in c.ask("declare-lost", *LOST, "n4", "--yes", fails=True), "n4 is not refused")
    c.ask("declare-lost", *LOST, "--yes")
    expect(contents(fleet.writer([b, c])) == wanted, "commits were lost")
    former = fleet.writer([b, c])
    former.kill("host")
    expect(contents(fleet.writer([c if former is b else b])) == wanted, "a failover on three copies lost commits")
    former.start("host")
    a.start("node")
    fleet.until("the lost nodes have stopped", lambda: "n0 was declared lost" in str(c.status()))
    wanted = rewrite(fleet.writer([b, c]), megabytes)
    a.kill()
    a.wipe("node")
    a.start("node", options=["--replace"])
    wait_for(c, "availableCopies", 5)
    expect(contents(fleet.writer([b, c])) == wanted, "the replacement has changed the data")


def regions(fleet: Fleet, megabytes: int) -> None:
    """The primary Region and then the secondary continue on three copies, and can still exchange their roles."""
    first, second = (f"{fleet.network.addresses[name]}:7401" for name in "ab")
    primary = fleet.place("a").up("--backup-to", "none", "--region", "a", "--listen", first)
    create(primary)
    secondary = fleet.place("b").up("--backup-to", "none", "--follow", first, "--listen", second)

    def replicate(source: Place, target: Place) -> object:
        wanted = rewrite(source, megabytes)
        fleet.until(f"Region {target.name} has every commit", lambda: contents(target, "reader") == wanted)
        return wanted

    for place in (primary, secondary):
        wanted = replicate(primary, secondary)
        place.kill()
        for node in LOST:
            shutil.rmtree(folder(place, node))
        said = place.ask("up", fails=True)
        expect("`borealis declare-lost DIR n0 n1 n3`" in said, said)
        place.ask("declare-lost", *LOST, "--yes")
        expect(contents(place.up(), "reader") == wanted, f"Region {place.name} has lost commits")
    replicate(primary, secondary)
    secondary.ask("global switchover")
    replicate(secondary, primary)


def main(description: str, *functions: Callable[[Fleet, int], None]) -> None:
    """Runs the scenarios that the command line selects, and fails afterward if any of them has failed."""
    scenarios = {one.__name__.replace("_", "-"): one for one in functions}
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("binary")
    parser.add_argument("scenarios", nargs="*", help=f"any of {', '.join(scenarios)}; all by default")
    parser.add_argument("--megabytes", type=int, default=8, help="the log of each step; 1300 exceeds a node's log")
    options = parser.parse_intermixed_args()
    if unknown := set(options.scenarios) - set(scenarios):
        parser.error(f"unknown scenarios: {', '.join(sorted(unknown))}")

    def run(name: str) -> None:
        with Fleet(os.path.realpath(options.binary), "sqlite") as fleet:
            scenarios[name](fleet, options.megabytes)

    # Small scenarios mostly wait for timeouts, so they run at the same time.
    run_in_parallel(run, options.scenarios or scenarios, 5 if options.megabytes <= 100 else 1)


if __name__ == "__main__":
    main(__doc__, zone_and_one, after_outage, spares, two_full_copies, hosts, regions)
