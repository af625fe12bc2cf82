#!/usr/bin/env python3
"""Runs the current build together with release 0.6.0, under load, on three machines and in two Regions.

The exit code is 1 if an acknowledged commit is lost, a process drops a message, or a status shows a wrong release.
The engines run in parallel. With KEEP=1 in the environment, the directories and logs are kept after a success.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

sys.dont_write_bytecode = True
from support.checks import expect
from support.hosts import SERVICES, Fleet, Machine, Place, fail_over
from support.ledger import HostLedger
from support.waiting import PATIENCE

ENGINES = ["sqlite", "postgresql"]


class Build(NamedTuple):
    path: str
    release: str

    @property
    def level(self) -> int:
        """The highest format level that the build supports."""
        return 4 if self.release.startswith("0.6.0") else 5

    @staticmethod
    def at(path: str) -> "Build":
        path = os.path.abspath(path)
        return Build(path, run(path, "--version").strip())


def run(binary: str, *words: str) -> str:
    done = subprocess.run([binary, *words], capture_output=True, text=True, timeout=PATIENCE, check=False)
    expect(done.returncode == 0, f"{binary} {' '.join(words)}: {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout


@contextmanager
def step(ledger: HostLedger, name: str, settle: Callable[[], object]) -> Iterator[None]:
    """Runs a step, waits for the cluster to settle, and checks the ledger."""
    begin = time.monotonic()
    try:
        yield
        settle()
        ledger.check()
    except Exception as error:
        print(f"{ledger.fleet.engine}, {name}: {error!r}", flush=True)
        raise
    print(f"{ledger.fleet.engine}, {name}: {time.monotonic() - begin:.0f} s", flush=True)


class Machines:
    """Three machines, each of whose services runs either build."""

    def __init__(self, fleet: Fleet) -> None:
        self.fleet = fleet
        self.builds: dict[tuple[str, str], Build] = {}

    def start(self, machine: Machine, service: str, build: Build) -> None:
        machine.binary = build.path
        self.builds[machine.name, service] = build
        machine.start(service)

    def replace(self, machine: Machine, service: str, build: Build) -> None:
        """Restarts a service with another build, on the directory that the previous build wrote."""
        machine.stop(service)
        self.start(machine, service, build)
        self.fleet.whole()

    def switch_over(self, target: Machine) -> None:
        expect(fail_over(self.fleet, target) is target, f"the writer did not move to {target.name}")

    def kill_writer(self, ledger: HostLedger, successor: Build) -> None:
        lost = self.fleet.writer()
        lost.kill("host")
        rest = self.fleet.others(lost)
        expect(self.builds[self.fleet.writer(rest).name, "host"] == successor, "the wrong release took over")
        ledger.check(rest)
        self.start(lost, "host", self.builds[lost.name, "host"])

    def check_status(self, machine: Machine, new: Build, old: Build) -> None:
        """A host of the new build shows every release. Each build's command reads the status of every host."""
        wanted = sorted(
            ("controller" if service == "control" else service, build.release)
            for (_, service), build in self.builds.items()
            if service != "etcd"
        )

        def listed() -> dict | None:
            status = json.loads(run(new.path, "status", machine.directory, "--json"))
            return status if sorted((one["kind"], one["release"]) for one in status["processes"]) == wanted else None

        status = self.fleet.until(f"the status lists {wanted}", listed)
        expect(status["formatLevel"] == old.level, f"the active format level is {status['formatLevel']}")
        for process in status["processes"]:
            expect(process["droppedMessages"] == 0, f"messages were dropped: {process}")
            level = (old if process["release"] == old.release else new).level
            expect(process["highestFormatLevel"] == level, f"wrong level: {process}")
            expect(
                process["kind"] != "host" or process["release"] == self.builds[process["name"], "host"].release,
                f"wrong release: {process}",
            )
        expect(not any(node.get("messagesMalformed") for node in status["nodes"]), f"malformed: {status['nodes']}")
        text = run(new.path, "status", machine.directory)
        parts = (new.release, old.release, f"format level {old.level}")
        expect(all(part in text for part in parts), f"incomplete: {text}")
        for other in self.fleet.machines:
            for build in (new, old):
                expect("cluster orders" in run(build.path, "status", other.directory), "a status cannot be read")


def three_machines(engine: str, new: Build, old: Build) -> None:
    with Fleet(new.path, engine, backup="backup") as fleet:
        fleet.join()
        machines = Machines(fleet)
        a, b, c = fleet.machines
        for machine in fleet.machines:
            for service in SERVICES:
                if service != "host" or machine is a:
                    machines.start(machine, service, old if service in ("control", "host") else new)
        # The old host creates the volume, because a new one could create it at a level that excludes the old release.
        fleet.writer([a])
        for machine in (b, c):
            machines.start(machine, "host", new)
        fleet.whole()
        ledger = HostLedger(fleet, fleet.machines)
        with step(ledger, "old writer on new nodes", fleet.whole):
            machines.switch_over(a)
            machines.check_status(b, new, old)
        with step(ledger, "planned failover from old to new", fleet.whole):
            machines.switch_over(b)
        with step(ledger, "planned failover from new to old", fleet.whole):
            machines.switch_over(a)
        with step(ledger, "failover from old to new, by old controllers", fleet.whole):
            machines.kill_writer(ledger, successor=new)
        with step(ledger, "new writer on nodes that were rolled back", fleet.whole):
            machines.switch_over(b)
            machines.replace(c, "host", old)
            for machine in fleet.machines:
                machines.replace(machine, "node", old)
                machines.replace(machine, "control", new)
            machines.switch_over(b)
            machines.check_status(b, new, old)
        with step(ledger, "failover from new to old, by new controllers", fleet.whole):
            machines.kill_writer(ledger, successor=old)
        with step(ledger, "nodes of both releases", fleet.whole):
            machines.replace(a, "node", new)
            machines.check_status(b, new, old)


