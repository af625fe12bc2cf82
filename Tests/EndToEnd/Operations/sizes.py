#!/usr/bin/env python3
"""Container limits and instance sizes, in control groups made for the test. Usage: sizes.py BINARY [SCENARIO...]"""

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import psycopg
from support import places
from support.checks import equal, expect
from support.credentials import without_account
from support.hosts import Fleet, Place
from support.places import settle, start
from support.scenarios import run_scenarios
from support.system import environment
from support.workload import PASSWORD, SINGLE, USER, checksum, connect, create_ledger, fill

SPIN = "SELECT count(*) FROM generate_series(1, 100) a, generate_series(1, 1000) b"


def own_groups() -> dict[str, Path]:
    """The directories of this process's groups for the controllers `cpu` and `memory`."""
    lines = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    found = {name: f"{names}{path}" for _, names, path in lines for name in names.split(",")}
    return {name: Path("/sys/fs/cgroup/" + found.get(name, found.get("", ""))) for name in ("cpu", "memory")}


class Container:
    """New control groups below those of this process, and a command prefix that enters them."""

    def __init__(self, fleet: Fleet, name: str) -> None:
        self.groups = {key: path / f"borealis-test-{os.getpid()}-{name}" for key, path in own_groups().items()}
        self.is_unified = self.groups["cpu"] == self.groups["memory"]
        paths = sorted(set(self.groups.values()))
        for path in paths:
            path.mkdir()
        fleet.endings.append(lambda: self.remove(fleet, paths))
        expect(not self.is_unified or (paths[0] / "cpu.max").exists(), "the test's group may not distribute the CPU")
        # A group that Borealis has taken over has its own processes in `main`.
        joins = "".join(f"cd {path}; [ ! -d main ] || cd main; echo $$ >cgroup.procs; " for path in paths)
        self.prefix = ["sh", "-ec", joins + 'cd /; exec "$@"', "sh"]

    @staticmethod
    def remove(fleet: Fleet, paths: list[Path]) -> None:
        def is_removed(path: Path) -> bool:
            with contextlib.suppress(OSError):
                for folder, _, _ in os.walk(path, topdown=False):
                    Path(folder).rmdir()
            return not path.exists()

        fleet.until("the groups are empty", lambda: all(is_removed(path) for path in paths))

    def limit(self, processors: float, memory: int) -> None:
        quota = str(int(processors * 100_000))
        (self.groups["cpu"] / ("cpu.max" if self.is_unified else "cpu.cfs_quota_us")).write_text(quota)
        (self.groups["memory"] / ("memory.max" if self.is_unified else "memory.limit_in_bytes")).write_text(str(memory))

    def processors(self, instance: str = "shop-1") -> float | None:
        path = self.groups["cpu"] / f"server-shop.{instance}" / ("cpu.max" if self.is_unified else "cpu.cfs_quota_us")
        quota = path.read_text().split()[0]
        return None if quota in ("max", "-1") else int(quota) / 100_000

    def start(self, fleet: Fleet, name: str, size: str, *, is_delegated: bool, readers: int = 0) -> Place:
        place = fleet.place(name, self.prefix)
        with environment(BOREALIS_CGROUP="delegated" if is_delegated else "off"):
            start(place, "--name", name, "--engine", "postgresql", *SINGLE, f"--readers={readers}", "--class", size)
        place.prefix = []
        create_ledger(place)
        return place


def pgbench(place: Place, clients: int, seconds: int) -> subprocess.Popen[str]:
    script = Path(place.fleet.work, "spin.sql")
    script.write_text(SPIN)
    target = f"postgresql://{USER}:{PASSWORD}@{places.address(place)}/postgres"
    command = ["pgbench", "-n", "-f", str(script), "-c", str(clients), "-T", str(seconds), target]
    return subprocess.Popen(command, stdout=subprocess.PIPE, text=True)


@contextlib.contextmanager
def busy(place: Place, clients: int) -> Iterator[None]:
    with pgbench(place, clients, 3600) as process:
        try:
            yield
        finally:
            process.kill()


def wait_for_row(place: Place, number: int) -> None:
    query = f"SELECT count(*) FROM bulk WHERE n = {number}"
    place.fleet.until(f"the reader has row {number}", lambda: places.sql(place, query, endpoint="reader") == "1")


def container(binary: str) -> None:
    """Two instances of 16 GiB scan more data than fits in a container of 1.5 GiB."""
    with Fleet(binary, "postgresql") as fleet:
        box = Container(fleet, "small")
        box.limit(1.5, 3 << 29)
        place = box.start(fleet, "shop", "db.r6g.large", is_delegated=False, readers=1)
        resources = place.status()["resources"]
        equal((resources["memoryBytes"], resources["processors"]), (3 << 29, min(1.5, os.cpu_count() or 1)))
        expect("sizes are not enforced" in place.ask("status"), "the status does not say that sizes are not enforced")
        fill(place, 1200)
        before = checksum(place)
        # The reader may be minutes behind, and scans would slow its replay. Each wait covers a tenth of the rows.
        last = int(places.sql(place, "SELECT max(n) FROM bulk"))
        for tenths in range(1, 11):
            wait_for_row(place, last * tenths // 10)
        equal(checksum(place, "reader"), before)
        equal((checksum(place), settle(place)["failovers"]), (before, []))


def enforced(binary: str) -> None:
    with Fleet(binary, "postgresql") as fleet:
        box = Container(fleet, "sized")
        place = box.start(fleet, "shop", "local.small", is_delegated=True, readers=1)
        expect("not enforced" not in place.ask("status"), place.ask("status"))
        with connect(places.address(place)) as client:
            backend = client.execute("SELECT pg_backend_pid()").fetchall()[0][0]
            expect("server-shop.shop-1" in Path(f"/proc/{backend}/cgroup").read_text(), "the server has no group")
            fleet.until("the CPU is limited", lambda: box.processors() == 1)
            with contextlib.suppress(psycopg.OperationalError):
                client.execute(
                    "SELECT cardinality(array_agg(repeat('x', 1000) || i)) FROM generate_series(1, 900000) i"
                )
                expect(False, "a query has used more memory than its instance has")
        fleet.until("an event names the limit", lambda: "memory limit" in place.ask("events"))
        fleet.until("the reader has taken over", lambda: place.status()["failovers"])
        writer = next(one["identifier"] for one in settle(place)["instances"] if one["role"] == "writer")
        place.ask("modify", writer, "--class", "serverless 0.5-4")
        fleet.until("the idle instance is limited", lambda: (box.processors(writer) or 1) < 1)
        with busy(place, 2):
            fleet.until("the busy instance has grown", lambda: box.processors(writer) == 1)
        equal(len(settle(place)["failovers"]), 1)
        fleet.until("the status finds the limits in force", lambda: "sizes limit the CPU" in place.ask("status"))


if __name__ == "__main__":
    run_scenarios(container, enforced, setup=without_account)
