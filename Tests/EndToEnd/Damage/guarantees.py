#!/usr/bin/env python3
"""Tries the rows of the tables in Guarantees.md that no other script tries.

The nodes n0 to n2 have the full copies, n3 to n5 have the tail copies, and the others are spares. A node's number
modulo three gives its zone.
"""

import contextlib
import re
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
from lost_copies import LOST, OPTIONS, contents, create, folder, main, rewrite, wait_for
from support.checks import expect
from support.hosts import Fleet, Place
from support.sessions import Refusal, session, sql
from support.waiting import PATIENCE


def start(fleet: Fleet, megabytes: int, *options: str) -> tuple[Place, object]:
    """Returns a running cluster and its contents."""
    place = fleet.place("orders").up(*OPTIONS, *options)
    create(place)
    sql(place, "CREATE TABLE IF NOT EXISTS marks (n INTEGER PRIMARY KEY)")
    return place, rewrite(place, megabytes)


def chaos(place: Place, fault: str, *nodes: str) -> None:
    for node in nodes:
        place.ask("chaos", fault, node)


def lose(place: Place, *nodes: str) -> None:
    chaos(place, "kill-node", *nodes)
    for node in nodes:
        folder(place, node).rename(Path(place.fleet.work, node))


def status_of(place: Place, node: str) -> dict[str, Any]:
    return next(one for one in place.fleet.until("a status", place.status)["nodes"] if one["identifier"] == node)


def catch_up(place: Place, *nodes: str) -> None:
    def is_current(node: str) -> bool:
        status = status_of(place, node)
        return status["isRunning"] and status["segments"] > 0 and status["lagRecords"] == 0

    place.fleet.until(f"{nodes} have all records", lambda: all(map(is_current, nodes)))


def events(place: Place) -> str:
    time.sleep(1)  # The callers poll, and each call starts a process.
    return place.ask("events")


def wait_for_event(place: Place, pattern: str) -> None:
    place.fleet.until(f"an event matches '{pattern}'", lambda: re.search(pattern, events(place), re.S), 3 * PATIENCE)


def wait_for_members(place: Place, nodes: str) -> None:
    def members() -> list[str]:
        return sorted(["", *re.findall("the copies are on (.*)", events(place))][-1].split(", "))

    place.fleet.until(f"the copies are on {nodes}", lambda: members() == sorted(nodes.split()), 3 * PATIENCE)


def reopen(place: Place, wanted: object) -> None:
    """Kills and starts the cluster, so that the contents come from the storage nodes."""
    place.kill()
    expect(contents(place.up()) == wanted, "commits were lost")


