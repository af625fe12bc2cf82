#!/usr/bin/env python3
"""costs.py BINARY [SCENARIO...] [--megabytes N] [--rounds N]: checks the costs of base backups and of churn.

base   After scattered updates, a base backup reads each log file once, from a destination that takes 20 ms for each
       read. The cluster is then killed and lost, and the backup must have all rows.
churn  While large transactions rewrite a table, the writer's memory and the disks of three storage machines stay within
       the limits that the manual states. One machine hangs during the last round, and the writer is killed afterwards.
"""

import argparse
import re
import shutil
import signal
from collections import Counter
from pathlib import Path

from support.checks import expect
from support.directory import Workspace
from support.waiting import wait_until

# The MiB that the writer's process may use beyond the memory that `status` reports.
BUSY_MEMORY, IDLE_MEMORY = 512, 192
# The MiB of a node's log, of the superseded pages that any full copy may keep, and of an idle node's other files.
LOG, SUPERSEDED, IDLE_NODE = 1024, 512, 64
CHECKSUM = "SELECT count(*), sum(g), sum(id * unicode(hex(substr(b, 500, 1)))) FROM a"

# This library advances the clock by DAYS retention periods, and records and delays the reads of log files.
PRELOAD = r"""
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
  int result = syscall(SYS_clock_gettime, clock, time);
  if (clock == CLOCK_REALTIME) time->tv_sec += atoi(getenv("DAYS")) * 25 * 3600;
  return result;
}

int open(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  int mode = flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, int) : 0;
  va_end(rest);
  if (strstr(path, "/log/0") && (flags & O_ACCMODE) == O_RDONLY) {
    int record = openat(AT_FDCWD, getenv("READS"), O_WRONLY | O_APPEND | O_CLOEXEC);
    dprintf(record, "%s\n", strrchr(path, '/') + 1);
    close(record);
    usleep(20000);
  }
  return openat(AT_FDCWD, path, flags, mode);
}
"""


def load(work: Workspace, megabytes: int) -> None:
    work.sql("db", "CREATE TABLE a (id INTEGER PRIMARY KEY, g INT, b BLOB)")
    numbers = "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 9999)"
    for first in range(0, megabytes * 1000, 10000):
        work.sql("db", f"{numbers} INSERT INTO a SELECT {first} + i, 0, randomblob(1000) FROM n")


def rewrite(work: Workspace, condition: str) -> None:
    work.sql("db", f"UPDATE a SET g = g + 1, b = randomblob(1000) WHERE {condition}")


def backup_objects(folder: str) -> set[str]:
    return {path.name for path in Path("backup").glob(f"*/{folder}/0*")}


def next_base(work: Workspace, day: int) -> Counter[str]:
    """Restarts the cluster on a later day, waits for its base backup, and returns the reads of each log file."""
    work.stop("db")
    old, reads = backup_objects("base"), work.path / "reads"
    reads.write_text("")
    # A downtime counts toward the retention period only a day later, so the cluster also runs on the day before.
    work.environment.update(LD_PRELOAD=str(work.path / "preload.so"), DAYS=str(day - 1), READS=str(reads))
    work.up("db")
    work.tool("backups", "commits", "db")
    work.stop("db")
    reads.write_text("")
    work.environment.update(DAYS=str(day))
    work.up("db")
    wait_until("a new base backup is complete", lambda: backup_objects("base") - old)
    return Counter(reads.read_text().split())


