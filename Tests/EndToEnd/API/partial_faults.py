#!/usr/bin/env python3
"""Runs a service through faults that leave its machines running, once for each kind that the simulator explores.

No scenario fails for being slow. They print the longest pauses of their clients instead.
"""

import contextlib
import json
import os
import select
import signal
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from machines import pausing
from support.checks import equal, expect
from support.ledger import ledgers, report
from support.machines import Fleet, isolate, settle
from support.scenarios import run_scenarios
from support.system import run
from support.waiting import wait_until

START_TIME = "SELECT pg_postmaster_start_time()"
CLONES = int(os.environ.get("BOREALIS_CLONES", "8"))


@contextlib.contextmanager
def suspended(processes: list[int]) -> Iterator[None]:
    for process in processes:
        os.kill(process, signal.SIGSTOP)
    try:
        yield
    finally:
        for process in processes:
            os.kill(process, signal.SIGCONT)


def expired_lease(fleet: Fleet) -> None:
    """The agents and etcd get no CPU time. The writer answers nothing meanwhile, and continues without a restart."""
    login = fleet.create("alone")
    started = login.sql(START_TIME)
    machine = fleet.machines[fleet.hosts()[0]]
    (host,) = (machine.directory / "hosts").iterdir()
    processes = [pair for one in fleet.machines.values() for pair in one.processes().items()]
    # This session bypasses the gateways, which are suspended too.
    port = json.loads((host / "ports.json").read_text())["ports"]["1"]
    target = f"host={machine.address} port={port} user={login.user} dbname={login.database} password={login.password}"
    client, pipe = machine.command("psql", "-XAtq", target), subprocess.PIPE
    with ledgers(login) as running, subprocess.Popen(client, stdin=pipe, stdout=pipe, bufsize=0) as session:
        assert session.stdin and session.stdout
        session.stdin.write(b"SELECT 1;\n")
        equal(session.stdout.readline(), b"1\n")
        with suspended([process for process, words in processes if "serve" in words or words[0].endswith("etcd")]):
            wait_until("the lease has expired", lambda: "lease has expired" in (host / "up.log").read_text())
            wait_until("the writer is withdrawn", lambda: '"writer"' not in (host / "ports.json").read_text())
            session.stdin.write(b"SELECT 2;\n")
            expect(not select.select([session.stdout], [], [], 5)[0], "the session was answered or closed")
        equal(session.stdout.readline(), b"2\n")
        for one in fleet.machines.values():
            # nsenter suspends itself together with its child.
            one.process.send_signal(signal.SIGCONT)
        began = time.monotonic()
        report("lease expired", running)
        print(f"Commits resumed {time.monotonic() - began:.1f} s after the fault.")
        settle(fleet)
    equal(login.sql(START_TIME), started)


def unwritable_disk(fleet: Fleet) -> None:
    """The leader's machine can create no files. Another machine leads, and takes a running and a paused instance."""
    broken = fleet.leader()
    fleet.route(avoiding=broken.name)
    others = [name for name in fleet.machines if name != broken.name]
    for name in others:
        fleet.machine("drain", name)
    (idle,), login = pausing(fleet, 1), fleet.create("alone")
    for name in others:
        fleet.machine("drain", name, "--cancel")
    equal(fleet.hosts(), [broken.name])
    with ledgers(login) as running:
        run(*broken.command("mount", "--rbind", "-o", "ro", broken.directory, broken.directory))
        wait_until("the disk is reported", lambda: f"{broken.name}: it cannot write" in fleet.listing())
        equal(idle.sql("SELECT n FROM t"), "7")
        wait_until("another machine leads", lambda: fleet.leader() != broken)
        wait_until("the writer has moved", lambda: broken.name not in fleet.hosts())
        report("disk unwritable", running)
        run(*broken.command("umount", "--lazy", broken.directory))
        wait_until("the repair is noticed", lambda: "cannot write" not in fleet.listing())
        settle(fleet)


def broken_link(fleet: Fleet) -> None:
    """The machines of a writer and its reader lose each other. The third one leads, and gets one of the instances."""
    login = fleet.create("orders", instances=2)
    one, other = (fleet.machines[name] for name in fleet.hosts())
    (fleet.front,) = set(fleet.machines) - {one.name, other.name}
    fleet.route()
    with ledgers(login) as running:
        for machine, peer in (one, other), (other, one):
            run(*machine.command("ip", "route", "add", "blackhole", peer.address))
        wait_until("the link is reported", lambda: f"{one.name} cannot reach machine {other.name}" in fleet.listing())
        equal(fleet.leader().name, fleet.front)
        wait_until("an instance has moved", lambda: fleet.front in fleet.hosts() and len(fleet.hosts()) == 2)
        fleet.wait("orders")
        report("link broken", running)
        started = login.sql(START_TIME)
        # A host replaces a writer that it cannot reach after at most 32 seconds.
        time.sleep(35)
        equal(login.sql(START_TIME), started)
        for machine, peer in (one, other), (other, one):
            run(*machine.command("ip", "route", "delete", "blackhole", peer.address))
        settle(fleet)


def clones(fleet: Fleet) -> None:
    """Clones and restores succeed four at a time, and one that is requested without a machine waits for its return."""
    login = fleet.create("orders")

    def request(number: int) -> str:
        fleet.rds.restore_db_cluster_to_point_in_time(
            DBClusterIdentifier=f"copy{number}",
            SourceDBClusterIdentifier="orders",
            UseLatestRestorableTime=True,
            RestoreType=["copy-on-write", "full-copy"][number % 2],
        )
        return f"copy{number}"

    with ledgers(login) as (ledger,), ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda number: fleet.wait(request(number)), range(CLONES)))
    equal([event for event in fleet.events() if "has failed" in event], [])
    lost = next(one for one in fleet.machines.values() if one.name not in fleet.hosts())
    lost.lose()
    wait_until("the loss is reported", lambda: f"Machine {lost.name} does not respond" in fleet.events())
    last = request(CLONES)
    time.sleep(12)
    expect(any("needs all zones" in event for event in fleet.events()), "the reason for the wait is not reported")
    lost.boot()
    fleet.add_instance(last, f"{last}-1")
    fleet.wait(last)
    ledger.verify(fleet.login(last))


if __name__ == "__main__":
    isolate()
    run_scenarios(expired_lease, unwritable_disk, broken_link, clones, setup=Fleet)
