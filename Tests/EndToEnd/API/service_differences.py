#!/usr/bin/env python3
"""Runs a service whose machines differ in mounts, programs, keys, options and clocks, and applies the remedies."""

import datetime
import functools
import json
import os
import re
import shutil
import subprocess
import time
from pathlib import Path

from machines import scrape
from support.checks import contains, equal, expect
from support.credentials import REGION
from support.ledger import ledgers
from support.machines import Fleet, Machine, isolate, settle
from support.scenarios import run_scenarios
from support.service import take_snapshot
from support.system import run
from support.waiting import wait_until

DAY = 86_400


def findings(fleet: Fleet) -> list[str]:
    """The reasons and the messages of `borealis check`, apart from an overload of the machine that runs the test."""
    command = fleet.machines[fleet.front].command(fleet.binary, "check", fleet.directory, "--json", "--min-free", "1GB")
    found = json.loads(subprocess.run(command, capture_output=True, text=True, check=False).stdout)["findings"]
    return [f"{one['reason']}: {one['message']}" for one in found if "too little CPU" not in one["message"]]


def reported(fleet: Fleet, words: str) -> str:
    """Waits for a finding, and returns it."""
    began = time.monotonic()
    found = wait_until(f"check reports '{words}'", lambda: [one for one in findings(fleet) if words in one], 1)
    print(f"After {time.monotonic() - began:.0f} s: {found[0]}", flush=True)
    return found[0]


def healthy(fleet: Fleet) -> None:
    wait_until("check is OK", lambda: not findings(fleet), 1)


def has_event(fleet: Fleet, words: str) -> None:
    wait_until(f"an event says '{words}'", lambda: any(words in event for event in fleet.events()), 1)


def hide(machine: Machine, directory: object) -> None:
    """Makes a directory empty on one machine, as a mount point is while nothing is mounted on it."""
    run(*machine.command("mount", "-t", "tmpfs", "none", directory))


def reveal(machine: Machine, path: object) -> None:
    run(*machine.command("umount", "--lazy", path))


def restart(machine: Machine, options: list[str]) -> None:
    machine.stop()
    machine.fleet.options = options
    machine.start()


def is_available(fleet: Fleet, instance: str) -> bool:
    return bool(fleet.instance(instance)["DBInstanceStatus"] == "available")


def missing_share(fleet: Fleet) -> None:
    """A writer on a machine without the share stalls its backup, and moves as soon as another machine may run it."""
    share, b = fleet.work / "backups", fleet.machines["b"]
    login = fleet.create("shop")
    healthy(fleet)
    with ledgers(login) as (ledger,):
        b.lose()
        b.power_on()
        hide(b, share)
        b.start()
        reported(fleet, "machine-differs: Machine b does not see the service's backup destination")
        has_event(fleet, "Machine b does not see")
        expect(re.search(r'machine="b",reason="machine-differs"\S* 1', scrape(fleet)[1]), "the metrics lack it")
        settle(fleet)
        fleet.machines["a"].borealis("maintenance", fleet.machines["a"].directory, "--wait", "2m")
        for name in "ac":
            fleet.machine("drain", name)
        ledger.advance()
        contains(reported(fleet, "backup-stalled"), "mount the shared directory")
        equal(run(*b.command("find", share, "-type", "f")).strip(), "")
        fleet.machine("drain", "a", "--cancel")
        wait_until("the writer has moved", lambda: fleet.hosts() == ["a"], 1)
        ledger.advance()
    expect(not any("was repaired" in event for event in fleet.events()), "the backup was begun again")
    take_snapshot(fleet, "shop", "all")
    restored = {"DBClusterIdentifier": "copy", "SnapshotIdentifier": "all", "Engine": login.engine}
    fleet.rds.restore_db_cluster_from_snapshot(**restored)
    fleet.add_instance("copy", "copy-1")
    fleet.wait("copy")
    ledger.verify(fleet.login("copy"))
    reveal(b, share)
    healthy(fleet)


def lost_share(fleet: Fleet) -> None:
    """An empty destination is used only after the operator has said that it replaces the lost one."""
    share = fleet.work / "backups"
    login = fleet.create("shop")
    healthy(fleet)
    share.rename(fleet.work / "lost")
    share.mkdir(mode=0o700)
    login.sql("CREATE TABLE t AS SELECT 7 AS n")
    remedy = reported(fleet, "lost for good").split("`")[1]
    reported(fleet, "cluster shop: the backup is stalled")
    equal(list(share.iterdir()), [])
    run(*fleet.machines["a"].command("sh", "-c", remedy))
    has_event(fleet, "was repaired")
    wait_until("all machines see it", lambda: not any("machine-differs" in one for one in findings(fleet)), 1)
    take_snapshot(fleet, "shop", "new")