def base(work: Workspace, options: argparse.Namespace) -> None:
    Path("preload.c").write_text(PRELOAD)
    work.run(shutil.which("cc") or "clang", "-shared", "-fPIC", "-o", "preload.so", "preload.c")
    work.up("db", "--readers", "0", "--replication", "single", "--backup-to", "backup", "--backup-window", "1d")
    load(work, options.megabytes)
    next_base(work, 2)
    for number in range(20):
        # One part stays unchanged, so that the base backup has to examine every log file.
        rewrite(work, f"id % {options.megabytes * 10} = {number * 9} AND id NOT BETWEEN 5000 AND 22000")
        work.tool("backups", "commits", "db")  # This ends the current log file.
    reads = next_base(work, 4)
    print(f"base: {sum(reads.values())} reads of {len(reads)} log files", flush=True)
    # The verification of the backup may read each file too.
    expect(0 < max(reads.values(), default=0) <= 2, f"unexpected numbers of reads: {sorted(reads.values())}")
    rows = work.sql("db", CHECKSUM)
    work.stop("db", signal.SIGKILL)
    shutil.rmtree("db")
    expect(work.at("backup", "latest", CHECKSUM) == rows, "the backup has other rows than the cluster had")


def start_machine(work: Workspace, zone: str) -> str:
    work.launch(zone, work.binary, "node", zone, "--listen", "127.0.0.1:0", "--zone", zone)
    wait_until(f"machine {zone} runs", lambda: "Ctrl-C stops it" in work.log(zone))
    return re.findall(r"listens on (\S+)", work.log(zone))[0]


def unreported_memory(work: Workspace, field: str) -> int:
    """Returns the MiB by which a field of the process's status in /proc exceeds what `status` reports."""
    used = int(re.findall(rf"{field}:\s+(\d+)", Path(f"/proc/{work.running['db'].pid}/status").read_text())[0])
    return (used >> 10) - (work.objects("status", "db")[0]["instances"][0]["load"]["memoryUsedBytes"] >> 20)


def disk_use() -> int:
    """Returns the MiB that the fullest machine uses for its full copy and its tail copy."""
    return max(sum(path.stat().st_blocks for path in Path(zone).glob("**/node-*/*")) >> 11 for zone in "abc")


def churn(work: Workspace, options: argparse.Namespace) -> None:
    work.up("db", "--readers", "0", "--nodes", ",".join(start_machine(work, zone) for zone in "abc"))
    load(work, options.megabytes)
    transaction, disk = min(50, options.megabytes), 0
    try:
        for number in range(options.rounds):
            if number == options.rounds - 1:
                work.running["c"].send_signal(signal.SIGSTOP)
            for size in (transaction, 10):
                rewrite(work, f"id / {size * 1000} = {number % (options.megabytes // size)}")
                disk = max(disk, disk_use())
    finally:
        work.running["c"].send_signal(signal.SIGCONT)
    memory, live = unreported_memory(work, "VmHWM"), options.megabytes + transaction
    print(f"churn: at most {memory} MiB of unreported memory, and {disk} MiB on a disk", flush=True)
    expect(memory <= BUSY_MEMORY, "the writer's process has used too much memory")
    expect(options.megabytes < disk <= live + max(live, SUPERSEDED) + 2 * LOG, "the disk use is outside its limits")
    wait_until("the memory is released", lambda: unreported_memory(work, "VmRSS") <= IDLE_MEMORY)
    wait_until("the disk space is released", lambda: disk_use() <= options.megabytes * 3 // 2 + 2 * IDLE_NODE)
    print(f"idle: {unreported_memory(work, 'VmRSS')} MiB of unreported memory, and {disk_use()} MiB on a disk")
    rows = work.sql("db", CHECKSUM)
    work.stop("db", signal.SIGKILL)
    work.up("db")
    expect(work.sql("db", CHECKSUM) == rows, "the rows have changed in the crash")


def main() -> None:
    scenarios = {"base": base, "churn": churn}
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("binary", type=lambda path: str(Path(path).resolve()))
    parser.add_argument("scenarios", nargs="*", default=list(scenarios))
    parser.add_argument("--megabytes", type=int, default=50, help="the size of the table, at least 30")
    parser.add_argument("--rounds", type=int, default=4, help="the number of large transactions in `churn`")
    options = parser.parse_args()
    for name in options.scenarios:
        with Workspace(options.binary) as work:
            scenarios[name](work, options)


if __name__ == "__main__":
    main()
