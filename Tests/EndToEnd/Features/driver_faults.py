#!/usr/bin/env python3
"""driver_faults.py BOREALIS ENGINE...: each fault of `borealis chaos` reaches a client of the endpoint, or is refused.

With a database server, the client is psql or PyMySQL, and connects through the router.
"""

import contextlib
import os
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from typing import Any

sys.dont_write_bytecode = True
from support.checks import contains, expect
from support.hosts import Fleet, Place
from support.sessions import Refusal, session, sql

INSERT = "INSERT INTO marks VALUES (1)"


def writer(place: Place) -> dict[str, Any]:
    """Returns the writer once all instances are available."""

    def settled() -> dict[str, Any] | None:
        instances = (place.status() or {"instances": []})["instances"]
        if any(one["state"] != "available" for one in instances):
            return None
        return next((one for one in instances if one["role"] == "writer"), None)

    return place.fleet.until("all instances are available", settled)


@contextlib.contextmanager
def client(place: Place) -> Iterator[Any]:
    sql(place, INSERT)
    writer(place)
    with contextlib.closing(session(place)) as line:
        line.run(INSERT)
        yield line


def fails(line: Any) -> bool:
    try:
        line.run(INSERT)
    except Refusal:
        return True
    return False


def loses_the_connection(place: Place, fault: str, target: str | None = None) -> None:
    with client(place) as line:
        line.run("BEGIN")
        line.run(INSERT)
        place.ask("chaos", fault, *([writer(place)[target]] if target else []))
        place.fleet.until(f"{fault} reaches the client", lambda: fails(line))


def during_commit(place: Place) -> None:
    with client(place) as line:
        is_refused = place.fleet.engine != "sqlite"
        said = place.ask("chaos", "kill-during-commit", fails=is_refused)
        if is_refused:
            contains(said, "their commits cannot trigger this fault")
        expect(fails(line) != is_refused, f"the next commit contradicts: {said}")


def without_a_quorum(place: Place) -> None:
    """A commit waits, or fails if the writer is replaced meanwhile, until the nodes return."""
    nodes = [node["identifier"] for node in place.status()["nodes"]]
    with client(place) as line, ThreadPoolExecutor(1) as thread:
        for node in nodes:
            place.ask("chaos", "kill-node", node)
        commit = thread.submit(fails, line)
        is_acknowledged = bool(wait([commit], timeout=3).done) and not commit.result()
        for node in nodes:
            place.ask("chaos", "start-node", node)
    expect(not is_acknowledged, "a commit was acknowledged without any storage node")


def run(binary: str, engine: str) -> None:
    with Fleet(binary, engine) as fleet:
        place = fleet.place("orders").up("--engine", engine, "--readers", "1")
        sql(place, "CREATE TABLE IF NOT EXISTS marks (n INTEGER)")
        during_commit(place)
        loses_the_connection(place, "kill-writer")
        loses_the_connection(place, "kill", "identifier")
        loses_the_connection(place, "isolate", "identifier")
        without_a_quorum(place)
        loses_the_connection(place, "zone-down", "zone")
        for zone in "abc":
            place.ask("chaos", "zone-up", zone)
        sql(place, INSERT)
        place.stop()
    print(f"{engine}: every fault has reached the client, or was refused", flush=True)


if __name__ == "__main__":
    for name in sys.argv[2:]:
        run(os.path.realpath(sys.argv[1]), name)
