"""The steps of the soak. Each one gets a healthy deployment under load, and does what the manual tells an operator."""

import re
import shutil
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass

from containers import DIRECTORY, Container, Site, finish
from packages import Package
from reads import ReadLedger
from support.checks import expect
from support.sessions import Refusal, session

TARGET = "borealis-machine@orders.target"


@dataclass
class Trial:
    site: Site
    new: Package
    old: Package | None
    ledger: ReadLedger = None
    # The machine that the current step has cut off, and when. Only that machine may return stale rows.
    cut_off: tuple[str, float] | None = None


def hand_out(source: Container, name: str, machine: Container) -> str:
    """Copies a machine's file from the certificate authority's machine, and returns its path there."""
    shutil.copy(source.root / f"root/keys/{name}.pem", machine.root / "root/own.pem")
    return "/root/own.pem"


def roll(machines: list[Container], package: Package) -> dict[Container, str]:
    """Installs a package everywhere, and starts the upgrade on all machines at the same time."""
    for machine in machines:
        machine.install(package)
    said = finish({machine: machine.spawn("borealis", "upgrade", DIRECTORY) for machine in machines})
    for machine in machines:
        release = machine.status()["release"]
        expect(release == package.release, f"{machine.name} runs {release}: {said[machine]}")
        before = machine.processes()
        expect("already runs" in machine.run("borealis", "upgrade", DIRECTORY), "a second run found work to do")
        expect(machine.processes() == before, f"a second run restarted a service on {machine.name}")
    return said


def expect_no_overlap(machines: list[Container], since: float) -> None:
    """Checks in the journals that no machine began its restart before the previous one had completed its own."""
    spans = []
    for machine in machines:
        lines = machine.journal("--output=short-unix", f"--since=@{since:.6f}", "_PID=1").splitlines()
        times = [float(line.split()[0]) for line in lines if "borealis-" in line and ".service" in line]
        expect(times, f"the journal of {machine.name} shows no restart")
        spans.append((min(times), max(times), machine.name))
    spans.sort()
    for earlier, later in zip(spans, spans[1:], strict=False):
        expect(earlier[1] < later[0], f"two machines were down at the same time: {spans}")


def expect_planned(site: Site, epoch: int) -> None:
    """Checks that the writer has moved since an epoch only by planned failovers."""
    causes = [one["cause"] for one in site.writer().status()["failovers"] if one["newEpoch"] > epoch]
    expect(set(causes) <= {"planned"}, f"the writer was not handed over: {causes}")


# A multi-host cluster.


def create_cluster(trial: Trial, package: Package) -> None:
    site = trial.site
    site.machines = [site.add(name, package) for name in "abc"]
    members = [f"{machine.name}={machine.address}" for machine in site.machines]
    site.machines[0].run("borealis", "certs", "/root/keys", "--name", "orders", "--engine", site.engine, *members)
    for machine in site.machines:
        machine.run("borealis", "join", hand_out(site.machines[0], machine.name, machine))
        machine.run("systemctl", "enable", "--now", TARGET)


def settle_cluster(trial: Trial) -> None:
    """Waits until the hosts agree on a writer, and until any machine could be taken down."""
    site = trial.site
    site.writer()
    for machine in site.machines:
        machine.run("borealis", "maintenance", DIRECTORY, "--wait", "10m")


def upgrade(trial: Trial) -> None:
    """Upgrades all machines from release 0.6.0. The first run is killed when it has begun its restart."""
    site, since = trial.site, time.time()
    first, second, _ = site.machines
    first.install(trial.new)
    refused = first.attempt("borealis", "upgrade", "finish", DIRECTORY)
    expect(refused.returncode and trial.old.release in refused.stdout, f"finish was not refused: {refused.stdout}")
    first.run("borealis", "maintenance", DIRECTORY, "--wait", "10m")
    run = first.spawn("sh", "-c", f"echo $$; exec borealis upgrade {DIRECTORY}")
    pid = run.stdout.readline().strip()
    expect(any("restarting" in line for line in run.stdout), "the upgrade ended without a restart")
    first.run("sh", "-c", f"kill -KILL {pid}")
    run.communicate()
    second.install(trial.new)
    refused = second.attempt("borealis", "maintenance", DIRECTORY)
    expect(refused.returncode, f"a second machine may stop during an upgrade: {refused.stdout}")
    finish({first: first.spawn("borealis", "upgrade", DIRECTORY)})
    said = roll(site.others(first), trial.new)
    expect(any("upgrade finish" in text for text in said.values()), f"no run named the last step: {said}")
    expect_no_overlap(site.machines, since)
    expect(first.status()["formatLevel"] == 4, "the format level rose before the upgrade was finished")


def rollback(trial: Trial) -> None:
    """Takes all machines back to release 0.6.0."""
    since = time.time()
    roll(trial.site.machines, trial.old)
    expect_no_overlap(trial.site.machines, since)


