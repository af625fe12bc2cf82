#!/usr/bin/env python3
"""Breaks real clusters, and verifies that `borealis check` names each fault and recovers with the cluster.

Usage: check.py BOREALIS [single|hosts|regions]...
"""

import json
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True
from support.checks import Failure, expect
from support.hosts import Fleet, Place
from support.waiting import PATIENCE

EXIT_CODES = {"ok": 0, "warning": 1, "critical": 2, "unknown": 3}


def run_check(place: Place, *options: str) -> subprocess.CompletedProcess[str]:
    # The free space of the test machine's disk must not decide the result.
    command = [place.binary, "check", place.directory, "--min-free", "0%", *options]
    return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE)


def reaches(place: Place, result: str, reasons: str = "", *options: str) -> None:
    """Waits until the check has this result, with at least these reasons."""
    last = {}

    def matches() -> bool:
        done = run_check(place, "--json", *options)
        last.update(json.loads(done.stdout))
        expect(done.returncode == EXIT_CODES[last["result"]], f"exit code {done.returncode} for {last}")
        if last["result"] == result and set(reasons.split()) <= {one["reason"] for one in last["findings"]}:
            return True
        time.sleep(0.4)
        return False

    try:
        place.fleet.until(f"the check of {place.name} is {result} ({reasons})", matches)
    except Failure:
        print(last)
        raise
    print(f"{place.name}: {result}: {last['summary']}", flush=True)


def single(fleet: Fleet) -> None:
    place, backup = fleet.place("single"), Path(fleet.work, "backup")
    reaches(place, "unknown", "check-failed")
    place.up("--backup-to", str(backup), "--class", "serverless 0-1 ACU pause 2s")
    fleet.until("the cluster pauses", lambda: {one["state"] for one in place.status()["instances"]} == {"paused"})
    expect(place.status()["isPaused"], "the status does not report the pause")
    resumptions = place.ask("events").count("resumed")
    reaches(place, "ok")
    expect(run_check(place).stdout.startswith("OK: cluster demo is paused"), "the summary does not name the pause")
    expect(place.ask("events").count("resumed") == resumptions, "the check has resumed the cluster")
    reaches(place, "warning", "disk-nearly-full", "--min-free", "100%")
    reaches(place, "critical", "backup-behind", "--max-backup-age", "0.001ms")
    reaches(place, "unknown", "check-failed", "--max-backup-age", "soon")

    place.ask("chaos", "kill-node", "n0")
    reaches(place, "warning", "storage-node-down copies-missing")
    for node in ("n2", "n4"):
        place.ask("chaos", "kill-node", node)
    reaches(place, "critical", "write-quorum-lost too-few-full-copies")
    for node in ("n0", "n2", "n4"):
        place.ask("chaos", "start-node", node)
    reaches(place, "ok")

    # A file in place of the directory makes every write to the destination fail.
    backup.rename(f"{backup}.away")
    backup.touch()
    fleet.tool("sql", "--cluster", place.directory, "CREATE TABLE t AS SELECT randomblob(100000)")
    reaches(place, "critical", "backup-stalled")
    backup.unlink()
    os.rename(f"{backup}.away", backup)
    reaches(place, "ok", "", "--ignore", "backup-gap")

    # A new base backup repairs the window, but not a snapshot whose pages have changed.
    place.ask("snapshot", "kept")
    fleet.tool("sql", "--cluster", place.directory, "DELETE FROM t")
    for folder in backup.glob("*/pages"):
        shutil.rmtree(folder)
    # Another snapshot makes the cluster verify the destination at once.
    place.ask("snapshot", "later", fails=None)
    reaches(place, "critical", "backup-damaged")

    bill = place.ask("cost")
    expect("cheaper" not in bill and "would cost" not in bill, f"a few seconds of use are extrapolated: {bill}")
    expect(place.status()["usage"]["backupByteSeconds"] == 0, "a retention period of one day is billed")

    place.freeze()
    reaches(place, "critical", "cluster-not-responding", "--timeout", "1s")
    place.kill()
    reaches(place, "critical", "cluster-not-running", "--ignore", "cluster-not-running")
    place.up("--backup-to", "none")
    reaches(place, "warning", "backup-disabled")
    reaches(place, "ok", "", "--ignore", "backup-disabled")


def hosts(fleet: Fleet) -> None:
    fleet.join()
    for machine in fleet.machines:
        machine.start()
    lost, asked = fleet.others(fleet.whole())
    for machine in fleet.machines:
        reaches(machine, "ok")
    lost.kill("etcd")
    reaches(asked, "warning", "etcd-member-unreachable")
    lost.kill()
    reaches(asked, "warning", "host-unreachable storage-node-down copies-missing too-few-hosts", "--min-hosts", "3")
    # The writer keeps running without a quorum for as long as etcd confirms its assignment.
    asked.kill("node")
    reaches(asked, "critical", "write-quorum-lost")
    asked.start("node")
    reaches(asked, "warning", "host-unreachable")
    for machine in fleet.others(lost):
        machine.kill("control", "etcd")
    reaches(asked, "warning", "controller-unreachable etcd-unavailable")
    asked.kill("node")
    reaches(asked, "critical", "no-writer")


def regions(fleet: Fleet) -> None:
    primary, secondary = fleet.place("a"), fleet.place("b")
    addresses = {name: f"{address}:7401" for name, address in fleet.network.addresses.items()}
    primary.up("--region", "a", "--listen", addresses["a"])
    secondary.up("--region", "b", "--listen", addresses["b"], "--follow", addresses["a"])
    reaches(secondary, "ok")
    reaches(primary, "ok")
    secondary.kill()
    reaches(primary, "warning", "region-unreachable")
    secondary.up()
    reaches(secondary, "ok")
    primary.kill()
    reaches(secondary, "critical", "no-writer region-unreachable")


def main() -> None:
    scenarios = {scenario.__name__: scenario for scenario in (single, hosts, regions)}
    for name in sys.argv[2:] or scenarios:
        with Fleet(os.path.abspath(sys.argv[1]), "sqlite", backup="backup") as fleet:
            scenarios[name](fleet)


if __name__ == "__main__":
    main()
