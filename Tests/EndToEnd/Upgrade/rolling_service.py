#!/usr/bin/env python3
"""Upgrades a service of three machines from release 0.6.0 under writes, rolls it back, and upgrades it for good.

The exit code is 1 if an acknowledged commit or an answered request is lost, or if a machine keeps running the
program that it should have left. Pauses are only printed. The script needs root, PostgreSQL, etcd and boto3.
"""

import argparse
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from support.checks import contains, equal, expect
from support.credentials import NO_ACCOUNT
from support.ledger import StreamLedger, ledgers, report
from support.login import POSTGRESQL
from support.machines import Fleet, Machine, isolate, settle
from support.system import run
from support.waiting import TIMEOUT, wait_until

CLUSTERS = ("orders", "alone", "mixed", "unfinished")


class InstalledFleet(Fleet):
    """A service in which each machine has its own installation of the program."""

    def __init__(self, binary: Path) -> None:
        super().__init__(str(binary))
        self.environment |= NO_ACCOUNT
        self.releases: dict[str, str] = {}
        for name in "abc":
            self.install(name, binary)

    def program(self, machine: str) -> str:
        return str(self.work / f"bin-{machine}/borealis")

    def install(self, machine: str, binary: Path) -> None:
        """Replaces the files as dpkg does, while the processes of the previous program keep running."""
        program, library = Path(self.program(machine)), "borealis_access.so"
        program.parent.mkdir(exist_ok=True)
        for source, target in [(binary, program), (binary.with_name(library), program.with_name(library))]:
            Path(shutil.copy(source, target.with_suffix(".new"))).replace(target)
        self.releases[machine] = run(program, "--version").strip()

    def wait_for_releases(self) -> None:
        """Waits until every machine responds, and reports the release that is installed on it."""

        def reported() -> dict[str, str]:
            rows = [row.split() for row in self.listing().splitlines() if "unavailable" not in row]
            return {row[0]: row[-1] for row in rows if row and row[0] in self.machines}

        wait_until(f"the machines run {self.releases}", lambda: reported() == self.releases, 1)


def replaced_processes(machine: Machine) -> list[list[str]]:
    """The arguments of the processes whose program is no longer installed."""
    found = []
    for pid, words in machine.processes().items():
        with contextlib.suppress(OSError):
            if os.readlink(f"/proc/{pid}/exe").endswith("/borealis (deleted)"):
                found.append(words)
    return found


def replace(fleet: InstalledFleet, machine: Machine, binary: Path, running: list[StreamLedger]) -> None:
    """Installs a program on one machine and restarts its service, as the manual describes."""
    resource = {"ResourceName": fleet.cluster("orders")["DBClusterArn"]}
    tags = [{"Key": "answered", "Value": os.urandom(8).hex()}]
    fleet.rds.add_tags_to_resource(**resource, Tags=tags)
    fleet.install(machine.name, binary)
    expect(replaced_processes(machine), "the installation has not replaced the running program")
    fleet.route(avoiding=machine.name)
    machine.stop()
    machine.start()
    fleet.wait_for_releases()
    settle(fleet)
    equal(replaced_processes(machine), [])
    equal(fleet.rds.list_tags_for_resource(**resource)["TagList"], tags)
    # The command of each installed release reads the status from the leader.
    for one in fleet.machines.values():
        status = json.loads(one.borealis("machine", "list", one.directory, "--json"))
        equal(len(status["machines"]), 3)
    report(f"{machine.name} runs {fleet.releases[machine.name]}, and {fleet.leader().name} leads", running)


def replace_all(fleet: InstalledFleet, binary: Path, running: list[StreamLedger]) -> None:
    last = fleet.leader()
    for machine in sorted(fleet.machines.values(), key=lambda one: one is last):
        replace(fleet, machine, binary, running)


def attempt(machine: Machine, command: str, *options: str) -> subprocess.CompletedProcess[str]:
    words = machine.command(machine.binary, *command.split(), machine.directory, *options)
    return subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT, check=False)


def passed_check(fleet: InstalledFleet) -> str:
    """Waits until `borealis check` exits with 0, and returns its output."""

    def passes() -> str:
        done = attempt(fleet.leader(), "check", "--min-free", "1GB", "--timeout", "60s")
        return "" if done.returncode else done.stdout

    return wait_until("the check passes", passes, 1)