def finish_upgrade(trial: Trial) -> None:
    """Raises the format level, after which the package of release 0.6.0 is refused."""
    site = trial.site
    site.machines[1].run("borealis", "upgrade", "finish", DIRECTORY)
    site.until("all hosts have level 5", lambda: all(one.status()["formatLevel"] == 5 for one in site.machines))
    if trial.old:
        refused = site.machines[0].attempt("dpkg", "--install", str(trial.old.path))
        expect(refused.returncode and "format level" in refused.stdout, f"a downgrade was accepted: {refused.stdout}")
        expect(site.machines[0].run("borealis", "--version").strip() == trial.new.release, "the program was replaced")


def reboot(trial: Trial) -> None:
    """Reboots each machine while it runs the writer."""
    site = trial.site
    for machine in site.machines:
        if site.writer() is not machine:
            machine.run("borealis", "failover", DIRECTORY, f"orders-{machine.name}-1")
            site.writer()
        machine.run("borealis", "maintenance", DIRECTORY, "--wait", "10m", "--reserve", "1h")
        epoch, since, rest = machine.status()["epoch"], time.time(), site.others(machine)
        machine.begin_shutdown()
        machine.await_end()
        lines = machine.journal("--output=cat", f"--since=@{since:.6f}", "_PID=1").splitlines()
        stops = [
            line for line in lines if line.startswith(("Stopping borealis-", "Stopped borealis-")) and "ice" in line
        ]
        expect(len(stops) > 2 and all("-host@" in line for line in stops[:2]), f"the host did not stop first: {stops}")
        expect(not any("borealis" in line and "Failed" in line for line in lines), f"a service failed: {lines}")
        trial.ledger.check(rest)
        machine.boot()
        machine.run("borealis", "maintenance", DIRECTORY, "--wait", "10m")
        machine.run("borealis", "maintenance", DIRECTORY, "--release")
        expect_planned(site, epoch)


def host_mebibytes(machine: Container) -> float:
    """Returns the memory of the machine's host process, without files and the cache that it shares."""
    pid = machine.run("systemctl", "show", "--value", "--property=MainPID", "borealis-host@orders.service").strip()
    return int(re.findall(r"RssAnon:\s+(\d+)", machine.run("cat", f"/proc/{pid}/status"))[0]) / 1024


def failovers(trial: Trial) -> None:
    """The writer moves 60 times. The hosts' memory may grow by a quarter from the second 15 moves to the last 15."""
    site, samples = trial.site, []
    before = [machine.processes() for machine in site.machines]
    for number in range(60):
        successor = site.machines[(site.machines.index(site.writer()) + 1) % len(site.machines)]
        successor.run("borealis", "failover", DIRECTORY, f"orders-{successor.name}-1")
        settle_cluster(trial)
        trial.ledger.check()
        samples.append(sum(map(host_mebibytes, site.machines)))
        print(f"after {number + 1} failovers, the hosts use {samples[-1]:.0f} MiB", flush=True)
    expect([machine.processes() for machine in site.machines] == before, "a service has restarted")
    early, late = statistics.median(samples[15:30]), statistics.median(samples[45:])
    expect(late <= 1.25 * early, f"the memory of the hosts has grown from {early:.0f} to {late:.0f} MiB")


def power_cut(trial: Trial) -> None:
    """The writer's machine loses its power, and no other machine may be taken down until it is back."""
    lost = trial.site.writer()
    rest = trial.site.others(lost)
    lost.kill()
    trial.ledger.check(rest)
    refused = rest[0].attempt("borealis", "maintenance", DIRECTORY)
    expect(refused.returncode == 1, f"a second machine may stop: {refused.stdout}")
    lost.boot()


def partition(trial: Trial) -> None:
    """The writer's machine is cut off from the others, but not from its clients."""
    site, lost = trial.site, trial.site.writer()
    trial.cut_off = (lost.name, time.monotonic())
    lost.connect(False)
    trial.ledger.check(site.others(lost))

    def is_fenced() -> bool:
        line = None
        try:
            line = session(lost)
            line.run("SELECT max(n) FROM ledger")
        except Refusal:
            return True
        finally:
            line = line and line.close()
        return False

    site.until("the old writer refuses reads", is_fenced)
    lost.connect(True)


def replace(trial: Trial) -> None:
    """A reader's machine is lost for good. Its replacement then has to carry the loss of another machine."""
    site, keeper = trial.site, trial.site.machines[0]
    lost = next(machine for machine in site.others(site.writer()) if machine is not keeper)
    lost.kill()
    lost.format()
    lost.boot()
    lost.install(trial.new)
    lost.run("borealis", "machine", "replace", hand_out(keeper, lost.name, lost))
    lost.run("systemctl", "enable", "--now", TARGET)


