#!/usr/bin/env python3
"""space.py BINARY [SCENARIO...]: checks what the default backup keeps on a small disk, and under a quota.

It needs root, and mounts its disks in a namespace of its own.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

from support.checks import contains, equal, expect
from support.directory import Workspace
from support.scenarios import run_scenarios
from support.system import run
from support.waiting import PATIENCE, TIMEOUT, wait_until

SHOP, MIB = "shop", 1 << 20
ROWS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {}) SELECT randomblob(100000) FROM n"
TOTAL = "SELECT count(*) || '-' || sum(length(v)) FROM t"


def start(work: Workspace, *mkfs: str, size: str, megabytes: int) -> None:
    """Runs a cluster with one table on a new disk."""
    run("truncate", "--size", size, "image")
    run(*mkfs, "-q", "image")
    Path(SHOP).mkdir()
    run("mount", "-o", "loop", "image", SHOP)
    work.mounts.append(str(work.path / SHOP))
    work.up(SHOP, "--replication", "single", "--readers", "0")
    work.sql(SHOP, f"CREATE TABLE t (v); INSERT INTO t {ROWS.format(10 * megabytes)}")


def rewrite(work: Workspace, times: int) -> list[tuple[str, str]]:
    """Replaces all rows and writes a base backup repeatedly, and returns each resulting point with its contents."""
    points = []
    for _ in range(times):
        work.sql(SHOP, "UPDATE t SET v = randomblob(length(v) + 1)")
        work.tool("backups", "base", SHOP)
        points.append((f"lsn:{work.objects('backups', SHOP)[0]['windows'][-1]['to']['lsn']}", work.sql(SHOP, TOTAL)))
    return points


def reasons(work: Workspace) -> list[str]:
    done = subprocess.run([work.binary, "check", SHOP, "--json"], capture_output=True, timeout=TIMEOUT, check=False)
    return [one["reason"] for one in json.loads(done.stdout)["findings"] if one["reason"].startswith("backup")]


def expect_shortened(work: Workspace, points: list[tuple[str, str]]) -> None:
    wait_until("the window is reported", lambda: "backup-window-shortened" in reasons(work), 1, patience=PATIENCE)
    contains(work.log(SHOP), "shorter than the retention period")
    contains(work.tool("status", SHOP), "were given up for lack of space")
    work.tool("at", SHOP, points[0][0], "--", TOTAL, code=1)


def small_disk(work: Workspace) -> None:
    """The backup takes more than a tenth of its disk, and gives up its oldest part when the disk fills."""
    start(work, "mkfs.ext4", "-m", "0", size="800M", megabytes=10)
    points = rewrite(work, 8)
    equal(work.at(SHOP, points[0][0], TOTAL), points[0][1])
    equal(reasons(work), [])
    # A quarter of this disk must stay free.
    disk = os.statvfs(SHOP)
    run("fallocate", "--length", (disk.f_bavail - disk.f_blocks // 4) * disk.f_frsize + 50 * MIB, f"{SHOP}/filler")
    work.sql(SHOP, "INSERT INTO t VALUES (1)")
    expect_shortened(work, points)
    equal(work.at(SHOP, points[-2][0], TOTAL), points[-2][1])
    work.stop(SHOP)
    equal(reasons(work), ["backup-window-shortened"])


def quota(work: Workspace) -> None:
    """Old backups give way to commits under a limit that `df` does not show."""
    start(work, "mkfs.btrfs", size="8G", megabytes=20)
    points = rewrite(work, 8)
    run("btrfs", "quota", "enable", SHOP)
    run("btrfs", "quota", "rescan", "-W", SHOP)
    run("sync", "--file-system", SHOP)
    used = int(work.run("btrfs", "qgroup", "show", "--raw", SHOP).stdout.splitlines()[-1].split()[1])
    run("btrfs", "qgroup", "limit", used + 10 * MIB, SHOP)
    expect(os.statvfs(SHOP).f_bavail * os.statvfs(SHOP).f_frsize > 4096 * MIB, "the limit is not hidden")
    for _ in range(8):
        work.sql(SHOP, f"INSERT INTO t {ROWS.format(50)}")
    expect_shortened(work, points)
    total = work.sql(SHOP, TOTAL)
    run("btrfs", "qgroup", "limit", "none", SHOP)
    wait_until("the backup continues", lambda: "trouble" not in work.backup(SHOP), 1, patience=PATIENCE)
    equal(work.at(SHOP, "latest", TOTAL), total)


if __name__ == "__main__":
    if "BOREALIS_HAS_NAMESPACE" not in os.environ:
        os.execvpe("unshare", ["unshare", "--mount", *sys.argv], os.environ | {"BOREALIS_HAS_NAMESPACE": "1"})
    run_scenarios(small_disk, quota, setup=Workspace)
