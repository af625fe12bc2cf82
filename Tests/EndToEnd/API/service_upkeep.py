#!/usr/bin/env python3
"""Moves volumes between the machines of a service, raises their format level, and finds an old transaction."""

import json
import os
import re
import shutil
import signal
import subprocess
import threading
from pathlib import Path

from machines import pausing
from support.checks import contains, equal, expect
from support.ledger import ledgers, report
from support.machines import Fleet, isolate, settle
from support.scenarios import run_scenarios
from support.system import run
from support.waiting import TIMEOUT, wait_until


def attempt(fleet: Fleet, *arguments: object) -> str:
    """Returns the output of a command, whatever its exit code is."""
    command = fleet.machines[fleet.front].command(fleet.binary, *arguments)
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    return done.stdout + done.stderr


def volumes(fleet: Fleet, machine: str, cluster: str) -> list[Path]:
    return sorted(fleet.machines[machine].directory.glob(f"volumes/{cluster}-*"))


def moves(fleet: Fleet) -> None:
    """The volume that `borealis check` names leaves a machine under writes, and returns when its target is lost."""
    (idle,) = pausing(fleet, 1)
    orders = fleet.create("orders", instances=2)
    orders.sql("CREATE TABLE large AS SELECT n, md5(n::text) FROM generate_series(1, 500000) n")
    # All machines share one disk, so the limit alone decides whether they are short of space.
    full = ("check", fleet.directory, "--min-free", "100%")
    contains(attempt(fleet, *full), "enlarge its disk, or add a machine to zone a")
    contains(attempt(fleet, "machine", "move", fleet.directory, "a", "orders"), "no other machine of zone a")

    # The new machine's disk has more free space than the limit, and that of the others has less.
    free = shutil.disk_usage(fleet.work).free
    (fleet.work / "d").mkdir()
    run("mount", "-t", "tmpfs", "-o", f"size={4 * free},mode=711", "none", fleet.work / "d")
    try:
        spare = fleet.add("d", "a")
        with ledgers(orders) as running:
            check = ("check", fleet.directory, "--min-free", f"{2 * free >> 20}MiB")
            pattern = re.compile(r"Machine a has only .*`borealis machine move DIRECTORY (a orders)` .* machine d")
            advice = wait_until("a volume is named", lambda: pattern.search(attempt(fleet, *check)), 1)
            print(advice[0])
            fleet.machine("move", *advice[1].split())
            fleet.machine("move", "a", "idle0", "--to", "d")
            equal(volumes(fleet, "a", "*"), [])
            settle(fleet)
            report("two volumes have moved", running)

            # The machine that the volumes have left still runs instances.
            for name in "dbc":
                fleet.machine("drain", name)
            idle.sees("SELECT n FROM t", "7")
            settle(fleet)
            equal(set(fleet.hosts()), {"a"})
            for name in "bcd":
                fleet.machine("drain", name, "--cancel")

            fleet.machine("move", "d", "orders")
            settle(fleet)
            report("one has moved back", running)

            # The target is lost as soon as it has joined the volume.
            command = fleet.machines["c"].command(fleet.binary, "machine", "move", fleet.directory, "a", "orders")
            with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as moving:
                roster = volumes(fleet, "b", "orders")[0] / "node.json"
                wait_until("machine a is drained", lambda: "draining" in roster.read_text(), 0.01)
                agent = next(p for p, words in spare.processes().items() if "serve" in words and "--lead" not in words)
                os.kill(agent, signal.SIGKILL)
                wait_until("machine d is lost", lambda: "unavailable" in fleet.listing(), 1)
                fleet.machine("move", "d", "orders", "--to", "a")
                print(moving.communicate(timeout=TIMEOUT)[1])
            spare.start()
            settle(fleet)
            wait_until("machine d has deleted its part", lambda: not volumes(fleet, "d", "orders"))
            report("a move has been taken back", running)

            # With machine b gone, both clusters need their copies in zone a.
            fleet.machines["b"].lose()
            idle.sees("SELECT n FROM t", "7")
            orders.sees("SELECT count(*) FROM large", "500000")
            report("machine b is lost", running)
    finally:
        if "d" in fleet.machines:
            fleet.machines["d"].lose()
        run("umount", "--lazy", fleet.work / "d")


def levels(fleet: Fleet) -> None:
    """`upgrade finish` waits for every machine, raises a running cluster at once, and a paused one when it starts."""
    (idle,) = pausing(fleet, 1)
    orders = fleet.create("orders")
    files = {one: [volumes(fleet, name, one)[0] / "node.json" for name in "abc"] for one in ("idle0", "orders")}

    def stored(cluster: str) -> set[int]:
        return {json.loads(path.read_text())["format"] for path in files[cluster]}

    (highest,) = stored("orders")
    for machine in fleet.machines.values():
        machine.lose()
    for path in files["idle0"] + files["orders"]:
        path.write_text(json.dumps(json.loads(path.read_text()) | {"format": highest - 1}))
    for path in fleet.work.glob("?/s/replicas/*"):
        replica = json.loads(path.read_text())
        catalog = json.loads(replica["files"]["catalog.json"]) | {"format": 1, "formatLevel": None}
        replica["files"]["catalog.json"] = json.dumps(catalog)
        path.write_text(json.dumps(replica))
    for name in "ac":
        fleet.machines[name].boot()
    fleet.route()
    fleet.leader()
    refusal = attempt(fleet, "upgrade", "finish", fleet.directory)
    contains(refusal, "nothing was changed: machine b does not respond")
    fleet.machines["b"].boot()
    settle(fleet)
    idle.sees("SELECT n FROM t", "7")
    wait_until("only one cluster runs", lambda: len(fleet.hosts()) == 1)
    equal(stored("idle0") | stored("orders"), {highest - 1})

    with ledgers(orders) as running:
        contains(attempt(fleet, "upgrade", "finish", fleet.directory), f"have format level {highest}")
        expect(highest in stored("orders"), "the running cluster has not been raised")
        expect("is finished" in str(fleet.events()), "no event reports the new level")
        report("the upgrade is finished", running)
    lost = fleet.leader()
    lost.lose()
    idle.sees("SELECT n FROM t", "7")
    lost.boot()
    wait_until("all machines have the level", lambda: stored("idle0") | stored("orders") == {highest})


def old_transaction(fleet: Fleet) -> None:
    """`borealis check` finds a transaction on a reader, whose machine is not that of the writer."""
    fleet.create("orders", instances=2)
    reader = fleet.login("orders", "ReaderEndpoint")
    reader.sees("SELECT pg_is_in_recovery()", "t")
    session = threading.Thread(target=reader.attempt, args=["SELECT pg_sleep(1000)"], daemon=True)
    session.start()
    check = ("check", fleet.directory, "--max-transaction-age", "1s")
    pattern = re.compile("has been open on reader .*`(SELECT .*)`")
    reader.sql(wait_until("the transaction is reported", lambda: pattern.search(attempt(fleet, *check)), 1)[1])
    wait_until("the session has ended", lambda: not session.is_alive())


if __name__ == "__main__":
    isolate()
    # `levels` edits the catalog, which a key would encrypt.
    run_scenarios(moves, levels, old_transaction, setup=lambda binary: Fleet(binary, has_key=False))