def global_status(binary: str, region: Place) -> dict:
    return json.loads(run(binary, "global", "status", region.directory, "--json"))


def primary_of(regions: list[Place]) -> Place:
    """Waits until both Regions report the same primary, which writes, and a secondary that follows it."""

    def agreed() -> Place | None:
        if not all(region.status() for region in regions):
            return None
        views = [global_status(region.binary, region) for region in regions]
        if any([one["state"] for one in view["regions"]] != ["writing", "following"] for view in views):
            return None
        return next((one for one in regions if all(view["primary"] == one.name for view in views)), None)

    return regions[0].fleet.until("both Regions agree on a primary", agreed)


def fail_region(ledger: HostLedger, lost: Place, survivor: Place) -> None:
    """Kills the primary under load. Only commits that the secondary did not show yet may be lost."""
    fleet = lost.fleet
    replicated = ledger.numbers_on(survivor, "reader")
    expect(replicated, "the secondary has no commits")
    lost.kill()
    killed = time.monotonic()
    run(survivor.binary, "global", "failover", survivor.directory, "--allow-data-loss")
    ledger.goes_on([survivor])
    found = ledger.numbers_on(survivor)
    expect(replicated <= found, f"the failover lost replicated commits: {sorted(replicated - found)[:20]}")
    for number, (_, begin, _) in list(ledger.acknowledged.items()):
        if begin < killed and number not in found:
            del ledger.acknowledged[number]
    fleet.unmount(lost.directory)
    lost.up()


def check_global_status(regions: list[Place], new: Build, old: Build, level: int) -> None:
    wanted = {region.name: (new if region.binary == new.path else old).release for region in regions}
    asked = next(region for region in regions if region.binary == new.path)
    status = global_status(new.path, asked)
    expect({one["name"]: one.get("release") for one in status["regions"]} == wanted, f"wrong releases: {status}")
    expect(status["formatLevel"] == level, f"wrong format level: {status}")
    expect(not any("dropped" in one.get("trouble", "") for one in status["regions"]), f"dropped messages: {status}")
    text = run(new.path, "global", "status", asked.directory)
    expect(all(part in text for part in (new.release, old.release, f"format level {level}")), f"incomplete: {text}")
    for region in regions:
        for build in (new, old):
            expect(len(global_status(build.path, region)["regions"]) == 2, "a global status cannot be read")


def two_regions(engine: str, new: Build, old: Build, is_upgraded: bool) -> None:
    """The secondary was upgraded and keeps its format level, or the new release has created it at its own level."""
    with Fleet(new.path, engine) as fleet:
        a, b = regions = [fleet.place(name) for name in "ab"]
        address = {name: f"{host}:7401" for name, host in fleet.network.addresses.items()}
        a.binary, b.binary = old.path, (old if is_upgraded else new).path
        a.up("--engine", engine, "--region", "a", "--listen", address["a"], "--replication", "single")
        b.up("--follow", address["a"], "--listen", address["b"], "--replication", "single")

        def primary_is(region: Place) -> Callable[[], None]:
            return lambda: expect(primary_of(regions) is region, f"{region.name} is not the primary")

        primary_is(a)()
        if is_upgraded:
            b.stop()
            b.binary = new.path
            b.up()
            primary_is(a)()
        ledger = HostLedger(fleet, regions)
        with step(ledger, f"old primary Region, {'upgraded' if is_upgraded else 'new'} secondary", primary_is(a)):
            check_global_status(regions, new, old, level=(old if is_upgraded else new).level)
        for region, direction in [(b, "old to new"), (a, "new to old")]:
            with step(ledger, f"Region switchover from {direction}", primary_is(region)):
                run(region.binary, "global", "switchover", region.directory)
        for lost, survivor, direction in [(a, b, "old to new"), (b, a, "new to old")]:
            with step(ledger, f"Region failover from {direction}", primary_is(survivor)):
                fail_region(ledger, lost, survivor)
        if not is_upgraded:
            return
        with step(ledger, "each release opens the other's Region", primary_is(a)):
            for region, build in [(b, old), (a, new)]:
                region.stop()
                region.binary = build.path
                region.up()
                primary_of(regions)
            check_global_status(regions, new, old, level=old.level)


def terminate(*_: object) -> None:
    """Exits through the cleanup handlers, which a second signal must not interrupt."""
    signal.signal(signal.SIGTERM, lambda *_: None)
    sys.exit("terminated")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("new", help="the current build of borealis")
    parser.add_argument("old", help="release 0.6.0, as printed by build-release.sh")
    parser.add_argument("--engine", choices=ENGINES)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, terminate)
    new, old = Build.at(options.new), Build.at(options.old)
    if new.release == old.release:
        parser.error(f"both programs are release {new.release}")
    if options.engine:
        three_machines(options.engine, new, old)
        for is_upgraded in (True, False):
            two_regions(options.engine, new, old, is_upgraded)
        return
    children = [subprocess.Popen([sys.executable, *sys.argv, "--engine", engine]) for engine in ENGINES]
    try:
        codes = [child.wait() for child in children]
    finally:
        for child in children:
            child.terminate()
            child.wait()
    if any(codes):
        sys.exit(1)
    print(f"releases {old.release} and {new.release} work together with both engines")


if __name__ == "__main__":
    main()