def levels(fleet: InstalledFleet, *clusters: str) -> set[int]:
    """The format levels that the storage nodes of the clusters have stored."""
    machines = fleet.machines.values()
    files = [
        file for one in machines for name in clusters for file in one.directory.glob(f"volumes/{name}-*/node.json")
    ]
    return {json.loads(file.read_text())["format"] for file in files}


def lose_leader(fleet: InstalledFleet, running: list[StreamLedger]) -> None:
    lost = fleet.leader()
    lost.lose()
    report(f"the leader {lost.name} is lost, and {fleet.leader().name} leads", running)
    lost.boot()
    fleet.wait_for_releases()
    settle(fleet)


def upgrade_and_roll_back(fleet: InstalledFleet, new: Path, old: Path) -> None:
    """The rollback needs no preparation, because every cluster keeps the format level of release 0.6.0."""
    logins = [fleet.create("orders", instances=2, StorageEncrypted=True), fleet.create("alone")]
    with ledgers(*logins) as running:
        # The leader is upgraded last, so that it directs newer machines and then hands over to one.
        last = fleet.leader()
        for machine in fleet.machines.values():
            if machine is not last:
                replace(fleet, machine, new, running)
        fleet.create("mixed", StorageEncrypted=True)
        upgraded = next(one for one in fleet.machines.values() if one is not last)
        contains(attempt(upgraded, "upgrade finish").stderr, f"nothing was changed: machine {last.name} runs release")
        lose_leader(fleet, running)
        replace(fleet, last, new, running)
        unfinished = fleet.create("unfinished")
        unfinished.sql("CREATE TABLE t AS SELECT 7 AS n")
        equal(levels(fleet, *CLUSTERS), {4})

        saved = set(running[0].acknowledged)
        fleet.rds.create_db_cluster_snapshot(DBClusterIdentifier="orders", DBClusterSnapshotIdentifier="upgraded")
        snapshots = fleet.rds.describe_db_cluster_snapshots
        wait_until("the snapshot is complete", lambda: "creating" not in str(snapshots()["DBClusterSnapshots"]))

        replace_all(fleet, old, running)
        unfinished.sees("UPDATE t SET n = 8 RETURNING n", "8")
    print(f"None of {sum(len(ledger.acknowledged) for ledger in running)} acknowledged commits is lost.", flush=True)

    # The release restores the backup that both programs have written.
    source = {"SnapshotIdentifier": "upgraded", "Engine": POSTGRESQL}
    fleet.rds.restore_db_cluster_from_snapshot(DBClusterIdentifier="copy", **source)
    fleet.add_instance("copy", "copy-1")
    fleet.wait("copy")
    equal(saved - set(map(int, fleet.login("copy").sql("SELECT n FROM ledger").split())), set())
    fleet.delete("copy")


def upgrade_and_finish(fleet: InstalledFleet, new: Path) -> None:
    """Existing and later clusters get the new format level, and keep it through the loss of the leader."""
    with ledgers(fleet.login("mixed"), fleet.login("unfinished")) as running:
        replace_all(fleet, new, running)
        equal(levels(fleet, *CLUSTERS), {4})
        wait_until("the check recommends finishing", lambda: "upgrade finish" in passed_check(fleet), 1)

        finished = attempt(fleet.leader(), "upgrade finish")
        contains(finished.stdout + finished.stderr, "have format level 5")
        wait_until("all storage nodes have level 5", lambda: levels(fleet, *CLUSTERS) == {5})
        wait_until("the check recommends nothing", lambda: "upgrade finish" not in passed_check(fleet), 1)
        lose_leader(fleet, running)
        fleet.create("later")
        equal(levels(fleet, *CLUSTERS, "later"), {5})
    equal(fleet.login("unfinished").sql("SELECT n FROM t"), "8")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("new", type=Path, help="the current build of borealis, with borealis_access.so beside it")
    parser.add_argument("old", type=Path, help="release 0.6.0, as printed by build-release.sh")
    options = parser.parse_args()
    isolate()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("The test was stopped."))
    new, old = options.new.resolve(), options.old.resolve()
    fleet = InstalledFleet(old)
    with fleet:
        upgrade_and_roll_back(fleet, new, old)
        upgrade_and_finish(fleet, new)


if __name__ == "__main__":
    main()
