#!/usr/bin/env python3
"""Tests `borealis maintenance` and `borealis upgrade` under load, with a substitute for systemd.

The clusters begin with release 0.6.0 if that is given, and otherwise with the current build. A copy of the current
build is the newly installed release. Tests/EndToEnd/Soak covers real packages and systemd itself.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from mixed import Build, global_status, primary_of, terminate
from support import places
from support.checks import contains, equal, expect
from support.hosts import Fleet, Place
from support.ledger import HostLedger
from support.systemd import SYSTEMCTL, ends
from support.waiting import PATIENCE


class Services:
    """Runs the services of all machines in the place of systemd."""

    def __init__(self, fleet: Fleet, places: list[Place]) -> None:
        self.fleet, self.places, self.folder = fleet, places, Path(fleet.work, "system")
        self.folder.mkdir()
        (self.folder / "systemctl").write_text(SYSTEMCTL)
        (self.folder / "systemctl").chmod(0o755)
        shutil.copy(fleet.binary, self.folder / "borealis")
        for place in places:
            (self.folder / place.name).mkdir()
            self.publish(place)

    def unit(self, place: Place, service: str) -> str:
        return f"borealis{'' if service == 'up' else '-' + service}@{Path(place.directory).name}.service"

    def publish(self, place: Place) -> None:
        for service, process in place.running.items():
            (self.folder / "pid").write_text(f"{process.pid}\n")
            (self.folder / "pid").replace(self.folder / place.name / self.unit(place, service))

    def requested(self) -> list[Place]:
        return [place for place in self.places if (self.folder / place.name / "restart").exists()]

    def restart(self, place: Place) -> None:
        request = self.folder / place.name / "restart"
        services = [one for one in place.running if self.unit(place, one) in request.read_text().split()]
        request.unlink()
        place.stop(*sorted(services, key=lambda service: service != "host"))
        for service in services:
            command, environment = place.commands[service]
            place.launch(service, [str(self.folder / "borealis"), *command[1:]], environment)
        self.publish(place)

    def upgrade(self, place: Place, *options: str) -> subprocess.Popen[str]:
        self.publish(place)
        variables = {"PATH": f"{self.folder}:{os.environ['PATH']}", "UNITS": str(self.folder / place.name)}
        process = subprocess.Popen(
            [self.fleet.binary, "upgrade", place.directory, *options],
            env={**os.environ, **variables},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.fleet.endings.append(process.kill)
        return process

    def next_request(self, *runs: subprocess.Popen[str]) -> Place:
        """Waits for the request of a restart, of which there must be only one."""

        def found() -> list[Place]:
            for run in runs:
                expect(not run.poll(), run.poll() and f"the upgrade failed: {run.stdout.read()}")
            return self.requested()

        places = self.fleet.until("a machine is to be restarted", found)
        expect(len(places) == 1, "two machines are restarted at the same time")
        return places[0]


def maintenance(place: Place, code: int, text: str, *options: str) -> None:
    """Expects an answer. A positive one is waited for, and so is a negative one's reason."""
    words = [place.fleet.binary, "maintenance", place.directory, *options]

    def answers() -> bool:
        done = subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE, check=False)
        expect(done.returncode or not code, f"{words} allows it: {done.stdout}")
        return done.returncode == code and text in done.stdout + done.stderr

    place.fleet.until(f"{words} answers {code} and '{text}'", answers)


def three_machines(binary: str, old: str) -> None:
    with Fleet(binary, "sqlite") as fleet:
        fleet.join()
        for machine in fleet.machines:
            machine.binary = old
            machine.start()
        writer = fleet.whole()
        first, second = fleet.others(writer)
        ledger = HostLedger(fleet, fleet.machines)

        maintenance(first, 0, "reserved until", "--wait", "2m", "--reserve", "1h")
        maintenance(second, 1, f"machine {first.name} is reserved")
        maintenance(second, 0, "any more", "--release", "--machine", first.name)
        maintenance(second, 2, "has no machine 'z'", "--machine", "z")
        first.stop("node")
        fleet.until("the nodes are missed", lambda: not all(one["isRunning"] for one in second.status()["nodes"]))
        maintenance(second, 1, "must not be taken down")
        maintenance(first, 0, "may be taken down")
        services = Services(fleet, fleet.machines)
        ends(services.upgrade(second, "--timeout", "0.1s"), 1, "the timeout expired")
        expect(not services.requested(), "a second machine was restarted")
        first.start("node")

        # A run that is killed keeps the lock until it is repeated.
        writer = fleet.whole()
        run = services.upgrade(writer)
        expect(services.next_request(run) is writer and fleet.writer() is not writer, "the writer was not moved away")
        ends(services.upgrade(writer), 1, "another `borealis upgrade` is running")
        run.kill()
        run.communicate()
        maintenance(fleet.others(writer)[0], 1, f"machine {writer.name} is being upgraded")
        services.restart(writer)
        runs = {machine: services.upgrade(machine) for machine in fleet.machines}
        previous = writer
        for _ in range(2):
            machine = services.next_request(*runs.values())
            ends(runs.pop(previous), 0, "has caught up")
            expect(services.requested() == [machine], "two machines are restarted at the same time")
            services.restart(previous := machine)
        ends(runs[previous], 0, "has caught up")
        ends(services.upgrade(previous), 0, "already runs")
        level = Build.at(binary).level
        finished = f"{'already runs' if Build.at(old).level == level else 'The cluster runs'} at format level {level}"
        fleet.whole()
        if Build.at(old).level < level:
            await_advice(previous)
        expect(finished in previous.ask("upgrade finish"), f"`upgrade finish` did not say '{finished}'")
        ledger.check()