def lose_quorum(place: Place, wanted: object, *nodes: str) -> str:
    """Expects that reads continue and commits wait after this loss, and returns the error of the next start."""
    place.stop()
    sql(place.up(), "REPLACE INTO marks VALUES (0)")  # The restart has emptied the writer's cache.
    catch_up(place, "n0", "n1", "n2")
    lose(place, *nodes)
    expect(wanted is None or contents(place) == wanted, "the running writer reads other data")
    command = [place.binary, "sql", "--cluster", place.directory, "INSERT INTO marks VALUES (1)"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as client:
        time.sleep(5)
        code = client.poll()
        client.kill()
    expect(code is None, f"a commit without a write quorum has ended with {code}")
    place.kill()
    said = place.ask("up", fails=True)
    expect(all(node in said for node in nodes), f"the missing copies are not listed: {said}")
    return said


def outcomes(fleet: Fleet, megabytes: int) -> None:
    """A known failure has no effect. An unknown outcome is all or nothing, and the first check of it is final."""
    place, _ = start(fleet, megabytes)
    for fault, is_known in (("kill-writer", True), ("kill-during-commit", False)):
        line = session(place, "cluster")
        line.run("BEGIN")
        line.run("INSERT INTO marks VALUES (1)")
        place.ask("chaos", fault)
        try:
            line.run("INSERT INTO marks SELECT id + 1 FROM t")
            line.run("COMMIT")
            expect(False, f"the transaction has succeeded after {fault}")
        except Refusal as error:
            expect(error.is_known == is_known, f"{fault}: {error}")
        line.close()
        found = sql(place, "SELECT count(*) FROM marks")
        is_complete = found == sql(place, "SELECT count(*) + 1 FROM t")
        expect(found == [["0"]] or (is_complete and not is_known), f"{fault} has left {found} rows")
        place.kill()
        expect(sql(place.up(), "SELECT count(*) FROM marks") == found, "the outcome has changed")


def one_or_two(fleet: Fleet, megabytes: int) -> None:
    """Everything continues without one copy, and without its whole zone."""
    place, _ = start(fleet, megabytes)
    for node in ("n0", "n3"):
        lose(place, node)
        reopen(place, rewrite(place, megabytes))


def zone_and_one(fleet: Fleet, megabytes: int) -> None:
    """A running writer loses a zone and one more copy."""
    place, wanted = start(fleet, megabytes)
    expect("declare-lost" in lose_quorum(place, wanted, *LOST), "the error does not name the command")
    place.ask("declare-lost", *LOST, "--yes")
    reopen(place, wanted)


def three_tails(fleet: Fleet, megabytes: int) -> None:
    """Everything continues on the three full copies."""
    place, _ = start(fleet, megabytes)
    lose(place, "n3", "n4", "n5")
    reopen(place, rewrite(place, megabytes))


def three_zones(fleet: Fleet, megabytes: int) -> None:
    """After a loss in every zone, the declaration adds spares, whose copies then suffice without the last full one."""
    place, wanted = start(fleet, megabytes)
    said = lose_quorum(place, wanted, "n0", "n1", "n5")
    expect("`borealis declare-lost DIR n0 n1 n5`" in said, said)
    place.ask("declare-lost", "n0", "n1", "n5", "--yes")
    folder(place, "n2").rename(Path(fleet.work, "n2"))
    expect(contents(place.up()) == wanted, "commits were lost")
    reopen(place, rewrite(place, megabytes))


def restore_after(fleet: Fleet, megabytes: int, *nodes: str) -> None:
    place, wanted = start(fleet, megabytes, "--backup-to", f"{fleet.work}/backup")
    place.ask("snapshot", "loaded")
    lose_quorum(place, None, *nodes)
    place.ask("declare-lost", *nodes, "--yes", fails=True)
    restored = fleet.place("restored")
    fleet.tool("restore", f"{fleet.work}/backup", restored.directory)
    expect(contents(restored.up()) == wanted, "the backup has other data")


def three_full(fleet: Fleet, megabytes: int) -> None:
    """Without a full copy, the volume stays closed, and the backup has the data."""
    restore_after(fleet, megabytes, "n0", "n1", "n2")


def four(fleet: Fleet, megabytes: int) -> None:
    """Without a read quorum, the volume stays closed, and the backup has the data."""
    restore_after(fleet, megabytes, "n0", "n1", "n3", "n4")


def outage(fleet: Fleet, megabytes: int) -> None:
    """A copy that returns fetches what it has missed, and then serves as the only full copy."""
    place, _ = start(fleet, megabytes)
    chaos(place, "kill-node", "n0")
    wanted = rewrite(place, megabytes)
    chaos(place, "start-node", "n0")
    catch_up(place, "n0")
    lose(place, "n1", "n2")
    reopen(place, wanted)


def replaced(fleet: Fleet, megabytes: int) -> None:
    """Spares replace two nodes. One of those returns, deletes its copy, and later serves as a spare."""
    place, _ = start(fleet, megabytes, "--spares", "3")
    chaos(place, "kill-node", "n0")
    lose(place, "n1")
    wanted = rewrite(place, megabytes)
    wait_for_members(place, "n2 n3 n4 n5 n6 n7")
    chaos(place, "start-node", "n0")
    fleet.until("n0 has deleted its copy", lambda: status_of(place, "n0")["segments"] == 0)
    lose(place, "n6")
    wait_for_members(place, "n0 n2 n3 n4 n5 n7")
    lose(place, "n2", "n7")
    reopen(place, wanted)


def stall_replacement(place: Place) -> None:
    """Stops n0, and stops its spare n6 so much later that repair still chooses it, but it cannot copy anything."""
    chaos(place, "kill-node", "n0")
    time.sleep(6)
    chaos(place, "kill-node", "n6")
    wait_for_event(place, "replacing it with n6")


def abandoned(fleet: Fleet, megabytes: int) -> None:
    """A copy returns before its replacement is complete."""
    place, wanted = start(fleet, megabytes, "--spares", "3")
    stall_replacement(place)
    chaos(place, "start-node", "n0")
    wait_for_members(place, "n0 n1 n2 n3 n4 n5")
    wait_for_event(place, "available again; reverting")
    reopen(place, wanted)


def spare_lost(fleet: Fleet, megabytes: int) -> None:
    """The spare is lost before it is complete, and the next one takes its place."""
    place, _ = start(fleet, megabytes, "--spares", "4")
    stall_replacement(place)
    wanted = rewrite(place, megabytes)
    wait_for_members(place, "n1 n2 n3 n4 n5 n9")
    lose(place, "n1", "n2")
    reopen(place, wanted)


def promoted(fleet: Fleet, megabytes: int) -> None:
    """A tail copy outside the zone of the last full copy becomes a full one, and stays so when the others return."""
    place, wanted = start(fleet, megabytes)
    chaos(place, "kill-node", "n0", "n1")
    wait_for_event(place, "second one on n[34].*the copies are on")
    chaos(place, "start-node", "n0", "n1")
    wait_for(place, "availableFullCopies", 4)
    reopen(place, wanted)
    wait_for(place, "availableFullCopies", 4)


def zone_returns(fleet: Fleet, megabytes: int) -> None:
    """Three of four copies commit while a zone is away, and the group has six again when it returns."""
    place, _ = start(fleet, megabytes)
    chaos(place, "zone-down", "c")
    wait_for_members(place, "n0 n1 n3 n4")
    chaos(place, "kill-node", "n3")
    wanted = rewrite(place, megabytes)
    chaos(place, "start-node", "n3")
    chaos(place, "zone-up", "c")
    wait_for_members(place, "n0 n1 n2 n3 n4 n5")
    catch_up(place, "n2", "n3", "n5")
    lose(place, "n0", "n1")
    reopen(place, wanted)


def corrupt(fleet: Fleet, megabytes: int) -> None:
    """A copy whose disk keeps losing its log, including the repairs, is replaced although it responds."""
    place, wanted = start(fleet, megabytes, "--spares", "3")
    catch_up(place, "n0", "n1", "n2")

    def is_replaced() -> bool:
        log = folder(place, "n0") / "log"
        subprocess.run(["fallocate", "--punch-hole", "--length", str(log.stat().st_size), log], check=True)
        if not status_of(place, "n0")["isUnverified"]:
            with contextlib.suppress(subprocess.TimeoutExpired):
                subprocess.run([place.binary, "scrub", place.directory, "n0"], capture_output=True, timeout=1)
        return "n0 is damaged; replacing it with n6" in place.said("up")

    fleet.until("n0 is being replaced", is_replaced, 3 * PATIENCE)
    wait_for_members(place, "n1 n2 n3 n4 n5 n6")
    lose(place, "n1", "n2")
    reopen(place, wanted)


if __name__ == "__main__":
    main(
        __doc__,
        zone_returns, zone_and_one, three_zones, three_full, four, outcomes, one_or_two, three_tails, outage, replaced,
        abandoned, spare_lost, promoted, corrupt,
    )  # fmt: skip
