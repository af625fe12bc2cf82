#!/usr/bin/env python3
"""returning_primary.py BINARY [SCENARIO...]: a primary Region starts without its secondary, or from an older copy."""

import glob
import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from support.checks import equal, expect
from support.hosts import Fleet, Place
from support.scenarios import run_scenarios
from support.sessions import sql

ROWS = "SELECT n FROM t ORDER BY n"


def rows(place: Place, endpoint: str = "cluster") -> list[int]:
    return [int(row[0]) for row in sql(place, ROWS, endpoint=endpoint)]


def insert(primary: Place, number: int, secondary: Place | None = None) -> None:
    sql(primary, f"INSERT INTO t VALUES ({number}) ON CONFLICT DO NOTHING")
    if secondary:
        await_states(secondary, **{primary.name: "writing", secondary.name: "following"})
        primary.fleet.until(f"{secondary.name} has row {number}", lambda: number in rows(secondary, "reader"))


def await_states(place: Place, **wanted: str) -> None:
    def states() -> dict[str, str]:
        return {one["name"]: one["state"] for one in json.loads(place.ask("global status", "--json"))["regions"]}

    place.fleet.until(f"{place.name} reports {wanted}", lambda: states() == wanted)


def command(region: str) -> str:
    return f"`borealis global failover DIRECTORY {region} --allow-data-loss`"


def expect_waiting(primary: Place, *advice: str) -> None:
    """Expects that `status`, `check` and the refusal of a client all name the ways out."""
    check = primary.ask("check", fails=True)
    expect("critical no-writer" in check, check)
    refusal = primary.ask("sql --cluster", "INSERT INTO t VALUES (99)", fails=True)
    for said in (primary.ask("status"), check, refusal):
        expect(all(command(region) in " ".join(said.split()) for region in advice), said)


def roll_back(fleet: Fleet) -> tuple[Place, Place]:
    """Returns a stopped primary that has row 1 again, and a stopped secondary that also has row 2."""
    eu, us = fleet.place("eu"), fleet.place("us")
    first, second = (f"{fleet.network.addresses[name]}:7401" for name in "ab")
    eu.up("--engine", fleet.engine, "--region", "eu", "--listen", first, "--replication", "single", "--readers", "0")
    us.up("--follow", first, "--listen", second, "--replication", "single", "--readers", "0")
    sql(eu, "CREATE TABLE IF NOT EXISTS t (n int PRIMARY KEY)")
    insert(eu, 1, us)
    eu.stop()
    subprocess.run(["cp", "-a", eu.directory, eu.directory + ".old"], check=True)
    insert(eu.up(), 2, us)
    eu.kill()
    us.stop()
    fleet.unmount(eu.directory)
    shutil.rmtree(eu.directory)
    Path(eu.directory + ".old").rename(eu.directory)
    return eu, us


def saved_rows(place: Place) -> list[int]:
    (note,) = place.fleet.until("a snapshot is made", lambda: glob.glob(place.directory + "/diverged-*.txt"))
    words = re.findall(r"`borealis (at .*?)`", Path(note).read_text())[0].split()
    return [int(word) for word in re.findall(r"^\d+$", place.fleet.tool(*words, "--mode", "csv", "--", ROWS), re.M)]


def keep_secondary(binary: str, engine: str = "sqlite") -> None:
    """The primary waits, writes on an operator's word until its LSNs pass the secondary's, and gives way."""
    with Fleet(binary, engine) as fleet:
        eu, us = roll_back(fleet)
        await_states(eu.up(), eu="waiting", us="silent")
        expect_waiting(eu, "eu")
        expect("needs --allow-data-loss" in eu.ask("global failover", "eu", fails=True), "the wait ends unasked")
        eu.ask("global failover", "eu", "--allow-data-loss")
        for number in range(10, 60):
            insert(eu, number)
        eu.kill()
        fleet.unmount(eu.directory)
        insert(eu.up("--no-wait-for-secondary"), 60)

        await_states(us.up(), eu="waiting", us="waiting")
        expect_waiting(eu, "us", "eu")
        expect(command("us") in us.ask("check", fails=True), "the secondary does not report the problem")
        expect(command("us") in us.ask("global switchover", fails=True), "a switchover does not name the ways out")
        us.ask("global failover", "--allow-data-loss")
        insert(us, 3, eu)
        equal((rows(us), rows(eu, "reader"), saved_rows(eu)), ([1, 2, 3], [1, 2, 3], [1, *range(10, 61)]))


def keep_primary(binary: str, engine: str = "sqlite") -> None:
    """The primary remembers that it is behind, and overwrites its secondary only after a decision and a snapshot."""
    with Fleet(binary, engine) as fleet:
        eu, us = roll_back(fleet)
        us.up()
        await_states(eu.up(), eu="waiting", us="waiting")
        for place in (us, eu):
            place.stop()
        await_states(eu.up("--no-wait-for-secondary"), eu="waiting", us="silent")
        expect(command("us") in eu.ask("check", fails=True), "the primary has forgotten that it is behind")
        said = eu.ask("global failover", "eu", fails=True)
        expect("The commits of us that eu lacks leave the database" in said, said)
        eu.ask("global failover", "eu", "--allow-data-loss")
        insert(eu, 3, us.up())
        equal((rows(eu), rows(us, "reader"), saved_rows(us)), ([1, 3], [1, 3], [1, 2]))


def postgresql(binary: str) -> None:
    keep_secondary(binary, "postgresql")
    keep_primary(binary, "postgresql")


if __name__ == "__main__":
    run_scenarios(keep_secondary, keep_primary, postgresql)
