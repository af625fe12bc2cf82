#!/usr/bin/env python3
"""Loses one machine of a service with its disk and one more copy, and follows Troubleshooting.md; needs root."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from support.checks import equal
from support.credentials import REGION
from support.ledger import ledgers
from support.machines import Fleet, Machine, isolate
from support.scenarios import run_scenarios
from support.waiting import TIMEOUT, wait_until


def on_a_host(fleet: Fleet, command: str, *arguments: str) -> str:
    """Runs a command in the directory of any host, and returns its output, or nothing if it fails everywhere."""
    for machine in fleet.machines.values():
        for file in machine.directory.glob("hosts/*/cluster.json"):
            words = machine.command(machine.binary, command, file.parent, *arguments)
            done = subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT, check=False)
            if done.returncode == 0:
                return done.stdout
            print(f"{command} on machine {machine.name}: {done.stderr.strip()}", flush=True)
    return ""


def wait_for_copies(fleet: Fleet, count: int) -> None:
    def available() -> int | None:
        return json.loads(on_a_host(fleet, "status", "--json") or "{}").get("redundancy", {}).get("availableCopies")

    wait_until(f"{count} copies are available", lambda: available() == count, 2)


def copies(machine: Machine) -> list[Path]:
    """The directories of a machine's nodes, the full copy first."""
    return sorted(machine.directory.glob("volumes/*/node-*"))


def recover(fleet: Fleet, writer: str) -> None:
    a, b = fleet.machines["a"], fleet.machines["b"]
    login = fleet.create("orders", instances=0, StorageEncrypted=True)
    fleet.add_instance("orders", "orders-1", AvailabilityZone=REGION + writer)
    fleet.wait("orders")
    wait_for_copies(fleet, 6)
    lost = [*copies(a), copies(b)[0]]
    names = [path.name.replace("node-", "n") for path in lost]
    equal(len(names), 3)
    with ledgers(login) as (ledger,):
        a.lose(with_disk=True)
        b.lose()
        shutil.rmtree(lost[-1])
        b.boot()
        # The command is refused until the remaining node of machine b runs again.
        print(wait_until("the copies are declared lost", lambda: on_a_host(fleet, "declare-lost", *names, "--yes"), 5))
        print(f"Commits have paused for {ledger.measure_pause()} s.", flush=True)
        a.boot()
        wait_for_copies(fleet, 5)
        wait_until("the missing copy is reported", lambda: "lack a copy" in fleet.listing())
        b.lose(with_disk=True)
        b.boot()
        wait_for_copies(fleet, 6)
        fleet.wait_for_copies()
        fleet.wait("orders")
        # Only new copies remain for the final check of the rows.
        fleet.machines["c"].lose()
        ledger.measure_pause()


def writer_survives(fleet: Fleet) -> None:
    """The writer runs on the undamaged machine."""
    recover(fleet, "c")


def writer_lost(fleet: Fleet) -> None:
    """The only instance is lost too, so the command runs in the directory of a host that has never started."""
    recover(fleet, "a")


if __name__ == "__main__":
    isolate()
    run_scenarios(writer_survives, writer_lost, setup=Fleet)
