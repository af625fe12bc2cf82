#!/usr/bin/env python3
"""Measures how often an idle or paused cluster wakes up and how much CPU time it uses, and then kills its writer.

The test fails if the cluster keeps waking up often. CPU time is only reported, because it depends on the build.
"""

import argparse
import contextlib
import sys
import time
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
from support.checks import contains, expect
from support.directory import Workspace
from support.waiting import wait_until

# Release 0.2.0 woke up about 1,000 times a second.
WAKEUPS_MAX = 200
CLUSTERS = {
    "sqlite": ["--engine", "sqlite"],
    "paused": ["--engine", "sqlite", "--class", "serverless 0-4 pause 2s"],
    "postgresql": ["--engine", "postgresql"],
    "postgresql-paused": ["--engine", "postgresql", "--class", "serverless 0-4 pause 2s"],
}


def cpu_seconds(pid: int) -> float:
    """Returns the CPU time of a process, including that of its finished threads."""
    return time.clock_gettime(~pid << 3 | 2)


def switches(pid: int) -> dict[str, int]:
    """Returns how often each thread has gone to sleep."""
    counts = {}
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError, IndexError):
            counts[thread.name] = int((thread / "status").read_text().split("\nvoluntary_ctxt_switches:")[1].split()[0])
    return counts


def measure(pid: int, seconds: float) -> tuple[float, float]:
    """Returns the wake-ups per second, and the CPU time as a percentage of one core."""
    before, cpu, begin = switches(pid), cpu_seconds(pid), time.monotonic()
    time.sleep(seconds)
    wakeups = sum(count - before.get(thread, 0) for thread, count in switches(pid).items())
    elapsed = time.monotonic() - begin
    return wakeups / elapsed, 100 * (cpu_seconds(pid) - cpu) / elapsed


def run(workspace: Workspace, name: str, seconds: float) -> None:
    def status() -> dict[str, Any]:
        return workspace.objects("status", name)[0]

    workspace.up(name, *CLUSTERS[name])
    pid = workspace.running[name].pid
    workspace.sql(name, "create table t (id integer primary key)")
    if "paused" in name:
        wait_until("the cluster has paused", lambda: status()["instances"][0]["state"] == "paused")
    wait_until("the cluster wakes up rarely", lambda: measure(pid, 2)[0] < WAKEUPS_MAX)
    if seconds > 0:
        time.sleep(10)
        wakeups, percent = measure(pid, seconds)
        print(f"{name}: {wakeups:.0f} wake-ups/s, {percent:.2f} % of a core", flush=True)
    contains(workspace.tool("status", name), "scrub: the ")
    expect(all("scrubPercent" in node for node in status()["nodes"]), "a node reports no scrubber")
    if "paused" not in name:
        workspace.tool("chaos", name, "kill-writer")
        wait_until("the writer is replaced", lambda: status()["failovers"])
    workspace.sql(name, "insert into t values (1)")
    workspace.stop(name)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("clusters", nargs="+", choices=CLUSTERS)
    parser.add_argument("--seconds", type=float, default=0, help="report a measurement of this length")
    arguments = parser.parse_args()
    with Workspace(arguments.binary) as workspace:
        for name in arguments.clusters:
            run(workspace, name, arguments.seconds)


if __name__ == "__main__":
    main()