def two_regions(binary: str, old: str) -> None:
    with Fleet(binary, "sqlite") as fleet:
        a, b = regions = [fleet.place(name) for name in "ab"]
        address = {name: f"{host}:7401" for name, host in fleet.network.addresses.items()}
        a.binary = b.binary = old
        a.up("--region", "a", "--listen", address["a"], "--replication", "single")
        b.up("--follow", address["a"], "--listen", address["b"], "--replication", "single")
        primary_of(regions)
        ledger, services = HostLedger(fleet, regions), Services(fleet, regions)
        maintenance(a, 1, "it runs the primary Region")
        a.ask("global recovery-point", "1s")
        fleet.until("the objective arrives", lambda: global_status(binary, b).get("recoveryPointMilliseconds"))
        maintenance(b, 1, "recovery point objective")
        a.ask("global recovery-point", "none")

        # The primary waits until every secondary runs the installed release.
        run = services.upgrade(b)
        services.restart(services.next_request(run))
        ends(run, 0, "has caught up")

        run = services.upgrade(a)
        services.next_request(run)
        expect(primary_of(regions) is b, "the primary Region is restarted without a switchover")
        run.kill()
        run.communicate()
        services.restart(a)
        ends(services.upgrade(a), 0, "has caught up")
        expect(primary_of(regions) is a, "the repeated run has not switched back")
        ledger.check()


def passed_check(place: Place) -> str:
    """Waits until `borealis check` exits with 0, and returns its output."""
    words = [place.fleet.binary, "check", place.directory, "--min-free", "0%", "--ignore", "backup-disabled"]

    def passes() -> str:
        done = subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE, check=False)
        return "" if done.returncode else done.stdout

    return place.fleet.until(f"the check of {place.name} passes", passes)


def await_advice(place: Place) -> None:
    place.fleet.until("the check recommends finishing", lambda: "upgrade finish" in passed_check(place))


def format_levels(binary: str, old: str) -> None:
    """Release 0.6.0 runs an upgraded cluster without any preparation until `upgrade finish`, and then refuses it."""
    with Fleet(binary, "sqlite") as fleet:
        equal(places.start(fleet.place("fresh")).status()["formatLevel"], 5)
        place = fleet.place("shop")

        def run_with(program: str, rows: int, level: int) -> None:
            place.stop()
            place.binary = program
            equal(places.start(place).status()["formatLevel"], level)
            statements = ["CREATE TABLE IF NOT EXISTS t (n)", "INSERT INTO t VALUES (1)", "SELECT count(*) FROM t"]
            equal(places.sql(place, *statements), str(rows))

        for rows, program in enumerate([old, binary, old, binary], 1):
            run_with(program, rows, level=4)
        await_advice(place)
        contains(place.ask("upgrade finish"), "format level 5")
        fleet.until("the check recommends nothing", lambda: "upgrade finish" not in passed_check(place))

        place.stop()
        words = [old, "up", place.directory]
        refusal = subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE, check=False)
        expect(refusal.returncode > 0 and "format" in refusal.stderr, f"release 0.6.0 has not refused: {refusal}")
        run_with(binary, rows=5, level=5)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("borealis")
    parser.add_argument("old", nargs="?", help="release 0.6.0, as printed by build-release.sh")
    options = parser.parse_args()
    binary, old = os.path.abspath(options.borealis), os.path.abspath(options.old or options.borealis)
    signal.signal(signal.SIGTERM, terminate)
    for trial in [three_machines, two_regions, *([format_levels] if options.old else [])]:
        trial(binary, old)
        print(f"{trial.__name__}: passed", flush=True)


if __name__ == "__main__":
    main()