def add(trial: Trial) -> None:
    """A fourth machine joins the first zone."""
    site, keeper = trial.site, trial.site.machines[0]
    added = site.add("d", trial.new)
    keeper.run("borealis", "certs", "/root/keys", f"d={added.address}", "--zone", "a")
    added.run("borealis", "machine", "add", hand_out(keeper, "d", added))
    added.run("systemctl", "enable", "--now", TARGET)
    site.machines.append(added)
    site.writer()
    trial.ledger.pause()
    trial.ledger.resume()


def shutdown(trial: Trial) -> None:
    """All machines are shut down at the same moment, so the writer has no successor, and they boot again."""
    for action in (Container.begin_shutdown, Container.await_end, Container.boot):
        for machine in trial.site.machines:
            action(machine)


# A global database whose two Regions each run in one process.


def create_regions(trial: Trial, package: Package) -> None:
    site = trial.site
    eu, us = site.machines = [site.add(name, package) for name in ("eu", "us")]
    eu.run("borealis", "certs", "/root/keys", "--name", "orders", "--host", "eu", "--host", "us")
    origins = {eu: ["--name", "orders", "--engine", site.engine], us: ["--follow", f"{eu.address}:7500"]}
    for region, origin in origins.items():
        options = ["--region", region.name, "--listen", f"{region.address}:7500", "--replication", "single"]
        options += ["--bundle", hand_out(eu, region.name, region)]
        creation = region.spawn("borealis", "up", DIRECTORY, *origin, *options)
        site.until(f"{region.name} is created", lambda r=region, c=creation: c.poll() is not None or r.status())
        if creation.poll() is None:
            region.run("borealis", "down", DIRECTORY)
        finish({region: creation})
        region.run("systemctl", "enable", "--now", "borealis@orders")
        site.until(f"{region.name} runs", region.status)


def primary(trial: Trial) -> Container:
    """Waits until both Regions report a primary that writes and a secondary that follows."""
    regions = trial.site.machines

    def agreed() -> Container | None:
        if not all(region.status() for region in regions):
            return None
        views = [region.json("global", "status") for region in regions]
        if any([one["state"] for one in view["regions"]] != ["writing", "following"] for view in views):
            return None
        return next((one for one in regions if all(view["primary"] == one.name for view in views)), None)

    return trial.site.until("both Regions agree on a primary", agreed)


def roll_regions(trial: Trial, package: Package) -> None:
    before = primary(trial)
    roll(trial.site.machines, package)
    expect(primary(trial) is before, "the primary Region did not get its role back")


def region_upgrade(trial: Trial) -> None:
    """Upgrades both Regions from release 0.6.0."""
    roll_regions(trial, trial.new)


def region_rollback(trial: Trial) -> None:
    """Takes both Regions back to release 0.6.0."""
    roll_regions(trial, trial.old)


def switchover(trial: Trial) -> None:
    """Moves the primary to the other Region, and reboots the former primary."""
    former = primary(trial)
    expect(former.attempt("borealis", "maintenance", DIRECTORY).returncode == 1, "the primary Region may stop")
    former.run("borealis", "global", "switchover", DIRECTORY)
    expect(primary(trial) is not former, "the primary has not moved")
    former.run("borealis", "maintenance", DIRECTORY, "--wait", "10m")
    former.begin_shutdown()
    former.await_end()
    trial.ledger.check(trial.site.others(former))
    former.boot()


@dataclass(frozen=True)
class Step:
    run: Callable[[Trial], None]
    # The target for the longest time without a commit, in seconds. An unplanned failover has none of its own.
    pause: float | None
    needs_release: bool = False


@dataclass(frozen=True)
class Deployment:
    machines: list[str]
    create: Callable[[Trial, Package], None]
    settle: Callable[[Trial], object]
    steps: dict[str, Step]


UNLIMITED = float("inf")
DEPLOYMENTS = [
    Deployment(
        list("abcd"),
        create_cluster,
        settle_cluster,
        {
            "upgrade": Step(upgrade, 3, needs_release=True),
            "rollback": Step(rollback, 3, needs_release=True),
            "finish": Step(finish_upgrade, 3),
            "reboot": Step(reboot, 5),
            "failovers": Step(failovers, 3),
            "replace": Step(replace, 5),
            "power-cut": Step(power_cut, None),
            "partition": Step(partition, None),
            "add": Step(add, 5),
            "shutdown": Step(shutdown, UNLIMITED),
        },
    ),
    Deployment(
        ["eu", "us"],
        create_regions,
        primary,
        {
            "region-upgrade": Step(region_upgrade, 3, needs_release=True),
            "region-rollback": Step(region_rollback, 3, needs_release=True),
            "switchover": Step(switchover, 5),
        },
    ),
]