def missing_engine(fleet: Fleet) -> None:
    """An instance avoids a machine without its engine."""
    a, b, _ = fleet.machines.values()
    login = fleet.create("shop")
    equal(fleet.hosts(), ["a"])
    hide(b, "/usr/lib/postgresql")
    reported(fleet, "machine-differs: Machine b lacks PostgreSQL")
    with ledgers(login) as (ledger,):
        a.lose()
        ledger.advance()
        equal(fleet.hosts(), ["c"])
    reveal(b, "/usr/lib/postgresql")
    a.boot()
    healthy(fleet)


def broken_server(fleet: Fleet) -> None:
    """A new writer, a reader and a moved writer each leave a machine whose server does not start."""
    server, broken = max(Path("/usr/lib/postgresql").glob("*/bin/postgres")), fleet.work / "postgres"
    version = run(server, "--version").strip()
    broken.write_text(f'#!/bin/sh\n[ "$1" = --version ] && exec echo "{version}"\necho "no libicu" >&2\nexit 127\n')
    broken.chmod(0o755)
    run(*fleet.machines["b"].command("mount", "--bind", broken, server))

    def attempts(instance: str) -> list[str]:
        return [event for event in fleet.events() if f"Instance {instance} cannot start on machine b" in event]

    fleet.create("shop", instances=0)
    for instance in "shop-1", "shop-2":
        fleet.add_instance("shop", instance, AvailabilityZone=REGION + "b")
        print(*wait_until(f"{instance} leaves b", functools.partial(attempts, instance), 1), flush=True)
        wait_until(f"{instance} runs", functools.partial(is_available, fleet, instance), 1)
    equal(sorted(fleet.hosts()), ["a", "c"])
    fleet.rds.delete_db_instance(DBInstanceIdentifier="shop-2")
    wait_until("only the writer runs", lambda: fleet.hosts() == ["a"], 1)
    healthy(fleet)
    with ledgers(fleet.login("shop")) as (ledger,):
        fleet.machines["a"].lose()
        ledger.advance()
        equal(fleet.hosts(), ["c"])
    print(*attempts("shop-1"), sep="\n")
    equal(len(attempts("shop-1")), 2)
    contains(str(attempts("shop-2")), "no libicu")


def files_and_options(fleet: Fleet) -> None:
    """A key, an option and an expiring certificate are reported without any cluster."""
    b, key = fleet.machines["b"], fleet.work / "other-key"
    healthy(fleet)
    shutil.copy(fleet.work / "key", key)
    key.write_text(os.urandom(32).hex())
    run(*b.command("mount", "--bind", key, fleet.work / "key"))
    reported(fleet, "machine-differs: Machine b has another key")
    reveal(b, fleet.work / "key")

    usual = list(fleet.options)
    restart(b, [*usual, "--storage-limit", "1GiB"])
    reported(fleet, "machine-differs: Machine b has the option --storage-limit")
    contains(fleet.listing(), "Machine b has the option")
    restart(b, usual)
    healthy(fleet)

    end = run("openssl", "x509", "-noout", "-enddate", "-in", b.folder / "bundle.pem").strip()
    expiry = datetime.datetime.strptime(end + " +0000", "notAfter=%b %d %H:%M:%S %Y GMT %z")
    for machine in fleet.machines.values():
        machine.set_clock(int(expiry.timestamp() - time.time()) - 10 * DAY)
    reported(fleet, "Machine b has a certificate bundle that expires")


def wrong_clock(fleet: Fleet) -> None:
    """A leader whose clock is two days ahead keeps the backup of a deleted cluster, and another machine takes over."""
    fleet.create("shop")
    fleet.delete("shop", DeleteAutomatedBackups=False)
    (backup,) = (fleet.work / "backups").glob("shop-*")
    wrong = fleet.leader()
    fleet.route(avoiding=wrong.name)
    wrong.set_clock(2 * DAY)
    reported(fleet, f"machine-differs: Machine {wrong.name} has a clock that is")
    wait_until("another machine leads", lambda: fleet.leader() is not wrong)
    has_event(fleet, f"Machine {wrong.name} has a clock")

    # Two machines cannot tell which clock is right, so the wrong one may lead, but it still deletes nothing.
    former = fleet.leader()
    former.lose()
    leader = wait_until("a leader remains", lambda: (found := fleet.leader()) is not former and found)
    reported(fleet, "behind that of machine")
    time.sleep(15)
    equal(fleet.leader().name, leader.name)
    expect(backup.exists(), "the retained backup was erased")
    wrong.set_clock(0)
    former.boot()
    healthy(fleet)
    expect(backup.exists(), "the retained backup was erased")

    # No machine contradicts a jump of all clocks. A new leader examines the retained backups as soon as it starts.
    for machine in fleet.machines.values():
        machine.set_clock(2 * DAY)
    former = fleet.leader()
    former.lose()
    wait_until("another machine leads", lambda: (found := fleet.leader()) is not former and found)
    time.sleep(15)
    expect(backup.exists(), "the retained backup was erased after a jump of all clocks")


if __name__ == "__main__":
    isolate()
    scenarios = missing_share, lost_share, missing_engine, broken_server, files_and_options, wrong_clock
    run_scenarios(*scenarios, setup=lambda binary: Fleet(binary, has_clocks=True))
